/* The order of an account's streams. They are backed up one at a time while messages travel between them, so:
 *
 *   1. A stream from which a message moves comes before the stream that receives it. The message is then in
 *      at least one backup.
 *   2. A mirror or sourcing stream comes before an origin that keeps its messages. It is then not ahead of
 *      that origin.
 *   3. A mirror that is ahead of its origin stops. So it comes first in case 1 too, if it has caught up.
 *
 * Ranks decide the rest. Rule 2 yields in a cycle, because a source resumes at the last common message. A
 * restore creates each origin before the streams that mirror or source it. */
#include "base/array.h"
#include "server/commands/cli/account.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/json.h"

#include <midge/subject.h>

#define CATCH_UP_TIME (5 * NS_PER_SECOND)
#define POLL_PAUSE    (NS_PER_SECOND / 20)

enum rule_kind { RULE_NEEDED, RULE_PREFERRED, RULE_UNLESS_CAUGHT_UP };

struct order_rule {
    struct order_rule *next;
    struct account_stream *later;
    enum rule_kind kind;
};

static size_t *counter_of(const struct order_rule *r)
{
    return r->kind == RULE_PREFERRED ? &r->later->prefers : &r->later->needs;
}

static void add_rule(struct account_stream *first, struct account_stream *later, enum rule_kind kind)
{
    if (first == later)
        return;
    struct order_rule *r = cli_alloc(sizeof *r);
    *r = (struct order_rule){first->rules, later, kind};
    first->rules = r;
    ++*counter_of(r);
}

static bool keeps_messages(const struct account_stream *s)
{
    return slice_eq_str(json_get_text(s->config, "retention"), "limits");
}

/* Returns the mirror or the sources as an array. */
static slice origins_of(const struct account_stream *s)
{
    slice mirror = json_get(s->config, "mirror");
    return mirror.len > 0 ? json_push(SLICE_EMPTY, mirror) : json_get(s->config, "sources");
}

/* An external API may lead back to this account. If it does not, a rule for a stream of the same name does no
 * harm. */
static struct account_stream *find_origin(struct account_streams all, slice origin)
{
    return account_find(all, json_get_text(origin, "name"));
}

/* ---- backups ---- */

/* Returns the stream's rank in a backup; a lower rank is saved earlier. Applications take jobs from queues,
 * write to streams, and refer to keys and objects that they have stored before. MQTT's sessions have
 * positions in $MQTT_msgs, and a message of QoS 2 moves there from $MQTT_qos2in. */
static unsigned backup_rank(const struct account_stream *s)
{
    static const char *const prefixes[] = {"KV_",          "OBJ_",      "$MQTT_sess",
                                           "$MQTT_qos2in", "$MQTT_out", "$MQTT_"};
    for (unsigned i = 0; i < countof(prefixes); i++) {
        if (slice_starts(slice_str(s->name), slice_str(prefixes[i])))
            return i + 2;
    }
    return keeps_messages(s);
}

/* Ranks a work queue or interest stream higher, the tighter its limits are. The highest is saved first,
 * because the first stream needs no lease, which keeps acked messages and could make it hit a limit. */
static int64_t rank_by_limits(const struct account_stream *s)
{
    if (json_get_int(s->config, "max_msgs_per_subject") > 0)
        return 3;
    if (json_get_int(s->config, "max_msgs") <= 0 && json_get_int(s->config, "max_bytes") <= 0)
        return 0;
    return slice_eq_str(json_get_text(s->config, "discard"), "new") ? 1 : 2;
}

static void order_dead_letters(struct account_streams all, struct account_stream *s, slice consumer)
{
    slice subject = json_get_text(
        json_get_key(json_get(consumer, "config.metadata"), SLICE_LIT("midge.dead_letter")), "");
    const char *text = cli_str(subject), *key = strstr(text, "{{key}}");
    if (key != NULL)
        subject = cli_format("%.*s>", (int)(key - text), text);
    for (size_t i = 0; subject.len > 0 && i < all.count; i++) {
        struct arena *outer = cli_scope_begin();
        bool listens = false;
        for (struct json_walk w = json_walk_of(json_get(all.items[i].config, "subjects"));
             !listens && json_next(&w);)
            listens = codec_subject_collide(subject, json_get_text(w.value, ""));
        cli_scope_end(outer);
        if (listens) {
            add_rule(s, &all.items[i], RULE_NEEDED);
            account_redrives_watch(s, &all.items[i]);
        }
    }
}

void account_order_backup(struct account_streams all)
{
    for (struct account_stream *s = all.items; s < all.items + all.count; s++) {
        s->rank = backup_rank(s);
        s->size = !keeps_messages(s) * rank_by_limits(s);
        for (struct json_walk w = json_walk_of(origins_of(s)); json_next(&w);) {
            struct account_stream *origin = find_origin(all, w.value);
            if (origin != NULL && keeps_messages(origin))
                add_rule(s, origin, RULE_PREFERRED);
            else if (origin != NULL)
                add_rule(origin, s,
                         json_get(s->config, "mirror").len > 0 ? RULE_UNLESS_CAUGHT_UP : RULE_NEEDED);
        }
        if (json_get_int(s->info, "state.consumer_count") == 0 ||
            slice_starts(slice_str(s->name), SLICE_LIT("$MQTT_")))
            continue;
        slice consumers = api_list(cli_format("stream %s", s->name), cli_format("CONSUMER.LIST.%s", s->name),
                                   SLICE_LIT("{}"), "consumers");
        for (struct json_walk w = json_walk_of(consumers); json_next(&w);)
            order_dead_letters(all, s, w.value);
    }
}

static int64_t last_sequence(const struct account_stream *s)
{
    return json_get_int(api_stream_info(s->name), "state.last_seq");
}

/* Waits up to CATCH_UP_TIME for the mirror to reach its origin's present last sequence, and returns whether
 * it did. */
static bool await_mirror_catch_up(const struct account_stream *mirror, const struct account_stream *origin)
{
    int64_t wanted = last_sequence(origin), deadline = cli_now() + CATCH_UP_TIME;
    for (; wanted > 0 && last_sequence(mirror) < wanted; connection_sleep(POLL_PAUSE)) {
        if (cli_now() >= deadline)
            return false;
    }
    return true;
}

/* Applies rule 3 of this file's opening comment when the origin is next in order. Returns whether a mirror
 * now comes before the origin. */
static bool yields_to_mirrors(struct account_stream *origin)
{
    bool yields = false;
    for (struct order_rule **at = &origin->rules, *r; (r = *at) != NULL;) {
        bool undecided = r->kind == RULE_UNLESS_CAUGHT_UP && !r->later->taken;
        r->kind = undecided ? RULE_NEEDED : r->kind;
        if (!undecided || !await_mirror_catch_up(r->later, origin)) {
            at = &r->next;
            continue;
        }
        *at = r->next;
        r->later->needs--;
        add_rule(r->later, origin, RULE_PREFERRED);
        yields = true;
    }
    return yields;
}

/* ---- restores ---- */

bool account_is_drained_by_other_stream(struct account_streams all, const struct account_stream *origin)
{
    if (keeps_messages(origin))
        return false;
    for (const struct account_stream *s = all.items; s < all.items + all.count; s++) {
        for (struct json_walk w = json_walk_of(origins_of(s)); s->info.len > 0 && json_next(&w);) {
            if (find_origin(all, w.value) == origin)
                return true;
        }
    }
    return false;
}

/* A stream that republishes comes last, so that its listeners miss nothing of what it copies. Streams
 * without max_bytes come first, because the server refuses them once the others have reserved all space.
 * Large streams come before small ones, which would otherwise leave no server with enough room. */
void account_order_restore(struct account_streams all)
{
    for (struct account_stream *s = all.items; s < all.items + all.count; s++) {
        int64_t reserved = json_get_int(s->config, "max_bytes");
        s->rank = (json_get(s->config, "republish").len > 0 ? 2U : 0U) + (reserved > 0);
        s->size = reserved > 0 ? reserved : json_get_int(s->backup.state, "bytes");
        for (struct json_walk w = json_walk_of(origins_of(s)); json_next(&w);) {
            struct account_stream *origin = find_origin(all, w.value);
            if (origin != NULL)
                add_rule(origin, s, RULE_PREFERRED);
        }
    }
}

/* ---- backups and restores ---- */

static bool comes_before(const struct account_stream *a, const struct account_stream *b)
{
    if ((a->needs == 0) != (b->needs == 0))
        return a->needs == 0;
    if ((a->prefers == 0) != (b->prefers == 0))
        return a->prefers == 0;
    return a->rank != b->rank ? a->rank < b->rank : a->size > b->size;
}

struct account_stream *account_order_next(struct account_streams all)
{
    struct account_stream *best;
    do {
        best = NULL;
        for (size_t i = 0; i < all.count; i++) {
            if (!all.items[i].taken && (best == NULL || comes_before(&all.items[i], best)))
                best = &all.items[i];
        }
        if (best == NULL)
            return NULL;
    } while (yields_to_mirrors(best));
    best->taken = true;
    for (const struct order_rule *r = best->rules; r != NULL; r = r->next)
        --*counter_of(r);
    return best;
}
