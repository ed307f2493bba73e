#include "jetstream/node/hosted/hosted.h"
#include "jetstream/stream/history.h"
#include "jetstream/stream/msg_ids.h"
#include "store/index_seal.h"
#include "store/source_table.h"
#include "store/storage_edit.h"

#define FILE_MAX (UINT64_C(1) << 32)
/* The interval between checkpoints. It grows by a second for each MiB written. */
#define SAVE_INTERVAL          (120 * NS_PER_SECOND)
#define BYTES_PER_EXTRA_SECOND (1u << 20)

static const char *const file_names[CHECKPOINT_FILES] = {[CHECKPOINT_IDS] = "ids.db",
                                                         [CHECKPOINT_SCHEDULES] = "msgs/sched.db",
                                                         [CHECKPOINT_SOURCES] = SOURCE_TABLE_FILE};

static void warn(const struct hosted_stream *h, const char *verb, const char *path, enum store_rc rc)
{
    if (rc != STORE_OK && rc != STORE_NOT_FOUND)
        log_wrn(h->shard->node->options.log, "JetStream could not %s \"%s\": %s", verb, path,
                store_rc_text(rc));
}

enum store_rc hosted_file_read(const struct hosted_stream *h, const char *name, uint64_t max,
                               struct byte_buf *out)
{
    char path[DISK_PATH_MAX];
    const char *dir = h->dir != NULL ? h->dir : h->restored;
    if (dir == NULL || !files_path(path, dir, name))
        return STORE_OK;
    enum store_rc rc = files_read(h->shard->host.disk, path, max, out);
    warn(h, "read", path, rc);
    out->len = rc == STORE_OK ? out->len : 0;
    return store_error_is_transient(rc) ? rc : STORE_OK;
}

/* Removes a checkpoint file. The Go server's two files are written through the journal, so their removal is
 * journaled too; ids.db is not. */
static void remove_file(const struct hosted_stream *h, enum checkpoint_file file)
{
    char path[DISK_PATH_MAX];
    struct storage_edits edits = {0};
    if (h->dir == NULL || !files_path(path, h->dir, file_names[file]))
        return;
    warn(h, "remove", path, files_rc(disk_unlink(h->shard->host.disk, path)));
    if (file == CHECKPOINT_IDS)
        return;
    storage_edits_add(&edits, JOURNAL_REMOVE, path, NULL, 0, SLICE_EMPTY);
    warn(h, "remove", path, files_rc(storage_edit_later(h->shard->host.port, h->dir, &edits)));
}

/* Returns whether a checkpoint file covers sequences beyond the store's last. Such a file must be removed,
 * because other messages will get those sequences. */
static bool is_ahead(enum checkpoint_file file, slice bytes, uint64_t last)
{
    struct side_reader r;
    return file == CHECKPOINT_IDS ? msg_ids_file_through(bytes) > last
                                  : side_open(&r, bytes) == SIDE_GOOD && r.stamp > last + 1;
}

enum store_rc hosted_checkpoint_load(struct hosted_stream *h, struct store *store)
{
    struct byte_buf bytes[CHECKPOINT_FILES] = {0};
    slice files[CHECKPOINT_FILES];
    struct store_state st;
    enum store_rc rc = STORE_OK;
    for (size_t i = 0; rc == STORE_OK && i < CHECKPOINT_FILES; i++) {
        rc = hosted_file_read(h, file_names[i], FILE_MAX, &bytes[i]);
        if (!index_file_decrypt(&h->shard->node->options.keys, &bytes[i]))
            warn(h, "decrypt", file_names[i], STORE_WRONG_KEY);
        files[i] = buf_view(&bytes[i]);
    }
    if (rc == STORE_OK)
        rc = stream_history_open(h->engine, store, files, js_shard_now(h->shard));
    store_state(store, &st);
    for (enum checkpoint_file file = 0; file < CHECKPOINT_FILES; file++) {
        if (rc == STORE_OK && is_ahead(file, files[file], st.last))
            remove_file(h, file);
        buf_free(&bytes[file]);
    }
    if (rc != STORE_OK)
        (void)store_close(store, js_shard_wall(h->shard));
    h->checkpoint.due = js_shard_now(h->shard) + SAVE_INTERVAL;
    h->checkpoint.written = 0;
    return rc;
}

/* Writes one checkpoint file. Returns false if its content is not known now. ids.db has a checksum, so it
 * needs no fsync. */
static bool save(struct hosted_stream *h, enum checkpoint_file file)
{
    char path[DISK_PATH_MAX];
    SCOPED_BUF bytes = {0};
    if (!files_path(path, h->dir, file_names[file]) ||
        !stream_checkpoint_write(h->engine, file, js_shard_now(h->shard), &bytes))
        return false;
    index_file_encrypt(&h->shard->node->options.keys, &h->shard->host, &bytes);
    if (bytes.failed)
        warn(h, "write", path, STORE_NO_MEMORY);
    else if (bytes.len > 0 && file == CHECKPOINT_IDS)
        warn(h, "write", path, files_replace(h->shard->host.disk, path, buf_view(&bytes)));
    else if (bytes.len > 0)
        warn(h, "write", path, files_rc(storage_put_later(h->shard->host.port, path, buf_view(&bytes))));
    else if (file == CHECKPOINT_IDS)
        remove_file(h, file);
    h->checkpoint.due += (int64_t)(bytes.len / BYTES_PER_EXTRA_SECOND) * NS_PER_SECOND;
    return true;
}

void hosted_checkpoint_turn(struct hosted_stream *h, int64_t now)
{
    struct store_progress p;
    if (now < h->checkpoint.due || h->dir == NULL)
        return;
    store_progress(stream_store(h->engine), &p);
    h->checkpoint.due = now;
    if (p.written == h->checkpoint.written || !save(h, CHECKPOINT_SCHEDULES))
        return;
    if (save(h, CHECKPOINT_SOURCES))
        h->checkpoint.written = p.written;
    h->checkpoint.due += SAVE_INTERVAL;
}

void hosted_checkpoint_close(struct hosted_stream *h)
{
    stream_history_close(h->engine);
    for (int file = 0; h->dir != NULL && file < CHECKPOINT_FILES; file++)
        (void)save(h, (enum checkpoint_file)file);
}
