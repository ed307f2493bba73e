/* output.h: what the client commands print for people: escaped text, tables, sizes and progress.
 *
 * Every text that came from a server or another client passes output_escaped, so it cannot control the
 * terminal. Only output_raw writes bytes as they are. Returned texts live in the current scope (cli.h). */
#ifndef SERVER_CLI_OUTPUT_H
#define SERVER_CLI_OUTPUT_H

#include "server/commands/cli/cli.h"

#include <stdio.h>

/* Writes control characters and invalid UTF-8 as \xNN. With `lines` it keeps newlines and tabs. */
void output_escaped(FILE *f, slice text, bool lines);
void output_raw(slice bytes);
/* Prints a line to stdout, escaped. */
__attribute__((format(printf, 1, 2))) void output_line(const char *fmt, ...);
/* Prints an indented line "label: value", unless the value is empty. */
void output_field(const char *label, slice value);
/* Prints a message's header lines, if it has any, and its payload with a final newline. */
void output_message(slice headers, slice payload);
/* Flushes stdout, and fails if it could not be written. */
void output_flush(void);

slice output_count(int64_t n);     /* A negative count gives "unlimited". */
slice output_size(int64_t bytes);  /* Such as "1.5 MiB". A negative size gives "unlimited". */
slice output_duration(int64_t ns); /* "1h30m" */
slice output_latency(int64_t ns);  /* three digits, such as "1.25 ms" */
slice output_time(slice rfc3339);  /* to the second; Go's zero time is "never" */

enum { TABLE_COLUMNS_MAX = 10 };

struct output_table {
    size_t columns;
    struct codec_out cells; /* An array of slices, row by row. */
};

/* `titles` has the column titles, with commas between them. */
struct output_table output_table_of(const char *titles);
/* Adds a row. The texts must stay valid until the table is printed. */
void output_table_add(struct output_table *t, const slice *cells);
/* Prints the table, or `empty` if it has no rows. */
void output_table_print(const struct output_table *t, const char *empty);

/* Draws a bar on stderr if that is a terminal. A `total` of 0 is unknown. */
void output_progress(uint64_t done, uint64_t total);
/* Like output_progress, for a fraction from 0 to 1, with a text. A negative fraction means unknown. */
void output_progress_of(double share, slice text);
void output_progress_end(void);

#endif
