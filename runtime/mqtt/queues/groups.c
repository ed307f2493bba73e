/* Bounds for the messages that a consumer holds: that of a shared subscription's group, or that of a filter
 * of a session without a queue, which counts as a group of one.
 *
 * Each such consumer has a queue in memory, without an entry or a reader. While the consumer keeps up, that
 * queue has no filter and costs nothing. When the consumer stands still or falls behind, the queue counts the
 * undelivered messages and drops them like any other queue. Retention then no longer keeps them for the
 * consumer. */
#include "mqtt/queues/queues_private.h"

#include "base/must.h"
#include "store/format/hash.h"

bool queues_is_session_consumer(slice consumer)
{
    return consumer.len == QUEUE_NAME + 23 && consumer.ptr[QUEUE_NAME] == '_' &&
           queue_name_is_valid(slice_first(consumer, QUEUE_NAME));
}

static bool is_mqtt_consumer(slice consumer)
{
    return slice_starts(consumer, SLICE_LIT(QUEUES_GROUPS)) || queues_is_session_consumer(consumer);
}

/* Returns the name of a consumer's queue. It starts with "_", which no session's name does. */
static slice name_for(slice consumer, char out[QUEUE_NAME])
{
    hash_name8(consumer, out);
    out[0] = '_';
    return slice_make(out, QUEUE_NAME);
}

static slice consumer_of(const struct queue *q)
{
    return slice_make(q->group->consumer, q->group->consumer_len);
}

void queue_note_caught_up(const struct queues *t, struct queue_group *g)
{
    g->level_at = t->now;
    g->level_end = stream_visible(t->stream);
}

static void add_group(struct queues *t, slice name, const struct holder_consumer *c)
{
    struct queue *q = queue_slot(t, name);
    queue_watch(t, q);
    q->group = must_malloc(sizeof *q->group + c->name.len);
    *q->group = (struct queue_group){.delivered = c->delivered,
                                     .deliveries = c->deliveries,
                                     .moved_at = t->now,
                                     .consumer_len = c->name.len};
    queue_note_caught_up(t, q->group);
    memcpy(q->group->consumer, c->name.ptr, c->name.len);
    q->deleted = false;
    t->term.groups++;
}

void queues_find_groups(struct queues *t)
{
    struct holder_consumer c;
    char room[QUEUE_NAME];
    for (size_t i = 0; stream_consumer_from(t->stream, SLICE_EMPTY, i, &c); i++) {
        slice name = name_for(c.name, room);
        if (is_mqtt_consumer(c.name) && queue_find(t, name) == NULL)
            add_group(t, name, &c);
    }
}

/* With `counts`, gives the queue the consumer's filter and position, so that it counts the undelivered
 * messages. Otherwise removes the queue's filter. */
static void set_counting(struct queues *t, struct queue *q, const struct holder_consumer *c, bool counts)
{
    SCOPED_BUF b = {0};
    slice subject = slice_from(c->filter, sizeof QUEUES_TOPICS - 1);
    uint64_t position = c->delivered > q->group->dropped_through ? c->delivered : q->group->dropped_through;
    q->behind_at = t->now;
    queue_filter_write(
        &b, &(struct queue_filter_spec){.subject = subject, .has_position = true, .position = position});
    if (b.failed)
        t->state = QUEUES_STALE;
    else
        queue_configure(t, q,
                        &(struct queue_spec){.label = slice_first(subject, QUEUE_LABEL_MAX),
                                             .filters = slice_first(buf_view(&b), counts ? b.len : 0),
                                             .filter_count = counts});
}

/* Updates a group's queue with its consumer's progress. Acks can remove messages from the stream that the
 * queue has counted but not yet listed in its ring. The queue would never find those, so `overcounted` tracks
 * how many there may be.
 *
 * The queue learns of deliveries late, so new messages can arrive before it has seen the consumer catch up.
 * They begin a new backlog, which gets its own grace period. */
static void note_deliveries(const struct queues *t, struct queue *q, const struct holder_consumer *c)
{
    struct queue_group *g = q->group;
    if (q->rest > 0 && c->delivered >= q->rest_from) {
        uint64_t passed = c->delivered - q->rest_from + 1, sent = c->deliveries - g->deliveries;
        g->overcounted += passed < sent ? passed : sent;
    }
    if (c->delivered != g->delivered) {
        g->moved_at = t->now;
        if (q->filter_count == 0 && c->delivered >= g->level_end)
            queue_note_caught_up(t, g);
        if (c->delivered >= g->newest)
            q->behind_at = t->now;
    }
    g->newest = q->count_from == 0 ? q->newest : UINT64_MAX;
    g->delivered = c->delivered;
    g->deliveries = c->deliveries;
}

/* Updates a group's queue from its consumer, and deletes the queue if the consumer is gone. A consumer that
 * makes no progress may just have no messages. So the queue waits longer before it counts the backlog, unless
 * a limit or a full store needs the backlog's size. */
void queue_follow_group(struct queues *t, struct queue *q)
{
    struct queue_group *g = q->group;
    struct holder_consumer c;
    if (!stream_consumer_from(t->stream, consumer_of(q), 0, &c) || !slice_eq(c.name, consumer_of(q)) ||
        !slice_starts(c.filter, SLICE_LIT(QUEUES_TOPICS))) {
        queue_log_drops(t, q);
        queue_clear(t, q);
        return;
    }
    note_deliveries(t, q, &c);
    bool is_slow = g->moved_at > g->level_at;
    int64_t since = t->now - g->level_at;
    bool counts = since >= QUEUES_STUCK_AFTER ||
                  (since >= QUEUES_TICK && (is_slow || queues_are_limited(t) || queues_need_room_soon(t)));
    if (counts != (q->filter_count > 0))
        set_counting(t, q, &c, counts);
    queue_watch(t, q);
}

bool queues_group_dropped(const struct queues *t, slice consumer, uint64_t seq)
{
    char room[QUEUE_NAME];
    if (t->term.dropped == 0 || !is_mqtt_consumer(consumer))
        return false;
    const struct queue *q = queue_find(t, name_for(consumer, room));
    return q != NULL && q->group != NULL && slice_eq(consumer_of(q), consumer) && seq > q->group->delivered &&
           seq <= q->group->dropped_through;
}
