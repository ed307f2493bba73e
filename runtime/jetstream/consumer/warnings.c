/* Reports what keeps a consumer from doing what its user means. Settings that cannot work appear in the log
 * and in the consumer's info, and the log also reports jobs that a limit has removed. */
#include "jetstream/consumer/consumer_private.h"

#include "jetstream/config/metadata.h"
#include "store/repair.h"
#include <strings.h>

#define UNREAD_TEXT "has messages to deliver, and no client has read it for a minute"

#define EVICTION_APART (60 * NS_PER_SECOND)
#define NO_DEAD_LETTER "without a dead letter"

/* ---- settings ---- */

static bool reaches_token(const slice *patterns, size_t count, uint64_t tokens)
{
    bool found = count == 0;
    for (size_t i = 0; !found && i < count; i++) {
        uint64_t rest = tokens;
        for (size_t k = 0; k < patterns[i].len; k++)
            rest >>= patterns[i].ptr[k] == '.';
        found = rest <= 1 || patterns[i].len == 0 || patterns[i].ptr[patterns[i].len - 1] == '>';
    }
    return found;
}

static bool lacks_token(const struct consumer *c)
{
    const struct stream_config *s = c->stream->config;
    const struct store_filter f = filter_of(c);
    bool as_published = !s->has_subject_transform && s->sources.count == 0;
    return c->settings.order_by == ORDER_BY_TOKENS &&
           (!reaches_token(f.subjects, f.count, c->settings.tokens) ||
            (as_published && !reaches_token(s->subjects.items, s->subjects.count, c->settings.tokens)));
}

static bool has_miscased_key(const struct consumer *c)
{
    for (size_t i = 0; i < c->config.metadata.count; i++) {
        slice key = c->config.metadata.items[i].key;
        if (key.len > 6 && strncasecmp((const char *)key.ptr, "midge.", 6) == 0 &&
            !slice_starts(key, SLICE_LIT("midge.")))
            return true;
    }
    return false;
}

static bool has_placeholder(const struct consumer *c)
{
    slice to = consumer_settings_prefix(&c->settings);
    return to.len > 0 && memmem(to.ptr, to.len, "{{", 2) != NULL;
}

static bool lacks_listener(const struct consumer *c)
{
    return c->settings.dead_letter.len > 0 && !dead_letters_have_listener(c);
}

static const struct {
    bool (*applies)(const struct consumer *);
    const char *text;
    bool transient; /* The condition may hold only because the server is still starting. */
} warnings[] = {
    {lacks_token, "midge.order_by names a token that no subject of the consumer has", false},
    {has_miscased_key, "a metadata key is ignored, because \"midge.\" must be in lower case", false},
    {has_placeholder,
     "midge.dead_letter is used as written: its only placeholder is {{key}}, as the last token", false},
    {lacks_listener, "no stream listens on the subject of midge.dead_letter", true},
};
enum { WARNINGS = sizeof warnings / sizeof warnings[0] };

void warn_of_settings(const struct consumer *c, bool starting)
{
    struct consumer_settings settings;
    struct js_failure why;
    /* Another server has stored the settings without validating them. */
    if (!consumer_settings_read(&c->config, &settings, &why))
        consumer_log(c, 2, "ignores a setting: %s", why.text);
    for (size_t i = 0; i < WARNINGS; i++) {
        if (!(starting && warnings[i].transient) && warnings[i].applies(c))
            consumer_log(c, 2, "has a setting that cannot work: %s", warnings[i].text);
    }
}

void warn_of_update(const struct consumer *c, const struct consumer_config *old)
{
    static const char *const effects[][2] = {{"midge.order_by", "no longer orders by key"},
                                             {"midge.dead_letter", "no longer makes dead letters"},
                                             {"midge.stop_key", "no longer stops keys at dead letters"}};
    const struct codec_json_pair *p;
    for (size_t at = 0; (p = js_metadata_next_omitted(&c->config.metadata, &old->metadata, &at)) != NULL;) {
        const char *effect = "has lost a setting";
        for (size_t i = 0; i < sizeof effects / sizeof effects[0]; i++)
            effect = slice_eq_str(p->key, effects[i][0]) ? effects[i][1] : effect;
        consumer_log(c, 2, "%s: an update has removed %.*s", effect, (int)slice_first(p->key, 64).len,
                     (const char *)p->key.ptr);
    }
    warn_of_settings(c, false);
}

/* ---- messages that a limit has removed ---- */

static bool may_lose_jobs(const struct consumer *c)
{
    const struct stream_config *s = c->stream->config;
    return c->settings.dead_letter.len > 0 &&
           (s->max_age > 0 || s->allow_msg_ttl || s->max_msgs_per_subject > 0 ||
            (s->discard == STORE_DISCARD_OLD && (s->max_msgs > 0 || s->max_bytes > 0)));
}

/* Returns true if the removal is a key-value bucket replacing a key's old value, which is by design. For a
 * bulk removal the subject is unknown, so this is assumed unless the bucket has a max_age. */
static bool is_replaced_value(const struct consumer *c)
{
    const struct stream_config *s = c->stream->config;
    struct store_subject_state on;
    if (stream_kind_of(s->name) != STREAM_KIND_KV || s->max_msgs_per_subject <= 0)
        return false;
    if (c->stream->removed_subject.len == 0)
        return s->max_age <= 0;
    return store_subject_state(c->stream->store, c->stream->removed_subject, &on) == STORE_OK &&
           on.msgs >= (uint64_t)s->max_msgs_per_subject;
}

/* Counts the messages. Returns the level of their log line, or 0 if there has just been one. */
static int count_evictions(struct consumer *c, uint64_t count, int64_t now)
{
    c->evicted += count;
    if (now < c->log_eviction_at[0] && now < c->log_eviction_at[1])
        return 0;
    bool warns = !is_replaced_value(c);
    if (now < c->log_eviction_at[warns])
        return 0;
    c->log_eviction_at[0] = now + EVICTION_APART;
    c->log_eviction_at[warns] = now + EVICTION_APART;
    return warns ? 2 : 1;
}

void warn_of_eviction(struct consumer *c, uint64_t seq, int64_t now)
{
    if (!may_lose_jobs(c))
        return;
    const struct seqmap_entry *e = seqmap_get(&state_of(c)->pending, seq);
    bool has_letter = e != NULL && (consumer_is_held(e->b) || remark_on(c, REMARK_REDRIVEN, seq).a != 0);
    if (has_letter || (e == NULL && (seq < c->next || seq <= state_of(c)->lasts_through)))
        return;
    int level = count_evictions(c, 1, now);
    if (level > 0)
        consumer_log(c, level,
                     "has lost message %llu to a limit of its stream, " NO_DEAD_LETTER " (%llu so far)",
                     (unsigned long long)seq, (unsigned long long)c->evicted);
}

/* The subjects of the removed messages are unknown. A consumer with filters therefore needs a backlog, and
 * counts no more than that. */
void warn_of_overtaking(struct consumer *c, int64_t now)
{
    if (!may_lose_jobs(c))
        return;
    uint64_t first = store_trusted_first(c->stream->store);
    const struct seqmap *pending = &state_of(c)->pending;
    for (const struct seqmap_entry *e = seqmap_after(pending, 0); e != NULL && e->key < first;
         e = seqmap_after(pending, e->key))
        warn_of_eviction(c, e->key, now);
    uint64_t count = c->next < first && !in_lasts(c) ? first - c->next : 0;
    if (filter_of(c).count > 0 && c->ahead < count)
        count = c->ahead;
    int level = count > 0 ? count_evictions(c, count, now) : 0;
    if (level > 0)
        consumer_log(c, level,
                     "had not read sequences %llu to %llu, which its stream has removed " NO_DEAD_LETTER,
                     (unsigned long long)c->next, (unsigned long long)first - 1);
}

/* ---- the info ---- */

const char *problem_text(const struct consumer *c, int64_t now)
{
    return awaits_reset(c) ? LOST_STATE_TEXT : is_unread(c, now) ? UNREAD_TEXT : NULL;
}

void warnings_write(struct codec_json_writer *w, const struct consumer *c, int64_t now)
{
    bool any = false;
    const char *problem = problem_text(c, now);
    if (problem != NULL)
        codec_json_put_string(w, "midge_problem", slice_str(problem));
    for (size_t i = 0; i < WARNINGS; i++) {
        if (!warnings[i].applies(c))
            continue;
        if (!any) {
            codec_json_key(w, SLICE_LIT("midge_warnings"));
            codec_json_array(w);
        }
        any = true;
        codec_json_string(w, slice_str(warnings[i].text));
    }
    if (any)
        codec_json_array_end(w);
}
