/* survey.h: the state of the whole cluster, as this server sees it; for /clusterz.
 *
 * A survey is put together in four steps:
 *
 *     survey_table.c    copies the meta group's assignments, which also name what no live server has
 *     survey_roster.c   lists the servers: meta group members, routes, and routes that ended lately
 *     survey.c          requests VARZ, HEALTHZ and JSZ from each of them in the system account, as any Go
 *                       server answers them, and waits SURVEY_TIMEOUT_NS at most
 *     survey_merge.c    [job] merges the replies, believing each group's leader
 *
 * Nothing needs a quorum. Surveys are made only on demand, one at a time, and all readers share the last one,
 * so the cost to the cluster does not grow with the number of readers. A survey is immutable and
 * reference-counted; any thread may read it. The surveyor belongs to the first loop. */
#ifndef SERVER_MONITOR_SURVEY_H
#define SERVER_MONITOR_SURVEY_H

#include "server/monitor/view_request.h"

#define SURVEY_TIMEOUT_NS INT64_C(4000000000)

enum {
    SURVEY_SERVERS_MAX = 256,
    /* The most replicas of streams and consumers that a survey requests from one other server, and from all
     * servers. Further ones are listed without statistics. A replica takes about 700 bytes of a reply. */
    SURVEY_REPLICAS_EACH = 20000,
    SURVEY_REPLICAS_ALL = 120000,
};

/* The state of a server, account, stream or consumer, from the least to the most serious. */
enum survey_state {
    SURVEY_OK,
    SURVEY_PAUSED,
    SURVEY_STARTING,
    SURVEY_UNKNOWN, /* not queried, or its leader did not report it */
    SURVEY_LAGGING,
    SURVEY_FULL,
    SURVEY_UNREAD,
    SURVEY_MESSAGES_EXHAUSTED,
    SURVEY_MESSAGE_STUCK,
    SURVEY_STALLED,
    SURVEY_LOOK_AHEAD_FULL,
    SURVEY_KEY_STOPPED,
    SURVEY_DEAD_LETTERS_FAILING,
    SURVEY_NOT_COPYING,
    SURVEY_TIER_FAILING,
    SURVEY_DEGRADED,
    SURVEY_UNHEALTHY,
    SURVEY_NO_REPLY,
    SURVEY_DAMAGED,
    SURVEY_NO_LEADER,
    SURVEY_OFFLINE,
    SURVEY_STATES,
};

/* The statistics of servers, accounts, streams and consumers, with their JSON keys. Each kind of item uses a
 * subset. */
/* clang-format off */
#define SURVEY_NUMBERS(X) \
    X(CONNECTIONS, "connections") \
    X(MAX_CONNECTIONS, "max_connections") \
    X(SUBSCRIPTIONS, "subscriptions") \
    X(LEAFNODES, "leafnodes") \
    X(SLOW_CONSUMERS, "slow_consumers") \
    X(IN_MSGS, "in_msgs") \
    X(OUT_MSGS, "out_msgs") \
    X(MEM, "mem") \
    X(CPU, "cpu") \
    X(SET_ASIDE_ITEMS, "set_aside_items") \
    X(SET_ASIDE_BYTES, "set_aside_bytes") \
    X(DISK_FREE, "disk_free") \
    X(DISK_SIZE, "disk_size") \
    X(CERT_SECONDS, "cert_seconds_left") \
    X(MEMORY, "memory") \
    X(MAX_MEMORY, "max_memory") \
    X(STORAGE, "storage") \
    X(MAX_STORAGE, "max_storage") \
    X(STREAMS, "streams") \
    X(CONSUMERS, "consumers") \
    X(MESSAGES, "messages") \
    X(MAX_MESSAGES, "max_messages") \
    X(BYTES, "bytes") \
    X(MAX_BYTES, "max_bytes") \
    X(FIRST_SEQ, "first_seq") \
    X(LAST_SEQ, "last_seq") \
    X(SUBJECTS, "subjects") \
    X(LOST, "lost_messages") \
    X(LAG, "lag") \
    X(SOURCE_LAG, "source_lag") \
    X(PENDING, "pending") \
    X(ACK_PENDING, "ack_pending") \
    X(MAX_ACK_PENDING, "max_ack_pending") \
    X(REDELIVERED, "redelivered") \
    X(WAITING, "waiting") \
    X(DELIVERED, "delivered") \
    X(ACK_FLOOR, "ack_floor") \
    X(BLOCKED_KEYS, "blocked_keys") \
    X(WAITING_MESSAGES, "waiting_messages") \
    X(DEAD_LETTERS, "dead_letters") \
    X(DEAD_AT_MOST, "dead_letters_at_most") \
    X(DEAD_PENDING, "dead_letters_pending") \
    X(DEAD_STORED, "dead_letters_stored") \
    X(DEAD_FAILURES, "dead_letter_failures")
/* clang-format on */

#define SURVEY_ENUMERATOR(name, key) SURVEY_##name,
enum survey_number { SURVEY_NUMBERS(SURVEY_ENUMERATOR) SURVEY_NUMBER_COUNT };

struct survey_replica {
    slice name;
    double lag; /* Raft entries; NAN: no leader reported it */
    bool current, offline;
};

/* A server, account, stream or consumer. */
struct survey_item {
    slice name;
    /* The item's account and stream, where they apply. For an account, `account` is its ID. */
    slice account, account_name, stream;
    slice leader;
    slice error;                     /* a sentence about the state; may be empty */
    slice config;                    /* JSON; may be empty */
    struct survey_replica *replicas; /* The replicas, including the leader. */
    size_t replica_count;
    enum survey_state state;
    double numbers[SURVEY_NUMBER_COUNT]; /* NAN: unknown, or no limit */
};

/* How much JetStream detail a server was asked for, or has reported. */
enum survey_detail { SURVEY_NOTHING, SURVEY_ONLY_STREAMS, SURVEY_EVERYTHING };

struct survey_server {
    struct survey_item item;
    slice id, cluster, version, midge_version, uptime;
    char peer[9];   /* its Raft ID */
    bool member;    /* The server is a member of the meta group. */
    bool jetstream; /* The server runs JetStream in this domain, perhaps without being a member yet. */
    /* The surveyed server may require a monitoring password and the local one does not, so hide its data. */
    bool is_guarded;
    /* The survey has sent its requests to this server. */
    bool queried;
    /* The server's health reply lists its problems, so none are inferred from its statistics. */
    bool names_problems;
    enum survey_detail requested, reported;
};

struct survey_list {
    struct survey_item *items; /* The items, sorted by account, stream and name. */
    size_t count;
};

struct survey {
    atomic_uint refs;
    /* Owns all of the survey's memory, except the configurations, which belong to `table`. */
    struct arena *arena;
    struct survey_table *table; /* The snapshot of the meta group's assignments, or NULL. */
    /* When the requests were sent, in ns of Unix time and of monotonic time. */
    int64_t time, at;
    bool clustered; /* JetStream is clustered. */
    /* The survey was made while the monitoring port could show only this server's own data. */
    bool local_only;
    bool is_public; /* The data was gathered for a monitoring port without a password. */
    /* Another server has reported that its monitoring port has a password (http_password). */
    bool met_password;
    struct survey_server *servers; /* this server, then the others by name */
    size_t server_count, omitted_servers;
    slice meta_leader;
    size_t meta_size, meta_quorum, meta_online;
    struct survey_list accounts, streams, consumers;
    /* The problems of the cluster that the survey has found (survey_problems.h). */
    struct survey_problem *problems;
    size_t problem_count, problem_room;
};

const char *survey_state_name(enum survey_state state);
/* Returns the state that the problem gives an item, or SURVEY_OK. */
enum survey_state survey_state_of(enum problem);
/* Returns whether `s` has data of other servers that the monitoring port may no longer show after a reload.
 */
bool survey_has_data_now_forbidden(const struct survey *s, const struct monitor *m);
/* [any] Releases a reference to the survey. NULL is allowed. */
void survey_drop(struct survey *s);

/* ---- the surveyor ---- */

struct surveyor;

struct survey_waiter {
    struct survey_waiter *next;
    /* Receives a reference to the survey, or NULL on allocation failure or when the server stops. */
    void (*done)(struct survey_waiter *w, struct survey *s);
};

/* Creates the object that queries all servers for /clusterz, and caches the last result. */
struct surveyor *surveyor_new(struct monitor *m);
/* Both accept NULL. surveyor_stop completes the waiters. Call surveyor_free only after the loops are
 * joined. */
void surveyor_stop(struct surveyor *s);
void surveyor_free(struct surveyor *s);

/* Calls w->done once: at once with a recent survey, or else when a new one is complete. */
void surveyor_get(struct surveyor *s, struct survey_waiter *w);
/* Records the servers that have a route now, so that later surveys can report them as offline when the route
 * closes. */
void surveyor_note_routes(struct surveyor *s);

#endif
