/* Ordering by key and dead letters in a history: the consumers' settings, and the stream D. */
#include "simulations/history/history_private.h"

#include <stdlib.h>

/* ---- settings ---- */

void draw_settings(struct play *p, struct reader *r, struct model_consumer_config *c, bool is_new)
{
    if (!p->settings || c->ack != MODEL_ACK_EXPLICIT)
        return;
    unsigned which = draw(p, 4);
    if (is_new || which == 0)
        c->order = (enum model_order)draw(p, 5);
    if (is_new || which == 1)
        c->per_key = one_in(p, 3) ? 2 : 1;
    /* It only grows: how many messages wait already when it shrinks is the server's affair. */
    if (is_new || which == 2)
        c->look_ahead += one_in(p, 3) ? MODEL_SEQS : 1 + draw(p, 4);
    if (is_new || which == 3)
        c->dead_letter = is_new ? !one_in(p, 3) : !c->dead_letter;
    r->was_ordered |= c->order != MODEL_UNORDERED;
    r->retry_lost |= !is_new;
}

void add_settings(char body[TEXT_MAX], const struct model_consumer_config *c)
{
    static const char *const keys[] = {"", "subject", "token:2", "token:1,3", "header:Key"};
    add(body, ",\"metadata\":{\"owner\":\"history\"");
    if (c->order != MODEL_UNORDERED)
        add(body,
            ",\"midge.order_by\":\"%s\",\"midge.max_pending_per_key\":\"%u\",\"midge.look_ahead\":\"%u\"",
            keys[c->order], c->per_key, c->look_ahead);
    else
        add(body, ",\"midge.order_by\":\"\",\"midge.max_pending_per_key\":\"\",\"midge.look_ahead\":\"\"");
    add(body, ",\"midge.dead_letter\":\"%s\",\"midge.expire_after\":\"%s\"}", c->dead_letter ? "dead" : "",
        c->dead_letter ? "never" : "");
}

static unsigned number(const struct json *info, const char *object, const char *key)
{
    return (unsigned)json_u64(json_get(json_get(info, object), key));
}

/* The messages before the first one that could go out must wait. Later ones may, if the server has read them.
 */
static bool waiting_agrees(const struct model_stream *s, const struct model_consumer *c,
                           const struct json *info, char why[TEXT_MAX])
{
    unsigned least = 0, least_keys = 0, most_keys = 0;
    bool leading = true;
    for (unsigned seq = 1; seq <= s->last; seq++) {
        bool blocked = model_is_blocked(s, c, seq);
        leading &= (blocked || !model_awaits(s, c, seq)) && least < c->config.look_ahead;
        least += blocked && leading;
        least_keys |= (unsigned)(blocked && leading) << model_key(s, c, seq);
        most_keys |= (unsigned)blocked << model_key(s, c, seq);
    }
    unsigned waiting = number(info, "midge_ordering", "waiting_messages");
    int keys = (int)number(info, "midge_ordering", "blocked_keys");
    if (waiting >= least && waiting <= c->config.look_ahead && waiting <= model_num_pending(s, c) &&
        keys >= __builtin_popcount(least_keys) && keys <= __builtin_popcount(most_keys))
        return true;
    (void)snprintf(why, TEXT_MAX, "%u messages of %d keys wait, in the model at least %u of %d to %d keys",
                   waiting, keys, least, __builtin_popcount(least_keys), __builtin_popcount(most_keys));
    return false;
}

bool settings_agree(const struct play *p, unsigned consumer, const struct json *info, char why[TEXT_MAX])
{
    const struct model_consumer *c = &p->stream.consumers[consumer];
    unsigned dying = number(info, "midge_dead_letter", "pending");
    if (dying != model_in_state(c, MODEL_DYING)) {
        (void)snprintf(why, TEXT_MAX, "C%u has %u dead letters to send, the model %u", consumer, dying,
                       model_in_state(c, MODEL_DYING));
        return false;
    }
    return c->config.order == MODEL_UNORDERED || waiting_agrees(&p->stream, c, info, why);
}

/* ---- the stream of dead letters ---- */

/* D allows no rollups, TTLs or batches, so it would refuse a copy that still had such a header. */
void step_dead_stream(struct play *p)
{
    bool takes = !p->stream.takes_dead_letters;
    char body[TEXT_MAX] = "";
    if (!p->settings)
        return;
    stop_listening(p); /* the server settles dying messages one by one, and would deliver in between */
    check_state(p);
    add(body,
        "{\"name\":\"D\",\"subjects\":[\"%s\"],\"num_replicas\":%u,\"allow_direct\":true,"
        "\"duplicate_window\":3600000000000000}",
        takes ? "dead" : "elsewhere", p->target->replicas);
    note(p, "D %s dead letters", takes ? "takes" : "takes no");
    const char *reply =
        conn_request(p, p->has_dead_stream ? "$JS.API.STREAM.UPDATE.D" : "$JS.API.STREAM.CREATE.D", "", body);
    if (reply == NULL || strstr(reply, "\"error\"") != NULL)
        fail(p, "D was not configured: %.300s", p->reply);
    p->has_dead_stream = true;
    model_take_dead_letters(&p->stream, takes);
    check_state(p);
    p->consumer_changed = p->target->now(p->target->ctx);
}

static unsigned count_stored(struct play *p)
{
    const char *reply = conn_request(p, "$JS.API.STREAM.INFO.D", "", "");
    struct json *info = json_parse(reply == NULL ? "{}" : reply);
    unsigned count =
        json_get(info, "state") == NULL ? MODEL_DEAD_LETTERS + 1 : number(info, "state", "messages");
    json_free(info);
    return count;
}

bool dead_stream_agrees(struct play *p, char why[TEXT_MAX])
{
    unsigned least = 0;
    if (!p->has_dead_stream)
        return true;
    for (unsigned i = 0; i < p->stream.dead_count; i++)
        least += !p->stream.dead[i].optional;
    unsigned count = count_stored(p);
    (void)snprintf(why, TEXT_MAX, "D has %u dead letters, the model %u to %u", count, least,
                   p->stream.dead_count);
    return count >= least && count <= p->stream.dead_count;
}

static bool has_header(const struct play *p, const char *name, const char *value)
{
    char line[TEXT_MAX] = "";
    add(line, "\r\n%s: %s\r\n", name, value);
    return strstr(p->reply_headers, line) != NULL;
}

static bool has_number(const struct play *p, const char *name, const char *prefix, unsigned value)
{
    char text[TEXT_MAX] = "";
    add(text, "%s%u", prefix, value);
    return has_header(p, name, text);
}

/* Returns whether the reply to the last request is this dead letter. */
static bool is_reply(const struct play *p, const struct model_dead_letter *d)
{
    const struct model_msg *m = &p->stream.msgs[d->seq];
    return strtoul(p->reply, NULL, 10) == m->payload && has_header(p, "Midge-Dead-Letter-Stream", "S") &&
           has_header(p, "Midge-Dead-Letter-Subject", subject_name(m->subject)) &&
           has_header(p, "Midge-Dead-Letter-Reason", d->terminated ? "terminated" : "max_deliver") &&
           has_number(p, "Midge-Dead-Letter-Consumer", "C", d->consumer) &&
           has_number(p, "Midge-Dead-Letter-Sequence", "", d->seq) &&
           has_number(p, "Midge-Dead-Letter-Deliveries", "", d->deliveries) &&
           (m->key == 0 || has_number(p, "Key", "", m->key)) &&
           (m->id == 0 || has_number(p, "Midge-Original-Nats-Msg-Id", "", m->id));
}

void check_dead_letters(struct play *p)
{
    const struct model_stream *s = &p->stream;
    bool seen[MODEL_DEAD_LETTERS] = {false};
    for (unsigned n = 1, count = p->has_dead_stream ? count_stored(p) : 0; n <= count && !failed(p); n++) {
        char body[TEXT_MAX] = "";
        unsigned i = 0;
        add(body, "{\"seq\":%u}", n);
        if (conn_request(p, "$JS.API.DIRECT.GET.D", "", body) == NULL)
            fail(p, "dead letter %u cannot be read", n);
        while (i < s->dead_count && (seen[i] || !is_reply(p, &s->dead[i])))
            i++;
        if (i == s->dead_count)
            fail(p, "the model does not have dead letter %u: %.700s", n, p->reply_headers);
        else
            seen[i] = true;
    }
    for (unsigned i = 0; i < s->dead_count; i++) {
        if (!seen[i] && !s->dead[i].optional)
            fail(p, "message %u of C%u has no dead letter", s->dead[i].seq, s->dead[i].consumer);
    }
}
