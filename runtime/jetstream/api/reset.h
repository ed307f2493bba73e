/* reset.h: the request and the reply of $JS.API.CONSUMER.RESET.<stream>.<consumer>
 * (docs/spec/jetstream-api.md 9.5). The consumer's own loop handles this request. The functions are pure
 * and may be called on any thread. */
#ifndef JETSTREAM_RESET_H
#define JETSTREAM_RESET_H

#include "jetstream/config/consumer_config.h"

/* Parses the request and sets *seq, which is 0 if the body names no sequence. Returns false with a failure
 * if the body is invalid. */
bool js_reset_read(slice body, uint64_t *seq, struct js_failure *);

/* Appends the reply: the failure if it is not NULL, or else `info` from consumer_info_write and the new
 * start `seq`. `version` is the server's, for the configuration's metadata. */
void js_reset_write(struct codec_out *, const struct js_failure *failure, const struct consumer_config *,
                    slice version, slice info, uint64_t seq);

#endif
