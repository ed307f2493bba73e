#include "jetstream/node/hosted/hosted.h"
#include "jetstream/stream/history.h"
#include "jetstream/stream/msg_ids.h"

#include <errno.h>

#define IDS          "ids.db"
#define IDS_MAX      (UINT64_C(64) * STREAM_IDS_MAX)
#define SAVED_NS     (10 * NS_PER_SECOND) /* at the soonest, and a second later for each so many ids */
#define IDS_A_SEC    10000
#define WORTH_A_FILE (UINT64_C(1) << 20) /* bytes of messages that a start would otherwise read */
#define WRITE_STEP   ((size_t)128 << 10)

static bool path_of(const struct hosted_stream *h, char path[DISK_PATH_MAX])
{
    return h->dir != NULL && files_path(path, h->dir, IDS);
}

void hosted_ids_load(struct hosted_stream *h)
{
    char path[DISK_PATH_MAX];
    struct byte_buf bytes = {0};
    hosted_file_read(h, h->dir, IDS, IDS_MAX, &bytes);
    if (bytes.len > 0)
        stream_ids_read(h->engine, buf_view(&bytes));
    /* No later save would remove a file without IDs, and after a crash it could speak of other messages. */
    if (stream_ids_count(h->engine, &h->ids_newest) == 0 && bytes.len > 0 &&
        (!path_of(h, path) || disk_unlink(h->shard->node->options.env->disk, path) < 0))
        h->ids_newest = UINT64_MAX;
    buf_free(&bytes);
}

static struct disk *disk_of(const struct hosted_stream *h)
{
    return h->shard->node->options.env->disk;
}

/* Returns whether the stream has a file, and its IDs differ from those that were saved last. */
static bool needs_saving(const struct hosted_stream *h, uint64_t newest)
{
    return h->dir != NULL && stream_ready(h->engine) &&
           (newest != h->ids_newest || stream_losses(h->engine) != h->ids_losses);
}

/* Records the end of a save of the IDs up to sequence `newest`, and sets the time of the next one. */
static void note_saved(struct hosted_stream *h, enum store_rc rc, uint64_t newest)
{
    size_t count = stream_ids(h->engine)->count;
    bool failed = rc != STORE_OK && rc != STORE_NOT_FOUND;
    if (failed)
        log_wrn(h->shard->node->options.log, "JetStream could not write \"%s/" IDS "\": %s", h->dir,
                store_rc_text(rc));
    h->ids_newest = failed ? UINT64_MAX : newest; /* then the next save is needed in any case */
    stream_tier_ids_saved(h->engine, h->ids_newest);
    h->ids_losses = stream_losses(h->engine);
    h->ids_due = js_shard_now(h->shard) + SAVED_NS + (int64_t)(count / IDS_A_SEC) * NS_PER_SECOND;
}

/* The IDs after the visible sequence are not durable yet, and are not written. */
static uint64_t newest_saved(const struct hosted_stream *h, uint64_t newest)
{
    uint64_t visible = stream_visible(h->engine);
    return newest < visible ? newest : visible;
}

/* Where no id is left the file goes, so that it cannot speak of other messages under the same numbers. */
static void save(struct hosted_stream *h, bool even_without_news)
{
    char path[DISK_PATH_MAX];
    struct byte_buf bytes = {0};
    uint64_t newest;
    hosted_ids_cancel(h);
    size_t count = stream_ids_count(h->engine, &newest);
    if (!(even_without_news || needs_saving(h, newest)) || !path_of(h, path))
        return;
    if (count == 0 && even_without_news)
        msg_ids_write(stream_ids(h->engine), stream_visible(h->engine), &bytes);
    else
        stream_ids_write(h->engine, &bytes);
    enum store_rc rc = bytes.failed    ? STORE_NO_MEMORY
                       : bytes.len > 0 ? files_replace(disk_of(h), path, buf_view(&bytes))
                                       : files_rc(disk_unlink(disk_of(h), path));
    buf_free(&bytes);
    note_saved(h, rc, newest_saved(h, newest));
}

/* The file also records that the later messages have no IDs, which spares the next start reading them. */
void hosted_ids_save(struct hosted_stream *h)
{
    struct store_state st;
    store_state(stream_store(h->engine), &st);
    int64_t window = stream_config(h->engine)->duplicate_window;
    save(h, stream_ready(h->engine) && st.bytes >= WORTH_A_FILE && window > 0 &&
                st.last_ts > js_shard_wall(h->shard) - window);
}

/* ---- in steps ---- */

/* The save first encodes the IDs, then writes the temporary file, and then renames that. */
struct ids_save {
    struct msg_ids_writer writer;
    struct byte_buf bytes;
    uint64_t newest;
    struct disk_file *file; /* open after the encoding */
    size_t written;
    char temporary[DISK_PATH_MAX];
};

void hosted_ids_cancel(struct hosted_stream *h)
{
    struct ids_save *s = h->ids_save;
    if (s == NULL)
        return;
    if (s->file != NULL) {
        (void)disk_close(s->file);
        (void)disk_unlink(disk_of(h), s->temporary); /* If it stays, the next save overwrites it. */
    }
    buf_free(&s->bytes);
    free(s);
    h->ids_save = NULL;
}

/* Returns false if the IDs are to be saved in one piece: they are few or too many, or memory is short. */
static bool begin_steps(struct hosted_stream *h)
{
    uint64_t newest;
    size_t count = stream_ids_count(h->engine, &newest);
    if (count <= HOSTED_IDS_STEP || count > STREAM_IDS_MAX || !needs_saving(h, newest))
        return false;
    struct ids_save *s = calloc(1, sizeof *s);
    if (s == NULL || !files_path(s->temporary, h->dir, IDS ".tmp")) {
        free(s);
        return false;
    }
    s->newest = newest_saved(h, newest);
    msg_ids_write_begin(stream_ids(h->engine), stream_visible(h->engine), &s->writer, &s->bytes);
    h->ids_save = s;
    return true;
}

static enum store_rc encode_some(struct hosted_stream *h, struct ids_save *s)
{
    if (!msg_ids_write_some(stream_ids(h->engine), &s->writer, HOSTED_IDS_STEP, &s->bytes))
        return STORE_MORE;
    if (s->bytes.failed)
        return STORE_NO_MEMORY;
    struct disk_file *file;
    int rc = disk_open(disk_of(h), s->temporary, DISK_WRITE | DISK_CREATE | DISK_TRUNC, &file);
    if (rc < 0)
        return files_rc(rc);
    s->file = file;
    return STORE_MORE;
}

static enum store_rc write_some(struct hosted_stream *h, struct ids_save *s)
{
    char path[DISK_PATH_MAX];
    size_t left = s->bytes.len - s->written, len = left < WRITE_STEP ? left : WRITE_STEP;
    ssize_t n = disk_pwrite(s->file, s->bytes.ptr + s->written, len, s->written);
    s->written += len;
    if (n < 0 || len < left)
        return n < 0 ? files_rc((int)n) : STORE_MORE;
    int rc = disk_close(s->file);
    s->file = NULL;
    if (rc == 0)
        rc = path_of(h, path) ? disk_rename(disk_of(h), s->temporary, path) : -ENAMETOOLONG;
    if (rc < 0)
        (void)disk_unlink(disk_of(h), s->temporary);
    return files_rc(rc);
}

static void step(struct hosted_stream *h)
{
    struct ids_save *s = h->ids_save;
    enum store_rc rc = s->file == NULL ? encode_some(h, s) : write_some(h, s);
    if (rc == STORE_MORE) {
        hosted_stream_wake(h);
        return;
    }
    note_saved(h, rc, s->newest);
    hosted_ids_cancel(h);
}

void hosted_ids_turn(struct hosted_stream *h, int64_t now)
{
    uint64_t newest;
    bool lost = h->ids_losses != stream_losses(h->engine);
    if (h->ids_save != NULL && (lost || msg_ids_is_stale(stream_ids(h->engine), &h->ids_save->writer)))
        hosted_ids_cancel(h);
    if (h->ids_save == NULL) {
        if (h->replica != NULL &&
            (now < h->ids_due || stream_ids_count(h->engine, &newest) <= STREAM_HISTORY_IDS_MAX))
            return; /* its snapshot and log have them */
        if (lost || (now >= h->ids_due && !begin_steps(h)))
            save(h, false);
    }
    if (h->ids_save != NULL)
        step(h);
}
