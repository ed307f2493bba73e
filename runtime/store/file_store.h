/* file_store.h: the message store in the Go server's file format.
 *
 * The contract is store.h, the format docs/internals/storage.md. A store lives in one directory
 * (<store_dir>/jetstream/ACCOUNT/ streams/STREAM): meta.inf, meta.sum, meta.key and msgs/. It opens from
 * index.db when that fits the blocks and from the blocks alone otherwise; damaged records are isolated,
 * reported and kept aside, what is sound stays.
 *
 * Memory: subjects, block descriptions and sets of deleted sequences stay in memory; contents of blocks live
 * in the store_cache that all stores of a shard share, within its budget. */
#ifndef STORE_FILE_STORE_H
#define STORE_FILE_STORE_H

#include "store/storage.h"
#include "store/store.h"

#include <stdatomic.h>

#define STORE_BLOCK_MAX   (8u << 20)
#define STORE_BLOCK_SMALL 32000u

struct env_loop;
struct memory_budget;
struct store_cache;

/* What the file stores of one shard share. Outlives them. */
struct store_host {
    struct disk *disk;
    struct storage_port *port;
    struct store_cache *cache;
    void (*random)(void *ctx, void *buf, size_t len); /* bytes fit for keys */
    void *random_ctx;
    const atomic_bool *over; /* set: nobody needs what is being opened any more, STORE_CLOSED; or NULL */
};

/* A cache that keeps at most about `budget` bytes of block contents (one block more while it is being read).
 */
struct store_cache *store_cache_new(size_t budget);

/* A budget that the caches of several threads share. It outlives them. */
struct store_cache_pool {
    size_t budget;
    atomic_size_t used;
    struct memory_budget
        *memory; /* under its pressure each cache keeps a quarter of its own budget; or NULL */
};
/* Lets an empty cache grow beyond its own budget into the part of the pool that the other caches do not use.
 * It shrinks again, at the latest in store_cache_rest, when they need their share. */
void store_cache_join(struct store_cache *, struct store_cache_pool *);
void store_cache_free(struct store_cache *);
size_t store_cache_memory(const struct store_cache *);
/* Once a second: contents that nobody has read for some seconds are forgotten. */
void store_cache_rest(struct store_cache *);

enum store_cipher { STORE_CIPHER_CHACHA, STORE_CIPHER_AES };

/* Encryption at rest: an empty key means none. Copied. */
struct store_keys {
    slice key;
    slice prev_key;
    enum store_cipher cipher;
    slice info; /* account name, or group name of a raft log */
};

struct file_store_options {
    const struct store_host *host;
    const char *dir;
    slice name; /* stream (or raft group) name: part of every checksum key */
    slice meta; /* meta.inf document, written when there is none yet */
    struct store_limits limits;
    struct store_hooks hooks;
    struct store_keys keys;
    uint64_t block_size;  /* see file_store_block_size */
    uint64_t summary_min; /* bytes of the smallest block that gets a summary; 0: 64 KiB */
    uint64_t first_seq;   /* first sequence of a new store */
    enum store_sync sync;
    int64_t sync_interval_ns; /* 0: two minutes */
    bool compress;            /* S2 for blocks that are no longer the last */
    bool track_subjects;      /* false for raft logs and batch staging */
    bool allow_schedules;
    bool has_peers; /* a replica: bytes of a block that fail with EIO count as damage, for repair.h */
    /* A mirror or sourcing stream. A start truncates it at a hole that a power cut may have left. */
    bool is_copy;
    int64_t now;
    struct env_loop *loop; /* of the owner thread: its pool reads from the disk, and calls return STORE_AGAIN
                              meanwhile (store.h); NULL: they wait for the disk */
};

enum store_rc file_store_open(const struct file_store_options *, struct store **out);
/* Will that take long: has the store in this folder much to look through? Then another thread may open it,
 * with a host of its own. */
bool file_store_takes_long(struct disk *, const char *dir);
/* The store becomes this thread's, which has another host on the same storage. Nobody has asked anything of
 * it yet. The old host may go then. */
void file_store_move(struct store *, const struct store_host *, const struct store_hooks *,
                     struct env_loop *);

/* As store_destroy, but a file store only hands its removal to the storage. That is durable after
 * storage_await_edits, if storage_removal_error is 0 (storage_edit.h). */
enum store_rc store_destroy_later(struct store *);

/* Hands a new meta.inf to the storage, and does not wait. It is for a store whose configuration is durable in
 * a Raft log. A failure of the write is only logged. Does nothing for a memory store or an empty document. */
enum store_rc store_write_meta_later(struct store *, slice meta);

/* What decides the size of blocks. */
struct file_store_sizing {
    int64_t max_bytes;
    int64_t max_msgs;
    int64_t max_per_subject;
    int64_t max_payload;    /* max_msg_size, else the account's limit, else 1 MiB */
    size_t longest_literal; /* longest subject without wildcard, 0 when there is none */
    bool encrypted;
    bool limits_retention;
};
uint64_t file_store_block_size(const struct file_store_sizing *);

/* Returns the invariant of docs/internals/file-store.md that the store violates, or NULL. It visits every
 * block, and reads no file. A memory store, and one that is closed or has failed, violates none. */
const char *file_store_violation(struct store *);

#endif
