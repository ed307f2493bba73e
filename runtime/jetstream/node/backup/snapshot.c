#include "base/memory_budget.h"
#include "base/must.h"
#include "jetstream/api/advisory.h"
#include "jetstream/node/backup/backup.h"
#include "jetstream/node/backup/lease.h"
#include "jetstream/node/consumers/hosted_consumer.h"
#include "jetstream/node/hosted/hosted_log.h"
#include "jetstream/stream/bulk_removal.h"
#include "jetstream/stream/epoch_facts.h"
#include "jetstream/stream/history.h"
#include "jetstream/stream/runs.h"
#include "jetstream/stream/loss.h"
#include "store/backup.h"

#include <inttypes.h>

/* Without an ack the receiver has stalled. Clients wait 5 s for that error. */
#define ACK_WAIT_NS (4990 * NS_PER_MS)
/* The longest wait for the receiver to subscribe to the deliver subject. */
#define INTEREST_WAIT_NS (2 * NS_PER_SECOND)
/* The interval between checks for the receiver's subscription before the transfer starts. */
#define SUBSCRIBER_POLL_NS (10 * NS_PER_MS)
/* The interval between checks that the receiver is still subscribed and sends acks. */
#define RECEIVER_CHECK_NS (100 * NS_PER_MS)

/* A backup that follows its stream encodes this far ahead of its receiver, in order to overtake the
 * publishers. */
#define READ_AHEAD (32 << 20)

#define WHY_MAX (2 * JS_NAME_MAX + 64)

struct js_snapshot {
    struct internal_sub box; /* Receives the acks. Must be the first member. */
    struct js_snapshot *next;
    struct hosted_stream *stream;
    struct js_saved_consumer *consumers;
    struct backup_consumer *items; /* The entries of `consumers` in the form that backup_new takes. */
    size_t count;
    struct backup *backup;
    struct byte_buf bytes; /* The encoded backup. The bytes from `sent` on are not sent yet. */
    size_t sent;
    struct sub *acks;
    struct net_task run;
    struct net_timer look;
    bool queued, going, whole, fetching;
    bool exact; /* the receiver has subscribed to the deliver subject itself, not to a wildcard */
    size_t chunk;
    uint64_t slots; /* The number of chunks that the window still allows. */
    uint64_t index;
    uint64_t losses; /* The value of rollback_mark when the backup began. */
    /* The stream's configuration when the backup began, which a restore applies. */
    struct stream_config config;
    bool dropped;                     /* A chunk could not be delivered to the receiver. */
    uint64_t check_first, check_last; /* Damage to these sequences fails the backup; 0 without jsck. */
    int64_t start, heard;
    struct codec_out client, deliver;
    char id[JS_ID_LEN];
};

/* ---- the advisory, on the API loop ---- */

/* Publishes the advisory for a finished backup. `end` carries the client's info in `name`, the error in
 * `text`, and the start time in `number`. */
static void advise_end(struct js_account *a, slice stream, const struct js_args *end)
{
    char error[WHY_MAX];
    const struct js_transfer t = {
        .account = a->account->name, .stream = stream, .client = end->name, .start = end->number};
    snprintf(error, sizeof error, "%.*s", ROOT_TEXT(end->text));
    js_api_snapshot_ended(a->node->api, &t, error[0] != 0 ? error : NULL, js_node_wall(a->node));
}

/* ---- the end ---- */

static void release(struct js_snapshot *s)
{
    SLIST_UNLINK(&s->stream->snapshots, s, next);
    js_unsubscribe(&s->box, s->stream->account, &s->acks, 1);
    net_disarm(s->stream->shard->loop, &s->look);
    backup_free(s->backup);
    js_saved_free(s->consumers);
    free(s->items);
    stream_config_free(&s->config);
    buf_free(&s->bytes);
    free(s->client.ptr);
    free(s->deliver.ptr);
    s->backup = NULL;
    internal_sub_free(&s->box, &s->queued);
}

static void publish(struct js_snapshot *s, slice reply, slice hdr, slice data)
{
    const struct js_outgoing out = {
        .to = codec_out_slice(&s->deliver), .reply = reply, .hdr = hdr, .data = data};
    s->dropped |= js_shard_send(s->stream->shard, s->stream->account, &out) != DELIVERY_YES;
}

/* Sends the final message with `status`, publishes the advisory with `error`, and frees the snapshot. Both
 * are NULL after a complete transfer. */
static void end(struct js_snapshot *s, const char *status, const char *error)
{
    struct hosted_stream *h = s->stream;
    struct log *log = h->shard->node->options.log;
    char hdr[WHY_MAX + 32];
    if (status == NULL && s->index > 0)
        status = "204";
    int n = status == NULL ? 0 : snprintf(hdr, sizeof hdr, "NATS/1.0 %s\r\n\r\n", status);
    publish(s, SLICE_EMPTY, slice_make(hdr, (size_t)n), SLICE_EMPTY);
    const struct js_args ended = {.name = codec_out_slice(&s->client),
                                  .text = slice_str(error != NULL ? error : ""),
                                  .number = s->start};
    js_call_api(h->js_account, h->name, advise_end, ended);
    if (error != NULL)
        log_about(log, LOG_WRN, hosted_names(h, SLICE_EMPTY), "Snapshot for stream '%.*s > %s' failed: %s",
                  LOG_SLICE(h->account->name), h->name, error);
    else
        log_about(log, LOG_INF, hosted_names(h, SLICE_EMPTY),
                  "Completed snapshot of %" PRIu64 " messages for stream '%.*s > %s'",
                  backup_messages(s->backup), LOG_SLICE(h->account->name), h->name);
    release(s);
}

static void fail(struct js_snapshot *s, const char *why)
{
    char status[WHY_MAX + 4];
    snprintf(status, sizeof status, "500 %.*s", WHY_MAX - 1, why);
    end(s, status, why);
}

/* ---- chunks ---- */

static void queue_run(struct js_snapshot *s)
{
    if (s->queued)
        return;
    s->queued = true;
    net_soon(s->stream->shard->loop, &s->run);
}

static void fetched(void *ctx, const struct js_failure *failure, uint64_t)
{
    struct js_snapshot *s = ctx;
    s->fetching = false;
    if (failure != NULL)
        fail(s, failure->text);
    else
        queue_run(s);
}

/* A read skips a damaged record, and the store lists it as lost. Fails the backup and returns false if the
 * store has a loss on record that the operator has not accepted, or if a checked message is on that list. */
static bool verify_no_damage(struct js_snapshot *s)
{
    struct store *store = stream_store(s->stream->engine);
    struct store_lost *lost = NULL;
    size_t count = 0;
    uint64_t bytes, damaged = 0;
    const struct store_loss recorded = store_loss_of(store);
    enum store_rc rc = store_lost_data(store, NULL, 0, &count, &bytes);
    count = s->check_last > 0 ? count : 0;
    if (rc == STORE_OK && count > 0) {
        lost = calloc(count, sizeof *lost);
        rc = lost != NULL ? store_lost_data(store, lost, count, &count, &bytes) : STORE_NO_MEMORY;
    }
    for (size_t i = 0; rc == STORE_OK && i < count && damaged == 0; i++) {
        if (lost[i].first <= s->check_last && lost[i].last >= s->check_first)
            damaged = lost[i].first > s->check_first ? lost[i].first : s->check_first;
    }
    free(lost);
    bool unaccepted = recorded.span.first != 0 && !stream_accepts_loss(s->stream->engine);
    if (damaged == 0 && (unaccepted || s->check_last > 0))
        damaged = recorded.span.first;
    if (rc == STORE_OK && damaged == 0)
        return true;
    char why[WHY_MAX], command[STREAM_LOSS_COMMAND_MAX];
    snprintf(why, sizeof why, "message %" PRIu64 " is damaged; to back up the rest, %s%s", damaged,
             unaccepted ? "first run: " : "omit the check",
             unaccepted ? stream_loss_command(s->stream->engine, command) : "");
    fail(s, rc == STORE_OK ? why : store_rc_text(rc));
    return false;
}

static bool is_raised(int64_t before, int64_t now)
{
    return before > 0 && (now <= 0 || now > before);
}

/* Returns a number that changes when a write fails, and again when its rollback has finished. */
static uint64_t rollback_mark(const struct stream *s)
{
    return 2 * stream_losses(s) + !stream_is_durable(s, 0);
}

/* Returns why the backup is no state that the stream has had, or NULL. */
static const char *why_backup_is_inconsistent(const struct js_snapshot *s)
{
    const struct stream_config *a = &s->config, *b = stream_config(s->stream->engine);
    if (rollback_mark(s->stream->engine) != s->losses)
        return "the stream has rolled back a failed write during the backup; repeat it";
    bool keeps_more = is_raised(a->max_msgs, b->max_msgs) || is_raised(a->max_bytes, b->max_bytes) ||
                      is_raised(a->max_msgs_per_subject, b->max_msgs_per_subject) ||
                      is_raised(a->max_age, b->max_age) ||
                      (a->retention != b->retention && b->retention == RETENTION_LIMITS);
    return keeps_more && backup_follows(s->backup)
               ? "the stream's limits were raised during the backup; repeat it"
               : NULL;
}

/* A large consumer takes seconds to encode, so the time of the turn's start can be long past. */
static void restart_ack_wait(struct js_snapshot *s)
{
    s->heard = env_mono_ns(s->stream->shard->loop->env);
}

/* Encodes the next step of the backup. Returns false if it has to wait or has failed. */
static bool write_more(struct js_snapshot *s)
{
    if (s->sent > s->bytes.len / 2) {
        memmove(s->bytes.ptr, s->bytes.ptr + s->sent, s->bytes.len - s->sent);
        s->bytes.len -= s->sent;
        s->sent = 0;
    }
    backup_set_store(s->backup, stream_store(s->stream->engine));
    enum store_rc rc = backup_next(s->backup, &s->bytes, &s->whole);
    restart_ack_wait(s);
    /* The check comes before the end mark is sent, so a failed backup cannot be restored. */
    const char *why = rc == STORE_TOO_MANY    ? "the stream changes faster than its backup is read"
                      : rc == STORE_TOO_LARGE ? backup_why(s->backup)
                                              : why_backup_is_inconsistent(s);
    if (rc == STORE_OK && why == NULL) {
        if (!verify_no_damage(s))
            return false;
        if (!s->whole)
            return true;
        /* The end waits until the stream is durable, because a failed write could still roll back messages
         * that the backup contains. */
        s->fetching = true;
        stream_when_durable(s->stream->engine, fetched, s, 0);
    } else if (rc == STORE_AGAIN && why == NULL) {
        s->fetching = true;
        stream_when_ready(s->stream->engine, fetched, s);
    } else {
        fail(s, why != NULL ? why : store_rc_text(rc));
    }
    return false;
}

static void send_chunk(struct js_snapshot *s)
{
    char reply[JS_NAME_MAX + 96];
    s->index++;
    s->slots--;
    int n = snprintf(reply, sizeof reply, "$JS.SNAPSHOT.ACK.%s.%.*s.%zu.%" PRIu64, s->stream->name, JS_ID_LEN,
                     s->id, s->chunk, s->index);
    publish(s, slice_make(reply, (size_t)n), SLICE_EMPTY, slice_make(s->bytes.ptr + s->sent, s->chunk));
    s->sent += s->chunk;
    restart_ack_wait(s);
}

/* Sends all chunks that the window allows, and encodes at most one more step of the backup. */
static void run(struct net_task *task, struct net_loop *l)
{
    struct js_snapshot *s = CONTAINER_OF(task, struct js_snapshot, run);
    s->queued = false;
    if (s->backup == NULL || s->fetching)
        return;
    while (s->slots > 0 && s->bytes.len - s->sent >= s->chunk)
        send_chunk(s);
    int64_t ahead =
        !s->whole && backup_follows(s->backup) ? memory_budget_window(l->env->memory, READ_AHEAD) : 0;
    if (s->slots == 0 && (int64_t)(s->bytes.len - s->sent) >= ahead)
        return; /* The next ack resumes the transfer. */
    if (!s->whole) {
        if (write_more(s))
            queue_run(s);
        return;
    }
    if (s->bytes.len > s->sent)
        publish(s, SLICE_EMPTY, SLICE_EMPTY, slice_from(buf_view(&s->bytes), s->sent));
    if (s->dropped)
        fail(s, "a chunk of the backup could not be delivered");
    else
        end(s, NULL, NULL);
}

static bool read_ack(struct internal_sub *box, const struct internal_msg *)
{
    struct js_snapshot *s = (struct js_snapshot *)box;
    if (s->backup == NULL)
        return true;
    s->slots++;
    queue_run(s);
    return true;
}

/* ---- the receiver ---- */

static void ignore_interest(void *, bool)
{
}

/* Clients subscribe to the deliver subject after the reply, and that subject often matches the wildcard of
 * their inbox. So only a subscription to the subject itself shows that the receiver is ready. */
static bool has_exact_subscriber(const struct js_snapshot *s)
{
    struct sublist *list = s->stream->account->sublist;
    bool there = false;
    struct sublist_watch *w =
        sublist_watch_new(list, codec_out_slice(&s->deliver), SLICE_EMPTY, ignore_interest, NULL, &there);
    if (w != NULL)
        sublist_watch_free(list, w);
    return there;
}

static bool has_receiver(const struct js_snapshot *s)
{
    if (s->exact)
        return has_exact_subscriber(s);
    return sublist_has_interest(s->stream->account->sublist, codec_out_slice(&s->deliver),
                                s->stream->shard->delivery->scratch);
}

static const struct js_saved_consumer *first_consumer_without_state(const struct js_saved_consumer *k)
{
    while (k != NULL && k->known)
        k = k->next;
    return k;
}

/* Fails the backup and returns true if the leader of one of the consumers has not reported its state. */
static bool fail_if_consumer_state_unknown(struct js_snapshot *s)
{
    char why[WHY_MAX];
    const struct js_saved_consumer *k = first_consumer_without_state(s->consumers);
    if (k == NULL)
        return false;
    snprintf(why, sizeof why, "failed to get consumer state for '%s > %s'", s->stream->name, k->name);
    fail(s, why);
    return true;
}

static void look(void *ctx)
{
    struct js_snapshot *s = ctx;
    struct net_loop *l = s->stream->shard->loop;
    int64_t waited = l->now - s->heard;
    if (!s->going)
        s->exact = has_exact_subscriber(s);
    if (!s->going && !s->exact && waited < INTEREST_WAIT_NS) {
        net_arm(l, &s->look, l->now + SUBSCRIBER_POLL_NS, look, s);
    } else if (!s->going) {
        if (fail_if_consumer_state_unknown(s))
            return;
        s->going = true;
        s->heard = l->now;
        queue_run(s);
        net_arm(l, &s->look, l->now + RECEIVER_CHECK_NS, look, s);
    } else if (s->slots == 0 && !s->fetching && !has_receiver(s)) {
        end(s, "408 No Interest", "no interest");
    } else if (waited >= ACK_WAIT_NS && s->slots == 0 && !s->fetching) {
        end(s, "408 No Flow Response", "no flow response");
    } else {
        int64_t left = ACK_WAIT_NS - waited;
        net_arm(l, &s->look, l->now + (left > 0 && left < RECEIVER_CHECK_NS ? left : RECEIVER_CHECK_NS), look,
                s);
    }
}

void js_snapshot_start_sending(struct hosted_stream *h, const struct js_args *)
{
    /* Requests get their replies in order, and the oldest snapshot is the last in the list. */
    struct js_snapshot *first = NULL;
    for (struct js_snapshot *s = h->snapshots; s != NULL; s = s->next) {
        if (s->heard == 0)
            first = s;
    }
    if (first != NULL) {
        first->heard = h->shard->loop->now;
        look(first);
    }
}

void js_snapshots_end(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    while (h->snapshots != NULL)
        fail(h->snapshots, store_rc_text(STORE_CLOSED));
    js_leases_end(h);
}

/* ---- the beginning ---- */

/* Returns whether the state shows which jobs were acknowledged. Only a work queue's consumer records what it
 * skips, and after a rollback of the stream its position may refer to other messages. */
static bool shows_acks(const struct hosted_stream *h, const struct consumer_state *state)
{
    return stream_config(h->engine)->retention == RETENTION_WORKQUEUE &&
           state->delivered.stream <=
               epochs_trusted_through(stream_epochs(h->engine), &(struct consumer_config){0}, state);
}

/* Adds the consumers that this server leads, whose local state replaces any reported one. Direct consumers
 * are left out, because mirrors and sources create them again when needed. Returns false on allocation
 * failure. */
static bool add_consumers(struct js_saved_consumer **list, const struct hosted_stream *h)
{
    for (size_t i = 0; i < h->consumers.hosted.count; i++) {
        const struct hosted_consumer *c = h->consumers.hosted.items[i].value;
        const struct consumer_config *config = consumer_config(c->engine);
        struct js_saved_consumer *k =
            config->direct ? NULL : js_saved_consumer(list, consumer_name(c->engine), config);
        if (config->direct)
            continue;
        if (k == NULL)
            return false;
        consumer_state_free(&k->state);
        k->known = consumer_state_copy(&k->state, consumer_store_state(consumer_state_store(c->engine)));
        if (!k->known)
            return false;
    }
    for (struct js_saved_consumer *k = *list; k != NULL; k = k->next) {
        if (!shows_acks(h, &k->state))
            k->state.filters = 0; /* See hosted_protect_skipped_jobs. */
    }
    return true;
}

/* Builds the array s->items from the list s->consumers. */
static void build_consumer_array(struct js_snapshot *s)
{
    size_t count = 0;
    for (const struct js_saved_consumer *k = s->consumers; k != NULL; k = k->next)
        count++;
    s->items = must_calloc(count + 1, sizeof *s->items);
    for (const struct js_saved_consumer *k = s->consumers; k != NULL; k = k->next)
        s->items[s->count++] = (struct backup_consumer){
            .name = slice_str(k->name), .config = codec_out_slice(&k->config), .state = &k->state};
}

/* Writes the stream's history, including the positions of its sources, into the backup. Without the
 * positions, a restored work queue would source its finished messages again. */
static int64_t write_history(void *ctx, struct byte_buf *sources)
{
    const struct hosted_stream *h = ctx;
    stream_backup_history(h->engine, sources);
    return stream_last_time(h->engine);
}

/* Starts the transfer if the request's reply could not be sent, so js_snapshot_start_sending was not called.
 * That function starts the oldest waiting transfer, so the next request would start this one. */
static void start_backup_whose_reply_failed(void *ctx)
{
    struct js_snapshot *s = ctx;
    s->heard = s->stream->shard->loop->now;
    look(s);
}

static void refuse_failed_consumer(void *why, slice name)
{
    js_fail_text(why, JS_ERR_STREAM_SNAPSHOT,
                 "consumer '%.*s' could not be recovered; create it again, or back up without consumers",
                 LOG_SLICE(name));
}

/* Starts a lease, and takes ownership of `consumers`. The lease records the states of the stream's consumers
 * for the later backup, so this fails if one of those states is unknown. */
static bool start_lease(struct hosted_stream *h, const struct js_snapshot_request *r,
                        struct js_saved_consumer *consumers, struct js_failure *why)
{
    if ((r->no_consumers || add_consumers(&consumers, h)) && first_consumer_without_state(consumers) == NULL)
        return js_lease_start(h, r->lease, consumers, why);
    js_saved_free(consumers);
    return js_fail_text(why, JS_ERR_STREAM_SNAPSHOT, "%s", "failed to get the states of the consumers");
}

bool js_snapshot_begin(struct hosted_stream *h, const struct js_task *t, struct js_saved_consumer *elsewhere,
                       struct js_failure *why)
{
    JS_ASSERT_OWNER(h->shard);
    const struct js_snapshot_request *r = &t->snapshot;
    struct js_failure refusal = {0};
    if (!r->no_consumers)
        hosted_consumers_find_failed(h, refuse_failed_consumer, &refusal);
    if (refusal.error != JS_OK) {
        js_saved_free(elsewhere);
        *why = refusal;
        return false;
    }
    assert(!r->releases || elsewhere == NULL);
    if (r->deliver_subject.len == 0)
        return r->releases ? js_lease_release(h, r->lease, why) : start_lease(h, r, elsewhere, why);
    if (r->runs)
        stream_begin_recording_server_runs(h->engine);
    struct js_snapshot *s = must_calloc(1, sizeof *s);
    bool is_whole = stream_finish_removal(h->engine) == STORE_OK; /* A backup must not have half a rollup. */
    const struct store_state state = hosted_store_state(h);
    s->stream = h;
    s->consumers = elsewhere;
    s->run.fn = run;
    s->chunk = (size_t)r->chunk_size;
    s->slots = (uint64_t)(r->window_size / r->chunk_size);
    s->start = js_shard_wall(h->shard);
    s->losses = rollback_mark(h->engine);
    if (r->check) {
        s->check_first = state.first > 0 ? state.first : 1;
        s->check_last = state.last > 0 ? state.last : 1;
    }
    s->client = MUST_OUT;
    s->deliver = MUST_OUT;
    codec_out_put(&s->client, t->client);
    codec_out_put(&s->deliver, r->deliver_subject);
    js_shard_token(h->shard, s->id, JS_ID_LEN);
    internal_sub_init(&s->box, h->shard->delivery, (size_t)s->slots + 1024, (size_t)16 << 20, read_ack);
    s->next = h->snapshots;
    h->snapshots = s;
    bool ok = is_whole && (js_lease_extract_saved_consumers(h, r->lease, &s->consumers) || r->no_consumers ||
                           add_consumers(&s->consumers, h));
    if (ok)
        build_consumer_array(s);
    ok = ok &&
         js_subscribe(&s->box, h->account, &s->acks, 0, "$JS.SNAPSHOT.ACK.%s.%.*s.>", h->name, JS_ID_LEN,
                      s->id) &&
         backup_new(stream_store(h->engine), s->items, s->count, s->start, &s->backup) == STORE_OK &&
         stream_config_copy(&s->config, stream_config(h->engine));
    if (!ok) {
        release(s);
        return js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
    }
    backup_set_history(s->backup, write_history, h);
    net_arm(h->shard->loop, &s->look, h->shard->loop->now + INTEREST_WAIT_NS, start_backup_whose_reply_failed,
            s);
    return true;
}
