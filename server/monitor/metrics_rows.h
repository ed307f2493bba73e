/* metrics_rows.h: the JSON documents of /jsz, read into the rows that /metrics writes; for
 * metrics_jetstream.c.
 *
 * [job] A row points into its document and into the arena, and is valid as long as both are. Numbers are
 * doubles, as in Prometheus; NAN means that there is no sample. */
#ifndef SERVER_MONITOR_METRICS_ROWS_H
#define SERVER_MONITOR_METRICS_ROWS_H

#include "server/monitor/jsz.h"

struct replica_row {
    slice name;
    double lag;
    bool current, offline;
};

struct repair_row {
    double missing, repaired, lost;
    bool damaged;
};

/* The meta group, or the group of a stream or consumer. */
struct group_row {
    slice name, leader;               /* of the cluster; the leader is empty while none is known */
    struct codec_json_array replicas; /* of struct replica_row */
    struct repair_row repair;
    bool has_repair;
};

struct position_row {
    double consumer, stream;
    slice last_active;
    double age; /* seconds since last_active */
};

struct consumer_row {
    slice name;
    struct position_row delivered, floor;
    struct group_row group;
    double ack_pending, redelivered, waiting, pending;
    bool has_delivered, has_floor, has_group;
};

struct external_row {
    slice api, deliver;
};

/* A mirror or a source. */
struct origin_row {
    slice name;
    struct external_row external;
    double lag, active;
    bool has_external;
};

struct state_row {
    double messages, bytes, first, last, subjects, consumers;
};

struct limits_row {
    double messages, bytes;
};

struct stream_row {
    slice account, account_name, name, raft_group;
    struct group_row group;
    struct state_row state;
    struct limits_row limits;
    struct origin_row mirror;
    struct codec_json_array sources;   /* of struct origin_row */
    struct codec_json_array consumers; /* of struct consumer_row */
    bool has_group, has_state, has_limits, has_mirror;
};

/* Both return false when memory ran out, here or while the document was written. `now` is in ns of Unix time.
 * The caller sets account_name. */
bool metrics_read_stream(struct arena *arena, const struct jsz_stream *d, int64_t now,
                         struct stream_row *row);
bool metrics_read_group(struct arena *arena, const struct text *document, struct group_row *row);

#endif
