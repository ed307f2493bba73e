#include "jetstream/node/clustered/clustered_usage.h"

#include "base/must.h"
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/clustered/clustered_meta.h"
#include "jetstream/node/clustered/clustered_sizes.h"
#include "jetstream/node/control/task_queue.h"
#include "jetstream/node/core/account_subject.h"
#include "jetstream/node/hosted/hosted_stream.h"

#define STEP_NS (250 * NS_PER_MS)

enum {
    STEPS_IN_ROUND = 6, /* a round takes 1.5 seconds and visits every account */
    REPEAT_ROUNDS = 20, /* An unchanged report is repeated after this many rounds. */
    /* An account must exceed a limit for this many rounds before a warning is logged. */
    EXCESS_ROUNDS = 3,
    REPORTS_MAX = 100000, /* The maximum number of stored reports. */
};

/* The latest report of one server about one account. */
struct report {
    struct usage_report usage;
    uint8_t key[]; /* The key in clustered_usage.reports: "ACCOUNT.PEER", as in the report's subject. */
};

/* ---- the reports of other servers ---- */

/* Returns the meta group's status, which has no peers while the group is not running. */
static struct raft_status members_of(const struct js_clustered *c)
{
    const struct raft_group *meta = js_cluster_meta(c->node->cluster);
    return meta != NULL ? js_group_state(meta) : (struct raft_status){.peers.count = 0};
}

static struct report *report_of(const struct js_clustered *c, slice account, const raft_id *member)
{
    char key[DISK_PATH_MAX];
    snprintf(key, sizeof key, "%.*s.%.8s", ROOT_TEXT(account), (const char *)member);
    return names_get(&c->usage->reports, slice_str(key));
}

/* Returns the sum of the members' reports about an account. */
static struct usage_report sum_reports(const struct js_clustered *c, slice account)
{
    const struct raft_status s = members_of(c);
    struct usage_report sum = {0};
    for (uint32_t i = 0; i < s.peers.count; i++) {
        const struct report *r = report_of(c, account, &s.peers.ids[i]);
        if (r != NULL)
            usage_report_add(&sum, &r->usage);
    }
    return sum;
}

/* Validates and stores another server's report, and updates the account's totals. `key` is the account's
 * name, a dot and the sender's peer ID. */
static void take_report(struct js_clustered *c, slice key, slice body)
{
    const struct raft_status members = members_of(c);
    struct usage_report usage = {0};
    if (key.len < 10 || key.ptr[key.len - 9] != '.' || slice_eq_str(slice_from(key, key.len - 8), c->self))
        return;
    if (!usage_report_read(body, &usage)) {
        log_limited_key(c->node->options.log, LOG_WRN, SLICE_LIT("usage report"), "%s",
                        body.len < USAGE_REPORT_MIN ? "Ignoring remote usage update with size too short"
                                                    : "Received corrupt remote usage update");
        return;
    }
    if (!js_group_has_member(&members, raft_id_of((const char *)key.ptr + key.len - 8)))
        return;
    struct report *r = names_get(&c->usage->reports, key);
    if (r == NULL) {
        if (c->usage->reports.count == REPORTS_MAX)
            return;
        r = must_calloc(1, sizeof *r + key.len);
        names_put(&c->usage->reports, slice_make(memcpy(r->key, key.ptr, key.len), key.len), r);
    }
    r->usage = usage;
    struct js_account *a = js_account_find(c->node, slice_first(key, key.len - 9));
    if (a == NULL)
        return;
    usage_report_apply(&a->usage, sum_reports(c, a->account->name));
}

void js_clustered_usage_receive(struct js_clustered *c, slice subject, slice body)
{
    JS_ASSERT_API_LOOP(c->node);
    SCOPED_OUT unescaped = MUST_OUT;
    slice key = slice_from(subject, sizeof("$JSC.ARU.") - 1),
          text = slice_first(key, key.len < 9 ? 0 : key.len - 9);
    if (!slice_eq(accounts_name_in_subject(accounts_now(c->node->options.accounts), text, &unescaped),
                  text)) {
        codec_out_put(&unescaped, slice_from(key, text.len));
        key = codec_out_slice(&unescaped);
    }
    take_report(c, key, body);
}

void js_clustered_usage_add(const struct js_clustered *c, slice account, unsigned tier, struct js_usage *to)
{
    struct usage_report sum = sum_reports(c, account);
    to->memory += sum.bytes[tier][STORE_MEMORY];
    to->storage += sum.bytes[tier][STORE_FILE];
    to->requests += sum.requests;
    to->errors += sum.errors;
}

/* ---- this server's reports ---- */

/* Counts a round, and returns whether an unchanged report must be repeated. The report of a limited account
 * that stores data here is repeated in every round, because a server that has just started needs it soon. */
static bool is_due_again(struct js_account *a)
{
    return ++a->usage_rounds >= REPEAT_ROUNDS ||
           (atomic_load(&a->usage.limited) && (account_usage_local(&a->usage, USAGE_ALL, STORE_FILE) > 0 ||
                                               account_usage_local(&a->usage, USAGE_ALL, STORE_MEMORY) > 0));
}

/* Returns whether the account's first usage report would omit streams that are still opening. The other
 * servers would treat those bytes as unused quota. */
static bool must_delay_first_report(const struct js_clustered *c, const struct js_account *a)
{
    static const uint8_t nothing[USAGE_REPORT_MAX];
    if (memcmp(a->sent_usage, nothing, sizeof nothing) != 0)
        return false;
    for (size_t i = 0; i < a->streams.count; i++) {
        const struct hosted_stream *h = a->streams.items[i].value;
        if (h->state == HOSTED_STREAM_NEW || h->state == HOSTED_STREAM_PREPARED)
            return true;
    }
    return !c->settled;
}

static void publish_report(struct js_clustered *c, struct js_account *a, bool new_round)
{
    const struct catalog_account *m = catalog_find_account(c->node->meta, a->account->name);
    uint8_t body[USAGE_REPORT_MAX] = {0};
    if (m == NULL || (must_delay_first_report(c, a) && (a->usage_rounds += new_round) < REPEAT_ROUNDS))
        return;
    a->reports_tiers = a->reports_tiers || m->limits.tiered;
    size_t len = usage_report_write(body, &a->usage, m, a->reports_tiers);
    if (memcmp(body, a->sent_usage, sizeof body) == 0 && !(new_round && is_due_again(a)))
        return;
    a->usage_rounds = 0;
    memcpy(a->sent_usage, body, sizeof body);
    SCOPED_OUT subject = js_account_subject("$JSC.ARU.", a->account->name, slice_str(c->self));
    js_clustered_publish(c, codec_out_slice(&subject), SLICE_EMPTY, slice_make(body, len));
}

void js_clustered_report_usage(struct js_clustered *c, struct js_account *a, slice stream)
{
    struct hosted_stream *h = names_get(&a->streams, stream);
    if (a->state != JS_ACCOUNT_ON)
        return;
    publish_report(c, a, false);
    if (h != NULL)
        js_sizes_report_stream_if_due(c, h);
}

/* Returns whether the account's bytes on this server have changed since the previous call. */
static bool has_new_bytes(struct js_account *a)
{
    uint64_t before = a->usage_seen;
    a->usage_seen = account_usage_local(&a->usage, USAGE_ALL, STORE_FILE) +
                    account_usage_local(&a->usage, USAGE_ALL, STORE_MEMORY);
    return a->usage_seen != before;
}

/* ---- shares ---- */

static void resume(struct hosted_stream *h, const struct js_args *)
{
    hosted_stream_wake(h);
}

/* Starts an interval between usage reports. The account's free quota is divided among all members of the meta
 * group, because any of them may become a stream's leader. */
static void begin_report_interval(struct js_clustered *c, struct js_account *a, bool limited)
{
    const uint64_t changes = atomic_load(&c->node->options.delivery->catalog_changes);
    const struct catalog_account *m = limited ? catalog_find_account(c->node->meta, a->account->name) : NULL;
    if (m == NULL && atomic_load(&a->usage.writers) == 0 && !atomic_load(&a->usage.has_paused))
        return;
    size_t led = 0;
    for (size_t i = 0; i < a->streams.count; i++)
        led += hosted_stream_leads(a->streams.items[i].value);
    account_usage_begin_report_interval(&a->usage, m == NULL ? 0 : members_of(c).peers.count);
    atomic_store(&a->usage.alone_at, m != NULL && led >= m->streams.count ? changes + 1 : 0);
    if (!atomic_exchange(&a->usage.has_paused, false))
        return;
    for (size_t i = 0; i < a->streams.count; i++) {
        struct hosted_stream *h = a->streams.items[i].value;
        if (hosted_stream_leads(h))
            js_call_stream(h->shard, h, resume, (struct js_args){.number = 0});
    }
}

/* ---- usage above a limit ---- */

/* Returns the most by which the account exceeds one of its limits. */
static uint64_t excess_of(const struct js_account *a, enum store_kind *kind)
{
    uint64_t file = account_usage_excess(&a->usage, STORE_FILE),
             memory = account_usage_excess(&a->usage, STORE_MEMORY);
    *kind = memory > file ? STORE_MEMORY : STORE_FILE;
    return memory > file ? memory : file;
}

/* Warns once for each time that the account is above a limit. Reports of different moments can add up to more
 * than there ever was, so the excess has to last for a few rounds. */
static void warn_of_excess(const struct js_clustered *c, struct js_account *a)
{
    enum store_kind kind;
    uint64_t excess = excess_of(a, &kind);
    if (excess == 0)
        a->rounds_over_limit = 0;
    else if (a->rounds_over_limit < EXCESS_ROUNDS && ++a->rounds_over_limit == EXCESS_ROUNDS)
        log_limited_key(c->node->options.log, LOG_WRN, a->account->name,
                        "JetStream account \"%.*s\" is %llu bytes above its %s limit in the cluster",
                        LOG_SLICE(a->account->name), (unsigned long long)excess,
                        kind == STORE_MEMORY ? "memory" : "file");
}

void js_clustered_usage_tick(void *ctx)
{
    struct js_clustered *c = ctx;
    bool new_round = c->usage->step == 0, any_limited = false;
    for (struct js_account *a = c->node->accounts; a != NULL; a = a->next) {
        if (a->state != JS_ACCOUNT_ON)
            continue;
        bool limited = atomic_load(&a->usage.limited);
        any_limited = any_limited || limited;
        if (new_round) /* The members may have changed, or the account may be newer than its reports. */
            usage_report_apply(&a->usage, sum_reports(c, a->account->name));
        if (new_round)
            warn_of_excess(c, a);
        if ((limited && has_new_bytes(a)) || new_round)
            publish_report(c, a, new_round);
        begin_report_interval(c, a, limited);
    }
    if (new_round) {
        js_sizes_round(c);
        js_clustered_use_new_servers(c);
    }
    unsigned steps = any_limited ? 1 : STEPS_IN_ROUND - c->usage->step;
    c->usage->step = (c->usage->step + steps) % STEPS_IN_ROUND;
    js_node_arm(c->node, &c->usage->timer, steps * STEP_NS, js_clustered_usage_tick, c);
}

void js_clustered_usage_free(struct js_clustered *c)
{
    for (size_t i = 0; i < c->usage->reports.count; i++)
        free(c->usage->reports.items[i].value);
    free(c->usage->reports.items);
}
