#include "mqtt/core/clock.h"

#define TICK (MQTT_HANDOVER_TIMEOUT / 4)
/* A tick that is later by more than this means that the process was paused. */
#define TICK_SLACK (MQTT_HANDOVER_TIMEOUT / 2)
#define TICK_ALONE (2 * NS_PER_SECOND)
#define STEP_MIN   NS_PER_SECOND

static struct net_loop *loop_of(const struct mqtt_host *h)
{
    return &h->clients->loops->loops[0];
}

/* Logs a forward step of the wall clock. The monotonic clock is read before and after the wall clock, so that
 * a pause in between is not mistaken for a step. */
static void detect_clock_step(struct mqtt_host *h, bool is_first)
{
    struct mqtt_clock *c = &h->clock;
    int64_t before = env_mono_ns(h->clients->env), wall = env_wall_ns(h->clients->env);
    int64_t step = wall - env_mono_ns(h->clients->env) - c->offset;
    c->offset = wall - before;
    if (!is_first && step >= STEP_MIN)
        log_limited_key(
            h->clients->log, LOG_WRN, SLICE_LIT("mqtt clock"),
            "The clock has stepped forward by %lld s, so MQTT sessions and messages with an expiry "
            "end that much earlier",
            (long long)((step + NS_PER_SECOND / 2) / NS_PER_SECOND));
}

bool mqtt_clock_check(struct mqtt_host *h)
{
    const struct mqtt_settings settings = mqtt_settings_now(h);
    int64_t ahead;
    bool is_known = settings.cluster_time(settings.cluster_ctx, &ahead);
    if (is_known)
        h->clock.ahead = ahead;
    return is_known;
}

static void on_tick(void *ctx);

static void await_tick(struct mqtt_host *h)
{
    struct net_loop *l = loop_of(h);
    net_arm(l, &h->clock.timer, l->now + (h->alone ? TICK_ALONE : TICK), on_tick, h);
    h->clock.late_from = !h->alone ? l->now + TICK + TICK_SLACK : 0;
}

static void on_tick(void *ctx)
{
    struct mqtt_host *h = ctx;
    if (h->clock.late_from != 0 && loop_of(h)->now > h->clock.late_from)
        h->clock.late_at = loop_of(h)->now;
    await_tick(h);
    detect_clock_step(h, false);
    mqtt_clock_check(h);
}

void mqtt_clock_start(struct mqtt_host *h)
{
    if (h->clock.timer.slot != 0)
        return;
    detect_clock_step(h, true);
    await_tick(h);
}

void mqtt_clock_stop(struct mqtt_host *h)
{
    h->clock.late_from = 0;
    net_disarm(loop_of(h), &h->clock.timer);
}

bool mqtt_process_was_paused(const struct mqtt_host *h, int64_t since, int64_t now)
{
    /* The tick writes `late_from` after `late_at`, so they are read in the opposite order. */
    int64_t late_from = h->clock.late_from;
    return (late_from != 0 && now > late_from) || h->clock.late_at > since;
}
