#include "jetstream/node/hosted/hosted_ids.h"

#include "jetstream/node/node_state.h"
#include "jetstream/node/shard.h"
#include "jetstream/stream/history.h"
#include "store/files.h"

#define IDS       "ids.db"
#define IDS_MAX   (UINT64_C(64) * STREAM_IDS_MAX)
#define SAVED_NS  INT64_C(10000000000) /* at the soonest, and a second later for each so many ids */
#define IDS_A_SEC 10000

static bool path_of(const struct hosted_stream *h, char path[DISK_PATH_MAX])
{
    return h->dir != NULL && files_path(path, h->dir, IDS);
}

void hosted_ids_load(struct hosted_stream *h)
{
    char path[DISK_PATH_MAX];
    struct byte_buf bytes = {0};
    if (path_of(h, path) && files_read(h->shard->node->options.env->disk, path, IDS_MAX, &bytes) == STORE_OK)
        stream_ids_read(h->engine, buf_view(&bytes));
    stream_ids_count(h->engine, &h->ids_newest);
    buf_free(&bytes);
}

/* Where no id is left the file goes, so that it cannot speak of other messages under the same numbers. */
void hosted_ids_save(struct hosted_stream *h)
{
    char path[DISK_PATH_MAX];
    struct disk *disk = h->shard->node->options.env->disk;
    struct byte_buf bytes = {0};
    uint64_t newest;
    size_t count = stream_ids_count(h->engine, &newest);
    uint64_t losses = stream_losses(h->engine);
    if (!path_of(h, path) || !stream_ready(h->engine) || (newest == h->ids_newest && losses == h->ids_losses))
        return;
    stream_ids_write(h->engine, &bytes);
    enum store_rc rc = bytes.failed    ? STORE_NO_MEMORY
                       : bytes.len > 0 ? files_replace(disk, path, buf_view(&bytes))
                                       : files_rc(disk_unlink(disk, path));
    if (rc != STORE_OK && rc != STORE_NOT_FOUND)
        log_wrn(h->shard->node->options.log, "JetStream could not write \"%s\": %s", path, store_rc_text(rc));
    buf_free(&bytes);
    uint64_t visible = stream_visible(h->engine);
    h->ids_newest = newest < visible ? newest : visible; /* the rest is not safe yet, and was not written */
    h->ids_losses = losses;
    h->ids_due = js_shard_now(h->shard) + SAVED_NS + (int64_t)(count / IDS_A_SEC) * INT64_C(1000000000);
}

void hosted_ids_turn(struct hosted_stream *h, int64_t now)
{
    uint64_t newest;
    if (h->replica != NULL &&
        (now < h->ids_due || stream_ids_count(h->engine, &newest) <= STREAM_HISTORY_IDS_MAX))
        return; /* its snapshot and log have them */
    if (now >= h->ids_due || h->ids_losses != stream_losses(h->engine))
        hosted_ids_save(h);
}
