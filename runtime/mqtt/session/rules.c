/* Stores a user's read permissions if they are too large for a session record that crosses a leaf link. They
 * are needed to recreate a queue while its client is offline. The parts are side messages (session.h) named
 * "rules-0", "rules-1" and so on. They are used only if they match the record's count and digest. */
#include "mqtt/session/session.h"

#include "base/must.h"
#include "account/read_rules.h"
#include "store/format/hash.h"
#include <stdio.h>
#include <stdlib.h>

enum { PART_MAX = 16000 }; /* Bytes of permissions per message; a hub's max_payload may be below ours. */

/* The progress of writing or loading a user's read permissions, one side message at a time. */
struct transfer {
    struct byte_buf text;
    size_t part_size;
    uint64_t part;
    bool has_deleted; /* An older side message with the current part's name has been deleted. */
};

static size_t max_payload_of(const struct mqtt_session *s)
{
    const int64_t limit = client_settings(s->account->host->clients)->max_payload;
    return limit > 1 ? (size_t)limit : SIZE_MAX;
}

/* The permissions may take 1/16 of max_payload, which leaves the rest of the record for the filters and the
 * will. A record must fit max_payload only if it crosses a leaf connection to its stream. */
bool mqtt_permissions_fit_in_record(const struct mqtt_session *s)
{
    return !s->account->store_is_remote || strlen(s->rules) <= max_payload_of(s) / 16;
}

static uint64_t digest_of(slice rules)
{
    const struct hash_key key = hash_key_of(SLICE_LIT("rules"));
    uint8_t sum[sizeof(uint64_t)];
    hash_sum(&key, rules, sum);
    return get_u64(sum) | 1;
}

static const char *name_of(const struct transfer *t, char out[MQTT_NAME])
{
    snprintf(out, MQTT_NAME, "rules-%llu", (unsigned long long)t->part);
    return out;
}

static void free_permissions_transfer(struct transfer *t)
{
    if (t != NULL)
        buf_free(&t->text);
    free(t);
}

/* ---- writing ---- */

static void write_next_permissions_part(struct mqtt_session *s, struct transfer *t);

static void give_up(struct mqtt_session *s, struct transfer *t, const struct mqtt_js_response *answer)
{
    char why[MQTT_ERROR_MAX];
    if (!s->loop->stopping)
        log_limited_key(s->account->host->clients->log, LOG_WRN, SLICE_LIT("mqtt rules"),
                        "Unable to store the subscribe lists of an MQTT session until its next login: %s",
                        mqtt_error_text(&answer->error, why));
    s->rule_parts.is_busy = false;
    free_permissions_transfer(t);
}

static void on_deleted(struct mqtt_session *s, void *ctx, struct mqtt_js_response *answer)
{
    if (answer->has_error)
        give_up(s, ctx, answer);
    else
        write_next_permissions_part(s, ctx);
}

/* A conflict means that a side message has this part's name, so it is deleted and the write is repeated. A
 * second conflict counts as success, because it can only come from an earlier attempt of that write. */
static void on_written(struct mqtt_session *s, void *ctx, struct mqtt_js_response *answer)
{
    struct transfer *t = ctx;
    char name[MQTT_NAME];
    if (answer->outcome == MQTT_CONFLICT && !t->has_deleted) {
        t->has_deleted = true;
        mqtt_side_message_delete(s, name_of(t, name), on_deleted, t);
    } else if (answer->outcome == MQTT_CONFLICT || mqtt_response_has(answer, answer->seq > 0)) {
        t->has_deleted = false;
        t->part++;
        write_next_permissions_part(s, t);
    } else {
        give_up(s, t, answer);
    }
}

/* Stores the next part of the session's read permissions, unless another connection is taking the session
 * over and will store its own. */
static void write_next_permissions_part(struct mqtt_session *s, struct transfer *t)
{
    const slice rest = slice_from(buf_view(&t->text), (size_t)t->part * t->part_size);
    char name[MQTT_NAME];
    if (rest.len > 0 && !s->abandoned && !s->is_wanted) {
        mqtt_side_message_write(s, name_of(t, name), slice_first(rest, t->part_size), on_written, t);
        return;
    }
    s->rule_parts.is_busy = false;
    if (rest.len == 0) {
        s->rule_parts.digest = s->rule_parts.attempted;
        s->rule_parts.count = t->part;
        s->changes++;
        mqtt_session_save(s, false);
    }
    free_permissions_transfer(t);
}

void mqtt_save_read_permissions(struct mqtt_session *s)
{
    struct mqtt_rule_parts *parts = &s->rule_parts;
    if (s->rules == NULL || s->client == NULL || s->closed || !s->bound || s->abandoned ||
        s->lifecycle.clean || parts->is_busy || mqtt_permissions_fit_in_record(s))
        return;
    const uint64_t digest = digest_of(slice_str(s->rules));
    if (digest == parts->digest || digest == parts->attempted)
        return;
    struct transfer *t = must_calloc(1, sizeof *t);
    *parts = (struct mqtt_rule_parts){.attempted = digest, .is_busy = true};
    t->part_size = max_payload_of(s) / 2 < PART_MAX ? max_payload_of(s) / 2 : PART_MAX;
    buf_slice(&t->text, slice_str(s->rules));
    if (t->text.failed)
        give_up(s, t, &MQTT_NO_MEMORY);
    else
        write_next_permissions_part(s, t);
}

/* ---- reading ---- */

static void on_loaded(struct mqtt_session *s, void *ctx, struct mqtt_js_response *answer)
{
    struct transfer *t = ctx;
    char name[MQTT_NAME];
    const bool found = mqtt_response_has(answer, answer->has_message);
    buf_slice(&t->text, answer->message.data);
    const slice text = t->text.failed ? SLICE_EMPTY : buf_view(&t->text);
    if (found && text.len <= QUEUE_RULES_MAX && ++t->part < s->rule_parts.count) {
        mqtt_side_message_load(s, name_of(t, name), on_loaded, t);
        return;
    }
    if (t->text.failed || (!found && answer->outcome == MQTT_TRANSIENT)) {
        s->abandoned = true;
    } else if (text.len <= QUEUE_RULES_MAX && digest_of(text) == s->rule_parts.digest &&
               read_rules_are_valid(text)) {
        s->rules = must_copy_as_string(text.ptr, text.len);
    } else {
        s->rule_parts = (struct mqtt_rule_parts){.count = 0}; /* The next login stores the rules again. */
    }
    free_permissions_transfer(t);
}

bool mqtt_load_read_permissions(struct mqtt_session *s)
{
    char name[MQTT_NAME];
    if (s->client != NULL || s->rules != NULL || s->rule_parts.count == 0)
        return false;
    struct transfer *t = must_calloc(1, sizeof *t);
    mqtt_side_message_load(s, name_of(t, name), on_loaded, t);
    return true;
}
