#include "server/commands/cli/lines.h"

#include "server/commands/cli/files.h"

#include <errno.h>
#include <unistd.h>

enum { READ_SIZE = 64 << 10, MARKS_MAX = 4 /* bytes of a byte order mark and a CR */ };

struct lines lines_open(size_t most)
{
    return (struct lines){.bytes = cli_alloc(most + MARKS_MAX + READ_SIZE), .most = most};
}

static const uint8_t *find_end(const struct lines *l, size_t from)
{
    return memchr(l->bytes + from, '\n', l->len - from);
}

bool lines_has_next(const struct lines *l)
{
    return find_end(l, l->at) != NULL;
}

/* Reads until a newline is buffered, and returns its address, or NULL at the end or for an overlong line. */
static const uint8_t *read_to_end_of_line(struct lines *l)
{
    const uint8_t *end = find_end(l, l->at);
    while (end == NULL && !l->has_ended && l->len - l->at <= l->most + MARKS_MAX) {
        const size_t kept = l->len - l->at;
        if (l->at > 0)
            memmove(l->bytes, l->bytes + l->at, kept);
        const ssize_t got = read(STDIN_FILENO, l->bytes + kept, READ_SIZE);
        path_check(got >= 0 || errno == EINTR, "read", "the input");
        l->has_ended = got == 0;
        l->at = 0;
        l->len = kept + (got > 0 ? (size_t)got : 0);
        end = find_end(l, kept);
    }
    return end;
}

bool lines_next(struct lines *l, slice *line)
{
    const slice mark = SLICE_LIT("\xef\xbb\xbf");
    const uint8_t *end = read_to_end_of_line(l);
    if (l->at == l->len)
        return false;
    *line = slice_make(l->bytes + l->at, (end != NULL ? (size_t)(end - l->bytes) : l->len) - l->at);
    l->at += line->len + (end != NULL);
    if (l->count++ == 0 && slice_starts(*line, mark))
        *line = slice_from(*line, mark.len);
    if (end != NULL && line->len > 0 && line->ptr[line->len - 1] == '\r')
        line->len--;
    if (line->len > l->most)
        cli_fail(CLI_FAILED, "line %llu is too long: it may have at most %zu bytes",
                 (unsigned long long)l->count, l->most);
    return true;
}
