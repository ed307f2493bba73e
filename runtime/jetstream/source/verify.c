/* Verifies that an origin still has the history that was copied from it, whenever an upstream attaches.
 *
 * An identity proves nothing: a restored stream has a new one, and a stream that lost its messages keeps the
 * old one. Two checks decide instead. Both use only consumers, so they work with a Go server, and through an
 * import that offers nothing else.
 *
 *   1. The *probe* is a consumer that starts just after the time of the last copied message and never
 *      delivers. If it starts at or below the position, the origin has newer messages there or ends earlier.
 *      The probe comes first, because a durable consumer cannot be moved below its configured start.
 *   2. The *reread*: the real consumer starts at the position, and its message is compared with the copy.
 *      An origin that has removed that message is judged by the probe alone.
 *
 * Until both have passed, nothing is stored and nothing is acknowledged. If one fails, a mirror stops. A
 * source resumes after the last common message if the probe shows one, and otherwise copies the origin from
 * its beginning, without the messages that it has from a former origin (former.c). */
#include "jetstream/source/source_private.h"

#include "base/duration.h"
#include "base/hash.h"
#include "jetstream/config/metadata.h"
#include "store/msg_ttl.h"
#include "store/source_table.h"

#include <inttypes.h>
#include <midge/headers.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>

/* The number of newest messages among which the last one from each source is sought. */
#define SEARCH_MAX  16384
#define SEARCH_STEP 1024

/* A copied message's timestamp may be earlier than its original's, and only the present offset between the
 * two clocks can be measured. An origin of the same identity therefore gets a margin. It is wider for a
 * replicated stream, whose last message another server may have stamped. Within the margin, only the reread
 * detects a changed history. */
#define CLOCK_MARGIN            (5 * NS_PER_SECOND)
#define CLOCK_MARGIN_REPLICATED (300 * NS_PER_SECOND)

/* Appended to the identity of a stopped mirror's origin. The mirror then needs a proof to go on, also after a
 * restart. */
#define STOPPED SLICE_LIT(" stopped")

/* ---- what is known about the message at the position ---- */

static uint64_t digest_of(slice subject, slice data)
{
    return hash_bytes(data, hash_bytes(subject, 0));
}

struct origin_times upstream_times_with(const struct upstream *in, int64_t ts)
{
    int64_t latest = in->last.seq > 0 && in->last.by_origin_clock ? in->last.latest : STORE_TIME_NONE;
    return (struct origin_times){ts, ts > latest || ts == STORE_TIME_NONE ? ts : latest};
}

void upstream_advance(struct upstream *in, uint64_t seq, int64_t ts, bool exact)
{
    int64_t copied = in->last.seq > 0 && in->last.copied > ts ? in->last.copied : ts;
    in->seq = seq;
    in->last = (struct last_copied){.seq = seq,
                                    .ts = exact ? ts : STORE_TIME_NONE,
                                    .latest = upstream_times_with(in, ts).latest,
                                    .copied = copied,
                                    .by_origin_clock = true};
}

static bool is_filtered(const struct stream_source *c)
{
    return (c->filter_subject.len > 0 && !slice_eq_str(c->filter_subject, ">")) ||
           c->subject_transforms.count > 0;
}

int64_t upstream_time_to_record(const struct upstream *in, int64_t ts, int64_t now)
{
    int64_t latest = in->last.seq > 0 && in->last.copied > ts ? in->last.copied : ts;
    return latest > stream_wall(in->all->options.stream, now) + CLOCK_MARGIN ? latest : STORE_TIME_NONE;
}

/* Logs the first gap of an upstream that is `unawaited`, and returns whether it did. With a filter, only a
 * gap before the consumer's start shows that messages are gone. */
static bool note_drop(struct upstream *in, uint64_t seq)
{
    const struct sourcing *s = in->all;
    const struct stream_source *o = in->config;
    uint64_t from = in->seq < upstream_start_seq(in) ? upstream_start_seq(in) : in->seq + 1;
    if (!in->unawaited || seq <= from || (in->seq == 0 && o->has_opt_start_time) ||
        (is_filtered(o) && in->state == UPSTREAM_RUNNING))
        return false;
    in->unawaited = false;
    source_log(s, 2,
               "JetStream stream '%.*s > %.*s' misses %ssequences %" PRIu64 " to %" PRIu64
               " of its %s '%.*s'. The origin dropped them before this stream attached, after it was created "
               "again or its retention changed",
               (int)s->account.len, (const char *)s->account.ptr, (int)s->config->name.len,
               (const char *)s->config->name.ptr, is_filtered(o) ? "any matches among " : "", from, seq - 1,
               upstream_is_mirror(in) ? "mirror" : "source", (int)o->name.len, (const char *)o->name.ptr);
    return true;
}

/* Only the gaps of an unfiltered source are counted: a mirror shows a gap in its own sequences, and with a
 * filter gaps are expected. A line is logged only when the total passes a power of two, because overwritten
 * keys make many gaps. */
void upstream_note_gap(struct upstream *in, uint64_t seq)
{
    const struct sourcing *s = in->all;
    uint64_t before = in->missed;
    if (note_drop(in, seq) || upstream_is_mirror(in) || in->seq == 0 || is_filtered(in->config))
        return;
    in->missed += seq - in->seq - 1;
    if ((in->missed ^ before) > before)
        source_log(s, 2,
                   "JetStream stream '%.*s > %.*s' source '%.*s' skipped sequences %" PRIu64 " to %" PRIu64
                   ", which the origin no longer has (%" PRIu64 " in all)",
                   (int)s->account.len, (const char *)s->account.ptr, (int)s->config->name.len,
                   (const char *)s->config->name.ptr, (int)in->config->name.len,
                   (const char *)in->config->name.ptr, in->seq + 1, seq - 1, in->missed);
}

/* Fills in `last` of a mirror from its store, which has the origin's timestamps, and returns the result of
 * loading the message. If the last sequence was skipped because of a filter, the origin's message there may
 * be newer than all stored ones. */
static enum store_rc load_last_mirrored(struct upstream *in, int64_t now)
{
    struct stream *stream = in->all->options.stream;
    struct store_state st;
    struct store_msg m;
    store_state(stream_store(stream), &st);
    enum store_rc rc = store_load(stream_store(stream), in->seq, &m);
    /* A mirror that has only skipped has no time of its origin. What it has skipped is older than now. */
    bool has_skipped = is_filtered(in->config) || st.last_ts == STORE_TIME_NONE;
    in->last = (struct last_copied){
        .seq = in->seq, .ts = STORE_TIME_NONE, .latest = has_skipped ? stream_wall(stream, now) : st.last_ts};
    if (rc == STORE_OK)
        upstream_advance(in, in->seq, m.ts, true);
    return rc;
}

static bool is_number(slice text, uint64_t value)
{
    char digits[24];
    return slice_eq(text, slice_make(digits, (size_t)snprintf(digits, sizeof digits, "%" PRIu64, value)));
}

static bool is_sought(const struct upstream *in)
{
    return in != NULL && !in->placed && in->seq > 0 && in->last.seq != in->seq;
}

/* Notes the message if it is the last copy from a source that is being placed. */
static void note_if_sought_message(struct sourcing *s, const struct store_msg *m)
{
    struct source_header h;
    if (!source_header_read(msg_header(m->hdr, SLICE_LIT("Nats-Stream-Source")), &h))
        return;
    s->text.len = 0;
    source_header_name(&h, &s->text);
    struct upstream *in = names_get(&s->by_name, codec_out_slice(&s->text));
    if (!is_sought(in) || h.seq != in->seq)
        return;
    int64_t recorded = source_parse_number(msg_header(m->hdr, SLICE_LIT(SOURCE_TIME_HEADER)));
    in->last = (struct last_copied){.seq = in->seq,
                                    .ts = STORE_TIME_NONE,
                                    .latest = recorded > m->ts ? recorded : m->ts,
                                    .copied = recorded,
                                    .by_origin_clock = recorded > m->ts,
                                    .has_digest = h.subject.len > 0 && !s->config->allow_msg_counter,
                                    .digest = digest_of(h.subject, m->data)};
    s->search.sought--;
}

void source_search_begin(struct sourcing *s)
{
    struct store_state st;
    store_state(stream_store(s->options.stream), &st);
    s->search = (struct copy_search){
        .at = st.last, .left = SEARCH_MAX, .latest = stream_last_time(s->options.stream), .begun = true};
    for (size_t i = 0; i < s->count; i++)
        s->search.sought += is_sought(s->slots[i]);
}

enum store_rc source_search_step(struct sourcing *s, int64_t now)
{
    struct copy_search *q = &s->search;
    struct upstream *mirror = names_get(&s->by_name, SLICE_EMPTY);
    struct store_msg m;
    if (is_sought(mirror) && load_last_mirrored(mirror, now) == STORE_AGAIN) {
        mirror->last.seq = 0;
        return STORE_AGAIN;
    }
    for (unsigned n = 0; mirror == NULL && q->sought > 0 && q->left > 0 && q->at > 0; n++, q->left--) {
        enum store_rc rc = n == SEARCH_STEP
                               ? STORE_MORE
                               : store_prev(stream_store(s->options.stream), STORE_ALL, q->at, &m, NULL);
        if (rc == STORE_MORE || rc == STORE_AGAIN)
            return rc;
        if (rc != STORE_OK)
            break;
        q->gap |= m.seq != q->at;
        q->latest = q->gap ? q->latest : m.ts;
        q->at = m.seq - 1;
        note_if_sought_message(s, &m);
    }
    for (size_t i = 0; i < s->count; i++) {
        struct upstream *in = s->slots[i];
        if (is_sought(in))
            in->last = (struct last_copied){.seq = in->seq, .ts = STORE_TIME_NONE, .latest = q->latest};
    }
    return STORE_OK;
}

/* ---- the verdict ---- */

bool upstream_is_resumed(const struct upstream *in)
{
    return upstream_is_mirror(in) && in->seq > 0 &&
           is_number(js_metadata_get(&in->all->config->metadata, MIRROR_RESUME_KEY), in->seq);
}

/* A mirror before its opt_start_seq has copied nothing that another origin could contradict. */
bool upstream_takes_any_origin(const struct upstream *in)
{
    return upstream_is_resumed(in) || (upstream_is_mirror(in) && in->seq < in->config->opt_start_seq);
}

bool source_mirrors_all(const struct stream_config *c)
{
    return !is_filtered(&c->mirror) && c->mirror.opt_start_seq <= 1 && !c->mirror.has_opt_start_time &&
           c->retention == RETENTION_LIMITS && js_metadata_get(&c->metadata, MIRROR_RESUME_KEY).len == 0;
}

static bool can_spend_start(const struct upstream *in)
{
    return !upstream_is_mirror(in) && !in->config->has_consumer && upstream_start_seq(in) > 1;
}

void verify_begin(struct upstream *in, int64_t now)
{
    if (upstream_is_mirror(in) && in->seq > 0 && in->last.seq != in->seq)
        (void)load_last_mirrored(in, now); /* If the message cannot be loaded, the probe alone decides. */
    bool known = in->seq > 0 && in->seq >= upstream_start_seq(in) && in->last.seq == in->seq &&
                 in->last.latest != STORE_TIME_NONE && !upstream_is_resumed(in);
    in->check = (struct origin_check){.step = !known                     ? CHECK_DONE
                                              : in->config->has_consumer ? CHECK_REREAD
                                                                         : CHECK_PROBE};
    in->offered.len = 0;
    /* A mirror with a position does not send the identity: the origin's refusal would stop it, and only a
     * consumer's info shows a restored origin. */
    if (!known && !upstream_takes_any_origin(in) && !can_spend_start(in) &&
        !(upstream_is_mirror(in) && in->seq > 0))
        codec_out_put(&in->offered, codec_out_slice(&in->identity));
}

bool verify_note_clock(struct upstream *in, int64_t origin_now)
{
    if (in->last.by_origin_clock || origin_now == STORE_TIME_NONE)
        return false;
    int64_t asked = stream_wall(in->all->options.stream, in->requested_at), later;
    in->last.by_origin_clock = true;
    int64_t ahead = origin_now > asked ? origin_now - asked : 0;
    int64_t margin = upstream_has_other_identity(in)     ? 0
                     : in->all->config->num_replicas > 1 ? CLOCK_MARGIN_REPLICATED
                                                         : CLOCK_MARGIN;
    if (ckd_add(&later, in->last.latest, ahead) || ckd_add(&later, later, margin) || later == in->last.latest)
        return false;
    in->last.latest = later;
    return true;
}

static slice known_identity(const struct upstream *in)
{
    slice rest = codec_out_slice(&in->identity);
    return source_take_word(&rest);
}

bool upstream_has_stopped(const struct upstream *in)
{
    return known_identity(in).len < in->identity.len;
}

bool sourcing_has_stopped(const struct stream *stream)
{
    const struct fact *origin =
        stream_config(stream)->has_mirror ? facts_get(stream_facts(stream), FACT_ORIGIN, SLICE_EMPTY) : NULL;
    return origin != NULL && memchr(slice_ptr(origin->value), ' ', origin->value.len) != NULL;
}

void verify_ancestry(struct upstream *in, slice ancestors, slice runs, slice marks)
{
    in->check.from_backup = ancestors.len > 0;
    in->check.restored = in->check.restored_runs = (struct copied_range){0};
    while (ancestors.len > 0) {
        slice identity = source_take_word(&ancestors), last = source_take_word(&ancestors);
        in->check.descends |=
            slice_eq(identity, known_identity(in)) && source_parse_number(last) >= (int64_t)in->seq;
        if (slice_eq(identity, known_identity(in)) && source_parse_number(last) > 0)
            in->check.shared = (uint64_t)source_parse_number(last);
        if (source_parse_number(last) > 0)
            former_origin_load_copied_ranges(in, identity, (uint64_t)source_parse_number(last), runs, marks);
    }
}

static void stop_mirror(struct upstream *in, const char *why, int64_t now)
{
    const struct sourcing *s = in->all;
    bool news = in->error.error != JS_ERR_CONSUMER_STREAM_IDENTITY_MISMATCH;
    js_fail_two(&in->error, JS_ERR_CONSUMER_STREAM_IDENTITY_MISMATCH, codec_out_slice(&in->offered),
                SLICE_EMPTY);
    if (news)
        source_log(
            s, 2,
            "JetStream stream '%.*s > %.*s' cannot create a consumer for its mirror '%.*s': %s. The "
            "origin %s. The mirror keeps its messages and stops until the origin is restored, or until "
            "an update sets its metadata " MIRROR_RESUME_KEY "=%" PRIu64,
            (int)s->account.len, (const char *)s->account.ptr, (int)s->config->name.len,
            (const char *)s->config->name.ptr, (int)in->config->name.len, (const char *)in->config->name.ptr,
            in->error.text, why, in->seq);
    if (in->check.made_durable) /* The foreign origin would keep every message for the durable consumer. */
        upstream_remove_consumer(in, s->config);
    in->identity.len = known_identity(in).len;
    codec_out_put(&in->identity, STOPPED);
    in->unrecorded = true;
    if (news) /* Probe again soon: STOPPED_KEY tells the origin to stop keeping messages for this mirror. */
        in->fails = 0;
    upstream_retry(in, true, now);
}

void upstream_diverged(struct upstream *in, const char *why, int64_t now)
{
    const struct sourcing *s = in->all;
    if (upstream_is_mirror(in) && in->seq > 0) {
        stop_mirror(in, why, now);
        return;
    }
    source_log(s, 2,
               "JetStream %s stream \"%.*s\" for stream '%.*s > %.*s' was recreated, resetting source state: "
               "the origin %s (sequence %" PRIu64 "), so it is copied from its beginning",
               upstream_is_mirror(in) ? "mirror" : "source", (int)in->config->name.len,
               (const char *)in->config->name.ptr, (int)s->account.len, (const char *)s->account.ptr,
               (int)s->config->name.len, (const char *)s->config->name.ptr, why, in->seq);
    former_origin_record_copied_range(in, known_identity(in));
    /* A restored origin has the old sequences, which opt_start_seq is meant to leave out. */
    in->start_is_spent |= can_spend_start(in) && upstream_has_other_identity(in) && !in->check.from_backup;
    in->seq = in->last.seq = in->delivery = 0;
    in->identity.len = 0;
    in->recreated = true;
    in->fails = 0;
    in->requested_at = STORE_TIME_NONE; /* the next request is a different one, so it need not wait */
    upstream_retry(in, false, now);
}

void upstream_accept_origin(struct upstream *in)
{
    if (!slice_eq(codec_out_slice(&in->offered), known_identity(in))) {
        former_origin_record_copied_range(in, known_identity(in));
        /* The heartbeats stopped because the earlier origin ended, and not because the link is slow. */
        in->allowed_pause = 0;
    }
    in->check.step = CHECK_DONE;
    in->unrecorded = true;
    in->identity.len = 0;
    codec_out_put(&in->identity, codec_out_slice(&in->offered));
    in->error.error = JS_OK;
    in->fails = 0;
}

bool upstream_has_other_identity(const struct upstream *in)
{
    return !in->check.descends && in->offered.len > 0 && in->identity.len > 0 &&
           !slice_eq(codec_out_slice(&in->offered), codec_out_slice(&in->identity));
}

/* Returns STORE_OK if a mirror's own message at or after `seq` is newer than the probe's time. The origin's
 * clock has then gone backward, and its timestamps do not show where the copied history ends. */
static enum store_rc find_newer_copy(const struct upstream *in, uint64_t seq)
{
    struct store_msg m;
    if (!upstream_is_mirror(in) || in->last.ts == STORE_TIME_NONE)
        return STORE_NOT_FOUND;
    enum store_rc rc = store_next(stream_store(in->all->options.stream), STORE_ALL, seq, &m, NULL);
    return rc == STORE_OK && m.ts <= in->last.latest ? STORE_NOT_FOUND : rc;
}

/* Returns the last sequence that a rolled-back origin shares with the copied messages, or 0. The origin's
 * messages up to `start` are no newer than the last copied one. That proves nothing if the origin's clock has
 * gone back, as after a boot from an image without a battery clock. So the function relies on timestamps only
 * if comparing the origin's old and new lists of server runs has given no result. */
static uint64_t last_common_seq(const struct upstream *in, uint64_t start, int64_t earliest)
{
    if (in->check.shared > 0)
        return start < in->check.shared ? start : in->check.shared;
    if (in->check.runs != RUNS_UNKNOWN)
        return in->check.runs == RUNS_FOREIGN ? 0 : start;
    bool same = in->offered.len > 0 && slice_eq(codec_out_slice(&in->offered), known_identity(in));
    return same && in->last.ts != STORE_TIME_NONE && earliest > in->last.latest ? start : 0;
}

static void resume_after(struct upstream *in, uint64_t seq)
{
    const struct sourcing *s = in->all;
    source_log(s, 2,
               "JetStream stream '%.*s > %.*s' resumes its source '%.*s' after sequence %" PRIu64
               " instead of %" PRIu64 ", because the origin was rolled back or restored from an older backup",
               (int)s->account.len, (const char *)s->account.ptr, (int)s->config->name.len,
               (const char *)s->config->name.ptr, (int)in->config->name.len,
               (const char *)in->config->name.ptr, seq, in->seq);
    former_origin_record_copied_range(in, known_identity(in));
    upstream_accept_origin(in);
    upstream_advance(in, seq, in->last.latest, false);
    in->recreated = true;
}

bool verify_probe(struct upstream *in, uint64_t start, int64_t earliest, int64_t now)
{
    enum store_rc newer = start < in->seq ? find_newer_copy(in, start + 1) : STORE_NOT_FOUND;
    if (newer == STORE_OK) /* The next probe shows only whether the origin ends earlier. */
        in->last.latest = INT64_MAX;
    if (newer == STORE_OK || newer == STORE_AGAIN)
        return true;
    if (in->check.runs == RUNS_SHARED && in->check.common < start)
        start = in->check.common;
    uint64_t common = upstream_is_mirror(in) ? 0 : last_common_seq(in, start, earliest);
    if (start < in->seq && common > 0 && common + 1 >= upstream_start_seq(in)) {
        resume_after(in, common);
        return true;
    }
    if (start < in->seq) {
        in->start_is_spent |= start == 0 && can_spend_start(in); /* opt_start_seq meant the old origin. */
        upstream_diverged(in, "ends before the last copied message, or has newer messages in its place", now);
        return false;
    }
    /* No message could prove that this is the known origin, and the consumer for a reread would stay on it
     * and retain its messages. */
    if (upstream_has_stopped(in) && in->last.ts == STORE_TIME_NONE && upstream_has_other_identity(in))
        return verify_without_message(in, now);
    in->check = (struct origin_check){.step = CHECK_REREAD, .probed = true, .adjoins = start == in->seq};
    return true;
}

/* Returns true if a source's origin was restored from another stream's backup. Its old messages pass the
 * probe, although some below the position may never have been copied. */
static bool is_other_backup(const struct upstream *in)
{
    const struct origin_check *k = &in->check;
    return !upstream_is_mirror(in) && upstream_has_other_identity(in) && k->from_backup && k->shared == 0 &&
           k->restored.seq < in->seq;
}

/* Returns true for a mirror of a whole origin that has only skipped to that origin's first sequence. */
static bool has_no_history(const struct upstream *in)
{
    struct store_state st;
    store_state(stream_store(in->all->options.stream), &st);
    return st.msgs == 0 && st.last_ts == STORE_TIME_NONE && !is_filtered(in->config);
}

/* Apart from is_other_backup, a source loses nothing by continuing, but a mirror would join two histories. A
 * mirror therefore accepts a stream of another identity only if that continues at exactly the mirror's next
 * sequence, or if the mirror has never had a message. */
bool verify_without_message(struct upstream *in, int64_t now)
{
    const struct origin_check *k = &in->check;
    /* For a stopped mirror the next sequence proves nothing, because any origin reaches it eventually. */
    bool stopped = upstream_has_stopped(in);
    bool proven = k->probed && (!upstream_is_mirror(in) || ((k->adjoins || has_no_history(in)) && !stopped));
    if (is_other_backup(in) || (!proven && upstream_has_other_identity(in))) {
        upstream_diverged(in, "is another stream, and lacks the last copied message", now);
        return false;
    }
    upstream_accept_origin(in);
    return true;
}

bool verify_message(struct upstream *in, const struct codec_ack_reply *r, const struct sourcing_msg *m,
                    int64_t now)
{
    const struct last_copied *last = &in->last;
    bool at_position = r->stream_seq == in->seq;
    bool comparable = last->ts != STORE_TIME_NONE || (!upstream_has_stopped(in) && !is_other_backup(in));
    if (r->stream_seq > in->seq || (at_position && !comparable))
        return verify_without_message(in, now);
    if (r->timestamp > last->latest ||
        (at_position && last->ts != STORE_TIME_NONE && r->timestamp != last->ts) ||
        (at_position && last->has_digest && digest_of(m->subject, m->data) != last->digest)) {
        upstream_diverged(in, "has other messages than those that were copied", now);
        return false;
    }
    if (at_position) {
        in->last.by_origin_clock &= last->latest != INT64_MAX; /* A later probe goes by the time again. */
        upstream_advance(in, in->seq, r->timestamp, true);
        upstream_accept_origin(in);
    }
    return true;
}

bool verify_idle(struct upstream *in, int64_t now)
{
    if (in->check.probed)
        return verify_without_message(in, now);
    if (in->delivery > 0)
        upstream_diverged(in, "ends before the last copied message", now);
    return in->delivery == 0;
}
