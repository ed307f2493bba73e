#include "jetstream/node/clustered/clustered.h"

#define STEP_NS (250 * NS_PER_MS)

enum {
    STEPS_IN_ROUND = 6,   /* a round takes 1.5 seconds and visits every account */
    REPEAT_ROUNDS = 20,   /* an unchanged report is repeated after so many */
    REPORTS_MAX = 100000, /* that are kept */
};

/* The latest report of one server about one account. */
struct report {
    struct report *next;
    raft_id peer;
    struct usage_report usage;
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

/* Fills in the meta group's status, which has no peers while the group is not running. */
static void get_members(const struct js_clustered *c, struct raft_status *s)
{
    s->peers.count = 0;
    if (js_cluster_meta(c->node->cluster) != NULL)
        js_group_status(js_cluster_meta(c->node->cluster), s);
}

/* Returns the sum of the members' reports about an account. */
static struct usage_report sum_reports(const struct js_clustered *c, const struct raft_status *members,
                                       slice account)
{
    const struct account_reports *all = names_get(&c->usages, account);
    struct usage_report sum = {0};
    for (const struct report *r = all == NULL ? NULL : all->first; r != NULL; r = r->next) {
        if (!js_group_has_member(members, r->peer))
            continue;
        for (unsigned tier = 0; tier < USAGE_TIERS; tier++) {
            for (unsigned kind = 0; kind < USAGE_KINDS; kind++)
                sum.bytes[tier][kind] = usage_sum(sum.bytes[tier][kind], r->usage.bytes[tier][kind]);
        }
        sum.requests += r->usage.requests;
        sum.errors += r->usage.errors;
    }
    return sum;
}

/* Makes the reports visible to the account's streams. */
static void apply_reports(const struct js_clustered *c, const struct raft_status *members,
                          struct js_account *a)
{
    struct usage_report sum = sum_reports(c, members, a->account->name);
    for (unsigned tier = 0; tier < USAGE_TIERS; tier++) {
        for (unsigned kind = 0; kind < USAGE_KINDS; kind++)
            atomic_store_explicit(&a->usage.remote[tier][kind], (int64_t)sum.bytes[tier][kind],
                                  memory_order_relaxed);
    }
}

void js_clustered_usage_receive(struct js_clustered *c, slice subject, slice body)
{
    JS_ASSERT_API_LOOP(c->node);
    slice account, peer;
    if (!split(subject, &account, &peer) || slice_eq_str(peer, c->self))
        return;
    struct report received = {.peer = raft_id_of((const char *)peer.ptr)};
    if (!usage_report_read(body, &received.usage)) {
        log_limited_key(c->node->options.log, LOG_WRN, SLICE_LIT("usage report"), "%s",
                        body.len < USAGE_REPORT_MIN ? "Ignoring remote usage update with size too short"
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
    struct usage_report sum = sum_reports(c, &members, account);
    to->memory += sum.bytes[tier][STORE_MEMORY];
    to->storage += sum.bytes[tier][STORE_FILE];
    to->requests += sum.requests;
    to->errors += sum.errors;
}

/* ---- this server's reports ---- */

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
    uint8_t body[USAGE_REPORT_MAX] = {0};
    if (m == NULL)
        return;
    a->reports_tiers = a->reports_tiers || m->limits.tiered;
    size_t len = usage_report_write(body, &a->usage, m, a->reports_tiers);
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
