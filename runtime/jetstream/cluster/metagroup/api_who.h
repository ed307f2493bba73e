/* api_who.h: which server of a cluster answers a request to the JetStream API.
 *
 * Each server hears each request, and decides for itself whether it has to answer
 * (docs/spec/jetstream-cluster.md 7.2): the leader of the cluster what is about all, the leader of a stream
 * what is about that. Where nobody leads those answer that should know better, so that clients do not wait
 * for nothing.
 *
 * A pure function, any thread. */
#ifndef JETSTREAM_CLUSTER_API_WHO_H
#define JETSTREAM_CLUSTER_API_WHO_H

#include "jetstream/api/api.h"
#include "jetstream/cluster/metagroup/meta_engine.h"

/* What this server is in the group of a stream or consumer. */
enum api_part {
    API_ABSENT,
    API_FOLLOWS,
    API_LEADS,      /* also: it alone has it */
    API_LEADERLESS, /* it is one of them, and nobody leads for some time */
};

/* What this server sees. */
struct api_scene {
    const struct meta_engine *table; /* of the leader: as it will be */
    bool leader;                     /* of the cluster: this server */
    bool leaderless;                 /* the cluster, for some time */
    void *ctx;
    enum api_part (*part)(void *ctx, const struct asset_stream *,
                          const struct asset_consumer *); /* NULL: of the
                                                             stream */
    bool (*online)(void *ctx, slice peer);
};

/* Empty names: there are none. The failure says what is told in the end. */
enum js_share api_whose(const struct api_scene *, enum js_asked, slice account, slice stream, slice consumer,
                        struct js_failure *);

#endif
