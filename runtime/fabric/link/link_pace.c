/* Sends a pace, the delay that slows publishers (delivery/pacing.h), to the server from which the messages
 * come.
 *
 * The note "PACE <ns per message> <ns per KiB> <filter> [<account>]" asks the peer to pace the publishers of
 * matching messages that it sends on this connection. Each such message renews the note while the receiver is
 * behind. No note ends a pace: it expires. */
#include "fabric/link/link_private.h"

#include "base/duration.h"
#include "base/hash.h"
#include "base/must.h"

#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

#define REPEAT_AFTER INT64_C(5000000)
#define LIFETIME     (2 * PACING_PAUSE_MAX) /* plus a round trip, so that the renewal arrives in time */

/* A peer that reads nothing costs the Go server's publishers 10 ms for each 64 KiB. A backlog, or a leaf node
 * that has merely logged in, must not slow them more. */
#define SLOW_PEER_PER_KIB INT64_C(160000)

/* Large requests are paced while more than BACKLOG_FROM bytes are queued for the connection. Other messages
 * are not, because their publishers may not care about this peer. */
#define BACKLOG_FROM ((size_t)2 << 20)
#define BACKLOG_FULL ((size_t)16 << 20)

/* The limits on pausing a connection whose messages would overflow a stream. A route or gateway also carries
 * other accounts, so its pauses take at most a tenth of the time, with a burst of at most a second. */
#define URGENT_PAUSE_MAX INT64_C(50000000)
#define PAUSE_RESERVE    NS_PER_SECOND
enum { TIME_PER_PAUSE = 10 };

enum { PEER_PACES_MAX = 16, TEXT_MAX = 2 * PACING_FILTER_MAX };

struct heard_pace {
    struct pace pace;
    int64_t until;
    uint64_t account; /* The hash of the account name as it appears in the frames. */
    size_t filter_len;
    uint8_t filter[PACING_FILTER_MAX];
};

struct heard_paces {
    struct heard_pace items[PEER_PACES_MAX];
};

static slice filter_of(const struct heard_pace *h)
{
    return slice_make(h->filter, h->filter_len);
}

/* ---- the receiver of the messages ---- */

/* Returns the length of the prefix that a mapping or import has removed from the subject before it matched
 * the filter, or the length of the subject if it was changed otherwise. */
static size_t removed_prefix(slice filter, slice subject)
{
    for (size_t at = 0; filter.len > 0 && at < subject.len; at++) {
        if ((at == 0 || subject.ptr[at - 1] == '.') && codec_subject_matches(filter, slice_from(subject, at)))
            return at;
    }
    return subject.len;
}

/* Pauses reading from the link, because the messages that the peer sent before it received the pace can
 * overflow a stream's buffer. */
static void pause_reading(struct link *l, int64_t cost)
{
    int64_t now = l->conn.loop->now;
    int64_t pause = cost < PACING_PAUSE_MIN   ? PACING_PAUSE_MIN
                    : cost < URGENT_PAUSE_MAX ? cost
                                              : URGENT_PAUSE_MAX;
    int64_t earned_at = (l->pauses_earned_at > now ? l->pauses_earned_at : now) + pause * TIME_PER_PAUSE;
    if (l->conn.closing ||
        (l->peer.kind != DELIVERY_LEAF && earned_at - now > PAUSE_RESERVE * TIME_PER_PAUSE))
        return;
    l->pauses_earned_at = earned_at;

    net_conn_pause(&l->conn, now + pause);
}

void link_report_pace(struct link *l, struct delivery *d, slice account, slice subject)
{
    struct pacing *p = &d->pacing;
    char text[TEXT_MAX];
    if (p->is_urgent)
        pause_reading(l, p->pause);
    p->pause = 0;
    if (subject.len > PACING_FILTER_MAX)
        subject = SLICE_EMPTY; /* The bare filter may still match. */
    slice filter = slice_make(p->filter, p->filter_len);
    slice prefix = slice_first(subject, removed_prefix(filter, subject));
    if (subject.len > 0 && prefix.len == subject.len)
        filter = SLICE_EMPTY;
    uint64_t key = hash_bytes(account, hash_bytes(prefix, hash_bytes(filter, 0)));
    struct told_pace *told = &l->told[key % LINK_TOLD_PACES];
    if (told->key == key && d->loop->now - told->at < REPEAT_AFTER && p->pace.per_kib <= 2 * told->per_kib)
        return;
    *told = (struct told_pace){key, d->loop->now, p->pace.per_kib};
    int len = snprintf(text, sizeof text, "PACE %lld %lld %.*s%.*s %.*s", (long long)p->pace.per_message,
                       (long long)p->pace.per_kib, LOG_SLICE(prefix), LOG_SLICE(filter), LOG_SLICE(account));
    if (len < (int)sizeof text)
        link_send_note(l, &d->loop->touched, slice_str(text));
}

/* ---- the sender of the messages ---- */

/* Returns the decimal number, up to PACING_PAUSE_MAX. */
static int64_t cost_of(slice word)
{
    int64_t ns = 0;
    for (size_t i = 0; i < word.len && word.ptr[i] >= '0' && word.ptr[i] <= '9' && ns < PACING_PAUSE_MAX; i++)
        ns = ns * 10 + (word.ptr[i] - '0');
    return ns < PACING_PAUSE_MAX ? ns : PACING_PAUSE_MAX;
}

/* Returns the entry with the same subjects, or else the one that expires first. */
static struct heard_pace *place_for(struct heard_paces *all, const struct heard_pace *h)
{
    struct heard_pace *oldest = all->items;
    for (struct heard_pace *at = all->items; at < all->items + PEER_PACES_MAX; at++) {
        if (at->account == h->account && slice_eq(filter_of(at), filter_of(h)))
            return at;
        oldest = at->until < oldest->until ? at : oldest;
    }
    return oldest;
}

void link_on_pace_note(struct link *l, slice words)
{
    struct heard_pace h = {.until = l->conn.loop->now + LIFETIME + atomic_load(&l->rtt)};
    h.pace.per_message = cost_of(link_note_word(&words));
    h.pace.per_kib = cost_of(link_note_word(&words));
    slice filter = link_note_word(&words);
    h.account = hash_bytes(link_note_word(&words), 0);
    if (filter.len > sizeof h.filter || !codec_subject_is_subscription(filter))
        return;
    h.filter_len = filter.len;
    memcpy(h.filter, filter.ptr, filter.len);
    if (l->peer.kind == DELIVERY_LEAF && l->dial == NULL)
        h.pace = (struct pace){0, h.pace.per_kib < SLOW_PEER_PER_KIB ? h.pace.per_kib : SLOW_PEER_PER_KIB};
    outbox_lock(&l->conn.out);
    if (l->heard == NULL)
        l->heard = must_calloc(1, sizeof *l->heard);
    *place_for(l->heard, &h) = h;
    outbox_unlock(&l->conn.out);
}

static void charge_peer_paces(struct link *l, struct delivery *d, const struct codec_fabric_msg *m)
{
    uint64_t account = hash_bytes(m->account, 0);
    bool any = false;
    for (const struct heard_pace *h = l->heard->items; h < l->heard->items + PEER_PACES_MAX; h++) {
        if (h->until <= d->loop->now)
            continue;
        any = true;
        if (h->account == account && codec_subject_matches(filter_of(h), m->subject)) {
            pacing_charge(&d->pacing, h->pace, filter_of(h), 1, m->size);
            return;
        }
    }
    if (!any) {
        free(l->heard);
        l->heard = NULL;
    }
}

void link_charge_pace(struct link *l, struct delivery *d, const struct codec_fabric_msg *m)
{
    size_t backlog = l->conn.out.pending < BACKLOG_FULL ? l->conn.out.pending : BACKLOG_FULL;
    if (backlog > BACKLOG_FROM && m->reply.len > 0 && m->size >= LINK_LARGE_REQUEST) {
        int64_t per_kib =
            SLOW_PEER_PER_KIB * (int64_t)(backlog - BACKLOG_FROM) / (int64_t)(BACKLOG_FULL - BACKLOG_FROM);
        pacing_charge(&d->pacing, (struct pace){0, per_kib}, SLICE_EMPTY, 1, m->size);
    }
    if (l->heard != NULL)
        charge_peer_paces(l, d, m);
}
