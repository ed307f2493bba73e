#include "account/grants.h"

#include "account/reply_prefix.h"
#include "base/array.h"

#include <assert.h>
#include <midge/subject.h>
#include <stdlib.h>

/* ---- what each grant allows ---- */

/* The parts that grants are made of. */
enum part {
    SEE = 1 << 0,
    GET = 1 << 1,
    WORK = 1 << 2,
    CREATE_CONSUMERS = 1 << 3,
    MANAGE = 1 << 4,
    PUT_KEYS = 1 << 5,
    PUT_OBJECTS = 1 << 6,
    OFFER = 1 << 7,
    CALL = 1 << 8,
    INBOX = 1 << 9,
    READ_ALL = SEE | GET | WORK | CREATE_CONSUMERS,
};

static const struct {
    const char *stream_prefix;
    unsigned parts;
} kinds[GRANT_KINDS] = {
    [GRANT_READ_STREAM] = {"", SEE | GET},
    [GRANT_USE_CONSUMER] = {"", SEE | WORK},
    [GRANT_CREATE_CONSUMERS] = {"", READ_ALL},
    [GRANT_MANAGE_STREAM] = {"", READ_ALL | MANAGE},
    [GRANT_READ_BUCKET] = {"KV_", READ_ALL},
    [GRANT_WRITE_BUCKET] = {"KV_", READ_ALL | PUT_KEYS},
    [GRANT_MANAGE_BUCKET] = {"KV_", READ_ALL | PUT_KEYS | MANAGE},
    [GRANT_READ_OBJECTS] = {"OBJ_", READ_ALL},
    [GRANT_WRITE_OBJECTS] = {"OBJ_", READ_ALL | PUT_OBJECTS},
    [GRANT_MANAGE_OBJECTS] = {"OBJ_", READ_ALL | PUT_OBJECTS | MANAGE},
    [GRANT_OFFER_SERVICE] = {"", OFFER},
    [GRANT_CALL_SERVICE] = {"", CALL},
    [GRANT_INBOX] = {"", INBOX},
};

/* What stands between the two texts of a row. */
enum middle { NOTHING, NAME, STREAM, CONSUMER, ONE_TOKEN_NAME };

/* The rows of OFFER and INBOX are subscribed to, and the others are published to. The two forms of an ack or
 * a flow control reply differ in their number of tokens, so that no name can be read in the other's place. */
static const struct row {
    const char *before;
    enum middle middle;
    const char *after;
    unsigned parts;
} rows[] = {
    {"$JS.API.INFO", NOTHING, "", SEE},
    {"$JS.API.STREAM.NAMES", NOTHING, "", SEE},
    {"$JS.API.STREAM.INFO.", STREAM, "", SEE},
    {"$JS.API.STREAM.MSG.GET.", STREAM, "", GET},
    {"$JS.API.DIRECT.GET.", STREAM, "", GET},
    {"$JS.API.DIRECT.GET.", STREAM, ".>", GET},
    {"$JS.API.CONSUMER.INFO.", CONSUMER, "", WORK},
    {"$JS.API.CONSUMER.MSG.NEXT.", CONSUMER, "", WORK},
    {"$JS.ACK.", CONSUMER, ".*.*.*.*.*", WORK},
    {"$JS.ACK.*.*.", CONSUMER, ".*.*.*.*.>", WORK},
    {"$JS.FC.", CONSUMER, ".*", WORK},
    {"$JS.FC.*.*.", CONSUMER, ".*", WORK},
    {"$JS.API.CONSUMER.CREATE.", STREAM, "", CREATE_CONSUMERS},
    {"$JS.API.CONSUMER.CREATE.", STREAM, ".>", CREATE_CONSUMERS},
    {"$JS.API.CONSUMER.DURABLE.CREATE.", CONSUMER, "", CREATE_CONSUMERS},
    {"$JS.API.CONSUMER.DELETE.", CONSUMER, "", CREATE_CONSUMERS},
    {"$JS.API.CONSUMER.PAUSE.", CONSUMER, "", CREATE_CONSUMERS},
    {"$JS.API.CONSUMER.RESET.", CONSUMER, "", CREATE_CONSUMERS},
    {"$JS.API.CONSUMER.UNPIN.", CONSUMER, "", CREATE_CONSUMERS},
    {"$JS.API.CONSUMER.NAMES.", STREAM, "", CREATE_CONSUMERS},
    {"$JS.API.CONSUMER.LIST.", STREAM, "", CREATE_CONSUMERS},
    {"$JS.API.STREAM.CREATE.", STREAM, "", MANAGE},
    {"$JS.API.STREAM.UPDATE.", STREAM, "", MANAGE},
    {"$JS.API.STREAM.DELETE.", STREAM, "", MANAGE},
    {"$JS.API.STREAM.PURGE.", STREAM, "", MANAGE | PUT_OBJECTS}, /* Clients purge an object's old chunks. */
    {"$JS.API.STREAM.MSG.DELETE.", STREAM, "", MANAGE},
    {"$JS.API.STREAM.SNAPSHOT.", STREAM, "", MANAGE},
    {"$JS.SNAPSHOT.ACK.", STREAM, ".>", MANAGE},
    {"$JS.API.STREAM.LEADER.STEPDOWN.", STREAM, "", MANAGE},
    {"$JS.API.CONSUMER.LEADER.STEPDOWN.", CONSUMER, "", MANAGE},
    {"$JS.API.CONSUMER.REDRIVE.", CONSUMER, "", MANAGE},
    {"$JS.API.CONSUMER.RELEASE.", CONSUMER, "", MANAGE},
    {"$KV.", NAME, ".>", PUT_KEYS},
    {"$O.", NAME, ".>", PUT_OBJECTS},
    {"", NAME, "", OFFER | CALL},
    {"", NAME, ".>", OFFER | CALL | INBOX},
    {"$SRV.PING", NOTHING, "", OFFER},
    {"$SRV.INFO", NOTHING, "", OFFER},
    {"$SRV.STATS", NOTHING, "", OFFER},
    {"$SRV.PING.", ONE_TOKEN_NAME, "", OFFER | CALL},
    {"$SRV.INFO.", ONE_TOKEN_NAME, "", OFFER | CALL},
    {"$SRV.STATS.", ONE_TOKEN_NAME, "", OFFER | CALL},
    {"$SRV.PING.", ONE_TOKEN_NAME, ".*", OFFER | CALL},
    {"$SRV.INFO.", ONE_TOKEN_NAME, ".*", OFFER | CALL},
    {"$SRV.STATS.", ONE_TOKEN_NAME, ".*", OFFER | CALL},
};
enum { ROWS = countof(rows) };

/* ---- names ---- */

/* Returns the first token of a name. A dot in the name of a claim does not end it. */
static slice first_token(slice name)
{
    size_t len = 0;
    while (len < name.len && name.ptr[len] != '.') {
        const slice rest = slice_from(name, len);
        const uint8_t *end = slice_starts(rest, SLICE_LIT("{{")) ? memmem(rest.ptr, rest.len, "}}", 2) : NULL;
        len += end != NULL ? (size_t)(end - rest.ptr) : 1;
    }
    return slice_first(name, len);
}

static size_t count_tokens(slice name)
{
    size_t count = 1;
    for (size_t len; (len = first_token(name).len) < name.len; count++)
        name = slice_from(name, len + 1);
    return count;
}

/* Returns whether a * stands inside a token, where it would be taken literally. */
static bool has_partial_wildcard(slice name)
{
    for (slice token; codec_subject_token(&name, &token);) {
        if (token.len > 1 && memchr(token.ptr, '*', token.len) != NULL)
            return true;
    }
    return false;
}

const char *grant_fault(const struct grant *g)
{
    const unsigned parts = kinds[g->kind].parts;
    const bool takes_wildcard = (parts & SEE) != 0 && kinds[g->kind].stream_prefix[0] == '\0';
    if (g->name.len > GRANT_NAME_MAX || !codec_subject_is_valid(g->name))
        return "a name has up to 1,024 bytes, no spaces and no empty tokens";
    if (memchr(g->name.ptr, '>', g->name.len) != NULL || has_partial_wildcard(g->name) ||
        (!takes_wildcard && codec_subject_has_wildcard(g->name)))
        return takes_wildcard ? "the only wildcard is a * for a whole name" : "this name takes no wildcard";
    if (parts == INBOX)
        return slice_starts(g->name, SLICE_LIT("_INBOX")) ? NULL : "an inbox prefix begins with _INBOX";
    if ((parts & SEE) == 0)
        return g->name.ptr[0] == '$' || g->name.ptr[0] == '_' ? "a service does not begin with $ or _" : NULL;
    if (g->kind == GRANT_USE_CONSUMER)
        return count_tokens(g->name) == 2 ? NULL : "a consumer is written as STREAM.CONSUMER";
    return count_tokens(g->name) == 1 ? NULL : "this name has no dots";
}

/* ---- the expansion ---- */

static slice subject_of(const struct row *row, const struct grant *g, struct arena *arena)
{
    const bool names_consumer = g->kind == GRANT_USE_CONSUMER;
    slice parts[] = {slice_str(row->before), SLICE_EMPTY, row->middle == NOTHING ? SLICE_EMPTY : g->name,
                     SLICE_EMPTY, slice_str(row->after)};
    if (row->middle == STREAM || row->middle == CONSUMER)
        parts[1] = slice_str(kinds[g->kind].stream_prefix);
    if (row->middle == STREAM && names_consumer)
        parts[2] = first_token(g->name);
    if (row->middle == CONSUMER && !names_consumer)
        parts[3] = SLICE_LIT(".*");
    return arena_concat(arena, parts, countof(parts));
}

static int by_subject(const void *x, const void *y)
{
    const slice a = ((const struct permission_entry *)x)->subject,
                b = ((const struct permission_entry *)y)->subject;
    int order = memcmp(slice_ptr(a), slice_ptr(b), a.len < b.len ? a.len : b.len);
    return order != 0 ? order : (a.len > b.len) - (a.len < b.len);
}

/* Appends the grants' subjects of these parts to the list, and `more` unless it is empty. The new entries are
 * sorted, and distinct. */
static void append_grant_subjects(struct permission_list *list, const struct grant *grants, size_t count,
                                  unsigned parts, slice more, struct arena *arena)
{
    struct permission_entry *all = arena_array(arena, list->count + count * ROWS + 1, sizeof *all);
    size_t n = list->count, kept = n;
    if (all == NULL)
        return;
    for (size_t i = 0; i < list->count; i++)
        all[i] = list->items[i];
    for (const struct grant *g = grants; g < grants + count; g++) {
        for (const struct row *row = rows; row < rows + ROWS; row++) {
            if ((row->parts & parts & kinds[g->kind].parts) != 0 &&
                (row->middle != ONE_TOKEN_NAME || count_tokens(g->name) == 1))
                all[n++] = (struct permission_entry){subject_of(row, g, arena), SLICE_EMPTY};
        }
    }
    if (more.len > 0)
        all[n++] = (struct permission_entry){more, SLICE_EMPTY};
    qsort(all + kept, n - kept, sizeof *all, by_subject);
    for (size_t i = kept; i < n; i++) {
        if (kept == list->count || !slice_eq(all[kept - 1].subject, all[i].subject))
            all[kept++] = all[i];
    }
    *list = (struct permission_list){all, kept};
}

bool grants_has_own_inbox(const struct permissions_config *p)
{
    for (size_t i = 0; !p->shares_inbox && i < p->subscribe.allow.count; i++) {
        if (slice_starts(p->subscribe.allow.items[i].subject, SLICE_LIT("_INBOX")))
            return true;
    }
    return false;
}

bool grants_expand(const struct grant *grants, size_t count, struct permissions_config *p,
                   struct arena *arena)
{
    assert(count > 0 && !p->has_grants);
    append_grant_subjects(&p->publish.allow, grants, count, ~(unsigned)(OFFER | INBOX),
                          SLICE_LIT("$SYS.REQ.USER.INFO"), arena);
    append_grant_subjects(&p->subscribe.allow, grants, count, OFFER | INBOX, SLICE_EMPTY, arena);
    p->shares_inbox = !grants_has_own_inbox(p);
    if (p->shares_inbox)
        append_grant_subjects(&p->subscribe.allow, grants, 0, 0, SLICE_LIT("_INBOX.>"), arena);
    for (size_t i = 0; i < count; i++)
        p->responses |= grants[i].kind == GRANT_OFFER_SERVICE;
    p->has_grants = true;
    return !arena_failed(arena);
}

/* ---- deliveries ---- */

/* Returns whether the user may create, pull from or look up the consumer of this ack subject, in any domain.
 */
static bool may_use_consumer(const struct permissions *p, slice ack)
{
    static const struct {
        const char *call;
        bool names_consumer;
        const char *after;
    } calls[] = {{"CREATE.", true, ".>"}, {"MSG.NEXT.", true, ""}, {"INFO.", true, ""},
                 {"CREATE.", false, ""},  {"CREATE.", true, ""},   {"DURABLE.CREATE.", true, ""}};
    enum { SHORT_ACK_TOKENS = 9 }; /* The long form has a domain and an account before the names. */
    const size_t skipped = codec_subject_scan(ack).tokens > SHORT_ACK_TOKENS ? 4 : 2;
    slice stream = SLICE_EMPTY, consumer = SLICE_EMPTY;
    for (size_t i = 0; i <= skipped; i++)
        codec_subject_token(&ack, &stream);
    codec_subject_token(&ack, &consumer);
    for (size_t i = 0; i < 2 * countof(calls); i++) {
        char text[GRANT_NAME_MAX];
        struct codec_out pattern = codec_out_on(text, sizeof text);
        codec_out_put(&pattern, slice_str(i % 2 == 0 ? "$JS.API.CONSUMER." : "$JS.*.API.CONSUMER."));
        codec_out_put(&pattern, slice_str(calls[i / 2].call));
        codec_out_put(&pattern, stream);
        if (calls[i / 2].names_consumer) {
            codec_out_byte(&pattern, '.');
            codec_out_put(&pattern, consumer);
        }
        codec_out_put(&pattern, slice_str(calls[i / 2].after));
        if (codec_out_ok(&pattern) && permissions_may_publish_within(p, codec_out_slice(&pattern)))
            return true;
    }
    return false;
}

bool grants_withhold_delivery(const struct permissions *p, slice subject, slice reply)
{
    const slice ack = reply_prefix_strip(reply);
    if (!slice_starts(ack, SLICE_LIT("$JS.ACK.")))
        return false;
    subject = reply_prefix_strip(subject);
    const bool to_inbox = slice_starts(subject, SLICE_LIT("_INBOX")),
               to_copy =
                   slice_starts(subject, SLICE_LIT("$JS.S.")) || slice_starts(subject, SLICE_LIT("$JS.M."));
    if (!(to_inbox || to_copy) || permissions_publish(p, NULL, ack))
        return false;
    /* Every grant of a consumer includes its acks. Plain lists for watchers, mirrors and sources often lack
     * them, because those send none. */
    return (to_inbox && permissions_have_grants(p)) || !may_use_consumer(p, ack);
}

/* ---- domains ---- */

slice grants_subject_in_domain(slice subject, slice *domain, struct codec_out *room)
{
    const slice js = SLICE_LIT("$JS."), api = SLICE_LIT("API.");
    slice rest = slice_from(subject, js.len);
    if (!slice_starts(subject, js) || !codec_subject_token(&rest, domain) || !slice_starts(rest, api))
        return SLICE_EMPTY;
    if (slice_starts(slice_from(rest, api.len), SLICE_LIT("$KV.")))
        return slice_from(rest, api.len);
    codec_out_put(room, js);
    codec_out_put(room, rest);
    return codec_out_ok(room) ? codec_out_slice(room) : SLICE_EMPTY;
}
