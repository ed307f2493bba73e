#include "base/terminal_text.h"

#include "codec/utf8.h"

#include <stdarg.h>

bool terminal_is_control(uint32_t rune)
{
    return rune < 0x20 || (rune >= 0x7f && rune < 0xa0) || (rune >= 0x202a && rune <= 0x202e) ||
           (rune >= 0x2066 && rune <= 0x2069);
}

size_t terminal_escape(FILE *f, slice text, bool lines)
{
    size_t width = 0;
    while (text.len > 0) {
        uint32_t rune;
        size_t n = utf8_decode(text, &rune);
        bool kept = lines && (rune == '\n' || rune == '\t');
        bool escaped = !kept && (terminal_is_control(rune) || (rune == UTF8_REPLACEMENT && n == 1));
        for (size_t i = 0; f != NULL && i < n; i++) {
            if (escaped)
                fprintf(f, "\\x%02x", text.ptr[i]);
            else
                fputc(text.ptr[i], f);
        }
        width += escaped ? 4 * n : 1;
        text = slice_from(text, n);
    }
    return width;
}

void terminal_printf(FILE *f, const char *fmt, ...)
{
    char line[8192];
    va_list args;
    va_start(args, fmt);
    vsnprintf(line, sizeof line, fmt, args);
    va_end(args);
    bool ends_line = fmt[0] != '\0' && fmt[strlen(fmt) - 1] == '\n';
    terminal_escape(f, slice_make(line, strlen(line) - ends_line), false);
    if (ends_line)
        fputc('\n', f);
}
