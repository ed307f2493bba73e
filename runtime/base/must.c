#include "base/must.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

void must_fail(size_t size)
{
    dprintf(STDERR_FILENO, "midge: out of memory: cannot allocate %zu bytes\n", size);
    _exit(EXIT_FAILURE);
}

static void *checked(void *block, size_t size)
{
    if (block == NULL)
        must_fail(size);
    return block;
}

void *must_malloc(size_t size)
{
    return checked(malloc(size > 0 ? size : 1), size);
}

void *must_calloc(size_t count, size_t size)
{
    return count > 0 && size > 0 ? checked(calloc(count, size), count * size) : must_malloc(0);
}

void *must_realloc(void *block, size_t size)
{
    return checked(realloc(block, size > 0 ? size : 1), size);
}

char *must_text(const void *bytes, size_t len)
{
    char *text = must_malloc(len + 1);
    if (len > 0)
        memcpy(text, bytes, len);
    text[len] = '\0';
    return text;
}

char *must_strdup(const char *text)
{
    return must_text(text, strlen(text));
}

char *must_printf(const char *format, ...)
{
    char *text = NULL;
    va_list args;
    va_start(args, format);
    int len = vasprintf(&text, format, args);
    va_end(args);
    return checked(len < 0 ? NULL : text, 0);
}
