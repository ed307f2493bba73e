#include "base/container_of.h"
#include "base/must.h"
#include "mqtt/delivery/forward.h"
#include "mqtt/core/clock.h"
#include "mqtt/upkeep/reaper.h"
#include "mqtt/publish/relay.h"
#include "mqtt/session/session.h"
#include "mqtt/retained/sync.h"
#include "mqtt/upkeep/upkeep.h"

#include <stdlib.h>

#define END_TIMEOUT (2 * NS_PER_SECOND)
/* On a single server, only a slow disk can delay the shutdown. */
#define END_TIMEOUT_ALONE (5 * NS_PER_SECOND)
#define END_POLL          (NS_PER_SECOND / 500)
#define END_POLL_MAX      (NS_PER_SECOND / 10)

static void on_wants_renewed(struct mqtt_account *a)
{
    mqtt_signal_all(a, MQTT_SIGNAL_WANTS, 0);
}

static const struct mqtt_events events = {.session_ended = mqtt_reaper_inherit,
                                          .record_saved_elsewhere = mqtt_reaper_note_record,
                                          .value_arrived = mqtt_deliver_value,
                                          .wants_renewed = on_wants_renewed,
                                          .needs_relay = mqtt_relay_start};

/* Returns whether this domain has a $MQTT_msgs. Its leader's subscriptions normally show that. During an
 * election, the catalog or the replicas' marker subscriptions do. */
static bool domain_has_mqtt_msgs_stream(struct delivery *d, struct account *a)
{
    return mqtt_msgs_has_leader_or_relay(d, a) ||
           d->host->captures(d->host, a->name, SLICE_LIT(QUEUES_TOPICS "_")) == DELIVERY_CAPTURED ||
           mqtt_has_marker_subscription(d, a, MQTT_TARGET_REPLICA, MQTT_NO_HASH, SLICE_EMPTY);
}

/* [any loop] Handles a stored copy for an account that has no relay. A server without an MQTT listener starts
 * a relay for it. A server with a listener publishes the copy once, and only if the original's publisher
 * awaits a PubAck, because that publisher then does the retrying. */
static bool store_copy_without_relay(struct delivery *d, struct origin *, struct account *account,
                                     const struct delivery_frame *, struct message *m)
{
    struct mqtt_host *h = CONTAINER_OF((struct delivery_ops *)(uintptr_t)d->host->ops[DELIVERY_MQTT],
                                       struct mqtt_host, relay_ops);
    const struct mqtt_relay_copy *copy = CONTAINER_OF(m, struct mqtt_relay_copy, message);
    struct mqtt_account *a = mqtt_first_account(h);
    if (!h->only_relays && copy->held == NULL)
        return false;
    while (a != NULL && a->account != account)
        a = a->next;
    if (copy->held == NULL && (a == NULL || a->link.store == 0) && !domain_has_mqtt_msgs_stream(d, account))
        return false;
    if (a == NULL && !h->ending)
        a = mqtt_account_of(h, account, &d->loop->reader);
    if (a == NULL && copy->held != NULL)
        copy->held->is_refused = true;
    return a != NULL && (h->only_relays ? mqtt_relay_accept_copy(a, d->loop, copy)
                                        : mqtt_relay_publish_without_retry(a, d, copy));
}

const struct delivery_ops *mqtt_host_relay_ops(const struct mqtt_host *h)
{
    return &h->relay_ops;
}

struct mqtt_host *mqtt_host_new(struct client_host *clients, const struct mqtt_settings *settings)
{
    struct mqtt_host *h = must_calloc(1, sizeof *h);
    h->clients = clients;
    h->events = &events;
    h->start = env_wall_ns(clients->env);
    h->alone = settings->alone;
    h->uses_consumers = settings->uses_consumers;
    h->converts_consumers = settings->converts_consumers;
    atomic_init(&h->session_expiry, settings->session_expiry);
    h->only_relays = settings->only_relays;
    h->relay_ops = mqtt_delivery_ops;
    h->relay_ops.send = store_copy_without_relay;
    if (!h->only_relays) /* A server without MQTT clients needs no random hash seed. */
        env_random(clients->env, &h->seed, sizeof h->seed);
    /* Request IDs begin at the start time, so that a late reply to the previous process matches no
     * request. */
    for (size_t i = 0; i < NET_LOOPS_MAX; i++)
        h->calls[i].last_id = (uint64_t)h->start;
    h->settings = *settings;
    atomic_init(&h->max_ack_pending, settings->max_ack_pending);
    atomic_init(&h->api_timeout, settings->api_timeout);
    atomic_init(&h->ack_wait, settings->ack_wait);
    pthread_mutex_init(&h->lock, NULL);
    h->server_reference =
        must_copy_as_string(slice_ptr(settings->server_reference), settings->server_reference.len);
    h->domain = must_copy_as_string(slice_ptr(settings->domain), settings->domain.len);
    mqtt_hash(client_settings(clients)->info.server_name, h->node);
    return h;
}

void mqtt_host_free(struct mqtt_host *h, struct epoch_reader *r)
{
    if (h == NULL)
        return;
    while (h->accounts != NULL) {
        struct mqtt_account *next = h->accounts->next;
        mqtt_account_free(h->accounts, r);
        h->accounts = next;
    }
    pthread_mutex_destroy(&h->lock);
    free(h->server_reference);
    free(h->domain);
    free(h);
}

/* Ignores the result. After a failure, the first login tries again and reports the error. */
static void on_prepared(void *)
{
}

static void prepare(void *ctx)
{
    struct mqtt_host *h = ctx;
    struct net_loop *l = h->prepare.loop;
    const struct accounts *t = accounts_now(&h->clients->accounts);
    struct mqtt_account *a = l->stopping || accounts_has_users(t) || accounts_oidc(t) != NULL
                                 ? NULL
                                 : mqtt_account_of(h, accounts_global(t), &l->reader);
    h->prepare.fn = on_prepared;
    if (a != NULL)
        mqtt_account_ready(a, l, &h->prepare);
}

void mqtt_host_prepare(struct mqtt_host *h)
{
    h->prepare = (struct mqtt_waiter){.loop = &h->clients->loops->loops[0], .fn = prepare, .ctx = h};
    mqtt_wake(&h->prepare);
}

static void discover(void *ctx)
{
    enum { ACCOUNTS_AT_ONCE = 1024 };
    struct mqtt_host *h = ctx;
    struct net_loop *l = &h->clients->loops->loops[0];
    struct account *a = NULL;
    if (l->stopping || atomic_load(&h->ending))
        return;
    for (unsigned n = 0; n < ACCOUNTS_AT_ONCE &&
                         (a = accounts_at(accounts_now(&h->clients->accounts), h->discovered++)) != NULL;
         n++)
        mqtt_account_discover(h, l, a);
    if (a == NULL)
        h->discovered = 0;
    net_arm(l, &h->discovery, l->now + NS_PER_SECOND, discover, h);
}

void mqtt_host_start(struct mqtt_host *h)
{
    discover(h);
}

static void check_end(void *ctx)
{
    struct mqtt_host *h = ctx;
    struct mqtt_ending *e = &h->end;
    unsigned open = atomic_load(&h->open_sessions);
    /* Other loops only move a will from its session to the reaper. Counting the sessions first therefore
     * misses no will. */
    for (const struct mqtt_account *a = mqtt_first_account(h); a != NULL; a = a->next)
        open += mqtt_reaper_wills(a->reaper) + mqtt_relay_pending(a->relay);
    /* Any progress restarts the timeout, because all sessions advance together and none may finish for a long
     * time. A pause of the process does not count as waiting. */
    int64_t waited = e->loop->now - e->checked_at;
    bool progressed = atomic_exchange(&h->has_progressed, false) || open < e->open;
    e->idle = progressed ? 0 : e->idle + (waited < END_POLL_MAX ? waited : END_POLL_MAX);
    e->open = open < e->open ? open : e->open;
    e->checked_at = e->loop->now;
    if (open > 0 && e->idle < (h->alone ? END_TIMEOUT_ALONE : END_TIMEOUT)) {
        net_arm(e->loop, &e->timer, e->loop->now + END_POLL, check_end, h);
        return;
    }
    if (open > 0)
        log_wrn(h->clients->log,
                "Stopping before %u MQTT sessions, wills and messages are stored. Their wills can be "
                "published again",
                open);
    e->done(e->ctx);
}

void mqtt_host_end(struct mqtt_host *h, struct net_loop *l, void (*done)(void *ctx), void *ctx)
{
    if (atomic_exchange(&h->ending, true))
        return; /* Only the first call starts the shutdown. */
    h->end = (struct mqtt_ending){.loop = l, .open = UINT32_MAX, .done = done, .ctx = ctx};
    for (struct mqtt_account *a = mqtt_first_account(h); a != NULL; a = a->next) {
        mqtt_signal_all(a, MQTT_SIGNAL_SHUTDOWN, 0);
        mqtt_reaper_release_wills(a->reaper);
    }
    check_end(h);
}

void mqtt_loop_stop(struct mqtt_host *h, struct net_loop *l)
{
    if (l->index == 0) {
        net_disarm(l, &h->end.timer);
        net_disarm(l, &h->discovery);
        mqtt_clock_stop(h);
    }
    for (struct mqtt_account *a = mqtt_first_account(h); l->index == 0 && a != NULL; a = a->next) {
        mqtt_reaper_stop(a->reaper);
        mqtt_sync_stop(a->sync);
    }
    mqtt_requests_end(h, l);
}

void mqtt_host_reloaded(struct mqtt_host *h, const struct mqtt_settings *settings)
{
    pthread_mutex_lock(&h->lock);
    h->settings = *settings;
    atomic_store(&h->session_expiry, settings->session_expiry);
    atomic_store(&h->api_timeout, settings->api_timeout);
    atomic_store(&h->ack_wait, settings->ack_wait);
    atomic_store(&h->max_ack_pending, settings->max_ack_pending);
    pthread_mutex_unlock(&h->lock);
}

uint64_t mqtt_host_declined(const struct mqtt_host *h)
{
    return atomic_load(&h->declined);
}
