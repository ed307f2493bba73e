/* Helpers for the host and its accounts that all parts of the MQTT server use. */
#include "mqtt/core/core.h"

#include "store/format/hash.h"

void mqtt_hash(slice name, char out[MQTT_HASH + 1])
{
    hash_name8(name, out);
    out[MQTT_HASH] = '\0';
}

void mqtt_token(struct mqtt_host *h, char out[MQTT_TOKEN + 1])
{
    static const char digits[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    uint8_t random[MQTT_TOKEN];
    env_random(h->clients->env, random, sizeof random);
    for (size_t i = 0; i < MQTT_TOKEN; i++)
        out[i] = digits[random[i] % 62];
    out[MQTT_TOKEN] = '\0';
}

struct mqtt_settings mqtt_settings_now(struct mqtt_host *h)
{
    pthread_mutex_lock(&h->lock);
    struct mqtt_settings s = h->settings;
    pthread_mutex_unlock(&h->lock);
    return s;
}

struct mqtt_account *mqtt_first_account(struct mqtt_host *h)
{
    pthread_mutex_lock(&h->lock);
    struct mqtt_account *a = h->accounts;
    pthread_mutex_unlock(&h->lock);
    return a;
}

static void run_waiter(struct net_task *task, struct net_loop *)
{
    struct mqtt_waiter *w = CONTAINER_OF(task, struct mqtt_waiter, task);
    w->fn(w->ctx);
}

void mqtt_wake(struct mqtt_waiter *w)
{
    w->task.fn = run_waiter;
    net_post(w->loop, &w->task);
}

void mqtt_account_recheck(struct mqtt_account *a)
{
    pthread_mutex_lock(&a->lock);
    if (a->state == MQTT_ACCOUNT_READY)
        a->state = MQTT_ACCOUNT_NEW;
    pthread_mutex_unlock(&a->lock);
}
