/* Finds the problems of a shard's streams and consumers (view_problems.h). */
#include "jetstream/node/view_problems.h"

#include "base/prefetch.h"
#include "delivery/api_guard.h"
#include "jetstream/config/metadata.h"
#include "jetstream/consumer/problems.h"
#include "jetstream/node/consumers/consumer_replica.h"
#include "jetstream/node/hosted/hosted.h"
#include "jetstream/node/hosted/hosted_problems.h"
#include "jetstream/stream/jobs.h"
#include "jetstream/stream/loss.h"
#include "jetstream/stream/policy.h"
#include "jetstream/stream/service.h"
#include "jetstream/stream/tiering.h"
#include "jetstream/stream/unmatched.h"

#include <midge/quote.h>

/* The streams and consumers that one step checks. A stream's consumers are all checked in the same step. */
#define ITEMS_PER_STEP     256
#define PREFETCH_AHEAD     8 /* how many consumers a scan prefetches */
#define WITHHELD_REPORT_NS (60 * NS_PER_SECOND)
#define OVERDUE_REPORT_NS  (5 * NS_PER_SECOND)

/* Returns the reason why the stream is damaged, or cannot write, release messages or fire a schedule, or
 * NULL. */
static const char *stream_trouble(const struct hosted_stream *h, char text[JS_HEALTH_TEXT])
{
    char command[STREAM_LOSS_COMMAND_MAX];
    struct store_status st;
    store_status(stream_store(h->engine), &st);
    slice schedule = stream_unreadable_schedule(h->engine);
    if (st.failure != STORE_OK)
        snprintf(text, 128, "write error: %s", store_rc_text(st.failure));
    else if (stream_awaited_consumer(h->engine) != NULL)
        snprintf(text, 128, "has a consumer that cannot be read: %s", stream_awaited_consumer(h->engine));
    else if (schedule.len > 0)
        snprintf(text, 128, "has a schedule that cannot be read: %.*s", LOG_SLICE(schedule));
    else if (store_loss_of(stream_store(h->engine)).of_files)
        snprintf(text, JS_HEALTH_TEXT,
                 "is damaged: a block file is missing or truncated; to give its messages up, run: %s",
                 stream_loss_command(h->engine, command));
    else
        return NULL;
    return text;
}

/* Returns true for a stream that has only just been created, and may still lack its files or its first
 * leader. It is false after a restart, so that a rolling restart waits until this member has caught up. */
static bool is_newly_created_stream(const struct hosted_stream *h)
{
    const int64_t created = stream_created(h->engine);
    return created > h->shard->node->writer.run.now &&
           llabs(js_shard_wall(h->shard) - created) < JS_CREATION_NS;
}

/* Reports the problems of a stream's replica. Returns true if one of them fails the health probe. */
static bool check_replica(const struct hosted_stream *h, struct finding about,
                          const struct finding_sink *sink)
{
    char text[JS_HEALTH_TEXT];
    const char *why = replica_health_error(h->replica, text);
    const struct replica_damage damage = replica_damage_of(h->replica);
    bool has_leader = hosted_stream_leads(h) || atomic_load(&h->role.leader) != 0;
    /* A replica that only waits for room under a storage limit passes the probe. A restart would not help,
     * and the replica follows again while another member restarts. */
    bool is_excused = damage.awaits_limit || (is_newly_created_stream(h) && !damage.rests);
    bool fails = why != NULL && (!is_excused || damage.is_broken || damage.is_damaged);
    /* The replica has stopped after a failed write. */
    bool lacks_disk = damage.rests && !damage.awaits_limit;
    about.passes_probe = about.passes_probe || !fails;
    if (why != NULL)
        problem_report(sink,
                       (damage.is_broken && !damage.awaits_reset) || lacks_disk ? PROBLEM_STREAM_FAILED
                       : damage.is_damaged                                      ? PROBLEM_STREAM_DAMAGED
                       : has_leader                                             ? PROBLEM_STREAM_DEGRADED
                                                                                : PROBLEM_STREAM_NO_LEADER,
                       about, "%s", why);
    about.passes_probe = true;
    if (why == NULL && !has_leader)
        problem_report(sink, PROBLEM_STREAM_NO_LEADER, about, "no replica serves it");
    about.stamp = damage.lost;
    if (damage.lost > 0)
        problem_report(sink, PROBLEM_MESSAGES_LOST, about, "up to %llu messages",
                       (unsigned long long)damage.lost);
    return fails;
}

/* Reports the messages that damage has destroyed in a stream with one replica, which continues without
 * them. */
static void check_loss(const struct hosted_stream *h, struct finding about, const struct finding_sink *sink)
{
    const struct store_range span = store_loss_of(stream_store(h->engine)).span;
    about.passes_probe = true;
    about.stamp = span.first + span.last;
    if (span.first > 0)
        problem_report(sink, PROBLEM_MESSAGES_LOST, about, "between the sequences %llu and %llu",
                       (unsigned long long)span.first, (unsigned long long)span.last);
}

/* Reports why a stream does not serve. Returns true if that fails the health probe. A stream that a single
 * server is still opening passes, because that server accepts clients meanwhile, and the API loop reports the
 * streams of its start. */
static bool check_service(const struct hosted_stream *h, struct finding about,
                          const struct finding_sink *sink)
{
    char text[JS_HEALTH_TEXT];
    if (!hosted_stream_is_ready(h)) {
        about.passes_probe = h->shard->node->clustered == NULL || is_newly_created_stream(h);
        problem_report(sink, PROBLEM_STREAM_NOT_READY, about, "%s",
                       about.passes_probe ? "is being opened" : "stream not found");
        if (!about.passes_probe)
            return true;
        about.passes_probe = false;
    } else if (h->replica != NULL && check_replica(h, about, sink)) {
        return true;
    }
    const char *why = hosted_stream_is_open(h) ? stream_trouble(h, text) : NULL;
    if (why != NULL)
        problem_report(sink, PROBLEM_STREAM_FAILED, about, "%s", why);
    else if (h->replica == NULL && hosted_stream_is_open(h))
        check_loss(h, about, sink);
    return why != NULL;
}

/* Reports a stream with discard policy new that is near its limits, and returns true if it has. Other streams
 * make room themselves, and a sealed stream accepts no messages anyway. */
static bool check_fill(const struct hosted_stream *h, struct finding about, const struct finding_sink *sink)
{
    const struct stream_config *c = stream_config(h->engine);
    if (c->discard != STORE_DISCARD_NEW || c->sealed || !hosted_stream_leads(h))
        return false;
    const struct store_state st = hosted_store_state(h);
    if (problem_is_near_limit((double)st.msgs, (double)c->max_msgs))
        problem_report(sink, PROBLEM_STREAM_FULL, about, "it has %llu of %lld messages",
                       (unsigned long long)st.msgs, (long long)c->max_msgs);
    else if (problem_is_near_limit((double)st.bytes, (double)c->max_bytes))
        problem_report(sink, PROBLEM_STREAM_FULL, about, "it has %llu of %lld bytes",
                       (unsigned long long)st.bytes, (long long)c->max_bytes);
    else
        return false;
    return true;
}

static void check_publishes(const struct hosted_stream *h, struct finding about,
                            const struct finding_sink *sink)
{
    const struct stream_service service = stream_service(h->engine);
    bool is_full = check_fill(h, about, sink);
    about.stamp = service.size_refusals + atomic_load_explicit(&h->ingest.refused, memory_order_relaxed);
    if (!is_full && about.stamp > 0)
        problem_report(sink, PROBLEM_STREAM_REFUSING, about, "messages refused: %llu",
                       (unsigned long long)about.stamp);
    about.stamp = atomic_load_explicit(&h->ingest.dropped, memory_order_relaxed);
    if (about.stamp > 0)
        problem_report(sink, PROBLEM_MESSAGES_DROPPED, about, "messages dropped: %llu",
                       (unsigned long long)about.stamp);
    about.stamp = h->latency.late;
    if (h->latency.late > 0)
        problem_report(sink, PROBLEM_STREAM_SLOW, about, "a publish has waited %.1f seconds for %s",
                       (double)h->latency.waited / NS_PER_SECOND,
                       h->replica != NULL ? "a quorum of its replicas" : "its disk");
    about.stamp = service.progress;
    if (service.has_unconfirmed && hosted_stream_leads(h))
        problem_report(sink, PROBLEM_STREAM_STUCK, about, "it waits for %s",
                       h->replica != NULL ? "a quorum of its replicas" : "its disk");
    about.stamp = service.mqtt_refusals;
    if (service.mqtt_refusals > 0)
        problem_report(sink, PROBLEM_MQTT_REFUSED, about, "messages refused: %llu",
                       (unsigned long long)service.mqtt_refusals);
}

/* Returns true if consumer `i` cannot have a problem and its deliver subject cannot reach the API. A problem
 * scan then skips it, which avoids cache misses in the consumer's engine. */
static bool may_skip_consumer_in_scan(const struct hosted_stream *h, size_t i)
{
    const struct names *all = &h->consumers.hosted;
    const struct hosted_consumer *c = all->items[i].value;
    if (i + PREFETCH_AHEAD < all->count)
        prefetch(&((const struct hosted_consumer *)all->items[i + PREFETCH_AHEAD].value)->is_calm);
    /* This check runs only in the simulations. */
    assert(!h->shard->loop->env->one_thread || !c->is_calm || consumer_can_skip_problem_scan(c->engine));
    return c->is_calm &&
           (c->target_initial == 0 || api_guard_first_byte_rules_out_api(h->account, c->target_initial));
}

static void update_skip_problem_scan_flag(struct hosted_consumer *c)
{
    const slice target = consumer_config(c->engine)->deliver_subject;
    consumer_register_skip_scan_flag(c->engine, &c->is_calm);
    c->target_initial = target.len == 0 || api_guard_is_inbox(target) ? 0 : target.ptr[0];
    c->is_calm &= target.len == 0 || target.ptr[0] != 0;
}

/* Reports a republish destination or deliver subject that leads to the JetStream API. With wildcards, that
 * may hold for only some messages, so a recently withheld message counts too. */
static void check_targets(const struct hosted_stream *h, struct finding about,
                          const struct finding_sink *sink)
{
    const struct stream_config *config = stream_config(h->engine);
    struct delivery *d = h->shard->delivery;
    about.subject = config->republish.dest;
    if (config->has_republish && hosted_stream_leads(h) &&
        ((h->withheld_at != 0 && js_shard_now(h->shard) - h->withheld_at < WITHHELD_REPORT_NS) ||
         api_guard_reaches_api(d, h->account, about.subject)))
        problem_report(sink, PROBLEM_TARGET_IS_API, about, "it republishes to %.*s",
                       LOG_SLICE(about.subject));
    for (size_t i = 0; i < h->consumers.hosted.count; i++) {
        const struct hosted_consumer *c = h->consumers.hosted.items[i].value;
        if (may_skip_consumer_in_scan(h, i))
            continue;
        about.subject = consumer_config(c->engine)->deliver_subject;
        if (api_guard_reaches_api(d, h->account, about.subject))
            problem_report(sink, PROBLEM_TARGET_IS_API, about, "its consumer %.*s delivers to %.*s",
                           LOG_SLICE(consumer_name(c->engine)), LOG_SLICE(about.subject));
    }
}

static void append_unconsumed_subject(void *ctx, slice subject, uint64_t jobs)
{
    struct codec_out *detail = ctx;
    char count[32];
    snprintf(count, sizeof count, "%s%llu on ", detail->len > 0 ? ", " : "", (unsigned long long)jobs);
    codec_out_put(detail, slice_str(count));
    codec_quote(detail, slice_first(subject, 128));
}

static void report_unconsumed_messages(const struct hosted_stream *h, struct finding about,
                                       const struct finding_sink *sink)
{
    SCOPED_OUT unmatched = MUST_OUT;
    if (hosted_stream_leads(h) && hosted_stream_is_ready(h))
        stream_each_subject_without_consumer(h->engine, append_unconsumed_subject, &unmatched);
    if (unmatched.len > 0)
        problem_report(sink, PROBLEM_JOBS_UNMATCHED, about, "%.*s", LOG_SLICE(codec_out_slice(&unmatched)));
    const struct overdue_jobs jobs = stream_overdue_jobs(h->engine);
    if (jobs.count > 0 && js_shard_wall(h->shard) - jobs.since >= OVERDUE_REPORT_NS)
        problem_report(sink, PROBLEM_JOBS_OVERDUE, about, "%llu, of which the first is message %llu",
                       (unsigned long long)jobs.count, (unsigned long long)jobs.first);
}

/* A sink that passes on the findings which the metadata does not silence. */
struct silencer {
    struct finding_sink sink;
    const struct finding_sink *next;
    struct problem_set silenced;
};

static void pass_unless_silenced(void *ctx, const struct finding *f)
{
    const struct silencer *s = ctx;
    if (!s->silenced.has[f->problem])
        s->next->take(s->next->ctx, f);
}

/* Returns the sink for a stream or consumer with this metadata. It may lie in `room`. */
static const struct finding_sink *sink_for(const struct codec_json_map *metadata,
                                           const struct finding_sink *next, struct silencer *room)
{
    slice list = js_metadata_get(metadata, PROBLEM_SILENCE_KEY);
    if (list.len == 0)
        return next;
    *room = (struct silencer){{pass_unless_silenced, room}, next, problem_read_silenced(list, NULL)};
    return &room->sink;
}

struct consumer_search {
    struct finding about;
    const struct finding_sink *sink;
};

static void report_failed_consumer(void *ctx, slice name)
{
    struct consumer_search *s = ctx;
    s->about.consumer = name;
    problem_report(s->sink, PROBLEM_CONSUMER_OFFLINE, s->about, "it could not be recovered");
}

/* Reports the problems of the stream's consumers, and returns the number of consumers. If the stream fails
 * the health probe, its consumers pass it, so that the health check names only the stream. */
static size_t check_consumers(const struct hosted_stream *h, struct finding about, bool stream_fails,
                              const struct finding_sink *sink)
{
    char text[JS_HEALTH_TEXT];
    size_t count = h->consumers.hosted.count;
    int64_t now = js_shard_now(h->shard);
    const struct replica_damage damage =
        h->replica != NULL ? replica_damage_of(h->replica) : (struct replica_damage){0};
    bool is_stopped = (damage.is_broken || damage.rests) && !hosted_stream_leads(h);
    hosted_consumers_find_failed(h, report_failed_consumer, &(struct consumer_search){about, sink});
    for (size_t i = 0; i < h->consumers.hosted.count; i++) {
        struct hosted_consumer *c = h->consumers.hosted.items[i].value;
        if (!is_stopped && may_skip_consumer_in_scan(h, i))
            continue;
        update_skip_problem_scan_flag(c);
        about.consumer = h->consumers.hosted.items[i].name;
        struct silencer silencer,
            not_unread = {{pass_unless_silenced, &not_unread}, sink, {.has[PROBLEM_CONSUMER_UNREAD] = true}};
        /* Only a consumer with one replica stays on such a server. */
        bool is_stranded =
            is_stopped && consumer_config_replicas(consumer_config(c->engine), stream_config(h->engine)) == 1;
        if (is_stranded)
            problem_report(sink, PROBLEM_CONSUMER_OFFLINE, about,
                           "its server's replica of the stream gets no messages");
        consumer_find_problems(c->engine, now, about,
                               sink_for(&consumer_config(c->engine)->metadata,
                                        is_stranded ? &not_unread.sink : sink, &silencer));
    }
    for (const struct consumer_replica *r = h->consumers.replicas; r != NULL; r = r->next, count++) {
        if (r->state != CONSUMER_REPLICA_JOINED || consumer_replica_is_moving_ephemeral(r))
            continue;
        const char *why = consumer_replica_health_error(r, text);
        bool has_leader = !consumer_replica_is_follower(r) || js_group_is_led_elsewhere(r->member.group);
        /* A replica whose Raft log has failed cannot see whether there is a leader. It reports no missing
         * leader if the stream fails too, or if a healthy member can report it. */
        has_leader = has_leader ||
                     (js_group_state(r->member.group).role == RAFT_CLOSED &&
                      (stream_fails || js_group_has_sound_peer(r->member.node->cluster, r->member.group)));
        about.consumer = slice_str(r->name);
        about.passes_probe = stream_fails || why == NULL;
        /* A new consumer of the same name has its own time to elect a leader. */
        about.stamp = (uint64_t)r->created;
        if (why != NULL || !has_leader)
            problem_report(sink, has_leader ? PROBLEM_CONSUMER_DEGRADED : PROBLEM_CONSUMER_NO_LEADER, about,
                           "%s", why != NULL ? why : "no replica serves it");
    }
    return count;
}

/* Reports the problems of one stream and its consumers. Returns the number of streams and consumers that it
 * has checked. */
static size_t check_stream(struct hosted_stream *h, const struct finding_sink *sink)
{
    struct silencer silencer;
    struct finding about = {.account = h->account->name, .stream = slice_str(h->name)};
    /* The API loop reports a stream without an engine, unless the stream is closing. */
    if (h->engine == NULL)
        return 1;
    sink = sink_for(&stream_config(h->engine)->metadata, sink, &silencer);
    bool fails = check_service(h, about, sink);
    if (!hosted_stream_is_open(h))
        return 1;
    hosted_latency_begin(h);
    check_publishes(h, about, sink);
    check_targets(h, about, sink);
    report_unconsumed_messages(h, about, sink);
    hosted_source_find_problems(h, about, sink);
    mqtt_hooks.node.find_problems(h, sink);
    size_t consumers = check_consumers(h, about, fails, sink);
    const char *why = stream_tier_trouble(h->engine);
    about.is_predicate = true;
    if (why != NULL)
        problem_report(sink, PROBLEM_TIER_FAILING, about, "%s", why);
    return 1 + consumers;
}

bool js_find_stream_problems(struct js_view_walk *w, const struct finding_sink *sink)
{
    for (size_t items = 0; w->at != NULL && items < ITEMS_PER_STEP; w->at = w->at->next) {
        JS_ASSERT_OWNER(w->at->shard);
        items += check_stream(w->at, sink);
    }
    return w->at != NULL;
}
