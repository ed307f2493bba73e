/* The consumers of a replicated stream on each of its servers: a raft member, the state that it keeps, and on
 * one of them the consumer. */
#include "simulations/group/group_world.h"

#include <stdlib.h>
#include <string.h>

static int64_t now_of(const struct group_consumer *c)
{
    return group_now(c->server->w);
}

/* ---- what the raft member tells ---- */

static void hear(void *ctx, slice subject, bool on)
{
    group_set_subscribed(&((struct group_consumer *)ctx)->ear, subject, on);
}

static void send(void *ctx, slice subject, slice reply, slice body)
{
    group_broadcast(((struct group_consumer *)ctx)->server, subject, reply, body);
}

static void on_apply(void *ctx, uint64_t index, uint64_t term, const struct raft_entry *entries, size_t count)
{
    (void)term;
    consumer_group_committed(((struct group_consumer *)ctx)->group, index, entries, count);
}

static void on_snapshot(void *ctx, uint64_t index, slice data)
{
    consumer_group_state(((struct group_consumer *)ctx)->group, index, data);
}

static void on_note(void *ctx, const struct raft_effect *f)
{
    struct group_consumer *c = ctx;
    if (f->note == RAFT_NOTE_WRITTEN)
        consumer_group_written(c->group);
    if (f->note == RAFT_NOTE_LEADER || f->note == RAFT_NOTE_NOT_LEADER)
        consumer_group_on_leader_change(c->group, f->note == RAFT_NOTE_LEADER, f->term);
}

static void on_arm(void *ctx, int64_t deadline)
{
    (void)ctx; /* it is looked at with each tick */
    (void)deadline;
}

static void sync_now(void *ctx)
{
    struct group_consumer *c = ctx;
    c->sync_set = false;
    if (c->server->up) {
        raft_node_sync(c->node, group_clock(c->server));
        group_touch(c->server);
    }
}

static void on_want_sync(void *ctx)
{
    struct group_consumer *c = ctx;
    struct sched *s = c->server->w->s;
    if (!c->sync_set)
        sched_after(s, rng_between(sched_rng(s, RNG_DISK), 0, 5 * MS), sync_now, c);
    c->sync_set = true;
}

/* ---- what the group wants ---- */

static enum raft_rc propose(void *ctx, uint64_t term, const struct raft_entry *entries, size_t count)
{
    struct group_consumer *c = ctx;
    const struct raft_event e = {.type = RAFT_EV_PROPOSE,
                                 .now = group_clock(c->server),
                                 .term = term,
                                 .entries = entries,
                                 .count = count};
    return raft_node_event(c->node, &e, NULL);
}

static void applied(void *ctx, uint64_t processed, uint64_t up_to)
{
    struct group_consumer *c = ctx;
    raft_node_applied(c->node, group_clock(c->server), processed, up_to);
}

static enum raft_rc snapshot(void *ctx, slice state, bool force)
{
    struct group_consumer *c = ctx;
    return force ? raft_node_snapshot(c->node, group_clock(c->server), state, true)
                 : raft_node_snapshot_soon(c->node, state);
}

static void step_down(void *ctx)
{
    struct group_consumer *c = ctx;
    (void)raft_node_event(c->node, &(struct raft_event){RAFT_EV_STEP_DOWN, .now = group_clock(c->server)},
                          NULL);
}

static void trouble(void *ctx, const char *why)
{
    struct group_consumer *c = ctx;
    group_violation(c->server->w, "consumer %u of %s is in trouble: %s", c->number, c->server->name, why);
}

static void wake(void *ctx)
{
    group_touch(((struct group_consumer *)ctx)->server);
}

static void settled(void *ctx, uint64_t seq)
{
    struct group_consumer *c = ctx;
    stream_settled(c->server->stream, seq);
    group_touch(c->server);
}

/* ---- what the consumer tells ---- */

static enum consumer_verdict deliver(void *ctx, const struct consumer_message *m)
{
    struct group_consumer *c = ctx;
    c->server->w->told(c->server->w, c->number, m);
    return CONSUMER_TAKEN;
}

static void answer(void *ctx, slice to, slice reply, slice hdr)
{
    struct group_consumer *c = ctx;
    (void)reply;
    if (hdr.len == 0)
        c->server->w->acked(c->server->w, c->number, to);
}

static bool interest(void *ctx, slice subject)
{
    (void)ctx;
    return !slice_starts(subject, SLICE_LIT("$JS.EVENT."));
}

static void advise(void *ctx, slice subject, slice json)
{
    (void)ctx;
    (void)subject;
    (void)json;
}

static void wake_at(void *ctx, int64_t at)
{
    ((struct group_consumer *)ctx)->run_at = at;
    if (at == CONSUMER_NOW)
        wake(ctx);
}

static void inactive(void *ctx)
{
    (void)ctx;
}

static void random_bytes(void *ctx, void *buf, size_t len)
{
    sched_bytes(((struct group_consumer *)ctx)->server->w->s, buf, len);
}

static const struct consumer_sink sink = {.deliver = deliver,
                                          .answer = answer,
                                          .interest = interest,
                                          .advise = advise,
                                          .settled = settled,
                                          .wake = wake_at,
                                          .inactive = inactive,
                                          .random = random_bytes};

static bool lead(void *ctx, struct consumer_store *state)
{
    struct group_consumer *c = ctx;
    struct group_world *w = c->server->w;
    const struct consumer_config *config = &w->consumers[c->number];
    struct consumer_options o = {.stream = stream_for_consumers(c->server->stream),
                                 .sink = consumer_group_effects(c->group, &sink, c),
                                 .ctx = c->group,
                                 .state = state,
                                 .name = config->durable_name,
                                 .created = SIM_EPOCH_NS};
    group_trace(w, c->server, "%s consumer %u", state != NULL ? "leads" : "no longer leads", c->number);
    if (state == NULL) {
        consumer_free(c->engine);
        c->engine = NULL;
        return true;
    }
    if (!consumer_config_copy(&o.config, config) || (c->engine = consumer_new(&o, now_of(c))) == NULL)
        abort();
    consumer_group_join(c->group, c->engine);
    return true;
}

/* ---- life ---- */

void group_consumers_turn(struct group_server *s)
{
    for (unsigned i = 0; i < s->w->consumer_count; i++) {
        struct group_consumer *c = &s->consumers[i];
        if (stream_ready(s->stream))
            consumer_group_turn(c->group, now_of(c));
        if (c->engine != NULL && c->run_at <= now_of(c)) {
            c->run_at = CONSUMER_IDLE;
            consumer_run(c->engine, now_of(c), 16);
        }
    }
}

void group_consumers_tick(struct group_server *s)
{
    for (unsigned i = 0; i < s->w->consumer_count; i++)
        raft_node_tick(s->consumers[i].node, group_clock(s), group_now(s->w));
}

static void open_node(struct group_consumer *c)
{
    static const struct raft_host host = {.subscribe = hear,
                                          .send = send,
                                          .apply = on_apply,
                                          .apply_snapshot = on_snapshot,
                                          .note = on_note,
                                          .arm = on_arm,
                                          .want_sync = on_want_sync};
    struct group_server *s = c->server;
    raft_id ids[GROUP_SERVERS];
    char dir[32], name[32];
    snprintf(dir, sizeof dir, "/js/c%u", c->number);
    snprintf(name, sizeof name, "C-R3F-simulat%u", c->number);
    for (unsigned i = 0; i < GROUP_SERVERS; i++)
        ids[i] = raft_id_of(s->w->servers[i].name);
    const struct raft_node_config config = {
        .disk = sim_disk_base(s->disk),
        .port = s->host.port,
        .dir = dir,
        .group = slice_str(name),
        .block_size = 32768,
        .raft = {.id = ids[s->number],
                 .seed = rng_next(sched_rng(s->w->s, RNG_SERVER)),
                 .managed = true,
                 .sends_receipts = c->number == GROUP_EARLY,
                 .initializing = s->lives == 1},
        .boot = {.size = GROUP_SERVERS, .count = GROUP_SERVERS, .ids = ids},
        .host = &host,
        .ctx = c};
    if (raft_node_open(&config, group_clock(s), group_now(s->w), &c->node) != 0)
        abort();
    raft_node_start(c->node, group_clock(s));
    (void)raft_node_event(c->node, &(struct raft_event){RAFT_EV_NETWORK, .now = group_clock(s), .on = true},
                          NULL);
}

static void open_consumer(struct group_server *s, unsigned number)
{
    struct group_consumer *c = &s->consumers[number];
    const struct consumer_config *config = &s->w->consumers[number];
    char dir[32], why[64];
    *c = (struct group_consumer){
        .server = s, .number = number, .sync_set = c->sync_set, .run_at = CONSUMER_IDLE};
    snprintf(dir, sizeof dir, "/js/S/obs/c%u", number);
    const struct consumer_store_options o = {.host = &s->host,
                                             .dir = dir,
                                             .stream = SLICE_LIT("S"),
                                             .name = config->durable_name,
                                             .meta = SLICE_LIT("{}"),
                                             .policy = {.ack = config->ack_policy}};
    if (consumer_store_open(&o, &c->state, why) != STORE_OK)
        abort();
    static const struct consumer_stream one_clock = {.wall_offset = 0};
    const struct consumer_group_options g = {
        .sink = {c, propose, applied, snapshot, step_down, trouble, wake, lead, settled, NULL, NULL, NULL},
        .stream = &one_clock,
        .state = c->state,
        .policy = o.policy,
        .keeps_interest = true};
    c->group = consumer_group_new(&g);
    c->member =
        c->group == NULL ? NULL : stream_consumer_join(s->stream, config, &consumer_group_ops, c->group);
    if (c->member == NULL)
        abort();
    open_node(c);
}

void group_consumers_start(struct group_server *s)
{
    for (unsigned i = 0; i < s->w->consumer_count; i++)
        open_consumer(s, i);
}

void group_consumers_end(struct group_server *s, bool rest)
{
    for (unsigned i = 0; i < s->w->consumer_count; i++) {
        struct group_consumer *c = &s->consumers[i];
        if (i == GROUP_EARLY && c->sync_set &&
            s->w->unsynced_end_count < sizeof s->w->unsynced_ends / sizeof(int64_t))
            s->w->unsynced_ends[s->w->unsynced_end_count++] = sched_now(s->w->s);
        consumer_group_leave(c->group);
        if (rest)
            consumer_group_save_at_shutdown(c->group, now_of(c));
        stream_consumer_leave(s->stream, c->member, false);
        consumer_group_free(c->group);
        (void)consumer_store_close(c->state, now_of(c));
        raft_node_close(c->node);
        c->ear.hears = 0;
    }
}
