#include "simulations/resize/resize_sim.h"

#include "sim/cluster_rig.h"
#include "sim/conditions.h"
#include "sim/events.h"
#include "sim/sim_disk.h"
#include "sim/volume_snapshot.h"
#include "store/files.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#define STREAM_INFO   "$JS.API.STREAM.INFO.S"
#define CONSUMER_INFO "$JS.API.CONSUMER.INFO.S.w"
#define GROUPS        "/data/jetstream/SYS/_js_"
#define COMMIT_INDEX  GROUPS "/_meta_/commit.idx"
#define TIMEOUT       (300 * RIG_MS) /* short, so that changes overlap */
#define CALM          (120 * RIG_SECOND)

enum { SERVERS = 5, STEPS = 150, BURST = 8, SEQS = STEPS * (BURST + 1) + 2 };

static struct game {
    struct cluster_rig rig;
    FILE *log;
    struct event_site site;
    const char *retention;
    bool single;   /* the stream may have one replica */
    unsigned only; /* the number of the server that gets all requests, from 1; 0: any */
    unsigned published, last_acked;
    unsigned bodies[SEQS]; /* by sequence: the number in an acknowledged or delivered message; 0: unknown */
    bool delivered[SEQS], confirmed[SEQS];
    char violation[1024];
} g;

/* ---- helpers ---- */

static unsigned below(unsigned n)
{
    return (unsigned)sched_below(sim_server_sched(g.rig.servers[0]), n);
}

static unsigned fault_below(unsigned n)
{
    return (unsigned)rng_below(sched_rng(sim_server_sched(g.rig.servers[0]), RNG_FAULTS), n);
}

static int64_t now(void)
{
    return sched_now(sim_server_sched(g.rig.servers[0]));
}

__attribute__((format(printf, 1, 2))) static void trace(const char *format, ...)
{
    va_list args;
    if (g.log == NULL)
        return;
    fprintf(g.log, "%11.6f - ", (double)now() / 1e9);
    va_start(args, format);
    vfprintf(g.log, format, args);
    va_end(args);
    fputc('\n', g.log);
}

__attribute__((format(printf, 1, 2))) static void violation(const char *format, ...)
{
    va_list args;
    if (g.violation[0] != '\0')
        return;
    va_start(args, format);
    vsnprintf(g.violation, sizeof g.violation, format, args);
    va_end(args);
}

/* Sends a request through a random server. Returns "" if that is down, or no reply comes in time. */
static const char *request(bool system, const char *subject, const char *body)
{
    unsigned server = g.only != 0 ? g.only - 1 : below(SERVERS);
    if (!site_is_up(&g.site, server))
        return "";
    trace("s%u %s %s", server + 1, subject, body);
    const char *reply = rig_request(&g.rig, server, system, subject, body, TIMEOUT);
    trace("reply: %s", reply);
    return reply;
}

/* Returns the number after `key`, or 0. */
static unsigned number_after(const char *text, const char *key)
{
    const char *at = strstr(text, key);
    return at == NULL ? 0 : (unsigned)strtoul(at + strlen(key), NULL, 10);
}

static unsigned count_of(const char *text, const char *part)
{
    unsigned count = 0;
    for (; (text = strstr(text, part)) != NULL; text++)
        count++;
    return count;
}

/* ---- messages ---- */

static bool place(unsigned seq, unsigned body)
{
    if (seq >= SEQS || body == 0 || (g.bodies[seq] != 0 && g.bodies[seq] != body)) {
        violation("sequence %u was message %u, and is %u", seq, seq < SEQS ? g.bodies[seq] : 0, body);
        return false;
    }
    g.bodies[seq] = body;
    return true;
}

static bool publish(void)
{
    char body[16];
    snprintf(body, sizeof body, "job-%u", ++g.published);
    const char *reply = request(false, "s.1", body);
    unsigned seq = strstr(reply, "\"error\"") != NULL ? 0 : number_after(reply, "\"seq\":");
    if (seq != 0 && place(seq, g.published) && seq > g.last_acked)
        g.last_acked = seq;
    return seq != 0;
}

static void consume(void)
{
    char subject[128];
    unsigned seq;
    const char *reply = request(false, "$JS.API.CONSUMER.MSG.NEXT.S.w", "{\"batch\":1,\"no_wait\":true}");
    const char *ack = strstr(reply, "$JS.ACK.");
    if (ack == NULL || sscanf(ack, "$JS.ACK.S.w.%*u.%u.", &seq) != 1 ||
        !place(seq, number_after(reply, "job-")))
        return;
    if (g.confirmed[seq])
        violation("sequence %u was delivered after its ack was confirmed", seq);
    g.delivered[seq] = true;
    snprintf(subject, sizeof subject, "%.*s", (int)strcspn(ack, " "), ack);
    g.confirmed[seq] = strncmp(request(false, subject, "+ACK"), "MSG ", 4) == 0;
}

/* ---- changes and faults ---- */

static const char *scale(const char *subject, unsigned size)
{
    char body[160];
    snprintf(body, sizeof body,
             "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"retention\":\"%s\",\"num_replicas\":%u}", g.retention,
             size);
    return request(false, subject, body);
}

static const char *configure(const char *subject)
{
    static const unsigned sizes[] = {2, 3, 3, 5, 1, 1};
    return scale(subject, sizes[below(g.single ? 6 : 4)]);
}

static void apply(uint32_t kinds)
{
    g.site.gateway = fault_below(SERVERS);
    if (site_is_up(&g.site, g.site.gateway) || kinds == EVENT_ENDS)
        (void)event_apply_any(&g.site, kinds, fault_below(SERVERS), "S");
    site_disconnect(&g.site);
}

static void change(void)
{
    unsigned what = below(13);
    if (what < 5)
        configure("$JS.API.STREAM.UPDATE.S");
    else if (what < 9)
        apply(EVENT_BIT(EVENT_REPLACE_PEER));
    else if (what == 9) /* It may meet any change, and not only the move that EVENT_CANCEL_MOVE begins. */
        request(false, "$JS.API.STREAM.CANCEL_MOVE.S", "");
    else
        apply(EVENT_BIT(EVENT_MOVE) | EVENT_BIT(EVENT_STEP_DOWN) | EVENT_BIT(EVENT_CONSUMER_STEP_DOWN));
}

/* The peers of a server that ends notice that at once, or only by their pings. */
static void reset_links_at_times(void *rig, unsigned server, bool up)
{
    (void)rig;
    if (up || fault_below(2) == 0)
        return;
    for (unsigned i = 1; i < SERVERS; i++)
        sim_reset(sim_server_host(g.rig.servers[server]),
                  sim_server_host(g.rig.servers[(server + i) % SERVERS]));
}

/* Returns the stream's leader, or any server if that is unknown. */
static unsigned find_leader(void)
{
    unsigned number = number_after(request(false, STREAM_INFO, ""), "\"leader\":\"s");
    return number > 0 ? number - 1 : fault_below(SERVERS);
}

static void end_server(unsigned server, uint32_t kinds)
{
    if (site_is_up(&g.site, server))
        (void)event_apply_any(&g.site, kinds, server, "S");
}

/* Cuts a server's power. The meta group's commit index is never synced, so it may return to `earlier`. */
static void cut_power(unsigned server, const struct byte_buf *earlier)
{
    end_server(server, EVENT_BIT(EVENT_POWER_CUT));
    if (earlier->len > 0 && fault_below(4) != 0 &&
        files_write_plain(volume_disk(g.rig.servers[server]), COMMIT_INDEX, buf_view(earlier)) != STORE_OK)
        violation("the commit index of s%u cannot be set back", server + 1);
}

/* Starts the leader after its power cut, and sends it publishes at once. If the others are killed first, it
 * runs for a while with the assignments from its own disk. */
static void return_after_power_cut(unsigned leader, bool is_alone)
{
    for (unsigned i = 1; is_alone && i < SERVERS; i++)
        end_server((leader + i) % SERVERS, EVENT_BIT(EVENT_KILL));
    site_start(&g.site, leader);
    site_start(&g.site, (leader + 1) % SERVERS); /* A server without any peer opens no stream. */
    g.only = leader + 1;
    for (unsigned i = 0; i < BURST; i++) {
        if (i % 4 == 3)
            consume();
        else
            publish();
        rig_run(&g.rig, (is_alone ? 2000 : 100) * RIG_MS);
    }
    g.only = 0;
    if (!is_alone)
        return;
    end_server(leader, EVENT_BIT(EVENT_KILL)); /* The others then continue from their own logs. */
    for (unsigned i = 1; i < SERVERS; i++)
        site_start(&g.site, (leader + i) % SERVERS);
    rig_run(&g.rig, 5 * RIG_SECOND);
    publish();
    site_start(&g.site, leader);
}

/* A stream with one replica has no log that could protect it. */
static void shrink_to_one(void)
{
    events_end(&g.site);
    rig_run(&g.rig, 5 * RIG_SECOND);
    scale("$JS.API.STREAM.UPDATE.S", 1);
    rig_run(&g.rig, 3 * RIG_SECOND);
}

/* The result is empty if the server is down, or lacks the file. */
static struct byte_buf read_commit_index(unsigned server)
{
    struct byte_buf commit = {0};
    if (site_is_up(&g.site, server))
        (void)files_read(volume_disk(g.rig.servers[server]), COMMIT_INDEX, 64, &commit);
    return commit;
}

/* The leader loses power just after a change has begun. */
static void cut_power_in_a_change(void)
{
    if (g.single && below(2) == 0)
        shrink_to_one();
    unsigned leader = find_leader();
    bool is_alone = fault_below(2) == 0;
    struct byte_buf commit = read_commit_index(leader);
    if (below(2) == 0)
        scale("$JS.API.STREAM.UPDATE.S", 2 + below(4));
    else if (site_is_up(&g.site, leader))
        (void)event_apply(&g.site,
                          (struct event){below(2) == 0 ? EVENT_MOVE : EVENT_REPLACE_PEER, leader, "S", 3});
    rig_run(&g.rig, (int64_t)fault_below(fault_below(4) == 0 ? 30 : 1500) * RIG_MS);
    cut_power(leader, &commit);
    buf_free(&commit);
    return_after_power_cut(leader, is_alone);
}

static bool has_consumer_log(unsigned server)
{
    struct files_list groups = {0};
    bool found = false;
    if (files_list_dir(volume_disk(g.rig.servers[server]), GROUPS, &groups) != STORE_OK)
        return false;
    for (size_t i = 0; i < groups.count; i++)
        found |= strncmp(groups.names[i], "C-", 2) == 0;
    files_free_list(&groups);
    return found;
}

/* A stream with one replica is moved, and its server loses power just after the consumer has founded a Raft
 * group. The server's table may then lack that group. */
static void cut_power_in_a_founding(void)
{
    shrink_to_one();
    for (unsigned i = 0; i < BURST; i++)
        publish();
    unsigned leader = find_leader();
    struct byte_buf commit = read_commit_index(leader);
    (void)event_apply(&g.site, (struct event){EVENT_MOVE, leader, "S", 3});
    for (int64_t end = now() + 5 * RIG_SECOND; now() < end && !has_consumer_log(leader);)
        rig_run(&g.rig, 5 * RIG_MS);
    rig_run(&g.rig, (int64_t)fault_below(30) * RIG_MS);
    cut_power(leader, &commit);
    buf_free(&commit);
    return_after_power_cut(leader, false);
}

/* The leader's fsyncs fail and drop their pages, while clients go on. It may end before the disk works. */
static void fail_fsyncs(void)
{
    unsigned server = find_leader();
    if (!site_is_up(&g.site, server))
        return;
    (void)event_apply(&g.site, (struct event){EVENT_FAILING_DISK, server, "S", 3 * fault_below(24)});
    for (unsigned i = 0; i < BURST / 2; i++) {
        unsigned what = below(4);
        if (what < 2)
            publish();
        else
            what == 2 ? consume() : change();
    }
    if (fault_below(2) == 0)
        end_server(server, EVENT_BIT(EVENT_KILL) | EVENT_BIT(EVENT_POWER_CUT));
    sim_disk_heal(sim_server_disk(g.rig.servers[server]));
}

static void step(void)
{
    unsigned what = below(18), server = fault_below(SERVERS);
    if (fault_below(15) == 0)
        apply(EVENT_BIT(EVENT_CONDITION));
    else if (fault_below(40) == 0)
        conditions_clear(g.rig.servers, SERVERS);
    if (fault_below(10) == 0)
        apply(EVENT_ENDS);
    else if (fault_below(25) == 0)
        cut_power_in_a_change();
    else if (fault_below(40) == 0)
        fail_fsyncs();
    else if (what < 7)
        publish();
    else if (what < 11)
        consume();
    else if (what < 15)
        change();
    else
        rig_run(&g.rig, (int64_t)below(3000) * RIG_MS);
    if (fault_below(2) == 0)
        site_start(&g.site, server);
}

/* ---- after the faults ---- */

static bool has_arrived(const char *info, unsigned replicas)
{
    return strstr(info, "\"leader\":") != NULL && strstr(info, "\"desired\"") == NULL &&
           count_of(info, "\"peer\":") + 1 == replicas && strstr(info, "\"current\":false") == NULL;
}

static bool is_settled(void)
{
    const char *info = request(false, STREAM_INFO, "");
    unsigned replicas = number_after(info, "\"num_replicas\":");
    return has_arrived(info, replicas) && has_arrived(request(false, CONSUMER_INFO, ""), replicas);
}

static bool has_recovered(void)
{
    for (unsigned i = 0; i < SERVERS; i++) {
        const char *why = conditions_unrecovered(g.rig.servers[i]);
        if (why != NULL) {
            snprintf(g.rig.reply, sizeof g.rig.reply, "s%u: %.700s", i + 1, why);
            return false;
        }
    }
    return true;
}

static bool is_consumed(void)
{
    for (unsigned i = 0; i < 4; i++)
        consume();
    const char *info = request(false, CONSUMER_INFO, "");
    return strstr(info, "\"num_ack_pending\":0,") != NULL && strstr(info, "\"num_pending\":0,") != NULL;
}

static bool is_stored(void)
{
    char wanted[64];
    snprintf(wanted, sizeof wanted, "\"state\":{\"messages\":%u,",
             strcmp(g.retention, "limits") == 0 ? g.last_acked : 0);
    return strstr(request(false, STREAM_INFO, ""), wanted) != NULL;
}

static void await(bool (*holds)(void), const char *what)
{
    struct sched *clock = sim_server_sched(g.rig.servers[0]);
    for (int64_t end = sched_now(clock) + CALM; g.violation[0] == '\0' && !holds();
         rig_run(&g.rig, 500 * RIG_MS)) {
        const char *cluster = strstr(g.rig.reply, "\"cluster\":");
        if (sched_now(clock) > end)
            violation("timeout without faults: %s; last reply: %.700s", what,
                      cluster != NULL ? cluster : g.rig.reply);
    }
}

static void check(void)
{
    events_end(&g.site);
    await(is_settled, "the stream and its consumer on their targets");
    await(has_recovered, "the health of all servers");
    await(publish, "a PubAck");
    await(is_consumed, "all messages consumed");
    await(is_stored, "the number of messages");
    for (unsigned seq = 1; seq <= g.last_acked; seq++) {
        if (!g.delivered[seq])
            violation("sequence %u of %u was never delivered", seq, g.last_acked);
    }
}

static bool is_created(void)
{
    return strstr(configure("$JS.API.STREAM.CREATE.S"), "\"created\"") != NULL;
}

static bool has_consumer(void)
{
    return strstr(request(
                      false, "$JS.API.CONSUMER.CREATE.S.w",
                      "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"w\",\"ack_policy\":\"explicit\","
                      "\"ack_wait\":2000000000}}"),
                  "num_pending") != NULL;
}

/* ---- beside a dead server ---- */

static bool has_ended(const char *info)
{
    return strstr(info, "\"leader\":") != NULL && strstr(info, "\"desired\"") == NULL &&
           2 * count_of(info, "\"current\":false") <= count_of(info, "\"peer\":");
}

static bool change_has_ended(void)
{
    return has_ended(request(false, STREAM_INFO, "")) && has_ended(request(false, CONSUMER_INFO, ""));
}

static bool is_deleted(void)
{
    return strstr(request(false, "$JS.API.STREAM.DELETE.S", ""), "\"err_code\":10059") != NULL;
}

/* While the groups have a quorum, no change may wait for a dead replica. Half of the runs use a new stream,
 * whose groups have no snapshot. */
static void change_beside_a_dead_replica(void)
{
    unsigned order[RIG_SERVERS_MAX];
    if (below(2) == 0) {
        await(is_deleted, "the stream's deletion");
        await(is_created, "a new stream");
        await(has_consumer, "a new consumer");
        await(is_settled, "their groups");
    }
    unsigned replicas = rig_replicas(&g.rig, 0, order);
    if (replicas < 3 ||
        event_apply_any(&g.site, EVENT_BIT(EVENT_KILL), order[below(replicas)], "S") != EVENT_APPLIED)
        return;
    rig_run(&g.rig, 20 * RIG_SECOND);
    for (unsigned i = 0; i < 6 && g.violation[0] == '\0'; i++) {
        char peer[32];
        snprintf(peer, sizeof peer, "{\"peer\":\"s%u\"}", below(SERVERS) + 1);
        if (below(2) == 0)
            configure("$JS.API.STREAM.UPDATE.S");
        else
            request(false, "$JS.API.STREAM.PEER.EVACUATE.S", peer);
        rig_run(&g.rig, RIG_SECOND);
        await(change_has_ended, "a change beside a dead replica");
    }
}

/* ---- runs ---- */

static void begin(uint64_t seed, FILE *log, bool single)
{
    static const char *const retentions[] = {"workqueue", "limits", "workqueue", "interest"};
    g = (struct game){.log = log, .retention = retentions[seed % 4], .single = single};
    rig_open(&g.rig, seed, SERVERS, "");
    sim_server_log(g.rig.servers[0], log);
    rig_site(&g.rig, &g.site, log);
    g.site.timeout = TIMEOUT;
    g.site.changed = reset_links_at_times;
    await(is_created, "the stream");
    await(has_consumer, "the consumer");
}

static const char *finish(void)
{
    rig_close(&g.rig);
    return g.violation[0] != '\0' ? g.violation : NULL;
}

const char *resize_sim(uint64_t seed, FILE *log)
{
    begin(seed, log, seed % 3 != 0);
    for (unsigned i = 0; i < STEPS && g.violation[0] == '\0'; i++)
        step();
    check();
    if (g.violation[0] == '\0')
        change_beside_a_dead_replica();
    return finish();
}

const char *resize_sim_founding(uint64_t seed, FILE *log)
{
    begin(seed, log, true);
    cut_power_in_a_founding();
    check();
    return finish();
}
