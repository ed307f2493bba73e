#include "jetstream/directory/set_aside.h"

#include "base/duration.h"
#include "base/sync_exemption.h"
#include "jetstream/config/document.h"
#include "jetstream/config/fields.h"
#include "tier/service.h"
#include "store/meta_file.h"
#include "store/storage_edit.h"

#include <stdio.h>
#include <time.h>

#define ITEMS      "set-aside"
#define NOTE       "note.json"
#define NOTE_MAX   ((uint64_t)64 << 10)
#define DEPTH_MAX  8
#define ID_TRIES   1000
#define MOVE_TRIES 4

#define I struct set_aside_item
static const struct codec_json_field rows[] = {
    FIELD(I, id, CODEC_JSON_T_STRING, KEEP),          FIELD(I, account, CODEC_JSON_T_STRING, KEEP),
    FIELD(I, stream, CODEC_JSON_T_STRING, OMIT),      FIELD(I, consumer, CODEC_JSON_T_STRING, OMIT),
    FIELD(I, reason, CODEC_JSON_T_STRING, KEEP),      FIELD_TIME_FIXED(I, time, "time"),
    FIELD(I, created, CODEC_JSON_T_INT, OMIT),        FIELD(I, bytes, CODEC_JSON_T_UINT, KEEP),
    FIELD(I, last_seq, CODEC_JSON_T_UINT, OMIT),      FIELD(I, last_ts, CODEC_JSON_T_INT, OMIT),
    FIELD(I, messages_only, CODEC_JSON_T_BOOL, OMIT),
};
#undef I
static const struct codec_json_table table = CODEC_JSON_TABLE("midge.setAside", struct set_aside_item, rows);

bool set_aside_path(const struct store_root *r, const struct set_aside_item *i, char out[DISK_PATH_MAX])
{
    return root_path(r, out, "%.*s/" ITEMS "/%.*s", ROOT_TEXT(i->account), ROOT_TEXT(i->id));
}

bool set_aside_root(const struct store_root *r, const struct set_aside_item *i, char dir[DISK_PATH_MAX],
                    struct store_root *out)
{
    char item[DISK_PATH_MAX];
    *out = *r;
    out->dir = dir;
    return set_aside_path(r, i, item) && files_path(dir, item, "jetstream");
}

void set_aside_condemn_tier(const struct store_root *r, const struct set_aside_item *i,
                            struct tier_service *tier)
{
    char dir[DISK_PATH_MAX], path[DISK_PATH_MAX];
    struct store_root own;
    if (set_aside_root(r, i, dir, &own) &&
        root_asset_path(&own, &(struct asset_name){i->account, i->stream, i->consumer}, path))
        tier_service_schedule_deletion(tier, NULL, path, false);
}

/* Returns the size of the files that can be found below the directory. */
static uint64_t tree_bytes(struct disk *d, const char *dir, unsigned depth)
{
    SCOPED_FILES list = {0};
    uint64_t bytes = 0;
    bool listed = depth < DEPTH_MAX && files_list_dir(d, dir, &list) == STORE_OK;
    for (size_t i = 0; listed && i < list.count; i++) {
        char path[DISK_PATH_MAX];
        struct disk_stat st;
        if (!files_path(path, dir, list.names[i]))
            continue;
        if (list.is_dir[i])
            bytes += tree_bytes(d, path, depth + 1);
        else if (disk_stat(d, path, &st) == 0)
            bytes += st.size;
    }
    return bytes;
}

/* ---- setting aside ---- */

static bool content_path(const struct store_root *r, const struct asset_name *a, char out[DISK_PATH_MAX])
{
    return a->stream.len > 0 ? root_asset_path(r, a, out)
                             : root_path(r, out, "%.*s/_js_", ROOT_TEXT(a->account));
}

/* Gives the item an ID that no other has: the time, and a hash of the directory that it comes from. */
static bool choose_id(const struct store_root *r, struct set_aside_item *item, const char *from, int64_t now,
                      char id[SET_ASIDE_ID_MAX], char path[DISK_PATH_MAX])
{
    char hash[8];
    hash_name8(slice_str(from), hash);
    for (int i = 0; i < ID_TRIES; i++) {
        struct tm tm;
        time_t seconds = (time_t)(now / NS_PER_SECOND + i);
        size_t len =
            gmtime_r(&seconds, &tm) == NULL ? 0 : strftime(id, SET_ASIDE_ID_MAX - 9, "%Y%m%d-%H%M%S-", &tm);
        snprintf(id + len, 9, "%.8s", hash);
        item->id = slice_str(id);
        if (!set_aside_path(r, item, path))
            return false;
        if (root_lacks(r, path))
            return true;
    }
    return false;
}

static enum store_rc write_note(const struct store_root *r, const struct set_aside_item *item,
                                const char *dir)
{
    char path[DISK_PATH_MAX];
    SCOPED_OUT out = MUST_OUT;
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_write(&w, &table, item);
    codec_out_byte(&out, '\n');
    enum store_rc rc = files_path(path, dir, NOTE) ? files_make_dirs(r->disk, dir, true) : STORE_INVALID;
    if (rc == STORE_OK)
        rc = files_write(r->disk, path, codec_out_slice(&out), dir);
    return rc;
}

static enum store_rc copy_file(const struct store_root *r, const char *from, const char *to)
{
    SCOPED_BUF bytes = {0};
    enum store_rc rc = files_read(r->disk, from, META_FILE_MAX, &bytes);
    if (rc == STORE_OK)
        rc = files_write_plain(r->disk, to, buf_view(&bytes));
    return rc;
}

/* The entries of a stream's directory, in the order in which move_messages takes them. */
enum entry_class { ENTRY_METADATA, ENTRY_BLOCKS, ENTRY_DERIVED, ENTRY_CONSUMERS };

static enum entry_class class_of(const char *name)
{
    return slice_starts(slice_str(name), SLICE_LIT("meta.")) ? ENTRY_METADATA
           : strcmp(name, "msgs") == 0                       ? ENTRY_BLOCKS
           : strcmp(name, "obs") == 0                        ? ENTRY_CONSUMERS
                                                             : ENTRY_DERIVED;
}

static enum store_rc move_messages(const struct store_root *r, const char *from_dir, const char *to_dir)
{
    char from[DISK_PATH_MAX], to[DISK_PATH_MAX];
    SCOPED_FILES l = {0};
    storage_await_edits(r->storage, from_dir);
    enum store_rc rc = files_list_dir(r->disk, from_dir, &l);
    if (rc == STORE_OK)
        rc = files_make_dirs(r->disk, to_dir, true);
    for (enum entry_class c = ENTRY_METADATA; c < ENTRY_CONSUMERS; c++) {
        for (size_t i = 0; rc == STORE_OK && i < l.count; i++) {
            if (!files_path(from, from_dir, l.names[i]) || !files_path(to, to_dir, l.names[i]))
                rc = STORE_INVALID;
            else if (class_of(l.names[i]) == c)
                rc = (c == ENTRY_METADATA ? copy_file : root_move)(r, from, to);
        }
    }
    return rc;
}

/* Creates an item and moves the asset into it. If `held`, the stream's state, is not NULL, only the messages
 * are moved. */
static enum store_rc make_item(const struct store_root *r, const struct asset_name *a, const char *reason,
                               const struct store_state *held, int64_t now, char id[SET_ASIDE_ID_MAX])
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    char from[DISK_PATH_MAX], to[DISK_PATH_MAX], dir[DISK_PATH_MAX], inner_dir[DISK_PATH_MAX];
    struct store_root inner;
    struct stream_config config;
    struct set_aside_item item = {.account = a->account,
                                  .stream = a->stream,
                                  .consumer = a->consumer,
                                  .reason = slice_str(reason),
                                  .time = js_time_at(now),
                                  .messages_only = held != NULL};
    if (held != NULL && held->msgs > 0) {
        item.last_seq = held->last;
        item.last_ts = held->last_ts;
    }
    bool is_stream = a->stream.len > 0 && a->consumer.len == 0;
    if (!content_path(r, a, from) || root_lacks(r, from))
        return STORE_NOT_FOUND;
    if (!choose_id(r, &item, from, now, id, dir) || !set_aside_root(r, &item, inner_dir, &inner) ||
        !content_path(&inner, a, to))
        return STORE_INVALID;
    enum store_rc rc = is_stream            ? root_replay_stream(r, a)
                       : a->stream.len == 0 ? root_replay_groups(r, a->account)
                                            : STORE_OK;
    if (rc != STORE_OK)
        return rc;
    if (is_stream && root_read_stream(r, a, &item.created, &config) == META_GOOD)
        stream_config_free(&config);
    item.bytes = tree_bytes(r->disk, from, 0);
    rc = write_note(r, &item, dir);
    if (rc == STORE_OK)
        rc = (held != NULL ? move_messages : root_move)(r, from, to);
    /* If this removal fails, the remains are listed as an item without content. */
    if (rc != STORE_OK &&
        (held != NULL ? files_path(to, from, "msgs") && root_has(r, to) : root_has(r, from)))
        (void)files_remove_tree(r->disk, dir);
    return rc;
}

enum store_rc set_aside(const struct store_root *r, const struct asset_name *a, const char *reason,
                        int64_t now, char id[SET_ASIDE_ID_MAX])
{
    char from[DISK_PATH_MAX];
    /* A discard on another thread can remove the new item's directory, or its parent, before the content has
     * arrived. STORE_NOT_FOUND would tell the caller that the name is free. */
    for (int i = 0; i < MOVE_TRIES; i++) {
        enum store_rc rc = make_item(r, a, reason, NULL, now, id);
        if (rc != STORE_NOT_FOUND || !content_path(r, a, from) || root_lacks(r, from))
            return rc;
    }
    return STORE_IO;
}

enum store_rc set_aside_messages(const struct store_root *r, const struct asset_name *a, const char *reason,
                                 const struct store_state *held, int64_t now, char id[SET_ASIDE_ID_MAX])
{
    return make_item(r, a, reason, held, now, id);
}

enum store_rc set_aside_in_place(const struct store_root *r, const char *path, int64_t now,
                                 char kept[DISK_PATH_MAX])
{
    return snprintf(kept, DISK_PATH_MAX, "%s" SET_ASIDE_KEPT "%lld", path, (long long)now) < DISK_PATH_MAX
               ? root_move(r, path, kept)
               : STORE_INVALID;
}

static bool note_first_account(void *ctx, slice account, slice)
{
    char *first = ctx;
    if (first[0] == 0 || slice_cmp(account, slice_str(first)) < 0)
        snprintf(first, JS_NAME_MAX + 1, "%.*s", ROOT_TEXT(account));
    return true;
}

/* The Go server's health check accepts only accounts in the root, and each server has the global one. */
enum store_rc set_aside_files(const struct store_root *r, const char *reason, uint64_t bytes, int64_t now,
                              char id[SET_ASIDE_ID_MAX], char dir[DISK_PATH_MAX])
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    char account[JS_NAME_MAX + 1] = "", path[DISK_PATH_MAX];
    struct store_root inner;
    enum store_rc rc = root_each(r, "streams", note_first_account, account);
    struct set_aside_item item = {.account = slice_str(account[0] != 0 ? account : "$G"),
                                  .reason = slice_str(reason),
                                  .time = js_time_at(now),
                                  .bytes = bytes};
    if (rc == STORE_OK &&
        (!choose_id(r, &item, reason, now, id, path) || !set_aside_root(r, &item, dir, &inner)))
        rc = STORE_INVALID;
    if (rc == STORE_OK)
        rc = write_note(r, &item, path);
    return rc == STORE_OK ? files_make_dir(r->disk, dir) : rc;
}

bool set_aside_is_replaced(const struct set_aside_item *item, struct whole_copy copy)
{
    return item->messages_only && copy.next_seq > item->last_seq &&
           (item->last_seq == 0 || (copy.first_ts != 0 && copy.first_ts <= item->last_ts));
}

/* ---- the items ---- */

struct listing {
    const struct store_root *root;
    struct set_aside_list *list;
    bool failed;
};

static bool make_room(struct set_aside_list *l)
{
    size_t cap = l->count < l->cap ? l->cap : 2 * l->cap + 4;
    struct set_aside_item *items = cap == l->cap ? l->items : reallocarray(l->items, cap, sizeof *items);
    if (items == NULL)
        return false;
    l->items = items;
    l->cap = cap;
    return true;
}

/* Adds one item to the list. The directory's name identifies the item, so it is listed even if its note is
 * missing or damaged. */
static bool list_item(void *ctx, slice account, slice id)
{
    struct listing *l = ctx;
    const struct store_root *r = l->root;
    char dir[DISK_PATH_MAX], path[DISK_PATH_MAX];
    struct set_aside_item note = {.id = id, .account = account};
    SCOPED_BUF file = {0};
    struct js_failure why = {0};
    if (!set_aside_path(r, &note, dir) || !files_path(path, dir, NOTE))
        return true;
    if (files_read(r->disk, path, NOTE_MAX, &file) != STORE_OK ||
        !js_document_read(&table, &note, buf_view(&file), false, &why))
        note.bytes = tree_bytes(r->disk, dir, 0);
    note.id = id;
    note.account = account;
    l->failed = !make_room(l->list) || !js_document_copy(&table, &l->list->items[l->list->count], &note);
    l->list->count += !l->failed;
    js_document_free(&table, &note);
    return !l->failed;
}

static int by_id(const void *a, const void *b)
{
    return slice_cmp(((const struct set_aside_item *)a)->id, ((const struct set_aside_item *)b)->id);
}

enum store_rc set_aside_list(const struct store_root *r, struct set_aside_list *list)
{
    struct listing l = {.root = r, .list = list};
    *list = (struct set_aside_list){0};
    enum store_rc rc = root_each_or_fail(r, ITEMS, list_item, &l);
    if (list->count > 1)
        qsort(list->items, list->count, sizeof *list->items, by_id);
    return l.failed ? STORE_NO_MEMORY : rc;
}

void set_aside_list_free(struct set_aside_list *list)
{
    for (size_t i = 0; i < list->count; i++)
        js_document_free(&table, &list->items[i]);
    free(list->items);
    *list = (struct set_aside_list){0};
}

/* The content is renamed before it is deleted, so that a half-deleted item can never be restored. */
enum store_rc set_aside_discard(const struct store_root *r, const struct set_aside_item *i)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    char dir[DISK_PATH_MAX], content[DISK_PATH_MAX], doomed[DISK_PATH_MAX];
    if (!set_aside_path(r, i, dir) || !files_path(content, dir, "jetstream") ||
        !files_path(doomed, dir, "discarded"))
        return STORE_INVALID;
    enum store_rc rc = root_lacks(r, content) ? STORE_OK : root_move(r, content, doomed);
    if (rc == STORE_OK)
        rc = files_remove_tree(r->disk, doomed);
    if (rc == STORE_OK)
        rc = files_remove_tree(r->disk, dir);
    if (rc != STORE_OK || !root_path(r, dir, "%.*s/" ITEMS, ROOT_TEXT(i->account)))
        return rc;
    rc = files_rc(disk_sync_dir(r->disk, dir));
    (void)disk_rmdir(r->disk, dir); /* The directory stays while it has other items. */
    return rc;
}
