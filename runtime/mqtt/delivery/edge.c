#include "mqtt/delivery/edge.h"

#include "base/must.h"

#include <stdlib.h>

static enum delivery_verdict ignore(struct delivery_service *, struct delivery *, struct origin *,
                                    struct message *)
{
    return DELIVERY_NO;
}

struct sub *mqtt_insert_service_sub(struct account *a, struct epoch_reader *r, struct sub *sub, uint8_t flags)
{
    if (sub == NULL)
        return NULL;
    delivery_set_kind(sub, DELIVERY_SERVICE);
    sub->flags |= flags;
    if (sublist_insert(a->sublist, r, sub) == 0)
        return sub;
    sub_free(sub);
    return NULL;
}

static const struct delivery_service want_service = {.take = ignore};

static struct sub *subscribe(struct account *a, struct epoch_reader *r, slice subject)
{
    return mqtt_insert_service_sub(
        a, r, sub_new(subject, SLICE_EMPTY, SLICE_EMPTY, (struct sub_target *)(uintptr_t)&want_service), 0);
}

bool mqtt_is_want(const struct sub *sub)
{
    return (const void *)sub->target == &want_service;
}

static void end_want(struct mqtt_want *w, struct account *a, struct epoch_reader *r)
{
    for (size_t i = 0; i < 2; i++) {
        if (w->subs[i] != NULL)
            sublist_remove(a->sublist, r, w->subs[i]);
    }
    free(w);
}

/* The stream's own subject is not advertised, so a want for all topics is split into two subscriptions, "*"
 * and "*.>". */
struct mqtt_want *mqtt_want(struct table *wants, struct account *a, struct epoch_reader *r, slice subject)
{
    struct mqtt_want *w = table_get(wants, subject);
    if (w != NULL)
        return w;
    w = must_calloc(1, sizeof *w + subject.len);
    slice deep = slice_eq_str(subject, "$MQTT.msgs.>")    ? SLICE_LIT("$MQTT.msgs.*.>")
                 : slice_eq_str(subject, "$MQTT.rmsgs.>") ? SLICE_LIT("$MQTT.rmsgs.*.>")
                                                          : SLICE_EMPTY;
    w->subs[0] = subscribe(a, r, deep.len > 0 ? slice_first(deep, subject.len) : subject);
    if (w->subs[0] == NULL || (deep.len > 0 && (w->subs[1] = subscribe(a, r, deep)) == NULL)) {
        end_want(w, a, r);
        return NULL;
    }
    memcpy(w->subject, subject.ptr, subject.len);
    table_put(wants, &w->item, slice_make(w->subject, subject.len));
    return w;
}

struct expiry {
    struct account *account;
    struct epoch_reader *reader;
    int64_t before;
};

static bool keep_used(void *ctx, struct table_link *link)
{
    const struct expiry *e = ctx;
    struct mqtt_want *w = CONTAINER_OF(link, struct mqtt_want, item.link);
    if (w->used_at >= e->before)
        return true;
    end_want(w, e->account, e->reader);
    return false;
}

void mqtt_wants_expire(struct table *wants, struct account *a, struct epoch_reader *r, int64_t before)
{
    table_sweep(wants, keep_used, &(struct expiry){a, r, before});
}

#define RELAY_SID  SLICE_LIT("mqtt relay")
#define LONE_RELAY SLICE_LIT("$MQTT.relay") /* A hook without `offer` subscribes here, for lookups. */

bool mqtt_relay_hook_add(struct mqtt_relay_hook *hook, struct account *a, struct epoch_reader *r)
{
    hook->service.take = ignore;
    return mqtt_insert_service_sub(a, r,
                                   sub_new(hook->offer != NULL ? SLICE_LIT("$MQTT.msgs.>") : LONE_RELAY,
                                           SLICE_EMPTY, RELAY_SID, (struct sub_target *)hook),
                                   SUB_REMOTE) != NULL;
}

bool mqtt_is_relay_subscription(const struct sub *sub)
{
    return delivery_kind(sub) == DELIVERY_SERVICE && slice_eq(sub_sid(sub), RELAY_SID);
}

static struct mqtt_relay_hook *find_relay_hook(const struct sublist_result *r)
{
    for (uint32_t i = 0; i < r->plain_count; i++) {
        if (mqtt_is_relay_subscription(r->plain[i]))
            return (struct mqtt_relay_hook *)r->plain[i]->target;
    }
    return NULL;
}

char *mqtt_relay_offer(struct delivery *d, const struct origin *from, struct account *a, slice subject,
                       const struct message *m)
{
    if (!slice_starts(m->subject, SLICE_LIT("$MQTT.msgs.")) || d->trace != NULL)
        return NULL;
    struct mqtt_relay_hook *hook = find_relay_hook(delivery_match(d, a, m->subject));
    return hook != NULL ? hook->offer(hook, from, subject, m) : NULL;
}

static struct mqtt_relay_hook *find_account_relay_hook(struct delivery *d, struct account *a)
{
    struct mqtt_relay_hook *hook =
        find_relay_hook(delivery_match_while_delivering(d, a, SLICE_LIT("$MQTT.msgs._")));
    return hook != NULL ? hook : find_relay_hook(delivery_match_while_delivering(d, a, LONE_RELAY));
}

bool mqtt_relay_exists(struct delivery *d, struct account *a)
{
    return find_account_relay_hook(d, a) != NULL;
}

bool mqtt_relay_submit_copy(struct delivery *d, struct account *a, const struct message *m,
                            struct mqtt_held_ack *held)
{
    struct mqtt_relay_hook *hook = find_account_relay_hook(d, a);
    const struct delivery_ops *ops = d->host->ops[DELIVERY_MQTT];
    struct mqtt_relay_copy copy = {*m, held};
    if (hook != NULL)
        return hook->write(hook, d->loop, &copy);
    return ops != NULL && ops->send != NULL && ops->send(d, NULL, a, NULL, &copy.message);
}
