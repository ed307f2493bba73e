#include "delivery/peer_streams.h"

#include "base/duration.h"
#include "base/log.h"
#include "delivery/reply_notes.h"

#include <midge/subject.h>
#include <stdio.h>

#define RENEW_NS  NS_PER_SECOND
#define VALID_NS  (2 * NS_PER_SECOND)
#define REPEAT_NS (NS_PER_SECOND / 20)

enum {
    QUESTION_MAX = 900
}; /* the maximum length of a query, so that it fits into a note (link.h) with its verb */

/* The state of one query to a peer about whether a stream there captures a subject. Times are monotonic. */
struct question {
    enum peer_verdict verdict; /* PEER_PENDING until the first answer */
    bool is_open;
    int64_t answered_at, opened_at, asked_at;
};

static struct reply_key key_of(const struct delivery_peer *peer, slice words)
{
    return (struct reply_key){peer, peer->number, words};
}

static bool load(struct delivery *d, const struct reply_key *key, struct question *q)
{
    struct codec_out out = codec_out_on(q, sizeof *q);
    return reply_notes_find(d->host->peer_verdicts, key, &out, d->loop->now);
}

static void save(struct delivery *d, const struct reply_key *key, const struct question *q)
{
    reply_notes_put(d->host->peer_verdicts, key, slice_make(q, sizeof *q), d->loop->now);
}

static void send_note(struct delivery *d, struct delivery_peer *to, const char *head, slice words)
{
    char text[QUESTION_MAX + sizeof "TELL 0 "];
    snprintf(text, sizeof text, "%s %.*s", head, LOG_SLICE(words));
    d->host->ops[to->kind]->note(d, to, slice_str(text));
}

/* Guesses if the peer answers queries: a gateway does not say if it is midge, nor a route its release. */
static bool peer_seems_to_support_queries(const struct delivery_peer *p)
{
    return p->behind == NULL &&
           (p->kind == DELIVERY_LEAF ? p->checks_referred
                                     : p->kind == DELIVERY_GATEWAY || atomic_load(&p->requeues));
}

static enum peer_verdict query_peer(struct delivery *d, struct delivery_peer *peer, slice words,
                                    bool can_wait)
{
    const int64_t now = d->loop->now;
    const struct reply_key key = key_of(peer, words);
    struct question q;
    if (!load(d, &key, &q))
        q = (struct question){.verdict = PEER_PENDING};
    const bool is_known = q.verdict != PEER_PENDING, is_leaf = peer->kind == DELIVERY_LEAF;
    const bool is_valid = is_known && now - q.answered_at < VALID_NS;
    if (is_known && now - q.answered_at < RENEW_NS)
        return q.verdict;
    /* A peer counts as unresponsive only if the ASK note has been repeated without a reply. */
    const bool opens = !q.is_open || ((is_known || is_leaf) && now - q.asked_at > VALID_NS);
    const bool is_silent = !opens && now - q.opened_at > (is_leaf ? VALID_NS : VALID_NS / 2);
    if (opens || now - q.asked_at >= (is_silent || is_valid ? RENEW_NS : REPEAT_NS)) {
        q.opened_at = opens ? now : q.opened_at;
        q.asked_at = now;
        q.is_open = true;
        save(d, &key, &q);
        send_note(d, peer, "ASK", words);
    }
    if (is_known && (is_valid || is_silent || !can_wait))
        return q.verdict;
    return !is_silent ? PEER_PENDING : is_leaf ? PEER_STREAM : PEER_UNKNOWN;
}

static enum peer_verdict query_peer_about_sub(struct delivery *d, struct account *a, const struct sub *s,
                                              bool up, bool can_wait)
{
    struct delivery_peer *peer = (struct delivery_peer *)s->target;
    const slice account = peer->kind == DELIVERY_LEAF ? SLICE_EMPTY : a->name;
    char text[QUESTION_MAX];
    const int len = snprintf(text, sizeof text, "%d %.*s%s%.*s", up, LOG_SLICE(sub_subject(s)),
                             account.len > 0 ? " " : "", LOG_SLICE(account));
    return peer_seems_to_support_queries(peer) && (size_t)len < sizeof text
               ? query_peer(d, peer, slice_make(text, (size_t)len), can_wait)
               : PEER_UNKNOWN;
}

enum peer_verdict peer_streams_classify_sub(struct delivery *d, struct account *a, const struct sub *s,
                                            bool can_wait)
{
    return query_peer_about_sub(d, a, s, true, can_wait);
}

/* ---- answers ---- */

static bool may_forward_query_to(const struct delivery_peer *from, bool up, const struct sub *s)
{
    const struct delivery_peer *to = (const struct delivery_peer *)s->target;
    if (to == from || (to->spoke && !up) ||
        (from->kind == DELIVERY_LEAF && delivery_is_sub_in_leaf_cluster(s, from)))
        return false;
    return from->kind == DELIVERY_ROUTE ? to->kind == DELIVERY_LEAF
                                        : from->kind == DELIVERY_LEAF || to->kind != DELIVERY_GATEWAY;
}

static enum peer_verdict classify_as_stream_or_client(struct delivery *d, struct account *a,
                                                      const struct sub *s, bool up)
{
    const enum delivery_kind kind = delivery_kind(s);
    if (kind < DELIVERY_ROUTE)
        return kind == DELIVERY_SERVICE || kind == DELIVERY_SERVICE_IMPORT ? PEER_STREAM : PEER_CLIENTS;
    const enum peer_verdict verdict = query_peer_about_sub(d, a, s, up, true);
    /* A Go server does not answer the query. If it is in this cluster, the catalog knows its streams. */
    return verdict == PEER_UNKNOWN && !delivery_is_sub_on_leaf_node(s) &&
                   d->host->captures(d->host, a->name, sub_subject(s)) == DELIVERY_NOT_CAPTURED
               ? PEER_CLIENTS
               : verdict;
}

void peer_streams_answer_query(struct delivery *d, struct delivery_peer *from, struct account *a, slice words)
{
    char head[sizeof "TELL 0"] = "TELL 0";
    enum peer_verdict verdict = PEER_CLIENTS;
    slice subject = slice_from(words, 2);
    const uint8_t *end = memchr(slice_ptr(subject), ' ', subject.len);
    subject = end == NULL ? subject : slice_first(subject, (size_t)(end - slice_ptr(subject)));
    if (words.len >= QUESTION_MAX || !codec_subject_is_valid(subject))
        return;
    const bool up = words.ptr[0] == '1' && !from->spoke && from->kind != DELIVERY_GATEWAY;
    const struct sublist_result *r = delivery_match(d, a, subject);
    for (uint32_t i = 0; i < r->plain_count; i++) {
        const struct sub *s = r->plain[i];
        if (!slice_eq(sub_subject(s), subject) ||
            (delivery_kind(s) >= DELIVERY_ROUTE && !may_forward_query_to(from, up, s)))
            continue;
        const enum peer_verdict one = classify_as_stream_or_client(d, a, s, up);
        verdict = one > verdict ? one : verdict;
    }
    head[sizeof head - 2] = (char)('0' + verdict);
    if (verdict != PEER_PENDING)
        send_note(d, from, head, words);
}

void peer_streams_on_verdict_reply(struct delivery *d, struct delivery_peer *from, slice words)
{
    const struct reply_key key = key_of(from, slice_from(words, 2));
    struct question q;
    if (words.len < 2 || !load(d, &key, &q) || !q.is_open)
        return;
    q = (struct question){.verdict = words.ptr[0] == '0' + PEER_CLIENTS   ? PEER_CLIENTS
                                     : words.ptr[0] == '0' + PEER_UNKNOWN ? PEER_UNKNOWN
                                                                          : PEER_STREAM,
                          .answered_at = d->loop->now};
    save(d, &key, &q);
}
