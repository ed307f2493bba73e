/* The steps of a history that concern consumers. */
#include "simulations/history/history_private.h"

#define NEVER (MS * 1000 * 3600 * 1000) /* an ack wait that no history reaches */

/* Returns the number of a consumer that exists, or -1. */
static int draw_consumer(struct play *p)
{
    unsigned from = draw(p, READERS);
    for (unsigned i = from; i < from + READERS; i++) {
        if (p->stream.consumers[i % READERS].exists)
            return (int)(i % READERS);
    }
    return -1;
}

static void touch(struct play *p)
{
    p->consumer_changed = p->target->now(p->target->ctx);
}

/* ---- reading ---- */

static void start_listening(struct play *p, int i)
{
    struct reader *r = &p->readers[i];
    char subject[TEXT_MAX] = "", inbox[TEXT_MAX] = "";
    if (r->listening)
        return;
    note(p, "listen to C%d", i);
    r->listening = true;
    add(inbox, r->push ? "push.%d" : "pull.%d.%u", i, p->requests++);
    conn_send(p, "SUB %s %d\r\n", inbox, 20 + i);
    add(subject, "$JS.API.CONSUMER.MSG.NEXT.S.C%d", i);
    if (!r->push)
        conn_publish(p, subject, inbox, "", "{\"batch\":100000}");
    check_listeners(p);
}

static void unsubscribe(struct play *p, int i)
{
    if (!p->readers[i].listening)
        return;
    note(p, "stop listening to C%d", i);
    p->readers[i].listening = false;
    p->requests++;
    conn_send(p, "UNSUB %d\r\n", 20 + i);
}

void stop_listening(struct play *p)
{
    for (int i = 0; i < READERS; i++)
        unsubscribe(p, i);
}

void step_listen(struct play *p)
{
    int i = draw_consumer(p);
    if (i >= 0 && p->readers[i].listening)
        unsubscribe(p, i);
    else if (i >= 0)
        start_listening(p, i);
}

/* The Go server leaves a no_wait pull open at max_ack_pending, so the batch must not reach beyond it. */
static unsigned batch_within_ack_limit(const struct model_consumer *c, unsigned batch)
{
    unsigned limit = c->config.max_ack_pending, pending = model_num_ack_pending(c);
    unsigned room = model_in_state(c, MODEL_DUE) + (limit > pending ? limit - pending : 0);
    return limit > 0 && batch > room ? room : batch;
}

static void fetch(struct play *p, int i, unsigned batch)
{
    const struct model_consumer *c = &p->stream.consumers[i];
    char subject[TEXT_MAX] = "", inbox[TEXT_MAX] = "", body[TEXT_MAX] = "";
    struct delivery d = {.seq = 1};
    batch = p->target->reference ? batch_within_ack_limit(c, batch) : batch;
    if (p->readers[i].listening || batch == 0)
        return;
    if (p->readers[i].push) {
        start_listening(p, i);
        unsubscribe(p, i);
        return;
    }
    note(p, "fetch %u from C%d", batch, i);
    add(subject, "$JS.API.CONSUMER.MSG.NEXT.S.C%d", i);
    add(inbox, "fetch.%d", i);
    /* An empty pull with no_wait would wait for acks while the model's timers run. */
    bool is_held = batch_within_ack_limit(c, batch) == 0;
    add(body, is_held ? "{\"batch\":%u,\"expires\":100000000}" : "{\"batch\":%u,\"no_wait\":true}", batch);
    conn_publish(p, subject, inbox, "", body);
    for (; batch > 0 && d.seq != 0 && !failed(p); batch--) {
        if (!conn_take(p, &p->readers[i], &d))
            fail(p, "a fetch from C%d did not end", i);
        else if (d.seq != 0)
            check_delivery(p, (unsigned)i, &d);
        else if (model_next(&p->stream, c) != 0)
            fail(p, "C%d did not deliver %u", i, model_next(&p->stream, c));
    }
}

void step_fetch(struct play *p)
{
    int i = draw_consumer(p);
    if (i >= 0)
        fetch(p, i, 1 + draw(p, 5));
}

/* ---- acknowledging ---- */

/* Returns a delivered message, most often one that is still open, or 0. */
static unsigned draw_delivered(struct play *p, const struct model_consumer *c, bool only_open)
{
    unsigned seqs[MODEL_SEQS], count = 0;
    only_open |= !one_in(p, 10);
    for (unsigned seq = 1; seq <= p->stream.last; seq++) {
        if (c->records[seq].deliveries > 0 && (!only_open || model_needs(&p->stream, c, seq)))
            seqs[count++] = seq;
    }
    return count == 0 ? 0 : seqs[draw(p, count)];
}

static void ack_by_flow_control(struct play *p, int i, unsigned seq)
{
    struct model_consumer *c = &p->stream.consumers[i];
    struct reader *r = &p->readers[i];
    char headers[TEXT_MAX] = "";
    start_listening(p, i);
    if (!conn_await_flow(p, r))
        fail(p, "C%d sent no flow control request", i);
    note(p, "acknowledge %u of C%d by flow control", seq, i);
    add(headers, "Nats-Last-Consumer: %u\r\nNats-Last-Stream: %u\r\n", c->records[seq].consumer_seq, seq);
    conn_publish(p, r->flow, "", headers, "");
    memcpy(r->flow_answered, r->flow, sizeof r->flow);
    r->flow[0] = '\0';
    model_ack(&p->stream, c, seq);
}

static void send_ack(struct play *p, int i, unsigned seq, const char *body)
{
    const struct model_record *m = &p->stream.consumers[i].records[seq];
    char subject[TEXT_MAX] = "";
    add(subject, "$JS.ACK.S.C%d.%u.%u.%u.1.0", i, m->deliveries, seq, m->consumer_seq);
    note(p, "%s %u of C%d", body, seq, i);
    if (conn_request(p, subject, "", body) == NULL)
        fail(p, "no reply to %s", subject);
}

static void reject(struct play *p, int i, unsigned seq)
{
    struct model_consumer *c = &p->stream.consumers[i];
    unsigned delay = p->target->tick > 0 && one_in(p, 4) ? 1 + draw(p, 2) : 0;
    char body[TEXT_MAX] = "";
    add(body, delay == 0 ? "-NAK" : "-NAK {\"delay\":%lld}", ticks(p, delay));
    send_ack(p, i, seq, body);
    model_nak(&p->stream, c, seq, delay);
    p->readers[i].retry_lost = true;
    /* The Go server exhausts a message only when it tries to deliver it. */
    if (p->target->reference && c->records[seq].state == MODEL_EXHAUSTED)
        start_listening(p, i);
}

void step_ack(struct play *p)
{
    int i = draw_consumer(p);
    if (i < 0)
        return;
    struct model_consumer *c = &p->stream.consumers[i];
    struct reader *r = &p->readers[i];
    unsigned seq = draw_delivered(p, c, c->config.ack == MODEL_ACK_FLOW_CONTROL), kind = draw(p, 10);
    if (seq == 0 || c->config.ack == MODEL_ACK_NONE)
        return;
    /* With ack policy all, the Go server ignores what has a lower consumer sequence than an earlier ack. */
    if (p->target->reference && c->config.ack == MODEL_ACK_ALL &&
        c->records[seq].consumer_seq <= r->highest_ack)
        return;
    if (c->config.ack == MODEL_ACK_FLOW_CONTROL) {
        ack_by_flow_control(p, i, seq);
    } else if (kind < 4) {
        reject(p, i, seq);
    } else if (kind == 4) {
        send_ack(p, i, seq, "+WPI");
        model_progress(&p->stream, c, seq);
        r->retry_lost = true;
    } else {
        bool term = kind == 5 || (kind == 6 && c->config.dead_letter);
        send_ack(p, i, seq, term ? "+TERM" : "+ACK");
        (term ? model_term : model_ack)(&p->stream, c, seq);
        r->highest_ack = c->records[seq].consumer_seq;
    }
    touch(p);
}

/* ---- configuration ---- */

static void add_start(char body[TEXT_MAX], const struct model_consumer_config *c, const struct reader *r)
{
    static const char *const policies[] = {
        "all", "new", "last", "last_per_subject", "by_start_sequence", "by_start_time"};
    const struct filter *f = filter_by_set(c->filter);
    add(body, ",\"deliver_policy\":\"%s\"", policies[c->deliver]);
    if (c->deliver == MODEL_DELIVER_BY_SEQUENCE)
        add(body, ",\"opt_start_seq\":%u", c->start_seq);
    if (c->deliver == MODEL_DELIVER_BY_TIME)
        add(body, ",\"opt_start_time\":\"%s\"", r->start_time);
    if (f->subjects[1] != NULL)
        add(body, ",\"filter_subjects\":[\"%s\",\"%s\"]", f->subjects[0], f->subjects[1]);
    else if (f->subjects[0] != NULL || c->deliver == MODEL_DELIVER_LAST_PER_SUBJECT)
        add(body, ",\"filter_subject\":\"%s\"", f->subjects[0] != NULL ? f->subjects[0] : "s.>");
}

static void configure(struct play *p, int i, const struct model_consumer_config *c)
{
    static const char *const acks[] = {"explicit", "all", "none", "flow_control"};
    char body[TEXT_MAX] = "";
    add(body, "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C%d\",\"ack_policy\":\"%s\"", i,
        acks[c->ack]);
    add_start(body, c, &p->readers[i]);
    if (p->readers[i].push)
        add(body, ",\"deliver_subject\":\"push.%d\"", i);
    if (c->max_ack_pending > 0)
        add(body, ",\"max_ack_pending\":%u", c->max_ack_pending);
    if (c->max_deliver > 0)
        add(body, ",\"max_deliver\":%u", c->max_deliver);
    if (c->backoff)
        add(body, ",\"backoff\":[%lld,%lld]", ticks(p, c->ack_wait), ticks(p, c->ack_wait + 1));
    else if (c->ack == MODEL_ACK_FLOW_CONTROL)
        add(body, ",\"flow_control\":true,\"idle_heartbeat\":1000000000");
    else if (c->ack != MODEL_ACK_NONE)
        add(body, ",\"ack_wait\":%lld", c->ack_wait > 0 ? ticks(p, c->ack_wait) : (long long)NEVER);
    if (p->settings)
        add_settings(body, c);
    add(body, "}}");
    conn_must(p, "CONSUMER.CREATE", i, body);
    touch(p);
}

static unsigned draw_max_deliver(struct play *p, const struct model_consumer_config *c)
{
    bool retries = c->ack == MODEL_ACK_EXPLICIT || c->ack == MODEL_ACK_ALL;
    /* The Go server exhausts a message late (see reject), and with ack policy all never releases it. */
    bool late_in_go = p->target->reference && (p->target->tick > 0 || c->ack == MODEL_ACK_ALL);
    return !retries || late_in_go || one_in(p, 3) ? 0 : (c->backoff ? 3 : 1) + draw(p, 3);
}

static unsigned draw_max_ack_pending(struct play *p, const struct model_consumer_config *c)
{
    return c->ack == MODEL_ACK_NONE || one_in(p, 2) ? 0 : 1 + draw(p, 5);
}

bool overlaps_in_work_queue(const struct play *p, int i, unsigned filter)
{
    bool overlaps = false;
    for (int k = 0; k < MODEL_CONSUMERS; k++)
        overlaps |= k != i && (p->stream.consumers[k].config.filter & filter) != 0;
    return overlaps && p->stream.config.retention == MODEL_WORKQUEUE;
}

static bool read_start_time(struct play *p, struct reader *r, unsigned seq)
{
    char body[TEXT_MAX] = "";
    if (!p->stream.msgs[seq].stored || p->inside_batch[seq])
        return false;
    add(body, "{\"seq\":%u}", seq);
    struct json *reply = conn_api(p, "STREAM.MSG.GET", -1, body);
    (void)snprintf(r->start_time, sizeof r->start_time, "%s",
                   json_text(json_get(json_get(reply, "message"), "time")));
    json_free(reply);
    return true;
}

/* Returns a sequence to start at. It may lie in the future, except with interest retention (see
 * may_have_interest_retention) and on the Go server, which then counts messages before the start as pending.
 */
static unsigned draw_sequence(struct play *p)
{
    bool future = p->stream.config.retention == MODEL_LIMITS && !p->target->reference;
    return 1 + draw(p, p->stream.last + (future ? 4 : 1));
}

static void draw_start(struct play *p, struct reader *r, struct model_consumer_config *c)
{
    const struct model_stream *s = &p->stream;
    bool interest = s->config.retention == MODEL_INTEREST; /* see may_have_interest_retention */
    c->deliver = s->config.retention == MODEL_WORKQUEUE ? MODEL_DELIVER_ALL : (enum model_deliver)draw(p, 6);
    c->start_seq = draw_sequence(p);
    bool go_skips = p->target->reference && filter_by_set(c->filter)->subjects[1] != NULL;
    if ((c->deliver == MODEL_DELIVER_LAST_PER_SUBJECT && interest) ||
        (c->deliver == MODEL_DELIVER_BY_TIME && go_skips) ||
        (c->deliver == MODEL_DELIVER_BY_TIME && !read_start_time(p, r, c->start_seq)))
        c->deliver = MODEL_DELIVER_ALL;
    r->lasts_through = c->deliver == MODEL_DELIVER_LAST_PER_SUBJECT ? s->last : 0;
    r->start_vague = c->deliver == MODEL_DELIVER_LAST || c->deliver == MODEL_DELIVER_BY_TIME;
}

static void delete_consumer(struct play *p, int i)
{
    unsubscribe(p, i);
    check_state(p);
    conn_must(p, "CONSUMER.DELETE", i, "");
    model_destroy(&p->stream, &p->stream.consumers[i]);
}

void step_create_consumer(struct play *p)
{
    static const enum model_ack acks[] = {MODEL_ACK_EXPLICIT, MODEL_ACK_EXPLICIT,    MODEL_ACK_EXPLICIT,
                                          MODEL_ACK_EXPLICIT, MODEL_ACK_ALL,         MODEL_ACK_ALL,
                                          MODEL_ACK_NONE,     MODEL_ACK_FLOW_CONTROL};
    int i = (int)draw(p, READERS);
    struct reader *r = &p->readers[i];
    struct model_consumer_config c = {.filter = draw_filter(p, false)->set};
    if (p->stream.consumers[i].exists || overlaps_in_work_queue(p, i, c.filter))
        return;
    c.ack = p->stream.config.retention == MODEL_WORKQUEUE ? MODEL_ACK_EXPLICIT : acks[draw(p, 8)];
    if (p->settings && !one_in(p, 4))
        c.ack = MODEL_ACK_EXPLICIT;
    *r = (struct reader){.push = c.ack == MODEL_ACK_FLOW_CONTROL || one_in(p, 5)};
    draw_start(p, r, &c);
    if (p->target->tick > 0 && (c.ack == MODEL_ACK_EXPLICIT || c.ack == MODEL_ACK_ALL))
        c.ack_wait = draw(p, 3);
    c.backoff = c.ack_wait > 0 && one_in(p, 4);
    c.max_deliver = draw_max_deliver(p, &c);
    c.max_ack_pending = draw_max_ack_pending(p, &c);
    draw_settings(p, r, &c, true);
    configure(p, i, &c);
    model_create(&p->stream, &p->stream.consumers[i], c);
    if (p->target->reference && c.deliver == MODEL_DELIVER_LAST_PER_SUBJECT) {
        check_state(p); /* the Go server's list and count only hold until the stream changes */
        start_listening(p, i);
        delete_consumer(p, i);
    }
}

/* How far a server has read past messages that do not match is its own affair, and it shows when the filter
 * changes. So a new filter must keep the open messages, and add none that lies before the next match. An
 * ordered consumer may have read to the end, and gives up the waiting messages that its new filter excludes.
 */
static bool may_change_filter(const struct play *p, int i, unsigned filter)
{
    const struct model_stream *s = &p->stream;
    const struct model_consumer *c = &s->consumers[i];
    if (p->readers[i].start_vague || p->readers[i].lasts_through > 0 || overlaps_in_work_queue(p, i, filter))
        return false;
    if (p->target->reference && filter == MODEL_ALL) /* the Go server miscounts from then on */
        return false;
    for (unsigned seq = 1; seq <= s->last && (p->readers[i].was_ordered || !model_awaits(s, c, seq)); seq++) {
        if (model_awaits(s, c, seq))
            continue;
        bool matters = c->records[seq].state == MODEL_UNSEEN || s->config.retention != MODEL_LIMITS ||
                       c->config.ack != MODEL_ACK_EXPLICIT;
        if (model_needs(s, c, seq) ? !model_matches(s, seq, filter)
                                   : matters && model_matches(s, seq, filter & ~c->config.filter))
            return false;
    }
    return true;
}

void step_update_consumer(struct play *p)
{
    int i = draw_consumer(p);
    if (i < 0)
        return;
    struct model_consumer *c = &p->stream.consumers[i];
    struct model_consumer_config config = c->config;
    unsigned which = draw(p, 3), filter = draw_filter(p, false)->set;
    bool retrying = model_in_state(c, MODEL_EXHAUSTED) + model_in_state(c, MODEL_DUE) > 0;
    if (p->settings && one_in(p, 2)) {
        unsubscribe(p, i); /* the server settles dying messages one by one, and would deliver in between */
        check_state(p);
        draw_settings(p, &p->readers[i], &config, false);
    } else if (which == 0 && may_change_filter(p, i, filter))
        config.filter = filter;
    else if (which == 1 && !(p->target->reference && retrying))
        config.max_deliver = draw_max_deliver(p, &config);
    else
        config.max_ack_pending = draw_max_ack_pending(p, &config);
    configure(p, i, &config);
    model_change(&p->stream, c, config);
}

void step_delete_consumer(struct play *p)
{
    int i = draw_consumer(p);
    if (i >= 0)
        delete_consumer(p, i);
}

/* ---- starting over ---- */

/* Returns the lowest sequence that the consumer needs, or the stream's next one. */
static unsigned lowest_needed(const struct play *p, const struct model_consumer *c)
{
    unsigned seq = 1;
    while (seq <= p->stream.last && !model_needs(&p->stream, c, seq))
        seq++;
    return seq;
}

/* A reset without a sequence goes to the ack floor, which must not have passed anything that is open. */
static bool is_at_floor(const struct play *p, int i, unsigned seq)
{
    const struct model_consumer *c = &p->stream.consumers[i];
    for (unsigned at = 1; at < MODEL_SEQS; at++) {
        enum model_state state = c->records[at].state;
        if (at < seq && model_needs(&p->stream, c, at) && state != MODEL_EXHAUSTED)
            return false;
        if (at >= seq && state == MODEL_ACKED && at < lowest_needed(p, c) && !c->gave_up)
            return false;
    }
    return seq > 0 && seq < MODEL_SEQS;
}

void step_reset(struct play *p)
{
    int i = draw_consumer(p);
    if (i < 0 || p->readers[i].lasts_through > 0)
        return;
    struct model_stream *s = &p->stream;
    struct model_consumer *c = &s->consumers[i];
    struct reader *r = &p->readers[i];
    unsigned seq = one_in(p, 3) ? 0 : draw_sequence(p);
    char body[TEXT_MAX] = "";
    if (c->config.deliver != MODEL_DELIVER_ALL &&
        (c->config.deliver != MODEL_DELIVER_BY_SEQUENCE || seq < c->config.start_seq))
        seq = 0;
    /* A work queue keeps skipped jobs only until its next sweep. */
    if (s->config.retention == MODEL_WORKQUEUE && (seq > lowest_needed(p, c) || (seq == 0 && c->gave_up)))
        return;
    if (p->target->reference) /* the Go server drops the write of a reset while another one is under way */
        conn_sleep(p, p->consumer_changed + 500 * MS - p->target->now(p->target->ctx));
    add(body, "{\"seq\":%u}", seq);
    struct json *reply = conn_api(p, "CONSUMER.RESET", i, body);
    unsigned at = (unsigned)json_u64(json_get(reply, "reset_seq"));
    json_free(reply);
    if (seq > 0 ? at != seq : !is_at_floor(p, i, at)) {
        fail(p, "C%d was reset to %u", i, at);
        return;
    }
    model_reset(s, c, at);
    r->retry_lost = false;
    r->was_reset = true;
    r->highest_ack = 0;
    r->flow[0] = '\0';
    touch(p);
}

/* A last_per_subject consumer reads its list again. If the last message of a subject is gone by then, the
 * list may name the one before it, which the model has skipped. */
static bool list_may_change(const struct play *p, int i)
{
    const struct model_stream *s = &p->stream;
    unsigned through = p->readers[i].lasts_through, newer = 0;
    for (unsigned seq = through; seq > 0; seq--) {
        if (!model_matches(s, seq, MODEL_ALL & ~newer))
            continue;
        const struct model_record *m = &s->consumers[i].records[seq];
        if (m->state == MODEL_SKIPPED && m->deliveries == 0 &&
            model_matches(s, seq, s->consumers[i].config.filter))
            return true;
        newer |= 1u << s->msgs[seq].subject;
    }
    return false;
}

bool prepare_consumers_for_restart(struct play *p)
{
    for (int i = 0; i < READERS; i++) {
        const struct model_consumer *c = &p->stream.consumers[i];
        struct reader *r = &p->readers[i];
        if (c->exists && list_may_change(p, i))
            delete_consumer(p, i);
        if (r->retry_lost && model_in_state(c, MODEL_DUE) > 0)
            fetch(p, i, model_in_state(c, MODEL_DUE));
        r->retry_lost = false;
        /* The Go server may forget an exhausted message at the floor, or a reset that met another write. */
        if (p->target->reference && c->exists && (model_in_state(c, MODEL_EXHAUSTED) > 0 || r->was_reset))
            return false;
        /* At a start, a reset past the stream's end looks like a stream that has lost its end. */
        if (r->was_reset && c->records[p->stream.last + 1].state == MODEL_SKIPPED)
            return false;
    }
    stop_listening(p);
    check_state(p);
    for (int i = 0; i < READERS; i++)
        p->readers[i].flow[0] = '\0';
    return true;
}
