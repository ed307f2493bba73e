#include "jetstream/node/clustered/clustered.h"

#define STEP_NS (250 * NS_PER_MS)

enum {
    STEPS_IN_ROUND = 6,   /* a round takes 1.5 seconds and visits every account */
    REPEAT_ROUNDS = 20,   /* an unchanged report is repeated after so many */
    REPORTS_MAX = 100000, /* that are kept */
    /* Sizes on the wire: a report without tiers, its head with them, and the head of each further tier. */
    SHORTEST = 32,
    HEAD = 44,
    RECORD = 24,
};

/* The latest report of one server about one account. */
struct report {
    struct report *next;
    raft_id peer;
    uint64_t bytes[USAGE_TIERS][USAGE_KINDS]; /* USAGE_ALL has the sum, with the bytes of no known tier */
    uint64_t requests, errors;
};

struct account_reports {
    struct report *first;
    uint8_t name[]; /* its key in js_clustered.usages */
};

/* ---- what the others have ---- */

/* "$JSC.ARU.<account>.<id>" */
static bool split(slice subject, slice *account, slice *peer)
{
    slice rest = slice_from(subject, sizeof("$JSC.ARU.") - 1);
    if (rest.len < 10 || rest.ptr[rest.len - 9] != '.')
        return false;
    *peer = slice_make(rest.ptr + rest.len - 8, 8);
    *account = slice_first(rest, rest.len - 9);
    return true;
}

/* Returns the place of a server's report, or NULL if there is no room for another. */
static struct report *report_of(struct js_clustered *c, slice account, raft_id peer)
{
    struct account_reports *all = names_get(&c->usages, account);
    struct report *r = all == NULL ? NULL : all->first;
    while (r != NULL && r->peer != peer)
        r = r->next;
    if (r != NULL || c->usage_count == REPORTS_MAX)
        return r;
    if (all == NULL) {
        all = calloc(1, sizeof *all + account.len);
        if (all == NULL ||
            !names_put(&c->usages, slice_make(memcpy(all->name, account.ptr, account.len), account.len),
                       all)) {
            free(all);
            return NULL;
        }
    }
    r = calloc(1, sizeof *r);
    if (r == NULL)
        return NULL;
    *r = (struct report){.next = all->first, .peer = peer};
    all->first = r;
    c->usage_count++;
    return r;
}

static uint64_t number(slice s, size_t at, size_t size)
{
    uint64_t v = 0;
    for (size_t i = size; i-- > 0;)
        v = v << 8 | s.ptr[at + i];
    return v;
}

/* Fills in the meta group's status, which has no peers while the group is not running. */
static void get_members(const struct js_clustered *c, struct raft_status *s)
{
    s->peers.count = 0;
    if (js_cluster_meta(c->node->cluster) != NULL)
        js_group_status(js_cluster_meta(c->node->cluster), s);
}

/* Returns the sum of the members' reports about an account. */
static struct report sum_reports(const struct js_clustered *c, const struct raft_status *members,
                                 slice account)
{
    const struct account_reports *all = names_get(&c->usages, account);
    struct report sum = {0};
    for (const struct report *r = all == NULL ? NULL : all->first; r != NULL; r = r->next) {
        if (!js_group_has_member(members, r->peer))
            continue;
        for (unsigned tier = 0; tier < USAGE_TIERS; tier++) {
            for (unsigned kind = 0; kind < USAGE_KINDS; kind++)
                sum.bytes[tier][kind] = usage_sum(sum.bytes[tier][kind], r->bytes[tier][kind]);
        }
        sum.requests += r->requests;
        sum.errors += r->errors;
    }
    return sum;
}

/* Makes the reports visible to the account's streams. */
static void apply_reports(const struct js_clustered *c, const struct raft_status *members,
                          struct js_account *a)
{
    struct report sum = sum_reports(c, members, a->account->name);
    for (unsigned tier = 0; tier < USAGE_TIERS; tier++) {
        for (unsigned kind = 0; kind < USAGE_KINDS; kind++)
            atomic_store_explicit(&a->usage.remote[tier][kind], (int64_t)sum.bytes[tier][kind],
                                  memory_order_relaxed);
    }
}

/* Adds a record, which begins with the bytes in memory and in files. The Go server's counters are signed and
 * can be negative for a moment. */
static void add_record(struct report *r, slice record, slice name)
{
    unsigned tier = name.len == 2 && name.ptr[0] == 'R' ? (unsigned)(name.ptr[1] - '0') : USAGE_ALL;
    for (unsigned kind = 0; kind < USAGE_KINDS; kind++) {
        uint64_t bytes = number(record, kind == STORE_MEMORY ? 0 : 8, 8);
        if (bytes > INT64_MAX)
            continue;
        r->bytes[USAGE_ALL][kind] = usage_sum(r->bytes[USAGE_ALL][kind], bytes);
        if (tier != USAGE_ALL && tier < USAGE_TIERS)
            r->bytes[tier][kind] = bytes;
    }
}

/* Reads a report of at least SHORTEST bytes. Returns false if a tier's name or record is cut off. */
static bool parse_report(slice body, struct report *r)
{
    r->requests = number(body, 16, 8);
    r->errors = number(body, 24, 8);
    if (body.len < HEAD) {
        add_record(r, body, SLICE_EMPTY);
        return true;
    }
    size_t head = HEAD;
    for (uint64_t left = number(body, 32, 4) + 1; left > 0; left--, head = RECORD) {
        if (body.len < head)
            return false;
        uint64_t name_len = number(body, head - 8, 8);
        if (name_len > body.len - head)
            return false;
        add_record(r, body, slice_make(body.ptr + head, (size_t)name_len));
        body = slice_from(body, head + (size_t)name_len);
    }
    return true;
}

void js_clustered_usage_receive(struct js_clustered *c, slice subject, slice body)
{
    JS_ASSERT_API_LOOP(c->node);
    slice account, peer;
    if (!split(subject, &account, &peer) || slice_eq_str(peer, c->self))
        return;
    struct report received = {.peer = raft_id_of((const char *)peer.ptr)};
    if (body.len < SHORTEST || !parse_report(body, &received)) {
        log_limited_key(c->node->options.log, LOG_WRN, SLICE_LIT("usage report"), "%s",
                        body.len < SHORTEST ? "Ignoring remote usage update with size too short"
                                            : "Received corrupt remote usage update");
        return;
    }
    struct raft_status members;
    get_members(c, &members);
    struct report *kept =
        js_group_has_member(&members, received.peer) ? report_of(c, account, received.peer) : NULL;
    if (kept == NULL)
        return;
    received.next = kept->next;
    *kept = received;
    struct js_account *a = js_account_find(c->node, account);
    if (a != NULL)
        apply_reports(c, &members, a);
}

void js_clustered_usage_add(const struct js_clustered *c, slice account, unsigned tier, struct js_usage *to)
{
    struct raft_status members;
    get_members(c, &members);
    struct report sum = sum_reports(c, &members, account);
    to->memory += sum.bytes[tier][STORE_MEMORY];
    to->storage += sum.bytes[tier][STORE_FILE];
    to->requests += sum.requests;
    to->errors += sum.errors;
}

/* ---- this server's reports ---- */

static void put_bytes(uint8_t *record, const struct account_usage *u, unsigned tier)
{
    put_u64(record, account_usage_local(u, tier, STORE_MEMORY));
    put_u64(record + 8, account_usage_local(u, tier, STORE_FILE));
}

/* Writes an account's report into a zeroed buffer and returns its length. The first record is that of flat
 * limits. A Go server remembers every tier that it was ever told of, so an account that has had tiers keeps
 * reporting all of them. */
static size_t write_report(uint8_t body[JS_USAGE_REPORT_MAX], struct js_account *a,
                           const struct meta_account *m)
{
    static_assert(JS_USAGE_REPORT_MAX == HEAD + JS_REPLICAS_MAX * (RECORD + 2), "the longest report fits");
    a->reports_tiers = a->reports_tiers || m->limits.tiered;
    if (!m->limits.tiered)
        put_bytes(body, &a->usage, USAGE_ALL);
    put_u64(body + 16, m->requests);
    put_u64(body + 24, m->errors);
    if (!a->reports_tiers)
        return HEAD;
    body[32] = JS_REPLICAS_MAX;
    uint8_t *record = body + HEAD;
    for (unsigned tier = 1; tier < USAGE_TIERS; tier++, record += RECORD + 2) {
        if (m->limits.tiered)
            put_bytes(record, &a->usage, tier);
        put_u64(record + 16, 2);
        record[RECORD] = 'R';
        record[RECORD + 1] = (uint8_t)('0' + tier);
    }
    return JS_USAGE_REPORT_MAX;
}

/* A server that has just started needs the usage of a limited account soon, whether or not that changes. */
static bool is_due_again(struct js_account *a)
{
    return ++a->usage_rounds >= REPEAT_ROUNDS ||
           (atomic_load(&a->usage.limited) && (account_usage_local(&a->usage, USAGE_ALL, STORE_FILE) > 0 ||
                                               account_usage_local(&a->usage, USAGE_ALL, STORE_MEMORY) > 0));
}

static void publish_report(struct js_clustered *c, struct js_account *a, bool new_round)
{
    const struct meta_account *m = meta_account(c->node->meta, a->account->name);
    uint8_t body[JS_USAGE_REPORT_MAX] = {0};
    if (m == NULL)
        return;
    size_t len = write_report(body, a, m);
    if (memcmp(body, a->sent_usage, sizeof body) == 0 && !(new_round && is_due_again(a)))
        return;
    a->usage_rounds = 0;
    memcpy(a->sent_usage, body, sizeof body);
    struct codec_out subject = js_format("$JSC.ARU.%.*s.%s", ROOT_TEXT(a->account->name), c->self);
    if (codec_out_ok(&subject))
        js_clustered_publish(c, codec_out_slice(&subject), SLICE_EMPTY, slice_make(body, len));
    free(subject.ptr);
}

/* Returns whether the account's bytes on this server differ from those that were last looked at. */
static bool has_new_bytes(struct js_account *a)
{
    uint64_t before = a->usage_seen;
    a->usage_seen = account_usage_local(&a->usage, USAGE_ALL, STORE_FILE) +
                    account_usage_local(&a->usage, USAGE_ALL, STORE_MEMORY);
    return a->usage_seen != before;
}

void js_clustered_usage_tick(void *ctx)
{
    struct js_clustered *c = ctx;
    struct raft_status members;
    bool new_round = c->usage_step == 0, any_limited = false;
    get_members(c, &members);
    for (struct js_account *a = c->node->accounts; a != NULL; a = a->next) {
        if (a->state != JS_ACCOUNT_ON)
            continue;
        bool limited = atomic_load(&a->usage.limited);
        any_limited = any_limited || limited;
        if (new_round) /* The members may have changed, or the account may be newer than its reports. */
            apply_reports(c, &members, a);
        if ((limited && has_new_bytes(a)) || new_round)
            publish_report(c, a, new_round);
    }
    if (new_round)
        js_clustered_use_new_servers(c);
    unsigned steps = any_limited ? 1 : STEPS_IN_ROUND - c->usage_step;
    c->usage_step = (c->usage_step + steps) % STEPS_IN_ROUND;
    js_node_arm(c->node, &c->usage, steps * STEP_NS, js_clustered_usage_tick, c);
}

void js_clustered_usage_free(struct js_clustered *c)
{
    for (size_t i = 0; i < c->usages.count; i++) {
        struct account_reports *all = c->usages.items[i].value;
        while (all->first != NULL) {
            struct report *r = all->first;
            all->first = r->next;
            free(r);
        }
        free(all);
    }
    free(c->usages.items);
}
