/* consumer_config.h: a consumer's configuration: its JSON form, defaults and validation.
 *
 * The fields have the names of the JSON document (docs/spec/jetstream-api.md 8). Durations are
 * nanoseconds. As in stream_config.h, a configuration owns one block of memory, a zeroed struct is empty,
 * and the functions may be called on any thread. */
#ifndef JETSTREAM_CONSUMER_CONFIG_H
#define JETSTREAM_CONSUMER_CONFIG_H

#include "jetstream/config/stream_config.h"
#include "store/consumer/consumer_state.h"

enum consumer_deliver {
    DELIVER_ALL,
    DELIVER_LAST,
    DELIVER_NEW,
    DELIVER_BY_START_SEQUENCE,
    DELIVER_BY_START_TIME,
    DELIVER_LAST_PER_SUBJECT,
};
enum consumer_replay { REPLAY_INSTANT, REPLAY_ORIGINAL };
enum consumer_priority { PRIORITY_NONE, PRIORITY_OVERFLOW, PRIORITY_PINNED_CLIENT, PRIORITY_PRIORITIZED };

struct consumer_config {
    void *memory;
    slice durable_name; /* empty: ephemeral */
    slice name;
    slice description;
    enum consumer_deliver deliver_policy;
    enum consumer_ack ack_policy;
    enum consumer_replay replay_policy;
    enum consumer_priority priority_policy;
    uint64_t opt_start_seq;
    struct js_time opt_start_time;
    int64_t ack_wait;    /* 0: no ack timeout */
    int64_t max_deliver; /* -1: no limit */
    struct codec_json_ints backoff;
    slice filter_subject;
    struct codec_json_strings filter_subjects;
    uint64_t rate_limit_bps; /* bits per second; 0: no limit */
    slice sample_freq;
    int64_t max_waiting;     /* the most waiting pull requests */
    int64_t max_ack_pending; /* -1: no limit */
    int64_t max_batch;       /* limit of one pull request, like the next two; 0: none */
    int64_t max_expires;
    int64_t max_bytes;
    slice deliver_subject; /* empty for a pull consumer */
    slice deliver_group;
    int64_t idle_heartbeat;
    int64_t inactive_threshold; /* 0: never removed */
    int64_t num_replicas;       /* 0: see consumer_config_replicas */
    struct codec_json_map metadata;
    struct js_time pause_until;
    struct codec_json_strings priority_groups;
    int64_t priority_timeout; /* for PRIORITY_PINNED_CLIENT */
    bool has_opt_start_time;
    bool has_pause_until;
    bool flow_control;
    bool headers_only;
    bool mem_storage;
    bool direct;   /* feeds a mirror or source: no acks, never written to disk */
    bool sourcing; /* feeds a mirror or source, and may be durable */
};

/* The JSON table, and functions to parse, write, copy and free. They work like those of stream_config.h. */
extern const struct codec_json_table consumer_config_table;
bool consumer_config_read(slice json, bool strict, struct consumer_config *out, struct js_failure *);
void consumer_config_write(struct codec_json_writer *, const struct consumer_config *);
bool consumer_config_copy(struct consumer_config *to, const struct consumer_config *from);
void consumer_config_free(struct consumer_config *);

/* The context of a validation. With `pedantic`, values that would have to be changed are refused. */
struct consumer_rules {
    struct js_server_limits server;
    struct js_account_limits account;
    bool pedantic;
    const struct stream_config *stream;
};

/* Fills in defaults and validates, for a create or an update. On success it replaces the configuration's
 * memory. Otherwise it returns false with a failure and leaves the configuration unchanged. */
bool consumer_config_check(struct consumer_config *, const struct consumer_rules *, struct js_failure *);

/* The default inactive_threshold of a consumer that is not durable, in ns. */
#define EPHEMERAL_THRESHOLD INT64_C(5000000000)
/* The bounds of idle_heartbeat with ack policy flow_control, in ns. The lower one is the default. */
#define FLOW_HEARTBEAT_MIN INT64_C(1000000000)
#define FLOW_HEARTBEAT_MAX (60 * FLOW_HEARTBEAT_MIN)

/* Copies the pause from the old configuration, because an update must not change it. Call it before
 * consumer_config_check. */
void consumer_config_keep_pause(struct consumer_config *next, const struct consumer_config *old);

/* Returns true if an update from `old` to `next` is allowed, or false with a failure. Both must be
 * validated. `bound` says that the old deliver subject has a subscriber. */
bool consumer_config_check_update(const struct consumer_config *old, const struct consumer_config *next,
                                  bool bound, struct js_failure *);

/* Returns true if the name of a priority group is valid: 1 to 16 characters of A-Z, a-z, 0-9 and "/_=-". */
bool js_group_name_is_valid(slice);

/* Compares all fields except the server's own metadata keys. Returns false on allocation failure. */
bool consumer_config_equal(const struct consumer_config *, const struct consumer_config *);
/* Returns the lowest API level that supports the configuration. */
int consumer_config_level(const struct consumer_config *);

/* Returns the consumer's number of replicas. The default is the stream's, or 1 for an ephemeral consumer
 * of a stream with limits retention. */
int64_t consumer_config_replicas(const struct consumer_config *, const struct stream_config *stream);

/* Parse and write meta.inf, which holds the creation time, the name and the configuration. A name that the
 * server chose is stored only there. *name points into the memory of *out. Parsing works like
 * consumer_config_read. */
bool consumer_meta_read(slice json, bool strict, int64_t *created, slice *name, struct consumer_config *out,
                        struct js_failure *);
void consumer_meta_write(struct codec_out *, int64_t created, slice name, const struct consumer_config *);

/* Returns true if both have the same subject filters, in the same order. */
bool consumer_config_same_filters(const struct consumer_config *, const struct consumer_config *);
/* Returns a hash of the filters, which is never 0. States store it, so it is the same in every release. */
uint64_t consumer_config_filter_digest(const struct consumer_config *);
/* Returns a stable nonzero hash of the settings that decide whether the consumer gives up on a message: the
 * filters, max_deliver and the midge.* settings. */
uint64_t consumer_config_rules_digest(const struct consumer_config *);

#endif
