/* Answers a peer's pulls from the index of retained messages: sync_private.h. */
#include "mqtt/retained/sync_private.h"

#include "mqtt/delivery/forward.h"

#include <midge/subject.h>
#include <stdlib.h>

enum { PAGE_BYTES = 256 << 10 };

static uint64_t epoch_of(const struct mqtt_sync *y)
{
    return (uint64_t)y->account->host->start;
}

static bool has_marker_subscription_for_domain(const struct mqtt_sync *y, enum mqtt_target kind, slice domain)
{
    return domain.len == MQTT_NAME_HASH &&
           mqtt_has_marker_subscription(delivery_on(y->account->host->clients->delivery, y->loop),
                                        y->account->account, kind, (const char *)domain.ptr, SLICE_EMPTY);
}

/* A value without a stamp is from an earlier release or a Go server, and gets the time at which it was
 * stored. */
static bool send_value(const struct sync_peer *p, const struct mqtt_message *m)
{
    const struct mqtt_sync *y = p->sync;
    SCOPED_BUF b = {0};
    slice domain = mqtt_stamp_of(m->hdr).domain;
    buf_slice(&b, SLICE_LIT(MQTT_SYNC));
    buf_slice(&b, slice_str(p->node));
    buf_slice(&b, SLICE_LIT("." MQTT_RETAINED_PREFIX));
    buf_slice(&b, m->subject);
    size_t subject = b.len;
    const bool is_forwarded =
        p->answer.is_followed && (slice_eq_str(domain, y->domain) ||
                                  has_marker_subscription_for_domain(y, MQTT_TARGET_FOLLOWED, domain));
    buf_slice(&b, is_forwarded ? SLICE_LIT(SYNC_FORWARDED_HEAD) : SLICE_LIT("NATS/1.0\r\n"));
    sync_put_lines(m->hdr, (struct mqtt_stamp){domain.len > 0 ? domain : slice_str(y->domain), m->time}, &b);
    if (!b.failed)
        mqtt_publish_internal(y->account, y->loop, slice_first(buf_view(&b), subject),
                              slice_from(buf_view(&b), subject), m->payload);
    return !b.failed;
}

static void send_page(struct sync_peer *p)
{
    struct mqtt_matches *values = &p->answer.values;
    struct byte_buf body = {.failed = values->failed};
    for (size_t n = 0, bytes = 0; p->answer.sent < values->count && n < SYNC_PAGE && bytes < PAGE_BYTES;
         n++) {
        struct mqtt_message *m = values->items[p->answer.sent++];
        m->is_owed &= !p->is_hub;
        bytes += mqtt_message_size(m);
        body.failed |= !send_value(p, m);
    }
    bool more = p->answer.sent < values->count;
    buf_uv(&body, p->answer.id);
    buf_u8(&body, more ? SYNC_MORE : p->answer.is_whole ? SYNC_WHOLE : 0);
    buf_uv(&body, epoch_of(p->sync));
    buf_uv(&body, values->last_seq);
    sync_send(p, "page", &body);
    if (!more)
        mqtt_matches_free(values);
}

/* Returns true if the value belongs in the response to this peer. A leaf node offers its hub only its own
 * values, because those of other domains may be outdated. A peer that has pulled before gets only the changes
 * since then, without the values of its own domain. */
static bool is_offered(const struct sync_peer *p, const struct mqtt_message *m, slice asker, uint64_t since)
{
    const struct mqtt_sync *y = p->sync;
    slice domain = mqtt_stamp_of(m->hdr).domain;
    if (m->is_owed && (slice_eq(domain, asker) || (p->is_hub && y->has_one_hub)))
        return true;
    if (since > 0 && (m->seq <= since || slice_eq(domain, asker)))
        return false;
    return !p->is_hub || y->is_hub ||
           (domain.len > 0 ? !mqtt_sync_is_foreign(y, m->hdr)
                           : mqtt_retained_is_from_here(y->account->host, m->hdr));
}

static int by_subject(const void *a, const void *b)
{
    const struct mqtt_message *x = *(struct mqtt_message *const *)a, *z = *(struct mqtt_message *const *)b;
    int order = slice_cmp(x->subject, z->subject);
    return order != 0 ? order : (x->time < z->time) - (x->time > z->time);
}

/* Keeps one message for each subject, if it is offered and can be sent. */
static void select_values(struct sync_peer *p, slice asker, uint64_t since)
{
    struct mqtt_matches *all = &p->answer.values;
    size_t kept = 0;
    for (size_t i = 0; i < all->count; i++) {
        struct mqtt_message *m = all->items[i];
        /* A message without headers is in the format of old Go servers. */
        bool is_unfit = m->partial || m->hdr.len == 0;
        p->answer.is_whole &= !is_unfit;
        if (!is_unfit && is_offered(p, m, asker, since))
            all->items[kept++] = m;
        else
            mqtt_message_drop(m);
    }
    if (kept > 1)
        qsort(all->items, kept, sizeof(struct mqtt_message *), by_subject);
    all->count = 0;
    for (size_t i = 0; i < kept; i++) {
        if (all->count == 0 || !slice_eq(all->items[all->count - 1]->subject, all->items[i]->subject))
            all->items[all->count++] = all->items[i];
        else
            mqtt_message_drop(all->items[i]);
    }
}

/* Selects the values for a pull request and sends the first page. A server of the same domain shares this
 * server's stream, and gets an empty response. */
static void start_answer(struct sync_peer *p, struct byte_reader r)
{
    const struct mqtt_sync *y = p->sync;
    struct mqtt_matches *values = &p->answer.values;
    p->answer.id = take_uv(&r);
    slice asker = take_bytes(&r, MQTT_HASH);
    uint64_t epoch = take_uv(&r), since = take_uv(&r);
    bool shares = slice_eq(asker, sync_own_domain_hash_for_peer(p));
    mqtt_retained_collect(y->account->retained, SLICE_EMPTY, values);
    uint64_t end = values->last_seq;
    since = epoch == epoch_of(y) && since <= end && !p->is_owed_values ? since : 0;
    p->is_owed_values = false;
    if (asker.len == sizeof p->served)
        memcpy(p->served, asker.ptr, asker.len);
    p->answer.is_whole = since == 0 && !shares;
    /* Look for the peer's forwarding queue under the hash that it sent, and under its cluster name's hash.
     * The latter names a hub without a domain here, and a leaf cluster that does not send it yet. */
    p->answer.is_followed =
        has_marker_subscription_for_domain(y, MQTT_TARGET_KNOWN, asker) ||
        has_marker_subscription_for_domain(y, MQTT_TARGET_KNOWN, slice_make(p->cluster, sizeof p->cluster));
    p->answer.sent = 0;
    for (unsigned n = 0; reader_left(&r) > 0 && !r.bad && !shares && (since == 0 || since < end); n++) {
        slice filter = take_bytes(&r, take_uv(&r));
        r.bad |= n == SYNC_FILTERS || !codec_subject_is_subscription(filter);
        if (!r.bad)
            mqtt_retained_collect(y->account->retained, filter, values);
        if (values->count > 2 * values->total)
            select_values(p, asker, since);
    }
    select_values(p, asker, since);
    values->last_seq = end;
    if (r.bad)
        mqtt_matches_free(values);
    else
        send_page(p);
}

bool sync_answer_advance(struct sync_peer *p)
{
    if (p->answer.request.len == 0)
        return false;
    if (!mqtt_retained_is_current(p->sync->account, p->sync->loop, p->answer.ticket))
        return true;
    start_answer(p, byte_reader_of(buf_view(&p->answer.request)));
    buf_free(&p->answer.request);
    return false;
}

void sync_on_pull(struct sync_peer *p, slice body)
{
    mqtt_matches_free(&p->answer.values);
    buf_free(&p->answer.request);
    buf_slice(&p->answer.request, body);
    p->answer.ticket = mqtt_retained_ticket(p->sync->account->retained, p->sync->loop->now);
}

void sync_on_more(struct sync_peer *p, slice body)
{
    struct byte_reader r = byte_reader_of(body);
    if (take_uv(&r) == p->answer.id && p->answer.sent < p->answer.values.count)
        send_page(p);
}
