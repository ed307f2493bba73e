#include "delivery/targets.h"
#include "jetstream/config/effects.h"
#include "jetstream/node/hosted/hosted.h"
#include "jetstream/node/hosted/hosted_log.h"
#include "jetstream/source/source.h"
#include "jetstream/stream/history.h"
#include "jetstream/node/hosted/hosted_problems.h"
#include "jetstream/source/problems.h"

#include "base/array.h"
#include "base/must.h"

/* The limits of the queue of messages that wait to be stored. The origin sends at most one flow control
 * window for each source. */
#define WAITING_MSGS  ((size_t)1 << 20)
#define WAITING_BYTES ((size_t)1 << 30)
#define TAG_DIRECT    UINT32_MAX  /* A tag above all those that the sourcing engine uses. */
#define ORIGIN        "origin.db" /* written by releases up to 0.3.0 */
#define IDENTITY_MAX  64
/* The longest that a reply waits for the origins to settle, in ns. */
#define SETTLE_TIMEOUT NS_PER_SECOND
/* A stream younger than this counts as just created rather than restarted. */
#define YOUNG (5 * NS_PER_SECOND)

struct hosted_source {
    struct internal_sub box; /* Must be the first member. */
    struct hosted_stream *stream;
    struct sourcing *engine; /* NULL after the source was closed. */
    struct net_timer timer;
    struct sub **subs; /* The subscriptions of the sourcing engine. */
    size_t sub_count, sub_cap;
    struct sub *direct[2]; /* The subscriptions for the direct gets that are addressed to the origin. */
    /* The length of the origin's name in those subjects. Queued gets still need it after an update has ended
     * the mirror. */
    size_t origin_len;
    int64_t configured;    /* monotonic: when its origins last changed */
    struct net_timer poll; /* for hosted_source_is_settled */
};

/* ---- effects ---- */

/* For assertions: returns whether the stream's configuration has this effect (config/effects.h). It is always
 * true outside simulations, and after an allocation failure, when sources may use an older configuration. */
static inline bool config_has_effect(const struct hosted_stream *h, enum effect_kind kind, slice subject)
{
    return !h->shard->loop->env->one_thread || h->lacks_memory ||
           stream_has_effect(stream_config(h->engine), kind, subject);
}

/* A consumer delete is always allowed, because it may go to an origin that an update has just removed. */
static inline bool is_api_call_allowed_by_config(const struct hosted_stream *h, slice subject)
{
    return slice_starts(subject, SLICE_LIT("$JS.API.CONSUMER.")) ||
           config_has_effect(h, EFFECT_CALL, subject) ||
           memmem(subject.ptr, subject.len, ".CONSUMER.DELETE.", sizeof ".CONSUMER.DELETE." - 1) != NULL;
}

static bool send_message(void *ctx, const struct stream_message *m)
{
    struct hosted_source *s = ctx;
    assert(m->reply.len == 0 || is_api_call_allowed_by_config(s->stream, m->subject));
    /* The messages without a reply subject are replies to flow control, whose subjects the origin chooses. */
    const struct js_outgoing out = {.to = m->subject,
                                    .reply = m->reply,
                                    .hdr = m->hdr,
                                    .data = m->data,
                                    .calls_api = m->reply.len > 0,
                                    .client = &s->stream->requester};
    return js_shard_send(s->stream->shard, s->stream->account, &out) == DELIVERY_YES;
}

static void *subscribe(void *ctx, slice subject, uint32_t tag)
{
    struct hosted_source *s = ctx;
    struct account *a = s->stream->account;
    assert(targets_is_server_reply_subject(subject) ||
           config_has_effect(s->stream, EFFECT_DELIVER, subject) ||
           config_has_effect(s->stream, EFFECT_CAPTURE, subject));
    ARRAY_MUST_RESERVE(s->subs, s->sub_cap, s->sub_count + 1, 4);
    struct sub *sub = internal_sub_subscribe(&s->box, a, subject, SLICE_EMPTY, tag);
    if (sub != NULL && !internal_sub_follow(&s->box, a, sub)) {
        internal_sub_unsubscribe(&s->box, a, sub);
        return NULL;
    }
    if (sub != NULL)
        s->subs[s->sub_count++] = sub;
    return sub;
}

static void unsubscribe(void *ctx, void *sub)
{
    struct hosted_source *s = ctx;
    for (size_t i = 0; i < s->sub_count; i++) {
        if (s->subs[i] == sub) {
            s->subs[i] = s->subs[--s->sub_count];
            break;
        }
    }
    internal_sub_unsubscribe(&s->box, s->stream->account, sub);
}

void hosted_source_reload(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    struct hosted_source *s = h->source;
    if (s != NULL && s->engine != NULL)
        sourcing_name_origin_in_replies(s->engine, atomic_load(&h->shard->node->features).api_reply_v2);
    for (size_t i = 0; s != NULL && i < s->sub_count; i++) {
        /* The source then receives nothing, and requests a new consumer. */
        if (!internal_sub_follow(&s->box, h->account, s->subs[i]))
            log_err(h->shard->node->options.log, "out of memory: stream %s misses its origin", h->name);
    }
}

static void on_time(void *ctx)
{
    struct hosted_source *s = ctx;
    hosted_stream_wake(s->stream); /* The stream's turn runs the sourcing engine. */
}

static void wake_at(void *ctx, int64_t at)
{
    struct hosted_source *s = ctx;
    js_shard_arm(s->stream->shard, &s->timer, at, on_time, s);
}

static void random_bytes(void *ctx, void *buf, size_t len)
{
    env_random(((struct hosted_source *)ctx)->stream->shard->loop->env, buf, len);
}

static void log_line(void *ctx, int level, const char *line)
{
    hosted_log_line(((struct hosted_source *)ctx)->stream, SLICE_EMPTY, level, line);
}

/* ---- incoming messages ---- */

static enum get_freshness stale_get_policy(const struct hosted_stream *h)
{
    return atomic_load(&h->shard->node->stale_reads) == JS_STALE_NONE ? GET_REFUSED : GET_STALE;
}

/* The gets of a mirror that is cut off are stale but never refused, because a site reads its mirror in order
 * to keep working while the origin is unreachable. */
enum get_freshness hosted_source_freshness(const struct hosted_stream *h)
{
    return sourcing_has_stopped(h->engine)  ? stale_get_policy(h)
           : sourcing_is_cut_off(h->engine) ? GET_STALE
                                            : GET_CURRENT;
}

/* Returns how the mirror serves its origin's direct gets. A mirror that could only refuse them serves none,
 * which leaves them to the other members of the queue group. */
static enum mirror_service service_of(const struct hosted_source *s)
{
    const struct stream_config *c = stream_config(s->stream->engine);
    enum mirror_service service =
        c->mirror_direct && c->has_mirror ? sourcing_mirror_service(s->engine) : MIRROR_SERVES_NONE;
    bool refuses = service == MIRROR_SERVES_STALE && stale_get_policy(s->stream) == GET_REFUSED;
    bool leaves_to_origin = service != MIRROR_SERVES_STALE && hosted_stream_awaits_gateways(s->stream);
    return refuses || leaves_to_origin || sourcing_has_stopped(s->stream->engine) ? MIRROR_SERVES_NONE
                                                                                  : service;
}

/* Serves a direct get that is addressed to the origin. A subject may follow the origin's name. */
static void direct_get(struct hosted_source *s, const struct internal_msg *l, int64_t now)
{
    size_t skip = sizeof "$JS.API.DIRECT.GET." + s->origin_len;
    slice subject = l->subject.len > skip ? slice_from(l->subject, skip) : SLICE_EMPTY;
    const struct stream_message m = {
        .subject = l->subject, .reply = l->reply, .hdr = l->hdr, .data = l->data};
    enum get_freshness freshness =
        service_of(s) == MIRROR_SERVES_CURRENT ? GET_CURRENT : stale_get_policy(s->stream);
    /* Hide the messages that the origin has removed from its front. But if the mirror has the origin's name
     * and allow_direct, the get is meant for the mirror itself, and nothing is hidden. */
    const struct stream_config *c = stream_config(s->stream->engine);
    uint64_t first =
        c->allow_direct && slice_eq(c->name, c->mirror.name) ? 0 : sourcing_origin_first_seq(s->engine);
    stream_direct_get_from_seq(s->stream->engine, &m, subject.len > 0 ? &subject : NULL, freshness, first,
                               now);
}

static bool on_internal_msg(struct internal_sub *box, const struct internal_msg *l)
{
    struct hosted_source *s = (struct hosted_source *)box;
    if (s->engine == NULL)
        return true;
    if (hosted_stream_holds_messages(s->stream) ||
        (l->tag != TAG_DIRECT && js_quota_must_pause_stream(s->stream)))
        return false;
    int64_t now = js_shard_now(s->stream->shard);
    const struct sourcing_msg in = {.tag = l->tag,
                                    .subject = l->shown.len > 0 ? l->shown : l->subject,
                                    .reply = l->reply,
                                    .hdr = l->hdr,
                                    .data = l->data};
    bool taken = true;
    if (l->tag == TAG_DIRECT)
        direct_get(s, l, now);
    else
        taken = sourcing_receive(s->engine, &in, now);
    if (taken)
        hosted_stream_wake(s->stream);
    return taken;
}

void hosted_source_resume(struct hosted_stream *h)
{
    if (h->source != NULL)
        internal_sub_resume(&h->source->box);
}

/* ---- lifecycle ---- */

bool hosted_source_track(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    return sourcing_track(h->engine);
}

static struct hosted_source *make(struct hosted_stream *h, int64_t now)
{
    struct hosted_source *s = must_calloc(1, sizeof *s);
    s->stream = h;
    s->origin_len = stream_config(h->engine)->mirror.name.len;
    internal_sub_init(&s->box, h->shard->delivery, WAITING_MSGS, WAITING_BYTES, on_internal_msg);
    SCOPED_BUF identity = {0};
    bool ok = !stream_config(h->engine)->has_mirror ||
              hosted_file_read(h, ORIGIN, IDENTITY_MAX, &identity) == STORE_OK;
    const struct sourcing_options o = {.stream = h->engine,
                                       .account = h->account->name,
                                       .domain = h->shard->node->options.domain,
                                       .cluster = h->shard->node->options.clustering.name,
                                       .mirrored = buf_view(&identity),
                                       .at_once = h->just_created || stream_created(h->engine) >
                                                                         stream_wall(h->engine, now) - YOUNG,
                                       .are_added = stream_has_gained_first_sources(h->engine),
                                       .scoped_replies = atomic_load(&h->shard->node->features).api_reply_v2,
                                       .sink = {.ctx = s,
                                                .send = send_message,
                                                .subscribe = subscribe,
                                                .unsubscribe = unsubscribe,
                                                .wake_at = wake_at,
                                                .random = random_bytes,
                                                .log = log_line}};
    s->configured = h->shard->loop->now;
    s->engine = ok ? sourcing_new(&o, now) : NULL;
    return s;
}

/* Returns the stream's hosted source, or NULL. On a leader it first starts the source if necessary, because
 * an update may just have given the stream its first one. */
static struct hosted_source *ensure_source_started(struct hosted_stream *h)
{
    if (h->source == NULL && hosted_stream_leads(h))
        hosted_source_turn(h, js_shard_now(h->shard));
    return h->source;
}

bool hosted_source_is_settled(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    struct hosted_source *s = ensure_source_started(h);
    struct net_loop *l = h->shard->loop;
    if (s == NULL || s->engine == NULL || sourcing_settled(s->engine) ||
        l->now - s->configured >= SETTLE_TIMEOUT)
        return true;
    net_arm(l, &s->poll, s->configured + SETTLE_TIMEOUT, on_time, s);
    return false;
}

void hosted_source_turn(struct hosted_stream *h, int64_t now)
{
    JS_ASSERT_OWNER(h->shard);
    const struct stream_config *c = stream_config(h->engine);
    struct hosted_source *s = h->source;
    if (!stream_ready(h->engine))
        return;
    /* The last source may have been removed just before a crash, and still have its consumer. */
    bool copies = c->has_mirror || c->sources.count > 0 || stream_facts(h->engine)->had_attachment;
    if (s == NULL && (h->lacks_memory || !copies))
        return;
    if (s == NULL)
        s = h->source = make(h, now);
    if (s->engine == NULL) {
        hosted_source_close(h);
        h->lacks_memory = true;
        return;
    }
    sourcing_run(s->engine, now);
    if (service_of(s) == MIRROR_SERVES_NONE)
        js_unsubscribe(&s->box, h->account, s->direct, 2);
    else if (s->direct[0] == NULL) /* The next turn repeats a failed call. */
        (void)hosted_direct_subscribe(h, &s->box, s->direct, c->mirror.name, TAG_DIRECT);
    assert(s->direct[1] == NULL || config_has_effect(h, EFFECT_ANSWER, sub_subject(s->direct[1])));
}

bool hosted_source_update(struct hosted_stream *h, int64_t now)
{
    JS_ASSERT_OWNER(h->shard);
    struct hosted_source *s = h->source;
    const struct stream_config *c = stream_config(h->engine);
    if (s == NULL || s->engine == NULL)
        return true;
    if (!c->has_mirror || !c->mirror_direct)
        js_unsubscribe(&s->box, h->account, s->direct, 2);
    s->configured = h->shard->loop->now;
    return sourcing_update(s->engine, now);
}

void hosted_source_write(struct hosted_stream *h, struct codec_out *mirror, struct codec_out *sources)
{
    JS_ASSERT_OWNER(h->shard);
    struct hosted_source *s = h->source;
    struct codec_json_writer m = codec_json_writer_on(mirror), o = codec_json_writer_on(sources);
    if (s == NULL || s->engine == NULL)
        return;
    sourcing_mirror_write(s->engine, &m, js_shard_now(h->shard));
    sourcing_sources_write(s->engine, &o, js_shard_now(h->shard));
}

void hosted_source_find_problems(const struct hosted_stream *h, struct finding about,
                                 const struct finding_sink *sink)
{
    if (h->source != NULL && h->source->engine != NULL)
        sourcing_find_problems(h->source->engine, js_shard_now(h->shard), about, sink);
}

void hosted_source_leave(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    if (h->source != NULL && h->source->engine != NULL)
        sourcing_leave(h->source->engine);
}

void hosted_source_close(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    struct hosted_source *s = h->source;
    if (s == NULL)
        return;
    h->source = NULL;
    js_unsubscribe(&s->box, h->account, s->direct, 2);
    sourcing_free(s->engine);
    s->engine = NULL;
    free(s->subs);
    net_disarm(h->shard->loop, &s->timer);
    net_disarm(h->shard->loop, &s->poll);
    internal_sub_free(&s->box, NULL);
}
