/* Comparisons of what a server reports with the model. Both sides are put into text, which a failure shows.
 */
#include "simulations/history/history_private.h"

static unsigned number(const struct json *object, const char *key)
{
    return (unsigned)json_u64(json_get(object, key));
}

/* ---- deliveries ---- */

void check_delivery(struct play *p, unsigned consumer, const struct delivery *d)
{
    static const char form[] = "%s payload %u, delivery %u, consumer sequence %u, pending %u";
    struct model_stream *s = &p->stream;
    struct model_consumer *c = &s->consumers[consumer];
    char got[TEXT_MAX] = "", want[TEXT_MAX] = "";
    add(got, form, d->subject, d->payload, d->count, d->consumer_seq, d->pending);
    note(p, "  C%u gets %u: %s", consumer, d->seq, got);
    if (!model_may_deliver(s, c, d->seq)) {
        fail(p, "C%u delivered %u, the model %u (0: nothing)", consumer, d->seq, model_next(s, c));
        return;
    }
    model_deliver(s, c, d->seq);
    add(want, form, subject_name(s->msgs[d->seq].subject), s->msgs[d->seq].payload,
        c->records[d->seq].deliveries, c->deliveries, model_num_pending(s, c));
    if (strcmp(got, want) != 0)
        fail(p, "C%u delivered %u as '%s', the model as '%s'", consumer, d->seq, got, want);
    p->consumer_changed = p->target->now(p->target->ctx);
    p->readers[consumer].start_vague = false;
}

void check_listeners(struct play *p)
{
    for (unsigned i = 0; i < READERS; i++) {
        struct reader *r = &p->readers[i];
        struct delivery d;
        unsigned next;
        while (r->listening && !failed(p) && (next = model_next(&p->stream, &p->stream.consumers[i])) != 0) {
            if (conn_take(p, r, &d))
                check_delivery(p, i, &d);
            else
                fail(p, "C%u did not deliver %u", i, next);
        }
    }
}

/* ---- state: each function returns false and fills `why` on a difference ---- */

static bool same(const char *what, const char *got, const char *want, char why[TEXT_MAX])
{
    if (strcmp(got, want) == 0)
        return true;
    (void)snprintf(why, TEXT_MAX, "%s reports '%.450s', the model '%.450s'", what, got, want);
    return false;
}

static bool is_listed(const struct json *list, unsigned seq)
{
    const struct json *item = list == NULL ? NULL : list->first;
    while (item != NULL && json_u64(item) != seq)
        item = item->next;
    return item != NULL;
}

/* Copies are compared by their sequences alone: their headers differ, and a mirror skips gaps lazily. */
static bool stream_agrees(struct play *p, const char *name, const struct model_stream *s, char why[TEXT_MAX])
{
    static const char form[] = "bytes %u, subjects %u, first %u, last %u, ";
    char subject[TEXT_MAX] = "", got[TEXT_MAX] = "", want[TEXT_MAX] = "";
    add(subject, "$JS.API.STREAM.INFO.%s", name);
    const char *reply = conn_request(p, subject, "", "{\"deleted_details\":true}");
    struct json *info = json_parse(reply == NULL ? "{}" : reply);
    const struct json *state = json_get(info, "state");
    unsigned first = number(state, "first_seq"), last = number(state, "last_seq"), subjects = 0;
    for (unsigned i = 0; i < MODEL_SUBJECTS; i++)
        subjects += model_count(s, 1u << i) > 0;
    if (s == &p->stream) {
        unsigned lowest = model_first(s, MODEL_ALL);
        add(got, form, number(state, "bytes"), number(state, "num_subjects"), last == 0 ? 0 : first, last);
        add(want, form, model_bytes(s), subjects, lowest > 0 || s->last == 0 ? lowest : s->last + 1, s->last);
    }
    add(got, state == NULL ? "no state" : "%u messages:", number(state, "messages"));
    add(want, "%u messages:", model_count(s, MODEL_ALL));
    for (unsigned seq = 1; seq < MODEL_SEQS; seq++) {
        if (seq >= first && seq <= last && !is_listed(json_get(state, "deleted"), seq))
            add(got, " %u", seq);
        if (s->msgs[seq].stored)
            add(want, " %u", seq);
    }
    json_free(info);
    return same(name, got, want, why);
}

static bool within(const char *what, unsigned got, unsigned low, unsigned high, char why[TEXT_MAX])
{
    if (got >= low && got <= high)
        return true;
    (void)snprintf(why, TEXT_MAX, "%s is %u, the model allows %u to %u", what, got, low, high);
    return false;
}

/* A server may move its positions over messages that are gone or do not match, but need not. So the model
 * gives bounds: a position covers what was delivered or acknowledged, and nothing that is still open. */
static bool positions_agree(const struct play *p, unsigned i, const struct json *info, char why[TEXT_MAX])
{
    const struct model_stream *s = &p->stream;
    const struct model_consumer *c = &s->consumers[i];
    const struct json *floor = json_get(info, "ack_floor");
    unsigned delivered = 0, acked = 0, awaited = 1, open = 0;
    for (; awaited <= s->last ? !model_awaits(s, c, awaited) : c->records[awaited].state == MODEL_SKIPPED;
         awaited++) {
        enum model_state state = c->records[awaited].state;
        delivered = c->records[awaited].deliveries > 0 ? awaited : delivered;
        open = open == 0 && (state == MODEL_PENDING || state == MODEL_DUE || state == MODEL_DYING) ? awaited
                                                                                                   : open;
        acked = open == 0 && state == MODEL_ACKED ? awaited : acked;
    }
    bool lags = c->gave_up;
    bool all_settled =
        open == 0 && !lags && (c->config.ack == MODEL_ACK_EXPLICIT || c->config.ack == MODEL_ACK_NONE);
    unsigned read_to = awaited - 1;
    if (p->readers[i].was_ordered &&
        awaited <= s->last) { /* messages that wait for their keys count as read */
        read_to = s->last;
        all_settled = false;
    }
    return within("delivered.stream_seq", number(json_get(info, "delivered"), "stream_seq"), delivered,
                  read_to, why) &&
           within("ack_floor.stream_seq", number(floor, "stream_seq"), lags ? 0 : acked,
                  (open > 0 ? open : awaited) - 1, why) &&
           within("ack_floor.consumer_seq", number(floor, "consumer_seq"), all_settled ? c->deliveries : 0,
                  c->deliveries, why);
}

/* A message that has left the stream and only holds its key does not count. */
static unsigned shown_ack_pending(const struct model_stream *s, const struct model_consumer *c)
{
    unsigned count = model_num_ack_pending(c);
    for (unsigned seq = 1; seq <= s->last; seq++)
        count -= c->records[seq].state == MODEL_PENDING && !s->msgs[seq].stored;
    return count;
}

static bool consumer_agrees(struct play *p, unsigned i, char why[TEXT_MAX])
{
    static const char form[] =
        "deliveries %u, num_pending %u, num_ack_pending %u, num_redelivered %u, listened to %d";
    const struct model_consumer *c = &p->stream.consumers[i];
    char subject[TEXT_MAX] = "", got[TEXT_MAX] = "", want[TEXT_MAX] = "";
    if (!c->exists)
        return true;
    add(subject, "$JS.API.CONSUMER.INFO.S.C%u", i);
    const char *reply = conn_request(p, subject, "", "");
    struct json *info = json_parse(reply == NULL ? "{}" : reply);
    add(got, json_get(info, "delivered") == NULL ? "no state" : form,
        number(json_get(info, "delivered"), "consumer_seq"), number(info, "num_pending"),
        number(info, "num_ack_pending"), number(info, "num_redelivered"),
        json_get(info, "push_bound") != NULL || number(info, "num_waiting") > 0);
    add(want, form, c->deliveries, model_num_pending(&p->stream, c), shown_ack_pending(&p->stream, c),
        model_num_redelivered(c), p->readers[i].listening);
    bool agrees = same(strrchr(subject, '.') + 1, got, want, why) && positions_agree(p, i, info, why) &&
                  settings_agree(p, i, info, why);
    json_free(info);
    return agrees;
}

static bool copy_agrees(struct play *p, const char *name, const struct copy *c, char why[TEXT_MAX])
{
    return !c->exists || stream_agrees(p, name, &c->model, why);
}

static bool all_agree(struct play *p, char why[TEXT_MAX])
{
    for (unsigned i = 0; i < READERS; i++) {
        if (!consumer_agrees(p, i, why))
            return false;
    }
    return stream_agrees(p, "S", &p->stream, why) && copy_agrees(p, "M", &p->mirror, why) &&
           copy_agrees(p, "O", &p->source, why) && dead_stream_agrees(p, why);
}

/* Retention, copies and replicas act shortly after the reply to a request, so the check is repeated. */
void check_state(struct play *p)
{
    const struct history_target *t = p->target;
    char why[TEXT_MAX] = "";
    if (p->mirror.exists)
        model_copy(&p->mirror.model, &p->stream, p->mirror.feed, true);
    if (p->source.exists)
        model_copy(&p->source.model, &p->stream, p->source.feed, false);
    if (t->replicas > 1) /* lets followers apply the step, since they may lead a consumer or the next one */
        conn_sleep(p, 50 * MS);
    int64_t deadline = t->now(t->ctx) + t->timeout;
    for (int64_t pause = MS; !all_agree(p, why) && !failed(p); pause += pause / 2) {
        if (t->now(t->ctx) > deadline)
            fail(p, "%s", why);
        conn_sleep(p, pause);
    }
    for (unsigned i = 0; i < READERS; i++) {
        struct reader *r = &p->readers[i];
        if (r->head != r->tail)
            fail(p, "C%u also delivered %u", i, r->queue[r->head % QUEUE_MAX].seq);
    }
}

/* ---- contents ---- */

/* The payload's number has six digits, which are eight characters of base64. */
static void payload_in_base64(unsigned payload, char out[9])
{
    static const char alphabet[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    char digits[16];
    uint64_t bits = 0;
    (void)snprintf(digits, sizeof digits, "%06u", payload);
    for (unsigned i = 0; i < 6; i++)
        bits = bits << 8 | (uint8_t)digits[i];
    for (unsigned i = 0; i < 8; i++)
        out[i] = alphabet[bits >> (42 - 6 * i) & 63];
    out[8] = '\0';
}

static void check_stored(struct play *p, const char *name, const struct model_stream *s)
{
    for (unsigned seq = 1; seq <= s->last && !failed(p); seq++) {
        char subject[TEXT_MAX] = "", body[TEXT_MAX] = "", data[9];
        if (!s->msgs[seq].stored)
            continue;
        add(subject, "$JS.API.STREAM.MSG.GET.%s", name);
        add(body, "{\"seq\":%u}", seq);
        const char *text = conn_request(p, subject, "", body);
        struct json *reply = json_parse(text == NULL ? "{}" : text);
        const struct json *m = json_get(reply, "message");
        payload_in_base64(s->msgs[seq].payload, data);
        if (strcmp(json_text(json_get(m, "subject")), subject_name(s->msgs[seq].subject)) != 0 ||
            strncmp(json_text(json_get(m, "data")), data, 8) != 0)
            fail(p, "message %u of %s should have payload %u: %.300s", seq, name, s->msgs[seq].payload,
                 p->reply);
        json_free(reply);
    }
}

void check_messages(struct play *p)
{
    check_stored(p, "S", &p->stream);
    check_stored(p, "M", &p->mirror.model);
    check_stored(p, "O", &p->source.model);
}
