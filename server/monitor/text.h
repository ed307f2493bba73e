/* text.h: a growing output buffer that becomes a reference-counted body without a copy.
 *
 * One thread at a time writes to `out`, with the codec's writers or the functions below. After an allocation
 * failure the text stays failed, which text_body reports. */
#ifndef SERVER_MONITOR_TEXT_H
#define SERVER_MONITOR_TEXT_H

#include "net/outbox.h"
#include <midge/json.h>

struct text {
    struct codec_out out; /* must be first */
    struct body *body;
};

#define TEXT_MAX ((size_t)1 << 30) /* bytes; a longer text fails like an allocation */

/* Initializes an empty text. */
void text_init(struct text *t);
/* Reserves room for `more` further bytes. An allocation failure is ignored. */
void text_reserve(struct text *t, size_t more);
/* Frees the buffer. It may also be called after text_body. */
void text_free(struct text *t);

/* Returns the contents as a body with one reference for the caller, and leaves the text empty. Returns NULL
 * if the text has failed. */
struct body *text_body(struct text *t);

/* Appends formatted text, truncated to 511 bytes. */
__attribute__((format(printf, 2, 3))) void text_printf(struct text *t, const char *fmt, ...);
/* Appends untrusted text, escaped for HTML content or a quoted attribute. */
void text_html(struct text *t, slice s);

#endif
