/* options_diff.h: what a reload changes.
 *
 * The rows of the option tables (options_key_private.h) say which keys need a restart. A change to one of
 * them is an error, and then nothing may be applied. Otherwise the caller applies the areas that changed and
 * logs the lines, which are those of the Go server, in its order.
 *
 * Pure; any thread. Facts: docs/spec/config.md section 25. */
#ifndef SERVER_OPTIONS_DIFF_H
#define SERVER_OPTIONS_DIFF_H

#include "server/config/options.h"

enum { OPTIONS_CHANGES_MAX = 48 };

enum options_area {
    OPTIONS_AREA_CLIENTS = 1 << 0,     /* limits, pings, deadlines, timeouts of connections */
    OPTIONS_AREA_LOG = 1 << 1,         /* levels, layout, target */
    OPTIONS_AREA_ADVERTISE = 1 << 2,   /* INFO */
    OPTIONS_AREA_CONNECTIONS = 1 << 3, /* max_connections: close the excess */
    OPTIONS_AREA_ACCOUNTS = 1 << 4,   /* users, accounts, credentials: always, everybody is authorised anew */
    OPTIONS_AREA_TLS = 1 << 5,        /* certificates and settings, for new connections */
    OPTIONS_AREA_PID_FILE = 1 << 7,   /* write the new file; the old one stays */
    OPTIONS_AREA_PORTS_FILE = 1 << 8, /* remove the old file, write the new one */
    OPTIONS_AREA_ROUTES = 1 << 10,    /* servers to connect to */
    OPTIONS_AREA_LEAFS = 1 << 11,     /* hubs to connect to */
    OPTIONS_AREA_LABELS = 1 << 9,     /* tags, metadata and limits, which STATSZ announces */
};

struct options_change {
    enum options_area area;
    slice line; /* to log at INF; empty: none */
};

struct options_diff {
    const char *error; /* NULL: the reload may go on */
    struct options_change changes[OPTIONS_CHANGES_MAX];
    size_t count;
    unsigned areas; /* of all changes */
};

/* The state of the running server. A new port of -1 means the port on which it listens. */
struct options_bound {
    int port, websocket, mqtt;
    bool jetstream; /* JetStream has been started in this process */
    bool member;    /* JetStream has been started as a member of a cluster */
};

/* Texts lie in the arena. */
void options_compare(const struct options *before, const struct options *after, struct options_bound bound,
                     struct arena *arena, struct options_diff *out);

/* Would new connections get the same certificates, authorities and suites? */
bool options_same_context(const struct opt_tls *a, const struct opt_tls *b);

#endif
