/* Remembers which client got each pending message, for the list of unfinished messages.
 *
 * To keep deliveries cheap, consecutive first deliveries to one client share a record, and an ack changes
 * nothing. Records of finished messages are dropped whenever the number of records has doubled. The records
 * are only in memory, so they are lost at a leader change, and on allocation failure. */
#include "jetstream/consumer/consumer_private.h"

#include "base/array.h"
#include "base/must.h"
#include "jetstream/consumer/unfinished.h"

#include <midge/headers.h>
#include <midge/subject.h>

enum { SERVER_SHIFT = 56, SERVERS_MAX = 255, RANGES_MIN = 16, OTHERS_SPARE = 256, EXAMINED_MAX = 16384 };
#define CID_MASK ((UINT64_C(1) << SERVER_SHIFT) - 1)

static uint64_t encode_client_id(struct workers *w, slice server, uint64_t cid)
{
    size_t i = 0;
    if (cid == 0 || cid > CID_MASK || server.len > UNFINISHED_SERVER_MAX)
        return 0;
    while (i < w->server_count && !slice_eq_str(server, w->servers[i]))
        i++;
    if (i == SERVERS_MAX)
        return 0;
    if (i == w->server_count) {
        w->servers = must_realloc(w->servers, (i + 1) * sizeof *w->servers);
        w->servers[w->server_count++] = must_copy_as_string(server.ptr, server.len);
    }
    return (uint64_t)i << SERVER_SHIFT | cid;
}

uint64_t client_id_of_pull_request(struct consumer *c, const struct consumer_request *r)
{
    slice value;
    uint64_t cid = 0;
    size_t at = 0;
    /* A client in an importing account is not recorded, because this account may not see its connection. */
    if (c->config.ack_policy == CONSUMER_ACK_NONE || slice_starts(r->reply, SLICE_LIT("_R_.")))
        return 0;
    if (r->cid != 0)
        return encode_client_id(&c->workers, r->server, r->cid);
    if (r->hdr.len == 0 || !codec_headers_get_unchecked(r->hdr, SLICE_LIT(UNFINISHED_WORKER_HEADER), &value))
        return 0;
    for (; at < value.len && value.ptr[at] >= '0' && value.ptr[at] <= '9' && cid <= CID_MASK; at++)
        cid = cid * 10 + (uint64_t)(value.ptr[at] - '0');
    return encode_client_id(&c->workers, slice_from(value, at + 1), cid);
}

/* Drops the ranges without a pending message, except the last. */
static void drop_finished_ranges(struct workers *w, const struct seqmap *pending)
{
    const struct seqmap_entry *e = seqmap_after(pending, 0);
    size_t kept = 0;
    for (size_t i = 0; i < w->count; i++) {
        if (e != NULL && e->key < w->ranges[i].first)
            e = seqmap_after(pending, w->ranges[i].first - 1);
        if (i + 1 == w->count || (e != NULL && e->key < w->ranges[i + 1].first))
            w->ranges[kept++] = w->ranges[i];
    }
    w->count = kept;
}

static void add_range(struct consumer *c, struct worker_range range)
{
    struct workers *w = &c->workers;
    if (w->count == w->cap) {
        drop_finished_ranges(w, &state_of(c)->pending);
        if (!ARRAY_RESERVE(w->ranges, w->cap, 2 * w->count + 1, RANGES_MIN)) {
            workers_forget_deliveries(c);
            return;
        }
    }
    w->ranges[w->count++] = w->last = range;
}

static void drop_finished_redeliveries(struct workers *w, const struct seqmap *pending)
{
    const struct seqmap_entry *e;
    for (uint64_t seq = 0; (e = seqmap_after(&w->others, seq)) != NULL;) {
        seq = e->key;
        if (seqmap_get(pending, seq) == NULL)
            seqmap_remove(&w->others, seq);
    }
}

void workers_record_delivery_slow_path(struct consumer *c, uint64_t seq, bool is_in_order, uint64_t worker)
{
    struct workers *w = &c->workers;
    if (is_in_order && seq > w->last.first) {
        add_range(c, (struct worker_range){seq, worker});
        return;
    }
    if (w->others.count > 2 * state_of(c)->pending.count + OTHERS_SPARE)
        drop_finished_redeliveries(w, &state_of(c)->pending);
    struct seqmap_entry *e = seqmap_put(&w->others, seq);
    e->a = worker;
    e->b = 0;
}

slice find_deny_entry(const struct request *r, slice subject)
{
    for (slice rest = r->denied; rest.len > 0;) {
        const slice entry =
            slice_first(rest, (size_t)((const uint8_t *)memchr(rest.ptr, ' ', rest.len) - rest.ptr));
        if (codec_subject_matches(entry, subject))
            return entry;
        rest = slice_from(rest, entry.len + 1);
    }
    return SLICE_EMPTY;
}

bool is_withheld_by_deny_list(const struct consumer *c, uint64_t seq)
{
    if (seq == 0 || c->workers.withheld == 0)
        return false;
    const struct seqmap_entry *pending = awaits_ack(c, seq), *e = seqmap_get(&c->workers.others, seq);
    if (pending != NULL)
        return e != NULL && e->b != 0 && e->b == pending->b;
    struct store_state st;
    store_state(c->stream->store, &st);
    return seq == c->workers.withheld && seq >= c->next && seq >= st.first;
}

void workers_record_denied_delivery(struct consumer *c, const struct store_msg *m, const struct request *r)
{
    struct workers *w = &c->workers;
    const struct seqmap_entry *pending = awaits_ack(c, m->seq);
    if (pending != NULL) {
        workers_record_delivery_slow_path(c, m->seq, false, r != NULL ? r->worker : 0);
        seqmap_put(&w->others, m->seq)->b = pending->b;
    }
    if (is_withheld_by_deny_list(c, w->withheld))
        return;
    const slice entry = r != NULL ? find_deny_entry(r, m->subject) : SLICE_EMPTY;
    w->withheld = m->seq;
    enable_problem_scans(c);
    free(w->deny_entry);
    w->deny_entry = entry.len > 0 && codec_headers_value_is_valid(entry)
                        ? must_copy_as_string(entry.ptr, entry.len)
                        : NULL;
}

static uint64_t find_client_of_pending_message(const struct consumer *c, uint64_t seq)
{
    const struct workers *w = &c->workers;
    const struct seqmap_entry *e = seqmap_get(&w->others, seq);
    size_t low = 0, high = w->count;
    if (e != NULL || redeliveries_of(c, seq) > 0)
        return e != NULL ? e->a : 0;
    while (low < high) {
        size_t mid = (low + high) / 2;
        if (w->ranges[mid].first <= seq)
            low = mid + 1;
        else
            high = mid;
    }
    return low > 0 ? w->ranges[low - 1].worker : 0;
}

void workers_record_ack_timeout(struct consumer *c, uint64_t seq)
{
    const struct seqmap_entry *pending = awaits_ack(c, seq);
    if (pending == NULL)
        return;
    workers_record_delivery_slow_path(c, seq, false, find_client_of_pending_message(c, seq));
    seqmap_put(&c->workers.others, seq)->b = ~pending->b;
}

static bool has_ack_wait_expired(const struct consumer *c, uint64_t seq)
{
    const struct seqmap_entry *pending = awaits_ack(c, seq);
    if (pending == NULL || is_withheld_by_deny_list(c, seq) || remark_on(c, REMARK_QUEUED, seq).a != 0)
        return false;
    if (remark_on(c, REMARK_DELAYED, seq).a == 0)
        return seq_queue_has(&c->again, seq);
    const struct seqmap_entry *e = seqmap_get(&c->workers.others, seq);
    return e != NULL && e->b == ~pending->b;
}

uint64_t oldest_message_past_ack_wait(const struct consumer *c)
{
    const struct seqmap *pending = &state_of(c)->pending;
    if (seq_queue_count(&c->again) == 0 && c->settings.backoff.len == 0)
        return 0;
    const struct seqmap_entry *e = seqmap_after(pending, 0);
    for (int i = 0; e != NULL && i < EXAMINED_MAX; i++, e = seqmap_after(pending, e->key)) {
        if (has_ack_wait_expired(c, e->key))
            return e->key;
    }
    return 0;
}

static void write_client_identity_json(struct codec_json_writer *w, const struct consumer *c, slice key,
                                       uint64_t worker)
{
    if (worker == 0)
        return;
    const char *server = c->workers.servers[worker >> SERVER_SHIFT], *id = strchr(server, ' ');
    codec_json_key(w, key);
    codec_json_object(w);
    codec_json_put_string(w, "server", slice_make(server, strcspn(server, " ")));
    if (id != NULL)
        codec_json_put_string(w, "server_id_prefix", slice_str(id + 1));
    codec_json_put_uint(w, "cid", worker & CID_MASK);
    codec_json_object_end(w);
}

void workers_write_client_json(struct codec_json_writer *w, const struct consumer *c, uint64_t seq)
{
    write_client_identity_json(w, c, seq == 0 ? SLICE_LIT("last_worker") : SLICE_LIT("worker"),
                               seq == 0 ? c->workers.last.worker : find_client_of_pending_message(c, seq));
}

void workers_forget_deliveries(struct consumer *c)
{
    struct workers *w = &c->workers;
    free(w->ranges);
    free(w->deny_entry);
    seqmap_free(&w->others);
    *w = (struct workers){.servers = w->servers, .server_count = w->server_count};
}

void workers_free(struct consumer *c)
{
    workers_forget_deliveries(c);
    for (size_t i = 0; i < c->workers.server_count; i++)
        free(c->workers.servers[i]);
    free(c->workers.servers);
}
