/* source.c: opens an input and reads raw streams and captures; packet files are in packets.c. */
#include "base/array.h"
#include "server/commands/decode/source.h"
#include "base/must.h"
#include "server/commands/decode/packets.h"
#include <errno.h>
#include <stdalign.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum kind { RAW, CAPTURE, PACKETS };

#define BUFFER_SIZE (CODEC_CAPTURE_BYTES_MAX + 4096)

struct source {
    enum kind kind;
    FILE *file;
    uint64_t size, read;
    bool live, failed;
    struct ends ends; /* of the last chunk that had them */
    struct packets *packets;
    struct codec_capture capture;
    size_t begin, end; /* bytes of buffer that were not used yet */
    uint8_t *buffer;
    const char *problem;
};

#define MAGIC_SIZE 4

/* Packet files begin with one of these numbers (pcap in both orders of bytes, with micro- and nanoseconds and
 * of an old kernel's; pcapng), captures with a map of 4 whose first key is a short text. Streams begin with
 * none of these. */
static enum kind kind_of(const uint8_t magic[MAGIC_SIZE])
{
    static const uint8_t packets[][MAGIC_SIZE] = {
        {0xd4, 0xc3, 0xb2, 0xa1}, {0xa1, 0xb2, 0xc3, 0xd4}, {0x4d, 0x3c, 0xb2, 0xa1},
        {0xa1, 0xb2, 0x3c, 0x4d}, {0x34, 0xcd, 0xb2, 0xa1}, {0xa1, 0xb2, 0xcd, 0x34},
        {0x0a, 0x0d, 0x0d, 0x0a},
    };
    for (size_t i = 0; i < countof(packets); i++) {
        if (memcmp(magic, packets[i], MAGIC_SIZE) == 0)
            return PACKETS;
    }
    return magic[0] == 0x84 && magic[1] >> 5 == 5 ? CAPTURE : RAW;
}

/* Appends what is there to the buffer, and waits only if nothing is. Returns false at the end or on an error.
 */
static bool read_some(struct source *s, size_t most)
{
    ssize_t n;
    while ((n = read(fileno(s->file), s->buffer + s->end, most)) < 0 && errno == EINTR)
        continue;
    s->failed = n < 0;
    s->end += n > 0 ? (size_t)n : 0;
    s->read += n > 0 ? (size_t)n : 0;
    return n > 0;
}

static bool begin(struct source *s, bool raw, unsigned port, const char **problem)
{
    struct stat st;
    s->buffer = must_malloc(BUFFER_SIZE);
    while (!raw && s->end < MAGIC_SIZE && read_some(s, MAGIC_SIZE - s->end))
        continue;
    if (s->failed || fstat(fileno(s->file), &st) != 0)
        return *problem = strerror(errno), false;
    s->live = !S_ISREG(st.st_mode);
    s->size = s->live ? 0 : (uint64_t)st.st_size;
    s->kind = s->end < MAGIC_SIZE ? RAW : kind_of(s->buffer);
    if (s->kind != PACKETS)
        return true;
    /* libpcap reads the magic number, too. glibc and musl take back more than the one byte that C promises.
     */
    while (s->end > 0) {
        if (ungetc(s->buffer[--s->end], s->file) == EOF)
            return *problem = "cannot be read", false;
    }
    return (s->packets = packets_open(s->file, port, problem)) != NULL;
}

struct source *source_open(const char *path, bool raw, unsigned port, const char **problem)
{
    struct source *s = must_calloc(1, sizeof(*s));
    s->file = strcmp(path, "-") == 0 ? stdin : fopen(path, "rb");
    if (s->file == NULL)
        *problem = strerror(errno);
    else if (begin(s, raw, port, problem))
        return s;
    source_close(s);
    return NULL;
}

/* More bytes behind those at hand. */
static bool fill(struct source *s)
{
    if (s->begin > 0) {
        memmove(s->buffer, s->buffer + s->begin, s->end - s->begin);
        s->end -= s->begin;
        s->begin = 0;
    }
    return read_some(s, BUFFER_SIZE - s->end);
}

static enum source_rc fail(struct source *s, const char *problem)
{
    s->problem = problem;
    return SOURCE_FAILED;
}

static enum source_rc next_raw(struct source *s, struct chunk *c)
{
    if (s->begin == s->end && !fill(s))
        return s->failed ? fail(s, "cannot be read") : SOURCE_END;
    *c = (struct chunk){.connection = 1, .bytes = slice_make(s->buffer, s->end)};
    s->begin = s->end;
    return SOURCE_CHUNK;
}

static bool read_end(const struct codec_value *record, const char *key, char text[END_TEXT])
{
    const struct codec_value *v = codec_value_get(record, key);
    if (v == NULL || v->type != CODEC_VALUE_TEXT || v->text.len >= END_TEXT)
        return false;
    snprintf(text, END_TEXT, "%.*s", (int)v->text.len, (const char *)slice_ptr(v->text));
    return text[strspn(text, "0123456789abcdef.:[]")] == '\0';
}

/* Takes a record of addresses, which the library's reader would skip, as a chunk without bytes. Returns
 * CODEC_ERROR if the next value is something else. */
static enum codec_rc next_ends(struct source *s, const slice *in, struct chunk *c)
{
    alignas(max_align_t) uint8_t room[1024];
    struct codec_arena arena = codec_arena_on(room, sizeof(room));
    struct codec_value record;
    slice rest = *in;
    size_t need;
    if (in->len > 0 && in->ptr[0] >> 4 != 8) /* no short map */
        return CODEC_ERROR;
    enum codec_rc rc = codec_value_read_msgpack(&rest, sizeof(room), &arena, &record, &need, NULL);
    if (rc != CODEC_EVENT)
        return rc;
    const struct codec_value *time = codec_value_get(&record, "time"),
                             *number = codec_value_get(&record, "connection");
    if (time == NULL || time->type != CODEC_VALUE_UINT || number == NULL ||
        number->type != CODEC_VALUE_UINT || !read_end(&record, "dialer", s->ends.dialer) ||
        !read_end(&record, "acceptor", s->ends.acceptor))
        return CODEC_ERROR;
    *c = (struct chunk){.connection = number->number,
                        .has_time = true,
                        .time = s->capture.header.started + time->number,
                        .ends = &s->ends};
    s->begin += in->len - rest.len;
    s->capture.offset += in->len - rest.len;
    return CODEC_EVENT;
}

static enum source_rc next_record(struct source *s, struct chunk *c)
{
    struct codec_capture_record r = {.time = 0};
    size_t need;
    for (;;) {
        slice in = slice_make(s->buffer + s->begin, s->end - s->begin);
        bool header = !s->capture.begun;
        enum codec_rc rc = header ? CODEC_ERROR : next_ends(s, &in, c);
        if (rc == CODEC_EVENT)
            return SOURCE_CHUNK;
        if (rc == CODEC_ERROR)
            rc = codec_capture_next(&s->capture, &in, &r, &need);
        if (rc == CODEC_ERROR)
            return fail(s, codec_capture_error_text(s->capture.error.kind));
        s->begin = s->end - in.len;
        if (rc == CODEC_MORE) {
            if (fill(s))
                continue;
            if (s->failed)
                return fail(s, "cannot be read");
            return in.len == 0 && s->capture.begun ? SOURCE_END : fail(s, "the capture ends inside a record");
        }
        if (header)
            continue;
        *c = (struct chunk){.connection = r.connection,
                            .direction = r.direction,
                            .has_time = true,
                            .time = s->capture.header.started + r.time,
                            .bytes = r.bytes,
                            .end = r.bytes.len == 0};
        return SOURCE_CHUNK;
    }
}

enum source_rc source_next(struct source *s, struct chunk *c)
{
    switch (s->kind) {
    case RAW:
        return next_raw(s, c);
    case CAPTURE:
        return next_record(s, c);
    case PACKETS:
        break;
    }
    return packets_next(s->packets, c, &s->problem);
}

void source_close(struct source *s)
{
    if (s == NULL)
        return;
    if (s->packets != NULL)
        packets_close(s->packets); /* closes the file */
    else if (s->file != NULL && s->file != stdin)
        fclose(s->file);
    free(s->buffer);
    free(s);
}

const char *source_problem(const struct source *s)
{
    return s->problem;
}

uint64_t source_offset(const struct source *s)
{
    return s->kind == CAPTURE ? s->capture.offset : source_read_bytes(s);
}

bool source_is_raw(const struct source *s)
{
    return s->kind == RAW;
}

bool source_is_live(const struct source *s)
{
    return s->live;
}

enum codec_protocol source_protocol(const struct source *s)
{
    return s->kind == CAPTURE ? s->capture.header.protocol : CODEC_NO_PROTOCOL;
}

uint64_t source_read_bytes(const struct source *s)
{
    if (s->kind != PACKETS)
        return s->read;
    long at = ftell(s->file);
    return at < 0 ? 0 : (uint64_t)at;
}

uint64_t source_size(const struct source *s)
{
    return s->size;
}
