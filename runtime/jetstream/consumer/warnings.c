/* Reports what keeps a consumer from doing what its user means. Settings that cannot work appear in the log
 * and in the consumer's info, and the log also reports jobs that a limit has removed. */
#include "jetstream/consumer/consumer_private.h"

#include "jetstream/config/metadata.h"
#include "store/repair.h"
#include <strings.h>

#define UNREAD_TEXT "has messages to deliver, and no client has read it for a minute"

#define EVICTION_APART (60 * SEC)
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

static bool expires_too_late(const struct consumer *c)
{
    return c->stream->config->max_age > 0 && c->settings.expire_after >= c->stream->config->max_age;
}

static bool lacks_listener(const struct consumer *c)
{
    return c->settings.dead_letter.len > 0 && !dead_letters_have_listener(c);
}

static const struct {
    bool (*applies)(const struct consumer *);
    const char *text;
    bool transient; /* it may hold only because the server is starting */
} warnings[] = {
    {lacks_token, "midge.order_by names a token that no subject of the consumer has", false},
    {has_miscased_key, "a metadata key is ignored, because \"midge.\" must be in lower case", false},
    {has_placeholder,
     "midge.dead_letter is used as written: its only placeholder is {{key}}, as the last token", false},
    {expires_too_late, "midge.expire_after is not below the stream's max_age, which removes messages first",
     false},
    {lacks_listener, "no stream listens on the subject of midge.dead_letter", true},
};
enum { WARNINGS = sizeof warnings / sizeof warnings[0] };

void warn_of_settings(const struct consumer *c, bool starting)
{
    struct consumer_settings settings;
    struct js_failure why;
    if (!consumer_settings_read(&c->config, &settings, &why)) /* another server stored them unchecked */
        consumer_log(c, 2, "ignores a setting: %s", why.text);
    if (c->settings.dead_letter.len > 0 && c->settings.expire_after == 0 && c->stream->config->max_age > 0)
        consumer_log(c, 2,
                     "makes no dead letters of the messages that max_age removes; set midge.expire_after");
    for (size_t i = 0; i < WARNINGS; i++) {
        if (!(starting && warnings[i].transient) && warnings[i].applies(c))
            consumer_log(c, 2, "has a setting that cannot work: %s", warnings[i].text);
    }
}

void warn_of_update(const struct consumer *c, const struct consumer_config *old)
{
    static const char *const effects[][2] = {{"midge.order_by", "no longer orders by key"},
                                             {"midge.dead_letter", "no longer makes dead letters"},
                                             {"midge.stop_key", "no longer stops keys at dead letters"},
                                             {"midge.expire_after", "no longer expires messages"}};
    const struct codec_json_pair *p;
    for (size_t at = 0; (p = js_metadata_next_omitted(&c->config.metadata, &old->metadata, &at)) != NULL;) {
        const char *effect = "has lost a setting";
        for (size_t i = 0; i < sizeof effects / sizeof effects[0]; i++)
            effect = slice_eq_str(p->key, effects[i][0]) ? effects[i][1] : effect;
        consumer_log(c, 2,
                     "%s: an update has removed %.*s. The metadata " JS_PIN_KEY
                     "=true keeps the settings that an update omits",
                     effect, (int)slice_first(p->key, 64).len, (const char *)p->key.ptr);
    }
    warn_of_settings(c, false);
}

/* ---- messages that a limit has removed ---- */

/* A bucket's limits replace and expire values by design. */
static bool may_report_eviction(const struct consumer *c, int64_t now)
{
    const struct stream_config *s = c->stream->config;
    bool evicts = s->max_age > 0 || s->allow_msg_ttl || s->max_msgs_per_subject > 0 ||
                  (s->discard == STORE_DISCARD_OLD && (s->max_msgs > 0 || s->max_bytes > 0));
    return c->settings.dead_letter.len > 0 && evicts && now >= c->log_eviction_at &&
           !slice_starts(s->name, SLICE_LIT("KV_"));
}

void warn_of_eviction(struct consumer *c, uint64_t seq, int64_t now)
{
    if (!may_report_eviction(c, now))
        return;
    const struct seqmap_entry *e = seqmap_get(&state_of(c)->pending, seq);
    bool has_letter = e != NULL && (consumer_is_held(e->b) || remark_on(c, REMARK_REDRIVEN, seq).a != 0);
    if (has_letter || (e == NULL && (seq < c->next || seq <= state_of(c)->lasts_through)))
        return;
    c->log_eviction_at = now + EVICTION_APART;
    consumer_log(c, 2, "has lost message %llu to a limit of its stream, " NO_DEAD_LETTER,
                 (unsigned long long)seq);
}

/* The subjects of the removed messages are unknown. A consumer with filters therefore needs a backlog. */
void warn_of_overtaking(struct consumer *c, int64_t now)
{
    if (!may_report_eviction(c, now))
        return;
    uint64_t first = store_trusted_first(c->stream->store);
    const struct seqmap *pending = &state_of(c)->pending;
    for (const struct seqmap_entry *e = seqmap_after(pending, 0); e != NULL && e->key < first;
         e = seqmap_after(pending, e->key))
        warn_of_eviction(c, e->key, now);
    if (now < c->log_eviction_at || c->next >= first || in_lasts(c) ||
        (filter_of(c).count > 0 && c->ahead == 0))
        return;
    c->log_eviction_at = now + EVICTION_APART;
    consumer_log(c, 2, "had not read sequences %llu to %llu, which its stream has removed " NO_DEAD_LETTER,
                 (unsigned long long)c->next, (unsigned long long)first - 1);
}

/* ---- the info ---- */

void warnings_write(struct codec_json_writer *w, const struct consumer *c, int64_t now)
{
    bool any = false;
    if (is_unread(c, now))
        codec_json_put_string(w, "midge_problem", SLICE_LIT(UNREAD_TEXT));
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
