/* problem.h: the table of problems, and the findings by which code reports one.
 *
 * A *problem* is a row of the table: a condition on which an operator must act. A *finding* says that the
 * condition holds now for one server, account, stream or consumer. Code that knows a condition reports
 * findings when a scan asks for them, and neither logs them nor remembers that it has.
 * server/monitor/problem_book.h turns findings into problems that begin and end, and every output that shows
 * problems reads that book and this table.
 *
 * To add a row, add its name here and its texts in problem.c, report it, give it a case in
 * tests/cases/problems/, and run `UPDATE=1 build/release/tests/test_problem_pages`.
 *
 * The table is constant, and any thread may use the functions. */
#ifndef BASE_PROBLEM_H
#define BASE_PROBLEM_H

#include <midge/slice.h>
#include <stdbool.h>
#include <stdint.h>

/* The thresholds of the conditions. */
#define PROBLEM_NEARLY_FULL 0.9 /* The fraction of a limit from which a resource counts as nearly full. */
enum {
    PROBLEM_CERTIFICATE_DAYS = 14,
    /* The number of messages by which a mirror or source must trail its origin to count as lagging. */
    PROBLEM_COPY_LAG = 10000,
    PROBLEM_CERTIFICATE_SHARE =
        5,                     /* A short-lived certificate expires soon in the last fifth of its lifetime. */
    PROBLEM_LATE_SECONDS = 2,  /* A publish counts as late if its confirmation takes this long. */
    PROBLEM_STALL_SECONDS = 30 /* A consumer counts as stalled after this long without an ack. */
};

/* Wherever problems are shown, those of one severity are listed in this order. */
enum problem {
    PROBLEM_NO_QUORUM,
    PROBLEM_NO_META_LEADER,
    PROBLEM_SERVER_OFFLINE,
    PROBLEM_SERVER_SILENT,
    PROBLEM_SERVER_UNHEALTHY,
    PROBLEM_JETSTREAM_STALLED,
    PROBLEM_MEMBER_UNFIT,
    PROBLEM_HUB_UNREACHABLE,
    PROBLEM_LEAF_DROPS_REPLICATION,
    PROBLEM_GATEWAY_UNREACHABLE,
    PROBLEM_ROUTE_UNREACHABLE,
    PROBLEM_CONNECTIONS_REFUSED,
    PROBLEM_AUTH_CALLOUT_FAILING,
    PROBLEM_PUBLISHES_REFUSED,
    PROBLEM_STORAGE_NEAR_LIMIT,
    PROBLEM_MEMORY_NEAR_LIMIT,
    PROBLEM_DISK_ALMOST_FULL,
    PROBLEM_DISK_FILLING_UP,
    PROBLEM_DISK_SLOW,
    PROBLEM_CONNECTIONS_NEAR_LIMIT,
    PROBLEM_SLOW_CONSUMERS,
    PROBLEM_RELOAD_FAILED,
    PROBLEM_CERTIFICATE_EXPIRED,
    PROBLEM_CERTIFICATE_EXPIRING,
    PROBLEM_OIDC_ISSUER_FAILING,
    PROBLEM_DATA_SET_ASIDE,
    PROBLEM_TIER_UNUSABLE,
    PROBLEM_SERIES_OMITTED,

    PROBLEM_ACCOUNT_MISSING,
    PROBLEM_ACCOUNT_WITHDRAWN,
    PROBLEM_REQUESTS_REFUSED,
    PROBLEM_PUBLISHES_DENIED,
    PROBLEM_ACCOUNT_NEAR_LIMIT,
    PROBLEM_MQTT_FILLING,
    PROBLEM_MQTT_DROPPING,

    PROBLEM_STREAM_OFFLINE,
    PROBLEM_STREAM_AWAITS_VOLUME,
    PROBLEM_STREAM_NO_LEADER,
    PROBLEM_STREAM_FAILED,
    PROBLEM_JETSTREAM_DISABLED,
    PROBLEM_STREAM_NOT_READY,
    PROBLEM_STREAM_STUCK,
    PROBLEM_STREAM_SLOW,
    PROBLEM_MESSAGES_DROPPED,
    PROBLEM_MESSAGES_LOST,
    PROBLEM_MQTT_REFUSED,
    PROBLEM_STREAM_DAMAGED,
    PROBLEM_STREAM_DEGRADED,
    PROBLEM_TIER_FAILING,
    PROBLEM_COPY_STOPPED,
    PROBLEM_COPY_LAGGING,
    PROBLEM_STREAM_FULL,
    PROBLEM_STREAM_REFUSING,
    PROBLEM_TARGET_IS_API,
    PROBLEM_JOBS_OVERDUE,
    PROBLEM_JOBS_UNMATCHED,
    PROBLEM_DEAD_LETTERS_WAITING,

    PROBLEM_CONSUMER_OFFLINE,
    PROBLEM_CONSUMER_NO_LEADER,
    PROBLEM_CONSUMER_DEGRADED,
    PROBLEM_MESSAGES_MISSED,
    PROBLEM_DEAD_LETTERS_FAILING,
    PROBLEM_KEY_STOPPED,
    PROBLEM_LOOK_AHEAD_FULL,
    PROBLEM_MESSAGE_WITHHELD,
    PROBLEM_CONSUMER_STALLED,
    PROBLEM_MESSAGE_STUCK,
    PROBLEM_MESSAGES_EXHAUSTED,
    PROBLEM_CONSUMER_UNREAD,
    PROBLEM_CONSUMER_BEHIND,
    PROBLEMS
};

enum problem_severity { PROBLEM_ERROR, PROBLEM_WARNING, PROBLEM_NOTE, PROBLEM_SEVERITIES };

/* What a finding is about. */
enum problem_scope {
    PROBLEM_OF_CLUSTER,
    PROBLEM_OF_PEER,   /* the server that the finding's `subject` names */
    PROBLEM_OF_SERVER, /* the server that reports it */
    PROBLEM_OF_ACCOUNT,
    PROBLEM_OF_STREAM,
    PROBLEM_OF_CONSUMER,
};

/* The effect of a finding on /healthz. It applies at once, without the row's delay. */
enum problem_probe {
    PROBE_PASSES,
    PROBE_WARNS,       /* /healthz shows the finding as its `midge_warning`. */
    PROBE_FAILS_NAMED, /* It warns, and fails a check that names its account or stream. */
    PROBE_FAILS,
};

struct problem_row {
    const char *name;
    /* The state that /clusterz shows for the affected items. NULL means `name`. */
    const char *state;
    enum problem_severity severity;
    enum problem_scope scope;
    enum problem_probe probe;
    /* The problem begins when a finding has lasted `delay` seconds, and ends with the finding. A row with a
     * nonzero `lasts` describes events, each of which changes the finding's `stamp`. Such a problem ends
     * `lasts` seconds after the last event, and with a `delay` it begins only when events have recurred for
     * that long. */
    int delay, lasts;
    /* The words that follow the name of one affected item, or of several: "is offline", "are offline".
     * `several` is NULL for a problem of a server or cluster. */
    const char *one, *several;
    const char *condition; /* The manual's description of when the problem is reported. */
    const char *advice;
    const char *page;  /* The page of the manual, relative to docs/; may be NULL. */
    const char *label; /* The name of the metric's label for a finding's subject. NULL means "subject". */
    /* The name of the Prometheus alert for the problem. */
    const char *alert;
    int alert_minutes; /* how long the problem must last before the alert fires */
    /* The PromQL expression of the alert, if Prometheus sees more than the server does. */
    const char *expression;
};

extern const struct problem_row problem_table[PROBLEMS];

/* Returns the problem of that name, or PROBLEMS. */
enum problem problem_named(slice name);
/* Returns "error", "warning" or "note". */
const char *problem_severity_name(enum problem_severity);

/* The metadata of a stream or consumer whose value lists problems, separated by commas, that are not reported
 * for it. The list of a stream also holds for its consumers. */
#define PROBLEM_SILENCE_KEY "midge.silence"
struct problem_set {
    bool has[PROBLEMS];
};
/* Parses a list of silenced problems. If `is_valid` is not NULL, it receives whether all of them can be
 * silenced. That is so only for problems of a running stream or consumer on which no health check depends. */
struct problem_set problem_read_silenced(slice list, bool *is_valid);

/* One report of a problem. Its texts are valid only during the call that passes it. */
struct finding {
    enum problem problem;
    slice account, stream, consumer; /* Set as far as they apply to the row's scope. */
    /* Distinguishes several findings of one item, for example by peer, hub or origin. */
    slice subject;
    slice detail;   /* the cause, without a final period; may be empty */
    uint64_t stamp; /* A value that changes with each new event. The finding then counts as new. */
    /* The finding does not fail this server's health check, whatever the `probe` of its row says. */
    bool passes_probe;
    bool is_inherited; /* The problem began under an earlier leader, so it is reported without delay. */
    bool is_predicate; /* The health check puts `detail` directly after the stream's name. */
};

struct finding_sink {
    void (*take)(void *ctx, const struct finding *);
    void *ctx;
};

enum { FINDING_DETAIL_MAX = 1024 }; /* bytes; a longer detail is cut */

/* Passes the finding on as that problem, with the formatted text as its detail. */
__attribute__((format(printf, 4, 5))) void problem_report(const struct finding_sink *, enum problem,
                                                          struct finding, const char *fmt, ...);

/* Returns whether `used` has reached PROBLEM_NEARLY_FULL of the limit. A limit of 0 or less means
 * unlimited. */
static inline bool problem_is_near_limit(double used, double limit)
{
    return limit > 0 && used >= PROBLEM_NEARLY_FULL * limit;
}

/* Like problem_is_near_limit, for a storage limit. Streams stay within the bytes that their max_bytes has
 * `reserved`, so only the rest of the limit can run out. */
static inline bool problem_is_near_storage_limit(double used, double reserved, double limit)
{
    return limit > 0 && used > reserved && used - reserved >= PROBLEM_NEARLY_FULL * (limit - reserved) &&
           problem_is_near_limit(used, limit);
}

#endif
