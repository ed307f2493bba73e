#include "jetstream/directory/store_run.h"

#include "base/sync_exemption.h"
#include "jetstream/config/document.h"
#include "jetstream/directory/account_dirs.h"
#include "jetstream/directory/owner.h"
#include "jetstream/directory/run_marks.h"
#include "jetstream/directory/set_aside.h"
#include "store/journal_basis.h"
#include "store/journal_fit.h"
#include "store/storage_edit.h"

#include <stdarg.h>
#include <stdio.h>

#define LOGGED_MAX    10 /* The most findings that are logged. */
#define LEFTOVER_TEXT "is left over from a copy of the running server, and is set aside"
#define PUT_BACK_TEXT "is a copy of a directory that the journal deletes, and a start sets it aside"
#define UNFINISHED_TEXT                                                                                    \
    "mixes files of a running server and of its later clean stop, and lacks some of those. If the second " \
    "pass of a copy was interrupted, repeat it"

__attribute__((format(printf, 2, 3))) static void warn(const struct store_run *s, const char *fmt, ...)
{
    char line[1024];
    va_list args;
    va_start(args, fmt);
    vsnprintf(line, sizeof line, fmt, args);
    va_end(args);
    if (s->warn != NULL)
        s->warn(s->ctx, line);
}

static void report(struct store_run *s, const struct copy_finding *f)
{
    s->findings++;
    if (s->found != NULL)
        s->found(s->ctx, f);
    else if (s->findings <= LOGGED_MAX && f->path.len > 0)
        warn(s, "JetStream: \"%.*s\" %s", ROOT_TEXT(f->path), f->text);
    else if (s->findings <= LOGGED_MAX)
        warn(s, "JetStream: The store %s", f->text);
}

/* Reads ACCOUNT/streams/STREAM or ACCOUNT/streams/STREAM/obs/CONSUMER. Returns false for any other path. */
static bool parse_asset(slice path, struct asset_name *a)
{
    const bool is_consumer = slice_eq_str(path_name(storage_parent(path)), "obs");
    const slice stream = is_consumer ? storage_parent(storage_parent(path)) : path;
    *a = (struct asset_name){.account = storage_parent(storage_parent(stream)),
                             .stream = path_name(stream),
                             .consumer = is_consumer ? path_name(path) : SLICE_EMPTY};
    return slice_eq_str(path_name(storage_parent(stream)), "streams") && a->account.len > 0;
}

/* ---- leftovers ---- */

/* Returns true with its name if the path is ACCOUNT/streams/STREAM, and that stream can be read. */
static bool is_stream(const struct store_root *r, slice path, struct asset_name *a)
{
    char meta[DISK_PATH_MAX];
    return parse_asset(path, a) && a->consumer.len == 0 && account_dir_is_plain(a->account) &&
           a->stream.ptr[0] != '.' && root_path(r, meta, "%.*s/meta.inf", ROOT_TEXT(path)) &&
           root_has(r, meta);
}

/* Appends ".leftover" to a file that cannot be moved into the item, because the disk is full or the item is
 * on another file system. No server reads such a name. A directory cannot be hidden that way, and stays in
 * use as it would for the Go server. */
static enum store_rc rename_in_place(struct store_run *s, const char *path, enum store_rc why)
{
    char to[DISK_PATH_MAX];
    struct disk_stat st;
    int rc = disk_stat(s->root->disk, path, &st);
    if (rc < 0)
        return files_rc(rc);
    warn(s, "JetStream could not set \"%s\" aside (%s), and %s", path, store_rc_text(why),
         st.is_dir ? "keeps it in use" : "appends .leftover to its name");
    if (st.is_dir)
        return STORE_OK;
    return snprintf(to, sizeof to, "%s.leftover", path) < DISK_PATH_MAX ? root_move(s->root, path, to)
                                                                        : STORE_INVALID;
}

/* A stream becomes an item of its own, which `midge store restore` can bring back. */
static enum store_rc move_leftover(struct store_run *s, const char *path, const char *item,
                                   enum store_rc has_item)
{
    char from[DISK_PATH_MAX], to[DISK_PATH_MAX], id[SET_ASIDE_ID_MAX];
    struct asset_name stream;
    if (!root_path(s->root, from, "%s", path) || !files_path(to, item, path))
        return STORE_INVALID;
    enum store_rc rc = has_item;
    if (is_stream(s->root, slice_str(path), &stream))
        rc = set_aside(s->root, &stream, SET_ASIDE_LEFTOVER, s->now, id);
    else if (rc == STORE_OK)
        rc = root_move(s->root, from, to);
    return files_full(rc) || files_errno(rc) == -EXDEV ? rename_in_place(s, from, rc) : rc;
}

static enum store_rc move_leftovers(struct store_run *s, const struct leftovers *l)
{
    char id[SET_ASIDE_ID_MAX] = "", item[DISK_PATH_MAX] = "";
    const enum store_rc has_item = set_aside_files(s->root, SET_ASIDE_LEFTOVER, l->bytes, s->now, id, item);
    enum store_rc rc = files_full(has_item) ? STORE_OK : has_item;
    const char *path = (const char *)l->paths.ptr;
    for (size_t i = 0; rc == STORE_OK && i < l->count; i++, path += strlen(path) + 1) {
        if (s->found != NULL)
            report(s, &(struct copy_finding){COPY_LEFTOVER, slice_str(path), LEFTOVER_TEXT});
        rc = move_leftover(s, path, item, has_item);
    }
    if (rc == STORE_OK && s->found == NULL)
        warn(s,
             "JetStream's store was copied while its server ran, and again after its clean stop. The "
             "second copy is complete. %zu files and directories that only the first had, such as its "
             "journal, are set aside as %s. Discard them with `midge store discard` when you have checked "
             "the streams",
             l->count, id);
    return rc;
}

static bool has_segment(const struct store_root *r, enum store_rc *rc)
{
    SCOPED_FILES l = {0};
    bool has = false;
    *rc = files_list_dir(r->disk, r->dir, &l);
    for (size_t i = 0; *rc == STORE_OK && !has && i < l.count; i++)
        has = strncmp(l.names[i], JOURNAL_PREFIX "0", strlen(JOURNAL_PREFIX "0")) == 0;
    return has;
}

/* A `running` mark without a journal is taken as proof of a copied store. So the mark is removed here, before
 * this start removes the journal. */
enum store_rc store_run_prepare(struct store_run *s)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    struct run_marks marks;
    struct leftovers leftovers = {0};
    bool is_overlaid = false;
    enum store_rc rc = run_marks_read(s->root, &marks);
    if (rc == STORE_OK)
        rc = run_marks_find_leftovers(s->root, &marks, &is_overlaid, &leftovers);
    if (rc == STORE_OK && is_overlaid && leftovers.count > 0)
        rc = move_leftovers(s, &leftovers);
    if (rc == STORE_OK && !is_overlaid && run_marks_prove_two_copies(&marks))
        report(s, &(struct copy_finding){.kind = COPY_JOURNAL_AHEAD, .text = UNFINISHED_TEXT});
    s->last_generation = marks.running > marks.stopped ? marks.running : marks.stopped;
    s->synced_ns = marks.original_ns;
    s->inherited = marks.original_ns == 0 ? INHERITED_ALL
                   : marks.is_running     ? INHERITED_SINCE_JOURNAL
                                          : INHERITED_SINCE_STOP;
    s->origin = STORAGE_IN_PLACE;
    /* A copy of a running store misses the journal segments that are retired while it is made. */
    if (rc == STORE_OK && marks.is_running && !is_overlaid)
        s->origin = !has_segment(s->root, &rc) ? STORAGE_COPIED
                    : marks.has_moved          ? STORAGE_IN_DOUBT
                                               : STORAGE_IN_PLACE;
    if (rc == STORE_OK && s->origin == STORAGE_COPIED)
        report(s,
               &(struct copy_finding){
                   .kind = COPY_JOURNAL_BEHIND,
                   .text = "has no journal, although its server had not stopped. That is harmless if it was "
                           "copied while the server ran. After a power cut, acknowledged changes are lost"});
    else if (rc == STORE_OK && marks.is_running)
        rc = run_mark_not_running(s->root);
    buf_free(&leftovers.paths);
    buf_free(&marks.files);
    return rc;
}

/* ---- the journal ---- */

static int set_journal_aside(void *ctx, const struct misfits *m, uint64_t bytes, char dir[DISK_PATH_MAX])
{
    struct store_run *s = ctx;
    char id[SET_ASIDE_ID_MAX] = "";
    for (size_t i = 0; i < m->count; i++) {
        enum misfit_kind kind = m->items[i].kind;
        const bool lacks_writes = kind == MISFIT_EARLIER || kind == MISFIT_INCOMPLETE;
        report(s, &(struct copy_finding){lacks_writes ? COPY_JOURNAL_AHEAD : COPY_JOURNAL_BEHIND,
                                         m->items[i].dir, misfit_text(kind)});
    }
    if (s->is_dry)
        return 0;
    enum store_rc rc = set_aside_files(s->root, SET_ASIDE_JOURNAL, bytes, s->now, id, dir);
    if (rc == STORE_OK)
        warn(s,
             "JetStream's journal does not fit %zu of its streams, consumers and Raft groups, as happens "
             "when a running server's files are copied. Those can lack what was written during the copy. "
             "The journal is set aside as %s. To get everything, copy the store again while its server is "
             "stopped",
             m->count, id);
    return files_errno(rc);
}

static void warn_of_put_back(const struct store_run *s, const struct asset_name *a, const char *id)
{
    SCOPED_OUT command = MUST_OUT;
    owner_put_command(&command, s->root, "restore");
    owner_put_word(&command, slice_str(id));
    warn(s,
         "JetStream %s '%.*s > %.*s%s%.*s' is set aside, because it was deleted before the server ended, and "
         "its directory is a copy that was put back. To bring it back, stop the server and run: %.*s",
         a->consumer.len > 0 ? "consumer" : "stream", ROOT_TEXT(a->account), ROOT_TEXT(a->stream),
         a->consumer.len > 0 ? " > " : "", ROOT_TEXT(a->consumer), ROOT_TEXT(codec_out_slice(&command)));
}

/* Sets aside a directory that the journal deletes but that was copied back. It must not be served, because a
 * copy of the running server can contain it from before the delete. A Raft group's directory is left to the
 * replay. Returns an error, which ends the start, if the directory cannot be moved at all. */
static int set_aside_put_back_dir(void *ctx, slice path)
{
    struct store_run *s = ctx;
    char id[SET_ASIDE_ID_MAX], dir[DISK_PATH_MAX], kept[DISK_PATH_MAX];
    struct asset_name a;
    if (!parse_asset(path, &a) || !root_asset_path(s->root, &a, dir))
        return 0;
    if (s->is_dry) {
        report(s, &(struct copy_finding){COPY_LEFTOVER, path, PUT_BACK_TEXT});
        return 0;
    }
    enum store_rc rc = set_aside(s->root, &a, SET_ASIDE_PUT_BACK, s->now, id);
    if (rc == STORE_OK)
        warn_of_put_back(s, &a, id);
    else if (set_aside_in_place(s->root, dir, s->now, kept) == STORE_OK)
        warn(
            s,
            "JetStream could not set aside \"%s\" (%s), which was deleted and then put back, and has renamed "
            "it to \"%s\". To bring it back, stop the server and undo that",
            dir, store_rc_text(rc), kept);
    else
        return files_errno(rc);
    return 0;
}

void store_run_options(struct store_run *s, struct storage_options *o)
{
    o->disk = s->root->disk;
    o->dir = s->root->dir;
    o->dry_run = s->is_dry;
    o->witness = OWNER_FILE;
    o->holds = ROOT_STAGING "/" ROOT_HELD_EDITS;
    o->set_aside = set_journal_aside;
    o->keep_directory = set_aside_put_back_dir;
    o->set_aside_ctx = s;
    o->inherited = s->is_dry ? INHERITED_NONE : s->inherited;
    o->synced_ns = s->synced_ns;
    o->last_generation = s->last_generation;
    o->origin = s->origin;
}

/* ---- the marks ---- */

/* A full disk has its own warnings, and a store without an owner's record has no directory for the marks. */
static void warn_of_mark(const struct store_run *s, const char *what, enum store_rc rc)
{
    if (rc != STORE_OK && rc != STORE_NOT_FOUND && !files_full(rc))
        warn(s,
             "JetStream could not record %s in \"%s\", by which a start recognizes a copy of the store: %s",
             what, s->root->dir, store_rc_text(rc));
}

void store_run_begin(struct store_run *s, const struct storage *st)
{
    warn_of_mark(s, "its start", run_mark_running(s->root, storage_generation(st)));
}

int store_run_end(struct store_run *s, struct storage *st, bool lists)
{
    const uint64_t generation = storage_generation(st);
    enum store_rc marked = lists ? run_mark_not_running(s->root) : STORE_OK;
    int rc = storage_close(st);
    if (lists && rc == 0)
        warn_of_mark(s, "its clean stop",
                     marked == STORE_OK ? run_mark_stopped(s->root, generation, s->threads) : marked);
    return rc;
}
