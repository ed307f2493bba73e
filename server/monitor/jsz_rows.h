/* jsz_rows.h: the JSON of /jsz, from midge or the Go server, read into rows for /clusterz.
 * /metrics has the same rows (metrics_rows.h).
 *
 * [pool job] A row points into its document and into the arena, and is valid as long as both are. Numbers are
 * doubles, as in Prometheus; NAN means that there is no sample. */
#ifndef SERVER_MONITOR_JSZ_ROWS_H
#define SERVER_MONITOR_JSZ_ROWS_H

#include "server/monitor/jsz.h"

struct replica_row {
    slice name;
    double lag;
    /* The ns since the leader last received a message from the replica, or 0 if it never has. */
    double active;
    bool current, offline;
};

struct repair_row {
    double missing, repaired, lost;
    bool damaged;
};

/* The meta group, or the group of a stream or consumer. */
struct group_row {
    /* The names of the cluster and of the group's leader. The leader is empty while none is known. */
    slice name, leader;
    struct codec_json_array replicas; /* The items are of type struct replica_row. */
    struct repair_row repair;
    bool has_repair;
};

struct position_row {
    double consumer, stream;
    slice last_active;
    double age; /* seconds since last_active */
};

/* The state of a consumer that orders by key. Only the consumer's leader reports it. */
struct ordering_row {
    double active_keys, blocked_keys, waiting;
    /* The consumer has reached its limit of messages that wait for their key, so they hold up the other
     * keys. */
    bool full;
};

/* The state of a consumer with a dead-letter subject. Only the consumer's leader reports it. */
struct dead_letter_row {
    double pending, stored, failures, evicted;
    slice error; /* Why dead letters cannot be stored, or empty if they can. */
};

struct consumer_config_row {
    slice description;
    double max_ack_pending, ack_wait;
};

struct consumer_row {
    slice description; /* Only /metrics sets this field. */
    slice labels;      /* /metrics keeps the text of the row's labels here. */
    slice name, created;
    bool is_unread; /* No client reads from this consumer. Set only for /metrics. */
    slice config;   /* JSON; empty if it was not requested */
    struct ordering_row ordering;
    struct dead_letter_row dead_letter;
    struct position_row delivered, floor;
    struct group_row group;
    double ack_pending, redelivered, waiting, pending;
    double missed, oldest_waiting; /* Only /metrics sets these two. `oldest_waiting` is in seconds. */
    bool paused, has_delivered, has_floor, has_group, has_ordering, has_dead_letter;
};

struct external_row {
    slice api, deliver;
};

struct error_row {
    slice description;
};

/* A mirror or a source. */
struct origin_row {
    slice name;
    struct external_row external;
    struct error_row error;
    slice problem;
    double lag, active;
    bool has_external, has_error;
};

/* Returns why the mirror or source copies nothing, or an empty slice. */
static inline slice origin_trouble(const struct origin_row *o)
{
    return o->has_error ? o->error.description : o->problem;
}

struct tiering_row {
    slice problem;
    double local_bytes, remote_bytes, object_bytes, pending_bytes, lag, segments, manifest_bytes, errors;
};

struct state_row {
    double messages, bytes, first, last, subjects, consumers;
    /* The number of republished or pushed messages that the stream has refused, and the number of sequences
     * of new origin streams that opt_start_seq has skipped. */
    double refused_copies;
    struct tiering_row tier;
    bool has_tier;
};

struct stream_config_row {
    double max_messages, max_bytes;
    slice storage, discard;
    bool sealed;
};

/* One consumer's dead letters in one stream. `parts` is the number of streams that store its dead letters. */
struct letter_count_row {
    slice stream, consumer;
    double count, parts;
    bool at_most;
};

struct stream_row {
    struct stream_config_row limits; /* Only /metrics sets this field. */
    slice labels;                    /* /metrics keeps the text of the row's labels here. */
    slice account, account_name, name, raft_group, created;
    slice config; /* JSON; empty if it was not requested */
    struct group_row group;
    struct state_row state;
    struct origin_row mirror;
    struct codec_json_array sources;       /* The items are of type struct origin_row. */
    struct codec_json_array consumers;     /* The items are of type struct consumer_row. */
    struct codec_json_array letter_counts; /* The items are of type struct letter_count_row. */
    double dead_letters;                   /* Set only for /metrics. NAN if this is no dead letter stream. */
    bool has_group, has_state, has_mirror;
};

struct account_row {
    slice id, name;
    double max_memory, max_storage;  /* 2^64 - 1: no limit */
    struct codec_json_array streams; /* The items are of type struct stream_row. */
};

struct jsz_row {
    struct codec_json_array accounts; /* The items are of type struct account_row. */
};

/* These return false if memory ran out or the JSON does not fit. Absent members are zero. `now` is in ns of
 * Unix time, by the clock of the server that wrote the JSON. */
bool jsz_read_json(struct arena *arena, const struct codec_json_table *table, slice json, void *row);
bool jsz_read_all(struct arena *arena, slice json, int64_t now, struct jsz_row *row);
bool jsz_read_stream(struct arena *arena, slice json, struct stream_row *row);
bool jsz_read_consumer(struct arena *arena, slice json, struct consumer_row *row);
bool jsz_read_group(struct arena *arena, slice json, struct group_row *row);
bool jsz_read_stream_config(struct arena *arena, slice json, struct stream_config_row *row);
bool jsz_read_consumer_config(struct arena *arena, slice json, struct consumer_config_row *row);

/* Rows of the tables that jsz_read_json takes. ROW_TABLE(x, ...) defines x_table for struct x_row. */
#define ROW_NUMBER(T, member, key) CODEC_JSON_FIELD(struct T, member, key, CODEC_JSON_T_DOUBLE, 0)
#define ROW_STRING(T, member, key) CODEC_JSON_FIELD(struct T, member, key, CODEC_JSON_T_STRING, 0)
#define ROW_FLAG(T, member, key)   CODEC_JSON_FIELD(struct T, member, key, CODEC_JSON_T_BOOL, 0)
#define ROW_RAW(T, member, key)    CODEC_JSON_FIELD(struct T, member, key, CODEC_JSON_T_RAW, 0)
#define ROW_OBJECT(T, member, key, table) \
    CODEC_JSON_FIELD_OBJECT(struct T, member, has_##member, key, 0, &(table))
#define ROW_OBJECTS(T, member, key, table) CODEC_JSON_FIELD_OBJECTS(struct T, member, key, 0, &(table))
#define ROW_TABLE(name, ...)                                              \
    static const struct codec_json_field name##_fields[] = {__VA_ARGS__}; \
    static const struct codec_json_table name##_table =                   \
        CODEC_JSON_TABLE(#name, struct name##_row, name##_fields)

#endif
