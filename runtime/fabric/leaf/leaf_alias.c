/* Translates account names in the Nats-Request-Info header, which a service import adds to a request. Toward
 * the hub, the header must name the hub's account to which the local one is bound (docs/spec/fabric.md 5.12).
 * A hub accepts no other account name from a leaf node. */
#include "fabric/leaf/leaf_private.h"

#include "base/must.h"
#include "delivery/client_info.h"
#include "fabric/link/frame.h"

#include <midge/headers.h>
#include <stdlib.h>

struct leaf_alias {
    struct leaf_alias *next;
    slice ours, theirs; /* Both names point into `text`. */
    uint8_t text[];
};

static struct leaf_alias **find(struct leaf_nodes *n, slice ours)
{
    struct leaf_alias **at = &n->aliases;
    while (*at != NULL && !slice_eq((*at)->ours, ours))
        at = &(*at)->next;
    return at;
}

static struct leaf_alias *make(slice ours, slice theirs)
{
    struct leaf_alias *a = must_malloc(sizeof *a + ours.len + theirs.len);
    memcpy(a->text, slice_ptr(ours), ours.len);
    memcpy(a->text + ours.len, slice_ptr(theirs), theirs.len);
    a->ours = slice_make(a->text, ours.len);
    a->theirs = slice_make(a->text + ours.len, theirs.len);
    return a;
}

void leaf_learn_alias(struct leaf *f)
{
    struct leaf_nodes *n = leaf_nodes_of(f);
    slice ours = f->principal.account->name, theirs = slice_str(f->remote_account);
    if (theirs.len == 0)
        return;
    struct leaf_alias *now = slice_eq(ours, theirs) ? NULL : make(ours, theirs);
    pthread_mutex_lock(&n->alias_lock);
    struct leaf_alias **at = find(n, ours), *old = *at;
    if (old != NULL)
        *at = old->next;
    if (now != NULL) {
        now->next = n->aliases;
        n->aliases = now;
    }
    atomic_store(&n->has_aliases, n->aliases != NULL);
    pthread_mutex_unlock(&n->alias_lock);
    free(old);
}

void leaf_aliases_free(struct leaf_nodes *n)
{
    while (n->aliases != NULL) {
        struct leaf_alias *next = n->aliases->next;
        free(n->aliases);
        n->aliases = next;
    }
    pthread_mutex_destroy(&n->alias_lock);
}

/* Makes `info` the message's only Nats-Request-Info. Returns false on allocation failure. */
static bool replace_request_info_header(struct message *m, const struct client_info *info,
                                        struct codec_out *hdr)
{
    SCOPED_OUT json = {.grow = array_grow_out}, rest = {.grow = array_grow_out};
    struct codec_json_writer w = codec_json_writer_on(&json);
    codec_json_write(&w, &client_info_table, info);
    codec_headers_strip(&rest, m->hdr, SLICE_LIT(CLIENT_INFO_HEADER));
    bool ok = codec_out_ok(&json) && codec_out_ok(&rest);
    if (ok)
        codec_headers_set_unchecked(hdr, codec_out_slice(&rest), SLICE_LIT(CLIENT_INFO_HEADER),
                                    codec_out_slice(&json));
    ok = ok && codec_out_ok(hdr);
    if (ok) {
        m->hdr = codec_out_slice(hdr);
        m->body = NULL; /* The shared body still has the old headers. */
    }
    return ok;
}

bool leaf_rename_requestor(struct leaf *f, struct message *m, struct codec_out *hdr)
{
    struct leaf_nodes *n = leaf_nodes_of(f);
    uint8_t room[CLIENT_INFO_ROOM];
    struct client_info info;
    if (m->reply.len == 0 || m->hdr.len == 0 || !atomic_load(&n->has_aliases) ||
        !client_info_read(m->hdr, &info, room))
        return true;
    pthread_mutex_lock(&n->alias_lock);
    const struct leaf_alias *a = *find(n, info.account);
    if (a != NULL)
        info.account = a->theirs;
    const bool ok = a == NULL || replace_request_info_header(m, &info, hdr);
    pthread_mutex_unlock(&n->alias_lock);
    return ok;
}

bool leaf_may_trust_client_info_header(const struct leaf *f, slice reply, slice hdr)
{
    slice value;
    /* A peer that dials in and calls itself a hub is not trusted as one: this server did not choose it. */
    const bool is_own_hub = f->link.dial != NULL && f->link.peer.spoke;
    return reply.len == 0 || hdr.len == 0 || is_own_hub || f->principal.account->system ||
           !codec_headers_get_unchecked(hdr, SLICE_LIT(CLIENT_INFO_HEADER), &value);
}

bool leaf_set_account_in_request_info(const struct leaf *f, struct frame_message *received,
                                      struct codec_out *hdr)
{
    struct message *m = &received->message;
    uint8_t room[CLIENT_INFO_ROOM];
    struct client_info info;
    if (leaf_may_trust_client_info_header(f, m->reply, m->hdr) || !client_info_read(m->hdr, &info, room) ||
        slice_eq(info.account, f->principal.account->name))
        return true;
    info.account = f->principal.account->name;
    const bool ok = replace_request_info_header(m, &info, hdr);
    message_sizes(m, &received->sizes);
    return ok;
}
