#include "delivery/event.h"
#include "jetstream/node/replica/group_member.h"

#define TYPE "io.nats.jetstream.advisory.v1."
#define FULL (UINT64_C(1) << 20) /* A disk counts as full with fewer free bytes than this. */

static const char *const types[2][2] = {
    [GROUP_LEADER_ELECTED] = {TYPE "stream_leader_elected", TYPE "consumer_leader_elected"},
    [GROUP_QUORUM_LOST] = {TYPE "stream_quorum_lost", TYPE "consumer_quorum_lost"}};

void group_advise(const struct group_member *m, const char *consumer, enum group_advisory kind)
{
    const struct hosted_stream *h = m->stream;
    const struct js_node_options *o = &h->shard->node->options;
    struct delivery *d = h->shard->delivery;
    struct account *system = accounts_system(accounts_now(o->accounts));
    struct account *const whom[] = {h->account == system ? NULL : h->account, system};
    char subject[2 * JS_NAME_MAX + 64];
    int n = snprintf(subject, sizeof subject, "$JS.EVENT.ADVISORY.%s.%s.%s%s%s",
                     consumer == NULL ? "STREAM" : "CONSUMER",
                     kind == GROUP_LEADER_ELECTED ? "LEADER_ELECTED" : "QUORUM_LOST", h->name,
                     consumer == NULL ? "" : ".", consumer == NULL ? "" : consumer);
    slice to = slice_make(subject, (size_t)n);
    struct event_head head; /* Both accounts get the same event ID and time. */
    event_head_make(d, &head);
    for (int i = 0; i < 2; i++) {
        if (whom[i] == NULL || !event_is_wanted(d, whom[i], to))
            continue;
        SCOPED_OUT out = MUST_OUT;
        struct codec_json_writer w = codec_json_writer_on(&out);
        codec_json_object(&w);
        event_put_this_head(&head, &w, types[kind][consumer != NULL]);
        if (i == 1)
            codec_json_put_string(&w, "account", h->account->name);
        codec_json_put_string(&w, "stream", slice_str(h->name));
        if (consumer != NULL)
            codec_json_put_string(&w, "consumer", slice_str(consumer));
        if (kind == GROUP_LEADER_ELECTED)
            codec_json_put_string(&w, "leader", o->server);
        codec_json_key(&w, SLICE_LIT("replicas"));
        js_group_put_replicas(h->shard->node->cluster, m->group, true, &w);
        if (o->domain.len > 0)
            codec_json_put_string(&w, "domain", o->domain);
        codec_json_object_end(&w);
        event_send(d, whom[i], to, &out);
    }
}

static void put_stream(struct codec_json_writer *w, const void *name)
{
    codec_json_put_string(w, "stream", slice_str(name));
}

void group_advise_full(const struct hosted_stream *h)
{
    const struct js_node *n = h->shard->node;
    uint64_t left = 0, all = 0;
    if (disk_space(n->options.env->disk, n->dir, &left, &all) != 0 || left >= FULL)
        return;
    log_err(n->options.log, "JetStream has no room left in %s", n->dir);
    js_advise_server(h->shard, SLICE_LIT("$JS.EVENT.ADVISORY.SERVER.OUT_OF_STORAGE"),
                     TYPE "server_out_of_space", put_stream, h->name);
}
