#include "mqtt/queues/queues_private.h"

#include "base/must.h"
#include "store/format/hash.h"
#include <stdio.h>

/* The longest time for which other queues' work may delay the reply to a flush. */
#define FLUSH_TIMEOUT (200 * QUEUES_MS)
#define REMOVAL_POLL  (20 * QUEUES_MS)
#define REOPEN_DELAY  (3 * QUEUES_TICK) /* The time that connected sessions get to find a new leader. */
/* The time that sessions get to restore the queues whose entries were lost to damage. */
#define RESTORE_WAIT  (30 * QUEUES_TICK)
#define WARN_INTERVAL (60 * QUEUES_TICK)

enum { TURN_BUDGET = 4096, LOG_LINES_PER_TICK = 10 };

/* ---- the table ---- */

struct queue *queue_find(const struct queues *t, slice name)
{
    struct queue *q = table_get(&t->term.queues, name);
    return q == NULL || q->deleted ? NULL : q;
}

struct queue *queue_slot(struct queues *t, slice name)
{
    struct queue *q = table_get(&t->term.queues, name);
    if (q != NULL)
        return q;
    q = must_calloc(1, sizeof *q);
    q->deleted = true;
    q->behind_at = t->now;
    memcpy(q->name, name.ptr, QUEUE_NAME);
    table_put(&t->term.queues, &q->item, slice_make(q->name, QUEUE_NAME));
    return q;
}

void queue_clear(struct queues *t, struct queue *q)
{
    t->term.followers -= queue_is_forwarding(q);
    t->term.followers_have_changed |= queue_is_forwarding(q);
    queue_forget(t, q);
    queue_remove_filters(t, q);
    t->term.count -= !q->deleted && q->group == NULL;
    t->term.groups -= q->group != NULL;
    free(q->group);
    q->group = NULL;
    t->term.dropped -= q->dropped;
    q->reader = (struct queue_reader){.link = NULL};
    q->floor = q->newest_sent = q->dropped = q->logged = 0;
    q->deleted = true;
    q->dirty = false;
    queue_watch(t, q);
}

void queue_wake(struct queues *t, struct queue *q)
{
    if (!q->ready)
        QUEUE_APPEND(&t->term.ready, q, next_ready);
    q->ready = true;
}

void queue_watch(struct queues *t, struct queue *q)
{
    if (q->watched_at == NULL)
        DLIST_PUSH(&t->term.watched, q, next_watched, watched_at);
}

/* Frees all state that the engine has built as the stream's leader, and makes it idle. */
static void end_term(struct queues *t)
{
    EACH_QUEUE(t, q)
    {
        /* A message that was sent to the session and then dropped counts as lost, because the session
         * discards what it has not yet passed to its client. */
        for (; q->reader.in_doubt > 0; q->reader.in_doubt--)
            t->sink.dropped(t->sink.ctx);
        free(q->filters);
        free(q->ring);
        free(q->group);
    }
    /* The queues' latest releases are discarded, so retention must check the stream again. */
    t->kept_blindly |= t->term.queues.count > 0;
    table_free_items(&t->term.publishers);
    table_free_items(&t->term.queues);
    table_free_items(&t->term.links);
    table_free_items(&t->term.uploads);
    filter_index_free(t->term.filters);
    queues_free_replies(&t->term.replies);
    queues_free_replies(&t->term.flushes);
    buf_free(&t->term.obsolete);
    buf_free(&t->term.released);
    /* The next evictions are delayed, because the disk may be refusing the removals. */
    if (t->state == QUEUES_STALE && t->term.oldest != 0)
        t->evicts_from = t->now + QUEUES_TICK;
    t->term = (struct queues_term){
        .queues = {.seed = t->seed}, .links = {.seed = t->seed}, .publishers = {.seed = t->seed}};
    t->state = QUEUES_IDLE;
    t->has_entries = t->must_look = true;
}

/* ---- the stream's calls ---- */

static struct queues *of_holder(struct stream_holder *h)
{
    return CONTAINER_OF(h, struct queues, holder);
}

static bool is_entry(slice subject)
{
    return subject.len == sizeof QUEUES_ENTRIES - 1 + QUEUE_NAME &&
           slice_starts(subject, SLICE_LIT(QUEUES_ENTRIES));
}

static struct queue *queue_of_entry(const struct queues *t, slice subject)
{
    return table_get(&t->term.queues, slice_from(subject, sizeof QUEUES_ENTRIES - 1));
}

static bool filter_releases_message(void *message, void *filter)
{
    const struct store_msg *m = message;
    const struct queue_filter *f = filter;
    return f->queue->group != NULL || !queue_filter_holds(f, m->seq, m->subject);
}

/* Returns true if a queue holds the message. A server that has not read the queue entries keeps every
 * message, unless the stream has no entries. */
static bool is_message_needed(struct stream_holder *h, uint64_t seq, slice subject)
{
    struct queues *t = of_holder(h);
    struct store_msg m = {.seq = seq, .subject = subject};
    if (is_entry(subject))
        return true;
    if (t->state != QUEUES_SERVING || t->term.spares_until != 0) {
        t->kept_blindly |= t->has_entries;
        return t->has_entries;
    }
    return !filter_index_each(t->term.filters, subject, filter_releases_message, &m) ||
           (t->term.pins > 0 && queues_have_pinned_message(t, seq));
}

/* Returns true if retention need not keep the message for this consumer, because the consumer's queue has
 * dropped it. */
static bool overrules(struct stream_holder *h, slice consumer, uint64_t seq)
{
    const struct queues *t = of_holder(h);
    return t->state == QUEUES_SERVING && queues_group_dropped(t, consumer, seq);
}

static void on_stored(struct stream_holder *h, uint64_t seq, slice subject)
{
    struct queues *t = of_holder(h);
    if (!is_entry(subject))
        return;
    t->has_entries = true;
    if (t->state != QUEUES_SERVING)
        return;
    struct queue *q = queue_of_entry(t, subject);
    /* The entry was submitted before the engine last discarded its state. */
    if (q == NULL || q->writing == 0) {
        t->state = QUEUES_STALE;
        return;
    }
    q->writing--;
    queue_entry_stored(t, q, seq);
}

static void on_removed(struct stream_holder *h, uint64_t seq, slice subject)
{
    struct queues *t = of_holder(h);
    if (seq != 0)
        queues_note_removal(t, seq, subject);
    if (seq == 0 || seq == t->term.evicting)
        t->term.evicting = 0;
    if (seq != 0 && !is_entry(subject))
        return;
    struct queue *q = seq == 0 ? NULL : queue_of_entry(t, subject);
    t->must_look = true;
    t->term.entries -=
        seq != 0 && t->term.entries > 0 && (t->state == QUEUES_SERVING || seq <= t->term.loaded);
    t->term.must_audit |= seq == 0;
    t->term.must_find_entries |= seq == 0;
    if (q != NULL && q->entry == seq) {
        q->entry = 0;
        q->dirty = !q->deleted;
        queue_watch(t, q);
        if (q->dirty)
            queue_wake(t, q);
    }
}

static void on_interrupted(struct stream_holder *h)
{
    struct queues *t = of_holder(h);
    t->state = QUEUES_STALE;
    t->has_entries = t->must_look = true;
}

/* Has retention check the stream again, if messages were kept while the queues were unknown. */
static void repeat_retention(struct queues *t)
{
    if (t->kept_blindly)
        stream_check_interest(t->stream);
    t->kept_blindly = false;
}

static void look_for_entries(struct queues *t)
{
    struct store_subject_state found;
    if (!t->must_look || !stream_ready(t->stream) ||
        store_filtered_state(stream_store(t->stream), SLICE_LIT(QUEUES_ENTRIES "*"), 0, &found) != STORE_OK)
        return;
    if (found.msgs == 0)
        repeat_retention(t);
    t->has_entries = found.msgs > 0;
    t->must_look = false;
}

static bool has_queues(struct queues *t)
{
    if (t->state == QUEUES_SERVING)
        return t->term.count > t->term.followers;
    look_for_entries(t);
    return t->has_entries && !t->must_look;
}

static void write_state(struct stream_holder *h, struct codec_json_writer *w)
{
    struct queues *t = of_holder(h);
    if (!t->sink.is_supported(t->sink.ctx) && !has_queues(t))
        return;
    codec_json_key(w, SLICE_LIT("midge_queues"));
    codec_json_object(w);
    codec_json_put_string(w, "address", slice_str(t->address));
    codec_json_put_uint(w, "store", t->store);
    if (t->state == QUEUES_SERVING) {
        codec_json_put_uint(w, "count", t->term.count - t->term.followers);
        codec_json_put_uint(w, "dropped", t->term.dropped);
    }
    codec_json_object_end(w);
}

/* ---- the tick ---- */

/* Does the periodic work for one watched queue: writes its entry, logs its drops and probes its reader. Frees
 * the queue if it was deleted. */
static void tick_queue(struct queues *t, struct queue *q, unsigned *lines)
{
    if (q->deleted && q->writing == 0 && !q->ready) {
        table_drop(&t->term.queues, &q->item);
        free(q);
        return;
    }
    if (q->dirty)
        queue_write(t, q);
    if (*lines < LOG_LINES_PER_TICK)
        *lines += queue_log_drops(t, q);
    if (q->reader.answered && queue_messages(q) > 0 && t->now - q->reader.heard_at >= QUEUES_TICK)
        queue_probe(t, q);
    if (q->deleted || q->dropped > q->logged)
        queue_watch(t, q);
    if (!q->deleted)
        queue_wake(t, q);
}

/* Warns if a server of the cluster does not support queues. A server that is known to be older is named at
 * once. For a server whose support is unknown, the warning waits a minute. */
static void warn_of_older_servers(struct queues *t)
{
    enum { NAME_MAX_SHOWN = 100 };
    char line[400];
    if (t->term.count == t->term.followers || t->sink.is_supported(t->sink.ctx)) {
        t->term.warn_at = t->now + WARN_INTERVAL;
        t->term.has_named_older = false;
        return;
    }
    slice name = slice_first(t->sink.older_server(t->sink.ctx), NAME_MAX_SHOWN);
    if (t->now < t->term.warn_at && (name.len == 0 || t->term.has_named_older))
        return;
    t->term.warn_at = t->now + 60 * WARN_INTERVAL;
    t->term.has_named_older = name.len > 0;
    snprintf(line, sizeof line,
             "server \"%.*s\" does not support session queues, and loses their messages if it leads "
             "$MQTT_msgs or serves their clients. Stop it, and set mqtt.session_form to consumers first: see "
             "docs/migrating.md",
             (int)name.len, (const char *)slice_ptr(name));
    t->sink.warn(t->sink.ctx, name.len > 0
                                  ? line
                                  : "a server of the cluster is not known to support session queues; set "
                                    "mqtt.session_form to consumers before Go servers join");
}

static void tick(struct queues *t)
{
    struct queue *list = t->term.watched;
    unsigned lines = 0;
    t->term.tick_at = t->now + QUEUES_TICK;
    t->term.watched = NULL;
    for (struct queue *q = list, *next; q != NULL; q = next) {
        next = q->next_watched;
        q->watched_at = NULL;
        tick_queue(t, q, &lines);
    }
    queues_expire_links(t);
    queues_expire_partial_requests(t);
    queues_find_groups(t);
    queues_log_evictions(t);
    queues_forget_publishers(t);
    warn_of_older_servers(t);
}

/* ---- the turn ---- */

static enum store_rc serve_queue(struct queues *t, struct queue *q)
{
    if (q->group != NULL)
        queue_follow_group(t, q);
    /* The queue's entry was removed from the stream, and is written again. */
    else if (q->entry == 0 && q->dirty && q->writing == 0)
        queue_write(t, q);
    enum store_rc rc = queue_count(t, q);
    if (rc == STORE_OK)
        rc = queue_send(t, q);
    if (rc == STORE_OK)
        rc = queue_trim(t, q);
    bool expires = q->listed > 0 && queue_item_at(q, 0)->expires != 0;
    if (rc != STORE_OK || expires || (q->reader.link != NULL && queue_messages(q) > 0))
        queue_watch(t, q);
    return rc;
}

/* A queue that waits for the disk stays first, so that the others cannot push its block out of the cache. */
static enum store_rc serve_queues(struct queues *t)
{
    struct queues_term *term = &t->term;
    for (struct queue *q; t->now >= term->retry_at && (q = term->congested.first) != NULL;) {
        term->congested.first = q->next_ready;
        QUEUE_APPEND(&term->ready, q, next_ready);
    }
    for (struct queue *q; (q = term->ready.first) != NULL;) {
        if (--t->budget <= 0 || t->state != QUEUES_SERVING)
            return STORE_MORE;
        enum store_rc rc = serve_queue(t, q);
        if (rc == STORE_AGAIN)
            return rc;
        term->ready.first = q->next_ready;
        if (rc == STORE_MORE) {
            QUEUE_APPEND(&term->ready, q, next_ready);
        } else if (q->reader.link != NULL && q->reader.link->congested_until > t->now) {
            term->retry_at = q->reader.link->congested_until;
            QUEUE_APPEND(&term->congested, q, next_ready);
        } else {
            q->ready = false;
        }
    }
    return STORE_OK;
}

static int64_t earlier_if(bool wanted, int64_t at, int64_t due)
{
    return wanted && (due == STORE_TIME_NONE || at < due) ? at : due;
}

static int64_t next_turn(const struct queues *t)
{
    const struct queues_term *term = &t->term;
    bool ticks =
        term->queues.count + term->links.count + term->publishers.count + stream_consumer_count(t->stream) >
            0 ||
        term->obsolete.len > 0 || stream_config(t->stream)->max_age > 0;
    int64_t due = earlier_if(ticks, term->tick_at, STORE_TIME_NONE);
    due = earlier_if(term->spares_until != 0, term->spares_until, due);
    due = earlier_if(term->evict_at != 0, term->evict_at, due);
    due = earlier_if(term->released.len > 0, term->release_at, due);
    due = earlier_if(term->congested.first != NULL, term->retry_at, due);
    due = earlier_if(term->relief.next_at > t->now, term->relief.next_at, due);
    return earlier_if(term->flushes.first != NULL, t->now + FLUSH_TIMEOUT, due);
}

/* Does the leader's work of one turn: evicts, indexes new messages, frees storage, sends and replies. Returns
 * when the next turn is due. */
static int64_t leader_turn(struct queues *t, struct queue_limits limits)
{
    struct queues_term *term = &t->term;
    uint64_t visible = stream_visible(t->stream);
    if (limits.messages != term->limits.messages || limits.bytes != term->limits.bytes) {
        term->limits = limits;
        EACH_QUEUE(t, q)
        {
            queue_wake(t, q);
        }
    }
    term->limits.give_way = limits.give_way;
    queues_send_replies(t, &term->replies, visible, t->now);
    /* Wait until a purge or delete is durable, or queues could pass messages that a rollback restores. */
    if (stream_has_unsynced_removal(t->stream))
        return t->now + REMOVAL_POLL;
    enum store_rc evicting = queues_evict(t);
    t->budget = TURN_BUDGET;
    queues_audit(t);
    if (t->now >= term->tick_at)
        tick(t);
    enum store_rc indexing = queues_index(t);
    t->budget = TURN_BUDGET;
    if (term->spares_until != 0 && (!term->incomplete || t->now >= term->spares_until)) {
        term->spares_until = 0;
        /* Retention gets time to free space before queues drop messages. */
        term->relief.next_at = t->now + REOPEN_DELAY;
        repeat_retention(t);
    }
    if (indexing == STORE_OK && term->spares_until == 0)
        queues_relieve(t);
    enum store_rc serving = serve_queues(t);
    bool level = indexing == STORE_OK && serving == STORE_OK;
    queues_send_replies(t, &term->flushes, visible, level ? t->now : t->now - FLUSH_TIMEOUT);
    if (t->now >= term->release_at)
        queues_release(t);
    queues_remove_obsolete(t);
    /* Reloading is delayed, because it would probably fail in the same way at once. */
    if (t->state != QUEUES_SERVING)
        return t->load_at = t->now + QUEUES_TICK;
    return evicting == STORE_MORE || indexing == STORE_MORE || serving == STORE_MORE ? STREAM_NOW
                                                                                     : next_turn(t);
}

/* The turn of a follower. Entries are removed all the time, so it checks only every ten ticks whether any
 * remain. Returns when the next turn is due. */
static int64_t follower_turn(struct queues *t)
{
    if (t->must_look && t->now >= t->term.tick_at) {
        look_for_entries(t);
        t->term.tick_at = t->now + 10 * QUEUES_TICK;
    }
    return t->must_look ? t->term.tick_at : STORE_TIME_NONE;
}

/* Returns true if entries of existing queues may be missing. The stream may have been deleted or served by a
 * Go server, or release 0.3.0 may have applied the stream's limits to the entries. */
static bool may_lack_entries(const struct queues *t)
{
    const struct stream_config *c = stream_config(t->stream);
    return t->term.count == t->term.followers || c->max_age > 0 || c->max_msgs > 0 || c->max_bytes > 0;
}

static bool is_damaged(const struct queues *t)
{
    struct store_lost first;
    size_t ranges;
    uint64_t bytes;
    return store_lost_data(stream_store(t->stream), &first, 1, &ranges, &bytes) == STORE_OK &&
           (ranges > 0 || bytes > 0);
}

int64_t queues_turn(struct queues *t, bool leads, struct queue_limits limits, int64_t now)
{
    t->now = now;
    t->budget = TURN_BUDGET;
    if (!leads && t->state != QUEUES_IDLE)
        queues_notify_links(t);
    if (t->state == QUEUES_STALE || (!leads && t->state != QUEUES_IDLE))
        end_term(t);
    if (!leads)
        return follower_turn(t);
    if (t->state == QUEUES_IDLE && now < t->load_at)
        return t->load_at;
    if (t->state == QUEUES_IDLE) {
        t->term.filters = filter_index_new(t->seed);
        t->state = QUEUES_LOADING;
        queues_begin_claim(t);
    }
    if (t->state == QUEUES_LOADING) {
        enum store_rc rc = queues_load(t);
        if (rc != STORE_OK)
            return rc == STORE_MORE ? STREAM_NOW : now + QUEUES_TICK;
        t->state = QUEUES_SERVING;
        t->term.id = ++t->last_id;
        t->term.tick_at = now + QUEUES_TICK;
        t->term.warn_at = now + WARN_INTERVAL;
        t->term.spares_until = is_damaged(t) ? now + RESTORE_WAIT : 0;
        t->term.incomplete = t->term.spares_until != 0 || may_lack_entries(t);
        t->term.relief.next_at = t->term.count > 0 ? now + REOPEN_DELAY : 0;
        repeat_retention(t);
    }
    return t->state == QUEUES_SERVING ? leader_turn(t, limits) : now + QUEUES_TICK;
}

/* ---- lifetime ---- */

struct queues *queues_new(struct stream *s, slice domain, const char address_hash[8], uint32_t store,
                          uint64_t seed, const struct queues_sink *sink)
{
    struct queues *t = must_malloc(sizeof *t);
    *t = (struct queues){
        .holder = {is_message_needed, overrules, on_stored, on_removed, on_interrupted, write_state, 0},
        .stream = s,
        .sink = *sink,
        .domain = domain,
        .store = store,
        .seed = seed,
        .last_id = hash_bytes(SLICE_LIT("tickets"), seed) >> 16,
        .address = QUEUES_ADDRESS};
    memcpy(t->address + sizeof QUEUES_ADDRESS - 1, address_hash, QUEUE_NAME);
    end_term(t);
    stream_set_holder(s, &t->holder);
    return t;
}

void queues_free(struct queues *t)
{
    stream_set_holder(t->stream, NULL);
    end_term(t);
    free(t);
}

const char *queues_address(const struct queues *t)
{
    return t->address;
}
