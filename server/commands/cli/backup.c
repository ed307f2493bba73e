/* Implements backup.h, and with it midge stream backup, verify and restore. */
#include "server/commands/cli/backup.h"

#include "base/make_path.h"
#include "jetstream/config/tier_settings.h"
#include "server/commands/cli/account.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/backup_earlier.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/declare/config_file.h"
#include "server/commands/cli/files.h"
#include "server/commands/cli/interrupt.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/question.h"
#include "server/commands/cli/stream_change.h"
#include "store/backup_read.h"
#include "store/backup_tar.h"

#include <midge/headers.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <zlib.h>

enum { CHUNK = 128 << 10, STATUS_DONE = 204 };
enum { CHUNK_FIRST = 4 << 10, API_NO_MEMORY = 10028, API_NO_STORAGE = 10047 };
/* The server may have to read or write the whole stream before its first or last reply. */
#define LONG_TIMEOUT (600 * NS_PER_SECOND)
/* A server gives an interrupted restore up after five seconds, and a cluster may have to elect a leader. */
#define SETTLE_TIME   (20 * NS_PER_SECOND)
#define INTEREST_TIME (4 * NS_PER_SECOND)
#define POLL_PAUSE    (NS_PER_SECOND / 10)

#define FLAG_CHUNK_SIZE \
    {"chunk-size", FLAG_SIZE, "BYTES", NULL, "the largest message of the transfer (128KB, or max_payload)"}
#define CHUNK_ADVICE "if a link has a payload or rate limit, lower --chunk-size"

const struct flag backup_flags[] = {
    FLAG_CHUNK_SIZE,
    {"consumers", FLAG_SWITCH, NULL, NULL, "include the consumers (on; --no-consumers turns it off)"},
    {"check", FLAG_SWITCH, NULL, NULL, "also fail for a damaged message whose loss was accepted"},
    {"progress", FLAG_SWITCH, NULL, NULL, "draw a progress bar on a terminal (on)"},
    {"force f", FLAG_SWITCH, NULL, NULL, "replace a backup in that directory without asking"},
    FLAGS_END,
};

const struct flag restore_flags[] = {
    FLAG_CHUNK_SIZE,
    {"replicas", FLAG_NUMBER, "N", "num_replicas", "servers that keep a copy"},
    {"cluster", FLAG_TEXT, "NAME", "placement.cluster", "place it in this cluster"},
    {"tag tags", FLAG_LIST, "LIST", "placement.tags", "place it on servers with these tags"},
    {"tier", FLAG_SWITCH, NULL, NULL, "keep the tier's settings (on; --no-tier drops them)"},
    {"progress", FLAG_SWITCH, NULL, NULL, "draw a progress bar on a terminal (on)"},
    FLAGS_END,
};

static void show_progress(uint64_t done, uint64_t total)
{
    if (flag_number("progress", 1) != 0)
        output_progress(done, total);
}

static size_t chunk_limit(void)
{
    int64_t size = flag_number("chunk-size", CHUNK), most = connection_max_payload();
    size = size > 0 && size < CHUNK ? size : CHUNK;
    return (size_t)(most < size ? most : size);
}

static uint32_t add_crc(uint32_t crc, slice bytes)
{
    return (uint32_t)crc32(crc, slice_ptr(bytes), (uInt)bytes.len);
}

/* ---- checking ---- */

/* The readers of the archive that is being checked. They can be static, because a failure ends the
 * process. */
static struct backup_reader reader;
static struct tar_reader tar;

/* Feeds one chunk of the archive to the reader, and fails on damage. An empty chunk marks the end, and
 * completes the totals. The stream states in `reader` stay valid after that. */
static void check_chunk(struct stream_backup *b, slice chunk)
{
    if ((chunk.len > 0 ? backup_reader_feed(&reader, chunk) : backup_reader_finish(&reader)) != STORE_OK)
        cli_fail(CLI_FAILED, "%s is truncated, damaged or no backup: %s", b->archive, reader.why);
    b->totals.bytes += (int64_t)chunk.len;
    if (b->wants_crc)
        b->totals.archive_crc = add_crc(b->totals.archive_crc, chunk);
    if (chunk.len > 0)
        return;
    backup_reader_free(&reader);
    output_progress_end();
    /* The stream's state may still count a damaged message that the archive lacks. */
    uint64_t count = reader.messages < reader.state.msgs ? reader.messages : reader.state.msgs;
    bool counted = reader.form == BACKUP_ARCHIVE;
    b->totals.messages = counted ? (int64_t)count : json_get_int(b->state, "messages");
    b->totals.last_seq = counted ? (int64_t)reader.state.last : json_get_int(b->state, "last_seq");
}

static const char *find_archive(const char *directory)
{
    const char *old_path = path_in(directory, BACKUP_ARCHIVE_NAME),
               *new_path = path_in(directory, BACKUP_NEW_ARCHIVE_NAME);
    if (!path_exists(new_path))
        return old_path;
    if (path_exists(old_path))
        cli_fail(CLI_FAILED,
                 "%s has both " BACKUP_ARCHIVE_NAME " and " BACKUP_NEW_ARCHIVE_NAME
                 ": move away the one that does not belong to " BACKUP_METADATA,
                 directory);
    return new_path;
}

static struct backup_files partial_files_in(const char *directory)
{
    return (struct backup_files){path_in(directory, BACKUP_ARCHIVE_NAME BACKUP_PARTIAL),
                                 path_in(directory, BACKUP_METADATA BACKUP_PARTIAL)};
}

struct stream_backup backup_open(const char *directory)
{
    struct stream_backup b = {.archive = find_archive(directory),
                              .metadata = path_in(directory, BACKUP_METADATA)};
    const struct backup_files partial = partial_files_in(directory);
    /* The replacement of the backup was interrupted, so the partial files are the valid ones. */
    if (!path_exists(b.metadata) && path_exists(partial.metadata)) {
        b.archive = path_exists(partial.archive) ? partial.archive : b.archive;
        b.metadata = partial.metadata;
    }
    if (!path_exists(b.metadata))
        cli_fail(CLI_FAILED, "%s has no complete backup of a stream: %s is missing", directory, b.metadata);
    slice saved = json_read_file(b.metadata, BACKUP_METADATA_MAX, CLI_FAILED);
    b.totals.metadata_crc = add_crc(0, saved);
    b.config = json_get(saved, "config");
    b.state = json_get(saved, "state");
    b.name = json_get_text(b.config, "name");
    if (!name_is_token(cli_str(b.name)) && !flag_given("config"))
        cli_fail(CLI_FAILED, "%s names no stream", b.metadata);
    return b;
}

static enum store_rc note_consumer(void *backup, slice name, slice json)
{
    struct stream_backup *b = backup;
    slice config = json_get(json, "config");
    if (json_get_bool(config, "direct") || json_get_bool(config, "sourcing"))
        return STORE_OK;
    b->consumer_count++;
    if (b->on_consumer != NULL)
        b->on_consumer(b->ctx, json);
    if (json_get_int(config, "max_ack_pending") > b->max_ack_pending)
        b->max_ack_pending = json_get_int(config, "max_ack_pending");
    if (json_get_int(config, "inactive_threshold") == 0 && json_get(config, "durable_name").len > 0) {
        codec_out_put(&b->consumers, name);
        codec_out_byte(&b->consumers, '\n');
    }
    return STORE_OK;
}

static enum store_rc note_message(void *backup, const struct store_msg *m)
{
    struct stream_backup *b = backup;
    if (m->seq == b->sought)
        b->sought_time = m->ts;
    if (m->seq < b->sought && m->ts > b->time_before)
        b->time_before = m->ts;
    return STORE_OK;
}

/* Checks that the bytes are a tar archive of files. The backup reader assumes tar for any content that it
 * does not recognize. */
static enum store_rc check_tar(void *, slice bytes)
{
    return tar_feed(&tar, bytes);
}

static uint8_t chunk_bytes[CHUNK];

static slice read_chunk(FILE *f, size_t size, const char *path)
{
    size_t n = fread(chunk_bytes, 1, size, f);
    path_check(!ferror(f), "read", path);
    return slice_make(chunk_bytes, n);
}

/* Returns whether the state in the archive matches the state in the metadata, which ties the two together,
 * because an archive does not name its stream. `nats backup edit` leaves zeros for what it does not know in
 * advance, and then the messages are compared instead. */
static bool archive_matches_state(slice state)
{
    const struct store_state *own = &reader.announced;
    uint64_t last = (uint64_t)json_get_int(state, "last_seq");
    return (own->last == last || (own->last == 0 && reader.next == last + 1)) &&
           (own->bytes == (uint64_t)json_get_int(state, "bytes") ||
            (own->bytes == 0 && reader.messages == (uint64_t)json_get_int(state, "messages")));
}

void backup_check(struct stream_backup *b)
{
    struct stat file = {0};
    FILE *f = fopen(b->archive, "rbe");
    path_check(f != NULL && fstat(fileno(f), &file) == 0, "read", b->archive);
    b->consumers = cli_buffer();
    reader = (struct backup_reader){
        .sink = {.ctx = b, .consumer = note_consumer, .message = note_message, .tar = check_tar}};
    tar = (struct tar_reader){.disk = NULL};
    for (bool more = true; more;) {
        slice chunk = read_chunk(f, CHUNK, b->archive);
        show_progress((uint64_t)b->totals.bytes, (uint64_t)file.st_size);
        check_chunk(b, chunk);
        more = chunk.len > 0;
    }
    reader.sink.ctx = NULL;
    fclose(f);
    if (reader.form == BACKUP_TAR && !tar_complete(&tar))
        cli_fail(CLI_FAILED, "%s is truncated, damaged or no backup: unexpected EOF", b->archive);
    tar_close(&tar);
    if (reader.form == BACKUP_ARCHIVE && json_get(b->state, "last_seq").len > 0 &&
        !archive_matches_state(b->state))
        cli_fail(CLI_FAILED, "%s belongs to another backup than the " BACKUP_METADATA " beside it",
                 b->archive);
}

void run_verify_backup(void)
{
    struct stream_backup b = backup_open(operand(0));
    backup_check(&b);
    output_line("The backup of stream %.*s is intact, with %lld messages", CLI_S(b.name),
                (long long)b.totals.messages);
}

/* ---- backing up ---- */

/* Writes the chunks until the empty message that ends the transfer. */
static void receive_archive(struct stream_backup *b, FILE *f)
{
    uint64_t expected = (uint64_t)json_get_int(b->state, "bytes");
    reader = (struct backup_reader){.form = BACKUP_UNKNOWN};
    const char *addition = cli_add_to_failure(NULL); /* The caller's advice comes first. */
    /* The advice on --chunk-size applies only until the first chunk has arrived. */
    cli_add_to_failure(addition != NULL ? addition : CHUNK_ADVICE);
    for (bool more = true; more;) {
        struct arena *outer = cli_scope_begin();
        struct nats_message m;
        int64_t deadline = connection_deadline() +
                           (b->totals.bytes == 0 && flag_on("check") ? LONG_TIMEOUT : 10 * NS_PER_SECOND);
        if (!connection_next(&m, deadline))
            cli_fail(CLI_NO_REPLY, "stream %.*s: the backup has failed: the server has stopped sending",
                     CLI_S(b->name));
        /* A message on the inbox subscription is a duplicate reply to an earlier request, and is ignored. */
        if (m.sid != CONNECTION_INBOX_SID) {
            bool failed = m.status != 0 && m.status != STATUS_DONE;
            if (failed &&
                strstr(cli_str(m.description), "chunk") == NULL) /* The server names another cause. */
                cli_add_to_failure(addition);
            if (failed)
                cli_fail(CLI_FAILED, "stream %.*s: the backup has failed: %.*s", CLI_S(b->name),
                         CLI_S(m.description));
            show_progress((uint64_t)b->totals.bytes, expected);
            check_chunk(b, m.payload);
            cli_add_to_failure(addition);
            interrupt_check();
            file_append(f, m.payload, b->archive);
            more = m.payload.len > 0;
            if (m.reply.len > 0)
                connection_publish(m.reply, SLICE_EMPTY, SLICE_EMPTY, SLICE_EMPTY);
        }
        cli_scope_end(outer);
    }
}

/* Renames the partial files to their final names. They are complete, and become the valid backup as soon as
 * the earlier backup's metadata is removed. So a second call finishes an interrupted one. */
static void rename_partial_files(const char *directory)
{
    const struct backup_files partial = partial_files_in(directory);
    directory_sync(directory);
    path_remove(path_in(directory, BACKUP_METADATA));
    path_remove(path_in(directory, BACKUP_NEW_ARCHIVE_NAME));
    directory_sync(directory);
    path_check(!path_exists(partial.archive) ||
                   rename(partial.archive, path_in(directory, BACKUP_ARCHIVE_NAME)) == 0,
               "rename", partial.archive);
    directory_sync(directory);
    path_check(rename(partial.metadata, path_in(directory, BACKUP_METADATA)) == 0, "rename",
               partial.metadata);
    directory_sync(directory);
}

static slice snapshot_request(slice chunks, slice lease)
{
    slice request = cli_format("{\"deliver_subject\":%.*s,\"chunk_size\":%zu}", CLI_S(json_of_text(chunks)),
                               chunk_limit());
    request =
        json_set(request, "no_consumers", flag_number("consumers", 1) == 0 ? SLICE_LIT("true") : SLICE_EMPTY);
    request = json_set(request, "midge_lease", lease.len > 0 ? json_of_text(lease) : SLICE_EMPTY);
    return json_set(request, "jsck", flag_on("check") ? SLICE_LIT("true") : SLICE_EMPTY);
}

/* Requests the snapshot, and the list of server runs that have written to the stream. The next backup uses
 * that list to detect a restored or recreated stream. The Go server refuses the request for the list. */
static slice begin_snapshot(slice stream, slice request)
{
    const slice suffix = cli_format("STREAM.SNAPSHOT.%.*s", CLI_S(stream));
    slice reply = slice_eq_str(connection_info()->go, "midge")
                      ? api_try(suffix, json_set(request, "midge_runs", SLICE_LIT("true")))
                      : SLICE_EMPTY;
    if (reply.len == 0 || api_error(reply) == API_INVALID_JSON)
        reply = api_try(suffix, request);
    return api_check(reply, cli_format("stream %.*s", CLI_S(stream)));
}

struct backup_totals backup_save(slice stream, const char *directory, bool wants_crc, slice lease)
{
    const struct backup_files partial = partial_files_in(directory);
    struct stream_backup b = {
        .archive = partial.archive, .metadata = partial.metadata, .name = stream, .wants_crc = wants_crc};
    path_remove(b.metadata);
    FILE *f = file_create(b.archive);
    slice chunks = cli_format("%.*s.chunks", CLI_S(connection_inbox()));
    unsigned sid = connection_subscribe(chunks, NULL);
    slice reply = begin_snapshot(stream, snapshot_request(chunks, lease));
    b.state = json_get(reply, "state");
    receive_archive(&b, f);
    connection_unsubscribe(sid);
    file_finish(f, b.archive);
    slice saved =
        cli_format("{\"config\":%.*s,\"state\":%.*s}\n", CLI_S(json_get(reply, "config")), CLI_S(b.state));
    b.totals.metadata_crc = add_crc(0, saved);
    file_put(b.metadata, saved);
    const char *lacks = backup_lacks(backup_files_in(directory), partial);
    if (lacks != NULL)
        backup_keep_files_of(directory, lacks);
    rename_partial_files(directory);
    if (json_get(b.state, "lost.msgs").len > strlen("[]"))
        cli_note("warning: stream %.*s has lost messages to damage, which the backup lacks", CLI_S(stream));
    return b.totals;
}

void run_backup(void)
{
    const char *name = operand_name(0, "stream"), *directory = operand(1);
    account_files_refuse_inside(directory);
    /* Check that the stream exists first, so that a mistyped name creates no directory. */
    api_call(cli_format("stream %s", name), cli_format("STREAM.INFO.%s", name), SLICE_EMPTY);
    path_check(make_path(directory, 0700), "create", directory);
    directory_lock(directory, true);
    if (!path_exists(path_in(directory, BACKUP_METADATA)) &&
        path_exists(partial_files_in(directory).metadata))
        rename_partial_files(directory);
    if (path_exists(path_in(directory, BACKUP_METADATA)))
        question_confirm("replace the backup in %s", directory);
    struct backup_totals t = backup_save(slice_str(name), directory, false, SLICE_EMPTY);
    output_line("Backed up %lld messages of stream %s to %s (%.*s)", (long long)t.messages, name, directory,
                CLI_S(output_size(t.bytes)));
}

/* ---- restoring ---- */

/* Sends one chunk and returns the reply, which is empty if the server has accepted the chunk. An empty chunk
 * ends the upload. */
static slice send_chunk(slice subject, slice chunk, bool is_slow, slice what)
{
    struct nats_message m;
    bool replied;
    /* Across a gateway, the subject can reach this client before the interest in it reaches its server. */
    for (int64_t deadline = cli_now() + INTEREST_TIME;; connection_sleep(POLL_PAUSE)) {
        replied = connection_request(subject, SLICE_EMPTY, chunk, &m,
                                     connection_deadline() + (is_slow ? LONG_TIMEOUT : 0));
        if (!replied || m.status != STATUS_NO_RESPONDERS || cli_now() >= deadline)
            break;
    }
    if (!replied || m.status != 0)
        cli_fail(CLI_NO_REPLY, "%.*s: the server has given up the restore; " CHUNK_ADVICE, CLI_S(what));
    if (m.payload.len > 0 && !json_is_object(m.payload))
        cli_fail(CLI_FAILED, "%.*s: %.*s", CLI_S(what), CLI_S(m.payload));
    return m.payload;
}

/* Removes the members of the object at `path` whose keys begin with `prefix`. */
static slice without_members(slice json, const char *path, slice prefix)
{
    for (struct json_walk w = json_walk_of(json_get(json, path)); json_next(&w);) {
        if (slice_starts(w.key, prefix))
            json = json_set(json, cli_str(cli_format("%s.%.*s", path, CLI_S(w.key))), SLICE_EMPTY);
    }
    return json;
}

slice backup_config(const struct stream_backup *b)
{
    slice config = flags_apply(config_file_read_stream_config(b->config));
    if (json_get_text(config, "placement.cluster").len + json_get_list(config, "placement.tags").len == 0)
        config = json_set(config, "placement", SLICE_EMPTY);
    /* This key is left over from an interrupted recovery. */
    config = without_members(config, "metadata", SLICE_LIT(TIER_RECOVER_KEY));
    config = without_members(config, "metadata", SLICE_LIT(TIER_READ_ONLY_KEY));
    return flag_number("tier", 1) != 0 ? config
                                       : without_members(config, "metadata", SLICE_LIT("midge.tier."));
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

slice backup_missing_consumer(const struct stream_backup *b, slice stream)
{
    if (b->consumers.len == 0)
        return SLICE_EMPTY;
    slice listed = api_list(cli_format("stream %.*s", CLI_S(stream)),
                            cli_format("CONSUMER.NAMES.%.*s", CLI_S(stream)), SLICE_LIT("{}"), "consumers");
    const char **names = cli_alloc(json_item_count(listed) * sizeof *names);
    size_t count = 0;
    for (struct json_walk w = json_walk_of(listed); json_next(&w);)
        names[count++] = cli_str(json_get_text(w.value, ""));
    qsort(names, count, sizeof *names, compare_names);
    for (slice rest = codec_out_slice(&b->consumers); rest.len > 0;) {
        const char *name = cli_str(cli_split(&rest, '\n'));
        if (bsearch(&name, names, count, sizeof *names, compare_names) == NULL)
            return slice_str(name);
    }
    return SLICE_EMPTY;
}

/* A cluster assigns the consumers after it has confirmed the restore. */
static void await_consumers(const struct stream_backup *b, slice stream)
{
    int64_t deadline = connection_deadline() + SETTLE_TIME;
    for (bool waits = true; waits;) {
        struct arena *outer = cli_scope_begin();
        slice missing = backup_missing_consumer(b, stream);
        waits = missing.len > 0;
        if (waits && cli_now() >= deadline)
            cli_fail(CLI_NO_REPLY, "stream %.*s was restored, but its consumer %.*s has not appeared",
                     CLI_S(stream), CLI_S(missing));
        connection_sleep(waits ? POLL_PAUSE : 0);
        cli_scope_end(outer);
    }
}

slice backup_request(const struct stream_backup *b, slice config)
{
    slice request = json_set(json_set(SLICE_LIT("{}"), "config", config), "state", b->state);
    return without_members(request, "state",
                           SLICE_LIT("midge_")); /* The Go server refuses unknown members. */
}

bool backup_lacks_room(slice reply)
{
    return api_error(reply) == API_NO_MEMORY || api_error(reply) == API_NO_STORAGE;
}

/* Sends the restore request, and returns the subject for the chunks. */
static slice begin_restore(const struct stream_backup *b, slice config, slice what, bool waits)
{
    slice request = backup_request(b, config);
    slice suffix = cli_format("STREAM.RESTORE.%.*s", CLI_S(json_get_text(config, "name")));
    struct codec_out headers = cli_buffer();
    if (b->cluster.len > 0 && !slice_eq(b->cluster, connection_info()->cluster)) {
        codec_headers_begin(&headers, 0, SLICE_EMPTY);
        codec_headers_field(&headers, SLICE_LIT("Midge-Cluster"), b->cluster);
        codec_headers_end(&headers);
    }
    for (int64_t deadline = cli_now() + SETTLE_TIME;; connection_sleep(5 * POLL_PAUSE)) {
        slice reply = api_try_with_headers(
            suffix, codec_out_ok(&headers) ? codec_out_slice(&headers) : SLICE_EMPTY, request);
        if (!waits || api_error(reply) != API_NAME_IN_USE || cli_now() >= deadline)
            return json_get_text(api_check(reply, what), "deliver_subject");
    }
}

/* Uploads the archive, and returns the server's last reply. A server waits five seconds for a chunk, even on
 * a slow or rate-limited connection, so the chunks are sized to take about one second. With a tier, the reply
 * to any chunk can wait for an upload to the bucket. */
static slice upload(const struct stream_backup *b, slice subject, bool has_tier, slice what)
{
    FILE *f = fopen(b->archive, "rbe");
    path_check(f != NULL, "read", b->archive);
    size_t most = chunk_limit(), size = CHUNK_FIRST;
    uint64_t sent = 0;
    for (slice chunk; (chunk = read_chunk(f, size < most ? size : most, b->archive)).len > 0;
         sent += chunk.len) {
        struct arena *outer = cli_scope_begin();
        int64_t began = cli_now();
        interrupt_check();
        api_check(send_chunk(subject, chunk, has_tier, what), what);
        int64_t took = cli_now() - began;
        size = took < NS_PER_SECOND       ? 2 * chunk.len
               : took > 2 * NS_PER_SECOND ? (chunk.len + CHUNK_FIRST) / 2
                                          : size;
        show_progress(sent, (uint64_t)b->totals.bytes);
        cli_scope_end(outer);
    }
    fclose(f);
    return send_chunk(subject, SLICE_EMPTY, true, what);
}

/* Prints a note that the stream's tier may have newer messages than the backup. This command cannot check
 * that, because it lacks the bucket's credentials. */
static void print_tier_recovery_hint(const struct stream_backup *b)
{
    slice rest = json_get_text(b->state, "midge_tier.prefix"), id = SLICE_EMPTY;
    while (rest.len > 0)
        id = cli_split(&rest, '/');
    cli_note(
        "the tier of stream %.*s may have messages after sequence %lld, where this backup ends; see `midge "
        "tier ls`. To get them and keep the consumers, run this before anything is published: midge tier "
        "recover %.*s --replace%s%.*s -c SERVER_CONFIG",
        CLI_S(b->name), (long long)b->totals.last_seq, CLI_S(b->name), id.len > 0 ? " --id " : "", CLI_S(id));
}

static bool has_tier(slice config)
{
    return !slice_eq(config, without_members(config, "metadata", SLICE_LIT("midge.tier.")));
}

/* The name of the stream whose restore is accepted but not confirmed. It lives in the scope of the
 * restore. */
static slice unfinished;

bool backup_is_unfinished(const char *stream)
{
    return slice_eq_str(unfinished, stream);
}

int64_t backup_restore(const struct stream_backup *b, slice config, bool waits)
{
    slice name = json_get_text(config, "name"), what = cli_format("stream %.*s", CLI_S(name)), info;
    for (;; connection_sleep(NS_PER_SECOND)) {
        bool may_repeat = cli_now() < b->room_expected_until;
        slice subject = begin_restore(b, config, what, waits);
        unfinished = name;
        info = upload(b, subject, has_tier(config), what);
        if (!may_repeat || !backup_lacks_room(info))
            break;
    }
    api_check(info, cli_format("%.*s from %s", CLI_S(what), b->archive));
    output_progress_end();
    if (json_get(info, "config").len == 0)
        cli_fail(CLI_FAILED, "%.*s: the server has not confirmed the restore", CLI_S(what));
    unfinished = SLICE_EMPTY;
    if (waits)
        await_consumers(b, name);
    if (has_tier(b->config))
        print_tier_recovery_hint(b);
    int64_t messages = json_get_int(info, "state.messages");
    if (messages < b->totals.messages)
        cli_note(
            "warning: %.*s has only %lld of the backup's %lld messages; check its limits, such as max_age, "
            "and its retention",
            CLI_S(what), (long long)messages, (long long)b->totals.messages);
    return messages;
}

void backup_restore_bytes(slice config, slice archive, slice what)
{
    slice subject = begin_restore(&(struct stream_backup){.state = SLICE_LIT("{}")}, config, what, false);
    api_check(send_chunk(subject, archive, false, what), what);
    api_check(send_chunk(subject, SLICE_EMPTY, true, what), what);
}

void run_restore(void)
{
    struct stream_backup b = backup_open(operand(0));
    slice config = backup_config(&b), name = json_get_text(config, "name");
    if (name.len == 0)
        cli_fail(CLI_FAILED, "%s names no stream", flag_text("config"));
    backup_check(&b);
    stream_confirm_creation("restore", cli_format("stream %.*s", CLI_S(name)), config, b.state);
    output_line("Restored stream %.*s with %lld messages", CLI_S(name),
                (long long)backup_restore(&b, config, false));
}
