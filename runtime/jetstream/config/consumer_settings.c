#include "jetstream/config/consumer_settings.h"

#include "base/array.h"
#include "base/must.h"
#include "base/problem.h"
#include "jetstream/config/metadata.h"
#include "jetstream/config/stream_traits.h"

#include <midge/duration.h>
#include <stdlib.h>
#include <midge/quote.h>
#include <midge/subject.h>

#define PREFIX  SLICE_LIT("midge.")
#define CENTURY (INT64_C(100) * 365 * 24 * 3600 * 1000000000)

/* Parses a decimal number from 1 to `most`, and returns false for any other text. The readers of settings
 * below return NULL, or an error text that says what the value must be. They change nothing on failure. */

static bool read_number(slice text, uint32_t most, uint32_t *out)
{
    uint32_t value = 0;
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] < '0' || text.ptr[i] > '9' || value > most)
            return false;
        value = value * 10 + (uint32_t)(text.ptr[i] - '0');
    }
    if (value < 1 || value > most)
        return false;
    *out = value;
    return true;
}

static const char *read_tokens(slice list, struct consumer_settings *s)
{
    uint64_t tokens = 0;
    for (size_t from = 0, end = 0; end <= list.len; end++) {
        uint32_t n;
        if (end < list.len && list.ptr[end] != ',')
            continue;
        if (!read_number(slice_from(slice_first(list, end), from), CONSUMER_KEY_TOKENS, &n) ||
            (tokens >> (n - 1) & 1) != 0)
            return "must list different token numbers from 1 to 64, as in \"token:2,3\"";
        tokens |= UINT64_C(1) << (n - 1);
        from = end + 1;
    }
    s->order_by = ORDER_BY_TOKENS;
    s->tokens = tokens;
    return NULL;
}

static const char *read_header(slice name, struct consumer_settings *s)
{
    bool good = name.len > 0 && name.len <= CONSUMER_SETTING_TEXT_MAX;
    for (size_t i = 0; good && i < name.len; i++)
        good = name.ptr[i] > ' ' && name.ptr[i] < 0x7f && name.ptr[i] != ':';
    if (!good)
        return "must name a header in visible ASCII without a colon, as in \"header:Customer\"";
    s->order_by = ORDER_BY_HEADER;
    s->header = name;
    return NULL;
}

static const char *read_order_by(slice value, struct consumer_settings *s)
{
    const slice token = SLICE_LIT("token:"), header = SLICE_LIT("header:");
    if (slice_starts(value, token))
        return read_tokens(slice_from(value, token.len), s);
    if (slice_starts(value, header))
        return read_header(slice_from(value, header.len), s);
    if (!slice_eq_str(value, "subject"))
        return "must be \"subject\", \"token:N,...\" or \"header:NAME\"";
    s->order_by = ORDER_BY_SUBJECT;
    return NULL;
}

static const char *read_count(slice value, uint32_t *out)
{
    return read_number(value, CONSUMER_SETTING_MAX, out) ? NULL : "must be a number from 1 to 1000000";
}

static const char *read_per_key(slice value, struct consumer_settings *s)
{
    return read_count(value, &s->per_key);
}

static const char *read_look_ahead(slice value, struct consumer_settings *s)
{
    return read_count(value, &s->look_ahead);
}

static const char *read_dead_letter(slice subject, struct consumer_settings *s)
{
    /* Servers act on messages under these prefixes, and would treat a dead letter there as a request from a
     * server. */
    static const char *const reserved[] = {"$JS.", "$JSC.", "$SYS.", "$NRG.", "$MQTT.",
                                           "$GR.", "_GR_.", "_R_.",  "$LDS."};
    bool good = subject.len <= CONSUMER_SETTING_TEXT_MAX && codec_subject_is_valid(subject) &&
                !codec_subject_has_wildcard(subject);
    for (size_t i = 0; good && i < subject.len; i++)
        good = subject.ptr[i] > ' ' && subject.ptr[i] != 0x7f;
    if (!good)
        return "must be a subject without wildcards, of at most 1024 bytes";
    for (size_t i = 0; i < countof(reserved); i++) {
        if (slice_starts(subject, slice_str(reserved[i])))
            return "must not be a subject that the server reserves";
    }
    const slice placeholder = SLICE_LIT(CONSUMER_KEY_PLACEHOLDER);
    s->dead_letter = subject;
    s->keyed = subject.len > placeholder.len &&
               slice_eq(slice_from(subject, subject.len - placeholder.len), placeholder);
    return NULL;
}

static const char *read_stop_key(slice value, struct consumer_settings *s)
{
    if (!slice_eq_str(value, "true") && !slice_eq_str(value, "false"))
        return "must be \"true\" or \"false\"";
    s->stop_key = slice_eq_str(value, "true");
    return NULL;
}

static const char *read_expire_after(slice value, struct consumer_settings *s)
{
    int64_t ns;
    slice unit;
    if (slice_eq_str(value, "auto"))
        ns = CONSUMER_EXPIRE_AUTO;
    else if (slice_eq_str(value, "never"))
        ns = CONSUMER_EXPIRE_NEVER;
    else if (codec_duration_read(value, &ns, &unit) != 0 || ns <= 0 || ns > CENTURY)
        return "must be a positive duration, as in \"90m\", \"auto\" or \"never\"";
    s->expire_after = ns;
    return NULL;
}

/* Removes the first duration from the comma-separated list. Returns it in ns, or -1 if it is invalid. */
static int64_t parse_next_duration(slice *list)
{
    size_t from = 0, end = 0;
    int64_t ns;
    while (end < list->len && list->ptr[end] != ',')
        end++;
    const slice rest = slice_from(*list, end + 1);
    while (from < end && list->ptr[from] == ' ')
        from++;
    while (end > from && list->ptr[end - 1] == ' ')
        end--;
    const slice text = slice_from(slice_first(*list, end), from);
    *list = rest;
    return codec_duration_read(text, &ns, NULL) == 0 && ns >= 0 && ns <= CENTURY ? ns : -1;
}

static const char *read_backoff(slice value, struct consumer_settings *s)
{
    slice rest = value;
    size_t steps = 0;
    do {
        if (parse_next_duration(&rest) < 0 || ++steps > CONSUMER_BACKOFF_STEPS)
            return "must list 1 to 1000 durations, as in \"2s,10s,1m\"";
    } while (rest.len > 0);
    s->backoff = value;
    return NULL;
}

int64_t consumer_settings_backoff(const struct consumer_settings *s, uint64_t deliveries)
{
    slice rest = s->backoff;
    int64_t wait = parse_next_duration(&rest);
    for (; deliveries > 1 && rest.len > 0; deliveries--)
        wait = parse_next_duration(&rest);
    return wait;
}

static const struct setting {
    const char *key;
    const char *(*read)(slice value, struct consumer_settings *);
    bool needs_order, needs_dead_letter;
} settings[CONSUMER_SETTINGS] = {
    {"midge.order_by", read_order_by, false, false},
    {"midge.max_pending_per_key", read_per_key, true, false},
    {"midge.look_ahead", read_look_ahead, true, false},
    {"midge.dead_letter", read_dead_letter, false, false},
    {"midge.stop_key", read_stop_key, true, true},
    {"midge.expire_after", read_expire_after, false, true},
    {"midge.backoff", read_backoff, false, false},
};

static const struct setting *find_setting(slice key)
{
    for (size_t i = 0; i < countof(settings); i++) {
        if (slice_eq_str(key, settings[i].key))
            return &settings[i];
    }
    return NULL;
}

static bool refuse(struct js_failure *f, const struct codec_json_pair *p, const char *why)
{
    char text[JS_FAILURE_TEXT * 3 / 4];
    struct codec_out out = codec_out_on(text, sizeof text);
    codec_quote(&out, slice_first(p->key, 64));
    codec_out_put(&out, SLICE_LIT(": "));
    codec_quote(&out, slice_first(p->value, 128));
    return js_fail_text(f, JS_ERR_CONSUMER_INVALID_POLICY, "consumer metadata %.*s %s",
                        codec_out_ok(&out) ? (int)out.len : 0, text, why);
}

bool consumer_settings_read(const struct consumer_config *c, struct consumer_settings *out,
                            struct js_failure *f)
{
    const struct codec_json_pair *needs_order = NULL, *needs_dead_letter = NULL;
    bool ok = true;
    *out = (struct consumer_settings){.per_key = 1, .look_ahead = CONSUMER_LOOK_AHEAD};
    for (size_t i = 0; i < c->metadata.count; i++) {
        const struct codec_json_pair *p = &c->metadata.items[i];
        bool is_pin = slice_eq_str(p->key, JS_PIN_KEY);
        if (is_pin && ok && !js_metadata_pin_is_valid(&c->metadata))
            ok = refuse(f, p, "must be \"true\" or \"false\"");
        bool is_silence = slice_eq_str(p->key, PROBLEM_SILENCE_KEY);
        if (is_silence && ok && !js_metadata_silence_is_valid(&c->metadata))
            ok = refuse(f, p, JS_SILENCE_RULE);
        if (is_pin || is_silence || !slice_starts(p->key, PREFIX))
            continue;
        const struct setting *s = find_setting(p->key);
        /* With any other ack policy, one ack would also cover messages that were never delivered or
         * dead-lettered. */
        const char *why = s == NULL ? "is unknown; the keys are midge.order_by, midge.max_pending_per_key, "
                                      "midge.look_ahead, midge.dead_letter, midge.stop_key, "
                                      "midge.expire_after, midge.backoff, midge.silence and midge.pin"
                          : c->ack_policy != CONSUMER_ACK_EXPLICIT ? "requires the ack policy explicit"
                                                                   : s->read(p->value, out);
        if (why != NULL && ok)
            ok = refuse(f, p, why);
        if (s != NULL && s->needs_order)
            needs_order = p;
        /* midge.expire_after may stay "auto" or "never" after an update has removed midge.dead_letter. */
        if (s != NULL && s->needs_dead_letter && !slice_eq_str(p->value, "auto") &&
            !slice_eq_str(p->value, "never"))
            needs_dead_letter = p;
    }
    if (ok && needs_order != NULL && out->order_by == ORDER_BY_NOTHING)
        ok = refuse(f, needs_order, "requires midge.order_by");
    if (ok && needs_dead_letter != NULL && out->dead_letter.len == 0)
        ok = refuse(f, needs_dead_letter, "requires midge.dead_letter");
    out->stop_key &= out->order_by != ORDER_BY_NOTHING && out->dead_letter.len > 0;
    out->expire_after = out->dead_letter.len > 0 ? out->expire_after : 0;
    return ok;
}

struct consumer_settings consumer_settings_of(const struct consumer_config *c)
{
    struct consumer_settings s;
    struct js_failure ignored;
    (void)consumer_settings_read(c, &s, &ignored);
    return s;
}

bool consumer_settings_named(const struct consumer_config *c)
{
    for (size_t i = 0; i < c->metadata.count; i++) {
        if (slice_starts(c->metadata.items[i].key, PREFIX))
            return true;
    }
    return false;
}

bool consumer_needs_midge(const struct consumer_config *c)
{
    const struct consumer_settings s = consumer_settings_of(c);
    return s.order_by != ORDER_BY_NOTHING || s.dead_letter.len > 0;
}

void consumer_settings_put_pattern(const struct consumer_settings *s, struct codec_out *out)
{
    codec_out_put(out, consumer_settings_prefix(s));
    if (s->keyed)
        codec_out_put(out, SLICE_LIT(".>"));
}

bool stream_is_kv_or_object_store(const struct stream_config *s)
{
    const enum stream_kind kind = stream_kind_of(s->name);
    return kind == STREAM_KIND_KV || kind == STREAM_KIND_OBJECTS;
}

bool stream_max_age_awaits_dead_letters(const struct stream_config *s)
{
    return s->retention != RETENTION_LIMITS && !stream_is_kv_or_object_store(s);
}

/* ---- settings of a stream ---- */

struct consumer_config consumer_settings_of_stream(const struct stream_config *s,
                                                   struct codec_json_pair room[CONSUMER_SETTINGS])
{
    struct consumer_config c = {.ack_policy = CONSUMER_ACK_EXPLICIT, .metadata = {room, 0}};
    for (size_t i = 0; i < s->metadata.count && c.metadata.count < CONSUMER_SETTINGS; i++) {
        if (find_setting(s->metadata.items[i].key) != NULL)
            room[c.metadata.count++] = s->metadata.items[i];
    }
    return c;
}

static bool is_listed(slice list, slice name)
{
    for (size_t from = 0, end = 0; end <= list.len; end++) {
        if (end < list.len && list.ptr[end] != ',')
            continue;
        if (slice_eq(slice_from(slice_first(list, end), from), name))
            return true;
        from = end + 1;
    }
    return false;
}

static int by_key(const void *a, const void *b)
{
    return slice_cmp(((const struct codec_json_pair *)a)->key, ((const struct codec_json_pair *)b)->key);
}

static bool has_key(const struct codec_json_map *map, slice key)
{
    bool found = false;
    for (size_t i = 0; !found && i < map->count; i++)
        found = slice_eq(map->items[i].key, key);
    return found;
}

static bool inherits_stream_settings(const struct consumer_config *c, const struct stream_config *s)
{
    slice only = js_metadata_get(&s->metadata, "midge.consumers");
    return c->durable_name.len > 0 && c->ack_policy == CONSUMER_ACK_EXPLICIT &&
           (only.len == 0 || is_listed(only, c->durable_name));
}

struct codec_json_map consumer_settings_from_stream(const struct consumer_config *c,
                                                    const struct stream_config *s,
                                                    struct codec_json_pair room[CONSUMER_SETTINGS])
{
    return inherits_stream_settings(c, s) ? consumer_settings_of_stream(s, room).metadata
                                          : (struct codec_json_map){0};
}

bool consumer_overrides_stream_settings(const struct consumer_config *c, const struct codec_json_map *old,
                                        const struct stream_config *s)
{
    for (size_t i = 0; i < CONSUMER_SETTINGS && inherits_stream_settings(c, s); i++) {
        slice own = js_metadata_get(&c->metadata, settings[i].key),
              offered = js_metadata_get(&s->metadata, settings[i].key);
        if (own.len > 0 && offered.len > 0 && !slice_eq(own, offered) && !slice_eq_str(own, "auto") &&
            !slice_eq(own, js_metadata_get(old, settings[i].key)))
            return true;
    }
    return false;
}

struct codec_json_pair *consumer_settings_inherit(struct consumer_config *c, const struct stream_config *s)
{
    struct codec_json_pair room[CONSUMER_SETTINGS];
    size_t offered = consumer_settings_of_stream(s, room).metadata.count, count = c->metadata.count;
    if (offered == 0 || !inherits_stream_settings(c, s))
        return NULL;
    struct codec_json_pair *merged = must_calloc(count + offered, sizeof *merged);
    for (size_t i = 0; i < count; i++) {
        struct codec_json_pair *p = &merged[i];
        *p = c->metadata.items[i];
        slice given = js_metadata_get(&s->metadata, "midge.expire_after");
        if (given.len > 0 && slice_eq_str(p->key, "midge.expire_after") && slice_eq_str(p->value, "auto"))
            p->value = given;
    }
    for (size_t i = 0; i < offered; i++) {
        if (!has_key(&c->metadata, room[i].key))
            merged[count++] = room[i];
    }
    qsort(merged, count, sizeof *merged, by_key);
    c->metadata = (struct codec_json_map){merged, count};
    return merged;
}
