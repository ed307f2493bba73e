/* Routes the responses of imported services back to their requestors, and ends the requests that get no
 * response. */
#include "delivery/import_private.h"

#include "account/reply_prefix.h"
#include "base/hash.h"
#include "base/pull_cancel.h"
#include "delivery/event.h"
#include "delivery/peers.h"
#include "delivery/receivers.h"

#include <midge/subject.h>

/* ---- requests ---- */

bool import_is_pull(slice subject)
{
    static const char call[] = ".CONSUMER.MSG.NEXT.";
    return subject.len >= sizeof call && memmem(subject.ptr, subject.len, call, sizeof call - 1) != NULL &&
           codec_subject_is_literal(subject);
}

static uint64_t id_from_reply(const struct delivery *d, slice reply)
{
    _Atomic uint64_t *seed = &d->host->imports->seed;
    if (atomic_load(seed) == 0) {
        uint64_t none = 0, drawn;
        env_random(d->host->env, &drawn, sizeof drawn);
        atomic_compare_exchange_strong(seed, &none, drawn | 1);
    }
    return hash_bytes(reply, atomic_load(seed)) % ANSWER_IDS;
}

/* A pull request that has passed another import gets an id by which that import's cancellation finds it. */
static uint64_t choose_id(struct delivery *d, const struct answer_request *r)
{
    uint64_t flag = r->latency != NULL ? ANSWER_MEASURED : 0;
    slice reply = reply_prefix_strip(r->reply);
    if (slice_starts(reply, SLICE_LIT("_R_.")) && import_is_pull(r->grant.subject)) {
        uint64_t id = id_from_reply(d, reply) + flag;
        if (!answers_has(&r->owner->answers, id))
            return id;
    }
    return delivery_random64(d) % ANSWER_IDS + flag;
}

/* Writes the `_R_.` reply subject that the responder sees into `text`, and returns it. */
static slice reply_subject(const struct delivery *d, const struct sub *answers, uint64_t id, bool measured,
                           char text[REPLY_MEASURED_LEN])
{
    char random[ANSWER_ID_CHARS];
    struct codec_out out = codec_out_on(text, REPLY_MEASURED_LEN);
    answer_id_text(id, random);
    codec_out_put(&out, slice_first(sub_subject(answers), REPLY_PREFIX_LEN));
    codec_out_put(&out, slice_make(random, sizeof random));
    if (measured) {
        codec_out_byte(&out, '.');
        codec_out_put(&out, slice_make(d->host->imports->server_hash, IMPORT_HASH_CHARS));
        codec_out_put(&out, SLICE_LIT(".T"));
    }
    return codec_out_slice(&out);
}

struct answer *import_expect_response(struct delivery *d, const struct answer_request *r,
                                      char text[REPLY_MEASURED_LEN], slice *subject)
{
    /* An account that has left the table is no longer swept, so it must get no new entries. */
    bool stays = account_share(r->owner) != NULL;
    const struct sub *answers =
        stays ? imports_answers_sub(d->host->imports, r->owner, &d->loop->reader) : NULL;
    struct answer *a = answers != NULL ? answer_new(r->requestor, r->reply, r->grant) : NULL, *full;
    if (a == NULL) {
        latency_end(d, r->latency, 0);
        return NULL;
    }
    bool measured = r->latency != NULL;
    a->id = choose_id(d, r);
    a->export = r->export;
    a->generation = r->generation;
    atomic_init(&a->granted_in, r->generation);
    a->response = r->response;
    a->threshold = r->threshold;
    a->deadline = d->loop->now + r->threshold;
    a->latency = r->latency;
    bool ok = answers_add(&r->owner->answers, answer_ref(a), &full);
    import_release_entries(d, full, 504);
    if (!ok) {
        answer_drop(a, &d->loop->reader);
        import_release_entries(d, a, 0);
        return NULL;
    }
    *subject = reply_subject(d, answers, a->id, measured, text);
    imports_sweep_soon(d->host->imports, d);
    return a;
}

/* ---- responses ---- */

static bool read_reply_subject(const struct delivery *d, slice subject, uint64_t *id)
{
    slice tail = slice_from(subject, REPLY_LEN);
    if (subject.len < REPLY_LEN ||
        !answer_id_read(slice_make(subject.ptr + REPLY_PREFIX_LEN, ANSWER_ID_CHARS), id))
        return false;
    if (tail.len == 0 || mqtt_hooks.delivery.sealed_token(subject).len > 0)
        return true;
    *id += ANSWER_MEASURED;
    return subject.len == REPLY_MEASURED_LEN && tail.ptr[0] == '.' &&
           memcmp(tail.ptr + 1, d->host->imports->server_hash, IMPORT_HASH_CHARS) == 0 &&
           slice_eq_str(slice_from(tail, 1 + IMPORT_HASH_CHARS), ".T");
}

slice import_reply_subject(slice reply)
{
    if (reply.len < REPLY_LEN || (reply.len > REPLY_LEN && reply.ptr[reply.len - REPLY_LEN - 1] != '.'))
        return SLICE_EMPTY;
    slice tail = slice_from(reply, reply.len - REPLY_LEN);
    return slice_starts(tail, SLICE_LIT("_R_.")) ? tail : SLICE_EMPTY;
}

static bool read_own_reply(const struct delivery *d, struct account *owner, slice reply, uint64_t *id)
{
    const struct sub *answers = atomic_load_explicit(&owner->answers_sub, memory_order_acquire);
    return answers != NULL && slice_starts(reply, slice_first(sub_subject(answers), REPLY_PREFIX_LEN)) &&
           read_reply_subject(d, reply, id);
}

bool import_is_pending(const struct delivery *d, struct account *owner, slice reply)
{
    uint64_t id;
    return read_own_reply(d, owner, reply, &id) && answers_has(&owner->answers, id);
}

bool import_is_abandoned(const struct delivery *d, struct account *owner, slice reply)
{
    uint64_t id;
    return read_own_reply(d, owner, reply, &id) && !answers_has(&owner->answers, id);
}

/* If the response has a reply subject of its own, adds an entry for it with the two accounts swapped, and
 * replaces m->reply. Returns false if that fails. */
static bool expect_reply_to_response(struct delivery *d, struct account *owner, const struct answer *a,
                                     struct message *m, char text[REPLY_MEASURED_LEN], struct answer **back)
{
    const struct answer_request r = {.owner = a->requestor,
                                     .requestor = owner,
                                     .reply = m->reply,
                                     .export = a->export,
                                     .generation = a->generation,
                                     .grant = a->grant,
                                     .response = a->response,
                                     .threshold = a->threshold};
    *back = NULL;
    if (m->reply.len == 0 || slice_starts(m->reply, SLICE_LIT("$JS.ACK.")))
        return true;
    *back = import_expect_response(d, &r, text, &m->reply);
    return *back != NULL;
}

/* Publishes the response in the requestor's account, and returns the number of receivers. It cannot become a
 * request through the same export. */
static uint32_t forward_response(struct delivery *d, struct origin *from, struct account *owner,
                                 const struct answer *a, const struct message *m)
{
    char text[REPLY_MEASURED_LEN];
    struct answer *back;
    struct message there = {.subject = a->reply,
                            .shown = m->shown, /* the stored subject of a consumer's delivery */
                            .reply = m->reply,
                            .hdr = m->hdr,
                            .data = m->data,
                            .body = m->body};
    if (!expect_reply_to_response(d, owner, a, &there, text, &back))
        return 0;
    const struct crossing way = {a->requestor, account_share(a->requestor), NULL, m->subject,
                                 account_share(owner)};
    struct import_step step = {NULL, a->generation == d->generation ? a->export : NULL, d->steps};
    const bool was_unrequested = from->unrequested;
    d->steps = &step;
    from->unrequested = true;
    uint32_t n = import_cross(d, from, &way, &there);
    from->unrequested = was_unrequested;
    d->steps = step.before;
    if (back != NULL)
        import_request_sent(d, a->requestor, back, n > 0);
    return n;
}

/* Once the import is withdrawn, only a single response that ends the exchange may still pass. */
static bool may_forward_response(struct answer *a, const struct message *m)
{
    return (a->response == SHARE_SINGLETON && m->reply.len == 0) || answer_is_granted(a);
}

enum delivery_verdict import_answer(struct delivery *d, struct origin *from, struct account *owner,
                                    struct message *m)
{
    uint64_t id;
    struct answer *a =
        read_reply_subject(d, m->subject, &id) ? answers_find(&owner->answers, id, d->loop->now) : NULL;
    if (a == NULL) /* The response is late or a duplicate, so no requestor waits for it. */
        return from->patient ? DELIVERY_NO : DELIVERY_YES;
    /* A measured request is a singleton, so the entry has left the table and no other thread uses it. */
    if (a->latency != NULL) {
        latency_on_response(d, a->latency, from, m->subject);
        a->latency = NULL;
    }
    /* A stored message may be empty too, but a consumer's delivery does not end the responses. */
    bool last = message_size(m) == 0 && !slice_starts(m->reply, SLICE_LIT("$JS.ACK."));
    if (m->subject.len > REPLY_MEASURED_LEN && !mqtt_copy_exists(from, m))
        mqtt_hooks.delivery.note_response(d, owner, a, m->subject, last);
    uint32_t n = a->reply.len > 0 && may_forward_response(a, m) ? forward_response(d, from, owner, a, m) : 0;
    enum delivery_verdict verdict = DELIVERY_YES;
    if (n == 0 && from->patient)
        verdict = from->stall > 0 ? DELIVERY_NOT_NOW : DELIVERY_NO;
    if (verdict != DELIVERY_NOT_NOW && (last || n == 0) && answers_remove(&owner->answers, a)) {
        if (n == 0 && from->from != FROM_INTERNAL) /* A consumer on this server notices by itself. */
            import_cancel_pull(d, owner, a);
        answer_drop(a, &d->loop->reader);
    }
    answer_drop(a, &d->loop->reader);
    return verdict;
}

void import_survey_requestor(struct delivery *d, const struct origin *from, struct account *owner,
                             slice subject, struct survey *s)
{
    uint64_t id;
    struct answer *a = read_reply_subject(d, subject, &id) ? answers_peek(&owner->answers, id) : NULL;
    if (a == NULL)
        return;
    struct origin crossed = *from;
    crossed.imported = true;
    receivers_survey(d, &crossed, a->requestor,
                     delivery_map_subject(d, account_share(a->requestor), a->reply), s);
    answer_drop(a, &d->loop->reader);
}

/* ---- requests without a response ---- */

void import_cancel_pull(struct delivery *d, struct account *owner, const struct answer *a)
{
    char reply[REPLY_MEASURED_LEN], text[sizeof PULL_CANCEL + REPLY_MEASURED_LEN];
    const struct share *share = account_share(owner);
    if (a->grant.exporter != owner || !import_is_pull(a->grant.subject) || share == NULL)
        return;
    const struct sub *answers = atomic_load_explicit(&owner->answers_sub, memory_order_acquire);
    struct codec_out body = codec_out_on(text, sizeof text);
    codec_out_put(&body, SLICE_LIT(PULL_CANCEL));
    codec_out_put(&body, reply_subject(d, answers, a->id, a->id >= ANSWER_MEASURED, reply));
    slice subject = delivery_mapped(d, share, a->grant.subject, d->depth + 1);
    if (subject.len > 0)
        event_send_request(d, owner, subject, &body);
}

void import_forward_cancel(struct delivery *d, const struct service_import *im, slice target)
{
    struct account *owner = im->exporter->account;
    uint64_t id = id_from_reply(d, target);
    struct answer *a = answers_take(&owner->answers, id, im->importer->account);
    if (a == NULL)
        a = answers_take(&owner->answers, id + ANSWER_MEASURED, im->importer->account);
    if (a != NULL)
        import_cancel_pull(d, owner, a);
    import_release_entries(d, a, 408);
}

void import_release_entries(struct delivery *d, struct answer *list, int status)
{
    while (list != NULL) {
        struct answer *a = list;
        list = a->next;
        if (a->latency != NULL) {
            latency_end(d, a->latency, status);
            a->latency = NULL;
        }
        answer_drop(a, &d->loop->reader);
    }
}

void import_withdraw(struct delivery *d, struct account *owner, struct answer *a, int status)
{
    if (answers_remove(&owner->answers, a))
        import_release_entries(d, a, status);
    answer_drop(a, &d->loop->reader);
}

void import_request_sent(struct delivery *d, struct account *owner, struct answer *a, bool taken)
{
    if (taken)
        answer_drop(a, &d->loop->reader);
    else
        import_withdraw(d, owner, a, 503);
}
