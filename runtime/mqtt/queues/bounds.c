/* Drops messages from queues at their limits, on expiry and, with queues_give_way_to_all, when the store is
 * nearly full. A queue always drops its oldest messages, which only moves its position. */
#include "mqtt/queues/queues_private.h"

#include "jetstream/stream/backpressure.h"
#include <midge/quote.h>
#include <stdio.h>

/* The time that the members of an idle shared subscription get to start on a burst before its queue drops
 * messages. */
#define GROUP_GRACE (2 * QUEUES_TICK)
/* The wait until other servers have reported the space that they freed. */
#define USAGE_DELAY           (5 * QUEUES_TICK)
#define DISK_DELAY            (2 * QUEUES_TICK) /* The wait until the store has deleted its empty files. */
#define ROUND_PAUSE           (2 * QUEUES_MS)
#define NOTHING_TO_DROP_PAUSE (100 * QUEUES_MS)

/* A new message is written this many times: to the Raft log, the journal and the store. */
enum { DISK_COPIES = 3 };

/* Divisors of the storage limit: 10 stands for a tenth of the limit. */
enum {
    NEARLY_FULL = 10, /* With less than this fraction free, offline and slow queues drop messages. */
    RESERVE = 50,     /* With less than this fraction free, publishers are refused. */
    /* If the queues hold less than this fraction, nothing is dropped or refused, since something else has
     * filled the store. */
    NEGLIGIBLE = 100,
};

/* ---- dropping ---- */

void queue_note_drop(struct queues *t, struct queue *q)
{
    q->dropped++;
    q->dirty = true;
    t->term.dropped++;
    t->sink.dropped(t->sink.ctx);
    queue_watch(t, q);
}

static const char *queue_kind_text(const struct queue *q)
{
    return queue_is_forwarding(q)         ? "the queue for"
           : q->group == NULL             ? "session"
           : q->group->consumer[0] == '$' ? "a shared subscription to"
                                          : "a session's consumer of";
}

bool queue_log_drops(struct queues *t, struct queue *q)
{
    char id[6 * QUEUE_LABEL_MAX], line[sizeof id + 200];
    struct codec_out quoted = codec_out_on(id, sizeof id);
    if (q->dropped == q->logged || t->now < q->log_at)
        return false;
    codec_quote(&quoted, q->label);
    snprintf(line, sizeof line, "%s %.*s has dropped %llu queued messages, %llu in all: %s",
             queue_kind_text(q), (int)quoted.len, id, (unsigned long long)(q->dropped - q->logged),
             (unsigned long long)q->dropped, q->drop_reason);
    t->sink.warn(t->sink.ctx, line);
    q->logged = q->dropped;
    q->log_at = t->now + QUEUES_LOG_INTERVAL;
    return true;
}

static bool is_offline(const struct queues *t, const struct queue *q)
{
    if (q->group != NULL)
        return t->now - q->behind_at >= GROUP_GRACE &&
               t->now - q->group->moved_at >= (queues_are_limited(t) ? GROUP_GRACE : QUEUES_STUCK_AFTER);
    return q->reader.link == NULL || t->now - q->reader.progress_at >= QUEUES_STUCK_AFTER;
}

/* Returns whether the queue drops messages when the store is nearly full. A forwarding queue does, because no
 * publisher waits for it. A session that lags only briefly does not, so that a burst is refused instead of
 * lost. */
static bool must_drop_msgs_if_store_is_full(const struct queues *t, const struct queue *q)
{
    const bool is_behind = queue_messages(q) > q->reader.sent;
    if (queue_is_forwarding(q))
        return q->reader.link == NULL || t->now - q->reader.progress_at >= QUEUES_TICK ||
               (is_behind && t->now - q->behind_at >= QUEUES_TICK);
    return t->term.limits.give_way &&
           (is_offline(t, q) || (is_behind && t->now - q->behind_at >= QUEUES_STUCK_AFTER));
}

static bool has_droppable_queues(const struct queues *t)
{
    return t->term.limits.give_way || t->term.followers > 0;
}

/* Returns how many of the queue's messages are exempt from its limits. For a session these are the messages
 * that fit its window and wait only for byte credit. For a group they are those that its consumer may already
 * have delivered. */
static uint64_t exempt(const struct queues *t, const struct queue *q)
{
    const struct queue_reader *r = &q->reader;
    if (q->group != NULL)
        return q->group->overcounted;
    return r->credit.messages > r->used.messages && !is_offline(t, q) ? r->credit.messages - r->used.messages
                                                                      : 0;
}

/* Returns why the queue must drop a message, or NULL. `spared` messages are exempt from the limits, and are
 * assumed to have the average size. */
static const char *exceeded(const struct queues *t, const struct queue *q, uint64_t spared)
{
    const struct queue_limits *l = &t->term.limits;
    const struct queue_reader *r = &q->reader;
    uint64_t waiting = queue_messages(q) - r->sent, bytes = queue_bytes(q) - r->sent_bytes;
    if (waiting > 0 && spared > 0) {
        uint64_t average = bytes / waiting;
        waiting -= spared < waiting ? spared : waiting;
        bytes = waiting * average;
    }
    if (l->messages > 0 && waiting > l->messages && !queue_is_forwarding(q))
        return "max_queued_messages is reached";
    if (l->bytes > 0 && bytes > l->bytes && !queue_is_forwarding(q))
        return "max_queued_bytes is reached";
    return q->excess > 0 ? "the store is nearly full" : NULL;
}

static bool expiry_has_passed(const struct queues *t, uint32_t expiry)
{
    return expiry != 0 && expiry <= stream_wall(t->stream, t->now) / QUEUES_TICK &&
           stream_may_expire(t->stream);
}

bool queue_item_has_expired(const struct queues *t, const struct queue *q, const struct queue_item *item)
{
    return (item->seq > q->newest_sent || q->is_pruning) && expiry_has_passed(t, item->expires);
}

static bool withholds_too_much(const struct queues *t, const struct queue *q)
{
    const struct queue_limits *l = &t->term.limits;
    return q->withheld.messages > 0 &&
           (q->excess > 0 || (l->messages > 0 && q->withheld.messages > l->messages) ||
            (l->bytes > 0 && q->withheld.bytes > l->bytes));
}

bool queue_has_expired_unsent_message(const struct queues *t, const struct queue *q)
{
    uint32_t sent = q->reader.sent;
    return queue_messages(q) > sent &&
           (expiry_has_passed(t, q->early_expiry) ||
            (sent < q->listed && queue_item_has_expired(t, q, queue_item_at(q, sent))));
}

/* Moves a group's queue past the messages that its consumer has delivered. If a limit seems exceeded and over
 * a quarter of the count may be such messages, the queue counts again. That costs at most four reads for each
 * delivery. */
static enum store_rc skip_delivered_messages(struct queues *t, struct queue *q)
{
    struct queue_group *g = q->group;
    enum store_rc rc;
    while ((rc = queue_refill(t, q)) == STORE_OK && q->listed > 0 && queue_item_at(q, 0)->seq <= g->delivered)
        queue_pop(t, q);
    if (q->rest == 0)
        g->overcounted = 0;
    if (queue_messages(q) == 0 && g->moved_at > g->level_at)
        queue_note_caught_up(t, g);
    if (rc != STORE_OK || g->overcounted <= queue_messages(q) / 4 || exceeded(t, q, 0) == NULL)
        return rc;
    g->overcounted = q->excess = 0;
    queue_recount_unsent(t, q);
    return STORE_MORE;
}

enum store_rc queue_trim(struct queues *t, struct queue *q)
{
    if (q->group != NULL && q->filter_count == 0)
        return STORE_OK;
    enum store_rc rc =
        q->group != NULL ? skip_delivered_messages(t, q) : queue_drop_withheld(t, q, withholds_too_much);
    if (rc != STORE_OK)
        return rc;
    if (!must_drop_msgs_if_store_is_full(t, q))
        q->excess = 0;
    if (q->group != NULL && t->now - q->behind_at < GROUP_GRACE)
        return STORE_OK;
    for (; t->budget > 0; t->budget--) {
        rc = q->listed == 0 ? queue_refill(t, q) : STORE_OK;
        if (queue_messages(q) == 0)
            q->excess = 0;
        if (rc != STORE_OK || q->listed == 0)
            return rc;
        const struct queue_item *item = queue_item_at(q, 0);
        bool expired = item->seq <= t->term.evicted || queue_item_has_expired(t, q, item);
        const char *reason = expired ? NULL : exceeded(t, q, exempt(t, q));
        if (!expired && reason == NULL)
            return STORE_OK;
        if (!expired && q->excess == 0 && queue_has_expired_unsent_message(t, q)) {
            queue_recount_unsent(t, q);
            return STORE_MORE;
        }
        if (reason != NULL && q->reader.sent > 0) {
            q->reader.in_doubt++;
            q->reader.last_in_doubt = item->seq;
        } else if (reason != NULL) {
            queue_note_drop(t, q);
        }
        q->drop_reason = reason != NULL ? reason : q->drop_reason;
        q->excess -= item->size < q->excess ? item->size : q->excess;
        if (q->group != NULL)
            q->group->dropped_through = item->seq;
        queue_pop(t, q);
    }
    return STORE_MORE;
}

/* ---- a store that is nearly full ---- */

static uint64_t stream_bytes(const struct queues *t)
{
    struct store_state st;
    store_state(stream_store(t->stream), &st);
    return st.bytes;
}

/* Returns the bytes that are not worth dropping messages for. On a disk that is at least 1 MiB, because space
 * returns only in whole files. */
static uint64_t negligible(struct queues_room room)
{
    enum { DISK_GAIN_MIN = 1 << 20 };
    return room.is_disk && room.limit / NEGLIGIBLE < DISK_GAIN_MIN ? DISK_GAIN_MIN : room.limit / NEGLIGIBLE;
}

/* Returns whether less than a fifth of the storage limit is free. */
static bool is_tight(struct queues_room room)
{
    return room.free < room.limit / NEARLY_FULL * 2;
}

bool queues_need_room_soon(const struct queues *t)
{
    return is_tight(t->sink.room(t->sink.ctx));
}

bool queues_admit(const struct queues *t)
{
    const struct queues_room room = t->sink.room(t->sink.ctx);
    return room.free >= room.limit / RESERVE || stream_bytes(t) <= negligible(room);
}

/* Returns by how many bytes the queue's droppable messages exceed `level`. Withheld messages are always
 * droppable, and the others only if the queue is offline or slow. */
static uint64_t above(const struct queues *t, const struct queue *q, uint64_t level)
{
    uint64_t bytes = (t->term.limits.give_way ? q->withheld.bytes : 0) +
                     (must_drop_msgs_if_store_is_full(t, q) ? queue_bytes(q) : 0);
    return bytes > level ? bytes - level : 0;
}

static uint64_t total_droppable_above(const struct queues *t, uint64_t level)
{
    uint64_t sum = 0;
    EACH_QUEUE(t, q)
    {
        sum += above(t, q, level);
    }
    return sum;
}

/* Returns the droppable bytes of all queues. The result is 0 while a larger queue that is spared holds most
 * of the stream: the others probably share its messages, so dropping them would free nothing. */
static uint64_t droppable_bytes(const struct queues *t)
{
    uint64_t sum = 0, largest = 0, largest_spared = 0;
    EACH_QUEUE(t, q)
    {
        uint64_t bytes = above(t, q, 0);
        sum += bytes;
        largest = bytes > largest ? bytes : largest;
        if (!must_drop_msgs_if_store_is_full(t, q) && queue_bytes(q) > largest_spared)
            largest_spared = queue_bytes(q);
    }
    return largest_spared > largest && largest_spared > stream_bytes(t) / 2 ? 0 : sum;
}

/* Starts a round of drops that shrinks the largest queues to a common size, to free about `to_free` bytes.
 * `sharing` is the average number of queues that hold a message. Another round follows if this one frees too
 * little. */
static void start_drop_round(struct queues *t, uint64_t to_free, uint64_t sharing)
{
    uint64_t largest = 0, planned = 0, wanted = to_free * sharing;
    EACH_QUEUE(t, q)
    {
        largest += above(t, q, largest);
    }
    uint64_t cut = to_free < largest / 2 ? to_free : (largest + 1) / 2;
    while (cut > 1 && total_droppable_above(t, largest - cut / 2) >= wanted)
        cut /= 2;
    EACH_QUEUE(t, q)
    {
        q->excess = planned < wanted ? above(t, q, largest - cut) : 0;
        if (q->excess == 0)
            continue;
        uint64_t first = q->listed > 0 ? queue_item_at(q, 0)->size : 0;
        planned += q->excess > first ? q->excess : first;
        memcpy(t->term.relief.victim, q->name, QUEUE_NAME);
        queue_wake(t, q);
    }
    t->term.relief.dropping = true;
}

/* Ends a round of drops. The stream's size is outdated until the round's removals are applied, so a queue
 * entry is written after them, and queues_relieve waits for its sequence. A group has no entry, so the
 * deletion of a nonexistent queue is written instead. */
static void end_drop_round(struct queues *t)
{
    struct queues_relief *r = &t->term.relief;
    struct queue *q = queue_find(t, slice_make(r->victim, QUEUE_NAME));
    queues_release(t);
    if ((q != NULL && q->excess > 0) || stream_is_releasing(t->stream))
        return;
    if (q != NULL && q->group != NULL) {
        q = queue_slot(t, SLICE_LIT("-barrier"));
        queue_watch(t, q);
    }
    if (q != NULL)
        queue_write(t, q);
    r->awaited = stream_last_proposed(t->stream);
    r->dropping = false;
}

/* Returns the bytes that the stream may hold: its usable share less a tenth of the limit, or half of that
 * share if other streams have nearly filled the store. */
static uint64_t allowance_of(struct queues_share s)
{
    uint64_t spare = s.limit / NEARLY_FULL;
    return s.limit == 0 ? UINT64_MAX : s.usable > 2 * spare ? s.usable - spare : s.usable / 2;
}

/* Returns the bytes that the stream may keep although the store is nearly full. Whichever streams grow, it
 * keeps its claim (its size when it last fitted its allowance), up to half of the limit. That guarantee does
 * not apply to a disk, because a full disk stops every stream and the Raft logs. `nearer` is the storage
 * share of another replica's server if that allows less than `room`, and otherwise NULL. */
static uint64_t kept_bytes(const struct queues *t, struct queues_room room, const struct queues_share *nearer)
{
    uint64_t half = nearer != NULL ? nearer->limit / 2 : room.is_disk ? 0 : room.limit / 2;
    half = t->term.limits.give_way ? half : 0; /* Only queues that may drop messages keep a claim. */
    return t->term.relief.claim < half ? t->term.relief.claim : half;
}

void queues_begin_claim(struct queues *t)
{
    t->term.relief.claim = stream_bytes(t);
}

void queues_relieve(struct queues *t)
{
    struct queues_relief *r = &t->term.relief;
    const struct stream_config *config = stream_config(t->stream);
    if (!has_droppable_queues(t) && !r->dropping)
        return;
    if (t->now < r->next_at || stream_visible(t->stream) < r->awaited ||
        config->retention != RETENTION_INTEREST)
        return;
    if (r->dropping) {
        r->next_at = t->now + ROUND_PAUSE;
        end_drop_round(t);
        return;
    }
    const struct queues_room room = t->sink.room(t->sink.ctx);
    uint64_t bytes = stream_bytes(t),
             usable = room.is_disk || bytes + room.free < room.limit ? bytes + room.free : room.limit;
    uint64_t here = allowance_of((struct queues_share){room.limit, usable});
    const struct queues_share smallest = t->sink.smallest_share(t->sink.ctx);
    uint64_t allowance = here < allowance_of(smallest) ? here : allowance_of(smallest);
    if (t->now >= r->measure_at || allowance > r->allowance)
        r->allowance = allowance;
    if (bytes <= r->allowance)
        r->claim = bytes;
    uint64_t kept = kept_bytes(t, room, allowance == here ? NULL : &smallest);
    uint64_t target = r->allowance > kept ? r->allowance : kept;
    uint64_t little = allowance == here ? negligible(room) : smallest.limit / NEGLIGIBLE;
    if (bytes <= target || t->term.count + t->term.groups == 0)
        return;
    uint64_t held = droppable_bytes(t);
    if (held <= little) {
        r->next_at = t->now + NOTHING_TO_DROP_PAUSE;
        return;
    }
    if ((config->num_replicas > 1 || room.is_disk) && t->now >= r->measure_at)
        r->measure_at = t->now + (room.is_disk ? DISK_DELAY : USAGE_DELAY);
    r->next_at = t->now + ROUND_PAUSE;
    start_drop_round(t, bytes - target + target / NEGLIGIBLE, 1 + held / bytes);
}

bool queues_make_room(struct queues *t, uint64_t bytes)
{
    if (!has_droppable_queues(t))
        return false;
    const struct queues_room room = t->sink.room(t->sink.ctx);
    if (room.limit == 0)
        return false;
    uint64_t needed = (bytes + stream_bytes_in_flight(t->stream)) * (room.is_disk ? DISK_COPIES : 1);
    if (room.free >= room.limit / RESERVE + needed ||
        stream_config(t->stream)->retention != RETENTION_INTEREST)
        return false;
    /* With more room than this, queues_relieve does nothing. */
    bool keeps_all = stream_bytes(t) <= kept_bytes(t, room, NULL);
    bool relieves = room.free < room.limit / NEARLY_FULL && room.free < stream_bytes(t) && !keeps_all;
    bool is_counted = t->term.indexed >= stream_last_proposed(t->stream);
    return !is_counted || t->term.relief.dropping || t->now < t->term.relief.measure_at ||
           (relieves && droppable_bytes(t) > negligible(room));
}

/* ---- the warning before the store is full ---- */

/* Returns the bytes that the stream may still add on its fullest server, or UINT64_MAX without a limit. */
static uint64_t room_left(const struct queues *t, struct queues_room room, uint64_t bytes)
{
    const struct queues_share share = t->sink.smallest_share(t->sink.ctx);
    const uint64_t there = share.limit == 0 ? UINT64_MAX : share.usable > bytes ? share.usable - bytes : 0;
    return room.limit > 0 && room.free < there ? room.free : there;
}

static uint64_t bytes_kept_by_queue(const struct queue *q)
{
    return queue_bytes(q) + q->withheld.bytes;
}

bool queues_list_largest_if_space_is_low(const struct queues *t, struct codec_out *out)
{
    enum { NAMED = 3, LABEL_SHOWN = 40 };
    const struct queue *largest[NAMED + 1] = {NULL};
    if (t->state != QUEUES_SERVING || t->term.limits.give_way)
        return false;
    const struct queues_room room = t->sink.room(t->sink.ctx);
    const uint64_t bytes = stream_bytes(t);
    if (bytes <= negligible(room) || bytes < room_left(t, room, bytes))
        return false;
    EACH_QUEUE(t, q)
    {
        size_t at = NAMED;
        for (; at > 0 &&
               bytes_kept_by_queue(q) > (largest[at - 1] != NULL ? bytes_kept_by_queue(largest[at - 1]) : 0);
             at--)
            largest[at] = largest[at - 1];
        largest[at] = q;
    }
    for (size_t i = 0; i < NAMED && largest[i] != NULL; i++) {
        const struct queue *q = largest[i];
        char size[48];
        codec_out_put(out, slice_str(i > 0 ? ", " : ""));
        codec_out_put(out, slice_str(queue_kind_text(q)));
        codec_out_byte(out, ' ');
        codec_quote(out, slice_first(q->label, LABEL_SHOWN));
        snprintf(size, sizeof size, " holds %llu KiB", (unsigned long long)(bytes_kept_by_queue(q) >> 10));
        codec_out_put(out, slice_str(size));
    }
    return largest[0] != NULL;
}
