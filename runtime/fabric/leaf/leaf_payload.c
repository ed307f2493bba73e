/* The largest messages that cross a leaf connection.
 *
 * A server closes the connection when its peer exceeds max_payload, so each side drops what the other would
 * refuse. A hub names its limit in INFO. Two midge servers also exchange LIMIT_KEY in the handshake, and a
 * note after each reload that changes the limit. A peer may not know a limit that a reload has lowered, so
 * only a message above the highest limit of the connection's lifetime closes it. */
#include "fabric/leaf/leaf_private.h"

#include <stdio.h>

#define LIMIT_KEY  "midge_max_payload"
#define LIMIT_NOTE "MAX_PAYLOAD"
/* A server that accepts referrals adds this JSON member to its handshake, after the LIMIT_KEY member. */
#define CHECKS_REFERRED ",\"midge_referrals\":true"

/* Servers add headers to stored messages, such as Nats-Stream-Source. Between midge servers, this many bytes
 * of headers may exceed the server's limit. */
#define HEADER_ALLOWANCE 8192

/* The system account carries Raft snapshots and entries, which no client has published and which cannot be
 * split. The limit is above RAFT_APPEND_MAX. */
#define SYSTEM_LIMIT (256 << 20)

static int32_t server_limit(const struct leaf *f)
{
    return link_settings_of(f->link.params)->max_payload;
}

static bool has_system_account(const struct leaf *f)
{
    return f->principal.account != NULL && atomic_load(&f->principal.account->system);
}

/* Returns the largest payload that this server accepts on the connection. Only a midge peer can learn of a
 * higher limit than the one in INFO. */
static int32_t own_limit(const struct leaf *f)
{
    const int32_t limit = server_limit(f);
    const bool is_system = f->link.header_allowance > 0 && has_system_account(f);
    return is_system && limit > 0 && limit < SYSTEM_LIMIT ? SYSTEM_LIMIT : limit;
}

static bool is_within(const struct leaf *f, size_t size, size_t hdr_size, int32_t limit)
{
    size_t allowed = hdr_size < f->link.header_allowance ? hdr_size : f->link.header_allowance;
    return limit <= 0 || size - allowed <= (size_t)limit;
}

/* ---- the exchange of limits ---- */

static int32_t read_limit(slice text)
{
    int32_t limit = 0;
    if (slice_starts(text, SLICE_LIT("-")))
        return -1;
    for (size_t i = 0; i < text.len && text.ptr[i] >= '0' && text.ptr[i] <= '9'; i++)
        limit = limit < INT32_MAX / 10 ? limit * 10 + (text.ptr[i] - '0') : INT32_MAX;
    return limit;
}

/* Returns the server's limit, after it has made sure that a message of that size does not close the link. */
static int32_t grant_limit(struct leaf *f)
{
    int32_t limit = own_limit(f);
    uint32_t bytes = limit > 0 ? (uint32_t)limit : UINT32_MAX;
    if (bytes > f->highest_max_payload)
        f->highest_max_payload = bytes;
    f->link.max_payload = f->highest_max_payload;
    /* The Go server also closes a connection that exceeds the limit of its account or user. */
    if (f->link.header_allowance == 0 && f->principal.account != NULL &&
        f->principal.max_payload < f->link.max_payload)
        f->link.max_payload = f->principal.max_payload;
    return limit;
}

void leaf_follow_max_payload(struct leaf *f)
{
    char note[sizeof LIMIT_NOTE + 16];
    int32_t limit = grant_limit(f);
    if (f->at == NULL || f->link.header_allowance == 0 || limit == f->told_max_payload)
        return;
    f->told_max_payload = limit;
    snprintf(note, sizeof note, LIMIT_NOTE " %d", (int)limit);
    link_send_note(&f->link, &f->link.conn.loop->touched, slice_str(note));
}

void leaf_put_max_payload(struct leaf *f, struct codec_out *out)
{
    char text[64 + sizeof CHECKS_REFERRED];
    while (out->len > 0 && out->ptr[--out->len] != '}') {
    }
    f->told_max_payload = grant_limit(f);
    int n = snprintf(text, sizeof text, ",\"" LIMIT_KEY "\":%d" CHECKS_REFERRED "}\r\n",
                     (int)f->told_max_payload);
    codec_out_put(out, slice_make(text, (size_t)n));
}

void leaf_take_max_payload(struct leaf *f, slice json)
{
    static const char key[] = ",\"" LIMIT_KEY "\":";
    const uint8_t *at = memmem(json.ptr, json.len, key, sizeof key - 1);
    if (at == NULL)
        return;
    f->peer_max_payload = read_limit(slice_from(json, (size_t)(at - json.ptr) + sizeof key - 1));
    f->link.header_allowance = HEADER_ALLOWANCE;
    f->link.peer.checks_referred =
        memmem(json.ptr, json.len, CHECKS_REFERRED, sizeof CHECKS_REFERRED - 1) != NULL;
    grant_limit(f);
}

void leaf_on_payload_note(struct link *l, slice verb, slice words)
{
    if (slice_eq_str(verb, LIMIT_NOTE))
        leaf_of(l)->peer_max_payload = read_limit(link_note_word(&words));
}

/* ---- messages ---- */

int32_t leaf_peer_max_payload(const struct leaf *f)
{
    int32_t known = atomic_load_explicit(&f->peer_max_payload, memory_order_relaxed);
    return known != 0 ? known : server_limit(f);
}

bool leaf_peer_takes_size(const struct leaf *f, const struct message *m)
{
    size_t size = m->hdr.len + m->data.len;
    int32_t limit = leaf_peer_max_payload(f);
    if (is_within(f, size, m->hdr.len, limit))
        return true;
    log_limited_key(f->link.params->log, LOG_WRN, SLICE_LIT("leaf payload"),
                    "Leafnode connection drops a message of %zu bytes: the peer's max_payload is %d", size,
                    (int)limit);
    if (has_system_account(f) &&
        (slice_starts(m->subject, SLICE_LIT("$NRG.")) || slice_starts(m->subject, SLICE_LIT("$JSC."))))
        leaf_note_dropped_replication(f, size, limit);
    return false;
}

/* The server writes `type` as the first member of every reply. */
struct message *leaf_error_for_reply(const struct leaf *f, const struct message *m, struct leaf_error *room)
{
    const slice head = SLICE_LIT("{\"type\":\"io.nats.jetstream.api.v1.");
    if (m->reply.len > 0 || !slice_starts(m->data, head))
        return NULL;
    const slice rest = slice_first(slice_from(m->data, head.len), 64);
    const uint8_t *quote = memchr(rest.ptr, '"', rest.len);
    if (quote == NULL || is_within(f, m->hdr.len + m->data.len, m->hdr.len, leaf_peer_max_payload(f)))
        return NULL;
    (void)leaf_peer_takes_size(f, m); /* This call only logs the drop. */
    snprintf(room->text, sizeof room->text,
             "%.*s\",\"error\":{\"code\":400,\"err_code\":10054,\"description\":\"the reply has %zu bytes, "
             "and the "
             "max_payload of a leaf node connection is %d\"}}",
             (int)(quote - m->data.ptr), (const char *)m->data.ptr, m->data.len,
             (int)leaf_peer_max_payload(f));
    room->message = (struct message){.subject = m->subject, .data = slice_str(room->text)};
    message_sizes(&room->message, &room->sizes);
    return &room->message;
}

bool leaf_size_fits(const struct leaf *f, size_t size, size_t hdr_size)
{
    return size <= f->principal.max_payload && is_within(f, size, hdr_size, own_limit(f));
}

bool leaf_takes_size(const struct leaf *f, size_t size, size_t hdr_size)
{
    if (leaf_size_fits(f, size, hdr_size))
        return true;
    bool of_user = size > f->principal.max_payload;
    log_limited_key(f->link.params->log, LOG_WRN, slice_str(f->link.label),
                    "%s - Dropped a message of %zu bytes: the %s max_payload is %u", f->link.label, size,
                    of_user ? "account's or user's" : "server's",
                    of_user ? f->principal.max_payload : (uint32_t)own_limit(f));
    return false;
}
