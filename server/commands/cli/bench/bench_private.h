/* bench_private.h: the parts of `midge bench`.
 *
 *   bench.c   the commands and rounds          traffic.c  sends, counts and times
 *   loads.c   each load's streams and traffic  wire.c     a non-blocking connection
 *   report.c  the tables                       latency.c  a histogram
 *
 * One thread drives all connections. A failure ends the process, after loads.c has deleted its stream.
 *
 * Tests: commands_bench */
#ifndef SERVER_CLI_BENCH_PRIVATE_H
#define SERVER_CLI_BENCH_PRIVATE_H

#include "server/commands/cli/connection.h"
#include "server/commands/cli/socket.h"

#include <midge/client.h>

/* ---- latency.c: keeps any number of samples, each within 0.4 % ---- */

enum { LATENCY_STEPS = 128, LATENCY_BUCKETS = 57 * LATENCY_STEPS };

struct latency {
    uint64_t count, buckets[LATENCY_BUCKETS];
    int64_t most;
};

void latency_add(struct latency *, int64_t ns, uint64_t times);
/* Returns 0 without samples. */
int64_t latency_quantile(const struct latency *, double q);

/* ---- wire.c ---- */

enum { WIRE_LINE_MAX = 256 };

/* A non-blocking connection. The struct must not be moved while it is open. */
struct wire {
    struct cli_socket socket;
    struct codec_out in, out; /* on the heap */
    size_t written;           /* The number of bytes of `out` that have been written. */
    uint64_t messages, pongs; /* received so far */
    /* The MSG line of the last message. A message with the same line needs no parsing. */
    uint8_t line[WIRE_LINE_MAX];
    size_t line_len;
    struct codec_server_msg last;
    /* May be NULL. The message is valid during the call, and is already counted. */
    void (*on_message)(struct wire *, const struct codec_server_msg *);
};

void wire_open(struct wire *);
void wire_close(struct wire *);
void wire_subscribe(struct wire *, slice subject, slice queue);
/* Appends a PUB or HPUB to a buffer. `message` has the header block and the payload. */
void wire_frame(struct codec_out *, slice subject, slice reply, size_t header_size, slice message);
void wire_ping(struct wire *);
/* These functions read or write as much as is possible without blocking. */
void wire_read(struct wire *);
void wire_write(struct wire *);

/* ---- traffic.c ---- */

/* The kind of traffic determines the event that confirms a message. */
enum traffic_kind {
    TRAFFIC_PUBLISH, /* The PONG that follows the message. */
    TRAFFIC_FAN_OUT, /* The message's arrival at every receiver. */
    TRAFFIC_REQUEST, /* A reply, which the receivers send. */
    TRAFFIC_STORE,   /* a stream's ack */
    TRAFFIC_PULL,    /* The message's delivery, and with `acks` the reply to the last ack of its batch. */
};

enum traffic_acks { ACKS_NONE, ACKS_ALL, ACKS_EXPLICIT };

enum { TRAFFIC_NUMBERS_MAX = 8, TRAFFIC_NUMBER_DIGITS = 12 };

struct traffic {
    enum traffic_kind kind;
    const char *title;
    size_t senders, receivers; /* Without senders, the receivers count what other programs send. */
    slice subject, headers, payload;
    uint64_t keys; /* above 0: each subject ends with a further token, a number below this */
    bool random_keys;
    /* The offsets in `headers` at which each message's number is written. */
    size_t numbers[TRAFFIC_NUMBERS_MAX], number_count;
    uint64_t window; /* unconfirmed messages of one sender; 0: as many as keep the server busy */
    uint64_t batch;  /* The number of messages in one pull request. */
    enum traffic_acks acks;
    uint64_t count;   /* The load ends after this many messages. */
    int64_t duration; /* If this is above 0, the load ends after this many ns at the latest. */
    double rate;      /* Messages per second of all senders together, or 0 for no limit. */
};

struct measurement {
    uint64_t messages, bytes;
    int64_t elapsed, processor; /* The wall time and this program's CPU time, in ns. */
    int64_t p50, p90, p99, p999, most;
};

struct measurement traffic_run(const struct traffic *);

/* ---- loads.c ---- */

enum load {
    LOAD_PUB,
    LOAD_SUB,
    LOAD_REQUEST,
    LOAD_JS_SYNC,
    LOAD_JS_ASYNC,
    LOAD_CONSUME,
    LOAD_KV_PUT,
    LOAD_KV_GET,
    LOAD_FETCH, /* This and the following loads are not part of the default set. */
    LOAD_ORDERED,
    LOAD_SERVE,
};

extern const char *const load_titles[];
bool load_needs_jetstream(enum load);
/* Reads the file of --payload. Call it once, outside any scope. */
void load_read_payload(void);
/* Runs a load on the server of connection.h, as the command line describes it. `duration` applies if the
 * command line gives neither a duration nor a number of messages. */
struct measurement load_run(enum load, int64_t duration);

/* ---- report.c ---- */

enum { BENCH_SERVERS = 2 };

struct bench_server {
    const char *urls;
    bool ignores_tls_options, is_secure;
    slice address, name, program;
    const char *fsync; /* whether it fsyncs before it acknowledges */
};

struct bench_row {
    enum load load;
    struct measurement by_server[BENCH_SERVERS];
    double spread[BENCH_SERVERS]; /* the fastest round's rate less the slowest's, as a share of the median */
};

double measurement_rate(const struct measurement *);
/* Returns the size of a payload in bytes. */
int64_t load_payload_size(void);
void report_print(const struct bench_server *, size_t server_count, const struct bench_row *,
                  size_t row_count);

#endif
