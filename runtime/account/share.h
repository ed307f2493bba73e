/* share.h: what accounts give to each other.
 *
 * An account exports subjects: as a stream, whose messages others may receive, or as a service, whom others
 * may ask. Who imports one of them sees it under a subject of its own. All of it is worked out once, from the
 * configuration, into a `struct sharing`: one `struct share` for each account, with pointers from import to
 * export. It belongs to the table of accounts (accounts.h) and is replaced as a whole with it.
 *
 * Immutable once published: any thread that is online in its epoch may read the share of an account
 * (account_share in account.h). Only stream imports live longer than their table, by reference count, for
 * subscriptions follow them; a later table takes over those that did not change.
 *
 * Facts: docs/spec/accounts-auth.md, sections 17 and 22.4. */
#ifndef ACCOUNT_SHARE_H
#define ACCOUNT_SHARE_H

#include "account/mapping.h"
#include "base/duration.h"
#include "base/epoch.h"
#include <midge/slice.h>

struct account;
struct account_config;
struct transform;

#define SHARE_THRESHOLD_NS (120 * NS_PER_SECOND) /* default time for an answer */

enum share_response {
    SHARE_SINGLETON, /* one answer */
    SHARE_STREAM,    /* many, until an empty one */
    SHARE_CHUNKED,
};

/* ---- from configuration; a new field also needs its line in share_inputs.c ---- */

struct export_config {
    bool service;
    slice subject;
    const slice *accounts; /* who may import it; none: everybody */
    size_t account_count;
    int64_t token_position; /* from 1: the token there must be the importer's name; 0: none */
    /* services */
    enum share_response response;
    int64_t threshold; /* ns; 0: SHARE_THRESHOLD_NS */
    bool latency;      /* measure: */
    slice latency_subject;
    int latency_sampling; /* percent; 0: as trace headers say */
    bool allow_trace;
    bool activation; /* only for imports that are activated */
};

struct import_config {
    bool service;
    slice account; /* the exporter */
    slice subject; /* there */
    slice to;      /* here; empty: the same */
    slice prefix;  /* streams: instead of `to` */
    bool share;    /* services: tell who asks */
    bool allow_trace;
    bool activated; /* the exporter has signed this import */
};

/* ---- the table ---- */

struct share_export {
    slice subject;
    const slice *approved; /* empty and no token position: public */
    size_t approved_count;
    size_t token_position;
    enum share_response response;
    int64_t threshold;
    bool latency;
    slice latency_subject;
    int latency_sampling;
    bool allow_trace;
    bool activation;
    bool closed; /* it makes no sense: nobody may import it */
};

struct share;

/* Requests to `local` go to the exporter. */
struct service_import {
    const struct share *importer, *exporter;
    const struct share_export *export;
    slice local;                 /* pattern */
    slice subject;               /* the exporter's; a pattern when it is `same` or the transform makes it */
    struct transform *transform; /* from local subjects to the exporter's, or NULL */
    bool same;                   /* the subject goes on as it is */
    bool share;
};

/* Messages of the exporter's `subject` are seen as `local`. */
struct stream_import {
    struct epoch_node dead;   /* private */
    _Atomic int64_t refs;     /* private */
    struct account *exporter; /* counted; NULL in a table that is not published */
    slice subject, local;     /* patterns */
    struct transform *transform;
    bool same;
    bool allow_trace;
    uint8_t bytes[]; /* private */
};

struct share_stream {
    struct stream_import *import;
    const struct share *exporter;
};

struct share {
    uint64_t generation; /* of the table of accounts */
    struct account *account;
    slice name;
    struct account_mappings *mappings; /* NULL: none */
    slice trace_dest;                  /* of messages with W3C trace headers; empty: they are not traced */
    int trace_sampling;                /* percent */
    struct share_export *service_exports, *stream_exports;
    size_t service_export_count, stream_export_count;
    struct service_import *services;
    size_t service_count;
    struct share_stream *streams;
    size_t stream_count;
};

struct sharing {
    struct arena *arena;
    struct share *shares; /* in the order of the accounts */
    size_t count;
    bool released; /* private */
};

struct sharing_config {
    const struct account_config *accounts;
    size_t count;
    slice cluster;            /* of the server, for mappings; may be empty */
    slice system;             /* one of the accounts; empty: none */
    bool services;            /* let all accounts ask the system account about themselves (22.4) */
    bool jetstream_elsewhere; /* ... and for JetStream */
    uint64_t seed;            /* random */
    bool lenient;             /* what is wrong is left out, and the rest is made */
    /* Told of every fault, in the Go server's words; unless lenient NULL is returned then. */
    void (*fault)(void *ctx, const char *text);
    void *ctx;
};

struct sharing *sharing_new(const struct sharing_config *cfg);

/* [any] Give back the stream imports, which others may follow still. Then retire the table. */
void sharing_release(struct sharing *s, struct epoch_reader *r);

/* When nobody can see it any more; one that was never published need not have been released. */
void sharing_free(struct sharing *s);

/* May that account import the subject? The exact export decides, or else the first that covers it. */
bool share_permits(const struct share *exporter, bool service, slice subject, slice importer, bool activated);

/* The export of a service that covers the subject, or NULL. */
const struct share_export *share_service(const struct share *exporter, slice subject);

/* Do both make the same of the same subjects? (Whose they are is the caller's to compare.) */
bool stream_import_equal(const struct stream_import *a, const struct stream_import *b);

/* Of one that nobody but the caller has ever seen. */
void stream_import_free(struct stream_import *im);

/* [any] One more who follows the import. */
struct stream_import *stream_import_ref(struct stream_import *im);
void stream_import_unref(struct stream_import *im, struct epoch_reader *r);

#endif
