#include "jetstream/raft_groups/manager_private.h"

#include "base/array.h"
#include "base/container_of.h"
#include "base/duration.h"
#include "base/letter_case.h"
#include "base/must.h"
#include "store/format/hash.h"

#include <stdio.h>
#include <assert.h>
#include <stdlib.h>

#define CHECK_EVERY (90 * NS_PER_SECOND)
#define SILENT      (150 * NS_PER_SECOND) /* A server that has been silent for this long counts as offline. */

enum {
    LETTERS_MAX = 16384,
    PEERS_MAX = 4096, /* The most servers that the table holds. */
};
#define QUEUED_BYTES_MAX ((size_t)64 << 20)

enum tag { TAG_STATS, TAG_GONE, TAG_DUCK, TAG_FITNESS, TAGS };

/* An immutable version of the table, which other loops read. */
struct shown {
    struct epoch_node dead; /* Must be the first member. */
    struct js_peers peers;
    struct js_peer list[];
};

struct known {
    struct js_peer peer;
    struct peer_event *told;
    int64_t heard;
    bool ended; /* the process with peer.server_id has announced its shutdown */
};

struct peer_table {
    struct internal_sub box; /* Must be the first member. */
    struct js_cluster *cluster;
    struct account *account;
    struct sub *subs[TAGS];
    struct net_timer check;
    struct known *list;
    size_t count, cap;
    _Atomic(struct shown *) shown;
};

raft_id js_peer_id(slice server_name)
{
    char text[8];
    hash_name8(server_name, text);
    return raft_id_of(text);
}

const struct js_peer *js_peers_find(const struct js_peers *all, raft_id id)
{
    for (size_t i = 0; i < all->count; i++) {
        if (all->list[i].id == id)
            return &all->list[i];
    }
    return NULL;
}

const struct js_peer *js_peers_named(const struct js_peers *all, slice name_or_id)
{
    for (size_t i = 0; i < all->count; i++) {
        if (slice_eq(all->list[i].name, name_or_id))
            return &all->list[i];
    }
    return name_or_id.len == sizeof(raft_id) ? js_peers_find(all, raft_id_of((const char *)name_or_id.ptr))
                                             : NULL;
}

bool js_peer_has_tag(const struct js_peer *p, slice tag)
{
    for (size_t i = 0; i < p->tag_count; i++) {
        if (text_equal_lower(p->tags[i], tag))
            return true;
    }
    return false;
}

bool js_peer_is_older(const struct js_peer *p, unsigned version)
{
    char text[32];
    unsigned v[3] = {0};
    snprintf(text, sizeof text, "%.*s", (int)p->version.len, (const char *)slice_ptr(p->version));
    return sscanf(text, "%u.%u.%u", &v[0], &v[1], &v[2]) >= 2 &&
           v[0] * 1000000 + v[1] * 1000 + v[2] < version;
}

const struct js_peers *js_peers_now(const struct peer_table *b)
{
    return &atomic_load_explicit(&b->shown, memory_order_acquire)->peers;
}

/* ---- publishing the table ---- */

static void free_retired(struct epoch_node *n)
{
    free(n);
}

static void free_retired_event(struct epoch_node *n)
{
    peer_event_free(CONTAINER_OF(n, struct peer_event, dead));
}

/* Publishes a new version of the table for other loops. */
static void publish_table(struct peer_table *b)
{
    struct epoch_reader *r = &b->cluster->api_loop->reader;
    struct shown *s = must_malloc(sizeof *s + b->count * sizeof s->list[0]);
    for (size_t i = 0; i < b->count; i++)
        s->list[i] = b->list[i].peer;
    s->peers = (struct js_peers){.count = b->count, .list = s->list};
    struct shown *old = atomic_exchange(&b->shown, s);
    if (old != NULL)
        epoch_retire(r, &old->dead, free_retired);
}

/* ---- updating the table ---- */

static struct known *find(struct peer_table *b, raft_id id)
{
    for (size_t i = 0; i < b->count; i++) {
        if (b->list[i].peer.id == id)
            return &b->list[i];
    }
    return NULL;
}

static struct known *add(struct peer_table *b)
{
    if (b->count >= PEERS_MAX)
        return NULL;
    ARRAY_MUST_RESERVE(b->list, b->cap, b->count + 1, 8);
    b->list[b->count] = (struct known){.told = NULL};
    return &b->list[b->count++];
}

static void notify_meta(struct peer_table *b)
{
    const struct js_cluster_options *o = &b->cluster->options;
    if (o->meta != NULL && o->meta->peers_changed != NULL)
        o->meta->peers_changed(o->meta_ctx);
}

static bool same_domain(const struct peer_table *b, slice domain)
{
    slice ours = b->cluster->options.domain;
    return domain.len == 0 || ours.len == 0 || slice_eq(domain, ours);
}

static bool is_go_server_that_accepts_streams(const struct js_peer *p)
{
    return p->selectable && !p->is_midge;
}

static void warn_that_peer_is_go_server(const struct peer_table *b, slice name)
{
    log_wrn(b->cluster->options.log,
            "JetStream peer \"%.*s\" is a Go server. Until it is replaced, do not "
            "scale or move streams, remove servers, change volumes or add clusters: see docs/migrating.md",
            LOG_SLICE(name));
}

/* Returns true for a non-member with another cluster name. While the meta log is empty it returns false. */
static bool is_of_other_cluster(const struct js_cluster *c, const struct js_peer *p)
{
    if (c->meta.group == NULL || slice_eq(p->cluster, c->options.cluster))
        return false;
    const struct raft_status s = js_group_state(c->meta.group);
    return s.pindex > 0 && !js_group_has_member(&s, p->id);
}

static void on_stats(struct peer_table *b, const struct internal_msg *l)
{
    struct peer_event *told = peer_event_read(l->data, false);
    if (told == NULL || !same_domain(b, told->doc.server.domain)) {
        if (told != NULL)
            peer_event_free(told);
        return;
    }
    struct js_peer peer;
    peer_event_to_peer(told, env_mono_ns(b->cluster->options.env), &peer);
    peer.reported_at = env_mono_ns(b->cluster->options.env);
    peer.own_clock = env_wall_ns(b->cluster->options.env) - env_mono_ns(b->cluster->options.env);
    peer.is_outsider = is_of_other_cluster(b->cluster, &peer);
    struct known *k = find(b, peer.id);
    /* After an allocation failure a server's statistics can lack its usage. The previous ones then hold. */
    bool partial = k != NULL && k->peer.online && k->peer.selectable && peer.jetstream && !peer.selectable &&
                   !peer.lame_duck;
    if (k != NULL && (k->ended || partial) && slice_eq(k->peer.server_id, peer.server_id)) {
        peer_event_free(told);
        return;
    }
    /* A Go server announces lame duck mode only once, in an event, so keep the flag. */
    peer.lame_duck |= k != NULL && k->peer.lame_duck && slice_eq(k->peer.server_id, peer.server_id);
    peer.evacuated = k != NULL && k->peer.evacuated && slice_eq(k->peer.server_id, peer.server_id);
    peer.report = k != NULL ? k->peer.report : NULL;
    bool news = k == NULL || k->peer.lame_duck != peer.lame_duck || k->peer.selectable != peer.selectable ||
                !k->peer.online;
    bool other_traffic = k == NULL || k->peer.account_nrg != peer.account_nrg;
    if (k == NULL && (k = add(b)) == NULL) {
        peer_event_free(told);
        return;
    }
    struct known before = *k;
    *k = (struct known){.peer = peer, .told = told, .heard = b->cluster->api_loop->now};
    publish_table(b);
    if (is_go_server_that_accepts_streams(&peer) && !is_go_server_that_accepts_streams(&before.peer))
        warn_that_peer_is_go_server(b, peer.name);
    if (before.told != NULL)
        epoch_retire(&b->cluster->api_loop->reader, &before.told->dead, free_retired_event);
    if (other_traffic)
        js_traffic_recheck(b->cluster);
    if (news) {
        js_member_names_add(b->cluster, &peer);
        notify_meta(b);
        js_meta_heartbeat(b->cluster);
    }
}

static struct js_report *report_of(const struct known *k)
{
    return (struct js_report *)(uintptr_t)k->peer.report; /* The table owns it. */
}

void js_peers_set_report(struct peer_table *b, raft_id id, struct js_report *report)
{
    struct known *k = find(b, id);
    if (k == NULL || (report != NULL && !k->peer.online)) {
        free(report);
        return;
    }
    struct js_report *old = report_of(k);
    k->peer.report = report;
    if (report != old)
        publish_table(b);
    if (old != NULL) {
        epoch_retire(&b->cluster->api_loop->reader, &old->dead, free_retired);
    }
}

static void set_offline(struct peer_table *b, struct known *k)
{
    if (k == NULL || !k->peer.online || k->peer.id == b->cluster->self)
        return;
    k->peer.online = false;
    publish_table(b);
    notify_meta(b); /* The periodic check of silent servers marks it offline later. */
}

void js_peers_linked(struct peer_table *b, raft_id id, bool there)
{
    struct known *k = find(b, id);
    if (!there) {
        set_offline(b, k);
    } else if (k != NULL && !k->peer.online) {
        k->peer.online = true;
        k->peer.lame_duck &= !k->ended;
        k->ended = false;
        k->heard = b->cluster->api_loop->now;
        publish_table(b);
        notify_meta(b); /* The server's next STATSZ marks it online. */
    }
}

static void on_shutdown_or_lame_duck(struct peer_table *b, const struct internal_msg *l)
{
    struct peer_event *told = peer_event_read(l->data, true);
    if (told == NULL)
        return;
    struct known *k = find(b, js_peer_id(told->doc.server.name));
    if (k != NULL && l->tag == TAG_DUCK) {
        k->peer.lame_duck = true;
        publish_table(b);
        notify_meta(b);
    } else if (k != NULL) {
        k->ended |= slice_eq(k->peer.server_id, told->doc.server.id);
        set_offline(b, k);
    }
    peer_event_free(told);
}

raft_id js_cluster_mark_peer(struct js_cluster *c, slice server_id, enum js_peer_mark mark)
{
    struct peer_table *b = c->peers;
    for (size_t i = 0; i < b->count && server_id.len > 0; i++) {
        struct js_peer *p = &b->list[i].peer;
        if (!slice_eq(p->server_id, server_id))
            continue;
        *(mark == JS_MARK_LEAVING ? &p->lame_duck : &p->evacuated) = true;
        publish_table(b); /* After a failure the next STATSZ publishes the change. */
        return p->id;
    }
    return 0;
}

static bool on_internal_msg(struct internal_sub *box, const struct internal_msg *l)
{
    struct peer_table *b = CONTAINER_OF(box, struct peer_table, box);
    if (l->tag == TAG_STATS)
        on_stats(b, l);
    else if (l->tag != TAG_FITNESS)
        on_shutdown_or_lame_duck(b, l);
    else if (l->from != FROM_CLIENT)
        js_fitness_receive(b->cluster, l->data);
    return true;
}

static void check(void *ctx)
{
    struct peer_table *b = ctx;
    struct net_loop *api_loop = b->cluster->api_loop;
    for (size_t i = 0; i < b->count; i++) {
        if (api_loop->now - b->list[i].heard > SILENT)
            set_offline(b, &b->list[i]);
    }
    net_arm(api_loop, &b->check, api_loop->now + CHECK_EVERY, check, b);
}

/* ---- lifecycle ---- */

/* Adds a provisional entry for this server, which its own STATSZ event later replaces. */
static void add_self(struct peer_table *b)
{
    const struct js_cluster_options *o = &b->cluster->options;
    struct known *k = add(b);
    assert(k != NULL);
    k->peer = (struct js_peer){.id = b->cluster->self,
                               .name = o->server,
                               .cluster = o->cluster,
                               .domain = o->domain,
                               .online = true,
                               .jetstream = true,
                               .account_nrg = true,
                               .is_midge = true};
    k->heard = env_mono_ns(o->env);
}

static bool listen_to_servers(struct peer_table *b)
{
    static const char *const subjects[TAGS] = {
        [TAG_STATS] = "$SYS.SERVER.*.STATSZ",
        [TAG_GONE] = "$SYS.SERVER.*.SHUTDOWN",
        [TAG_DUCK] = "$SYS.SERVER.*.LAMEDUCK",
        [TAG_FITNESS] = JS_FITNESS_SUBJECT,
    };
    for (uint32_t i = 0; i < TAGS; i++) {
        b->subs[i] = internal_sub_subscribe(&b->box, b->account, slice_str(subjects[i]), SLICE_EMPTY, i);
        if (b->subs[i] == NULL)
            return false;
    }
    return true;
}

struct peer_table *js_peers_new(struct js_cluster *c)
{
    struct peer_table *b = must_calloc(1, sizeof *b);
    b->cluster = c;
    add_self(b);
    publish_table(b);
    return b;
}

bool js_peers_listen(struct peer_table *b, struct account *system)
{
    struct net_loop *api_loop = b->cluster->api_loop;
    b->account = account_ref(system);
    internal_sub_init(&b->box, delivery_on(b->cluster->options.delivery, api_loop), LETTERS_MAX,
                      QUEUED_BYTES_MAX, on_internal_msg);
    net_arm(api_loop, &b->check, api_loop->now + CHECK_EVERY, check, b);
    return listen_to_servers(b);
}

static void on_queue_closed(struct internal_sub *box)
{
    (void)box; /* The queue is part of the table, which js_peers_free frees. */
}

void js_peers_close(struct peer_table *b)
{
    if (b->account == NULL)
        return;
    net_disarm(b->cluster->api_loop, &b->check);
    for (size_t i = 0; i < TAGS; i++) {
        if (b->subs[i] != NULL)
            internal_sub_unsubscribe(&b->box, b->account, b->subs[i]);
    }
    internal_sub_close(&b->box, on_queue_closed);
    account_unref(b->account, &b->cluster->api_loop->reader);
    b->account = NULL;
}

void js_peers_free(struct peer_table *b)
{
    for (size_t i = 0; i < b->count; i++) {
        if (b->list[i].told != NULL)
            peer_event_free(b->list[i].told);
        free(report_of(&b->list[i]));
    }
    free(atomic_load(&b->shown));
    free(b->list);
    free(b);
}
