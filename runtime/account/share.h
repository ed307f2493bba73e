/* share.h: the exports and imports between accounts.
 *
 * An account exports subjects: as a stream, whose messages others may receive, or as a service, to which
 * others may send requests. An importing account sees the export under a subject of its own. All exports and
 * imports are resolved once, from the configuration, into a `struct sharing`: one `struct share` for each
 * account, with pointers from import to export. It belongs to the table of accounts (accounts.h) and is
 * replaced as a whole with it.
 *
 * Immutable once published: any thread that is online in its epoch may read the share of an account
 * (account_share in account.h). Only stream imports live longer than their table, by reference count, because
 * subscriptions refer to them; a later table takes over those that did not change.
 *
 * Facts: docs/spec/accounts-auth.md, sections 17 and 22.4.
 *
 * Tests: test_share, test_imports, test_share_sim */
#ifndef ACCOUNT_SHARE_H
#define ACCOUNT_SHARE_H

#include "account/mapping.h"
#include "base/duration.h"
#include "base/epoch.h"
#include <midge/slice.h>

/* The subjects on which the server adds a header that names the publisher (delivery/stamp.h). */
struct stamped_subjects {
    const slice *subjects;
    size_t count;
    bool ignores_case; /* The subjects come from a JWT's tags, which JWT tools write in lower case. */
};

struct account;
struct subject_set;
struct account_config;
struct transform;

#define SHARE_THRESHOLD_NS (120 * NS_PER_SECOND) /* the default response threshold */

enum share_response {
    SHARE_SINGLETON, /* One response. */
    SHARE_STREAM,    /* Many responses, ended by an empty one. */
    SHARE_CHUNKED,
};

/* ---- from configuration; a new field also needs its line in share_inputs.c ---- */

struct export_config {
    bool service;
    slice subject;
    const slice *accounts; /* The accounts that may import it. NULL makes the export public. */
    size_t account_count;
    /* The position, from 1, of the subject token that must be the importer's name, or 0. */
    int64_t token_position;
    /* The following fields apply to service exports. */
    enum share_response response;
    int64_t threshold; /* ns; 0: SHARE_THRESHOLD_NS */
    bool latency;      /* Measure the service's latency, with the next two settings. */
    slice latency_subject;
    int latency_sampling; /* In percent. 0 lets the trace headers of each request decide. */
    bool allow_trace;
    bool activation; /* An import needs an activation JWT. */
};

struct import_config {
    bool service;
    slice account; /* the exporter */
    slice subject; /* The subject in the exporting account. */
    slice to;      /* The subject in the importing account. Empty means the same as `subject`. */
    slice prefix;  /* For a stream import, a prefix that is used instead of `to`. */
    bool share;    /* For a service import, share the requesting client's details with the exporter. */
    bool allow_trace;
    bool activated; /* the exporter has signed this import */
};

/* ---- the table ---- */

struct share_export {
    slice subject;
    /* The accounts that may import it. With none and no token position, the export is public. */
    const slice *approved;
    size_t approved_count;
    size_t token_position;
    enum share_response response;
    int64_t threshold;
    bool latency;
    slice latency_subject;
    int latency_sampling;
    bool allow_trace;
    bool activation;
    bool has_empty_list; /* `accounts` was an empty list, so the export is not public. */
    bool closed;         /* The export is invalid, so no account may import it. */
};

struct share;

/* Requests to `local` go to the exporter. */
struct service_import {
    const struct share *importer, *exporter;
    const struct share_export *export;
    slice local; /* pattern */
    /* The subject in the exporting account. It is a pattern if `same` is set or there is a transform. */
    slice subject;
    struct transform *transform; /* from local subjects to the exporter's, or NULL */
    bool same;                   /* A request keeps its subject. */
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
    struct subject_set *stamped;       /* the subjects whose messages get a stamp, or NULL */
    bool stamps_any_case;              /* `stamped` is in lower case, and is matched in any case. */
    slice trace_dest;                  /* of messages with W3C trace headers; empty: they are not traced */
    int trace_sampling;                /* percent */
    struct share_export *service_exports, *stream_exports;
    size_t service_export_count, stream_export_count;
    struct service_import *services;
    size_t service_count;
    uint64_t import_initials; /* Bit (b & 63) is set if a service import may match the first byte b. */
    struct share_stream *streams;
    size_t stream_count;
};

/* A quick filter that tests only the first byte of the subject, which must not be empty. It ignores the
 * imports that every account has from the system account. */
static inline bool share_may_match_service_import(const struct share *s, slice subject)
{
    return (s->import_initials >> (subject.ptr[0] & 63) & 1) != 0;
}

struct sharing {
    struct arena *arena;
    struct share *shares; /* One for each account, in the order of the configuration. */
    size_t count;
    bool released; /* private */
};

struct sharing_config {
    const struct account_config *accounts;
    size_t count;
    slice cluster; /* The server's cluster name, for mappings; may be empty. */
    slice system;  /* The name of the system account, or empty. */
    /* Let every account import the system account's services about itself (22.4). */
    bool services;
    bool jetstream_elsewhere; /* Let every account also import the JetStream API from the system account. */
    uint64_t seed;            /* random */
    bool lenient;             /* Skip invalid entries and build the rest, instead of failing. */
    /* Called for every error, with the Go server's text. Unless `lenient` is set, sharing_new then returns
     * NULL. */
    void (*fault)(void *ctx, const char *text);
    void *ctx;
};

struct sharing *sharing_new(const struct sharing_config *cfg);

/* [any] Drops the table's references to its stream imports, which subscriptions may still use. The caller
 * then retires the table. */
void sharing_release(struct sharing *s, struct epoch_reader *r);

/* Frees the table when no thread can see it any more. A table that was never published needs no
 * sharing_release. */
void sharing_free(struct sharing *s);

/* Returns whether account `importer` may import the subject. The export of exactly that subject decides, or
 * else the first that covers it. */
bool share_permits(const struct share *exporter, bool service, slice subject, slice importer, bool activated);

/* The export of a service that covers the subject, or NULL. */
const struct share_export *share_service(const struct share *exporter, slice subject);

/* Returns whether both imports map the same subjects in the same way. The caller must compare their
 * exporters. */
bool stream_import_equal(const struct stream_import *a, const struct stream_import *b);

/* Frees an import that was never visible to another thread. */
void stream_import_free(struct stream_import *im);

/* [any] Takes a reference to the import and returns it. */
struct stream_import *stream_import_ref(struct stream_import *im);
void stream_import_unref(struct stream_import *im, struct epoch_reader *r);

#endif
