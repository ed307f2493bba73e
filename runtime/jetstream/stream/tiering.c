#include "jetstream/stream/stream_private.h"

#include "jetstream/config/tier_settings.h"
#include "net/loop.h"
#include "tier/members.h"
#include "tier/tier.h"

/* ---- what the tier calls ---- */

static void wake(void *ctx)
{
    struct stream *s = ctx;
    if (!s->ended)
        stream_wake(s, STREAM_NOW);
}

static bool propose(void *ctx, slice record)
{
    const struct stream_log *log = &((struct stream *)ctx)->options.log;
    return log->propose_tier != NULL && log->propose_tier(log->ctx, record);
}

static void put_config(void *ctx, struct byte_buf *to)
{
    SCOPED_OUT out = js_out();
    struct codec_json_writer w = codec_json_writer_on(&out);
    stream_config_write(&w, &((struct stream *)ctx)->config);
    to->failed |= !codec_out_ok(&out);
    buf_slice(to, codec_out_slice(&out));
}

/* Writes the facts for a recovery from the tier. The recovered stream is like one that was restored from a
 * backup up to `last`. The position of a source that has advanced since is left out, and is searched for in
 * the messages. */
static void put_facts(void *ctx, uint64_t last, struct byte_buf *out)
{
    const struct stream *s = ctx;
    char identity[8];
    uint8_t room[UV_MAX_BYTES];
    for (const struct fact *f = NULL; (f = facts_next(&s->facts, f)) != NULL;) {
        if (f->kind == FACT_POSITION && f->as_of <= last)
            fact_write(out, f);
        else if (f->kind == FACT_ANCESTOR)
            fact_write(out, &(struct fact){f->kind, f->name,
                                           slice_make(room, put_uv(room, min_u64(last, fact_number(f)))), 0});
    }
    js_time_identity(s->options.created, identity);
    fact_write(out, &(struct fact){FACT_ANCESTOR, slice_make(identity, sizeof identity),
                                   slice_make(room, put_uv(room, last)), 0});
}

static bool take_facts(void *ctx, slice facts)
{
    struct stream *s = ctx;
    for (struct byte_reader r = byte_reader_of(facts); reader_left(&r) > 0;) {
        const struct fact f = fact_read(&r);
        if (!r.bad && (f.kind == FACT_POSITION || f.kind == FACT_ANCESTOR) &&
            facts_get(&s->facts, f.kind, f.name) == NULL && !history_set(s, &f))
            return false;
    }
    return stream_knows_positions(s) || positions_mark_unsearched(s);
}

/* ---- opening ---- */

static struct tier_settings settings_of(const struct stream *s)
{
    struct tier_settings settings;
    struct js_failure ignored;
    (void)tier_settings_read(&s->config, &settings, &ignored);
    return settings;
}

static struct tier_host host_of(const struct stream *s)
{
    return (struct tier_host){s->tiering.service, s->tiering.loop, s->tiering.dir};
}

static enum store_rc open_tier_over_store(struct stream *s, struct store **store)
{
    const struct tier_options o = {.host = host_of(s),
                                   .local = *store,
                                   .account = codec_out_slice(&s->account),
                                   .stream = s->config.name,
                                   .created = s->options.created,
                                   .settings = settings_of(s),
                                   .limits = s->policy.in_store,
                                   .replicated = is_replicated(s),
                                   .hooks = stream_own_hooks(s),
                                   .wake = wake,
                                   .propose = propose,
                                   .put_config = put_config,
                                   .put_facts = put_facts,
                                   .take_facts = take_facts};
    enum store_rc rc = tier_open(&o, &s->tier);
    if (rc == STORE_OK)
        *store = tier_store(s->tier);
    return rc;
}

enum store_rc stream_tier_open(struct stream *s, struct tier_service *service, struct net_loop *loop,
                               const char *dir, struct store **store)
{
    if ((*store)->kind != STORE_FILE)
        return STORE_OK;
    s->tiering = (struct stream_tiering){.service = service, .loop = loop->el, .dir = dir};
    const struct tier_host host = host_of(s);
    enum store_rc rc =
        stream_wants_tier(&s->config) || tier_is_stored(&host) ? open_tier_over_store(s, store) : STORE_OK;
    if (rc != STORE_OK)
        (void)store_close(*store, stream_wall(s, loop->now));
    return rc;
}

/* Gives an open stream its tier, unless it has one. */
static enum store_rc attach(struct stream *s)
{
    enum store_rc rc = s->tier != NULL              ? STORE_OK
                       : s->tiering.service == NULL ? STORE_NOT_SUPPORTED
                                                    : open_tier_over_store(s, &s->store);
    s->view.store = s->store;
    return rc;
}

enum store_rc tiering_prepare_update(struct stream *s, const struct stream_config *next)
{
    return stream_wants_tier(next) ? attach(s) : STORE_OK;
}

void tiering_updated(struct stream *s)
{
    if (s->tier == NULL)
        return;
    const struct tier_settings settings = settings_of(s);
    tier_configure(s->tier, &settings);
}

struct tier *stream_tier(const struct stream *s)
{
    return s != NULL ? s->tier : NULL;
}

/* ---- turns ---- */

int64_t tiering_turn(struct stream *s, int64_t now)
{
    if (!s->ready)
        return STORE_TIME_NONE;
    const struct tier_view view = {.now = now,
                                   .wall = stream_wall(s, now),
                                   .replicated = is_replicated(s),
                                   .leads = s->leads,
                                   .busy = s->purges != NULL || s->policy.change.running || s->rewound,
                                   .outdated = s->policy.uninformed,
                                   .trusts_wall = s->leads && stream_may_expire(s),
                                   .visible = stream_visible(s)};
    int64_t due = tier_turn(s->tier, &view);
    bool local = tier_limits_are_local(s->tier);
    if (local && s->tiering.had_limits)
        s->expire_at = view.wall;
    s->tiering.had_limits = !local;
    return due == INT64_MAX ? STORE_TIME_NONE : due;
}

void stream_tier_upload_now(struct stream *s)
{
    tier_upload_now(stream_tier(s));
}

void stream_tier_wake_if_disk_full(struct stream *s)
{
    tier_wake_if_disk_full(stream_tier(s));
}

/* ---- messages ---- */

/* Refuses a message while the tier has newer messages than this store. The operator would otherwise have to
 * give up either this message or the newer ones in the tier. */
enum verdict refuse_if_store_is_behind_tier(struct incoming *d)
{
    enum store_rc rc = d->s->tier != NULL ? tier_check_may_publish(d->s->tier) : STORE_OK;
    if (rc == STORE_AGAIN)
        return VERDICT_LATER;
    return rc == STORE_OK ? VERDICT_PASS
                          : refuse_text(d, JS_ERR_STREAM_STORE_FAILED, "the stream " TIER_OUTDATED_TEXT);
}

void tiering_on_local_store_changed(struct stream *s, int64_t msgs, int64_t bytes, uint64_t seq,
                                    slice subject)
{
    tier_local_changed(s->tier, msgs, bytes, seq, subject);
}

void tiering_on_local_store_progress(struct stream *s, enum store_rc rc)
{
    tier_local_progress(s->tier, rc);
}

enum store_rc tiering_roll_back(struct stream *s)
{
    return s->tier != NULL ? tier_roll_back(s->tier) : STORE_OK;
}

enum store_rc tiering_last_seq_of_subject(struct stream *s, slice subject, bool may_wait, uint64_t *last)
{
    return tier_last_of(s->tier, subject, may_wait, last);
}

bool tiering_has_saved_rollup(const struct stream *s, uint64_t seq)
{
    return tier_has_saved_rollup(s->tier, seq);
}

bool tiering_is_recovering(const struct stream *s)
{
    return tier_store_is_recovering(s->store);
}

bool tiering_is_recovery_unfinished(const struct stream *s)
{
    return tier_is_borrowed(s->tier);
}

/* ---- requests ---- */

bool stream_tier_can_download(const struct stream *s)
{
    return stream_tier(s) != NULL && !tier_is_stalled(s->tier);
}

enum store_rc tiering_result(const struct stream *s, enum store_rc rc)
{
    return rc == STORE_AGAIN && s->tier != NULL && tier_is_stalled(s->tier) ? STORE_UNAVAILABLE : rc;
}

static bool handle_prepare_result(struct stream *s, enum store_rc rc, enum js_error error,
                                  stream_done_fn again, void *ctx)
{
    struct js_failure why = {0};
    rc = tiering_result(s, rc);
    if (rc == STORE_AGAIN) {
        stream_when_ready(s, again, ctx);
    } else if (rc != STORE_OK) {
        js_fail_text(&why, error, "%s", store_rc_text(rc));
        again(ctx, &why, 0);
    }
    return rc == STORE_OK;
}

bool stream_prepare_purge(struct stream *s, slice filter, uint64_t *below, uint64_t *keep,
                          stream_done_fn again, void *ctx)
{
    return s->tier == NULL || handle_prepare_result(s, tier_prepare_purge(s->tier, filter, below, keep),
                                                    JS_ERR_STREAM_PURGE_FAILED, again, ctx);
}

bool stream_await_exact_counts(struct stream *s, stream_done_fn again, void *ctx)
{
    if (s->tier == NULL || !tier_is_recounting_messages(s->tier))
        return true;
    stream_when_ready(s, again, ctx);
    return false;
}

bool stream_prepare_remove(struct stream *s, uint64_t seq, stream_done_fn again, void *ctx)
{
    return s->tier == NULL || handle_prepare_result(s, tier_prepare_remove(s->tier, seq),
                                                    JS_ERR_STREAM_MSG_DELETE_FAILED, again, ctx);
}

/* ---- replicas ---- */

void tiering_step_down(struct stream *s)
{
    if (s->tier != NULL)
        tier_step_down(s->tier);
}

void stream_tier_set_members(struct stream *s, const uint64_t *ids, size_t count)
{
    tier_set_members(stream_tier(s), ids, count);
}

enum store_rc stream_tier_apply(struct stream *s, slice record)
{
    enum store_rc rc = attach(s);
    return rc == STORE_OK ? tier_apply(s->tier, record) : rc;
}

enum store_rc stream_tier_install(struct stream *s, slice manifest, uint64_t first)
{
    if (manifest.len == 0) /* The snapshot is older than the tier, if there is one. */
        return STORE_OK;
    enum store_rc rc = attach(s);
    return rc == STORE_OK ? tier_install(s->tier, manifest, first) : rc;
}

void stream_tier_encode(const struct stream *s, struct byte_buf *out)
{
    if (s->tier != NULL)
        tier_encode(s->tier, out);
}

void stream_tier_hold_reads(struct stream *s, bool hold)
{
    if (s->tier != NULL)
        tier_hold_reads(s->tier, hold);
}

uint64_t stream_tier_first_local(const struct stream *s)
{
    return s->tier != NULL ? tier_first_local(s->tier) : 1;
}

/* ---- monitoring ---- */

uint64_t tiering_subjects_not_in_store_state(const struct stream *s)
{
    return s->tier != NULL ? tier_folded_subjects(s->tier) : 0;
}

const char *stream_tier_trouble(const struct stream *s)
{
    struct tier_status st = {0};
    if (s->tier != NULL)
        tier_status(s->tier, &st);
    return st.error;
}

void tiering_write(struct stream *s, struct codec_json_writer *w)
{
    struct tier_status st;
    if (s->tier == NULL)
        return;
    tier_status(s->tier, &st);
    if (strcmp(st.state, "off") == 0 && st.garbage == 0)
        return;
    codec_json_key(w, SLICE_LIT("midge_tier"));
    codec_json_object(w);
    codec_json_put_string(w, "state", slice_str(st.state));
    codec_json_put_string(w, "prefix", slice_str(st.prefix));
    codec_json_put_uint(w, "local_bytes", st.local_bytes);
    codec_json_put_uint(w, "remote_bytes", st.remote_bytes);
    codec_json_put_uint(w, "remote_messages", st.remote_msgs);
    codec_json_put_uint(w, "uploaded_seq", st.uploaded);
    codec_json_put_uint(w, "pending_bytes", st.pending_bytes);
    codec_json_put_bool(w, "checkpointed", st.checkpointed);
    codec_json_put_int(w, "upload_lag", st.lag);
    codec_json_put_uint(w, "segments", st.segments);
    codec_json_put_uint(w, "object_bytes", st.object_bytes);
    codec_json_put_uint(w, "manifest_bytes", st.manifest_bytes);
    codec_json_put_uint(w, "cache_hits", st.cache_hits);
    codec_json_put_uint(w, "cache_misses", st.cache_misses);
    codec_json_put_uint(w, "errors", st.errors);
    codec_json_put_uint(w, "retained_objects", st.retained);
    codec_json_put_uint(w, "version", st.version);
    codec_json_put_uint(w, "recoveries", st.recoveries);
    if (st.read_only)
        codec_json_put_bool(w, "read_only", true);
    if (st.is_estimate)
        codec_json_put_bool(w, "counts_estimated", true);
    if (st.borrowed)
        codec_json_put_bool(w, "borrowed", true);
    if (st.error != NULL)
        codec_json_put_string(w, "problem", slice_str(st.error));
    codec_json_object_end(w);
}
