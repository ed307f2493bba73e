/* group_advise.h: operators, and the owner of a stream, hear who leads it or its consumer, and that nobody
 * can. For node/. [the stream's loop] */
#ifndef JETSTREAM_GROUP_ADVISE_H
#define JETSTREAM_GROUP_ADVISE_H

#include "jetstream/cluster/groups/host.h"
#include "jetstream/node/hosted/hosted.h"

enum group_news { GROUP_LED_HERE, GROUP_WITHOUT_QUORUM };

/* `consumer` NULL: it is about the stream. */
void group_advise(struct hosted_stream *, const char *consumer, const struct raft_group *, enum group_news);

/* Operators hear that this server has no room for what the stream is told, if that is why a write has failed.
 */
void group_advise_full(const struct hosted_stream *);

#endif
