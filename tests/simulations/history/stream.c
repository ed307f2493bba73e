/* The steps of a history that concern streams, time and restarts. */
#include "simulations/history/history_private.h"

enum { BATCH_MAX = 4, SEQS_SPARE = 20 };

static bool may_publish(const struct play *p)
{
    return p->stream.last + SEQS_SPARE < MODEL_SEQS &&
           !(p->stream.config.max_per_subject > 0 && go_mishandles_removal(p));
}

static bool has_copy(const struct play *p)
{
    return p->mirror.exists || p->source.exists;
}

/* ---- configuration ---- */

static void add_common(const struct play *p, char body[TEXT_MAX], const char *name)
{
    add(body,
        "{\"name\":\"%s\",\"storage\":\"%s\",\"num_replicas\":%u,\"allow_rollup_hdrs\":true,\"allow_msg_"
        "ttl\":true",
        name, p->memory ? "memory" : "file", p->target->replicas);
}

static int limit(unsigned value)
{
    return value == 0 ? -1 : (int)value;
}

static void write_config(const struct play *p, const struct model_stream_config *c, char body[TEXT_MAX])
{
    static const char *const retentions[] = {"limits", "interest", "workqueue"};
    add_common(p, body, "S");
    add(body, ",\"subjects\":[\"s.>\"],\"allow_atomic\":true,\"retention\":\"%s\",\"discard\":\"%s\"",
        retentions[c->retention], c->discard_new ? "new" : "old");
    add(body, ",\"max_msgs\":%d,\"max_bytes\":%d,\"max_msgs_per_subject\":%d,\"max_age\":%lld",
        limit(c->max_msgs), limit(c->max_bytes), limit(c->max_per_subject), ticks(p, c->max_age));
    if (p->stream.last > 0 && !p->target->reference) /* The Go server would purge at its next start. */
        add(body, ",\"first_seq\":100000");
    add(body, ",\"duplicate_window\":%lld%s}",
        c->duplicate_window > 0 ? ticks(p, c->duplicate_window) : 3600000 * MS,
        c->discard_new_per_subject ? ",\"discard_new_per_subject\":true" : "");
}

static void draw_limit(struct play *p, struct model_stream_config *c, unsigned which)
{
    bool none = one_in(p, 3);
    if (which == 0)
        c->max_msgs = none ? 0 : 2 + draw(p, 12);
    else if (which == 1)
        c->max_bytes = none ? 0 : 400 + draw(p, 900);
    else if (which == 2)
        c->max_per_subject = none ? 0 : 1 + draw(p, 3);
    else if (p->target->tick > 0)
        c->max_age = none ? 0 : 1 + draw(p, 3);
    c->discard_new_per_subject &= c->max_per_subject > 0;
}

void create_stream(struct play *p)
{
    struct model_stream_config *c = &p->stream.config;
    char body[TEXT_MAX] = "";
    p->memory = one_in(p, 4);
    p->uses_ids = one_in(p, 3);
    c->retention = one_in(p, 2) ? MODEL_LIMITS : one_in(p, 2) ? MODEL_INTEREST : MODEL_WORKQUEUE;
    c->discard_new = one_in(p, 4);
    c->replicated = p->target->replicas > 1 && p->target->reference; /* Only there does it matter. */
    c->duplicate_window = p->target->tick > 0;
    for (unsigned which = 0; which < 4; which++) {
        if (one_in(p, 2))
            draw_limit(p, c, which);
    }
    c->discard_new_per_subject = c->discard_new && c->max_per_subject > 0 && one_in(p, 2);
    write_config(p, c, body);
    conn_must(p, "STREAM.CREATE", -1, body);
}

void delete_streams(struct play *p)
{
    stop_listening(p);
    if (p->mirror.exists)
        (void)conn_request(p, "$JS.API.STREAM.DELETE.M", "", "");
    if (p->source.exists)
        (void)conn_request(p, "$JS.API.STREAM.DELETE.O", "", "");
    if (p->has_dead_stream)
        (void)conn_request(p, "$JS.API.STREAM.DELETE.D", "", "");
    conn_must(p, "STREAM.DELETE", -1, "");
}

/* Interest retention frees a message when a consumer settles it. Consumers that skip messages without
 * settling them are left out there: those that start in the future, and those with last_per_subject. */
static bool may_have_interest_retention(const struct play *p)
{
    for (unsigned i = 0; i < READERS; i++) {
        const struct model_consumer *c = &p->stream.consumers[i];
        if (c->config.deliver == MODEL_DELIVER_LAST_PER_SUBJECT ||
            c->records[p->stream.last + 1].state == MODEL_SKIPPED)
            return false;
    }
    return !has_copy(p) && !p->target->reference; /* the Go server keeps what matches no consumer */
}

void step_update_stream(struct play *p)
{
    struct model_stream_config c = p->stream.config;
    char body[TEXT_MAX] = "";
    unsigned which = draw(p, 5);
    if (go_mishandles_removal(p))
        return;
    if (which < 4)
        draw_limit(p, &c, which);
    else if (c.retention == MODEL_INTEREST && !has_copy(p))
        c.retention = MODEL_LIMITS;
    else if (c.retention == MODEL_LIMITS && may_have_interest_retention(p))
        c.retention = MODEL_INTEREST;
    write_config(p, &c, body);
    conn_must(p, "STREAM.UPDATE", -1, body);
    model_update(&p->stream, c);
}

void step_add_copy(struct play *p)
{
    bool mirror = one_in(p, 2);
    struct copy *c = mirror ? &p->mirror : &p->source;
    const struct filter *f = draw_filter(p, true);
    char body[TEXT_MAX] = "";
    int feed = READERS + mirror;
    /* An origin that waits for acks frees a message a heartbeat later, which is too slow without ticks. */
    bool slow = p->stream.config.retention != MODEL_LIMITS && (p->target->tick == 0 || p->target->reference);
    if (c->exists || p->uses_ids || slow || overlaps_in_work_queue(p, feed, f->set))
        return;
    add_common(p, body, mirror ? "M" : "O");
    add(body, mirror ? ",\"mirror\":{\"name\":\"S\"" : ",\"sources\":[{\"name\":\"S\"");
    if (f->subjects[0] != NULL)
        add(body, ",\"filter_subject\":\"%s\"", f->subjects[0]);
    add(body, mirror ? "}}" : "}]}");
    note(p, "$JS.API.STREAM.CREATE %s", body);
    const char *reply =
        conn_request(p, mirror ? "$JS.API.STREAM.CREATE.M" : "$JS.API.STREAM.CREATE.O", "", body);
    if (reply == NULL || strstr(reply, "did_create") == NULL)
        fail(p, "the copy was not created: %.300s", p->reply);
    *c = (struct copy){.exists = true, .feed = &p->stream.consumers[feed], .model.now = p->stream.now};
    model_create(&p->stream, c->feed,
                 (struct model_consumer_config){.filter = f->set, .ack = MODEL_ACK_NONE});
}

/* ---- publishing ---- */

struct outgoing {
    struct model_msg msg;
    char headers[TEXT_MAX], body[TEXT_MAX];
};

/* Completes a message whose headers are set. */
static void fill(struct play *p, struct outgoing *o)
{
    o->msg.payload = ++p->payloads;
    add(o->body, "%06u%*s", o->msg.payload, (int)draw(p, 60), "");
    size_t block = o->headers[0] == '\0' ? 0 : strlen("NATS/1.0\r\n\r\n") + strlen(o->headers);
    size_t overhead = p->memory ? 16 : block > 0 ? 34 : 30;
    o->msg.size = (unsigned)(overhead + strlen(subject_name(o->msg.subject)) + block + strlen(o->body));
    note(p, "publish %s payload %u, %u bytes %s", subject_name(o->msg.subject), o->msg.payload, o->msg.size,
         o->headers);
}

/* Returns the PubAck's sequence, 0 for an error. */
static unsigned send_message(struct play *p, const struct outgoing *o, bool *duplicate)
{
    const char *text = conn_request(p, subject_name(o->msg.subject), o->headers, o->body);
    if (text == NULL)
        fail(p, "no PubAck");
    struct json *reply = json_parse(text == NULL || text[0] == '\0' ? "{}" : text);
    unsigned seq = (unsigned)json_u64(json_get(reply, "seq"));
    *duplicate = json_get(reply, "duplicate") != NULL;
    json_free(reply);
    return seq;
}

static void draw_headers(struct play *p, struct outgoing *o)
{
    struct model_msg *m = &o->msg;
    m->rollup = !one_in(p, 12) ? MODEL_NO_ROLLUP : one_in(p, 4) ? MODEL_ROLLUP_ALL : MODEL_ROLLUP_SUBJECT;
    if (go_mishandles_purge(p, m->rollup == MODEL_ROLLUP_SUBJECT) || go_miscounts_rollup(p, *m))
        m->rollup = MODEL_NO_ROLLUP;
    if (m->rollup != MODEL_NO_ROLLUP)
        add(o->headers, "Nats-Rollup: %s\r\n", m->rollup == MODEL_ROLLUP_ALL ? "all" : "sub");
    m->ttl = p->target->tick == 0 || !one_in(p, 5) ? 0 : one_in(p, 4) ? MODEL_TTL_NEVER : 1 + draw(p, 2);
    if (m->ttl == MODEL_TTL_NEVER)
        add(o->headers, "Nats-TTL: never\r\n");
    else if (m->ttl > 0)
        add(o->headers, "Nats-TTL: %llds\r\n", ticks(p, m->ttl) / (1000 * MS));
    m->id = p->uses_ids && one_in(p, 4) ? 1 + draw(p, MODEL_IDS) : 0;
    m->id = p->id_unsure[m->id] ? 0 : m->id;
    if (m->id > 0)
        add(o->headers, "Nats-Msg-Id: %u\r\n", m->id);
    m->key = p->settings ? draw(p, 4) : 0;
    if (m->key > 0)
        add(o->headers, "Key: %u\r\n", m->key);
}

static void publish_one(struct play *p)
{
    struct outgoing o = {.msg.subject = draw(p, MODEL_SUBJECTS)};
    bool duplicate, wrong_expectation = false;
    unsigned want = 0;
    draw_headers(p, &o);
    if (o.msg.id == 0 && one_in(p, 10)) {
        wrong_expectation = one_in(p, 2);
        add(o.headers, "Nats-Expected-Last-Subject-Sequence: %u\r\n",
            model_last(&p->stream, 1u << o.msg.subject) + wrong_expectation);
    }
    fill(p, &o);
    unsigned got = send_message(p, &o, &duplicate);
    enum model_outcome outcome = wrong_expectation ? MODEL_REFUSED : model_publish(&p->stream, o.msg, &want);
    if (got != want || duplicate != (outcome == MODEL_DUPLICATE))
        fail(p, "the PubAck is %.300s, the model has sequence %u (0: refused)%s", p->reply, want,
             outcome == MODEL_DUPLICATE ? ", duplicate" : "");
}

void step_publish(struct play *p)
{
    for (unsigned left = 1 + draw(p, 3); left > 0 && may_publish(p); left--) {
        publish_one(p);
        check_listeners(p);
        if (left > 1 && (has_copy(p) || p->stream.config.retention == MODEL_INTEREST))
            check_state(p); /* a copy gets only what is still there when it reads */
    }
}

/* The Go server enforces limits after each message of an atomic batch, midge after the last one. */
void step_batch(struct play *p)
{
    unsigned count = 2 + draw(p, BATCH_MAX - 1), name = p->payloads, got = 0, want = 0;
    bool duplicate;
    if (!may_publish(p) || p->stream.config.discard_new || (p->target->reference && has_copy(p)))
        return;
    for (unsigned i = 1; i <= count; i++) {
        struct outgoing o = {.msg.subject = draw(p, MODEL_SUBJECTS)};
        add(o.headers, "Nats-Batch-Id: b%u\r\nNats-Batch-Sequence: %u\r\n%s", name, i,
            i == count ? "Nats-Batch-Commit: 1\r\n" : "");
        o.msg.more = i < count && !p->target->reference;
        fill(p, &o);
        got = send_message(p, &o, &duplicate);
        (void)model_publish(&p->stream, o.msg, &want);
        p->inside_batch[want] = i > 1;
    }
    if (got != want)
        fail(p, "the PubAck of a batch is %.300s, the model has sequence %u", p->reply, want);
}

/* ---- removing ---- */

void step_purge(struct play *p)
{
    const struct filter *f = draw_filter(p, true);
    unsigned kind = draw(p, 4);
    /* Without a filter, a sequence past the end would move the stream there. */
    unsigned below = kind == 0 ? 1 + draw(p, p->stream.last + (f->set == MODEL_ALL ? 1 : 8)) : 0;
    unsigned keep = kind == 1 || kind == 2 ? 1 + draw(p, 5) : 0;
    char body[TEXT_MAX] = "";
    if (go_mishandles_purge(p, f->set != MODEL_ALL) || go_miscounts_purge(p, f->set, below, keep))
        return;
    add(body, "{\"seq\":%u,\"keep\":%u,\"filter\":\"%s\"}", below, keep,
        f->set == MODEL_ALL ? "" : f->subjects[0]);
    struct json *reply = conn_api(p, "STREAM.PURGE", -1, body);
    unsigned want = model_purge(&p->stream, f->set, below, keep);
    if (json_get(reply, "error") != NULL || json_u64(json_get(reply, "purged")) != want)
        fail(p, "the purge replied %.300s, the model removed %u", p->reply, want);
    json_free(reply);
}

void step_delete(struct play *p)
{
    unsigned first = model_first(&p->stream, MODEL_ALL);
    char body[TEXT_MAX] = "";
    if (first == 0 || go_mishandles_removal(p))
        return;
    unsigned seq = first + draw(p, p->stream.last - first + 1);
    add(body, "{\"seq\":%u,\"no_erase\":%s}", seq, one_in(p, 4) ? "false" : "true");
    struct json *reply = conn_api(p, "STREAM.MSG.DELETE", -1, body);
    if (model_delete(&p->stream, seq) != (json_get(reply, "error") == NULL))
        fail(p, "the model disagrees with the reply to a delete: %.300s", p->reply);
    json_free(reply);
}

/* ---- time and restarts ---- */

void step_tick(struct play *p)
{
    const struct history_target *t = p->target;
    if (t->tick == 0)
        return;
    stop_listening(p); /* a redelivery in the middle of a tick would start its timer out of step */
    check_state(p);
    if (t->now(t->ctx) - p->tick_began > t->tick * 2 / 5)
        fail(p, "the steps of one tick took too long");
    note(p, "tick");
    p->tick_began += t->tick;
    conn_sleep(p, p->tick_began - t->now(t->ctx));
    model_tick(&p->stream);
    model_tick(&p->mirror.model);
    model_tick(&p->source.model);
    memset(p->id_unsure, 0, sizeof p->id_unsure);
    check_state(p);
}

/* A consumer looks at its timeouts up to 1.5 s after its start. */
static void await_timeouts(struct play *p)
{
    unsigned due = 0;
    for (unsigned i = 0; i < READERS; i++)
        due += model_in_state(&p->stream.consumers[i], MODEL_DUE);
    if (due > 0)
        conn_sleep(p, 1600 * MS);
}

void step_restart(struct play *p)
{
    const struct history_target *t = p->target;
    enum history_fault fault = t->reference || one_in(p, 3) ? HISTORY_STOP : HISTORY_KILL;
    unsigned dice = draw(p, 6);
    if ((p->memory && t->replicas == 1) || !prepare_consumers_for_restart(p))
        return;
    /* A consumer writes its state at most every 100 ms. Operations on the stream get no such grace. */
    if (fault == HISTORY_KILL)
        conn_sleep(p, p->consumer_changed + 500 * MS - t->now(t->ctx));
    note(p, "%s and restart (%u)", fault == HISTORY_KILL ? "kill" : "stop", dice);
    if (failed(p))
        return;
    t->restart(t->ctx, fault, dice);
    conn_begin(p);
    check_state(p);
    for (unsigned seq = 1; seq <= p->stream.last;
         seq++) { /* ids of removed messages are saved now and then */
        if ((fault == HISTORY_KILL || t->reference) && !p->stream.msgs[seq].stored)
            p->id_unsure[p->stream.msgs[seq].id] = true;
    }
    await_timeouts(p);
}

void step_change_leader(struct play *p)
{
    int consumer = (int)draw(p, READERS + 1) - 1;
    if (p->target->replicas == 1 || !prepare_consumers_for_restart(p) ||
        (consumer >= 0 && !p->stream.consumers[consumer].exists))
        return;
    conn_must(p, consumer < 0 ? "STREAM.LEADER.STEPDOWN" : "CONSUMER.LEADER.STEPDOWN", consumer, "");
    conn_sleep(p, 1000 * MS);
    check_state(p);
    await_timeouts(p);
}
