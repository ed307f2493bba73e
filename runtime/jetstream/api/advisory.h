/* advisory.h: what the API tells those who listen to $JS.EVENT.ADVISORY.> (docs/spec/jetstream-api.md 21).
 * For api/.
 *
 * Nothing is written when nobody listens. */
#ifndef JETSTREAM_ADVISORY_H
#define JETSTREAM_ADVISORY_H

#include "jetstream/api/api_i.h"

/* A request and its answer. */
void advise_audit(struct js_call *, slice response);
/* Requests were lost, because too many waited. */
void advise_limit(struct js_api *, size_t dropped, int64_t now);

/* A stream was made, changed or removed: `event` is CREATED, UPDATED or DELETED, `action` create, modify or
 * delete. */
void advise_stream(const struct js_call *, const char *event, const char *action);

/* A backup begins (`state` of the stream), or a restore does. */
void advise_snapshot_create(const struct js_call *, slice state);
void advise_restore_create(const struct js_call *);
void advise_snapshot_complete(struct js_api *, const struct js_transfer *, const char *error, int64_t now);
/* STREAM.CREATED for a stream that a restore has made. */
void advise_stream_restored(struct js_api *, const struct js_transfer *, int64_t now);
void advise_restore_complete(struct js_api *, const struct js_transfer *, int64_t now);

/* A text that nobody else has: 22 letters and digits. */
enum { JS_ID_LEN = 22 };
slice js_id(const struct js_api_sink *, char id[JS_ID_LEN]);

#endif
