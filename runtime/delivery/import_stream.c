#include "delivery/import_stream.h"
#include "delivery/stamp.h"

#include "account/share.h"
#include "base/container_of.h"
#include "base/list.h"
#include "base/log.h"
#include "base/must.h"
#include "delivery/msg_trace.h"
#include "delivery/peers.h"
#include "delivery/receivers.h"
#include "delivery/targets.h"
#include "interest/transform.h"
#include <errno.h>
#include <midge/subject.h>
#include <stdlib.h>

struct shadow {
    struct epoch_node dead;
    struct table_link link;
    struct sub *original;
    struct account *importer;     /* The account of the original subscription. */
    struct stream_import *import; /* a reference */
    /* The subscription in the exporter's sublist. It is removed before the shadow is freed. */
    struct sub *sub;
    /* The target of `sub` for a leaf connection, or NULL if the shadow itself is the target. */
    struct shadow_peer *peer;
    /* Marks a shadow that still applies, while shadows_follow compares the imports. */
    bool keep;
};

/* The proxy peer that represents a leaf connection in an exporter's account. */
struct shadow_peer {
    struct delivery_peer peer; /* first */
    struct epoch_node dead;
    struct shadow_peer *next;
    struct account *importer;
    struct stream_import *import; /* The shadows hold the references to this import. */
    size_t count;                 /* The number of shadows that use this peer. */
};

/* ---- messages ---- */

static slice local_subject(struct delivery *d, const struct stream_import *im, slice subject)
{
    struct codec_out *text = &d->local_subject;
    if (im->transform == NULL)
        return im->same ? subject : im->local;
    text->len = 0;
    transform_apply(im->transform, subject, 0, text);
    return codec_out_ok(text) ? codec_out_slice(text) : SLICE_EMPTY;
}

static enum mqtt_copy mqtt_copy_after_import(struct delivery *d, const struct origin *from,
                                             const struct account *importer, const struct stream_import *im,
                                             const struct message *m, slice local)
{
    bool follows = mqtt_copy_exists(from, m) &&
                   mqtt_hooks.delivery.copy_crosses_stream(d, importer, im, m->subject, local);
    return follows ? MQTT_COPY_STORED : MQTT_COPY_NONE;
}

static bool is_sent_through_forwarding_queue(struct delivery *d, const struct account *importer,
                                             const struct stream_import *im, const struct message *m,
                                             slice local)
{
    return mqtt_topic_of_stored_subject(local).len > 0 && mqtt_topic_of_stored_subject(m->subject).len > 0 &&
           mqtt_hooks.delivery.is_followed(d, im->exporter, importer);
}

/* Only the headers identify a dead letter. The exporter can name any account in them, so the importer's
 * streams get the letter marked as unverified. */
static bool is_dead_letter(const struct message *m)
{
    return m->hdr.len > 0 && targets_is_published_dead_letter(m);
}

static enum delivery_verdict take_traced(struct delivery *d, struct origin *from, const struct shadow *shadow,
                                         struct message *there)
{
    struct msg_trace *t = d->trace;
    bool follow = shadow->import->allow_trace;
    msg_trace_stream(t, d, shadow->importer->name, there->subject, follow);
    if (!follow && t->start.only)
        return DELIVERY_YES;
    if (!follow)
        msg_trace_pause(d);
    t->subscriber = shadow->importer;
    t->subscription = sub_subject(shadow->sub);
    enum delivery_verdict verdict = delivery_take(d, from, shadow->original, there);
    t->subscriber = NULL;
    msg_trace_resume(d, t);
    return verdict;
}

static enum delivery_verdict deliver_unverified_dead_letter(struct delivery *d, struct origin *from,
                                                            const struct shadow *shadow, struct message there)
{
    struct unchecked_letter room;
    const enum delivery_verdict verdict = !targets_mark_dead_letter_unverified(&there, &room) ? DELIVERY_NO
                                          : d->trace == NULL
                                              ? delivery_take(d, from, shadow->original, &there)
                                              : take_traced(d, from, shadow, &there);
    if (codec_out_ok(&room.hdr)) /* Other receivers cannot share this body, as its headers were changed. */
        body_drop(there.body);
    free(room.hdr.ptr);
    return verdict;
}

static const struct share *sharing_config_of_exporter(const struct stream_import *im)
{
    return im->exporter == NULL ? NULL : account_share(im->exporter);
}

/* `there` is `m` as the importing account sees it. `shadow` stands for the importer's subscription. */
static inline enum delivery_verdict offer_to_importer(struct delivery *d, struct origin *from,
                                                      const struct shadow *shadow, const struct message *m,
                                                      struct message *there)
{
    if (delivery_kind(shadow->original) == DELIVERY_SERVICE) { /* The subscriber is a JetStream stream. */
        if (is_sent_through_forwarding_queue(d, shadow->importer, shadow->import, m, there->subject))
            return DELIVERY_NO;
        if (is_dead_letter(there))
            return deliver_unverified_dead_letter(d, from, shadow, *there);
    }
    enum mqtt_copy copy = from->mqtt_copy;
    if (delivery_kind(shadow->original) == DELIVERY_MQTT)
        from->mqtt_copy =
            mqtt_copy_after_import(d, from, shadow->importer, shadow->import, m, there->subject);
    enum delivery_verdict verdict = d->trace == NULL ? delivery_take(d, from, shadow->original, there)
                                                     : take_traced(d, from, shadow, there);
    from->mqtt_copy = copy;
    return verdict;
}

/* `there` is the importer's copy of `m`. If a receiver gave it a shared body, `m` now uses that body too. */
static void reuse_importers_payload_buffer(struct message *m, const struct message *there)
{
    m->body = there->body;
    m->hdr = there->hdr;
    m->data = there->data;
}

static enum delivery_verdict deliver_to_shadow(struct delivery *d, struct origin *from, struct sub *sub,
                                               struct message *m)
{
    struct shadow *shadow = (struct shadow *)sub->target;
    const struct share *share = account_share(shadow->importer);
    enum delivery_verdict verdict;
    /* A message that came through a service import is not forwarded through a stream import. */
    if (from->imported)
        return DELIVERY_NO;
    struct message there = *m;
    there.subject = local_subject(d, shadow->import, m->subject);
    if (there.subject.len == 0)
        return DELIVERY_NO;
    if (stamp_is_enabled_for_account(share)) {
        struct stamped room;
        struct message *stamped =
            stamp_on_import(share, &there, sharing_config_of_exporter(shadow->import), m->subject, &room);
        verdict = stamped != NULL ? offer_to_importer(d, from, shadow, m, stamped) : DELIVERY_NO;
        stamp_free_message_copy(&room);
    } else {
        verdict = offer_to_importer(d, from, shadow, m, &there);
    }
    reuse_importers_payload_buffer(m, &there);
    return verdict;
}

static bool forward_to_leaf_traced(struct delivery *d, struct origin *from, const struct shadow_peer *p,
                                   const struct delivery_frame *to, struct message *there)
{
    struct msg_trace *t = d->trace;
    bool follow = p->import->allow_trace;
    msg_trace_stream(t, d, p->importer->name, there->subject, follow);
    if (!follow && t->start.only)
        return true;
    if (!follow)
        msg_trace_pause(d);
    bool sent = peers_send(d, from, p->importer, to, there);
    msg_trace_resume(d, t);
    return sent;
}

static bool send_to_leaf(struct delivery *d, struct origin *from, const struct delivery_frame *to,
                         const struct message *m, struct message *there)
{
    struct shadow_peer *p = CONTAINER_OF(to->peer, struct shadow_peer, peer);
    struct delivery_frame frame = *to;
    frame.peer = p->peer.behind;
    /* The message is new to the importer's account, also at the leaf cluster that has published it. */
    struct origin crossed = *from;
    crossed.imported = true;
    crossed.mqtt_copy = mqtt_copy_after_import(d, from, p->importer, p->import, m, there->subject);
    struct passed_imports passed = {.exporter = p->import->exporter, .subject = m->subject},
                          *outer = d->passed;
    d->passed = &passed; /* cppcheck-suppress autoVariables; until the end of this call */
    bool sent = d->trace == NULL ? peers_send(d, &crossed, p->importer, &frame, there)
                                 : forward_to_leaf_traced(d, &crossed, p, &frame, there);
    d->passed = outer;
    from->stall = crossed.stall;
    return sent;
}

static bool send_dead_letter_to_leaf(struct delivery *d, struct origin *from, const struct delivery_frame *to,
                                     const struct message *m, struct message there)
{
    struct unchecked_letter room;
    const bool is_marked = targets_mark_dead_letter_unverified(&there, &room);
    const bool sent = is_marked && send_to_leaf(d, from, to, m, &there);
    if (is_marked) /* Other receivers cannot share this body, as its headers were changed. */
        body_drop(there.body);
    free(room.hdr.ptr);
    return sent;
}

static bool forward_to_leaf(struct delivery *d, struct origin *from, struct account *,
                            const struct delivery_frame *to, struct message *m)
{
    struct shadow_peer *p = CONTAINER_OF(to->peer, struct shadow_peer, peer);
    const struct share *share = account_share(p->importer);
    struct message there = *m;
    struct stamped room;
    there.subject = local_subject(d, p->import, m->subject);
    if (there.subject.len == 0 ||
        is_sent_through_forwarding_queue(d, p->importer, p->import, m, there.subject))
        return false;
    struct message *passed =
        stamp_is_enabled_for_account(share)
            ? stamp_on_import(share, &there, sharing_config_of_exporter(p->import), m->subject, &room)
            : &there;
    const bool sent =
        passed != NULL && (is_dead_letter(passed) ? send_dead_letter_to_leaf(d, from, to, m, *passed)
                                                  : send_to_leaf(d, from, to, m, passed));
    if (stamp_is_enabled_for_account(share))
        stamp_free_message_copy(&room);
    reuse_importers_payload_buffer(m, &there);
    return sent;
}

static bool accepts(struct delivery *d, const struct delivery_peer *to, slice subject, slice queue)
{
    const struct shadow_peer *p = CONTAINER_OF(to, struct shadow_peer, peer);
    const struct delivery_ops *ops = d->host->ops[to->behind->kind];
    return ops->accepts == NULL || ops->accepts(d, to->behind, local_subject(d, p->import, subject), queue);
}

static void survey_importer_sub(struct delivery *d, const struct origin *from, struct account *,
                                const struct sub *sub, slice subject, struct survey *s)
{
    if (delivery_kind(sub) == DELIVERY_LEAF) {
        const struct shadow_peer *p = (const struct shadow_peer *)sub->target;
        receivers_survey_peer(d, p->importer, p->peer.behind, local_subject(d, p->import, subject), s);
    } else if (!from->imported) {
        const struct shadow *shadow = (const struct shadow *)sub->target;
        receivers_survey_sub(d, from, shadow->importer, shadow->original,
                             local_subject(d, shadow->import, subject), s);
    }
}

const struct delivery_ops import_stream_ops = {
    .take = deliver_to_shadow, .send = forward_to_leaf, .accepts = accepts, .survey = survey_importer_sub};

/* ---- the table ---- */

static uint64_t hash_of(const struct shadows *t, const struct sub *s)
{
    return table_hash_u64(&t->table, (uintptr_t)s);
}

static struct shadow *shadow_of(struct table_link *link)
{
    return CONTAINER_OF(link, struct shadow, link);
}

static void shadow_dead(struct epoch_node *node)
{
    free(node);
}

/* ---- leaf connections ---- */

static void peer_dead(struct epoch_node *node)
{
    free(CONTAINER_OF(node, struct shadow_peer, dead));
}

static void drop_peer(struct shadows *t, struct shadow_peer *p, struct epoch_reader *r)
{
    if (--p->count > 0)
        return;
    SLIST_UNLINK(&t->peers, p, next);
    epoch_retire(r, &p->dead, peer_dead);
}

static struct shadow_peer *use_peer(struct shadows *t, struct account *a, struct stream_import *im)
{
    struct shadow_peer *p = t->peers;
    while (p != NULL && p->import != im)
        p = p->next;
    if (p == NULL) {
        p = must_calloc(1, sizeof *p);
        /* The proxy has no cluster name, so that this interest is also advertised to the leaf nodes of that
         * cluster. */
        p->peer = (struct delivery_peer){
            .kind = DELIVERY_STREAM_IMPORT, .spoke = t->peer->spoke, .behind = t->peer};
        p->importer = a;
        p->import = im;
        p->next = t->peers;
        t->peers = p;
    }
    p->count++;
    return p;
}

/* ---- the table: entries ---- */

/* Ends a shadow that has left the table. */
static void end_shadow(struct shadows *t, struct shadow *sh, struct epoch_reader *r)
{
    sublist_remove(sh->import->exporter->sublist, r, sh->sub);
    if (sh->peer != NULL)
        drop_peer(t, sh->peer, r);
    stream_import_unref(sh->import, r);
    epoch_retire(r, &sh->dead, shadow_dead);
}

/* ---- the subject of a shadow ---- */

/* Writes the pattern of the subjects that both patterns match. Returns false if they do not overlap. */
static bool put_overlap(slice a, slice b, struct codec_out *out)
{
    slice x, y;
    for (bool first = true;; first = false) {
        bool more = codec_subject_token(&a, &x);
        if (more != codec_subject_token(&b, &y))
            return false;
        if (!more)
            return true;
        if (!first)
            codec_out_byte(out, '.');
        bool rest_of_b = slice_eq_str(x, ">"), rest_of_a = slice_eq_str(y, ">");
        if (rest_of_a || rest_of_b) {
            slice token = rest_of_b ? y : x, rest = rest_of_b ? b : a;
            codec_out_put(out, token);
            if (rest.ptr != NULL) {
                codec_out_byte(out, '.');
                codec_out_put(out, rest);
            }
            return true;
        }
        if (!slice_eq_str(x, "*") && !slice_eq_str(y, "*") && !slice_eq(x, y))
            return false;
        codec_out_put(out, slice_eq_str(x, "*") ? y : x);
    }
}

int import_stream_map_to_exporter(const struct stream_import *im, slice asked, struct codec_out *out)
{
    SCOPED_OUT overlap = {.grow = array_grow_out};
    bool some = put_overlap(asked, im->local, &overlap), had_memory = !some || codec_out_ok(&overlap);
    if (some && had_memory && im->transform != NULL)
        some = transform_undo(im->transform, codec_out_slice(&overlap), out);
    else if (some && had_memory)
        codec_out_put(out, im->same ? codec_out_slice(&overlap) : im->subject);
    return had_memory && codec_out_ok(out) ? some : -ENOMEM;
}

/* ---- creating and removing shadows ---- */

static struct shadow *make_shadow(struct shadows *t, struct account *a, struct stream_import *im,
                                  struct sub *s, slice subject)
{
    struct shadow *sh = must_calloc(1, sizeof *sh);
    *sh = (struct shadow){.original = s, .importer = a, .import = im, .keep = true};
    sh->peer = t->peer == NULL ? NULL : use_peer(t, a, im);
    void *target = t->peer == NULL ? (void *)sh : (void *)sh->peer;
    if (target != NULL)
        sh->sub = sub_new(subject, sub_queue(s), SLICE_EMPTY, (struct sub_target *)target);
    if (sh->sub != NULL && sh->peer != NULL) {
        delivery_set_kind(sh->sub, DELIVERY_LEAF);
        sh->sub->flags |= SUB_REMOTE;
        sh->sub->weight = s->weight;
        sh->sub->born = s->born;
    } else if (sh->sub != NULL) {
        delivery_set_kind(sh->sub, DELIVERY_STREAM_IMPORT);
    }
    return sh;
}

static bool add_shadow(struct shadows *t, struct account *a, struct stream_import *im, struct sub *s,
                       slice subject, struct epoch_reader *r)
{
    struct shadow *sh = make_shadow(t, a, im, s, subject);
    if (sh->sub == NULL || sublist_insert(im->exporter->sublist, r, sh->sub) < 0) {
        if (sh->sub != NULL)
            sub_free(sh->sub);
        if (sh->peer != NULL)
            drop_peer(t, sh->peer, r);
        free(sh);
        return false;
    }
    stream_import_ref(im);
    table_add(&t->table, &sh->link, hash_of(t, s));
    return true;
}

/* Marks the subscription's shadow for this import as kept. Returns false if it has none. */
static bool keep_shadow(struct shadows *t, const struct stream_import *im, const struct sub *s)
{
    struct shadow *sh = shadow_of(table_first(&t->table, hash_of(t, s)));
    while (sh != NULL && (sh->original != s || sh->import != im))
        sh = shadow_of(table_next(&sh->link));
    if (sh != NULL)
        sh->keep = true;
    return sh != NULL;
}

/* Removes the subscription's shadows that are not marked as kept, and clears the marks. */
static void remove_unmarked_shadows(struct shadows *t, const struct sub *s, struct epoch_reader *r)
{
    uint64_t hash = hash_of(t, s);
    for (struct shadow *sh = shadow_of(table_first(&t->table, hash)); sh != NULL;) {
        if (sh->original != s || sh->keep) {
            sh = shadow_of(table_next(&sh->link));
            continue;
        }
        table_remove(&t->table, &sh->link); /* A removal may reorder the table, so the search starts over. */
        end_shadow(t, sh, r);
        sh = shadow_of(table_first(&t->table, hash));
    }
    for (struct table_link *link = table_first(&t->table, hash); link != NULL; link = table_next(link))
        shadow_of(link)->keep &= shadow_of(link)->original != s;
}

static bool ensure_shadow(struct shadows *t, struct account *a, struct stream_import *im, struct sub *s,
                          struct epoch_reader *r)
{
    SCOPED_OUT subject = {.grow = array_grow_out};
    int needed = keep_shadow(t, im, s) ? 0 : import_stream_map_to_exporter(im, sub_subject(s), &subject);
    return needed == 0 || (needed > 0 && add_shadow(t, a, im, s, codec_out_slice(&subject), r));
}

bool shadows_follow(struct shadows *t, struct account *a, struct sub *s, struct epoch_reader *r)
{
    const struct share *share = account_share(a);
    bool ok = true;
    for (size_t i = 0; share != NULL && i < share->stream_count; i++)
        ok = ensure_shadow(t, a, share->streams[i].import, s, r) && ok;
    if (t->table.count > 0)
        remove_unmarked_shadows(t, s, r);
    return ok;
}

void shadows_leave(struct shadows *t, const struct sub *s, struct epoch_reader *r)
{
    if (t->table.count > 0)
        remove_unmarked_shadows(t, s, r);
}

struct clearing {
    struct shadows *shadows;
    struct epoch_reader *reader;
};

static bool clear_one(void *ctx, struct table_link *link)
{
    const struct clearing *c = ctx;
    end_shadow(c->shadows, shadow_of(link), c->reader);
    return false;
}

bool shadows_clear(struct shadows *t, size_t budget, struct epoch_reader *r)
{
    while (t->table.count > 0 && budget > 0)
        (void)table_sweep_some(&t->table, &t->cleared, &budget, clear_one, &(struct clearing){t, r});
    return t->table.count == 0;
}
