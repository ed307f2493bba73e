/* Decides which stored responses to an encrypted reply subject (mqtt/delivery/sealed.h) reach this account.
 *
 * A response is in time if the responder's stream stored it by the deadline, however late it arrives here. An
 * export with the response type Singleton needs no state, because the message ID rejects a second response.
 * With the other types, each response sets a new deadline for the next one. That deadline is stored as a
 * FACT_DEADLINE until the responder's stream delivers a message from after it. */
#include "base/container_of.h"
#include "base/must.h"
#include "mqtt/queues/wire.h"
#include "mqtt/node/forward_private.h"
#include "jetstream/stream/facts.h"
#include "jetstream/stream/history.h"

#include <midge/headers.h>
#include <sodium.h>

/* The most deadlines stored as facts, which enlarge every snapshot. Further ones are kept only in memory. */
enum { DEADLINE_FACTS_MAX = 65536, NAME = MQTT_TARGET + SEALED_ID };

struct deadline {
    struct table_item item; /* Must be the first member. The key is `name`. */
    int64_t at;             /* the deadline of the next response; 0: the responses have ended */
    int64_t keep_until;
    bool has_fact;
    char name[NAME]; /* the responder's account (enum mqtt_target and hash), and the reply subject's ID */
};

/* ---- the key ---- */

/* Each responder gets a key of its own, so none can use the reply subjects of another. */
static void derive_key(const struct forward_responses *r, slice target, uint8_t out[SEALED_KEY])
{
    crypto_generichash(out, SEALED_KEY, target.ptr, target.len, r->secret, sizeof r->secret);
}

/* Reloads the secret for reply subject keys, and the response deadlines, from the facts if `term` has
 * changed. Call it before any use of them, because that may come before the term's first turn. */
static void reload_response_state_for_term(struct forward_responses *r, const struct hosted_stream *h,
                                           uint64_t term)
{
    const struct facts *facts = stream_facts(h->engine);
    if (r->term == term)
        return;
    forward_responses_free(r);
    r->term = term;
    for (const struct fact *f = NULL; (f = facts_next(facts, f)) != NULL;) {
        if (f->kind == FACT_REPLY_SECRET && f->value.len == sizeof r->secret) {
            memcpy(r->secret, f->value.ptr, sizeof r->secret);
            r->has_secret = true;
        } else if (f->kind == FACT_DEADLINE && f->name.len == NAME) {
            struct byte_reader value = byte_reader_of(f->value);
            struct deadline *x = must_malloc(sizeof *x);
            *x = (struct deadline){.at = (int64_t)take_uv(&value), .has_fact = true};
            x->keep_until = (int64_t)take_uv(&value);
            memcpy(x->name, f->name.ptr, NAME);
            table_put(&r->deadlines, &x->item, slice_make(x->name, NAME));
        }
    }
}

bool forward_responses_get_encryption_key(struct forward_responses *r, struct hosted_stream *h, uint64_t term,
                                          slice target, uint8_t out[SEALED_KEY])
{
    if (term == 0)
        return false;
    reload_response_state_for_term(r, h, term);
    if (!r->has_secret) {
        env_random(h->shard->loop->env, r->secret, sizeof r->secret);
        r->has_secret =
            stream_record(h->engine, FACT_REPLY_SECRET, SLICE_EMPTY, slice_make(r->secret, sizeof r->secret));
    }
    derive_key(r, target, out);
    return r->has_secret;
}

/* ---- deadlines ---- */

static int64_t add_time_span(int64_t time, int64_t span)
{
    return span < INT64_MAX - time ? time + span : INT64_MAX;
}

/* Sets the time `at` by which the next response to the request `name` is due, and records it as a
 * FACT_DEADLINE. If that recording fails, the next response tries again. */
static void set_next_response_deadline(struct forward_responses *r, struct hosted_stream *h,
                                       const char name[NAME], int64_t first, int64_t at)
{
    struct deadline *x = table_get(&r->deadlines, slice_make(name, NAME));
    uint8_t value[2 * UV_MAX_BYTES];
    if (x == NULL && r->deadlines.count >= ANSWERS_MAX)
        return;
    if (x == NULL) {
        x = must_malloc(sizeof *x);
        *x = (struct deadline){.keep_until = first, .has_fact = r->deadlines.count < DEADLINE_FACTS_MAX};
        memcpy(x->name, name, NAME);
        table_put(&r->deadlines, &x->item, slice_make(x->name, NAME));
    } else if (at != 0 && at <= x->at) {
        return;
    }
    x->at = at;
    x->keep_until = at > x->keep_until ? at : x->keep_until;
    size_t len = put_uv(value, (uint64_t)at);
    len += put_uv(value + len, (uint64_t)x->keep_until);
    if (x->has_fact)
        (void)stream_record(h->engine, FACT_DEADLINE, x->item.key, slice_make(value, len));
}

struct sweep {
    struct hosted_stream *stream;
    forward_time_fn *time_of;
    void *ctx;
};

static bool keep_unexpired_response_deadline(void *sweep, struct table_link *link)
{
    const struct sweep *s = sweep;
    struct deadline *x = CONTAINER_OF(link, struct deadline, item.link);
    if (s->time_of(s->ctx, slice_make(x->name, MQTT_TARGET)) <= x->keep_until ||
        (x->has_fact && !stream_record(s->stream->engine, FACT_DEADLINE, x->item.key, SLICE_EMPTY)))
        return true;
    free(x);
    return false;
}

void forward_responses_drop_old_deadlines(struct forward_responses *r, struct hosted_stream *h, uint64_t term,
                                          forward_time_fn *time_of, void *ctx)
{
    reload_response_state_for_term(r, h, term);
    table_sweep(&r->deadlines, keep_unexpired_response_deadline, &(struct sweep){h, time_of, ctx});
}

void forward_responses_free(struct forward_responses *r)
{
    const uint64_t seed = r->deadlines.seed;
    table_free_items(&r->deadlines);
    *r = (struct forward_responses){.deadlines.seed = seed};
}

/* ---- responses ---- */

/* Returns whether the service import allows the response. Once the import has been removed, a response passes
 * only if its type is singleton and it names no Response Topic itself. Live responses follow the same rule.
 */
static bool is_response_allowed(const struct hosted_stream *h, const struct forward_message *m,
                                const struct sealed_reply *reply)
{
    slice unused;
    return (reply->response == SHARE_SINGLETON &&
            !codec_headers_get_unchecked(m->hdr, SLICE_LIT("Nmqtt-Reply"), &unused)) ||
           import_still_exists_for_reply(reply, m->from, h->account);
}

/* If its reply token cannot be decrypted, the message is for another domain's stream or is forged, and does
 * not count as a response. */
enum forward_response forward_responses_validate(struct forward_responses *r, struct hosted_stream *h,
                                                 uint64_t term, const struct forward_message *m,
                                                 struct byte_buf *room, struct sealed_reply *reply)
{
    const slice topic = mqtt_topic_of_stored_subject(m->subject);
    const bool is_note = slice_starts(topic, SLICE_LIT("$"));
    const slice token = import_get_sealed_reply_token(slice_from(topic, is_note));
    uint8_t key[SEALED_KEY];
    char name[NAME];
    if (m->from == NULL || token.len == 0)
        return FORWARD_NO_RESPONSE;
    reload_response_state_for_term(r, h, term);
    derive_key(r, m->target, key);
    if (!r->has_secret || !import_decrypt_reply(token, key, room, reply) || !is_response_allowed(h, m, reply))
        return FORWARD_NO_RESPONSE;
    memcpy(name, m->target.ptr, MQTT_TARGET);
    memcpy(name + MQTT_TARGET, token.ptr, SEALED_ID);
    const struct deadline *moved = table_get(&r->deadlines, slice_make(name, NAME));
    if (m->stored_at > (moved != NULL ? moved->at : reply->deadline))
        return is_note ? FORWARD_NO_RESPONSE : FORWARD_LATE_RESPONSE;
    const int64_t next =
        add_time_span(add_time_span(m->stored_at, is_note ? SEALED_NOTE_SPAN : 0), reply->threshold);
    if (reply->response != SHARE_SINGLETON)
        set_next_response_deadline(r, h, name, reply->deadline,
                                   is_note && slice_eq_str(m->data, SEALED_END) ? 0 : next);
    return is_note ? FORWARD_NO_RESPONSE : FORWARD_RESPONSE_PASSES;
}
