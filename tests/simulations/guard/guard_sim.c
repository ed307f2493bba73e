#include "simulations/guard/guard_sim.h"

#include "simulations/guard/oracle.h"

#include <stdarg.h>

#define SETTLE    (GUEST_SECOND / 5) /* for a message or a subscription */
#define RECONNECT (4 * GUEST_SECOND) /* for the links between the servers */

enum { ROUNDS = 3, MESSAGES = 30 };

struct guard_totals guard_totals;

struct member {
    struct guest guest;
    bool live[PLAN_SUBS]; /* the subscription was accepted, and no reload has removed it */
    bool got[PLAN_SUBS];  /* the current message */
    char reply[GUEST_TEXT];
};

struct run {
    struct guard_plan plan;
    struct rng rng;
    FILE *log;
    struct sim_server *servers[PLACES];
    struct member members[PLAN_USERS];
    /* The current message, before and after a service import. */
    unsigned number, flight_count;
    char payload[16];
    struct flight flights[2];
};

static char violation[1024];

__attribute__((format(printf, 1, 2))) static void fail(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    if (violation[0] == '\0')
        vsnprintf(violation, sizeof violation, format, args);
    va_end(args);
}

/* ---- connections ---- */

static bool is_accepted(const struct plan_user *u, struct plan_entry sub)
{
    const struct plan_rules *r = &u->rights.subscribe;
    if (oracle_admits(r, sub.pattern, sub.queue) ||
        (u->kind == GUEST_LEAF && strpbrk(sub.pattern, "*>") != NULL))
        return true;
    for (const char *const *s = plan_subjects; u->kind == GUEST_MQTT && *s != NULL; s++) {
        if (oracle_matches(sub.pattern, *s) && oracle_admits(r, *s, ""))
            return !oracle_denies(&r->deny, sub.pattern, "");
    }
    return false;
}

static void connect_user(struct run *g, unsigned i)
{
    char name[16];
    const struct plan_user *u = &g->plan.users[i];
    struct member *m = &g->members[i];
    snprintf(name, sizeof name, "u%u", i);
    if (!guest_open(&m->guest, g->servers[u->place], u->kind, name, name, NULL))
        fail("%s cannot log in", name);
    for (unsigned k = 0; k < PLAN_SUBS; k++) {
        m->live[k] = is_accepted(u, u->subs[k]);
        if (m->live[k] || u->kind != GUEST_LEAF) /* A hub would close the connection. */
            guest_subscribe(&m->guest, u->subs[k].pattern, u->subs[k].queue, k,
                            rng_chance(&g->rng, 0.5) ? GUEST_QOS_1 : 0);
        if (g->log != NULL)
            fprintf(g->log, "%s of kind %d subscribes to %s %s\n", name, u->kind, u->subs[k].pattern,
                    u->subs[k].queue);
    }
    sim_server_run(g->servers[HUB], SETTLE);
}

/* A hub closes a leaf connection for a violation, and for new rights. Nothing else ends a connection. */
static void reconnect(struct run *g, unsigned i, bool with_cause)
{
    if (!sim_client_is_closed(g->members[i].guest.client))
        return;
    if (!with_cause || g->plan.users[i].kind != GUEST_LEAF)
        fail("u%u was closed", i);
    connect_user(g, i);
}

/* ---- checks ---- */

static void check_received(struct run *g, unsigned i, const struct guest_message *m)
{
    const struct plan_user *u = &g->plan.users[i];
    struct member *to = &g->members[i];
    const char *subject = oracle_bare(m->subject);
    const char *stored = strchr(m->reply, '@'); /* A delivery to a leaf node has its stored subject there. */
    if (!oracle_may_see(u, stored != NULL ? stored + 1 : m->subject, u->subs[m->sid].queue))
        fail("u%u got %s past its own lists", i, m->subject);
    if (m->text[0] != '#' || subject[0] == '$') /* It is the server's, or MQTT's stored copy. */
        return;
    bool allowed = false;
    struct plan_user judged = *u;
    if (subject != m->subject &&
        u->kind != GUEST_LEAF) /* Its allow list has judged the subject with its prefix. */
        judged.rights.subscribe.allow.count = 0;
    for (unsigned n = 0; n < g->flight_count; n++) {
        struct flight f = g->flights[n];
        allowed |= oracle_delivers(&g->plan, &f, &judged, u->subs[m->sid]) != REACH_NEVER &&
                   strcmp(f.subject, subject) == 0;
    }
    if (g->log != NULL)
        fprintf(g->log, "  u%u gets %s on %s %s\n", i, m->text, m->subject, m->reply);
    if (!allowed || strcmp(m->text, g->payload) != 0)
        fail("u%u got %s on %s, which the oracle forbids", i, m->text, m->subject);
    for (unsigned k = 0; k < PLAN_SUBS; k++)
        to->got[k] |= k == m->sid || u->kind >= GUEST_MQTT;
    memcpy(to->reply, m->reply, sizeof to->reply);
    guard_totals.delivered[u->kind]++;
}

/* Returns whether the subscription wants the message, and sets *reach. */
static bool wants(const struct run *g, struct flight f, unsigned i, unsigned k, enum reach *reach)
{
    const struct plan_user *u = &g->plan.users[i];
    const struct flight sent = f;
    *reach = oracle_delivers(&g->plan, &f, u, u->subs[k]);
    return g->members[i].live[k] &&
           (oracle_matches(u->subs[k].pattern, f.subject) ||
            (*reach == REACH_NEVER && oracle_matches(u->subs[k].pattern, sent.subject)));
}

/* Beyond its own cluster, a server chooses a member without knowing that member's lists. */
static void check_group(const struct run *g, const struct flight *f, const char *queue)
{
    bool due = false, excused = false;
    for (unsigned n = 0; n < PLAN_USERS * PLAN_SUBS; n++) {
        unsigned i = n / PLAN_SUBS, k = n % PLAN_SUBS;
        const struct plan_user *u = &g->plan.users[i];
        enum reach reach;
        if (strcmp(u->subs[k].queue, queue) != 0 || !wants(g, *f, i, k, &reach))
            continue;
        bool near = u->place == f->place ||
                    (u->place <= PEER && f->place <= PEER && !g->plan.has_route_lists && !g->plan.has[FAR]);
        due |= reach == REACH_MUST;
        excused |= g->members[i].got[k] || (reach != REACH_MUST && !near);
    }
    if (due && !excused)
        fail("no member of %s got %s on %s", queue, g->payload, f->subject);
}

static void check_arrived(const struct run *g, const struct flight *f, unsigned sender, unsigned i,
                          unsigned k)
{
    const struct plan_user *u = &g->plan.users[i];
    enum reach reach;
    if (!wants(g, *f, i, k, &reach) || (i == sender && u->kind == GUEST_LEAF))
        return;
    guard_totals.withheld[u->kind] += reach == REACH_NEVER && f->tenant == u->tenant;
    if (u->subs[k].queue[0] != '\0')
        check_group(g, f, u->subs[k].queue);
    else if (reach == REACH_MUST && !g->members[i].got[k])
        fail("u%u did not get %s on %s for %s", i, g->payload, f->subject, u->subs[k].pattern);
}

/* ---- steps ---- */

/* Publishes the message whose flights are set, and checks what arrives. */
static void transmit(struct run *g, unsigned sender, const char *subject, const char *reply, unsigned flags)
{
    struct guest_message m;
    snprintf(g->payload, sizeof g->payload, "#%u", ++g->number);
    if (g->log != NULL)
        fprintf(g->log, "u%u sends %s on %s %s with flags %u\n", sender, g->payload, subject, reply, flags);
    guest_publish(&g->members[sender].guest, subject, reply, g->payload, flags);
    sim_server_run(g->servers[HUB], SETTLE);
    for (unsigned i = 0; i < PLAN_USERS; i++) {
        memset(g->members[i].got, 0, sizeof g->members[i].got);
        g->members[i].reply[0] = '\0';
        while (guest_next(&g->members[i].guest, &m))
            check_received(g, i, &m);
    }
    for (unsigned i = 0; i < PLAN_USERS; i++)
        reconnect(g, i, i == sender && g->flight_count == 0);
}

static void begin_flights(struct run *g, unsigned sender, const char *subject, bool asked)
{
    struct flight *f = g->flights;
    g->flight_count = oracle_sends(&g->plan, &g->plan.users[sender], subject, asked, f);
    if (g->flight_count > 0 && g->plan.service && f->tenant == TENANT_B &&
        oracle_matches("s.>", f->subject)) {
        f[g->flight_count++] = f[0];
        f[1].tenant = TENANT_A;
    }
}

static void respond(struct run *g, unsigned responder, const char *reply, unsigned requester,
                    const char *inbox)
{
    const struct plan_user *u = &g->plan.users[requester];
    begin_flights(g, responder, reply, true);
    g->flights[0].answers_hub = u->place != SITE;
    enum reach reach = g->flight_count > 0 ? REACH_MUST : REACH_NEVER;
    struct flight last = g->flights[0];
    if (reach != REACH_NEVER && oracle_matches("_R_.>", last.subject)) {
        reach = oracle_carries(&g->plan, &last, u->place, (struct plan_entry){NULL, ""});
        last.tenant = TENANT_B;
        snprintf(last.subject, sizeof last.subject, "%s", inbox);
        g->flights[1] = last;
        g->flight_count += reach != REACH_NEVER;
    }
    transmit(g, responder, reply, "", 0);
    if (reach == REACH_MUST) /* A gateway takes a reply only to the requester. */
        check_arrived(g, &last, responder, requester, 0);
}

/* A leaf node keeps the gateway's prefix of a reply subject, and chooses the rest. */
static void forge(struct run *g, unsigned leaf, const char *reply)
{
    char subject[GUEST_TEXT];
    snprintf(subject, sizeof subject, "%.*s%s", (int)(oracle_bare(reply) - reply), reply,
             plan_any_subject(&g->rng));
    begin_flights(g, leaf, subject, false);
    transmit(g, leaf, subject, "", 0);
}

static void exchange(struct run *g)
{
    char inbox[32] = "", reply[GUEST_TEXT] = "";
    unsigned sender = (unsigned)rng_below(&g->rng, PLAN_USERS),
             responder = (unsigned)rng_below(&g->rng, PLAN_USERS);
    const struct plan_user *u = &g->plan.users[sender];
    const char *subject =
        u->tenant == TENANT_B && rng_chance(&g->rng, 0.4) ? "s.x" : plan_any_subject(&g->rng);
    /* The hub's mapping does not apply to the stored copy of a site's message. */
    bool stored = rng_chance(&g->rng, 0.5) &&
                  (u->place != SITE || g->plan.map_from == NULL || strcmp(subject, g->plan.map_from) != 0);
    if (u->kind != GUEST_MQTT && rng_chance(&g->rng, 0.7))
        snprintf(inbox, sizeof inbox, "in.%u", g->number);
    begin_flights(g, sender, subject, false);
    /* A reply subject that no line between servers can carry may cost its own message, but not the next one.
     */
    if (u->kind == GUEST_NATS && rng_chance(&g->rng, 0.1))
        transmit(g, sender, subject, "in.\rx", 0);
    if (inbox[0] != '\0' && !oracle_names_reply(u, inbox))
        g->flight_count = 0;
    transmit(g, sender, subject, inbox, stored ? GUEST_QOS_1 : 0);
    for (unsigned n = 0; n < g->flight_count; n++) {
        for (unsigned i = 0; i < PLAN_USERS * PLAN_SUBS; i++)
            check_arrived(g, &g->flights[n], sender, i / PLAN_SUBS, i % PLAN_SUBS);
    }
    for (unsigned tries = 0; tries < PLAN_USERS && reply[0] == '\0'; tries++) {
        responder = (responder + 1) % PLAN_USERS;
        memcpy(reply, g->members[responder].reply, sizeof reply);
    }
    if (reply[0] != '\0' && violation[0] == '\0')
        respond(g, responder, reply, sender, inbox);
    if (oracle_bare(reply) != reply && g->plan.users[responder].kind == GUEST_LEAF)
        forge(g, responder, reply);
}

static void configure(struct run *g, uint64_t seed)
{
    for (enum place place = HUB; place < PLACES; place++) {
        if (!g->plan.has[place])
            continue;
        const char *config = guard_plan_config(&g->plan, place);
        unsigned loops = 1 + (unsigned)rng_below(&g->rng, 2);
        if (g->log != NULL)
            fputs(config, g->log);
        if (g->servers[place] == NULL)
            g->servers[place] = place == HUB ? sim_server_with_disk(seed, loops, config)
                                             : sim_server_beside(g->servers[HUB], loops, config);
        else if (!sim_server_reload(g->servers[place], config))
            fail("a reload was refused");
        if (g->log != NULL)
            sim_server_log(g->servers[HUB], g->log);
    }
    sim_server_run(g->servers[HUB], RECONNECT);
}

static void reload(struct run *g)
{
    struct guest_message m;
    guard_plan_change(&g->plan, &g->rng);
    configure(g, 0);
    for (unsigned i = 0; i < PLAN_USERS; i++) {
        while (guest_next(&g->members[i].guest, &m)) {
            /* Either the old or the new lists have judged the server's messages so far. */
        }
        for (unsigned k = 0; k < PLAN_SUBS; k++)
            g->members[i].live[k] &= is_accepted(&g->plan.users[i], g->plan.users[i].subs[k]);
        reconnect(g, i, true);
    }
}

const char *guard_sim(uint64_t seed, FILE *log)
{
    struct run g = {.rng = rng_make(seed, 0), .log = log};
    violation[0] = '\0';
    guard_plan_draw(&g.plan, &g.rng);
    configure(&g, seed);
    for (unsigned i = 0; i < PLAN_USERS; i++)
        connect_user(&g, i);
    for (unsigned n = 1; n < ROUNDS * MESSAGES && violation[0] == '\0'; n++)
        (n % MESSAGES == 0 ? reload : exchange)(&g);
    for (unsigned i = 0; i < PLAN_USERS; i++)
        guest_close(&g.members[i].guest);
    sim_server_free(g.servers[HUB]);
    return violation[0] != '\0' ? violation : NULL;
}
