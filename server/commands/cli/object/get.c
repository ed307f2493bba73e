/* midge object get. A file gets its name only after the digest has been checked. */
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/files.h"
#include "server/commands/cli/interrupt.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/object/object_private.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/question.h"
#include "server/commands/cli/reader.h"

#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <strings.h>
#include <unistd.h>

enum { IN_FLIGHT_BYTES = 8 << 20, LINKS_MAX = 8, RANDOM_LEN = 12 };

static struct {
    FILE *to;
    const char *path, *partial; /* `partial` is NULL for a device or pipe */
    int64_t size, received;
} download;

static void remove_partial(void)
{
    unlink(download.partial);
}

/* Only the last part of an object's name is used, so that the name cannot choose a directory. */
static const char *target_of(const char *name)
{
    const char *given = flag_text("output"), *slash = strrchr(name, '/'),
               *last = slash != NULL ? slash + 1 : name;
    struct stat st;
    if (given != NULL && (strcmp(given, "-") == 0 || stat(given, &st) != 0 || !S_ISDIR(st.st_mode)))
        return given;
    if (last[0] == '\0' || strcmp(last, ".") == 0 || strcmp(last, "..") == 0)
        cli_fail(CLI_USAGE, "\"%s\" does not end in a file's name; choose one with --output", name);
    return path_in(given != NULL ? given : ".", last);
}

static bool is_standard_output(const char *path)
{
    struct stat st, out;
    return strcmp(path, "-") == 0 || (stat(path, &st) == 0 && fstat(STDOUT_FILENO, &out) == 0 &&
                                      st.st_dev == out.st_dev && st.st_ino == out.st_ino);
}

/* Opens the output file. A symbolic link, device or pipe is written through only if the user has named it
 * with --output. If it only happens to have the object's name, it is replaced. */
static void open_target(const char *path)
{
    struct stat st;
    char resolved[PATH_MAX];
    bool named = path == flag_text("output");
    download.path = path;
    if (named && is_standard_output(path)) {
        download.to = stdout;
        return;
    }
    if (named && stat(path, &st) == 0 && !S_ISREG(st.st_mode)) {
        download.to = fopen(path, "wbe");
        path_check(download.to != NULL, "open", path);
        return;
    }
    if (named && lstat(path, &st) == 0 && S_ISLNK(st.st_mode)) {
        path_check(realpath(path, resolved) != NULL, "follow the link", path);
        download.path = path = cli_str(slice_str(resolved));
    }
    bool exists = lstat(path, &st) == 0;
    if (exists)
        question_confirm_local("replace the file %s", path);
    const char *slash = strrchr(path, '/');
    download.partial =
        cli_str(cli_format("%.*s.midge-%.*s.partial", slash != NULL ? (int)(slash + 1 - path) : 0, path,
                           CLI_S(cli_random_text(RANDOM_LEN))));
    interrupt_undo_with(remove_partial);
    download.to = fopen(download.partial, "wbxe");
    path_check(download.to != NULL, "create", path);
    if (exists && S_ISREG(st.st_mode))
        path_check(fchmod(fileno(download.to), st.st_mode & 0777) == 0, "create", path);
}

static bool take_chunk(void *, const struct nats_message *m, const struct codec_ack_reply *)
{
    interrupt_check();
    object_digest_add(m->payload);
    file_append(download.to, m->payload, download.path);
    download.received += (int64_t)m->payload.len;
    output_progress((uint64_t)download.received, (uint64_t)download.size);
    return download.received < download.size;
}

/* Compares two digests. Some client libraries name the algorithm in lower case, leave out the base64 padding,
 * or use the standard alphabet. */
static bool same_digest(slice ours, slice theirs)
{
    if (theirs.len != ours.len && theirs.len != ours.len - 1)
        return false;
    const size_t prefix = strlen("SHA-256=");
    if (strncasecmp(cli_str(ours), cli_str(theirs), prefix) != 0)
        return false;
    for (size_t i = prefix; i < theirs.len; i++) {
        uint8_t c = theirs.ptr[i];
        if (ours.ptr[i] != (c == '+' ? '-' : c == '/' ? '_' : c))
            return false;
    }
    return true;
}

/* Returns the object's record after following its links, and sets *bucket to the bucket that holds it. */
static slice resolve(const char **bucket, slice name)
{
    for (int links = 0; links < LINKS_MAX; links++) {
        slice record = object_find_or_fail(*bucket, name), link = json_get(record, "options.link");
        const char *other = cli_str(json_get_text(link, "bucket"));
        if (link.len == 0)
            return record;
        if (!bucket_name_is_valid(other) || json_get_text(link, "name").len == 0)
            cli_fail(CLI_FAILED, "%s > %.*s is a link to the bucket \"%s\", not to an object", *bucket,
                     CLI_S(name), other);
        *bucket = other;
        name = json_get_text(link, "name");
    }
    cli_fail(CLI_FAILED, "%s > %s leads through too many links", operand(0), operand(1));
}

void run_object_get(void)
{
    const char *bucket = bucket_operand(), *path = target_of(operand(1));
    slice record = resolve(&bucket, slice_str(operand(1)));
    int64_t chunks = json_get_int(record, "chunks");
    download.size = json_get_int(record, "size");
    open_target(path);
    object_digest_begin();
    connection_enable_reconnect(); /* The server closes the connection while a pipe blocks the output. */
    if (download.size > 0)
        reader_run(&(struct reader_options){
            .stream = bucket_stream(BUCKET_OBJECTS, bucket),
            .filter = object_chunk_subject(bucket, record),
            .what = cli_format("bucket %s", bucket),
            .policy = "all",
            .batch =
                1 + (int)(IN_FLIGHT_BYTES /
                          (chunks > 0 && chunks <= download.size ? download.size / chunks : IN_FLIGHT_BYTES)),
            .each = take_chunk});
    output_progress_end();
    slice digest = object_digest_end();
    if (download.received != download.size)
        cli_fail(CLI_FAILED,
                 "%s > %s has %lld bytes instead of %lld: it is damaged, or has just been replaced",
                 operand(0), operand(1), (long long)download.received, (long long)download.size);
    if (download.size > 0 && !same_digest(digest, json_get_text(record, "digest")))
        cli_fail(CLI_FAILED, "%s > %s is damaged: its digest is %.*s, and should be %.*s", operand(0),
                 operand(1), CLI_S(digest), CLI_S(json_get_text(record, "digest")));
    if (download.partial == NULL) {
        path_check((download.to == stdout ? fflush(stdout) : fclose(download.to)) == 0, "write", path);
        return;
    }
    file_finish(download.to, path);
    path_check(rename(download.partial, download.path) == 0, "create", path);
    interrupt_undo_with(NULL);
    output_line("Wrote %.*s to %s", CLI_S(output_size(download.size)), path);
}
