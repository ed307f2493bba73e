/* Creates the engine of a hosted stream, and carries out its effects (control.h). */
#include "delivery/stamp.h"
#include "jetstream/node/control/control.h"
#include "jetstream/node/hosted/hosted.h"
#include "jetstream/node/hosted/hosted_log.h"
#include "jetstream/node/replica/replica.h"

#define FULL_PAUSE_NS (1 * NS_PER_MS)

/* ---- effects ---- */

/* Sends the reply to a message get. If the requester's reply subject has `stamp_publisher`, the stored stamp
 * is removed, or the reply could pass for a new message from the original publisher. */
static enum delivery_verdict send_reply(struct hosted_stream *h, struct js_outgoing out)
{
    if (out.hdr.len == 0 || !stamp_is_enabled_for_account(account_share(h->account)) ||
        !stamp_applies_to_subject(account_share(h->account), out.to))
        return js_shard_send(h->shard, h->account, &out);
    struct stamped room;
    struct message reply = {.hdr = out.hdr};
    const struct message *plain = stamp_strip(&reply, &room);
    out.hdr = plain != NULL ? plain->hdr : SLICE_EMPTY;
    const enum delivery_verdict verdict =
        plain != NULL ? js_shard_send(h->shard, h->account, &out) : DELIVERY_NO;
    stamp_free_message_copy(&room);
    return verdict;
}

static void send_message(void *ctx, const struct stream_message *m)
{
    struct hosted_stream *h = ctx;
    const struct js_outgoing out = {.to = m->subject, .reply = m->reply, .hdr = m->hdr, .data = m->data};
    send_reply(h, out);
}

static void send_republished(void *ctx, const struct stream_message *m)
{
    struct hosted_stream *h = ctx;
    const uint64_t withheld = h->shard->delivery->kept_from_api;
    struct pacing *pacing = &h->shard->delivery->pacing;
    pacing->pause = 0;
    const bool has_copy = mqtt_hooks.node.copy_republished(h, m);
    if (m->reply.len > 0 && m->subject.ptr[0] == '$')
        return; /* This is the copy for $MQTT_msgs, not the live message, so only the hook above gets it. */
    js_shard_send(
        h->shard, h->account,
        &(struct js_outgoing){.to = m->subject, .hdr = m->hdr, .data = m->data, .has_mqtt_copy = has_copy});
    js_ingest_note_republish(h, pacing->pause);
    if (h->shard->delivery->kept_from_api != withheld)
        h->withheld_at = js_shard_now(h->shard);
}

static bool offer_message(void *ctx, const struct stream_message *m)
{
    struct hosted_stream *h = ctx;
    const struct js_outgoing out = {.to = m->subject, .hdr = m->hdr, .data = m->data, .may_retry = true};
    bool taken = send_reply(h, out) != DELIVERY_NOT_NOW;
    h->control->receiver_full |= !taken;
    return taken;
}

static void on_upkeep(void *ctx)
{
    struct hosted_stream *h = ctx;
    js_shard_queue_upkeep(h->shard, h);
}

static void queue_turn(void *ctx)
{
    hosted_stream_wake(ctx);
}

static void wake_at(void *ctx, int64_t at)
{
    struct hosted_stream *h = ctx;
    net_disarm(h->shard->loop, &h->timer);
    if (at == STREAM_NOW && h->control->receiver_full)
        js_shard_arm(h->shard, &h->timer, js_shard_now(h->shard) + FULL_PAUSE_NS, queue_turn, h);
    else if (at == STREAM_NOW)
        hosted_stream_wake(h);
    else if (at != STORE_TIME_NONE)
        js_shard_arm(h->shard, &h->timer, at, queue_turn, h);
    h->control->receiver_full = false;
}

static void on_trace(void *ctx, void *trace, const struct stream_trace_event *event)
{
    struct hosted_stream *h = ctx;
    h->ingest.traced = NULL;
    js_trace_report(h, h->shard->delivery, trace, event);
}

static void advise_abandoned(struct js_account *a, slice stream, const struct js_args *batch)
{
    char reason[64];
    snprintf(reason, sizeof reason, "%.*s", ROOT_TEXT(batch->text));
    js_api_batch_abandoned(a->node->api, a->account->name, stream, batch->name, reason,
                           js_node_wall(a->node));
}

static void on_batch_abandoned(void *hosted_stream, slice batch, const char *reason)
{
    const struct hosted_stream *h = hosted_stream;
    js_call_api(h->js_account, h->name, advise_abandoned,
                (struct js_args){.name = batch, .text = slice_str(reason)});
}

/* A replicated stream expires messages only by a time that a quorum of its replicas has reached. */
static bool may_expire(void *ctx)
{
    const struct hosted_stream *h = ctx;
    const struct raft_group *g = replica_group(h);
    if (h->replica == NULL)
        return true;
    return g != NULL && js_cluster_quorum_agrees_on_time(h->shard->node->cluster, g, hosted_wall_offset(h));
}

/* In a cluster, consumers open after their stream, so the stream must also have caught up with its goals. */
static bool has_loaded_all_consumers(void *ctx)
{
    const struct hosted_stream *h = ctx;
    return hosted_stream_is_open(h) && h->consumers.prepared.count == 0 &&
           (h->shard->node->clustered == NULL || js_marks_reached(h) != NULL);
}

static bool find_zone(void *shard, slice name, struct schedule_zone *out)
{
    struct js_shard *s = shard;
    *out = (struct schedule_zone){.ahead = zone_cache_offset,
                                  .ctx = zone_cache_find(&s->zones, name, s->loop->now)};
    return out->ctx != NULL;
}

/* ---- the engine ---- */

struct stream *hosted_engine_new(struct hosted_stream *h, const struct stream_config *c, int64_t created)
{
    struct js_node *node = h->shard->node;
    char hash[8];
    hash_name8(h->account->name, hash);
    struct stream_options o = {.config = c,
                               .created = created,
                               .wall_offset = hosted_wall_offset(h),
                               .domain = node->options.domain,
                               .account = h->account->name,
                               .account_hash = slice_make(hash, sizeof hash),
                               .asserts_effects = node->options.env->one_thread,
                               .ack_v2 = atomic_load(&node->features).ack_v2,
                               .max_payload = atomic_load(&node->max_payload),
                               .memory = node->options.env->memory,
                               .max_pending = node->options.max_pending,
                               .find_zone = find_zone,
                               .zone_ctx = h->shard,
                               .sink = {.ctx = h,
                                        .answer = send_message,
                                        .conflict = js_conflict_reply,
                                        .offer = offer_message,
                                        .republish = send_republished,
                                        .batch_abandoned = on_batch_abandoned,
                                        .log = hosted_log_hook,
                                        .wake_at = wake_at,
                                        .upkeep = on_upkeep,
                                        .may_expire = may_expire,
                                        .knows_consumers = has_loaded_all_consumers,
                                        .trace = on_trace},
                               .quota = js_quota_of(h),
                               .overdraw = js_quota_overdraw,
                               .stage = js_quota_reserve_batch,
                               .batches = hosted_batch_limits(node),
                               .atomic_batches = &node->atomic_batches,
                               .fast_batches = &node->fast_batches};
    if (h->replica != NULL)
        o.log = replica_log(h->replica);
    env_random(h->shard->loop->env, o.hash_seed, sizeof o.hash_seed);
    return stream_new(&o);
}
