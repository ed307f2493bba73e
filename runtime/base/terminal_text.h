/* terminal_text.h: prints text that others have chosen, so that it cannot control a terminal. Any thread. */
#ifndef BASE_TERMINAL_TEXT_H
#define BASE_TERMINAL_TEXT_H

#include <midge/slice.h>
#include <stdio.h>

/* Returns whether the character is a C0 or C1 control, DEL, or a mark that changes the direction of text. */
bool terminal_is_control(uint32_t rune);

/* Writes the text with controls and invalid UTF-8 as \xNN. With `lines` it keeps newlines and tabs. Returns
 * the number of characters, and only counts them if `f` is NULL. */
size_t terminal_escape(FILE *f, slice text, bool lines);

/* Like fprintf with that escaping, for at most 8 KiB. Only a newline at the end of the format is kept. */
__attribute__((format(printf, 2, 3))) void terminal_printf(FILE *f, const char *fmt, ...);

#endif
