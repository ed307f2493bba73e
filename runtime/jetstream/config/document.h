/* document.h: parses, copies and compares *documents*: structs that a JSON table describes and that own
 * their strings and arrays.
 *
 * A document's first field is `void *memory`, the single heap block that holds them. A zeroed document is
 * empty. The functions may be called on any thread.
 *
 * Tests: test_js_documents */
#ifndef JETSTREAM_DOCUMENT_H
#define JETSTREAM_DOCUMENT_H

#include "base/array.h"
#include "jetstream/config/errors.h"

/* Parses JSON into a document that owns no memory yet; fields that the JSON omits keep their values. Like
 * the Go server, `strict` refuses unknown keys, and accepts any number of consecutive values, including
 * none. On failure it zeroes the document and returns false with JS_ERR_INVALID_JSON or
 * JS_ERR_INSUFFICIENT_RESOURCES. Success leaves the js_failure unchanged. */
bool js_document_read(const struct codec_json_table *, void *into, slice json, bool strict,
                      struct js_failure *);
/* Like js_document_read, for a document written by a server, possibly of a newer release. A JSON member with
 * an unknown name, value or type is skipped, or with `strict` reported as a failure. A server must read the
 * document with `strict` before it starts the stream or consumer. */
bool js_document_read_stored(const struct codec_json_table *, void *into, slice json, bool strict,
                             struct js_failure *);
/* Makes a deep copy, and does not free what *to held. On allocation failure it zeroes *to and returns
 * false. */
bool js_document_copy(const struct codec_json_table *, void *to, const void *from);
/* Frees the document's memory and zeroes it. */
void js_document_free(const struct codec_json_table *, void *document);

/* Returns true if both documents have the same JSON. Returns false on allocation failure. */
bool js_document_equal(const struct codec_json_table *, const void *, const void *);

/* Returns an empty output buffer that grows on the heap. The caller frees its `ptr`. codec_out_ok is false
 * only after an allocation failure. */
struct codec_out js_out(void);
/* Returns a MUST_OUT with the formatted text, such as a subject or a path. A NUL byte follows the text, and
 * is not counted in `len`. */
__attribute__((format(printf, 1, 2))) struct codec_out js_format(const char *fmt, ...);

#endif
