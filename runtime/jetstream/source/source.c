#include "jetstream/source/source_private.h"

#include "base/duration.h"
#include "base/must.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define PACE (2 * NS_PER_SECOND) /* The minimum time between two requests of an upstream. */
/* The delay after the first failure. It doubles with each further one. */
#define BACKOFF (NS_PER_SECOND / 4)
/* The most doublings of the backoff, which then stays at 8 s. */
#define DOUBLINGS 5
#define PAUSE_MAX (120 * NS_PER_SECOND)
/* After this long without a delivery, three heartbeats are missing. */
#define SILENCE (3 * NS_PER_SECOND)
/* Replaces SILENCE for a preconfigured consumer, which this server has not created. */
#define DURABLE_SILENCE   (10 * NS_PER_SECOND)
#define JITTER_NS         UINT64_C(100000000)
#define SLOTS_MAX         65535u
#define REQUESTS_PER_TURN 256

void source_log(const struct sourcing *s, int level, const char *fmt, ...)
{
    char line[1024];
    va_list args;
    va_start(args, fmt);
    vsnprintf(line, sizeof line, fmt, args);
    va_end(args);
    s->options.sink.log(s->options.sink.ctx, level, line);
}

/* ---- time ---- */

void sourcing_wake(struct sourcing *s, int64_t at)
{
    if (s->wake_requested != STORE_TIME_NONE && at >= s->wake_requested)
        return;
    s->wake_requested = at;
    s->options.sink.wake_at(s->options.sink.ctx, at);
}

/* Returns a random delay of 100 to 200 ms, so that many streams do not send their requests at once. */
static int64_t jitter(const struct sourcing *s)
{
    uint64_t random;
    s->options.sink.random(s->options.sink.ctx, &random, sizeof random);
    return (int64_t)(JITTER_NS + random % JITTER_NS);
}

static int64_t delay(const struct upstream *in, int64_t now)
{
    int64_t since = in->requested_at == STORE_TIME_NONE ? PACE : now - in->requested_at;
    if (in->fails == 0)
        return (since < PACE ? PACE - since : 0) + jitter(in->all);
    return (BACKOFF << (in->fails <= DOUBLINGS ? in->fails - 1 : DOUBLINGS)) + jitter(in->all);
}

/* ---- one upstream ---- */

uint32_t upstream_tag(struct upstream *in)
{
    return in->slot << 16 | ++in->generation;
}

void upstream_unsubscribe(struct upstream *in, void **subscription)
{
    const struct sourcing_sink *sink = &in->all->options.sink;
    if (*subscription != NULL)
        sink->unsubscribe(sink->ctx, *subscription);
    *subscription = NULL;
}

/* Ends the upstream's subscriptions, and invalidates their tags, so that queued messages are ignored. */
static void stop(struct upstream *in)
{
    upstream_unsubscribe(in, &in->answers);
    upstream_unsubscribe(in, &in->deliveries);
    in->answer_tag = in->delivery_tag = 0;
    in->flow_reply.len = 0;
    in->near = false;
}

static void request_at(struct upstream *in, int64_t at)
{
    in->near = false;
    in->state = UPSTREAM_WAITING;
    in->at = at;
    sourcing_wake(in->all, at);
}

void upstream_pause(struct upstream *in, int64_t now)
{
    request_at(in, now + delay(in, now));
}

void upstream_retry(struct upstream *in, bool failed, int64_t now)
{
    stop(in);
    if (failed)
        in->fails++;
    upstream_pause(in, now);
}

void upstream_renew(struct upstream *in, int64_t now)
{
    stop(in);
    request_at(in, now - in->requested_at < (int64_t)JITTER_NS ? now + jitter(in->all) : now);
}

static void free_upstream(struct upstream *in)
{
    if (in == NULL)
        return;
    stop(in);
    for (size_t i = 0; in->transforms != NULL && i < in->transform_count; i++)
        transform_free(in->transforms[i]);
    free(in->transforms);
    free(in->name.ptr);
    free(in->consumer.ptr);
    free(in->deliver.ptr);
    free(in->superseded.ptr);
    free(in->identity.ptr);
    free(in->offered.ptr);
    free(in->runs.ptr);
    free(in->flow_reply.ptr);
    free(in->stalled.ptr);
    free(in);
}

static bool make_transforms(struct upstream *in, const struct stream_source *c)
{
    const struct subject_mapping *m = c->subject_transforms.items;
    char err[TRANSFORM_ERROR_MAX];
    in->transforms = must_calloc(c->subject_transforms.count + 1, sizeof(struct transform *));
    for (size_t i = 0; i < c->subject_transforms.count; i++) {
        in->transforms[i] = transform_new(m[i].src, m[i].dest, TRANSFORM_ANY, err, sizeof err);
        if (in->transforms[i] == NULL)
            return false;
        in->transform_count++;
    }
    return true;
}

static struct upstream *make_upstream(struct sourcing *s, const struct stream_source *c, slice name,
                                      size_t slot)
{
    struct upstream *in = must_calloc(1, sizeof *in);
    *in = (struct upstream){.all = s,
                            .slot = (uint32_t)slot,
                            .config = c,
                            .name = MUST_OUT,
                            .at = STORE_TIME_NONE,
                            .consumer = MUST_OUT,
                            .deliver = MUST_OUT,
                            .superseded = MUST_OUT,
                            .requested_at = STORE_TIME_NONE,
                            .last_received = STORE_TIME_NONE,
                            .began = STORE_TIME_NONE,
                            .start = UINT64_MAX,
                            .identity = MUST_OUT,
                            .offered = MUST_OUT,
                            .runs = MUST_OUT,
                            .is_added = s->config != NULL || s->options.are_added,
                            .flow_reply = MUST_OUT,
                            .stalled = MUST_OUT};
    codec_out_put(&in->name, name);
    const struct fact *origin = facts_get(stream_facts(s->options.stream), FACT_ORIGIN, SLICE_EMPTY);
    if (upstream_is_mirror(in))
        codec_out_put(&in->identity, origin != NULL ? origin->value : s->options.mirrored);
    if (make_transforms(in, c))
        return in;
    free_upstream(in);
    return NULL;
}

/* ---- the set of upstreams ---- */

static struct upstream *find(const struct sourcing *s, slice name)
{
    return names_get(&s->by_name, name);
}

/* Sets *slot to an unused slot, and adds one if necessary. Returns false if there are SLOTS_MAX slots. */
static bool find_free_slot(struct sourcing *s, size_t *slot)
{
    while (s->first_free < s->count && s->slots[s->first_free] != NULL)
        s->first_free++;
    *slot = s->first_free;
    if (*slot < s->count)
        return true;
    if (s->count == SLOTS_MAX)
        return false;
    s->slots = must_realloc(s->slots, (s->count + 1) * sizeof(struct upstream *));
    s->slots[s->count++] = NULL;
    return true;
}

/* Adds an upstream. Returns NULL if no slot is free, or its subject transform cannot be built. */
static struct upstream *add(struct sourcing *s, const struct stream_source *c, slice name)
{
    size_t slot;
    struct upstream *in = find_free_slot(s, &slot) ? make_upstream(s, c, name, slot) : NULL;
    if (in != NULL) {
        names_put(&s->by_name, codec_out_slice(&in->name), in);
        return s->slots[slot] = in;
    }
    free_upstream(in);
    return NULL;
}

static bool same_start(const struct stream_source *a, const struct stream_source *b)
{
    return a->opt_start_seq == b->opt_start_seq && a->has_opt_start_time == b->has_opt_start_time &&
           (!a->has_opt_start_time || js_time_cmp(a->opt_start_time, b->opt_start_time) == 0);
}

/* Finds or creates the upstream of a configured mirror or source, and flags it as wanted. Of two equal
 * sources only the first counts. Returns false if the upstream cannot be created. */
static bool keep_or_add_upstream(struct sourcing *s, const struct stream_source *c, bool mirror, int64_t now)
{
    SCOPED_OUT name = MUST_OUT;
    if (!mirror)
        source_name(c, &name);
    struct upstream *in = find(s, codec_out_slice(&name));
    if (in == NULL)
        in = add(s, c, codec_out_slice(&name));
    if (in != NULL && !in->wanted) {
        /* A consumer that still waits for the old start is replaced, as it would be by a restart. */
        if (in->state == UPSTREAM_RUNNING && (in->seq == 0 || in->seq < upstream_start_seq(in)) &&
            !same_start(c, in->config))
            upstream_renew(in, now);
        if (in->start_is_spent && c->opt_start_seq != in->config->opt_start_seq) {
            in->start_is_spent = false;
            in->unrecorded = true;
        }
        in->wanted = true;
        in->config = c;
    }
    return in != NULL;
}

static bool keep_or_add_upstreams(struct sourcing *s, const struct stream_config *c, int64_t now)
{
    bool ok = !c->has_mirror || keep_or_add_upstream(s, &c->mirror, true, now);
    for (size_t i = 0; ok && i < c->sources.count; i++)
        ok = keep_or_add_upstream(s, stream_config_source(c, i), false, now);
    return ok;
}

static void drop(struct sourcing *s, size_t slot)
{
    if (s->slots[slot] == NULL)
        return;
    names_take(&s->by_name, codec_out_slice(&s->slots[slot]->name));
    free_upstream(s->slots[slot]);
    s->slots[slot] = NULL;
    if (slot < s->first_free)
        s->first_free = slot;
}

static bool track(struct sourcing *s)
{
    slice *names = must_calloc(s->count + 1, sizeof *names);
    size_t n = 0;
    for (size_t i = 0; i < s->count; i++) {
        if (s->slots[i] != NULL && !upstream_is_mirror(s->slots[i]))
            names[n++] = codec_out_slice(&s->slots[i]->name);
    }
    enum store_rc rc = stream_track_sources(s->options.stream, names, n);
    free(names);
    return rc == STORE_OK;
}

/* Returns a clone of the stream's configuration, or NULL on allocation failure. */
static struct stream_config *copy_config(const struct stream *stream)
{
    struct stream_config *c = must_calloc(1, sizeof *c);
    if (stream_config_copy(c, stream_config(stream)))
        return c;
    free(c);
    return NULL;
}

static void free_config(struct stream_config *c)
{
    if (c != NULL)
        stream_config_free(c);
    free(c);
}

/* Returns whether the origin may have messages that are not copied yet. An upstream that is cut off cannot
 * know its backlog. */
static bool may_lag(const struct upstream *in)
{
    return in->has_backlog || in->fails > 0 || in->unanswered > 0;
}

/* Call it before the consumer of an upstream is deleted for good. */
static void warn_of_backlog(const struct upstream *in)
{
    const struct sourcing *s = in->all;
    if (in->acknowledges && may_lag(in) && !in->config->has_consumer && in->state != UPSTREAM_SEALED)
        source_log(s, 2,
                   "JetStream stream '%.*s > %.*s' gives up its consumer on '%.*s' with messages that it may "
                   "not have "
                   "copied. The origin drops those that no other consumer needs",
                   (int)s->account.len, (const char *)s->account.ptr, (int)s->config->name.len,
                   (const char *)s->config->name.ptr, (int)in->config->name.len,
                   (const char *)in->config->name.ptr);
}

static bool has_successor(const struct upstream *in)
{
    const struct sourcing *s = in->all;
    for (size_t i = 0; i < s->count; i++) {
        if (s->slots[i] != NULL && s->slots[i]->wanted &&
            slice_eq(s->slots[i]->config->name, in->config->name))
            return true;
    }
    return false;
}

/* Drops the upstreams that the old configuration had and the new one lacks. Returns true if the set of
 * upstreams has changed. */
static bool drop_unwanted(struct sourcing *s, const struct stream_config *old)
{
    bool changed = false;
    for (size_t i = 0; i < s->count; i++) {
        struct upstream *in = s->slots[i];
        if (in == NULL)
            continue;
        changed = changed || !in->placed || !in->wanted;
        if (!in->wanted) {
            if (may_lag(in) && !has_successor(in))
                warn_of_backlog(in);
            if (!handover_retire(in, old)) {
                upstream_remove_consumer(in, old);
                /* After a failure the next start erases the facts. */
                (void)source_erase_facts(s, codec_out_slice(&in->name));
            }
            drop(s, i);
        }
    }
    return changed;
}

static int by_origin(const void *a, const void *b)
{
    return slice_cmp((*(struct upstream *const *)a)->config->name,
                     (*(struct upstream *const *)b)->config->name);
}

/* Marks the upstreams that have the same origin as another, because their consumers' names must differ. */
static void find_shared_origins(struct sourcing *s, int64_t now)
{
    size_t n = s->by_name.count;
    struct upstream **sorted = must_calloc(n + 1, sizeof(struct upstream *));
    for (size_t i = 0; i < n; i++)
        sorted[i] = s->by_name.items[i].value;
    qsort(sorted, n, sizeof(struct upstream *), by_origin);
    for (size_t i = 0; i < n; i++) {
        struct upstream *in = sorted[i];
        bool shares = (i > 0 && by_origin(&sorted[i - 1], &in) == 0) ||
                      (i + 1 < n && by_origin(&sorted[i + 1], &in) == 0);
        if (shares != in->shares_origin && in->placed && !in->config->has_consumer) {
            superseded_set(in, in->shares_origin);
            in->requested_at = STORE_TIME_NONE;
            upstream_retry(in, false, now);
        }
        in->shares_origin = shares;
    }
    free(sorted);
}

bool sourcing_update(struct sourcing *s, int64_t now)
{
    struct stream_config *old = s->config, *config = copy_config(s->options.stream);
    if (config == NULL)
        return false;
    for (size_t i = 0; i < s->count; i++) {
        if (s->slots[i] != NULL)
            s->slots[i]->wanted = false;
    }
    bool ok = keep_or_add_upstreams(s, config, now);
    bool changed = ok && drop_unwanted(s, old);
    if (ok)
        find_shared_origins(s, now);
    if (ok && old == NULL)
        handovers_recover(s);
    for (size_t i = 0; !ok && i < s->count; i++)
        drop(s, i);
    s->config = config;
    free_config(old);
    if (ok)
        handovers_begin(s, now);
    struct upstream *mirror = find(s, SLICE_EMPTY);
    if (mirror != NULL && mirror->placed) /* The update may have set mirror_direct. */
        mirror->unrecorded = true;
    /* A check that is under way began before the resumption, and would only stop the mirror again. */
    if (mirror != NULL && mirror->placed && mirror->state != UPSTREAM_SEALED && upstream_is_resumed(mirror) &&
        (mirror->state == UPSTREAM_WAITING || mirror->check.step != CHECK_DONE)) {
        stop(mirror);
        request_at(mirror, now);
    }
    if (!ok || !changed)
        return ok;
    s->search.begun = false;
    s->locating = true;
    sourcing_wake(s, now);
    return track(s);
}

/* After a failed write has cost the stream its last messages, makes every upstream find its position again
 * before it stores more. */
static void restart_after_loss(struct sourcing *s, int64_t now)
{
    if (s->losses == stream_losses(s->options.stream))
        return;
    for (size_t i = 0; i < s->count; i++) {
        if (s->slots[i] == NULL)
            continue;
        stop(s->slots[i]);
        s->slots[i]->placed = false;
    }
    handovers_locate(s);
    s->search.begun = false;
    s->losses = stream_losses(s->options.stream);
    s->locating = true;
    sourcing_wake(s, now);
}

struct sourcing *sourcing_new(const struct sourcing_options *o, int64_t now)
{
    assert(o->stream != NULL && o->sink.send != NULL && o->sink.subscribe != NULL &&
           o->sink.unsubscribe != NULL);
    assert(o->sink.wake_at != NULL && o->sink.random != NULL && o->sink.log != NULL);
    struct sourcing *s = must_calloc(1, sizeof *s);
    s->options = *o;
    s->losses = stream_losses(o->stream);
    s->wake_requested = STORE_TIME_NONE;
    s->account = s->domain = s->text = MUST_OUT;
    s->hdr[0] = s->hdr[1] = s->path = s->subject = js_out();
    codec_out_put(&s->account, o->account);
    codec_out_put(&s->domain, o->domain);
    bool ok = sourcing_update(s, now);
    s->options.mirrored = SLICE_EMPTY;
    if (ok)
        return s;
    sourcing_free(s);
    return NULL;
}

void sourcing_leave(struct sourcing *s)
{
    handovers_settle(s, true, 0);
    for (size_t i = 0; i < s->count; i++) {
        if (s->slots[i] == NULL)
            continue;
        warn_of_backlog(s->slots[i]);
        upstream_remove_consumer(s->slots[i], s->config);
    }
}

void sourcing_free(struct sourcing *s)
{
    if (s == NULL)
        return;
    for (size_t i = 0; i < s->count; i++)
        drop(s, i);
    handovers_free(s);
    free(s->slots);
    free(s->by_name.items);
    free_config(s->config);
    free(s->account.ptr);
    free(s->domain.ptr);
    free(s->hdr[0].ptr);
    free(s->hdr[1].ptr);
    free(s->path.ptr);
    free(s->subject.ptr);
    free(s->text.ptr);
    free(s);
}

/* ---- turns ---- */

/* Takes a step in finding the position of each upstream that is not placed, and then the last message that it
 * has copied. */
static enum store_rc locate_step(struct sourcing *s, int64_t now)
{
    if (s->search.begun)
        return source_search_step(s, now);
    enum store_rc rc = stream_track_step(s->options.stream);
    if (rc == STORE_MORE || rc == STORE_AGAIN)
        return rc;
    if (rc != STORE_OK) { /* Continuing without the positions would copy messages again. */
        source_log(s, 3, "Stream '%.*s': the positions of its sources could not be read: %s",
                   (int)s->config->name.len, (const char *)s->config->name.ptr, store_rc_text(rc));
        s->locate_at = now + PACE;
        return rc;
    }
    for (size_t i = 0; i < s->count; i++) {
        if (s->slots[i] != NULL && !s->slots[i]->placed)
            upstream_locate(s->slots[i]);
    }
    source_search_begin(s);
    return source_search_step(s, now);
}

static void locate(struct sourcing *s, int64_t now)
{
    enum store_rc rc = now < s->locate_at ? STORE_AGAIN : locate_step(s, now);
    if (rc == STORE_MORE || now < s->locate_at)
        sourcing_wake(s, rc == STORE_MORE ? now : s->locate_at);
    if (rc != STORE_OK) /* after STORE_AGAIN the stream gets a turn when the read is complete */
        return;
    s->locating = false;
    for (size_t i = 0; i < s->count; i++) {
        struct upstream *in = s->slots[i];
        if (in == NULL || in->placed)
            continue;
        in->placed = true;
        in->began = now;
        in->state = UPSTREAM_WAITING;
        in->at = s->options.at_once ? now : now + jitter(s);
    }
}

int64_t upstream_idle_timeout(const struct upstream *in, int64_t least)
{
    if (in->heartbeat <= least / 3)
        return least;
    return 3 * (in->heartbeat < FLOW_HEARTBEAT_MAX ? in->heartbeat : FLOW_HEARTBEAT_MAX);
}

void sourcing_name_origin_in_replies(struct sourcing *s, bool on)
{
    s->options.scoped_replies = on;
}

void upstream_note_pause(struct upstream *in, int64_t now)
{
    int64_t pause = now - in->last_received;
    int64_t doubled = pause < PAUSE_MAX / 2 ? 2 * pause : PAUSE_MAX, decayed = in->allowed_pause - pause / 4;
    in->allowed_pause = doubled > decayed ? doubled : decayed;
}

/* Requests a new consumer if the present one has been silent for too long. The limit grows with earlier
 * pauses: heartbeats queue after messages, so a narrow link is silent for as long as it needs for one
 * message, and a new consumer would only send that message again. */
static void check_silence(struct upstream *in, int64_t now)
{
    const int64_t usual = upstream_idle_timeout(in, in->config->has_consumer ? DURABLE_SILENCE : SILENCE);
    const int64_t silence = now - in->last_received;
    if (silence < usual) {
        in->at = in->last_received + usual;
        superseded_delete(in);
        return;
    }
    upstream_set_absent(in, true);
    if (silence < in->allowed_pause) {
        in->near = false;
        in->at = now + NS_PER_SECOND;
    } else {
        upstream_note_pause(in, now);
        upstream_retry(in, false, now);
    }
}

static void run_upstream(struct upstream *in, int64_t now)
{
    upstream_record(in);
    upstream_confirm(in);
    if (in->at > now)
        return;
    const struct stream *stream = in->all->options.stream;
    if (in->state == UPSTREAM_WAITING && upstream_is_mirror(in) &&
        !stream_has_committed(stream, stream_proposal_mark(stream))) {
        /* A mirror attaches after its last stored sequence, so it must wait for its proposals in flight, or
         * it would propose those messages again. */
        in->at = now + NS_PER_SECOND / 10;
    } else if (in->state == UPSTREAM_WAITING) {
        stop(in);
        upstream_request_consumer(in, now);
    } else if (in->state == UPSTREAM_REQUESTING) {
        upstream_on_timeout(in, now);
    } else {
        check_silence(in, now);
    }
}

/* Sends the last flow control reply if it is due, and deletes the consumer, for which an origin would keep
 * its messages. */
static void seal(struct upstream *in)
{
    if (in->state == UPSTREAM_SEALED)
        return;
    upstream_confirm(in);
    stop(in);
    warn_of_backlog(in);
    upstream_remove_consumer(in, in->all->config);
    in->state = UPSTREAM_SEALED;
}

void sourcing_run(struct sourcing *s, int64_t now)
{
    int64_t next = STORE_TIME_NONE;
    unsigned asks = 0;
    if (s->wake_requested != STORE_TIME_NONE && s->wake_requested <= now)
        s->wake_requested = STORE_TIME_NONE;
    restart_after_loss(s, now);
    if (s->locating)
        locate(s, now);
    if (s->handing_over)
        handovers_settle(s, false, now);
    if (s->config != NULL && s->config->sealed) {
        for (size_t i = 0; i < s->count; i++) {
            if (s->slots[i] != NULL)
                seal(s->slots[i]);
        }
        return;
    }
    for (size_t i = 0; i < s->count; i++) {
        struct upstream *in = s->slots[i];
        if (in == NULL || !in->placed)
            continue;
        if (in->state == UPSTREAM_SEALED) /* A rollback of the meta group has undone the seal. */
            request_at(in, now);
        if (in->state != UPSTREAM_WAITING || (in->at > now && !in->unrecorded) || asks++ < REQUESTS_PER_TURN)
            run_upstream(in, now);
        if (next == STORE_TIME_NONE || in->at < next)
            next = in->at;
    }
    if (next != STORE_TIME_NONE)
        sourcing_wake(s, next);
}

bool sourcing_receive(struct sourcing *s, const struct sourcing_msg *l, int64_t now)
{
    if (l->tag >= DELETE_TAGS)
        handovers_on_reply(s, l);
    restart_after_loss(s,
                       now); /* A publish or a request may have rolled the stream back since the last turn. */
    size_t slot = l->tag >> 16;
    struct upstream *in = slot < s->count ? s->slots[slot] : NULL;
    if (in == NULL || !in->placed)
        return true;
    if (in->state == UPSTREAM_REQUESTING && l->tag == in->answer_tag)
        upstream_on_reply(in, l, now);
    else if (in->state == UPSTREAM_RUNNING && l->tag == in->answer_tag)
        superseded_on_reply(in, l);
    else if (in->state == UPSTREAM_WAITING && in->answers != NULL && l->tag == in->answer_tag &&
             in->error.error == JS_ERR_CONSUMER_NAME_EXIST)
        rival_on_info(in, l, now);
    else if (in->deliveries != NULL && l->tag == in->delivery_tag)
        return upstream_receive(in, l, now);
    return true;
}

bool sourcing_settled(const struct sourcing *s)
{
    for (size_t i = 0; i < s->count && !s->config->sealed; i++) {
        const struct upstream *in = s->slots[i];
        if (in != NULL && (!in->placed || (in->state != UPSTREAM_RUNNING && in->fails == 0)))
            return false;
    }
    return true;
}

static bool keeps_all(const struct sourcing *s)
{
    struct store_state st;
    store_state(stream_store(s->options.stream), &st);
    bool evicts =
        s->config->discard != STORE_DISCARD_NEW && (s->config->max_msgs > 0 || s->config->max_bytes > 0);
    return source_mirrors_all(s->config) && (!evicts || st.first <= 1);
}

enum mirror_service sourcing_mirror_service(const struct sourcing *s)
{
    const struct upstream *mirror = find(s, SLICE_EMPTY);
    if (mirror == NULL || !keeps_all(s) || mirror->contents.holds_removed)
        return MIRROR_SERVES_NONE;
    if (mirror->near && mirror->error.error == JS_OK)
        return contents_does_mirror_match_origin(mirror) && !mirror->is_beside_origin ? MIRROR_SERVES_CURRENT
                                                                                      : MIRROR_SERVES_NONE;
    bool stands_in = mirror->complete && mirror->origin_absent && mirror->state != UPSTREAM_SEALED;
    return stands_in ? MIRROR_SERVES_STALE : MIRROR_SERVES_NONE;
}

uint64_t sourcing_origin_first_seq(const struct sourcing *s)
{
    const struct upstream *mirror = find(s, SLICE_EMPTY);
    return mirror != NULL ? mirror->contents.first : 0;
}
