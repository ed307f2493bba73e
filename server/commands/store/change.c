/* The `midge store` commands that show or change a store's owner, and that list, restore or discard the data
 * that is set aside. */
#include "server/commands/store/tool.h"

#include "base/array.h"
#include "jetstream/assignments/apply_logs.h"
#include "base/terminal_text.h"
#include "base/time_text.h"
#include "store/dir_lock.h"
#include "store/storage.h"

#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

struct session {
    char dir[DISK_PATH_MAX];
    struct store_root root;
    struct store_run run;
    struct dir_lock lock;
    struct store_change change;
    struct set_aside_list items;
};

static bool fail(struct session *s, const char *text)
{
    snprintf(s->change.err, sizeof s->change.err, "%s", text);
    return false;
}

static bool succeeded(struct session *s, int rc)
{
    return rc == 0 ||
           fail(s, rc == -EWOULDBLOCK ? "the directory is in use by another process: stop the server first"
                   : rc == -ENOENT    ? "not a store directory: it has no subdirectory `jetstream`"
                                      : store_rc_text(files_rc(rc)));
}

/* Returns whether the current user may write to the store. The server could not read files that another user,
 * such as root, creates. */
static bool is_owned_by_user(const char *dir)
{
    struct stat st;
    return stat(dir, &st) != 0 || st.st_uid == geteuid() || (geteuid() != 0 && st.st_uid == 0);
}

/* Reads the owner and the items. A session that `writes` locks the store and opens its journal. */
static bool begin(const struct tool *t, struct session *s, bool writes)
{
    struct timespec now;
    struct disk_stat st;
    clock_gettime(CLOCK_REALTIME, &now);
    *s = (struct session){
        .root = {.disk = disk_posix(),
                 .dir = s->dir,
                 .keys = {.key = t->tree.key, .prev_key = t->tree.prev_key, .cipher = t->tree.cipher},
                 .random = tree_random},
        .change = {.root = &s->root, .now = (int64_t)now.tv_sec * 1000000000 + now.tv_nsec}};
    s->run = (struct store_run){.root = &s->root, .now = s->change.now, .warn = tree_warn};
    return succeeded(s, files_path(s->dir, t->tree.dir, "jetstream") ? disk_stat(s->root.disk, s->dir, &st)
                                                                     : -ENAMETOOLONG) &&
           (!writes || is_owned_by_user(s->dir) ||
            fail(s, "the store belongs to another user: run the command as that user")) &&
           (!writes || succeeded(s, dir_lock_take(&s->lock, s->root.disk, s->dir))) &&
           (!writes || succeeded(s, tree_open_storage(&s->run, &s->root.storage))) &&
           owner_survey(&s->root, SLICE_EMPTY, &s->change.found, s->change.err) &&
           succeeded(s, files_errno(set_aside_list(&s->root, &s->items)));
}

/* Returns the exit code. */
static int end(struct tool *t, struct session *s, bool ok)
{
    int rc = s->root.storage != NULL ? store_run_end(&s->run, s->root.storage, ok) : 0;
    ok = ok && succeeded(s, rc);
    set_aside_list_free(&s->items);
    owner_survey_free(&s->change.found);
    dir_lock_release(&s->lock);
    free(t->buffer.ptr);
    ok = ok && ((fflush(t->out) == 0 && !t->write_failed) || fail(s, "the output cannot be written"));
    if (!ok)
        terminal_printf(stderr, "midge-store: %s: %s\n", t->tree.dir, s->change.err);
    return ok ? TOOL_OK : TOOL_TROUBLE;
}

/* ---- the owner ---- */

int tool_owner(struct tool *t)
{
    struct session s;
    if (!begin(t, &s, false))
        return end(t, &s, false);
    const struct store_owner *o = &s.change.found.owner;
    char id[OWNER_CLUSTER_ID_MAX];
    (void)owner_read_cluster_id(&s.root, o->system_account,
                                id); /* An unreadable cluster ID counts as none, as it does for a server. */
    const struct {
        const char *key;
        slice value;
    } rows[] = {{"role", o->member ? SLICE_LIT("member") : SLICE_LIT("single")},
                {"server", o->server},
                {"cluster", o->cluster},
                {"cluster_id", slice_str(id)},
                {"domain", o->domain},
                {"system_account", o->system_account},
                {"former_server", o->former_server},
                {"source", s.change.found.recorded ? SLICE_LIT("record") : SLICE_LIT("files")}};
    struct codec_member all[countof(rows)];
    for (size_t i = 0; i < countof(rows); i++) {
        all[i] = tool_text(rows[i].key, rows[i].value);
        if (t->format == TOOL_TEXT && rows[i].value.len > 0)
            terminal_printf(t->out, "%-15s %.*s\n", rows[i].key, ROOT_TEXT(rows[i].value));
    }
    if (t->format != TOOL_TEXT)
        tool_emit(t, all, countof(all));
    return end(t, &s, true);
}

int tool_rename(struct tool *t)
{
    struct session s;
    const struct store_names *n = &t->names;
    bool ok = begin(t, &s, true) &&
              (n->server != NULL || n->cluster != NULL || n->domain != NULL ||
               fail(&s, "give --name, --cluster or --domain")) &&
              change_names(&s.change, n);
    if (ok)
        fputs("The store has its new names. Start the server with them.\n", t->out);
    if (ok && n->server != NULL)
        fputs("When /healthz replies 200, run 'midge cluster remove' with the old name. Wait until all\n"
              "replicas are current before you rename the next server.\n",
              t->out);
    return end(t, &s, ok);
}

int tool_system_account(struct tool *t)
{
    struct session s;
    bool ok = begin(t, &s, true) && change_system_account(&s.change, slice_str(t->operands[0]));
    if (ok)
        terminal_printf(t->out, "The store's system account is %s. Do the same on every member.\n",
                        t->operands[0]);
    return end(t, &s, ok);
}

int tool_make_single(struct tool *t)
{
    struct session s;
    bool ok = begin(t, &s, true) && apply_logs(&s.change, tree_warn, NULL) && change_to_single(&s.change);
    if (ok)
        fprintf(t->out, "The store is a single server's. Replicas that have become the only copy: %zu\n",
                s.change.streams);
    if (ok && s.change.streams > 0)
        fputs("They lack what this member had not received when it stopped.\n", t->out);
    return end(t, &s, ok);
}

int tool_move_account(struct tool *t)
{
    struct session s;
    slice only = t->tree.stream != NULL ? slice_str(t->tree.stream) : SLICE_EMPTY;
    bool ok = begin(t, &s, true) &&
              change_account(&s.change, slice_str(t->operands[0]), slice_str(t->operands[1]), only);
    if (ok)
        terminal_printf(t->out, "Streams moved from %s to %s: %zu\n", t->operands[0], t->operands[1],
                        s.change.streams);
    if (ok && s.change.found.owner.member)
        fprintf(t->out,
                "The cluster adopts them at the next start. Afterwards delete their old names in %s.\n",
                t->operands[0]);
    return end(t, &s, ok);
}

/* ---- what is set aside ---- */

static slice content_of(const struct set_aside_item *i)
{
    if (i->stream.len > 0)
        return i->stream;
    if (slice_eq_str(i->reason, SET_ASIDE_LEFTOVER) || slice_eq_str(i->reason, SET_ASIDE_JOURNAL))
        return SLICE_LIT("(files of the store)");
    return i->reason.len > 0 ? SLICE_LIT("(Raft groups)") : SLICE_LIT("(unknown)");
}

static void show_item(struct tool *t, const struct session *s, const struct set_aside_item *i)
{
    char path[DISK_PATH_MAX] = "", time[TIME_TEXT_MAX], size[32];
    /* This cannot fail, because the item was listed under that path. */
    (void)set_aside_path(&s->root, i, path);
    struct codec_member all[] = {
        tool_text("id", i->id),         tool_text("account", i->account),
        tool_text("stream", i->stream), tool_text("consumer", i->consumer),
        tool_text("reason", i->reason), tool_text("time", time_text_optional(js_time_ns(i->time), time)),
        tool_number("bytes", i->bytes), tool_text("path", slice_str(path))};
    if (t->format != TOOL_TEXT)
        tool_emit(t, all, countof(all));
    else
        terminal_printf(t->out, "%.*s  %10s  %-14.*s  %.*s > %.*s%s%.*s\n", ROOT_TEXT(i->id),
                        tool_bytes(i->bytes, size), ROOT_TEXT(i->reason), ROOT_TEXT(i->account),
                        ROOT_TEXT(content_of(i)), i->consumer.len > 0 ? " > " : "", ROOT_TEXT(i->consumer));
}

int tool_set_aside(struct tool *t)
{
    struct session s;
    bool ok = begin(t, &s, false);
    for (size_t i = 0; ok && i < s.items.count; i++) {
        const struct set_aside_item *item = &s.items.items[i];
        if ((t->tree.account == NULL || slice_eq_str(item->account, t->tree.account)) &&
            (t->tree.stream == NULL || slice_eq_str(item->stream, t->tree.stream)))
            show_item(t, &s, item);
    }
    if (ok && s.items.count == 0 && t->format == TOOL_TEXT)
        fputs("Nothing is set aside.\n", t->out);
    return end(t, &s, ok);
}

static const struct set_aside_item *find_item(const struct tool *t, struct session *s)
{
    for (size_t i = 0; i < s->items.count; i++) {
        if (slice_eq_str(s->items.items[i].id, t->operands[0]))
            return &s->items.items[i];
    }
    fail(s, "nothing is set aside under that ID; `midge store set-aside` lists what is");
    return NULL;
}

int tool_restore(struct tool *t)
{
    struct session s;
    const struct set_aside_item *item = begin(t, &s, true) ? find_item(t, &s) : NULL;
    bool ok = item != NULL && change_restore(&s.change, item);
    if (ok)
        terminal_printf(t->out, "%s is restored.%s\n", t->operands[0],
                        s.change.found.owner.member
                            ? " The cluster adopts it at the next start, if its name and subjects are free."
                            : "");
    return end(t, &s, ok);
}

int tool_discard(struct tool *t)
{
    struct session s;
    const struct set_aside_item *item = begin(t, &s, false) ? find_item(t, &s) : NULL;
    bool ok = item != NULL && succeeded(&s, files_errno(set_aside_discard(&s.root, item)));
    if (ok)
        terminal_printf(t->out, "%s is discarded.\n", t->operands[0]);
    return end(t, &s, ok);
}
