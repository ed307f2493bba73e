/* Gives consumers without acks, such as watchers, to another server while this replica gets no messages.
 *
 * The consumer is closed first, so that it never delivers from two servers. Its state
 * (consumers/kept_states.c) is then offered to the meta leader, which assigns it to a server that can serve.
 * This server may learn of that only after its disk works again. It then opens those consumers that are still
 * assigned to it. */
#include "jetstream/assignments/meta_lead.h"
#include "jetstream/group_log/consumer_state_json.h"
#include "jetstream/node/consumers/hosted_consumer.h"
#include "jetstream/node/control/control.h"
#include "jetstream/node/hosted/hosted_log.h"
#include "jetstream/node/replica/replica.h"

/* The number of reviews between offers, once the doubling intervals have reached it. */
enum { OFFER_EVERY = 32 };

static bool has_failed(const struct js_node *n)
{
    return js_peer_has_failed(js_node_peer(n, js_cluster_self(n->cluster)));
}

/* Returns whether this replica gets no messages because of a failure. A replica that is only catching up does
 * not count, because it will be current soon. */
static bool is_stuck(const struct hosted_stream *h)
{
    const struct js_node *n = h->shard->node;
    if (replica_group(h) == NULL) /* It may have been closed for a reopening that failed. */
        return !hosted_stream_is_open(h) && has_failed(n);
    const struct replica_damage d = replica_damage_of(h->replica);
    return (d.is_broken || d.rests || js_cluster_disk_fails(n->cluster)) && !replica_leads(h->replica) &&
           js_group_prefers_peer(n->cluster, replica_group(h));
}

/* After an allocation failure a later review repeats the offer. */
static void offer(struct hosted_stream *h, slice consumer, const struct kept_state *k)
{
    struct account *system = js_node_system(h->shard->node);
    SCOPED_OUT state = js_out(), body = js_out();
    struct codec_json_writer w = codec_json_writer_on(&state);
    if (system != NULL && consumer_state_put_json(&w, &k->state) && codec_out_ok(&state)) {
        meta_move_request_write(&body, &(struct asset_name){h->account->name, slice_str(h->name), consumer},
                                slice_str(k->group.name), codec_out_slice(&state));
        if (codec_out_ok(&body))
            js_shard_send(h->shard, system,
                          &(struct js_outgoing){.to = SLICE_LIT("$SYS.JSC." META_MOVE_REQUEST),
                                                .data = codec_out_slice(&body)});
    }
}

static void close_movable(struct hosted_stream *h)
{
    for (size_t i = h->consumers.hosted.count; i-- > 0;) {
        struct hosted_consumer *c = h->consumers.hosted.items[i].value;
        if (hosted_consumer_may_move(c))
            hosted_states_strand(c);
    }
}

void stranded_review(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    if (h->consumers.hosted.count + h->consumers.kept_states.count == 0)
        return;
    bool stuck = is_stuck(h), recovered = !stuck && !has_failed(h->shard->node), resumes = false;
    size_t first_offers = 0;
    if (stuck && hosted_stream_is_open(h) && stream_ready(h->engine))
        close_movable(h);
    for (size_t i = 0; i < h->consumers.kept_states.count; i++) {
        struct kept_state *k = h->consumers.kept_states.items[i].value;
        if (!k->may_move || (!stuck && k->offers == 0))
            continue;
        resumes |= recovered;
        k->offers = recovered ? 0 : k->offers + 1;
        first_offers += k->offers == 1;
        if (!recovered && ((k->offers & (k->offers - 1)) == 0 || k->offers % OFFER_EVERY == 0))
            offer(h, h->consumers.kept_states.items[i].name, k);
    }
    if (first_offers > 0)
        log_about(h->shard->node->options.log, LOG_WRN, hosted_names(h, SLICE_EMPTY),
                  "JetStream cluster stream '%.*s > %s' gets no messages here, so this server gives up %zu "
                  "of its consumers without acks",
                  LOG_SLICE(h->account->name), h->name, first_offers);
    if (resumes)
        hosted_stream_report(h, JS_EVENT_RECOVERED, SLICE_EMPTY, 0);
}
