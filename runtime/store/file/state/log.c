/* Writes the log lines of a store. */
#include "store/file/state/state.h"

#include <stdarg.h>
#include <stdio.h>

void fs_log(struct file_store *fs, int level, const char *fmt, ...)
{
    if (fs->hooks.log == NULL)
        return;
    char line[1024];
    int n = snprintf(line, sizeof line, "Filestore [%s] ", fs->name);
    if (n < 0 || (size_t)n >= sizeof line)
        return;
    va_list args;
    va_start(args, fmt);
    vsnprintf(line + n, sizeof line - (size_t)n, fmt, args);
    va_end(args);
    fs->hooks.log(fs->hooks.ctx, level, line);
}
