#include "raft/wire.h"
#include "base/array.h"

#include <midge/raft.h>

#include <assert.h>
#include <stdlib.h>

/* A flag of vote responses that only midge sends and reads, in reply to a request to clear a vote. */
#define VOTE_CLEARED 0x80
/* The value of the `success` byte that marks a receipt. The Go server reads such a response as a rejection
 * without a reply subject, and ignores it. */
#define RECEIPT      2
#define FIRM_RECEIPT 3
/* More such flags; see raft_vote_response. The meaning of bit 2 depends on whether the vote is granted. */
#define VOTE_BOUNDED      0x40
#define VOTE_LOST_COPY    0x04
#define VOTE_ABSTAINS     0x04
#define VOTE_OTHERS_SHIFT 3 /* of three bits */

static const char *const prefix[] = {
    [RAFT_TO_NOBODY] = "",          [RAFT_TO_VOTE] = "$NRG.V.",      [RAFT_TO_APPEND] = "$NRG.AE.",
    [RAFT_TO_PROPOSE] = "$NRG.P.",  [RAFT_TO_REMOVE] = "$NRG.RP.",   [RAFT_TO_REPLY] = "$NRG.R.",
    [RAFT_TO_CATCHUP] = "$NRG.CR.", [RAFT_TO_PROGRESS] = "$NRG.CP.",
};

static bool is_inbox(enum raft_place place)
{
    return place >= RAFT_TO_REPLY;
}

size_t raft_wire_subject(struct raft_addr to, slice group, char out[RAFT_SUBJECT_MAX])
{
    if (to.place == RAFT_TO_NOBODY || group.len > RAFT_GROUP_MAX)
        return 0;
    slice head = slice_str(prefix[to.place]);
    slice tail = is_inbox(to.place) ? slice_make(to.inbox, sizeof to.inbox) : group;
    /* Every other place has a prefix: NOLINTNEXTLINE(clang-analyzer-core.NonNullParamChecker) */
    memcpy(out, head.ptr, head.len);
    if (tail.len > 0)
        memcpy(out + head.len, tail.ptr, tail.len);
    return head.len + tail.len;
}

struct raft_addr raft_wire_address(slice subject, slice group)
{
    struct raft_addr a = {.place = RAFT_TO_NOBODY};
    for (int p = RAFT_TO_VOTE; p <= RAFT_TO_PROGRESS; p++) {
        slice head = slice_str(prefix[p]);
        if (!slice_starts(subject, head))
            continue;
        slice tail = slice_from(subject, head.len);
        if (!is_inbox((enum raft_place)p) && slice_eq(tail, group)) {
            a.place = (enum raft_place)p;
        } else if (is_inbox((enum raft_place)p) && tail.len == sizeof a.inbox) {
            a.place = (enum raft_place)p;
            memcpy(a.inbox, tail.ptr, sizeof a.inbox);
        }
        return a;
    }
    return a;
}

void raft_wire_entries_free(struct raft_wire_entries *v)
{
    free(v->list);
    *v = (struct raft_wire_entries){0};
}

static raft_id id_of(const uint8_t id[CODEC_RAFT_ID_LEN])
{
    return raft_id_of((const char *)id);
}

static bool decode_append(slice body, struct raft_wire_entries *v, struct raft_msg *out)
{
    struct codec_raft_append a;
    struct codec_error error;
    v->no_memory = false;
    if (!codec_raft_append_decode(body, &a, &error))
        return false;
    v->no_memory = !ARRAY_RESERVE(v->list, v->cap, a.head.count, 1);
    if (v->no_memory)
        return false;
    struct codec_raft_entry e;
    size_t n = 0;
    while (n < a.head.count && codec_raft_entry_next(&a.entries, &e))
        v->list[n++] = (struct raft_entry){e.type, e.data};
    out->type = RAFT_MSG_APPEND;
    out->append = (struct raft_append){.leader = id_of(a.head.leader),
                                       .term = a.head.term,
                                       .commit = a.head.commit,
                                       .pterm = a.head.pterm,
                                       .pindex = a.head.pindex,
                                       .lterm = a.end.lterm,
                                       .entries = v->list,
                                       .count = n};
    return true;
}

static bool decode_response(slice body, struct raft_msg *out)
{
    struct codec_raft_event e;
    if (body.len == CODEC_RAFT_VOTE_RESPONSE_LEN) {
        if (!codec_raft_decode(CODEC_RAFT_VOTE_RESPONSE, body, &e))
            return false;
        out->type = RAFT_MSG_VOTE_RESPONSE;
        uint8_t flags = e.vote_response.flags;
        bool granted = (flags & CODEC_RAFT_VOTE_GRANTED) != 0;
        out->vote_response =
            (struct raft_vote_response){.term = e.vote_response.term,
                                        .peer = id_of(e.vote_response.peer),
                                        .granted = granted,
                                        .empty = (flags & CODEC_RAFT_VOTE_EMPTY) != 0,
                                        .bounded = (flags & VOTE_BOUNDED) != 0,
                                        .cleared = (flags & VOTE_CLEARED) != 0,
                                        .lost_copy = granted && (flags & VOTE_LOST_COPY) != 0,
                                        .others = flags >> VOTE_OTHERS_SHIFT & RAFT_OTHERS_MAX,
                                        .abstains = !granted && (flags & VOTE_ABSTAINS) != 0};
        return true;
    }
    /* A request for a snapshot is an append response without its last byte. */
    uint8_t padded[CODEC_RAFT_APPEND_RESPONSE_LEN] = {0};
    const bool wants_snapshot = body.len == sizeof padded - 1;
    if (wants_snapshot)
        body = slice_make(memcpy(padded, body.ptr, body.len), sizeof padded);
    if (!codec_raft_decode(CODEC_RAFT_APPEND_RESPONSE, body, &e))
        return false;
    out->type = RAFT_MSG_APPEND_RESPONSE;
    out->append_response = (struct raft_append_response){.term = e.append_response.term,
                                                         .index = e.append_response.index,
                                                         .peer = id_of(e.append_response.peer),
                                                         .success = e.append_response.success == 1,
                                                         .receipt = e.append_response.success == RECEIPT ||
                                                                    e.append_response.success == FIRM_RECEIPT,
                                                         .firm = e.append_response.success == FIRM_RECEIPT,
                                                         .wants_snapshot = wants_snapshot};
    return true;
}

bool raft_wire_decode(struct raft_addr to, slice body, struct raft_wire_entries *v, struct raft_msg *out)
{
    struct codec_raft_event e;
    switch (to.place) {
    case RAFT_TO_NOBODY:
        return false;
    case RAFT_TO_VOTE:
        if (!codec_raft_decode(CODEC_RAFT_VOTE_REQUEST, body, &e))
            return false;
        out->type = RAFT_MSG_VOTE_REQUEST;
        out->vote_request = (struct raft_vote_request){.term = e.vote_request.term,
                                                       .last_term = e.vote_request.last_term,
                                                       .last_index = e.vote_request.last_index,
                                                       .candidate = id_of(e.vote_request.candidate)};
        return true;
    case RAFT_TO_APPEND:
    case RAFT_TO_CATCHUP:
        return decode_append(body, v, out);
    case RAFT_TO_PROPOSE:
        out->type = RAFT_MSG_PROPOSAL;
        out->proposal = body;
        return true;
    case RAFT_TO_REMOVE:
        if (!codec_raft_decode(CODEC_RAFT_REMOVE_PEER, body, &e))
            return false;
        out->type = RAFT_MSG_REMOVE_PEER;
        out->removed = id_of(e.removed);
        return true;
    case RAFT_TO_REPLY:
    case RAFT_TO_PROGRESS:
        return decode_response(body, out);
    }
    return false;
}

static size_t encode_append(const struct raft_append *a, uint8_t *out, size_t cap)
{
    struct codec_raft_append_head head = {.term = a->term,
                                          .commit = a->commit,
                                          .pterm = a->pterm,
                                          .pindex = a->pindex,
                                          .count = (uint16_t)a->count};
    memcpy(head.leader, &a->leader, sizeof head.leader);
    static_assert(sizeof(struct codec_raft_entry) == sizeof(struct raft_entry) &&
                      offsetof(struct codec_raft_entry, data) == offsetof(struct raft_entry, data),
                  "entries are handed to the codec as they are");
    return codec_raft_append_encode(&head, (const struct codec_raft_entry *)(const void *)a->entries,
                                    a->count, a->lterm, out, cap);
}

size_t raft_wire_encode(const struct raft_msg *m, uint8_t *out, size_t cap)
{
    struct codec_raft_event e = {.kind = CODEC_RAFT_NONE};
    switch (m->type) {
    case RAFT_MSG_APPEND:
        return encode_append(&m->append, out, cap);
    case RAFT_MSG_VOTE_REQUEST:
        e.kind = CODEC_RAFT_VOTE_REQUEST;
        e.vote_request.term = m->vote_request.term;
        e.vote_request.last_term = m->vote_request.last_term;
        e.vote_request.last_index = m->vote_request.last_index;
        memcpy(e.vote_request.candidate, &m->vote_request.candidate, CODEC_RAFT_ID_LEN);
        break;
    case RAFT_MSG_VOTE_RESPONSE:
        e.kind = CODEC_RAFT_VOTE_RESPONSE;
        e.vote_response.term = m->vote_response.term;
        memcpy(e.vote_response.peer, &m->vote_response.peer, CODEC_RAFT_ID_LEN);
        e.vote_response.flags = (uint8_t)((m->vote_response.granted ? CODEC_RAFT_VOTE_GRANTED : 0) |
                                          (m->vote_response.empty ? CODEC_RAFT_VOTE_EMPTY : 0) |
                                          (m->vote_response.bounded ? VOTE_BOUNDED : 0) |
                                          (m->vote_response.cleared ? VOTE_CLEARED : 0) |
                                          (m->vote_response.lost_copy ? VOTE_LOST_COPY : 0) |
                                          (m->vote_response.abstains ? VOTE_ABSTAINS : 0) |
                                          (m->vote_response.others & RAFT_OTHERS_MAX) << VOTE_OTHERS_SHIFT);
        break;
    case RAFT_MSG_APPEND_RESPONSE:
        e.kind = CODEC_RAFT_APPEND_RESPONSE;
        e.append_response.term = m->append_response.term;
        e.append_response.index = m->append_response.index;
        memcpy(e.append_response.peer, &m->append_response.peer, CODEC_RAFT_ID_LEN);
        e.append_response.success = !m->append_response.receipt ? m->append_response.success
                                    : m->append_response.firm   ? FIRM_RECEIPT
                                                                : RECEIPT;
        break;
    case RAFT_MSG_PROPOSAL:
        e.kind = CODEC_RAFT_PROPOSAL;
        e.proposal = m->proposal;
        break;
    case RAFT_MSG_REMOVE_PEER:
        e.kind = CODEC_RAFT_REMOVE_PEER;
        memcpy(e.removed, &m->removed, CODEC_RAFT_ID_LEN);
        break;
    }
    return codec_raft_encode(&e, out, cap);
}

/* Only lterm, which ends the message, can be written in several ways. */
bool raft_wire_is_stored_form(const struct raft_append *ae, slice received)
{
    return ae->lterm == 0 && encode_append(ae, NULL, 0) == received.len &&
           received.ptr[received.len - 1] == 0;
}

void raft_wire_locate(const struct raft_append *ae, slice encoded, struct raft_entry *out)
{
    size_t at = CODEC_RAFT_APPEND_HEAD_LEN;
    for (size_t i = 0; i < ae->count; i++) {
        const struct raft_entry *e = &ae->entries[i];
        out[i] = (struct raft_entry){e->type, slice_make(encoded.ptr + at + RAFT_ENTRY_HEAD, e->data.len)};
        at += RAFT_ENTRY_HEAD + e->data.len;
    }
    assert(at < encoded.len);
}

size_t raft_wire_restamp(slice stored, uint64_t lterm, uint8_t *out, size_t cap)
{
    struct codec_raft_append a;
    struct codec_error error;
    if (!codec_raft_append_decode(stored, &a, &error))
        return 0;
    size_t keep = CODEC_RAFT_APPEND_HEAD_LEN + a.entries.len, at = keep;
    uint8_t tail[10];
    size_t n = 0;
    do {
        tail[n] = (uint8_t)((lterm & 0x7f) | (lterm > 0x7f ? 0x80 : 0));
        lterm >>= 7;
        n++;
    } while (lterm > 0);
    if (keep + n > cap)
        return keep + n;
    memcpy(out, stored.ptr, keep);
    memcpy(out + at, tail, n);
    return keep + n;
}
