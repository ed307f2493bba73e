#include "jetstream/node/hosted/hosted_stream.h"

#include "base/must.h"
#include "jetstream/config/effects.h"
#include "jetstream/config/stream_store.h"
#include "jetstream/node/hosted/hosted.h"

#include <midge/headers.h>

/* NEW leads to CLOSED when the engine cannot be allocated, and PREPARED to CLOSING when the store cannot be
 * opened or the shard stops. */
static const struct js_state states[] = {
    [HOSTED_STREAM_NEW] = {"new stream", JS_TO(HOSTED_STREAM_PREPARED) | JS_TO(HOSTED_STREAM_CLOSED) |
                                             JS_TO(HOSTED_STREAM_RELEASED)},
    [HOSTED_STREAM_PREPARED] = {"prepared stream", JS_TO(HOSTED_STREAM_OPEN) | JS_TO(HOSTED_STREAM_CLOSING)},
    [HOSTED_STREAM_OPEN] = {"open stream", JS_TO(HOSTED_STREAM_CLOSING)},
    [HOSTED_STREAM_CLOSING] = {"closing stream", JS_TO(HOSTED_STREAM_CLOSED)},
    [HOSTED_STREAM_CLOSED] = {"closed stream", JS_TO(HOSTED_STREAM_PREPARED) | JS_TO(HOSTED_STREAM_RELEASED)},
    [HOSTED_STREAM_RELEASED] = {"released stream", 0},
};

void hosted_stream_set_state(struct hosted_stream *h, enum hosted_stream_state next)
{
    js_check_transition(h->shard, states, h->state, next, h->name);
    h->state = next;
}

void hosted_stream_publish_role(struct hosted_stream *h, bool leads)
{
    atomic_store(&h->role.led_since, leads ? h->shard->loop->now : 0);
}

/* ---- turns ---- */

void hosted_stream_wake(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    if (h->turn_queued)
        return;
    h->turn_queued = true;
    /* The end of a turn repeats its tasks several times, so long work goes to the end of the inbox instead.
     */
    if (h->engine != NULL && stream_has_long_work(h->engine))
        net_post(h->shard->loop, &h->turn);
    else
        net_soon(h->shard->loop, &h->turn);
}

uint64_t hosted_block_size(const struct js_node *node, const struct stream_config *c)
{
    return stream_block_size(c, (int32_t)atomic_load(&node->max_payload), node->options.keys.key.len > 0);
}

/* ---- requests ---- */

slice hosted_direct_subject(const struct hosted_stream *h, slice subject)
{
    size_t skip = sizeof "$JS.API.DIRECT.GET." - 1 + strlen(h->name) + 1;
    return subject.len > skip ? slice_from(subject, skip) : SLICE_EMPTY;
}

void hosted_stream_get_as(struct hosted_stream *h, const struct stream_message *m,
                          enum get_freshness freshness, int64_t now)
{
    JS_ASSERT_OWNER(h->shard);
    slice subject = hosted_direct_subject(h, m->subject);
    stream_direct_get_as(h->engine, m, subject.len > 0 ? &subject : NULL, freshness, now);
}

void hosted_stream_get(struct hosted_stream *h, const struct stream_message *m, int64_t now)
{
    hosted_stream_get_as(h, m, hosted_source_freshness(h), now);
}

bool hosted_stream_holds_messages(struct hosted_stream *h)
{
    js_clock_follow(h->shard);
    return (h->replica != NULL && !h->shard->cluster_time.known) ||
           (h->consumers.prepared.count > 0 && stream_config(h->engine)->retention == RETENTION_INTEREST);
}

/* ---- subscriptions ---- */

/* A subscription from before an update. `sub` is NULL once the new configuration has taken it over. */
struct known_sub {
    slice subject;
    struct sub *sub;
};

static int by_subject(const void *a, const void *b)
{
    return slice_cmp(((const struct known_sub *)a)->subject, ((const struct known_sub *)b)->subject);
}

static struct known_sub *sort_known(const struct hosted_stream *h, size_t *count)
{
    struct known_sub *known = must_calloc(h->subs.count + 1, sizeof *known);
    *count = 0;
    for (size_t i = 0; i < h->subs.count; i++) {
        if (h->subs.subjects[i] != NULL)
            known[(*count)++] = (struct known_sub){sub_subject(h->subs.subjects[i]), h->subs.subjects[i]};
    }
    qsort(known, *count, sizeof *known, by_subject);
    return known;
}

static struct sub *take_known(struct known_sub *known, size_t count, slice subject)
{
    struct known_sub *k =
        bsearch(&(struct known_sub){.subject = subject}, known, count, sizeof *known, by_subject);
    struct sub *sub = k == NULL ? NULL : k->sub;
    if (k != NULL)
        k->sub = NULL;
    return sub;
}

bool hosted_stream_awaits_gateways(const struct hosted_stream *h)
{
    return h->shard->loop->now < atomic_load(&h->shard->delivery->host->gateways_open_by);
}

/* The replicas of a stream and its mirrors share the direct gets in one queue group. */
bool hosted_direct_subscribe(struct hosted_stream *h, struct internal_sub *box, struct sub *subs[2],
                             slice name, uint32_t tag)
{
    char subject[JS_NAME_MAX + 32];
    /* The only replica of a stream keeps its gets through a stall of its disk. */
    atomic_store(&box->yields, h->replica != NULL || box != &h->box);
    atomic_store(&box->serves_own_clients, h->replica != NULL && box == &h->box);
    for (int i = 0; i < 2; i++) {
        snprintf(subject, sizeof subject, "$JS.API.DIRECT.GET.%.*s%s", LOG_SLICE(name), i == 0 ? "" : ".>");
        if (subs[i] == NULL)
            subs[i] =
                internal_sub_subscribe(box, h->account, slice_str(subject), SLICE_LIT(INTERNAL_QUEUE), tag);
    }
    return subs[0] != NULL && subs[1] != NULL;
}

bool hosted_stream_subscribe(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    const struct stream_config *c = stream_config(h->engine);
    bool leads = hosted_stream_leads(h) || atomic_load(&h->role.hands_over);
    size_t count = leads ? c->subjects.count : 0;
    size_t known_count;
    struct known_sub *known = sort_known(h, &known_count);
    struct sub **subs = must_calloc(count + 1, sizeof *subs);
    bool ok = true;
    assert(!h->shard->loop->env->one_thread || count == 0 ||
           stream_has_effect(c, EFFECT_CAPTURE, c->subjects.items[0]));
    for (size_t i = 0; i < count; i++) {
        slice subject = c->subjects.items[i];
        subs[i] = take_known(known, known_count, subject);
        if (subs[i] == NULL)
            subs[i] = js_subscribe_service(h->shard, h->account, &h->ingest.service, subject, SLICE_EMPTY);
        ok = ok && subs[i] != NULL && internal_sub_follow(&h->box, h->account, subs[i]);
    }
    for (size_t i = 0; i < known_count; i++)
        js_unsubscribe(&h->box, h->account, &known[i].sub, 1);
    free(known);
    free(h->subs.subjects);
    h->subs.subjects = subs;
    h->subs.count = count;
    atomic_store(&h->ingest.is_silent, c->no_ack);
    atomic_store(&h->ingest.accepts, leads);
    ok = mqtt_hooks.node.listen(h, leads) && ok;
    ok = hosted_redrive_listen(h, leads, HOSTED_TAG_REDRIVE) && ok;
    if (c->allow_direct && !h->role.leaves_gets && (h->replica == NULL || hosted_stream_is_open(h)))
        return hosted_direct_subscribe(h, &h->box, h->subs.direct, slice_str(h->name), HOSTED_TAG_DIRECT) &&
               ok;
    js_unsubscribe(&h->box, h->account, h->subs.direct, 2);
    return ok;
}

void hosted_stream_resubscribe(struct hosted_stream *h)
{
    if (hosted_stream_subscribe(h))
        return;
    h->lacks_memory = true;
    log_err(h->shard->node->options.log, "out of memory: stream %s misses messages", h->name);
}

void hosted_stream_withdraw_gets(struct hosted_stream *h, bool on)
{
    if (h->subs.direct[0] == NULL || h->subs.direct[1] == NULL ||
        on == ((h->subs.direct[0]->flags & SUB_REMOTE) != 0))
        return;
    for (size_t i = 0; on && i < 2; i++)
        h->subs.direct[i] = internal_sub_withdraw(&h->box, h->account, h->subs.direct[i]);
    if (on)
        return;
    js_unsubscribe(&h->box, h->account, h->subs.direct, 2);
    hosted_stream_resubscribe(h);
}

/* ---- changes around the stream ---- */

struct stream_batch_limits hosted_batch_limits(const struct js_node *n)
{
    size_t per_stream = atomic_load(&n->batch_per_stream);
    return (struct stream_batch_limits){.atomic_per_stream = per_stream,
                                        .fast_per_stream = per_stream,
                                        .max_msgs = atomic_load(&n->batch_msgs),
                                        .timeout_ns = atomic_load(&n->batch_timeout_ns)};
}

void hosted_stream_reload(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    if (h->engine != NULL) {
        stream_limit_batches(h->engine, hosted_batch_limits(h->shard->node));
        stream_limit_payload(h->engine, atomic_load(&h->shard->node->max_payload));
        stream_use_v2_ack_subjects(h->engine, atomic_load(&h->shard->node->features).ack_v2);
    }
    for (size_t i = 0; i < h->subs.count; i++) {
        if (h->subs.subjects[i] != NULL && !internal_sub_follow(&h->box, h->account, h->subs.subjects[i]))
            log_err(h->shard->node->options.log, "out of memory: stream %s misses imported messages",
                    h->name);
    }
    hosted_source_reload(h);
    if (h->mqtt.queues != NULL) /* The stream's next turn opens forwarding queues for the new imports. */
        hosted_stream_wake(h);
}

int64_t hosted_wall_offset(const struct hosted_stream *h)
{
    return h->replica != NULL ? h->shard->cluster_time.offset : atomic_load(&h->shard->clock_offset);
}

void js_clock_follow(struct js_shard *s)
{
    if (!js_clock_measure(s))
        return;
    for (struct hosted_stream *h = s->streams; h != NULL; h = h->next) {
        if (h->engine == NULL)
            continue;
        stream_set_wall_offset(h->engine, hosted_wall_offset(h), js_shard_now(s));
        h->has_new_clock = true;
        hosted_stream_wake(h);
    }
}

/* ---- marks ---- */

const struct js_mark *js_marks_reached(const struct hosted_stream *h)
{
    const struct js_mark *mark = &h->shard->mark;
    return mark->serial >= h->tasks.mark && !h->tasks.is_paused && h->tasks.deferred.first == NULL ? mark
                                                                                                   : NULL;
}

void js_marks_watch(struct js_mark_watcher *w, struct hosted_stream *h)
{
    DLIST_UNLINK(w, next, link);
    w->stream = h;
    if (h != NULL)
        DLIST_PUSH(&h->shard->mark_watchers, w, next, link);
}

void js_marks_request_barrier(const struct hosted_stream *h, uint64_t *barrier)
{
    if (*barrier == 0)
        *barrier = atomic_fetch_add(&h->shard->node->member.barriers, 1) + 1;
    hosted_stream_report(h, JS_EVENT_NEEDS_BARRIER, SLICE_EMPTY, 0);
}

/* ---- streams that wait for their shard ---- */

struct hosted_stream *js_stream_list_take(struct js_stream_list *list)
{
    struct hosted_stream *h = list->first;
    list->first = h->tasks.next_waiting;
    return h;
}

void hosted_stream_resume_later(struct hosted_stream *h)
{
    struct js_throttle *t = &h->shard->throttle;
    assert(h->tasks.is_paused && t->resume.fn != NULL);
    QUEUE_APPEND(&t->streams, h, tasks.next_waiting);
    if (!t->posted)
        net_post(h->shard->loop, &t->resume);
    t->posted = true;
}

void js_shard_group_closed(struct js_shard *s)
{
    JS_ASSERT_OWNER(s);
    while (s->awaiting_groups.first != NULL &&
           !js_cluster_is_closing_groups(s->node->cluster, s->loop->index))
        hosted_stream_resume_later(js_stream_list_take(&s->awaiting_groups));
}

/* ---- events ---- */

void hosted_stream_report(const struct hosted_stream *h, enum js_event_kind kind, slice consumer,
                          int64_t number)
{
    js_report(kind, (struct js_report){.account = h->js_account,
                                       .stream = slice_str(h->name),
                                       .consumer = consumer,
                                       .identity = h,
                                       .number = number});
}
