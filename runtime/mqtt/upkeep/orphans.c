/* Deletes the queues whose records are gone, as after a purge of $MQTT_sess. No client can resume such a
 * queue, and the reaper does not see it. A sweep reads the queues' entries and looks for the record of each.
 * Any failure ends it, and the next one starts from the beginning. Owner thread: the first loop. */
#include "mqtt/session/session.h"
#include "base/must.h"
#include "mqtt/upkeep/upkeep.h"

#include <stdio.h>
#include <stdlib.h>

struct sweep {
    struct mqtt_account *account;
    struct net_loop *loop;
    /* Handles the next response, and returns whether it has sent another request. */
    bool (*step)(struct sweep *, const struct mqtt_js_response *);
    /* The last sequence of $MQTT_sess when the sweep began. A later session has a higher one. */
    uint64_t fence;
    uint64_t seq;        /* The sequence of the current queue entry. */
    uint64_t reads_left; /* Bounds the sweep, because entries may be rewritten faster than they are read. */
    char hash[MQTT_HASH + 1];
    unsigned former_lookups; /* Record lookups sent for earlier domains: first for none, then for any. */
};

static void on_reply(void *ctx, const struct mqtt_reply *reply)
{
    struct sweep *s = ctx;
    SCOPED_RESPONSE answer;
    mqtt_parse_response(reply, &answer);
    s->account->sweeping = s->step(s, &answer);
    if (!s->account->sweeping)
        free(s);
}

static bool send_sweep_request(struct sweep *s, struct mqtt_request q,
                               bool (*step)(struct sweep *, const struct mqtt_js_response *))
{
    s->step = step;
    return mqtt_send_request(s->account, s->loop, &q, on_reply, s);
}

static bool on_entry(struct sweep *s, const struct mqtt_js_response *answer);

static bool next_entry(struct sweep *s, const struct mqtt_js_response *answer)
{
    char body[2 * MQTT_NAME];
    snprintf(body, sizeof body, "{\"seq\":%llu,\"next_by_subj\":\"" QUEUES_ENTRIES "*\"}",
             (unsigned long long)s->seq + 1);
    const struct mqtt_request q = {
        .kind = "ML", .subject = SLICE_LIT("$JS.API.STREAM.MSG.GET." QUEUES_STREAM), .body = slice_str(body)};
    return (answer->outcome == MQTT_DONE || answer->outcome == MQTT_CONFLICT) &&
           send_sweep_request(s, q, on_entry);
}

static bool on_record(struct sweep *s, const struct mqtt_js_response *answer)
{
    char subject[MQTT_NAME], room[MQTT_RECORD_GET];
    uint8_t body[MQTT_NAME];
    if (answer->outcome != MQTT_ABSENT)
        return next_entry(s, answer);
    if (s->account->may_have_other_names && s->former_lookups < 2)
        return send_sweep_request(s, mqtt_make_former_record_request(s->hash, s->former_lookups++ > 0, room),
                                  on_record);
    memcpy(body, s->hash, MQTT_HASH);
    const struct mqtt_request q = {.kind = "QR",
                                   .subject = mqtt_link_subject(s->account, "sweep", subject),
                                   .body = slice_make(body, MQTT_HASH + put_uv(body + MQTT_HASH, s->fence))};
    return send_sweep_request(s, q, next_entry);
}

static bool on_entry(struct sweep *s, const struct mqtt_js_response *answer)
{
    char room[MQTT_RECORD_GET];
    slice name = slice_from(answer->message.subject, sizeof QUEUES_ENTRIES - 1);
    if (answer->message.seq <= s->seq || s->reads_left-- == 0)
        return false;
    s->seq = answer->message.seq;
    if (!queue_name_is_valid(name) || answer->message.data.len == 0)
        return next_entry(s, answer);
    memcpy(s->hash, slice_ptr(name), MQTT_HASH);
    s->former_lookups = 0;
    return send_sweep_request(s, mqtt_record_get(s->account, s->hash, room), on_record);
}

static bool on_messages(struct sweep *s, const struct mqtt_js_response *answer)
{
    s->reads_left = 2 * answer->state.queues.count;
    return s->reads_left > 0 && next_entry(s, answer);
}

static bool on_sessions(struct sweep *s, const struct mqtt_js_response *answer)
{
    s->fence = answer->state.last_seq;
    return answer->has_state && send_sweep_request(s, MQTT_LINK_LOOKUP, on_messages);
}

void mqtt_sweep_orphans(struct mqtt_account *a, struct net_loop *l)
{
    if (a->sweeping || !mqtt_link_is_known(a))
        return;
    struct sweep *s = must_malloc(sizeof *s);
    *s = (struct sweep){.account = a, .loop = l};
    a->sweeping = send_sweep_request(
        s, (struct mqtt_request){.kind = "SL", .subject = SLICE_LIT("$JS.API.STREAM.INFO.$MQTT_sess")},
        on_sessions);
    if (!a->sweeping)
        free(s);
}
