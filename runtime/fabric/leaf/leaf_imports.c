/* Prevents duplicates when a leaf node and its hub have the same import, and both accounts are connected.
 *
 * A message then crosses twice: in the importer's account, and in the exporter's. The frame in the importer's
 * account carries an *import mark*: a pseudo queue group with a hash of the exporter and the subject there.
 * The server that receives the mark skips that service import. For a stream import it skips the non-queue
 * subscribers, because they get the message through the import.
 *
 * Only the dialling server is sure to have both connections. So the hub always writes and honors marks, while
 * the dialling server does so only if the exporter's connection permits the message. A mark uses the hub's
 * name for the exporter. Go servers get no marks. */
#include "fabric/leaf/leaf_private.h"

#include "account/share.h"
#include "base/hash.h"
#include "base/must.h"
#include "delivery/import.h"
#include "delivery/import_stream.h"
#include "delivery/peers.h"

#include <inttypes.h>
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

#define MARK_PREFIX PEERS_ONCE "i"

enum { CHAIN_MAX = 4 }; /* The most chained service imports that a frame reports as applied. */

static slice write_mark(slice hub_account, slice subject, char text[LEAF_IMPORT_MARK])
{
    snprintf(text, LEAF_IMPORT_MARK, MARK_PREFIX "%016" PRIx64,
             hash_bytes(subject, hash_bytes(hub_account, 0)));
    return slice_str(text);
}

static bool leads_to_same_hub(const struct leaf *f, const struct leaf *other)
{
    return other->link.dial != NULL && other->remote_account[0] != '\0' &&
           (f->cluster[0] != '\0' ? strcmp(f->cluster, other->cluster) : strcmp(f->name, other->name)) == 0;
}

static bool permissions_allow_subject_on_link(const struct leaf *f, slice subject, bool to_peer)
{
    return to_peer ? leaf_rules_to_peer(leaf_rules_of(f), subject, SLICE_EMPTY, SLICE_EMPTY)
                   : leaf_rules_from_peer(leaf_rules_of(f), subject, SLICE_EMPTY) == LEAF_ALLOW;
}

/* Returns the pseudo queue group that tells the peer to skip this import (see the top of this file). Returns
 * an empty slice if the message does not also cross a leaf connection in the exporter's account. */
static slice format_mark_to_skip_import(const struct leaf *f, const struct account *exporter, slice subject,
                                        bool to_peer, char text[LEAF_IMPORT_MARK])
{
    if (exporter->system || exporter == f->principal.account || subject.len == 0)
        return SLICE_EMPTY;
    if (f->link.dial == NULL)
        return write_mark(exporter->name, subject, text);
    const struct account_link *at = fabric_account(leaf_nodes_of(f)->fabric, exporter);
    struct leaf_account *a = at == NULL ? NULL : at->leafs;
    if (a == NULL)
        return SLICE_EMPTY;
    pthread_mutex_lock(&a->lock);
    const struct leaf *o = a->leafs;
    while (o != NULL && !(leads_to_same_hub(f, o) && permissions_allow_subject_on_link(o, subject, to_peer)))
        o = o->next;
    slice mark = o == NULL ? SLICE_EMPTY : write_mark(slice_str(o->remote_account), subject, text);
    pthread_mutex_unlock(&a->lock);
    return mark;
}

/* ---- to the peer ---- */

struct marking {
    const struct leaf *leaf;
    struct leaf_import_marks *room;
    size_t count;
};

/* Adds to m->room the import mark that makes the peer skip this service import. Then does the same for each
 * import of the exporter that the subject matches. */
static void make_peer_skip_service_imports(struct marking *m, const struct service_import *im, slice subject,
                                           unsigned depth)
{
    SCOPED_OUT text = {.grow = array_grow_out};
    slice there = import_exporter_subject(im, subject, &text);
    if (m->count < PASSED_IMPORTS_MAX)
        m->count +=
            format_mark_to_skip_import(m->leaf, im->exporter->account, there, true, m->room->texts[m->count])
                .len > 0;
    for (size_t i = 0; there.len > 0 && depth < CHAIN_MAX && i < im->exporter->service_count; i++) {
        if (codec_subject_matches(im->exporter->services[i].local, there))
            make_peer_skip_service_imports(m, &im->exporter->services[i], there, depth + 1);
    }
}

void leaf_add_applied_imports_to_frame(struct delivery *d, const struct leaf *f, slice subject,
                                       struct delivery_frame *to, struct leaf_import_marks *room)
{
    const struct passed_imports *passed = d->passed;
    room->groups = NULL;
    struct marking m = {f, room, 0};
    if (passed == NULL || f->link.header_allowance == 0)
        return;
    if (passed->exporter != NULL)
        m.count +=
            format_mark_to_skip_import(f, passed->exporter, passed->subject, true, room->texts[0]).len > 0;
    for (size_t i = 0; i < passed->service_count; i++) {
        const struct service_import *im = passed->services[i];
        /* `passed` also has imports of messages published during this delivery, so match the subject. */
        if (im->importer->account == f->principal.account && codec_subject_matches(im->local, subject))
            make_peer_skip_service_imports(&m, im, subject, 1);
    }
    const size_t count = m.count;
    if (count == 0)
        return;
    room->groups = must_malloc((to->group_count + count) * sizeof *room->groups);
    for (size_t i = 0; i < to->group_count + count; i++)
        room->groups[i] = i < to->group_count ? to->groups[i] : slice_str(room->texts[i - to->group_count]);
    to->groups = room->groups;
    to->group_count += count;
}

/* ---- from the peer ---- */

static bool has_import_mark(const struct origin *from)
{
    return from->group_count > 0 && slice_starts(from->groups[from->group_count - 1], SLICE_LIT(MARK_PREFIX));
}

bool leaf_peer_has_applied_import(const struct origin *from, const struct account *exporter, slice subject)
{
    char text[LEAF_IMPORT_MARK];
    if (!has_import_mark(from))
        return false;
    const struct leaf *f = leaf_of(link_of_peer(from->self));
    slice mark = format_mark_to_skip_import(f, exporter, subject, false, text);
    for (size_t i = 0; mark.len > 0 && i < from->group_count; i++) {
        if (slice_eq(from->groups[i], mark))
            return true;
    }
    return false;
}

bool leaf_will_import_also_deliver_msg(const struct leaf *f, const struct origin *from, slice subject)
{
    const struct share *share = has_import_mark(from) ? account_share(f->principal.account) : NULL;
    SCOPED_OUT text = {.grow = array_grow_out};
    bool repeats = false;
    for (size_t i = 0; share != NULL && !repeats && i < share->stream_count; i++) {
        const struct stream_import *im = share->streams[i].import;
        text.len = 0;
        repeats = codec_subject_matches(im->local, subject) &&
                  import_stream_map_to_exporter(im, subject, &text) > 0 &&
                  leaf_peer_has_applied_import(from, im->exporter, codec_out_slice(&text));
    }
    return repeats;
}
