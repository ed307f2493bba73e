/* headers.h: the header block of a message.
 *
 *     NATS/1.0[ status[ description]] CR LF
 *     name: value CR LF                         any number of these
 *     CR LF
 *
 * The parser (codec_headers_next) validates a block line by line, for clients and tools. The lookup
 * (codec_headers_get) finds one header before the empty line, and validates nothing. The writers build a
 * block, or rewrite one. */
#ifndef MIDGE_HEADERS_H
#define MIDGE_HEADERS_H

#include <midge/memory.h>

#ifdef __cplusplus
extern "C" {
#endif

/* ---------------------------------------------------------------------------------------- parser */

enum codec_headers_kind {
    CODEC_HEADERS_STATUS = 1, /* the first line: code (0: none), value: the description */
    CODEC_HEADERS_FIELD,      /* name, value without the blanks around it */
    CODEC_HEADERS_END,        /* the empty line; what follows would be a block of its own */
};

enum codec_headers_error {
    CODEC_HEADERS_NO_ERROR,
    CODEC_HEADERS_VERSION, /* the block does not begin with NATS/1.0 */
    CODEC_HEADERS_CODE,    /* the status is not three digits */
    CODEC_HEADERS_NAME,    /* a name is empty, begins with a blank or has a control byte */
    CODEC_HEADERS_EOL,     /* CR without LF, or LF without CR */
};

struct codec_headers_event {
    enum codec_headers_kind kind;
    size_t need;              /* with CODEC_MORE; always 0: not known */
    struct codec_error error; /* with CODEC_ERROR: an enum codec_headers_error */
    unsigned code;
    codec_slice name;
    codec_slice value;
};

/* Place, zero, use: {0} is a parser at the start of a block. */
struct codec_headers {
    int cs;
    int part;    /* what a wrong byte would be wrong in: an enum codec_headers_error */
    bool inside; /* the first line has been seen */
    bool failed;
    size_t pos; /* in the line; of status lines mark is the code, of others the colon; 0: not seen */
    size_t mark;
    size_t value_at;
    uint64_t offset;
    struct codec_error failure;
};

/* The next line; the pull interface of codec.h. */
CODEC_API enum codec_rc codec_headers_next(struct codec_headers *h, codec_slice *in,
                                           struct codec_headers_event *event);

CODEC_API const char *codec_headers_error_text(int kind);

/* ---------------------------------------------------------------------------------------- lookup */

/* Finds the first header with this name, and returns false if there is none. The name must match exactly,
 * follow a CR LF, and be followed directly by a colon. *value is the text after the colon and any spaces, up
 * to the CR LF or the end. The search ends at the first empty line, so a body cannot pose as a header. */
CODEC_API bool codec_headers_get(codec_slice block, codec_slice name, codec_slice *value);

/* Like codec_headers_get, but also searches after an empty line, as nats-server does, so `block` must not
 * include the body. A server or proxy needs this, because servers append their headers even to a malformed
 * block, and act on the headers that they find after its empty line. */
CODEC_API bool codec_headers_get_unchecked(codec_slice block, codec_slice name, codec_slice *value);

/* --------------------------------------------------------------------------------------- writers */

/* Returns whether a header can have this name: it is not empty, has no colon and no control byte, and does
 * not begin with a space. */
CODEC_API bool codec_headers_name_is_valid(codec_slice name);

/* Returns whether a header can have this value: it has no CR or LF, and no space or tab at either end, which
 * a reader would drop. It may be empty. */
CODEC_API bool codec_headers_value_is_valid(codec_slice value);

/* Returns whether the bytes are exactly one block that the parser accepts. */
CODEC_API bool codec_headers_block_is_valid(codec_slice block);

/* The pieces of a block: begin, any number of fields, end. A status of 0 is left out, and so is its
 * description. An invalid name, value or description, or a status above 999, fails the output: out->len
 * becomes SIZE_MAX, so codec_out_ok is false. */
CODEC_API void codec_headers_begin(struct codec_out *out, unsigned status, codec_slice description);
CODEC_API void codec_headers_field(struct codec_out *out, codec_slice name, codec_slice value);
CODEC_API void codec_headers_end(struct codec_out *out);

/* Writes the block without the first header of that name, as codec_headers_get_unchecked finds it. Writes
 * nothing if neither a header nor a status remains. */
CODEC_API void codec_headers_remove(struct codec_out *out, codec_slice block, codec_slice name);

/* The block without any header of that name. */
CODEC_API void codec_headers_strip(struct codec_out *out, codec_slice block, codec_slice name);

/* The block with that header set: every header of that name is removed, and the new one stands last. An empty
 * block stands for one without headers. An invalid name, value or block fails the output, because another
 * reader might find the sender's value in such a block. */
CODEC_API void codec_headers_set(struct codec_out *out, codec_slice block, codec_slice name,
                                 codec_slice value);

/* Unchecked: trusts its caller. As codec_headers_field, but a line break in the value adds headers. */
CODEC_API void codec_headers_field_unchecked(struct codec_out *out, codec_slice name, codec_slice value);

/* Unchecked: trusts its caller. Rewrites any bytes as nats-server does, which removes only the first header
 * of that name. */
CODEC_API void codec_headers_set_unchecked(struct codec_out *out, codec_slice block, codec_slice name,
                                           codec_slice value);

#ifdef __cplusplus
}
#endif

#endif
