#include "simulations/frozen/frozen_sim.h"

#include "sim/cluster_rig.h"
#include "sim/sim_conn.h"
#include "sim/sim_disk.h"

#include <stdarg.h>

enum {
    STREAMS = 3,
    CONSUMERS = 2,
    MESSAGES_MAX = 128,
    NOT_FOUND = 10059,
    NO_CONSUMER = 10014,
    NO_MESSAGE = 10037
};

/* A request without a confirmation leaves its object in doubt. The client then leaves that alone. */
enum fate { ABSENT, PRESENT, IN_DOUBT };

struct reader {
    enum fate fate;
    int64_t acked; /* the highest sequence whose ack was confirmed */
};

struct model {
    enum fate fate;
    unsigned replicas, revision, updates;
    struct reader consumers[CONSUMERS];
    struct sent {
        enum fate fate;
        int64_t seq;
        unsigned id;
    } messages[MESSAGES_MAX];
    unsigned count;
};

struct frozen {
    struct cluster_rig rig;
    struct sim_conn conn;
    struct model streams[STREAMS];
    unsigned victim, ids;
    char patterns[2][96]; /* The disk's rules point to them. */
    FILE *log;
};

static char violation[512];

__attribute__((format(printf, 1, 2))) static void violate(const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    if (violation[0] == '\0')
        vsnprintf(violation, sizeof violation, fmt, args);
    va_end(args);
}

static unsigned below(struct frozen *f, unsigned n)
{
    return (unsigned)sched_below(sim_server_sched(f->rig.servers[0]), n);
}

/* ---- requests ---- */

/* Returns the reply, which the caller frees. */
static struct json *request(struct frozen *f, const char *subject, const char *body)
{
    if (!sim_conn_poll(&f->conn))
        sim_conn_open(&f->conn, f->rig.servers[0], false);
    struct json *reply = sim_conn_take_json(
        &f->conn, sim_conn_request(&f->conn, subject, "", slice_str(body)), 5 * RIG_SECOND);
    if (f->log != NULL)
        fprintf(f->log, "%s %s -> %.160s\n", subject, body, json_show(reply));
    return reply;
}

static bool is_confirmed(struct frozen *f, const char *subject, const char *body)
{
    struct json *reply = request(f, subject, body);
    bool confirmed = sim_error_of(reply) == 0;
    json_free(reply);
    return confirmed;
}

/* Repeats a request until it succeeds or gets that error, for up to a minute. */
static struct json *insist(struct frozen *f, const char *subject, const char *body, int final)
{
    char own[2][128];
    snprintf(own[0], sizeof own[0], "%s", subject);
    snprintf(own[1], sizeof own[1], "%s", body);
    for (unsigned tries = 1;; tries++) {
        struct json *reply = request(f, own[0], own[1]);
        if (sim_error_of(reply) == 0 || sim_error_of(reply) == final || tries == 60)
            return reply;
        json_free(reply);
        rig_run(&f->rig, RIG_SECOND);
    }
}

static bool configure(struct frozen *f, unsigned n, const char *verb)
{
    struct model *s = &f->streams[n];
    bool confirmed = is_confirmed(f, text_of("$JS.API.STREAM.%s.T%u", verb, n),
                                  text_of("{\"name\":\"T%u\",\"num_replicas\":%u,\"description\":\"%u\"}", n,
                                          s->replicas, ++s->updates));
    s->revision = confirmed ? s->updates : s->revision;
    return confirmed;
}

static void toggle_stream(struct frozen *f, unsigned n)
{
    struct model *s = &f->streams[n];
    if (s->fate == ABSENT) {
        *s = (struct model){.replicas = f->rig.count > 1 && below(f, 3) > 0 ? 3 : 1};
        s->fate = configure(f, n, "CREATE") ? PRESENT : IN_DOUBT;
    } else {
        s->fate = is_confirmed(f, text_of("$JS.API.STREAM.DELETE.T%u", n), "") ? ABSENT : IN_DOUBT;
    }
}

static void toggle_consumer(struct frozen *f, unsigned n, unsigned k)
{
    struct reader *c = &f->streams[n].consumers[k];
    const char *config = text_of(
        "{\"stream_name\":\"T%u\",\"config\":{\"durable_name\":\"c%u\",\"ack_policy\":\"all\"}}", n, k);
    bool creates = c->fate == ABSENT;
    if (c->fate == IN_DOUBT)
        return;
    bool confirmed =
        is_confirmed(f, text_of("$JS.API.CONSUMER.%s.T%u.c%u", creates ? "CREATE" : "DELETE", n, k),
                     creates ? config : "");
    *c = (struct reader){.fate = !confirmed ? IN_DOUBT : creates ? PRESENT : ABSENT};
}

static void consume(struct frozen *f, unsigned n, unsigned k)
{
    struct reader *c = &f->streams[n].consumers[k];
    struct model *s = &f->streams[n];
    if (c->fate != PRESENT || !sim_conn_poll(&f->conn))
        return;
    unsigned inbox = sim_conn_request(&f->conn, text_of("$JS.API.CONSUMER.MSG.NEXT.T%u.c%u", n, k), "",
                                      SLICE_LIT("{\"batch\":1,\"no_wait\":true}"));
    struct sim_msg *m = sim_conn_take(&f->conn, inbox, RIG_SECOND);
    bool acked = m != NULL && m->status == 0 && is_confirmed(f, m->reply, "+ACK");
    for (unsigned i = 0; acked && i < s->count; i++) {
        if (s->messages[i].id == strtoul(m->data, NULL, 10) && s->messages[i].seq > c->acked)
            c->acked = s->messages[i].seq;
    }
    free(m);
}

static void publish(struct frozen *f, unsigned n)
{
    struct model *s = &f->streams[n];
    struct json *reply = request(f, text_of("T%u", n), text_of("%u", ++f->ids));
    if (sim_error_of(reply) == 0 && s->count < MESSAGES_MAX)
        s->messages[s->count++] = (struct sent){PRESENT, json_int_at(reply, "seq"), f->ids};
    json_free(reply);
}

/* Deletes one message, or purges the stream through it. */
static void remove_messages(struct frozen *f, unsigned n, bool purges)
{
    struct model *s = &f->streams[n];
    if (s->count == 0)
        return;
    const int64_t seq = s->messages[below(f, s->count)].seq;
    bool confirmed = is_confirmed(f, text_of("$JS.API.STREAM.%s.T%u", purges ? "PURGE" : "MSG.DELETE", n),
                                  text_of("{\"seq\":%lld}", (long long)seq + purges));
    for (struct sent *m = s->messages; m < s->messages + s->count; m++) {
        if (m->fate != ABSENT && (purges ? m->seq <= seq : m->seq == seq))
            m->fate = confirmed ? ABSENT : IN_DOUBT;
    }
}

static void work(struct frozen *f, unsigned steps)
{
    while (steps-- > 0) {
        const unsigned n = below(f, 2) == 0 ? f->victim : below(f, STREAMS), what = below(f, 24);
        if (f->streams[n].fate == IN_DOUBT)
            continue;
        if (f->streams[n].fate == ABSENT || what == 0)
            toggle_stream(f, n);
        else if (what < 3)
            configure(f, n, "UPDATE");
        else if (what < 7)
            toggle_consumer(f, n, below(f, CONSUMERS));
        else if (what < 11)
            consume(f, n, below(f, CONSUMERS));
        else if (what < 14)
            remove_messages(f, n, what == 11);
        else
            publish(f, n);
    }
}

/* ---- checks ---- */

static void check_message(struct frozen *f, unsigned n, const struct sent *m)
{
    struct json *reply = insist(f, text_of("$JS.API.STREAM.MSG.GET.T%u", n),
                                text_of("{\"seq\":%lld}", (long long)m->seq), NO_MESSAGE);
    if (m->fate != IN_DOUBT && sim_error_of(reply) != (m->fate == PRESENT ? 0 : NO_MESSAGE))
        violate("message %lld of T%u %s: %.200s", (long long)m->seq, n,
                m->fate == PRESENT ? "is lost" : "has returned", json_show(reply));
    json_free(reply);
}

static void check_consumer(struct frozen *f, unsigned n, unsigned k)
{
    const struct reader *c = &f->streams[n].consumers[k];
    if (c->fate == IN_DOUBT)
        return;
    struct json *reply = insist(f, text_of("$JS.API.CONSUMER.INFO.T%u.c%u", n, k), "", NO_CONSUMER);
    if (sim_error_of(reply) != (c->fate == PRESENT ? 0 : NO_CONSUMER) ||
        json_int_at(reply, "delivered.stream_seq") < c->acked)
        violate("consumer c%u of T%u %s: %.300s", k, n,
                c->fate == PRESENT ? "has lost its state" : "has returned", json_show(reply));
    json_free(reply);
}

static void check_stream(struct frozen *f, unsigned n)
{
    const struct model *s = &f->streams[n];
    if (s->fate == IN_DOUBT)
        return;
    struct json *reply =
        insist(f, text_of("$JS.API.STREAM.INFO.T%u", n), "", s->fate == ABSENT ? NOT_FOUND : 0);
    if (sim_error_of(reply) != (s->fate == PRESENT ? 0 : NOT_FOUND))
        violate("T%u %s: %.200s", n, s->fate == PRESENT ? "does not serve" : "has returned",
                json_show(reply));
    else if (s->fate == PRESENT && strtoul(json_text_at(reply, "config.description"), NULL, 10) < s->revision)
        violate("T%u has lost its update %u", n, s->revision);
    json_free(reply);
    for (unsigned i = 0; s->fate == PRESENT && violation[0] == '\0' && i < s->count; i++)
        check_message(f, n, &s->messages[i]);
    for (unsigned k = 0; s->fate == PRESENT && violation[0] == '\0' && k < CONSUMERS; k++)
        check_consumer(f, n, k);
}

/* Makes the repaired server lead a replicated stream, so that the checks read its copy. */
static void lead_with_first_server(struct frozen *f, unsigned n)
{
    bool leads = f->streams[n].fate != PRESENT || f->streams[n].replicas == 1;
    for (unsigned tries = 0; !leads && tries < 30; tries++) {
        json_free(request(f, text_of("$JS.API.STREAM.LEADER.STEPDOWN.T%u", n),
                          "{\"placement\":{\"preferred\":\"s1\"}}"));
        rig_run(&f->rig, 2 * RIG_SECOND);
        struct json *info = request(f, text_of("$JS.API.STREAM.INFO.T%u", n), "");
        leads = json_is_at(info, "cluster.leader", "s1");
        json_free(info);
    }
    if (!leads)
        violate("the repaired server never leads T%u", n);
}

/* ---- the operator ---- */

/* The directory of the victim's Raft group has a name that only its info knows. */
static const char *draw_directory(struct frozen *f)
{
    static const char *const parts[] = {"", "", "/msgs", "/obs/c0", "/obs/c1"};
    struct json *info = request(f, text_of("$JS.API.STREAM.INFO.T%u", f->victim), "");
    const char *dir = json_at(info, "cluster.raft_group") != NULL && below(f, 3) == 0
                          ? text_of("/data/jetstream/SYS/_js_/%s", json_text_at(info, "cluster.raft_group"))
                          : text_of("/data/jetstream/A/streams/T%u%s", f->victim, parts[below(f, 5)]);
    json_free(info);
    return dir;
}

static void freeze(struct frozen *f)
{
    const unsigned names = SIM_OP(SIM_RENAME) | SIM_OP(SIM_UNLINK) | SIM_OP(SIM_MKDIR) | SIM_OP(SIM_RMDIR);
    const unsigned bytes = SIM_OP(SIM_WRITE) | SIM_OP(SIM_TRUNCATE) | SIM_OP(SIM_RESERVE);
    const unsigned reads = SIM_OP(SIM_OPEN) | SIM_OP(SIM_STAT) | SIM_OP(SIM_LIST) | SIM_OP(SIM_SYNC_DIR);
    const struct {
        const char *name;
        unsigned inside, itself;
        int error;
    } kinds[] = {{"read-only", names | bytes, names, -EROFS},
                 {"another user's, and readable", names | bytes, 0, -EACCES},
                 {"another user's, in a parent that is too", names | reads, names | SIM_OP(SIM_LIST),
                  -EACCES},
                 {"another user's", names | reads, SIM_OP(SIM_LIST) | SIM_OP(SIM_SYNC_DIR), -EACCES}},
      *kind = &kinds[below(f, sizeof kinds / sizeof kinds[0])];
    struct sim_disk *disk = sim_server_disk(f->rig.servers[0]);
    if (f->log != NULL)
        fprintf(f->log, "%s is %s\n", f->patterns[0], kind->name);
    sim_disk_fail(disk,
                  (struct sim_disk_rule){.ops = kind->itself, .path = f->patterns[0], .error = kind->error});
    sim_disk_fail(disk,
                  (struct sim_disk_rule){.ops = kind->inside, .path = f->patterns[1], .error = kind->error});
}

static void end_server(struct frozen *f)
{
    const enum sim_end how = (enum sim_end)below(f, 3);
    if (f->log != NULL)
        fprintf(f->log, "s1 ends by %s\n",
                how == SIM_END_STOP   ? "a stop"
                : how == SIM_END_KILL ? "a kill"
                                      : "a power cut");
    sim_conn_close(&f->conn);
    sim_server_end(f->rig.servers[0], how);
}

/* Every fourth start is first cut short by a power cut. */
static bool start_server(struct frozen *f)
{
    if (below(f, 4) == 0) {
        sim_server_end_at(f->rig.servers[0], SIM_END_POWER, 1 + below(f, 40));
        if (rig_try_start(&f->rig, 0))
            sim_server_end(f->rig.servers[0], SIM_END_POWER);
        sim_server_end_at(f->rig.servers[0], SIM_END_POWER, 0);
    }
    if (!rig_try_start(&f->rig, 0)) {
        violate("the start is refused");
        return false;
    }
    rig_run(&f->rig, (f->rig.count > 1 ? 15 : 1) * RIG_SECOND);
    sim_conn_open(&f->conn, f->rig.servers[0], false);
    return true;
}

static void play(struct frozen *f)
{
    work(f, 20 + below(f, 30));
    snprintf(f->patterns[0], sizeof f->patterns[0], "%s", draw_directory(f));
    snprintf(f->patterns[1], sizeof f->patterns[1], "%.90s/*", f->patterns[0]);
    const bool is_early = below(f, 2) == 0;
    if (is_early) {
        freeze(f);
        work(f, below(f, 12));
    }
    for (unsigned life = 0, lives = 1 + below(f, 3); life < lives; life++) {
        end_server(f);
        if (life == 0 && !is_early)
            freeze(f);
        if (!start_server(f))
            return;
        check_stream(f, (f->victim + 1) % STREAMS);
        work(f, below(f, 12));
    }
    sim_disk_heal(sim_server_disk(f->rig.servers[0]));
    work(f, below(f, 2) * 12);
    for (unsigned life = 0; life < 2; life++) {
        end_server(f);
        if (!start_server(f))
            return;
        lead_with_first_server(f, f->victim);
        for (unsigned n = 0; n < STREAMS; n++)
            check_stream(f, n);
        work(f, 8);
    }
}

const char *frozen_sim(uint64_t seed, FILE *log)
{
    static struct frozen f;
    f = (struct frozen){.log = log};
    violation[0] = '\0';
    rig_open(&f.rig, seed, seed % 3 == 0 ? 3 : 1, "");
    if (log != NULL)
        sim_server_log(f.rig.servers[0], log);
    sim_conn_open(&f.conn, f.rig.servers[0], false);
    f.victim = below(&f, STREAMS);
    play(&f);
    sim_conn_close(&f.conn);
    rig_close(&f.rig);
    return violation[0] != '\0' ? violation : NULL;
}
