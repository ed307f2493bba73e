#include "server/commands/cli/replaced.h"

#include "base/array.h"
#include "base/s2.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/files.h"
#include "server/commands/cli/interrupt.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/settings.h"

#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define NOT_SAVED "no stream was deleted, because a copy must be saved first; --no-keep goes on without one"

enum { SPARE_BYTES = 16 << 20 };

static struct {
    const char *directory; /* NULL while nothing is saved */
    struct account_streams streams;
} saved;

bool replaced_are_kept(void)
{
    return flag_number("keep", 1) != 0;
}

/* Returns a new directory in `parent`, or NULL if that has no room or cannot be written. */
static const char *directory_in(const char *parent, int64_t bytes)
{
    struct statvfs disk;
    if (parent == NULL || statvfs(parent, &disk) != 0 ||
        (double)disk.f_bavail * (double)disk.f_frsize < (double)bytes + (double)SPARE_BYTES)
        return NULL;
    char *real = realpath(parent, NULL);
    const char *path =
        real == NULL ? NULL
                     : path_in(real, cli_str(cli_format("midge-replaced-%.*s", CLI_S(cli_random_text(8)))));
    free(real);
    return path != NULL && mkdir(path, 0700) == 0 ? path : NULL;
}

static const char *choose_directory(const char *beside, int64_t bytes)
{
    const char *parents[] = {beside != NULL ? path_in(beside, "..") : NULL, settings_variable("TMPDIR"),
                             "/var/tmp", "/tmp", "."};
    const char *directory = directory_in(flag_text("keep-in"), bytes);
    for (size_t i = 0; directory == NULL && !flag_given("keep-in") && i < countof(parents); i++)
        directory = directory_in(parents[i], bytes);
    if (directory == NULL)
        cli_fail(CLI_FAILED,
                 "found no writable directory with room for the %.*s of the existing streams; name one with "
                 "--keep-in",
                 CLI_S(output_size(bytes)));
    return directory;
}

static void remove_saved_backups(void)
{
    if (saved.directory != NULL)
        account_files_remove(saved.directory);
    saved.directory = NULL;
}

/* Restores the saved streams that are missing after a failure. A stream that exists is left alone, because it
 * is the old one or a complete replacement, unless its restore has just failed. */
static void restore_old_streams(void)
{
    bool all_old = true;
    output_line("Putting the old streams back");
    interrupt_flush_output();
    cli_add_to_failure(cli_str(
        cli_format("`midge account restore %s --replace` brings the old streams back", saved.directory)));
    /* The connection may be the cause of the failure, and a server abandons the restore of a client that has
     * disconnected. */
    connection_close();
    struct account_streams old = saved.streams;
    const struct account_stream *partial = NULL;
    for (struct account_stream *s = old.items; s < old.items + old.count; s++) {
        s->backup = backup_open(path_in(saved.directory, s->name));
        s->config = s->backup.config;
        partial = backup_is_unfinished(s->name) ? s : partial;
    }
    account_order_restore(old);
    for (struct account_stream *s; (s = account_order_next(old)) != NULL;) {
        slice info = api_try_through_outage(cli_format("STREAM.INFO.%s", s->name), SLICE_EMPTY);
        if (api_error(info) == 0 && s == partial) {
            api_call(cli_format("stream %s", s->name), cli_format("STREAM.DELETE.%s", s->name), SLICE_EMPTY);
        } else if (api_error(info) != API_STREAM_NOT_FOUND) {
            all_old = all_old && slice_eq(json_get(info, "created"), json_get(s->info, "created"));
            continue;
        }
        backup_check(&s->backup);
        s->backup.room_expected_until = cli_now() + BACKUP_USAGE_DELAY;
        output_line("Put stream %s back, with %lld messages", s->name,
                    (long long)backup_restore(&s->backup, s->config, true));
        interrupt_flush_output();
    }
    if (all_old)
        remove_saved_backups();
    if (all_old)
        output_line("The existing streams are as they were");
    else
        output_line(
            "Some streams are replaced. `midge account restore %s --replace` brings the old ones back",
            saved.directory);
}

void replaced_save(struct account_streams all, const char *beside, bool puts_back)
{
    int64_t bytes = 0;
    slice began = json_of_time(0);
    if (!replaced_are_kept())
        return;
    cli_add_to_failure(NOT_SAVED);
    saved.streams = (struct account_streams){cli_alloc(all.count * sizeof *all.items), 0};
    for (const struct account_stream *s = all.items; s < all.items + all.count; s++) {
        if (s->info.len == 0)
            continue;
        bytes =
            api_sum(bytes, json_get_int(api_check(s->info, cli_format("stream %s", s->name)), "state.bytes"));
        saved.streams.items[saved.streams.count++] =
            (struct account_stream){.name = s->name, .info = s->info};
    }
    saved.directory = choose_directory(beside, bytes);
    interrupt_undo_with(remove_saved_backups);
    const char *writing = account_files_begin(saved.directory);
    for (struct account_stream *s = saved.streams.items; s < saved.streams.items + saved.streams.count; s++) {
        s->directory = path_in(writing, s->name);
        path_check(mkdir(s->directory, 0700) == 0, "create", s->directory);
        struct arena *outer = cli_scope_begin();
        s->backup.totals = backup_save(slice_str(s->name), s->directory, true, SLICE_EMPTY);
        cli_scope_end(outer);
    }
    account_files_commit(saved.directory, saved.streams, began);
    interrupt_check();
    cli_add_to_failure(NULL);
    output_line("Until the new streams work, the existing ones are saved in %s", saved.directory);
    interrupt_flush_output();
    interrupt_undo_with(puts_back ? restore_old_streams : NULL);
}

void replaced_drop(void)
{
    interrupt_undo_with(NULL);
    remove_saved_backups();
}

/* Returns the archive of a stream that has never had a message (docs/internals/file-formats.md). */
static slice empty_archive(void)
{
    static const char state[] = "{}";
    static const uint8_t head[] = {sizeof "state.json" - 1, 0, 0, 0, sizeof state - 1}, end[5] = {0};
    struct codec_out plain = cli_buffer();
    codec_out_put(&plain, SLICE_LIT("NATSARC1"));
    codec_out_put(&plain, slice_make(head, sizeof head));
    codec_out_put(&plain, cli_format("state.json%s", state));
    codec_out_put(&plain, slice_make(end, sizeof end));
    uint8_t *packed = cli_alloc(s2_stream_bound(S2_PLAIN, plain.len));
    return slice_make(packed, s2_stream_encode(cli_alloc(sizeof(struct s2_table)), S2_PLAIN,
                                               codec_out_slice(&plain), packed));
}

/* A delete would remove the files, but a restore sets them aside. So this restores an empty stream, and
 * deletes that. */
void replaced_set_aside(const char *stream)
{
    slice what = cli_format("stream %s", stream);
    slice config =
        json_set(cli_format("{\"storage\":\"file\",\"subjects\":[\"%.*s\"]}", CLI_S(cli_random_text(22))),
                 "name", json_of_text(slice_str(stream)));
    cli_add_to_failure("its files could not be set aside, so they were not deleted; --no-keep deletes them");
    backup_restore_bytes(config, empty_archive(), what);
    cli_add_to_failure(NULL);
    api_call(what, cli_format("STREAM.DELETE.%s", stream), SLICE_EMPTY);
}
