/* codec/line_number.h: parses a number as protocol lines write it. Not installed; pure. */
#ifndef CODEC_LINE_NUMBER_H
#define CODEC_LINE_NUMBER_H

#include <midge/slice.h>

/* 1 to 9 decimal digits, nothing else. */
static inline bool codec_line_number(slice text, uint32_t *value)
{
    if (text.len == 0 || text.len > 9)
        return false;
    uint32_t n = 0;
    for (size_t i = 0; i < text.len; i++) {
        uint32_t digit = (uint32_t)text.ptr[i] - '0';
        if (digit > 9)
            return false;
        n = n * 10 + digit;
    }
    *value = n;
    return true;
}

#endif
