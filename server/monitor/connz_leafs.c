/* Leaf nodes and hubs among the connections: docs/spec/monitoring-events.md 7.3. */
#include "server/monitor/connz_private.h"

#include "base/must.h"
#include "fabric/view.h"
#include "codec/bytes.h"
#include <midge/subject.h>
#include <stdlib.h>

static size_t subject_count(const struct leaf_view *l)
{
    size_t n = 0;
    for (size_t at = 0; codec_out_ok(&l->subjects) && at < l->subjects.len; at++)
        n += l->subjects.ptr[at] == '\0';
    return n;
}

/* Returns whether some subject matches both `pattern` and one of the leaf node's subscriptions. */
static bool overlaps(const struct leaf_view *l, slice pattern)
{
    for (size_t at = 0; codec_out_ok(&l->subjects) && at < l->subjects.len;) {
        slice subject = slice_str((const char *)l->subjects.ptr + at);
        if (codec_subject_collide(subject, pattern))
            return true;
        at += subject.len + 1;
    }
    return false;
}

static void add_subjects(struct client_view *v, const struct leaf_view *l, uint8_t **text)
{
    size_t count = subject_count(l);
    v->subs = calloc(1, sizeof *v->subs + count * sizeof v->subs->subs[0]);
    for (size_t at = 0; v->subs != NULL && v->subs->count < count;) {
        slice subject = bytes_keep(text, slice_str((const char *)l->subjects.ptr + at));
        v->subs->subs[v->subs->count++] = (struct client_sub_view){.subject = subject, .sid = subject};
        at += subject.len + 1;
    }
}

/* Returns a client view that describes a leaf node connection. The caller owns it. */
static struct client_view *client_view_of_leaf(const struct connz *z, const struct leaf_view *l)
{
    const struct connz_options *o = &z->options;
    slice name = slice_str(l->name), ip = slice_str(l->ip), user = slice_str(l->user),
          version = slice_str(l->version);
    bool subs = o->subs || o->subs_detail;
    const struct accounts *all = accounts_now(&z->ask->monitor->config.host->accounts);
    const struct account *account = accounts_find(all, l->account);
    slice tag = account == NULL ? l->account : accounts_tag(all, account), proxy = slice_str(l->proxy);
    slice jwt = slice_str(l->jwt == NULL ? "" : l->jwt),
          issuer = slice_str(l->issuer == NULL ? "" : l->issuer);
    slice tags = slice_str(l->tags == NULL ? "" : l->tags);
    size_t room = tags.len + tag.len + proxy.len + jwt.len + issuer.len + name.len + ip.len + user.len +
                  version.len + l->account.len + (subs ? l->subjects.len : 0);
    struct client_view *v = must_calloc(1, sizeof *v + room);
    uint8_t *text = v->strings;
    atomic_init(&v->refs, 1);
    v->leaf = true;
    v->cid = l->lid;
    v->start = l->started;
    v->last_active = l->last;
    v->uptime = z->now - l->started;
    v->idle = z->now - l->last;
    v->rtt = l->rtt;
    v->port = l->port;
    v->pending = l->pending;
    v->in_msgs = l->in_msgs;
    v->in_bytes = l->in_bytes;
    v->out_msgs = l->out_msgs;
    v->out_bytes = l->out_bytes;
    v->sub_count = l->subscriptions;
    v->rate = l->rate;
    v->ip = bytes_keep(&text, ip);
    v->name = bytes_keep(&text, name);
    v->version = bytes_keep(&text, version);
    v->user = bytes_keep(&text, user);
    v->account = bytes_keep(&text, l->account);
    v->account_tag = bytes_keep(&text, tag);
    v->proxy = bytes_keep(&text, proxy);
    v->jwt = bytes_keep(&text, jwt);
    v->tags = bytes_keep(&text, tags);
    v->issuer_key = bytes_keep(&text, issuer);
    if (subs)
        add_subjects(v, l, &text);
    return v;
}

void connz_add_leafs(struct connz *z)
{
    const struct connz_options *o = &z->options;
    struct leaf_view *list;
    size_t count;
    fabric_leaf_views(z->ask->monitor->fabric, o->account,
                      o->subs || o->subs_detail || o->filter_subject.len > 0, &list, &count);
    z->views = must_realloc(z->views, (z->count + count) * sizeof(struct client_view *));
    for (size_t i = 0; i < count; i++) {
        bool fits = connz_passes_filters(o, list[i].lid, slice_str(list[i].user), SLICE_EMPTY) &&
                    (o->filter_subject.len == 0 || overlaps(&list[i], o->filter_subject));
        struct client_view *v = fits ? client_view_of_leaf(z, &list[i]) : NULL;
        z->total += fits;
        if (v != NULL)
            z->views[z->count++] = v;
    }
    fabric_free_leaf_views(list, count);
}
