/* lines.h: reads the standard input line by line, as it arrives.
 *
 * A line ends with LF or CR LF, or with the input. A byte order mark at the start is dropped. A line that is
 * too long, or a failed read, ends the process. The buffer lives in the scope of lines_open (cli.h). */
#ifndef SERVER_CLI_LINES_H
#define SERVER_CLI_LINES_H

#include "server/commands/cli/cli.h"

struct lines {
    uint8_t *bytes;
    size_t most;
    size_t at, len; /* The unread bytes lie between these offsets. */
    uint64_t count;
    bool has_ended;
};

/* `most` is the longest allowed line, in bytes. */
struct lines lines_open(size_t most);
/* Waits for the next line, which is valid until the next call. Returns false at the end. */
bool lines_next(struct lines *, slice *line);
/* Returns whether a whole line is buffered, so that lines_next does not wait. */
bool lines_has_next(const struct lines *);

#endif
