/* midge object put. An earlier object of that name stays whole until the new one is stored. */
#include "server/commands/cli/api.h"
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/files.h"
#include "server/commands/cli/interrupt.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/object/object_private.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/question.h"
#include "server/commands/cli/template.h"

#include <sys/stat.h>

enum { CHUNK = 128 << 10, IN_FLIGHT_BYTES = 2 << 20, IN_FLIGHT_MAX = 256, NUID_LEN = 22, API_SEALED = 10109 };

static struct {
    slice record, inbox;
    int64_t unacknowledged;
    bool sealed;   /* The bucket has refused the chunks, and would refuse a purge. */
    bool recorded; /* The record may be stored, so its chunks must stay. */
} upload;

/* Waits for the next ack of the upload. Returns false at the timeout. */
static bool next_reply(struct nats_message *m)
{
    for (int64_t deadline = connection_deadline(); connection_next(m, deadline);) {
        if (slice_eq(m->subject, upload.inbox)) {
            upload.unacknowledged--;
            return true;
        }
    }
    upload.unacknowledged = 0;
    return false;
}

static void check_reply(const struct nats_message *m)
{
    if (m->status != 0)
        cli_fail(CLI_NO_REPLY, "bucket %s takes no objects: it is a mirror, or its servers are offline",
                 operand(0));
    upload.sealed = api_error(m->payload) == API_SEALED;
    api_check(m->payload, cli_format("bucket %s", operand(0)));
    if (json_get_text(m->payload, "stream").len == 0)
        cli_fail(CLI_FAILED, "a reply for bucket %s is not from its stream", operand(0));
}

static void await_acks(int64_t until_at_most)
{
    for (struct nats_message m; upload.unacknowledged > until_at_most; check_reply(&m)) {
        if (!next_reply(&m))
            cli_fail(CLI_NO_REPLY, "bucket %s has not acknowledged a chunk within the timeout", operand(0));
    }
}

/* Purges the chunks of a failed upload. It first waits for the outstanding acks, so that the purge does not
 * overtake chunks in flight. */
static void remove_chunks(void)
{
    if (upload.recorded)
        return;
    cli_add_to_failure("the chunks that were sent remain in the bucket");
    for (struct nats_message m; upload.unacknowledged > 0 && connection_is_logged_in();)
        next_reply(&m);
    if (!upload.sealed)
        object_purge(operand(0), upload.record);
}

static slice headers_as_json(void)
{
    slice all = SLICE_EMPTY, lines = given_headers();
    cli_split(&lines, '\n');
    for (slice line; (line = cli_split(&lines, '\n')).len > 0;) {
        slice name = cli_split(&line, ':');
        all =
            json_set_key(all, name, json_push(json_get_key(all, name), json_of_text(cli_split(&line, '\n'))));
    }
    return all;
}

static void send_chunks(FILE *from, const char *path, size_t chunk, uint64_t total)
{
    slice subject = object_chunk_subject(operand(0), upload.record);
    int64_t size = 0, chunks = 0, window = (int64_t)(IN_FLIGHT_BYTES / chunk);
    uint8_t *bytes = cli_alloc(chunk);
    object_digest_begin();
    for (size_t n = chunk; n == chunk;) {
        struct arena *outer = cli_scope_begin();
        n = fread(bytes, 1, chunk, from);
        interrupt_check();
        path_check(!ferror(from), "read", path);
        if (n > 0) {
            object_digest_add(slice_make(bytes, n));
            connection_publish(subject, upload.inbox, SLICE_EMPTY, slice_make(bytes, n));
            upload.unacknowledged++;
            size += (int64_t)n;
            chunks++;
        }
        await_acks(n < chunk ? 0 : window < IN_FLIGHT_MAX ? window : IN_FLIGHT_MAX);
        output_progress((uint64_t)size, total);
        cli_scope_end(outer);
    }
    output_progress_end();
    slice record = json_set(upload.record, "size", json_of_int(size));
    record = json_set(json_set(record, "chunks", json_of_int(chunks)), "mtime", json_of_time(0));
    upload.record = json_set(record, "digest", json_of_text(object_digest_end()));
}

/* Fails if a purge or a limit has removed chunks during the upload. The check is skipped if the user may not
 * read the stream's info. */
static void check_chunks_remain(int64_t began)
{
    slice subject = object_chunk_subject(operand(0), upload.record);
    slice info =
        api_optional(api_subject(cli_format("STREAM.INFO.%s", bucket_stream(BUCKET_OBJECTS, operand(0)))),
                     json_set(SLICE_LIT("{}"), "subjects_filter", json_of_text(subject)));
    const int64_t stored = json_get_int(json_get_key(json_get(info, "state.subjects"), subject), ""),
                  ttl = json_get_int(info, "config.max_age");
    if (json_get(info, "state").len == 0 || stored == json_get_int(upload.record, "chunks"))
        return;
    if (ttl > 0 && cli_now() - began >= ttl)
        cli_fail(CLI_FAILED,
                 "the upload took longer than the TTL of bucket %s, which has removed its first chunks",
                 operand(0));
    cli_fail(
        CLI_FAILED,
        "a purge or a limit of bucket %s has removed chunks during the upload, so the object was not stored",
        operand(0));
}

/* If the reply is lost, the record may be stored. So its chunks are removed only after a refusal. */
static void send_record(slice name)
{
    struct nats_message m;
    slice subject = object_record_subject(operand(0), name);
    interrupt_check(); /* A later signal waits until the earlier object's chunks are removed. */
    connection_publish(subject, upload.inbox, OBJECT_ROLLUP, upload.record);
    upload.recorded = true;
    upload.unacknowledged++;
    if (!next_reply(&m))
        cli_fail(CLI_NO_REPLY, "no acknowledgement for %s > %.*s; it may have been stored", operand(0),
                 CLI_S(name));
    upload.recorded = m.status == 0 && api_error(m.payload) == 0;
    check_reply(&m);
}

void run_object_put(void)
{
    const char *bucket = bucket_operand(), *path = operand(1) != NULL ? operand(1) : "-";
    bool standard = strcmp(path, "-") == 0;
    struct stat st = {.st_size = 0};
    if (standard && !flag_given("name"))
        cli_fail(CLI_USAGE, "name a FILE, or give --name for the standard input");
    slice name = slice_str(flag_given("name") ? flag_text("name") : path);
    while (!flag_given("name") && slice_starts(name, SLICE_LIT("./")))
        name = slice_from(name, 2);
    slice headers = headers_as_json();
    FILE *from = standard ? stdin : fopen(path, "rbe");
    path_check(from != NULL && fstat(fileno(from), &st) == 0, "read", path);
    int64_t most = connection_max_payload(), chunk = flag_number("chunk-size", CHUNK < most ? CHUNK : most);
    if (chunk < 1 || chunk > most)
        cli_fail(CLI_USAGE, "--chunk-size must be from 1 to the server's maximum payload, %lld",
                 (long long)most);
    slice earlier = object_find(bucket, name);
    if (earlier.len > 0)
        question_confirm("replace the object %s > %.*s", bucket, CLI_S(name));
    upload.record = flags_apply(json_set(
        cli_format(
            "{\"name\":%.*s,\"bucket\":\"%s\",\"nuid\":\"%.*s\",\"options\":{\"max_chunk_size\":%lld}}",
            CLI_S(json_of_text(name)), bucket, CLI_S(cli_random_text(NUID_LEN)), (long long)chunk),
        "headers", headers));
    upload.inbox = connection_inbox();
    interrupt_undo_with(remove_chunks);
    const int64_t began = cli_now();
    send_chunks(from, path, (size_t)chunk, S_ISREG(st.st_mode) ? (uint64_t)st.st_size : 0);
    fclose(from);
    earlier = object_find(bucket, name); /* Another client may have replaced the object meanwhile. */
    check_chunks_remain(began);
    send_record(name);
    cli_add_to_failure("the object was stored, but the chunks of the earlier one remain");
    object_purge(bucket, earlier);
    cli_add_to_failure(NULL);
    if (flag_on("json"))
        json_print(upload.record);
    else
        output_line("Stored %s > %.*s, %.*s", bucket, CLI_S(name),
                    CLI_S(output_size(json_get_int(upload.record, "size"))));
    interrupt_undo_with(NULL);
}
