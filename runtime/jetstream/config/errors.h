/* errors.h: the errors of the JetStream API, as clients receive them.
 *
 * A function that can refuse a request takes a struct js_failure, fills it in with one of the functions
 * below, and returns false. The functions do not allocate, and may be called on any thread.
 *
 * Tests: test_js_errors */
#ifndef JETSTREAM_ERRORS_H
#define JETSTREAM_ERRORS_H

#include "jetstream/config/error_table.h"
#include <midge/json.h>

/* The value of each error is its `err_code`. */
enum js_error {
    JS_OK = 0,
#define JS_ERROR_ENUM(number, code, name, text) JS_ERR_##name = (number),
    JS_ERROR_TABLE(JS_ERROR_ENUM)
#undef JS_ERROR_ENUM
};

/* The size of an error's text. Longer text is cut at a UTF-8 character boundary. */
#define JS_FAILURE_TEXT 1280

struct js_failure {
    enum js_error error; /* JS_OK: nothing has failed */
    /* The refusal is based on other servers' reports of their storage, which may be out of date. */
    bool is_provisional;
    char text[JS_FAILURE_TEXT];
};

/* Return an error's HTTP-like status, and its static description with {placeholders}. For an unknown error
 * they return 0 and "". */
int js_error_code(enum js_error);
const char *js_error_text(enum js_error);

/* Fill in the failure and return false, so that a check can end in `return js_fail(...)`. js_fail is for
 * errors without placeholders. js_fail_text replaces the first placeholder with formatted text, and
 * js_fail_two the first two with slices. */
bool js_fail(struct js_failure *, enum js_error);
__attribute__((format(printf, 3, 4))) bool js_fail_text(struct js_failure *, enum js_error, const char *fmt,
                                                        ...);
bool js_fail_two(struct js_failure *, enum js_error, slice first, slice second);

/* Writes the value of a reply's `error` field: {"code":C,"err_code":E,"description":"..."}. */
void js_failure_write(struct codec_json_writer *, const struct js_failure *);

#endif
