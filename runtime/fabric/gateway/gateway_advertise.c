/* Advertises this cluster's interest to an inbound gateway: docs/spec/fabric.md 4.7 and 4.8.
 *
 * The peer gets each account's interest once, and then every change. The queue groups of all accounts come
 * first. Then each account's plain subjects follow, between the commands GATEWAY_ALL_BEGIN and
 * GATEWAY_ALL_END. The interest includes local clients, the cluster's other servers and leaf nodes, but not
 * other clusters. */
#include "fabric/gateway/gateway_private.h"
#include "base/must.h"
#include "fabric/gateway/gateway_view.h"
#include "fabric/link/interest_line.h"
#include "fabric/link/no_memory.h"

#include <stdlib.h>

#define UNKNOWN_ACCOUNTS_MAX 10000
#define PAGES                16 /* The pages of interest that are replayed in one turn. */

/* How much of an account's interest has been advertised. It is stored in `adverts`, under the account's id
 * with an empty subject. */
enum stage { NOT_BEGUN, GROUPS, ALL, NOBODY /* the peer was sent A-: the account has no interest */ };

static struct adverts_key stage_key(const struct account_link *at)
{
    return (struct adverts_key){at->account->id, SLICE_EMPTY, SLICE_EMPTY, SLICE_EMPTY};
}

static enum stage stage_of(const struct gateway *g, const struct account_link *at)
{
    const struct adverts_key key = stage_key(at);
    return (enum stage)adverts_get(&g->adverts, &key);
}

/* Stores an advertised value, and returns true if it has changed. */
static bool update_advert(struct gateway *g, const struct adverts_key *key, uint64_t value)
{
    uint64_t before;
    adverts_set(&g->adverts, key, value, &before);
    return before != value;
}

static bool set_stage(struct gateway *g, const struct account_link *at, enum stage stage)
{
    const struct adverts_key key = stage_key(at);
    return update_advert(g, &key, stage);
}

/* ---- lines ---- */

static void write_interest(struct gateway *g, struct touched *t, slice account, slice subject, slice queue,
                           bool wanted)
{
    const struct codec_fabric_event e = {
        .kind = wanted ? CODEC_FABRIC_SUB : CODEC_FABRIC_UNSUB,
        .verb = wanted ? CODEC_VERB_RS_ADD : CODEC_VERB_RS_DEL,
        .interest = {.account = account, .subject = subject, .queue = queue, .weight = 1}};
    interest_line_write(&g->link, t, &e, account.len + subject.len + queue.len);
}

static void write_account(struct gateway *g, struct touched *t, slice account, bool wanted)
{
    const struct codec_fabric_event e = {.kind = wanted ? CODEC_FABRIC_ACCOUNT_ADD : CODEC_FABRIC_ACCOUNT_DEL,
                                         .verb = wanted ? CODEC_VERB_A_ADD : CODEC_VERB_A_DEL,
                                         .text = account};
    interest_line_write(&g->link, t, &e, account.len);
}

static void write_command(struct gateway *g, struct touched *t, slice account, uint8_t command)
{
    struct codec_out out = MUST_OUT;
    const struct codec_info info = {
        .gateway = gateways_of(g)->options.name, .gateway_cmd = command, .gateway_cmd_payload = account};
    codec_info_write(&out, &info, CODEC_INFO_NO_SPACE);
    link_send_lines(&g->link, &out, t);
}

/* ---- changes ---- */

/* Sends a change of interest to the peer, if the account's stage requires it. The caller holds the locks of
 * the account's sublist and of the gateway. */
static void advertise_locked(struct gateway *g, struct touched *t, const struct account_link *at,
                             slice subject, slice queue, bool wanted)
{
    enum stage stage = stage_of(g, at);
    const struct adverts_key key = {at->account->id, subject, queue, SLICE_EMPTY};
    bool back = stage == NOBODY && wanted && set_stage(g, at, ALL);
    if (back) { /* The peer dropped the account at the A-, so this one subject is now its whole interest. */
        if (queue.len == 0)
            write_account(g, t, at->account->name, true);
        write_command(g, t, at->account->name, GATEWAY_ALL_BEGIN);
    }
    if ((back || stage == ALL || (stage == GROUPS && queue.len > 0)) && update_advert(g, &key, wanted))
        write_interest(g, t, at->account->name, subject, queue, wanted);
    if (back)
        write_command(g, t, at->account->name, GATEWAY_ALL_END);
}

static void tell(struct gateway *g, struct touched *t, const struct account_link *at, slice subject,
                 slice queue, bool wanted)
{
    pthread_mutex_lock(&g->lock);
    advertise_locked(g, t, at, subject, queue, wanted);
    pthread_mutex_unlock(&g->lock);
}

static void advertise_to_all_inbound(const struct account_link *at, struct epoch_reader *caller,
                                     slice subject, slice queue, bool wanted)
{
    const struct gateway_set *set = gateways_now(at->fabric->gateways);
    struct notifier t;
    notifier_begin(&t, caller);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        if (!gateway_outbound(set->gateways[i]))
            tell(set->gateways[i], t.touched, at, subject, queue, wanted);
    }
    notifier_end(&t);
}

static uint64_t count_remote_interest(const struct account_link *at, slice subject, slice queue)
{
    const struct adverts_key key = {0, subject, queue, SLICE_EMPTY};
    return adverts_get(&at->gateways->others, &key);
}

void gateway_interest_changed(struct account_link *at, struct epoch_reader *caller, slice subject,
                              slice queue, uint64_t before, uint64_t after)
{
    if ((before > 0) != (after > 0) && count_remote_interest(at, subject, queue) == 0)
        advertise_to_all_inbound(at, caller, subject, queue, after > 0);
}

void gateway_prefetch_adverts(const struct account_link *at, const slice *subjects, size_t count)
{
    const struct gateway_set *set = gateways_now(at->fabric->gateways);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        struct gateway *g = set->gateways[i];
        if (gateway_outbound(g))
            continue;
        pthread_mutex_lock(&g->lock);
        adverts_prefetch(&g->adverts, at->account->id, subjects, count);
        pthread_mutex_unlock(&g->lock);
    }
}

void gateway_remote_changed(struct account_link *at, struct epoch_reader *caller, const struct sub *sub,
                            bool came, uint64_t local)
{
    struct gateway_account *a = at->gateways;
    const struct adverts_key key = {0, sub_subject(sub), sub_queue(sub), SLICE_EMPTY};
    if (delivery_kind(sub) != DELIVERY_ROUTE && delivery_kind(sub) != DELIVERY_LEAF)
        return; /* An import or a service of MQTT has no peer, and the other cluster has its own. */
    const struct delivery_peer *peer = (const struct delivery_peer *)sub->target;
    if (peer->kind == DELIVERY_GATEWAY) {
        atomic_fetch_add_explicit(&at->account->abroad, came ? 1 : UINT64_MAX, memory_order_relaxed);
        return;
    }
    if (peer->spoke)
        /* The other cluster has its own connection to that hub, which would otherwise get each message
         * twice. */
        return;
    uint64_t before = adverts_get(&a->others, &key);
    uint64_t after = came ? before + 1 : before > 0 ? before - 1 : 0;
    adverts_set(&a->others, &key, after, &before);
    if ((before > 0) != (after > 0) && local == 0)
        advertise_to_all_inbound(at, caller, key.subject, key.queue, after > 0);
}

struct gateway_account *gateway_account_new(struct env *env)
{
    struct gateway_account *a = must_calloc(1, sizeof *a);
    env_random(env, &a->others.table.seed, sizeof a->others.table.seed);
    return a;
}

void gateway_account_free(struct gateway_account *a)
{
    if (a != NULL)
        adverts_free(&a->others);
    free(a);
}

/* ---- replaying the existing interest ---- */

static void advertise_replayed_subject(void *ctx, struct epoch_reader *, slice subject, slice queue, uint64_t,
                                       uint64_t after)
{
    struct gateway *g = ctx;
    if (g->replay_plain || queue.len > 0)
        tell(g, &g->link.conn.loop->touched, g->replay_at, subject, queue,
             after + count_remote_interest(g->replay_at, subject, queue) > 0);
}

/* Starts the replay of the current account. Returns false if this pass has nothing to send for it. */
static bool enter_account(struct gateway *g)
{
    const struct account_link *at = g->replay_at;
    slice name = at->account->name;
    enum stage stage = g->replay_plain ? ALL : GROUPS;
    if (accounts_find(accounts_now(g->link.params->accounts), name) != at->account)
        return false; /* a reload has removed it */
    pthread_mutex_lock(&g->lock);
    bool enter = stage_of(g, at) < stage && set_stage(g, at, stage);
    if (enter && g->replay_plain)
        write_command(g, &g->link.conn.loop->touched, name, GATEWAY_ALL_BEGIN);
    pthread_mutex_unlock(&g->lock);
    return enter;
}

static void leave_account(struct gateway *g)
{
    if (g->replay_within && g->replay_plain)
        write_command(g, &g->link.conn.loop->touched, g->replay_at->account->name, GATEWAY_ALL_END);
    g->replay_within = false;
    g->replay = (struct sublist_scan){0};
    g->replay_at = g->replay_at->next;
}

static struct account_link *first_account(const struct gateway *g)
{
    struct fabric *f = gateways_of(g)->fabric;
    pthread_mutex_lock(&f->lock);
    struct account_link *first = f->links;
    pthread_mutex_unlock(&f->lock);
    return first;
}

static void begin_walk(struct gateway *g, bool plain)
{
    g->replay_plain = plain;
    g->replay_first = g->replay_at = first_account(g);
}

static void send_cluster_gossip(void *ctx, const struct codec_info *info)
{
    struct gateway *g = ctx;
    struct codec_out out = MUST_OUT;
    if (!slice_eq_str(info->gateway, g->name))
        codec_info_write(&out, info, CODEC_INFO_NO_SPACE);
    link_send_lines(&g->link, &out, &g->link.conn.loop->touched);
}

/* Gossips all known clusters to the peer, once for each connection. */
static void gossip_known_clusters(struct gateway *g)
{
    struct gateways *gs = gateways_of(g);
    const struct codec_info like = {.server_id = gs->options.info.server_id, .gateway_cmd = GATEWAY_GOSSIP};
    if (!g->greeted)
        clusters_each(gs, &like, send_cluster_gossip, g);
    g->greeted = true;
}

/* Sends one page of an account's interest. Returns false when all accounts have been advertised. */
static bool replay_page(struct gateway *g)
{
    struct net_loop *l = g->link.conn.loop;
    if (g->replay_at == NULL && !g->replay_plain) {
        gossip_known_clusters(g);
        begin_walk(g, true);
    } else if (g->replay_at == NULL) {
        if (g->replay_first == first_account(g))
            return false; /* No account was added during the replay. */
        begin_walk(g, false);
    }
    if (g->replay_at == NULL)
        return true;
    g->replay_within = g->replay_within || enter_account(g);
    if (!g->replay_within || !sublist_replay_step(g->replay_at->account->sublist, &g->replay, &l->reader,
                                                  advertise_replayed_subject, g))
        leave_account(g);
    return true;
}

/* Replays a few pages in each turn, so that a million subscriptions do not stall the loop, while small
 * accounts are advertised at once. */
static void replay_some(void *ctx)
{
    struct gateway *g = ctx;
    struct net_loop *l = g->link.conn.loop;
    for (int i = 0; i < PAGES; i++) {
        if (g->link.conn.closing || !replay_page(g))
            return;
    }
    if (!g->link.conn.closing)
        net_arm(l, &g->replay_timer, l->now, replay_some, g);
}

void gateway_begin_advertising(struct gateway *g)
{
    if (g->replay_at != NULL)
        return; /* A replay is running, and checks for new accounts when it ends. */
    begin_walk(g, false);
    replay_some(g);
}

void gateway_end_advertising(struct gateway *g)
{
    net_disarm(g->link.conn.loop, &g->replay_timer);
    pthread_mutex_lock(&g->lock);
    adverts_free(&g->adverts);
    pthread_mutex_unlock(&g->lock);
}

/* ---- accounts without interest ---- */

static bool is_empty(const struct account_link *at)
{
    return sublist_count(at->account->sublist) <=
           atomic_load_explicit(&at->account->abroad, memory_order_relaxed);
}

void gateway_send_no_interest(struct gateway *g, slice account, const struct account_link *at)
{
    const struct adverts_key stranger = {0, account, SLICE_EMPTY, SLICE_EMPTY};
    uint64_t before = 0;
    bool tell = false;
    pthread_mutex_lock(&g->lock);
    if (at != NULL) {
        tell = stage_of(g, at) == ALL && is_empty(at) && set_stage(g, at, NOBODY);
    } else {
        if (g->strangers < UNKNOWN_ACCOUNTS_MAX || adverts_get(&g->adverts, &stranger) > 0) {
            adverts_set(&g->adverts, &stranger, 1, &before);
            tell = before == 0;
        }
        g->strangers += tell;
    }
    if (tell)
        write_account(g, &g->link.conn.loop->touched, account, false);
    pthread_mutex_unlock(&g->lock);
}

void gateway_each_advertised(struct gateway *g, slice name,
                             void (*fn)(void *ctx, const struct gateway_account_view *a), void *ctx)
{
    static const char *const modes[] = {
        [GROUPS] = "Optimistic", [ALL] = "Interest-Only", [NOBODY] = "Optimistic"};
    for (const struct account_link *at = first_account(g); at != NULL; at = at->next) {
        pthread_mutex_lock(&g->lock);
        enum stage stage = stage_of(g, at);
        pthread_mutex_unlock(&g->lock);
        const struct gateway_account_view a = {.name = at->account->name, .mode = modes[stage]};
        if (stage != NOT_BEGUN && (name.len == 0 || slice_eq(name, a.name)))
            fn(ctx, &a);
    }
}
