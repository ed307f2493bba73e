/* tree.h: a store directory as a server's configuration names it: which accounts and streams lie in it, and
 * each of them opened as a server would open it, without changing a byte.
 *
 * Everything goes through an overlay (overlay.h): recovery, replay of midge's journal and limits happen in
 * memory. One thread. */
#ifndef STORE_TOOL_TREE_H
#define STORE_TOOL_TREE_H

#include "jetstream/directory/store_run.h"
#include "server/commands/store/config.h"
#include "store/consumer/consumer_state.h"
#include "store/meta_file.h"

#define TREE_CACHE  (32u << 20)
#define TREE_CHANGE (512u << 20) /* bytes that recovery may change before a directory is given up */

struct tree_options {
    const char *dir;
    const char *account; /* NULL: all */
    const char *stream;
    slice key;
    slice prev_key;
    enum store_cipher cipher;
    bool has_cipher; /* otherwise both are tried */
    int64_t as_of;   /* what is too old at that time is gone; INT64_MIN: nothing is */
    /* Gets what shows that the store was copied while its server ran. If it is NULL, that is printed. */
    void (*found)(void *ctx, const struct copy_finding *);
    void *found_ctx;
};

struct tree_stream {
    char *account;
    char *name; /* of its folder */
    char *dir;
};

struct tree {
    const struct tree_options *opt;
    struct disk *disk; /* the overlay */
    struct storage *storage;
    struct store_host host;
    struct tree_stream *streams; /* by account, then name */
    size_t count;
    size_t cap;
    bool has_raft_logs;
};

/* Prepares the run, and opens its storage without threads. Returns 0 or -errno. */
int tree_open_storage(struct store_run *, struct storage **);

/* false: `why` says what is wrong with the directory. */
bool tree_open(struct tree *, const struct tree_options *, char why[256]);
void tree_free_contents(struct tree *);
/* Bytes and number of files in the msgs folders of a stream, and bytes of all streams. */
uint64_t tree_stream_bytes(struct tree *, const struct tree_stream *, uint64_t *files);
uint64_t tree_bytes(struct tree *);

/* A line of what the store said while it was opened and read: warnings and errors only. */
typedef void (*tree_log_fn)(void *ctx, const char *line);

struct opened {
    struct tree *tree;
    const struct tree_stream *where;
    struct meta_file meta;
    struct stream_config config;
    struct store_keys keys; /* lent */
    struct store *store;
    tree_log_fn log;
    void *log_ctx;
};

/* Only the metadata: meta, config and keys. */
bool tree_read_meta(struct tree *, const struct tree_stream *, struct opened *, char why[1200]);
/* And the store. false: `why` says why not. opened_close in any case. */
bool tree_open_stream(struct tree *, const struct tree_stream *, struct opened *, tree_log_fn, void *log_ctx,
                      char why[1200]);
void opened_close(struct opened *);
/* Returns why the stream's tier.db cannot be read, or NULL if it is intact or there has been none. */
const char *tree_tier_problem(struct tree *, const struct tree_stream *);

/* A consumer of a stream. */
struct tree_consumer {
    char *name;
    bool good;            /* `state` and `config` are what its files say */
    bool has_state;       /* there is an o.dat with something in it; else it starts by its deliver policy */
    const char *bad_file; /* what is wrong with an o.dat for which o.log stands in; or NULL */
    char why[1200];
    struct consumer_state state;
    struct byte_buf config; /* its meta.inf document */
};
/* By name. false: out of memory, or the folder cannot be read. Free in any case. */
bool tree_consumers(struct opened *, struct tree_consumer **out, size_t *count);
void tree_free_consumers(struct tree_consumer *, size_t count);

/* A random_fn that reads the kernel's generator. */
void tree_random(void *ctx, void *buf, size_t len);

/* Parses a time in UTC such as "2026-11-23T06:52:11.876521513Z". Returns false if the text is no such time.
 */
bool time_read(const char *text, int64_t *ns);
/* Prints a warning of the storage to standard error. */
void tree_warn(void *ctx, const char *line);

#endif
