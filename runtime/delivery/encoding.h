/* encoding.h: compresses system account responses and message traces as the requester's Accept-Encoding
 * header allows (docs/spec/monitoring-events.md 20.4). The functions may run on any thread.
 *
 * Tests: test_encoding */
#ifndef DELIVERY_ENCODING_H
#define DELIVERY_ENCODING_H

#include <midge/memory.h>

enum encoding {
    ENCODING_NONE,     /* none requested: uncompressed, without a header */
    ENCODING_IDENTITY, /* no supported one requested: uncompressed, with a header that says so */
    ENCODING_SNAPPY,   /* Snappy's framing format */
    ENCODING_GZIP,
};

/* Returns the encoding for the value of an Accept-Encoding header, which is empty if there is none. */
enum encoding encoding_accepted(slice value);

/* Compresses `text`, freeing and replacing its buffer, which must come from malloc. If compression fails,
 * the text stays as it is. Returns the static header block to send with it, empty for ENCODING_NONE. */
slice encoding_compress(enum encoding encoding, struct codec_out *text);

#endif
