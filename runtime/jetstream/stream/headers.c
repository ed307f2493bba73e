#include "jetstream/stream/headers.h"

static const slice names[HEADER_COUNT] = {
#define HEADER_NAME(name, text) {(const uint8_t *)(text), sizeof(text) - 1},
    HEADER_TABLE(HEADER_NAME)
#undef HEADER_NAME
};

slice header_name(enum header name)
{
    return names[name];
}

/* Returns the offset of the first CR LF at or after `at`, or the length of the block. */
static size_t line_end(slice block, size_t at)
{
    while (at < block.len) {
        const uint8_t *cr = memchr(block.ptr + at, '\r', block.len - at);
        if (cr == NULL)
            return block.len;
        at = (size_t)(cr - block.ptr);
        if (at + 1 < block.len && cr[1] == '\n')
            return at;
        at++;
    }
    return block.len;
}

static void record_known_header(struct headers *h, slice line)
{
    for (unsigned i = 0; i < HEADER_COUNT; i++) {
        size_t n = names[i].len;
        if (line.len <= n || line.ptr[n] != ':' || !slice_starts(line, names[i]))
            continue;
        if (!header_found(h, (enum header)i)) {
            for (n++; n < line.len && line.ptr[n] == ' ';)
                n++;
            h->found |= 1u << i;
            h->value[i] = slice_from(line, n);
        }
        return;
    }
}

void headers_read(struct headers *h, slice block)
{
    const slice usual = SLICE_LIT("NATS/1.0\r\n");
    h->found = 0;
    /* The last line, which is empty, is too short for a name. */
    for (size_t at = slice_starts(block, usual) ? usual.len - 2 : line_end(block, 0); at + 4 < block.len;) {
        at += 2;
        size_t end = line_end(block, at);
        slice line = slice_make(block.ptr + at, end - at);
        if (slice_starts(line, SLICE_LIT("Nats-")) || slice_starts(line, SLICE_LIT("KV-")))
            record_known_header(h, line);
        at = end;
    }
}

bool header_number(const struct headers *h, enum header name, uint64_t *value)
{
    slice text = header_value(h, name);
    *value = text.len > 19 ? HEADER_NO_NUMBER : 0;
    for (size_t i = 0; i < text.len && *value != HEADER_NO_NUMBER; i++) {
        unsigned digit = text.ptr[i] - (unsigned)'0';
        *value = digit < 10 ? *value * 10 + digit : HEADER_NO_NUMBER;
    }
    return text.len > 0;
}
