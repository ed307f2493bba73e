/* The turns of a hosted stream, and the messages in its queue (control.h). */
#include "delivery/msg_trace.h"
#include "jetstream/node/consumers/consumer_replica.h"
#include "jetstream/node/control/control.h"
#include "jetstream/node/hosted/hosted.h"
#include "jetstream/node/hosted/hosted_problems.h"
#include "store/file_store.h"
#include "jetstream/stream/headers.h"
#include "jetstream/stream/loss.h"
#include "jetstream/stream/owed.h"
#include "store/prefetch.h"

#include <midge/headers.h>

enum { PREFETCH_BATCH = 16 };

/* ---- turns ---- */

/* Resumes the queued messages and parked tasks that the stream could not take earlier. Every event that ends
 * such a wait causes a turn of the stream. */
static void resume_waiting(struct hosted_stream *h)
{
    if (stream_ready(h->engine)) {
        internal_sub_resume(&h->box);
        hosted_source_resume(h);
    }
    hosted_stream_unpark(h);
}

/* Consumers and their replicas sleep until their stream is ready. */
static void wake_consumers(struct hosted_stream *h)
{
    for (size_t i = 0; i < h->consumers.hosted.count; i++)
        internal_sub_resume(&((struct hosted_consumer *)h->consumers.hosted.items[i].value)->box);
    for (struct consumer_replica *r = h->consumers.replicas; r != NULL; r = r->next)
        consumer_replica_wake(r);
}

static void reply_for_consumers(const struct hosted_stream *h)
{
    for (struct consumer_replica *r = h->consumers.replicas; r != NULL; r = r->next)
        consumer_replica_reply(r);
}

static void raise_volume_generation(struct js_account *a, slice, const struct js_args *)
{
    js_cluster_raise_volume_generation(a->node->cluster, false);
}

/* Raises the volume's generation after an R1 stream has stored messages (raft_groups/generations.c). */
static void raise_volume_generation_on_write(struct hosted_stream *h)
{
    struct js_cluster *cluster = h->shard->node->cluster;
    if (cluster == NULL || h->replica != NULL || h->dir == NULL || !hosted_stream_is_open(h))
        return;
    uint64_t last = hosted_store_state(h).last;
    if (last > h->control->noted_last && js_cluster_test_and_set_dirty(cluster))
        js_call_api(h->js_account, h->name, raise_volume_generation, (struct js_args){0});
    h->control->noted_last = last;
}

void hosted_stream_run(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    if (!hosted_stream_is_open(h)) {
        js_refill_step(h);
        return;
    }
    int64_t now = js_shard_now(h->shard);
    bool was_ready = stream_ready(h->engine);
    js_shard_schedule_stream_upkeep(h);
    for (size_t i = 0; h->has_new_clock && i < h->consumers.hosted.count; i++)
        hosted_consumer_wake(h->consumers.hosted.items[i].value);
    h->has_new_clock = false;
    storage_plug(h->shard->host.port); /* The writes that an ack causes then share one group commit. */
    if (h->replica == NULL)
        stream_turn(h->engine, now);
    else if (replica_turn(h, now))
        reply_for_consumers(h);
    js_confirm_turn(h);
    storage_unplug(h->shard->host.port);
    if (h->latency.began != 0)
        hosted_latency_check(h);
    mqtt_hooks.node.turn(h, now);
    hosted_checkpoint_turn(h, now);
    raise_volume_generation_on_write(h);
    if (hosted_stream_leads(h))
        hosted_source_turn(h, now);
    js_goals_reply(h);
    if (!was_ready && stream_ready(h->engine))
        wake_consumers(h);
    js_quota_update_bytes_in_flight(h);
    resume_waiting(h);
    if (h->shard->checked)
        replica_check_role(h);
    /* This check runs only in the simulations. */
    assert(!h->shard->loop->env->one_thread || !hosted_stream_is_open(h) ||
           file_store_violation(stream_store(h->engine)) == NULL);
}

void hosted_stream_on_turn(struct net_task *task, struct net_loop *)
{
    struct hosted_stream *h = CONTAINER_OF(task, struct hosted_stream, turn);
    h->turn_queued = false;
    hosted_stream_run(h);
}

void hosted_stream_maintain(struct hosted_stream *h, int64_t now)
{
    JS_ASSERT_OWNER(h->shard);
    if (!hosted_stream_is_open(h))
        return;
    js_shard_schedule_stream_upkeep(h);
    store_drop_lost(stream_store(h->engine));
    stream_forget_accepted_loss(h->engine);
    /* The store logs its own failures and retries. */
    (void)store_maintain(stream_store(h->engine), stream_wall(h->engine, now));
    if (h->lacks_memory) {
        h->lacks_memory = !hosted_source_update(h, now);
        hosted_stream_resubscribe(h);
        hosted_stream_wake(h);
    }
    resume_waiting(h); /* No event marks the end of a shortage of memory or disk space. */
}

/* ---- incoming messages ---- */

/* Prefetches the index entries for `l` and the messages after it, once for PREFETCH_BATCH messages. */
static void prefetch_subjects(struct hosted_stream *h, const struct internal_msg *l)
{
    struct store *s = store_local(stream_store(h->engine));
    slice subjects[PREFETCH_BATCH];
    uint8_t count = 0;
    if (h->control->prefetched > 0) {
        h->control->prefetched--;
        return;
    }
    h->control->prefetched = PREFETCH_BATCH - 1;
    if (!store_prefetch_pays(s))
        return;
    while (l != NULL && count < PREFETCH_BATCH) {
        subjects[count] = l->tag == HOSTED_TAG_DIRECT ? hosted_direct_subject(h, l->subject) : l->subject;
        l = mailbox_peek(&h->box.mail, count++);
    }
    h->control->prefetched = count - 1;
    if (count > 1)
        store_prefetch(s, subjects, count);
}

static bool publish(struct hosted_stream *h, struct stream_publish *p, const struct internal_msg *l,
                    int64_t now)
{
    if (l->traced != NULL)
        return js_trace_publish(h, p, l->traced, now);
    return l->hdr.len > 0 || stream_kind_is_reserved(h->kind) ? mqtt_hooks.node.publish(h, p, now)
                                                              : stream_publish(h->engine, p, now);
}

bool hosted_stream_serve(struct hosted_stream *h, const struct internal_msg *l)
{
    if (!stream_ready(h->engine) || replica_is_leaving(h) || h->awaits_table ||
        (l->tag != HOSTED_TAG_DIRECT && hosted_stream_holds_messages(h)))
        return false; /* resume_waiting offers the message again, also after the other refusals below. */
    int64_t now = js_shard_now(h->shard);
    const struct stream_message m = {
        .subject = l->subject, .reply = l->reply, .hdr = l->hdr, .data = l->data};
    if (h->replica == NULL)
        prefetch_subjects(h, l);
    if (l->tag == HOSTED_TAG_DIRECT) {
        if (h->replica == NULL) {
            hosted_stream_get(h, &m, now);
        } else if (!replica_get(h, &m)) {
            return false;
        }
    } else if (l->tag == HOSTED_TAG_QUEUES || l->tag == HOSTED_TAG_COPIED) {
        if (!mqtt_hooks.node.serve(h, l, now))
            return false;
    } else if (l->tag == HOSTED_TAG_REDRIVE) {
        if (!hosted_redrive_take(h, &m, now))
            return false;
    } else if (js_ingest_awaits_commits(h) || js_quota_must_pause_stream(h)) {
        return false;
    } else {
        struct stream_publish p = {.message = m};
        const struct internal_msg *next = m.hdr.len > 0 ? mailbox_peek(&h->box.mail, 0) : NULL;
        if (next != NULL)
            stream_prefetch_id(h->engine, next->hdr);
        if (!publish(h, &p, l, now))
            return false;
    }
    hosted_stream_wake(h);
    return true;
}

static void keep_staged(void *handover, const struct stream_message *m)
{
    const struct internal_msg l = {
        .tag = HOSTED_TAG_PUBLISH, .subject = m->subject, .hdr = m->hdr, .data = m->data};
    (void)handover_hold(handover, &l); /* If the message cannot be held, its batch is refused. */
}

void hosted_stream_yield_batches(struct hosted_stream *h)
{
    stream_yield_batches(h->engine, keep_staged, &replica_member(h)->handover);
}

/* Passes a traced message to the handover, with its trace header disabled. The held clone carries no trace,
 * so the stream would otherwise store a header that starts a trace for each reader. */
static enum handover_verdict hand_over_traced(struct handover *handover, const struct internal_msg *l)
{
    struct headers headers;
    headers_read(&headers, l->hdr);
    if (!header_found(&headers, HEADER_TRACE_DEST))
        return handover_take(handover, l);
    SCOPED_OUT hdr = {.grow = array_grow_out};
    struct internal_msg copy = *l;
    codec_headers_set_unchecked(&hdr, l->hdr, SLICE_LIT(MSG_TRACE_DEST), SLICE_LIT(MSG_TRACE_DISABLED));
    if (codec_out_ok(&hdr))
        copy.hdr = codec_out_slice(&hdr);
    return handover_take(handover, &copy);
}

/* Offers a message to an active handover, and returns the handover's verdict. A trace-only message is always
 * served here: it must not be stored, and a held clone would not show that. */
static enum handover_verdict offer_to_handover(struct hosted_stream *h, const struct internal_msg *l)
{
    if (h->replica == NULL || l->tag == HOSTED_TAG_DIRECT || l->tag == HOSTED_TAG_COPIED ||
        !handover_is_active(&replica_member(h)->handover) ||
        (l->traced != NULL && msg_trace_part_only(l->traced)))
        return HANDOVER_SERVE;
    struct handover *handover = &replica_member(h)->handover;
    return l->traced != NULL ? hand_over_traced(handover, l) : handover_take(handover, l);
}

bool hosted_stream_on_message(struct internal_sub *box, const struct internal_msg *l)
{
    struct hosted_stream *h = (struct hosted_stream *)box;
    enum handover_verdict verdict = h->engine == NULL ? HANDOVER_TAKEN : offer_to_handover(h, l);
    if (verdict == HANDOVER_FULL || (verdict == HANDOVER_SERVE && !hosted_stream_serve(h, l)))
        return false;
    if (verdict == HANDOVER_TAKEN && l->traced != NULL)
        msg_trace_part_end(l->traced, h->shard->delivery, SLICE_EMPTY);
    if (l->tag == HOSTED_TAG_PUBLISH)
        js_ingest_dequeued(h, l);
    return true;
}
