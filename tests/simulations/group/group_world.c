/* The servers of a replicated stream, their lives, and messages between them. */
#include "simulations/group/group_world.h"

#include "jetstream/config/document.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#define TICK (50 * MS)

int64_t group_now(const struct group_world *w)
{
    return SIM_EPOCH_NS + sched_now(w->s);
}

int64_t group_clock(const struct group_server *s)
{
    return sched_now(s->w->s) + (int64_t)(s->number + 1) * 1000 * SECOND;
}

void group_trace(struct group_world *w, const struct group_server *s, const char *format, ...)
{
    va_list ap;
    if (w->trace == NULL)
        return;
    fprintf(w->trace, "%9.3f %-3s ", (double)sched_now(w->s) / 1e9, s == NULL ? "" : s->name + 6);
    va_start(ap, format);
    vfprintf(w->trace, format, ap);
    va_end(ap);
    fputc('\n', w->trace);
}

void group_violation(struct group_world *w, const char *format, ...)
{
    va_list ap;
    if (w->result->failed)
        return;
    va_start(ap, format);
    vsnprintf(w->result->violation, sizeof w->result->violation, format, ap);
    va_end(ap);
    w->result->failed = true;
    group_trace(w, NULL, "VIOLATION: %s", w->result->violation);
}

bool group_leads(const struct group_server *s)
{
    struct stream_group_status st = {0};
    if (s->up)
        stream_group_status(s->group, &st);
    return st.leads;
}

struct raft_status group_raft(const struct group_server *s)
{
    struct raft_status st;
    raft_get_status(raft_node_raft(s->node), &st);
    return st;
}

/* ---- messages between servers ---- */

struct packet {
    struct group_server *from, *to;
    unsigned life;
    size_t subject, reply, body;
    uint8_t bytes[];
};

void group_set_subscribed(struct group_subscriptions *e, slice subject, bool on)
{
    size_t i = 0;
    while (i < e->hears && !slice_eq_str(subject, e->heard[i]))
        i++;
    if (i < e->hears && !on)
        memmove(e->heard[i], e->heard[--e->hears], CATCHUP_SUBJECT_MAX);
    if (i < e->hears || !on)
        return;
    if (i == GROUP_SUBJECTS || subject.len >= CATCHUP_SUBJECT_MAX)
        abort(); /* somebody forgets to unsubscribe */
    snprintf(e->heard[e->hears++], CATCHUP_SUBJECT_MAX, "%.*s", (int)subject.len, (const char *)subject.ptr);
}

static void hear(void *ctx, slice subject, bool on)
{
    group_set_subscribed(&((struct group_server *)ctx)->ear, subject, on);
}

static bool hears(const struct group_subscriptions *e, slice subject)
{
    for (size_t i = 0; i < e->hears; i++) {
        size_t len = strlen(e->heard[i]);
        bool all = e->heard[i][len - 1] == '*';
        if (all ? slice_starts(subject, slice_make(e->heard[i], len - 1))
                : slice_eq_str(subject, e->heard[i]))
            return true;
    }
    return false;
}

static bool somebody_hears(const struct group_server *s, slice subject)
{
    bool heard = hears(&s->ear, subject);
    for (unsigned i = 0; i < s->w->consumer_count; i++)
        heard |= hears(&s->consumers[i].ear, subject);
    return s->up && heard;
}

/* Each on this server who hears it. */
static void hand_over(struct group_server *s, slice subject, slice reply, slice body)
{
    bool raft = slice_starts(subject, SLICE_LIT("$NRG."));
    if (raft && hears(&s->ear, subject))
        raft_node_message(s->node, group_clock(s), subject, reply, body);
    else if (hears(&s->ear, subject))
        stream_group_message(s->group, subject, reply, body, group_now(s->w));
    for (unsigned i = 0; raft && i < s->w->consumer_count; i++) {
        if (hears(&s->consumers[i].ear, subject))
            raft_node_message(s->consumers[i].node, group_clock(s), subject, reply, body);
    }
    group_touch(s);
}

static void arrive(void *ctx)
{
    struct packet *p = ctx;
    struct group_server *s = p->to;
    slice subject = slice_make(p->bytes, p->subject), reply = slice_make(p->bytes + p->subject, p->reply);
    slice body = slice_make(p->bytes + p->subject + p->reply, p->body);
    if (s->lives == p->life && s->up && (s->w->cut[p->from->number] & 1u << s->number) == 0)
        hand_over(s, subject, reply, body);
    free(p);
}

static void post(struct group_server *from, struct group_server *to, slice subject, slice reply, slice body)
{
    struct group_world *w = from->w;
    struct packet *p = malloc(sizeof *p + subject.len + reply.len + body.len);
    if (p == NULL)
        abort();
    *p = (struct packet){from, to, to->lives, subject.len, reply.len, body.len};
    memcpy(p->bytes, slice_ptr(subject), subject.len);
    memcpy(p->bytes + subject.len, slice_ptr(reply), reply.len);
    memcpy(p->bytes + subject.len + reply.len, slice_ptr(body), body.len);
    /* In order, as on a connection. */
    int64_t at = sched_now(w->s) + rng_between(sched_rng(w->s, RNG_NETWORK), MS / 10, w->delay);
    if (at <= from->last_to[to->number])
        at = from->last_to[to->number] + 1;
    from->last_to[to->number] = at;
    sched_after(w->s, at - sched_now(w->s), arrive, p);
}

void group_broadcast(struct group_server *from, slice subject, slice reply, slice body)
{
    for (unsigned i = 0; i < GROUP_SERVERS; i++) {
        struct group_server *to = &from->w->servers[i];
        if (to != from && somebody_hears(to, subject) &&
            !rng_chance(sched_rng(from->w->s, RNG_NETWORK), from->w->loss))
            post(from, to, subject, reply, body);
    }
}

static void send(void *ctx, slice subject, slice reply, slice body)
{
    group_broadcast(ctx, subject, reply, body);
}

/* ---- what the raft member tells ---- */

static void on_apply(void *ctx, uint64_t index, uint64_t term, const struct raft_entry *entries, size_t count)
{
    (void)term;
    stream_group_committed(((struct group_server *)ctx)->group, index, entries, count, NULL);
}

static void on_snapshot(void *ctx, uint64_t index, slice data)
{
    stream_group_state(((struct group_server *)ctx)->group, index, data);
}

static void on_note(void *ctx, const struct raft_effect *f)
{
    struct group_server *s = ctx;
    if (f->note == RAFT_NOTE_LEADER || f->note == RAFT_NOTE_NOT_LEADER)
        stream_group_on_leader_change(s->group, f->note == RAFT_NOTE_LEADER, f->term);
    if (f->note == RAFT_NOTE_LEADER) {
        s->w->result->leaders++;
        group_trace(s->w, s, "leads in term %llu", (unsigned long long)f->term);
    }
}

static void on_arm(void *ctx, int64_t deadline)
{
    (void)ctx; /* it is looked at with each tick */
    (void)deadline;
}

static void sync_now(void *ctx)
{
    struct group_server *s = ctx;
    s->sync_set = false;
    if (s->up) {
        raft_node_sync(s->node, group_clock(s));
        group_touch(s);
    }
}

static void on_want_sync(void *ctx)
{
    struct group_server *s = ctx;
    if (!s->sync_set)
        sched_after(s->w->s, rng_between(sched_rng(s->w->s, RNG_DISK), 0, 5 * MS), sync_now, s);
    s->sync_set = true;
}

/* ---- what the group wants ---- */

static enum raft_rc propose(void *ctx, uint64_t term, const struct raft_entry *entries, size_t count)
{
    struct group_server *s = ctx;
    for (size_t i = 0; i < count; i++) {
        slice data = entries[i].data;
        if (entries[i].type == RAFT_NORMAL && data.len > 1 + (1 << 20) && data.ptr[0] == ENTRY_PURGE)
            group_violation(s->w, "a purge of %zu bytes would stop a replica on midge 0.5.0", data.len);
    }
    const struct raft_event e = {
        .type = RAFT_EV_PROPOSE, .now = group_clock(s), .term = term, .entries = entries, .count = count};
    return raft_node_event(s->node, &e, NULL);
}

static void applied(void *ctx, uint64_t processed, uint64_t up_to)
{
    struct group_server *s = ctx;
    raft_node_applied(s->node, group_clock(s), processed, up_to);
}

static enum raft_rc snapshot(void *ctx, slice state, bool force)
{
    struct group_server *s = ctx;
    return raft_node_snapshot(s->node, group_clock(s), state, force);
}

static enum raft_rc draft(void *ctx, slice state)
{
    return raft_node_draft(((struct group_server *)ctx)->node, state);
}

static void save_draft(void *ctx)
{
    raft_node_save_draft(((struct group_server *)ctx)->node);
}

static void purged(void *ctx, const struct entry_purge *p, const struct js_failure *why, uint64_t count)
{
    struct group_server *s = ctx;
    (void)count;
    s->w->done(s->w, p->requester.reply, why == NULL);
}

static void removed(void *ctx, const struct entry_remove *r, const struct js_failure *why)
{
    struct group_server *s = ctx;
    s->w->done(s->w, r->requester.reply, why == NULL);
}

static void trouble(void *ctx, enum stream_group_trouble t, const char *why)
{
    struct group_server *s = ctx;
    group_violation(s->w, "%s is in trouble %d: %s", s->name, (int)t, why);
}

static bool has_leader(void *ctx)
{
    return group_raft(ctx).leader != 0;
}

static bool may_extend(void *ctx)
{
    (void)ctx;
    return true;
}

static void step_down(void *ctx)
{
    struct group_server *s = ctx;
    const struct raft_event e = {.type = RAFT_EV_STEP_DOWN, .now = group_clock(s)};
    (void)raft_node_event(s->node, &e, NULL);
}

static void pause_it(void *ctx, bool on)
{
    struct group_server *s = ctx;
    if (on)
        step_down(ctx);
    const struct raft_event e = {.type = on ? RAFT_EV_PAUSE : RAFT_EV_RESUME, .now = group_clock(s)};
    (void)raft_node_event(s->node, &e, NULL);
    s->w->result->fetched += on;
}

static void wake(void *ctx)
{
    group_touch(ctx);
}

static void say(void *ctx, int level, const char *line)
{
    struct group_server *s = ctx;
    if (level > 0)
        group_trace(s->w, s, "%s", line);
}

static void random_bytes(void *ctx, void *buf, size_t len)
{
    sched_bytes(((struct group_server *)ctx)->w->s, buf, len);
}

/* ---- what the stream tells ---- */

static void answer(void *ctx, const struct stream_message *m)
{
    struct group_server *s = ctx;
    s->w->answer(s->w, m->subject, m->data);
}

static void ignore_copy(void *ctx, const struct stream_message *m)
{
    (void)ctx;
    (void)m;
}

static void ignore_batch(void *ctx, slice batch, const char *reason)
{
    (void)ctx;
    (void)batch;
    (void)reason;
}

static void wake_at(void *ctx, int64_t at)
{
    if (at == STREAM_NOW)
        group_touch(ctx);
}

static bool has_room(void *ctx, bool replaces)
{
    (void)replaces;
    (void)ctx;
    return true;
}

static enum js_error reserve(void *ctx, int64_t bytes)
{
    (void)ctx;
    (void)bytes;
    return JS_OK;
}

static void changed(void *ctx, int64_t bytes)
{
    (void)ctx;
    (void)bytes;
}

/* ---- life ---- */

static void turn(void *ctx)
{
    struct group_server *s = ctx;
    s->turn_set = false;
    if (!s->up)
        return;
    storage_poll(s->host.port);
    stream_group_turn(s->group, group_now(s->w));
    group_consumers_turn(s);
}

void group_touch(struct group_server *s)
{
    if (!s->turn_set)
        sched_after(s->w->s, 0, turn, s);
    s->turn_set = true;
}

static void tick(void *ctx)
{
    struct group_server *s = ctx;
    if (!s->w->over)
        sched_after(s->w->s, TICK, tick, s);
    if (!s->up)
        return;
    raft_node_tick(s->node, group_clock(s), group_now(s->w));
    group_consumers_tick(s);
    group_touch(s);
}

static void open_stream(struct group_server *s)
{
    const struct stream_config *c = &s->w->config;
    struct store *store;
    struct stream_options o = {.config = c,
                               .created = SIM_EPOCH_NS,
                               .max_payload = 1 << 20,
                               .sink = {.ctx = s,
                                        .answer = answer,
                                        .republish = ignore_copy,
                                        .batch_abandoned = ignore_batch,
                                        .log = say,
                                        .wake_at = wake_at},
                               .quota = {s, has_room, reserve, changed},
                               .log = stream_group_log(s->group),
                               .atomic_batches = &s->atomic,
                               .fast_batches = &s->fast};
    s->stream = stream_new(&o);
    struct file_store_options f = {.host = &s->host,
                                   .dir = "/js/S",
                                   .name = c->name,
                                   .meta = SLICE_LIT("{}"),
                                   .limits = stream_store_limits(c),
                                   .hooks = stream_store_hooks(s->stream),
                                   .block_size = 16384,
                                   .track_subjects = true,
                                   .now = group_now(s->w)};
    if (s->stream == NULL || file_store_open(&f, &store) != STORE_OK)
        abort();
    stream_open(s->stream, store, group_now(s->w));
    stream_group_join(s->group, s->stream);
}

static void open_node(struct group_server *s)
{
    static const struct raft_host host = {.subscribe = hear,
                                          .send = send,
                                          .apply = on_apply,
                                          .apply_snapshot = on_snapshot,
                                          .note = on_note,
                                          .arm = on_arm,
                                          .want_sync = on_want_sync};
    raft_id ids[GROUP_SERVERS];
    for (unsigned i = 0; i < GROUP_SERVERS; i++)
        ids[i] = raft_id_of(s->w->servers[i].name);
    const struct raft_node_config c = {.disk = sim_disk_base(s->disk),
                                       .port = s->host.port,
                                       .dir = "/js/group",
                                       .group = SLICE_LIT("S-R3F-simulate"),
                                       .block_size = 32768,
                                       .raft = {.id = ids[s->number],
                                                .seed = rng_next(sched_rng(s->w->s, RNG_SERVER)),
                                                .managed = true,
                                                .initializing = s->lives == 1,
                                                .preferred = s->lives == 1 && s->number == 0},
                                       .boot = {.size = GROUP_SERVERS, .count = GROUP_SERVERS, .ids = ids},
                                       .host = &host,
                                       .ctx = s};
    if (raft_node_open(&c, group_clock(s), group_now(s->w), &s->node) != 0)
        abort();
    raft_node_start(s->node, group_clock(s));
    (void)raft_node_event(s->node, &(struct raft_event){RAFT_EV_NETWORK, .now = group_clock(s), .on = true},
                          NULL);
}

void group_server_start(struct group_server *s)
{
    if (s->up || s->w->over)
        return;
    if (sim_disk_is_off(s->disk))
        sim_disk_start(s->disk);
    s->lives++;
    s->up = true;
    const struct storage_options so = {.disk = sim_disk_base(s->disk), .dir = "/js", .journal_bytes = 200000};
    if (storage_open(&so, &s->storage) != 0)
        abort();
    s->host = (struct store_host){.disk = so.disk,
                                  .port = storage_port_new(s->storage, NULL, NULL),
                                  .cache = store_cache_new(1 << 20),
                                  .random = sched_bytes,
                                  .random_ctx = s->w->s};
    ledger_init(&s->atomic, 1000);
    ledger_init(&s->fast, 1000);
    ledger_init(&s->outstanding, 64 << 20);
    struct stream_group_options o = {.sink = {s, propose, applied, snapshot, draft, save_draft, purged,
                                              removed, NULL, trouble, has_leader, step_down, pause_it, wake,
                                              NULL, may_extend, NULL, NULL},
                                     .link = {s, hear, send, random_bytes, say},
                                     .decides = s->number < s->w->deciders,
                                     .sync = SLICE_LIT("$JSC.SYNC.simulate"),
                                     .log_bytes = s->lives % 2 == 0 ? 0 : 2000,
                                     .outstanding = &s->outstanding};
    memcpy(o.self, s->name, CATCHUP_NAME);
    s->group = stream_group_new(&o);
    if (s->group == NULL)
        abort();
    open_stream(s);
    stream_group_informed(s->group, 1, false);
    open_node(s);
    group_consumers_start(s);
    struct raft_status st = group_raft(s);
    group_trace(s->w, s, "starts: snapshot %llu, log to %llu", (unsigned long long)st.snapshot_index,
                (unsigned long long)st.pindex);
    group_touch(s);
}

void group_server_end(struct group_server *s, enum group_end how)
{
    static const char *const words[] = {"loses power", "is killed", "stops"};
    if (!s->up)
        return;
    group_trace(s->w, s, "%s", words[how]);
    s->w->result->crashes++;
    if (how == GROUP_STOP)
        stream_group_save_at_shutdown(s->group, group_now(s->w));
    else if (how == GROUP_KILL)
        sim_disk_kill(s->disk);
    else
        sim_disk_crash(s->disk);
    s->up = false;
    s->lives++;
    group_consumers_end(s, how == GROUP_STOP);
    stream_group_free(s->group);
    raft_node_close(s->node); /* Closing the store polls the port, which would complete the node's jobs. */
    (void)store_close(stream_end(s->stream), group_now(s->w));
    stream_free(s->stream);
    storage_port_free(s->host.port);
    storage_close(s->storage);
    store_cache_free(s->host.cache);
    s->ear.hears = 0;
}

static void make_consumer(struct consumer_config *out, unsigned number)
{
    struct js_failure why = {0};
    char text[200];
    snprintf(text, sizeof text,
             "{\"durable_name\":\"c%u\",\"name\":\"c%u\",\"ack_policy\":\"explicit\",\"max_deliver\":-1,"
             "\"ack_wait\":2000000000,\"max_ack_pending\":100,\"max_waiting\":512}",
             number, number);
    if (!consumer_config_read(slice_str(text), true, out, &why))
        abort();
}

void group_world_open(struct group_world *w, uint64_t seed, const char *config, unsigned consumers)
{
    struct js_failure why = {0};
    const struct stream_rules rules = {.account = JS_ACCOUNT_UNLIMITED};
    w->s = sched_new(seed);
    w->delay = 2 * MS;
    if (!stream_config_read(slice_str(config), true, &w->config, &why) ||
        !stream_config_check(&w->config, &rules, &why))
        abort();
    w->consumer_count = consumers;
    for (unsigned i = 0; i < consumers; i++)
        make_consumer(&w->consumers[i], i);
    for (unsigned i = 0; i < GROUP_SERVERS; i++) {
        struct group_server *s = &w->servers[i];
        *s = (struct group_server){.w = w, .number = i};
        snprintf(s->name, sizeof s->name, "server%02u", i % 100);
        s->disk = sim_disk_new(w->s);
        sim_disk_mkdirs(s->disk, "/js");
        tick(s);
    }
    for (unsigned i = 0; i < GROUP_SERVERS; i++)
        group_server_start(&w->servers[i]);
}

void group_world_close(struct group_world *w)
{
    w->over = true;
    for (unsigned i = 0; i < GROUP_SERVERS; i++) {
        group_server_end(&w->servers[i], GROUP_KILL);
        sim_disk_free(w->servers[i].disk);
    }
    while (sched_step(w->s)) /* what is on its way is freed when it comes */
        ;
    for (unsigned i = 0; i < w->consumer_count; i++)
        consumer_config_free(&w->consumers[i]);
    stream_config_free(&w->config);
    sched_free(w->s);
}
