/* advisory.h: publishes the API's advisories on $JS.EVENT.ADVISORY.> (docs/spec/jetstream-api.md 21).
 *
 * The functions run on the API loop and publish through the API's sink. They build an advisory only if its
 * subject has a subscriber, and drop it on allocation failure. */
#ifndef JETSTREAM_ADVISORY_H
#define JETSTREAM_ADVISORY_H

#include "jetstream/api/api.h"

/* Publishes the audit advisory with a request and its response. */
void advise_audit(struct js_call *, slice response);
/* Publishes API.LIMIT_REACHED in the system account, with the number of dropped requests. */
void advise_limit(struct js_api *, size_t dropped, int64_t now);

/* Publishes a stream action. `event` is CREATED, UPDATED or DELETED, and `action` is create, modify or
 * delete. */
void advise_stream(const struct js_call *, const char *event, const char *action);

/* Publish the start of a backup, with the stream's `state` as JSON, or of a restore. */
void advise_snapshot_create(const struct js_call *, slice state);
void advise_restore_create(const struct js_call *);
/* Publishes STREAM.CREATED for a stream that a restore has created. */
void advise_stream_restored(struct js_api *, const struct js_transfer *, int64_t now);
void advise_restore_complete(struct js_api *, const struct js_transfer *, int64_t now);

enum { JS_ID_LEN = 22 };
/* Fills `id` with random letters and digits, and returns it as a slice. */
slice js_id(const struct js_api_sink *, char id[JS_ID_LEN]);

#endif
