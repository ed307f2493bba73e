/* Clients of a replicated stream, what befalls its servers, and the judgement. */
#include "simulations/group/group_readers.h"

#include <stdlib.h>
#include <string.h>

enum {
    CLIENTS = 4,
    LETTERS = 6000,
    SUBJECTS = 5,
    BATCH = 6, /* messages, at most */
    PAD = 400, /* bytes, at most; now and then a hundred times that */
    FAULTY_S = 60,
    CALM_S = 300,
    SETTLED_S = 4,
};

struct sim_message {
    uint64_t seq;     /* where its publisher was told that it is; 0: nowhere yet */
    unsigned batch;   /* its first message; 0: it is in none */
    unsigned request; /* the removal or purge that takes it; 0: none does */
    bool sent, must_go;
    bool vain; /* it asks for something that is not so: refused when it is applied */
    uint64_t found;
};

struct client {
    struct simulation *g;
    enum { IDLE, PUBLISHES, COMMITS, REMOVES } does;
    unsigned letter; /* or the request */
    int64_t since;
    uint64_t last; /* the sequence that it was told last */
};

struct simulation {
    struct group_world w; /* the first: its callbacks come back with it */
    struct client clients[CLIENTS];
    struct sim_message letters[LETTERS]; /* from 1 */
    unsigned count, requests;
    bool calm;
    struct group_readers *readers;
};

static struct sched *chance(struct simulation *g)
{
    return g->w.s;
}

static struct group_server *leader(struct simulation *g)
{
    struct group_server *any = &g->w.servers[sched_below(chance(g), GROUP_SERVERS)];
    for (unsigned i = 0; i < GROUP_SERVERS && !group_leads(any); i++)
        any = &g->w.servers[i];
    return any;
}

/* ---- what clients do ---- */

static void publish(struct simulation *g, struct group_server *s, unsigned id, const char *headers,
                    const char *reply)
{
    static char data[PAD * 100 + 20];
    char subject[16], hdr[200];
    struct sim_message *m = &g->letters[id];
    int pad = 1 + (int)(id * 2654435761u % PAD) * (id % 97 == 0 ? 100 : 1);
    int len = snprintf(data, sizeof data, "m%u %0*d", id, pad, 0);
    snprintf(subject, sizeof subject, "s.%u", id % SUBJECTS);
    snprintf(hdr, sizeof hdr, "NATS/1.0\r\n%s\r\n", headers);
    const struct stream_publish p = {.message = {.subject = slice_str(subject),
                                                 .reply = slice_str(reply),
                                                 .hdr = slice_str(hdr),
                                                 .data = slice_make(data, (size_t)len)}};
    m->sent = true;
    g->w.result->published++;
    if (s->up && stream_ready(s->stream))
        stream_publish(s->stream, &p, group_now(&g->w));
    if (s->up)
        group_touch(s);
}

static void publish_one(struct client *c)
{
    char hdr[128], reply[16];
    snprintf(hdr, sizeof hdr, "Nats-Msg-Id: %u\r\n%s", c->letter,
             c->g->letters[c->letter].vain ? "Nats-Expected-Last-Msg-Id: none\r\n" : "");
    snprintf(reply, sizeof reply, "p%u", c->letter);
    c->does = PUBLISHES; /* it may be answered at once */
    c->since = sched_now(chance(c->g));
    publish(c->g, leader(c->g), c->letter, hdr, reply);
}

static void publish_batch(struct client *c)
{
    struct simulation *g = c->g;
    struct group_server *s = leader(g);
    unsigned size = 1 + (unsigned)sched_below(chance(g), BATCH);
    char hdr[128], reply[16];
    c->does = COMMITS;
    c->since = sched_now(chance(g));
    for (unsigned i = 0; i < size && g->count + 1 < LETTERS; i++) {
        unsigned id = ++g->count;
        bool last = i + 1 == size || g->count + 1 == LETTERS;
        g->letters[id].batch = c->letter;
        snprintf(hdr, sizeof hdr, "Nats-Batch-Id: b%u\r\nNats-Batch-Sequence: %u\r\n%s", c->letter, i + 1,
                 last ? "Nats-Batch-Commit: 1\r\n" : "");
        snprintf(reply, sizeof reply, "b%u", id);
        publish(g, s, id, hdr, last ? reply : "");
    }
}

/* The filter matches nothing, and each of its bytes takes six in JSON. The entry has about 1 MiB or more. */
static void purge_junk(struct group_server *s, unsigned request)
{
    static char junk[1 << 18];
    const size_t len = (1 << 20) / 6 - 40 + request * 7919 % (sizeof junk / 4);
    memset(junk, '&', len);
    if (stream_group_purge(
            s->group, &(struct entry_purge){.has_request = true, .request.filter = slice_make(junk, len)}))
        group_touch(s);
}

/* `seq` 0: all on one subject. */
static void take_away(struct client *c, uint64_t seq, unsigned subject)
{
    struct simulation *g = c->g;
    struct group_server *s = leader(g);
    char reply[16], filter[16];
    c->letter = ++g->requests;
    for (unsigned i = 1; i <= g->count; i++) {
        struct sim_message *m = &g->letters[i];
        if (!m->must_go && m->sent && (seq != 0 ? m->seq == seq : i % SUBJECTS == subject))
            m->request = c->letter;
    }
    snprintf(reply, sizeof reply, "r%u", c->letter);
    snprintf(filter, sizeof filter, "s.%u", subject);
    group_trace(&g->w, s, "%s is to remove %llu (0: all on %s)", reply, (unsigned long long)seq, filter);
    const struct entry_requester requester = {SLICE_LIT("{}"), SLICE_LIT("S"), SLICE_LIT("api"),
                                              slice_str(reply)};
    const struct entry_purge p = {
        .requester = requester, .has_request = true, .request = {.filter = slice_str(filter)}};
    const struct entry_remove r = {.requester = requester, .seq = seq, .no_erase = true};
    if (s->up && seq == 0 && c->letter % 4 == 0)
        purge_junk(s, c->letter);
    if (s->up && (seq != 0 ? stream_group_remove(s->group, &r) : stream_group_purge(s->group, &p)))
        group_touch(s);
    c->does = REMOVES;
    c->since = sched_now(chance(g));
}

static void begin(struct client *c)
{
    struct simulation *g = c->g;
    uint64_t what = sched_below(chance(g), 100);
    struct sim_message *old = &g->letters[1 + sched_below(chance(g), g->count + 1)];
    if (what < 4 && old->seq != 0 && old->batch == 0) {
        take_away(c, old->seq, 0);
    } else if (what == 5 && sched_chance(chance(g), 0.3)) {
        take_away(c, 0, (unsigned)sched_below(chance(g), SUBJECTS));
    } else if (what < 20) {
        c->letter = g->count + 1;
        publish_batch(c);
    } else {
        c->letter = ++g->count;
        g->letters[c->letter].vain = what < 25;
        publish_one(c);
    }
}

static void client_turn(void *ctx)
{
    struct client *c = ctx;
    struct simulation *g = c->g;
    if (g->w.over)
        return;
    bool late = sched_now(chance(g)) - c->since > 3 * SECOND;
    if (c->does == PUBLISHES && late)
        publish_one(c);
    else if (late)
        c->does = IDLE; /* whoever asked will never know */
    if (c->does == IDLE && !g->calm && g->count + BATCH < LETTERS)
        begin(c);
    sched_after(chance(g), sched_between(chance(g), MS, 80 * MS), client_turn, c);
}

/* ---- what they are told ---- */

static struct client *waits(struct simulation *g, int does, unsigned letter)
{
    for (unsigned i = 0; i < CLIENTS; i++) {
        if ((int)g->clients[i].does == does && g->clients[i].letter == letter)
            return &g->clients[i];
    }
    return NULL;
}

/* Nobody has asked for its removal, nor may all consumers be done with it. */
static bool has_to_stay(const struct simulation *g, const struct sim_message *m)
{
    return m->request == 0 && !group_readers_ack_sent(g->readers, m->seq);
}

/* A repetition of what is gone may be a new message after a restart. */
static void stored(struct simulation *g, struct client *c, unsigned id, uint64_t seq)
{
    struct sim_message *m = &g->letters[id];
    if (m->seq != 0 && m->seq != seq && has_to_stay(g, m))
        group_violation(&g->w, "message %u was at %llu, and now is at %llu", id, (unsigned long long)m->seq,
                        (unsigned long long)seq);
    m->seq = seq;
    if (c == NULL)
        return;
    if (seq <= c->last && m->request == 0)
        group_violation(&g->w, "message %u came behind %llu and is at %llu", id, (unsigned long long)c->last,
                        (unsigned long long)seq);
    if (seq > c->last)
        c->last = seq;
    c->does = IDLE;
    g->w.result->acked++;
    group_trace(&g->w, NULL, "message %u is at %llu", id, (unsigned long long)seq);
}

static void on_answer(struct group_world *w, slice reply, slice body)
{
    struct simulation *g = (struct simulation *)w;
    char to[32], text[400];
    snprintf(to, sizeof to, "%.*s", (int)reply.len, (const char *)reply.ptr);
    snprintf(text, sizeof text, "%.*s", (int)body.len, (const char *)body.ptr);
    unsigned id = (unsigned)strtoul(to + 1, NULL, 10);
    const char *seq = strstr(text, "\"seq\":");
    if (seq == NULL || strstr(text, "\"error\"") != NULL) {
        struct client *requester = waits(g, PUBLISHES, id);
        group_trace(w, NULL, "%s: %s", to, text);
        if (requester != NULL && strstr(text, "10070") != NULL)
            requester->does = IDLE;
        return;
    }
    uint64_t at = strtoull(seq + 6, NULL, 10);
    if (to[0] == 'p') {
        stored(g, waits(g, PUBLISHES, id), id, at);
        return;
    }
    unsigned first = g->letters[id].batch;
    struct client *c = waits(g, COMMITS, first);
    w->result->batches++;
    for (unsigned i = first; i <= id; i++)
        stored(g, i == id ? c : NULL, i, at - (id - i));
}

static void on_done(struct group_world *w, slice reply, bool good)
{
    struct simulation *g = (struct simulation *)w;
    char to[32];
    snprintf(to, sizeof to, "%.*s", (int)reply.len, (const char *)reply.ptr);
    unsigned request = (unsigned)strtoul(to + 1, NULL, 10);
    struct client *c = waits(g, REMOVES, request);
    group_trace(w, NULL, "%s is %s", to, good ? "done" : "refused");
    for (unsigned i = 1; i <= g->count; i++)
        g->letters[i].must_go |= good && g->letters[i].request == request && g->letters[i].seq != 0;
    w->result->removed += good;
    if (c != NULL)
        c->does = IDLE;
}

static void on_told(struct group_world *w, unsigned consumer, const struct consumer_message *m)
{
    struct simulation *g = (struct simulation *)w;
    unsigned id = (unsigned)strtoul((const char *)m->data.ptr + 1, NULL, 10);
    if (g->letters[id].seq == 0)
        g->letters[id].seq = m->seq;
    group_readers_delivered(g->readers, consumer, m);
}

static void on_acked(struct group_world *w, unsigned consumer, slice reply)
{
    (void)consumer;
    group_readers_acked(((struct simulation *)w)->readers, reply);
}

/* ---- what befalls the servers ---- */

static void links_up(struct group_world *w)
{
    memset(w->cut, 0, sizeof w->cut);
    w->loss = 0;
    w->delay = 2 * MS;
}

static void begin_again(void *ctx)
{
    group_server_start(ctx);
}

static void end_some(struct simulation *g)
{
    struct rng *faults = sched_rng(chance(g), RNG_FAULTS);
    enum group_end how = (enum group_end)rng_below(faults, 3);
    unsigned all = rng_chance(faults, 0.15);
    unsigned one = (unsigned)rng_below(faults, GROUP_SERVERS);
    for (unsigned i = 0; i < GROUP_SERVERS; i++) {
        if (i != one && !all)
            continue;
        group_server_end(&g->w.servers[i], how);
        sched_after(chance(g), rng_between(faults, 10 * MS, 8 * SECOND), begin_again, &g->w.servers[i]);
    }
}

static void cut_some(struct simulation *g)
{
    struct rng *faults = sched_rng(chance(g), RNG_FAULTS);
    unsigned alone = (unsigned)rng_below(faults, GROUP_SERVERS);
    bool deaf = rng_chance(faults, 0.7), mute = !deaf || rng_chance(faults, 0.7);
    group_trace(&g->w, &g->w.servers[alone], "is cut off%s%s", deaf ? ", deaf" : "", mute ? ", mute" : "");
    for (unsigned i = 0; i < GROUP_SERVERS; i++) {
        if (i != alone && deaf)
            g->w.cut[i] |= 1u << alone;
        if (i != alone && mute)
            g->w.cut[alone] |= 1u << i;
    }
}

static void save(struct simulation *g)
{
    struct group_server *s = &g->w.servers[rng_below(sched_rng(chance(g), RNG_FAULTS), GROUP_SERVERS)];
    if (s->up)
        stream_group_save_at_shutdown(s->group, group_now(&g->w));
}

static void fault(void *ctx)
{
    struct simulation *g = ctx;
    struct rng *faults = sched_rng(chance(g), RNG_FAULTS);
    if (g->calm || g->w.over)
        return;
    if (rng_chance(faults, 0.4))
        links_up(&g->w);
    switch (rng_below(faults, 8)) {
    case 0:
    case 1:
    case 2:
        end_some(g);
        break;
    case 3:
        cut_some(g);
        break;
    case 4:
        g->w.loss = (double)rng_below(faults, 30) / 100;
        g->w.delay = rng_between(faults, MS, 300 * MS);
        break;
    case 5: {
        struct group_server *s = leader(g);
        if (s->up)
            (void)raft_node_event(s->node,
                                  &(struct raft_event){RAFT_EV_STEP_DOWN, .now = sched_now(chance(g))}, NULL);
        break;
    }
    default:
        save(g);
    }
    sched_after(chance(g), rng_between(faults, 100 * MS, 5 * SECOND), fault, g);
}

/* ---- the judgement ---- */

/* All of its replicas know the same, and who leads it has told them so. */
static bool is_agreed(const struct simulation *g, unsigned consumer)
{
    uint64_t end = 0;
    for (unsigned i = 0; i < GROUP_SERVERS; i++) {
        const struct group_consumer *c = &g->w.servers[i].consumers[consumer];
        struct raft_status r;
        struct consumer_group_status st;
        raft_get_status(raft_node_raft(c->node), &r);
        consumer_group_status(c->group, &st);
        if (r.commit != r.pindex || st.applied != r.commit || (i > 0 && r.pindex != end))
            return false;
        end = r.pindex;
    }
    return true;
}

static bool is_settled(struct simulation *g)
{
    uint64_t end = 0;
    for (unsigned i = 0; i < GROUP_SERVERS; i++) {
        struct group_server *s = &g->w.servers[i];
        struct stream_group_status st;
        if (!s->up)
            return false;
        struct raft_status r = group_raft(s);
        stream_group_status(s->group, &st);
        if (r.commit != r.pindex || st.applied != r.commit || st.catching_up || (i > 0 && r.pindex != end))
            return false;
        end = r.pindex;
    }
    for (unsigned i = 0; i < g->w.consumer_count; i++) {
        if (!is_agreed(g, i))
            return false;
    }
    for (unsigned i = 0; i < CLIENTS; i++) {
        if (g->clients[i].does != IDLE)
            return false;
    }
    return group_readers_idle(g->readers);
}

static bool same(const struct store_msg *a, const struct store_msg *b)
{
    return a->seq == b->seq && a->ts == b->ts && slice_eq(a->subject, b->subject) &&
           slice_eq(a->hdr, b->hdr) && slice_eq(a->data, b->data);
}

static void compare(struct simulation *g, struct store *one, struct store *other, const char *name)
{
    struct store_state a, b;
    struct store_msg m = {0}, n = {0};
    store_state(one, &a);
    store_state(other, &b);
    if (a.last != b.last || a.msgs != b.msgs || a.first != b.first)
        group_violation(&g->w, "%s has %llu messages, %llu to %llu, not %llu, %llu to %llu", name,
                        (unsigned long long)b.msgs, (unsigned long long)b.first, (unsigned long long)b.last,
                        (unsigned long long)a.msgs, (unsigned long long)a.first, (unsigned long long)a.last);
    for (uint64_t at = 1; !g->w.result->failed && store_next(one, STORE_ALL, at, &m, NULL) == STORE_OK;
         at = m.seq + 1) {
        if (store_next(other, STORE_ALL, at, &n, NULL) != STORE_OK || !same(&m, &n))
            group_violation(&g->w, "%s has another message at %llu", name, (unsigned long long)m.seq);
    }
}

static void judge_letter(struct simulation *g, unsigned id)
{
    struct sim_message *m = &g->letters[id];
    if (m->seq != 0 && m->found == m->seq && group_readers_done(g->readers, m->seq))
        group_violation(&g->w, "all consumers are done with message %u at %llu, and it is there", id,
                        (unsigned long long)m->seq);
    if (m->must_go && m->found == m->seq)
        group_violation(&g->w, "message %u at %llu was removed and is there", id, (unsigned long long)m->seq);
    if (m->seq != 0 && has_to_stay(g, m) && m->found != m->seq)
        group_violation(&g->w, "message %u was acknowledged at %llu and is at %llu", id,
                        (unsigned long long)m->seq, (unsigned long long)m->found);
    if (m->vain && m->found != 0)
        group_violation(&g->w, "message %u was refused and is at %llu", id, (unsigned long long)m->found);
    const struct sim_message *before = &g->letters[id - 1];
    if (m->batch != 0 && before->batch == m->batch && has_to_stay(g, m) && has_to_stay(g, before) &&
        m->found != (before->found == 0 ? 0 : before->found + 1))
        group_violation(&g->w, "message %u of batch %u is at %llu, the one before it at %llu", id, m->batch,
                        (unsigned long long)m->found, (unsigned long long)before->found);
}

static void compare_consumers(struct simulation *g)
{
    for (unsigned i = 0; i < g->w.consumer_count * GROUP_SERVERS; i++) {
        unsigned number = i / GROUP_SERVERS, server = i % GROUP_SERVERS;
        const struct consumer_state *a = consumer_store_state(g->w.servers[0].consumers[number].state),
                                    *b = consumer_store_state(g->w.servers[server].consumers[number].state);
        if (a->delivered.consumer != b->delivered.consumer || a->delivered.stream != b->delivered.stream ||
            a->floor.stream != b->floor.stream || a->pending.count != b->pending.count)
            group_violation(&g->w, "consumer %u is another one on %s", number, g->w.servers[server].name);
    }
}

static void judge(struct simulation *g)
{
    struct store *one = stream_store(g->w.servers[0].stream);
    struct store_msg m;
    for (unsigned i = 1; i < GROUP_SERVERS; i++)
        compare(g, one, stream_store(g->w.servers[i].stream), g->w.servers[i].name);
    compare_consumers(g);
    for (uint64_t at = 1; store_next(one, STORE_ALL, at, &m, NULL) == STORE_OK; at = m.seq + 1) {
        unsigned id = (unsigned)strtoul((const char *)m.data.ptr + 1, NULL, 10);
        if (id == 0 || id > g->count || !g->letters[id].sent || g->letters[id].found != 0) {
            group_violation(&g->w, "message %u is at %llu and at %llu", id, (unsigned long long)m.seq,
                            (unsigned long long)(id <= g->count ? g->letters[id].found : 0));
            return;
        }
        g->letters[id].found = m.seq;
    }
    for (unsigned id = 1; id <= g->count; id++)
        judge_letter(g, id);
}

static void wait_for_calm(struct simulation *g)
{
    int64_t end = sched_now(chance(g)) + CALM_S * SECOND;
    unsigned settled = 0; /* what follows from the last acknowledgement takes its time */
    g->calm = true;
    group_readers_stop(g->readers);
    links_up(&g->w);
    for (unsigned i = 0; i < GROUP_SERVERS; i++)
        group_server_start(&g->w.servers[i]);
    group_trace(&g->w, NULL, "the calm begins");
    while (!g->w.result->failed && settled < SETTLED_S && sched_now(chance(g)) < end) {
        sched_run_until(chance(g), sched_now(chance(g)) + SECOND, UINT64_MAX);
        settled = is_settled(g) ? settled + 1 : 0;
    }
    if (settled == SETTLED_S || g->w.result->failed)
        return;
    group_violation(&g->w, "no agreement in the calm");
    for (unsigned i = 0; i < GROUP_SERVERS; i++) {
        struct group_server *s = &g->w.servers[i];
        struct raft_status r = group_raft(s);
        struct stream_group_status st;
        stream_group_status(s->group, &st);
        group_trace(&g->w, s, "%s, term %llu, log to %llu.%llu, committed %llu, applied %llu%s%s%s%s",
                    raft_role_name(r.role), (unsigned long long)r.term, (unsigned long long)r.pterm,
                    (unsigned long long)r.pindex, (unsigned long long)r.commit,
                    (unsigned long long)st.applied, r.paused ? ", paused" : "", r.forgot ? ", forgot" : "",
                    r.catching_up ? ", log behind" : "", st.catching_up ? ", stream behind" : "");
    }
}

void group_sim(uint64_t seed, struct group_result *out, FILE *trace)
{
    static const char *const retentions[] = {"limits", "workqueue", "interest"};
    char config[300];
    struct simulation *g = calloc(1, sizeof *g);
    if (g == NULL)
        abort();
    *out = (struct group_result){0};
    g->w.result = out;
    g->w.trace = trace;
    g->w.answer = on_answer;
    g->w.done = on_done;
    g->w.told = on_told;
    g->w.acked = on_acked;
    snprintf(
        config, sizeof config,
        "{\"name\":\"S\",\"subjects\":[\"s.*\"],\"num_replicas\":3,\"storage\":\"file\",\"retention\":\"%s\","
        "\"allow_atomic\":true,\"duplicate_window\":3600000000000}",
        retentions[seed % 3]);
    g->w.deciders = (unsigned)(seed % (GROUP_SERVERS + 1));
    group_world_open(&g->w, seed, config, (unsigned)(seed % 3));
    g->readers = group_readers_new(&g->w);
    for (unsigned i = 0; i < CLIENTS; i++) {
        g->clients[i].g = g;
        client_turn(&g->clients[i]);
    }
    sched_after(chance(g), 2 * SECOND, fault, g);
    while (!out->failed && sched_now(chance(g)) < FAULTY_S * SECOND)
        sched_run_until(chance(g), sched_now(chance(g)) + SECOND, UINT64_MAX);
    if (!out->failed)
        wait_for_calm(g);
    if (!out->failed)
        judge(g);
    group_world_close(&g->w);
    group_readers_free(g->readers);
    free(g);
}

const char *group_sim_run(uint64_t seed, FILE *log)
{
    static struct group_result r;
    group_sim(seed, &r, log);
    if (log != NULL)
        fprintf(log, "%u published, %u acknowledged, %u removed, %u batches, %u lives ended, %u leaders\n",
                r.published, r.acked, r.removed, r.batches, r.crashes, r.leaders);
    return r.failed ? r.violation : NULL;
}
