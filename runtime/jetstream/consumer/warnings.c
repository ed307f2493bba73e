/* Warns of likely mistakes in a consumer's use. Settings that cannot work appear in the log and in the
 * consumer's info. */
#include "jetstream/consumer/consumer_private.h"

#include "base/array.h"
#include "jetstream/config/metadata.h"
#include <strings.h>

#define WITHHELD_TEXT "withholds a message, because a subscribe deny entry of its reader covers the subject"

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
enum { WARNINGS = countof(warnings) };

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
        for (size_t i = 0; i < countof(effects); i++)
            effect = slice_eq_str(p->key, effects[i][0]) ? effects[i][1] : effect;
        consumer_log(c, 2, "%s: an update has removed %.*s", effect, (int)slice_first(p->key, 64).len,
                     (const char *)p->key.ptr);
    }
    warn_of_settings(c, false);
}

/* ---- the info ---- */

void warnings_write(struct codec_json_writer *w, const struct consumer *c)
{
    bool any = false;
    if (c->missed.count > 0)
        codec_json_put_uint(w, "midge_missed", c->missed.count);
    for (size_t i = 0; i <= WARNINGS; i++) {
        if (i < WARNINGS ? !warnings[i].applies(c) : !is_withheld_by_deny_list(c, c->workers.withheld))
            continue;
        if (!any) {
            codec_json_key(w, SLICE_LIT("midge_warnings"));
            codec_json_array(w);
        }
        any = true;
        codec_json_string(w, slice_str(i < WARNINGS ? warnings[i].text : WITHHELD_TEXT));
    }
    if (any)
        codec_json_array_end(w);
}
