/* Describes leaf connections for system events and for monitoring. */
#include "base/container_of.h"
#include "fabric/leaf/leaf_private.h"
#include "fabric/view.h"

#include "base/array.h"
#include "base/must.h"
#include "client/closed.h"
#include "delivery/client_info.h"
#include "codec/bytes.h"

#include <stdio.h>
#include <stdlib.h>

/* ---- events ---- */

static void fill_client_info(const struct leaf *f, struct client_info *out)
{
    const struct link *l = &f->link;
    const struct account *a = f->principal.account;
    const struct login *login = principal_login(&f->principal);
    *out = (struct client_info){.host = slice_str(l->ip),
                                .id = l->peer.number,
                                .account = a != NULL ? a->name : SLICE_LIT(ACCOUNT_GLOBAL),
                                .user = slice_str(f->user),
                                .rtt = atomic_load_explicit(&l->rtt, memory_order_relaxed),
                                .kind = SLICE_LIT("Leafnode")};
    if (l->dial == NULL) { /* Name and version are reported only for accepted connections. */
        out->name = slice_str(f->name);
        out->version = slice_str(f->version);
    }
    out->issuer_key = login_issuer_key(login, a);
    if (login != NULL && !login->called_out) {
        out->jwt = f->jwt != NULL ? slice_str(f->jwt) : SLICE_EMPTY;
        out->name_tag = login->user->name;
        out->tags = login->user->tags;
    }
    out->start = time_text_local(l->started, out->start_text);
}

static void describe_requestor(const struct origin_client *who, struct client_info *out)
{
    const struct leaf *f = CONTAINER_OF(who, struct leaf, who);
    fill_client_info(f, out);
    out->cluster = leaf_nodes_of(f)->options.info.cluster;
}

void leaf_init_requestor(struct leaf *f)
{
    f->who = (struct origin_client){.cid = f->link.peer.number, .tell = describe_requestor};
}

/* Publishes a system event about the connection. If `account` is NULL, it uses the connection's account, or
 * else the global account. */
static void report(struct leaf *f, enum client_event_kind news, struct account *account, const char *reason)
{
    struct client_host *h = leaf_nodes_of(f)->options.client_host;
    struct link *l = &f->link;
    struct client_info info;
    if (h == NULL || h->report == NULL || l->conn.loop->stopping)
        return;
    fill_client_info(f, &info);
    account = account != NULL ? account : f->principal.account;
    struct client_report r = {.news = news,
                              .account =
                                  account != NULL ? account : accounts_global(accounts_now(&h->accounts)),
                              .info = &info,
                              .in_msgs = atomic_load_explicit(&l->in_msgs, memory_order_relaxed),
                              .in_bytes = atomic_load_explicit(&l->in_bytes, memory_order_relaxed),
                              .reason = reason,
                              .joined = true};
    outbox_lock(&l->conn.out);
    r.out_msgs = l->conn.out.msgs;
    r.out_bytes = l->conn.out.bytes;
    outbox_unlock(&l->conn.out);
    h->report(h->report_ctx, delivery_on(l->params->delivery, l->conn.loop), &r);
}

void leaf_report(struct leaf *f, enum client_event_kind news)
{
    report(f, news, NULL, f->link.reason != NULL ? f->link.reason : "Client Closed");
}

void leaf_report_refusal(struct leaf *f, struct account *service, const char *reason)
{
    report(f, CLIENT_REFUSED, service, reason);
}

/* ---- closed connections ---- */

void leaf_record_closed(struct leaf *f)
{
    const struct client_host *h = leaf_nodes_of(f)->options.client_host;
    struct link *l = &f->link;
    if (h == NULL || h->closed == NULL || l->conn.loop->stopping)
        return;
    const char *reason = l->reason != NULL ? l->reason : "Client Closed";
    slice account = f->principal.account == NULL ? SLICE_EMPTY : f->principal.account->name;
    size_t room = strlen(reason) + strlen(l->ip) + strlen(f->name) + strlen(f->version) + strlen(f->user) +
                  strlen(f->proxy);
    struct client_view *v = must_calloc(1, sizeof *v + room + account.len);
    int64_t last = atomic_load_explicit(&l->last, memory_order_relaxed);
    uint8_t *text = v->strings;
    atomic_init(&v->refs, 1);
    v->leaf = true;
    v->cid = l->peer.number;
    v->start = l->started;
    v->stop = env_wall_ns(l->params->env);
    v->uptime = v->stop - v->start;
    v->last_active = last > 0 ? last : l->started;
    v->idle = v->stop - v->last_active;
    v->rtt = atomic_load_explicit(&l->rtt, memory_order_relaxed);
    v->port = l->port;
    v->in_msgs = atomic_load_explicit(&l->in_msgs, memory_order_relaxed);
    v->in_bytes = atomic_load_explicit(&l->in_bytes, memory_order_relaxed);
    outbox_lock(&l->conn.out);
    v->out_msgs = l->conn.out.msgs;
    v->out_bytes = l->conn.out.bytes;
    outbox_unlock(&l->conn.out);
    v->left = bytes_keep(&text, slice_str(reason));
    v->ip = bytes_keep(&text, slice_str(l->ip));
    v->name = bytes_keep(&text, slice_str(f->name));
    v->version = bytes_keep(&text, slice_str(f->version));
    v->user = bytes_keep(&text, slice_str(f->user));
    v->proxy = bytes_keep(&text, slice_str(f->proxy));
    v->account = bytes_keep(&text, account);
    closed_ring_add(h->closed, v);
}

/* ---- views ---- */

struct views {
    struct leaf_view *list;
    size_t count, room;
};

static void make_room(struct views *v)
{
    ARRAY_MUST_RESERVE(v->list, v->room, v->count + 1, 16);
}

static void fill_leaf_view(struct leaf *f, struct leaf_view *v)
{
    struct link *l = &f->link;
    *v = (struct leaf_view){.lid = l->peer.number,
                            .account = f->principal.account->name,
                            .port = l->port,
                            .is_spoke = l->peer.spoke,
                            .is_isolated = f->link.peer.isolated,
                            .websocket = l->websocket,
                            .compression = compression_text(
                                atomic_load_explicit(&l->effective_compression, memory_order_relaxed)),
                            .rtt = atomic_load_explicit(&l->rtt, memory_order_relaxed),
                            .in_msgs = atomic_load_explicit(&l->in_msgs, memory_order_relaxed),
                            .in_bytes = atomic_load_explicit(&l->in_bytes, memory_order_relaxed),
                            .subscriptions = f->interests,
                            .subjects = {.grow = array_grow_out}};
    v->jwt = f->jwt == NULL ? NULL : must_strdup(f->jwt);
    v->issuer = f->issuer == NULL ? NULL : must_strdup(f->issuer);
    v->tags = f->tags == NULL ? NULL : must_strdup(f->tags);
    v->started = l->started;
    v->last = atomic_load_explicit(&l->last, memory_order_relaxed);
    v->last = v->last > 0 ? v->last : l->started;
    snprintf(v->user, sizeof v->user, "%s", f->user);
    snprintf(v->proxy, sizeof v->proxy, "%s", f->proxy);
    snprintf(v->version, sizeof v->version, "%s", f->version);
    snprintf(v->name, sizeof v->name, "%s", f->name);
    snprintf(v->ip, sizeof v->ip, "%s", l->ip);
    outbox_lock(&l->conn.out);
    v->out_msgs = l->conn.out.msgs;
    v->out_bytes = l->conn.out.bytes;
    v->pending = l->conn.out.pending;
    v->rate = f->rate;
    outbox_unlock(&l->conn.out);
}

static struct leaf_view *view_of_sub(struct views *v, size_t first, const struct sub *sub)
{
    const struct leaf *f = leaf_of_sub(sub);
    for (size_t i = first; f != NULL && i < v->count; i++) {
        if (v->list[i].lid == f->link.peer.number)
            return &v->list[i];
    }
    return NULL;
}

/* Adds the subjects of the account's leaf subscriptions to the views from index `first` on. The caller holds
 * the account's lock. */
static void add_subjects(const struct leaf_account *a, struct views *v, size_t first)
{
    for (struct table_link *at = table_after(&a->leaf_subs, NULL); at != NULL;
         at = table_after(&a->leaf_subs, at)) {
        for (const struct remote_sub *w = CONTAINER_OF(at, struct remote_sub, link); w != NULL; w = w->next) {
            struct leaf_view *of = view_of_sub(v, first, w->sub);
            if (of == NULL)
                continue;
            codec_out_put(&of->subjects, sub_subject(w->sub));
            codec_out_byte(&of->subjects, '\0');
        }
    }
}

static bool add_account(struct leaf_account *a, bool subjects, struct views *v)
{
    size_t first = v->count;
    bool ok = true;
    pthread_mutex_lock(&a->lock);
    for (struct leaf *f = a->leafs; ok && f != NULL; f = f->next) {
        make_room(v);
        fill_leaf_view(f, &v->list[v->count++]);
    }
    if (ok && subjects && v->count > first)
        add_subjects(a, v, first);
    pthread_mutex_unlock(&a->lock);
    return ok;
}

bool fabric_leaf_views(const struct fabric *f, slice account, bool subjects, struct leaf_view **list,
                       size_t *count)
{
    struct views v = {.list = NULL};
    bool ok = true;
    const struct account_link *at = f == NULL ? NULL : fabric_first_link((struct fabric *)(uintptr_t)f);
    for (; ok && at != NULL; at = at->next) {
        if (at->leafs != NULL && (account.len == 0 || slice_eq(account, at->account->name)))
            ok = add_account(at->leafs, subjects, &v);
    }
    *list = v.list;
    *count = v.count;
    return ok;
}

void fabric_free_leaf_views(struct leaf_view *list, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        free(list[i].subjects.ptr);
        free(list[i].jwt);
        free(list[i].issuer);
        free(list[i].tags);
    }
    free(list);
}

int fabric_leaf_port(const struct fabric *f)
{
    return f == NULL || f->leafs == NULL ? 0 : leaf_nodes_port(f->leafs);
}
