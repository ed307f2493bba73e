/* survey_private.h: what the survey*.c files share. Private to them; survey.h has the overview. */
#ifndef SERVER_MONITOR_SURVEY_PRIVATE_H
#define SERVER_MONITOR_SURVEY_PRIVATE_H

#include "jetstream/node/view.h"
#include "server/monitor/survey.h"

/* ---- survey_table.c ---- */

struct survey_assignment {
    struct survey_assignment *next;
    struct js_view_name name;
    slice config;
    int64_t created;
    size_t peer_count;
    raft_id peers[];
};

/* The replicas that one server is assigned. */
struct survey_load {
    raft_id peer;
    size_t streams, consumers;
};

struct survey_table {
    struct arena *arena; /* The arena in which the table itself and its contents are allocated. */
    struct survey_assignment *assignments;
    size_t count;
    raft_id members[SURVEY_SERVERS_MAX]; /* The members of the meta group. */
    size_t member_count;
    struct survey_load loads[SURVEY_SERVERS_MAX];
    size_t load_count;
};

/* [first loop] Copies the members, and the assignments if they are wanted, in steps on the JetStream API's
 * loop. Later it calls `done` on the first loop, which then owns the table; NULL on allocation failure or
 * when the server stops. Returns false if it could not start. */
bool survey_copy_table(struct monitor *m, bool assignments, void (*done)(void *ctx, struct survey_table *t),
                       void *ctx);
void survey_table_free(struct survey_table *t); /* NULL is allowed */

/* ---- survey_roster.c [first loop] ---- */

/* The servers that have or lately had a route to this one. A zeroed struct is empty. */
struct survey_routes {
    struct survey_route *list;
    size_t count, omitted;
};

void survey_note_routes(struct survey_routes *r, const struct fabric *f, int64_t now);
void survey_routes_free(struct survey_routes *r);
/* Fills in s->servers and decides what to request from each. `can_query`: requests can reach other servers.
 * Returns false on allocation failure. */
bool survey_list_servers(struct survey *s, const struct monitor *m, const struct survey_routes *r,
                         bool can_query);

/* The last step of survey_list_servers: sets `requested` of the other servers, within SURVEY_REPLICAS_EACH
 * and SURVEY_REPLICAS_ALL. s->table must not be NULL. */
void survey_choose_details(struct survey *s);

/* ---- survey_merge.c, survey_servers.c [job] ---- */

enum survey_request { SURVEY_VARZ, SURVEY_HEALTHZ, SURVEY_JSZ, SURVEY_REQUESTS };

/* The replies of one server. Replies from other servers are wrapped in the system account's envelope, under
 * "data". */
struct survey_replies {
    struct body *bodies[SURVEY_REQUESTS]; /* NULL if no reply has arrived. */
    slice json[SURVEY_REQUESTS];
};

struct jsz_row;

/* Reads the replies of each server into s->servers, the meta group's state, and reports[], which points into
 * the replies and `scratch`. */
void survey_read_servers(struct survey *s, const struct survey_replies *replies, struct arena *scratch,
                         struct jsz_row *reports);
/* Completes the survey from one set of replies for each server. Returns false on allocation failure. */
bool survey_merge(struct survey *s, const struct survey_replies *replies);

/* Returns an item in the state SURVEY_OK whose statistics are all NAN. */
struct survey_item survey_blank_item(void);
/* Returns `limit`, or NAN if it is one of the ways in which NATS writes "no limit": 0, -1, or 2^64 - 1. */
double survey_limit(double limit);

#endif
