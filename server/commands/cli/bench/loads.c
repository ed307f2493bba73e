/* Builds a benchmark's traffic from its type and the flags. Each benchmark has its own stream and subjects.
 */
#include "server/commands/cli/api.h"
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/bench/bench_private.h"
#include "server/commands/cli/bucket.h"
#include "server/commands/cli/interrupt.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/settings.h"
#include "server/commands/cli/template.h"

#include "base/duration.h"

enum {
    SIZE = 128,
    /* The default count when publisher and subscriber are separate commands, which must agree. */
    MESSAGES = 100000,
    BATCH = 500,
    KEYS = 100000,
    KEYS_TO_GET = 10000,
    STREAM_BYTES = 256 << 20,
    RECORD_OVERHEAD = 128,
    ACK_PENDING = 1000,
    CLIENTS_MAX = 1000,
    ID_LEN = 10,
};
#define NUMBER_MAX INT64_C(10000000000)

const char *const load_titles[] = {"pub",          "sub",        "request", "js pub sync",
                                   "js pub async", "js consume", "kv put",  "kv get",
                                   "js fetch",     "js ordered", "serve"};

bool load_needs_jetstream(enum load load)
{
    return load >= LOAD_JS_SYNC && load != LOAD_SERVE;
}

static uint64_t bounded_flag_number(const char *flag, int64_t otherwise, int64_t most)
{
    int64_t n = flag_number(flag, otherwise);
    if (flag_given(flag) && (n < 1 || n > most))
        cli_fail(CLI_USAGE, "--%s must be from 1 to %lld", flag, (long long)most);
    return (uint64_t)n;
}

/* ---- the stream ---- */

static const char *stream;

static void delete_stream(void)
{
    cli_add_to_failure(
        cli_str(cli_format("the stream %s may remain; delete it with `midge stream rm`", stream)));
    connection_close();
    slice reply = api_try(cli_format("STREAM.DELETE.%s", stream), SLICE_EMPTY);
    if (api_error(reply) != API_STREAM_NOT_FOUND)
        api_check(reply, cli_format("stream %s", stream));
    cli_add_to_failure(NULL);
}

/* Creates the benchmark's stream. Its random description keeps the server from treating the request as a
 * repeated creation of an existing stream. */
static void create_stream(slice config, uint64_t bytes)
{
    stream = cli_str(json_get_text(config, "name"));
    if (api_stream_info(stream).len > 0)
        cli_fail(CLI_FAILED, "the stream %s exists; a benchmark creates its own, and deletes it afterwards",
                 stream);
    config =
        json_set(config, "description",
                 cli_format("\"Temporary data of midge bench, run %.*s\"", CLI_S(cli_random_text(ID_LEN))));
    config = flags_apply(json_set(config, "max_bytes", json_of_int((int64_t)bytes)));
    interrupt_undo_with(delete_stream);
    slice reply = api_try(cli_format("STREAM.CREATE.%s", stream), config);
    if (api_error(reply) != 0) {
        interrupt_undo_with(NULL);
        cli_add_to_failure("see --maxbytes, --storage and --replicas");
    }
    api_check(reply, SLICE_LIT("the benchmark's stream"));
}

static const char *own_name(const char *flag, bool (*is_valid)(const char *))
{
    if (flag_given(flag) && !is_valid(flag_text(flag)))
        cli_fail(CLI_USAGE, "\"%s\" is not a valid %s name", flag_text(flag), flag);
    return flag_given(flag) ? flag_text(flag)
                            : cli_str(cli_format("midge_bench_%.*s", CLI_S(cli_random_text(ID_LEN))));
}

static uint64_t record_size(const struct traffic *t)
{
    return t->subject.len + t->headers.len + t->payload.len + RECORD_OVERHEAD;
}

static void create_plain_stream(const struct traffic *t, uint64_t bytes)
{
    slice subject = t->keys > 0 ? cli_format("%.*s.*", CLI_S(t->subject)) : t->subject;
    slice config =
        json_set(SLICE_LIT("{}"), "name", json_of_text(slice_str(own_name("stream", name_is_token))));
    create_stream(json_set(config, "subjects", json_push(SLICE_EMPTY, json_of_text(subject))), bytes);
}

/* Stores messages for a load that reads. Returns how many. */
static uint64_t fill(struct traffic t, uint64_t count, int64_t duration)
{
    t.kind = TRAFFIC_STORE;
    t.title = "filling";
    t.senders = 1;
    t.random_keys = false;
    t.window = BATCH;
    t.count = count;
    t.duration = duration;
    t.rate = 0;
    return traffic_run(&t).messages;
}

/* ---- the loads ---- */

static void prepare_pulls(struct traffic *t, enum load load)
{
    bool counted = flag_given("msgs");
    uint64_t needed = counted ? t->count * record_size(t) : record_size(t);
    uint64_t bytes =
        bounded_flag_number("maxbytes", needed > STREAM_BYTES ? (int64_t)needed : STREAM_BYTES, INT64_MAX);
    const char *acks = load == LOAD_ORDERED ? "none" : flag_given("acks") ? flag_text("acks") : "explicit";
    const char *name = own_name("consumer", name_is_token);
    if (needed > bytes)
        cli_fail(CLI_USAGE, "the messages need a --maxbytes of %llu", (unsigned long long)needed);
    create_plain_stream(t, bytes);
    t->count = fill(*t, counted ? t->count : bytes / record_size(t), t->duration);
    t->kind = TRAFFIC_PULL;
    t->acks = acks[0] == 'n' ? ACKS_NONE : acks[0] == 'a' ? ACKS_ALL : ACKS_EXPLICIT;
    t->batch = bounded_flag_number("batch", BATCH, INT32_MAX);
    t->window = t->batch * (load == LOAD_FETCH ? 1 : 2);
    t->keys = t->number_count = 0;
    t->rate = 0;
    uint64_t pending =
        t->acks != ACKS_NONE && t->window * t->senders > ACK_PENDING ? t->window * t->senders : 0;
    slice config =
        cli_format("{\"ack_policy\":\"%s\",\"ack_wait\":%lld,\"max_ack_pending\":%llu,\"max_waiting\":%d,"
                   "\"mem_storage\":%s}",
                   acks, (long long)(3600 * NS_PER_SECOND), (unsigned long long)pending, 4 * CLIENTS_MAX,
                   load == LOAD_ORDERED ? "true" : "false");
    api_put_consumer(SLICE_LIT("the benchmark's consumer"), stream, name,
                     json_set(config, "durable_name", json_of_text(slice_str(name))), "create");
    t->subject = api_subject(cli_format("CONSUMER.MSG.NEXT.%s.%s", stream, name));
}

static void prepare_bucket(struct traffic *t, enum load load)
{
    const char *name = own_name("bucket", bucket_name_is_valid);
    slice keys = cli_format("$KV.%s", name);
    uint64_t bytes = bounded_flag_number("maxbytes", STREAM_BYTES, INT64_MAX);
    uint64_t fitting = bytes / 2 / record_size(t) / bounded_flag_number("history", 1, 64) + 1,
             usual = load == LOAD_KV_GET ? KEYS_TO_GET : KEYS;
    usual = usual < fitting ? usual : fitting;
    t->random_keys = flag_number("randomize", 0) != 0;
    t->keys = t->random_keys     ? bounded_flag_number("randomize", 0, NUMBER_MAX)
              : usual < t->count ? usual
                                 : t->count;
    t->subject = strcmp(settings_get()->api_prefix, "$JS.API") == 0 ? keys : api_subject(keys);
    t->kind = TRAFFIC_STORE;
    create_stream(json_set(bucket_config(BUCKET_KV, name), "max_msgs_per_subject",
                           json_of_int(flag_number("history", 1))),
                  bytes);
    if (load == LOAD_KV_PUT)
        return;
    fill(*t, t->keys, 0);
    t->kind = TRAFFIC_REQUEST;
    t->subject = api_subject(cli_format("DIRECT.GET.%s.%.*s", stream, CLI_S(keys)));
    t->headers = t->payload = SLICE_EMPTY;
    t->number_count = 0;
}

static slice file;

void load_read_payload(void)
{
    if (flag_given("payload"))
        file = connection_read_payload(flag_text("payload"));
}

int64_t load_payload_size(void)
{
    return flag_given("payload") ? (int64_t)file.len : flag_number("size", SIZE);
}

/* The payload is random, so that it is not as easy to compress as zeros. */
static slice payload_of(slice headers)
{
    int64_t size = load_payload_size();
    int64_t most = connection_max_payload();
    if (size < 0 || size > most - (int64_t)headers.len)
        cli_fail(CLI_USAGE, "a message may have at most %lld bytes on %.*s", (long long)most,
                 CLI_S(connection_address()));
    return flag_given("payload") ? file : cli_random_text((size_t)size);
}

/* Builds the header block. All frames have the same length, so only the templates that a number of fixed
 * width can replace are allowed. */
static void set_headers(struct traffic *t)
{
    struct codec_out out = cli_buffer();
    slice rest = given_headers();
    if (flag_on("dedup"))
        rest = cli_format("NATS/1.0\r\nNats-Msg-Id: {{ID}}%.*s",
                          CLI_S(rest.len > 0 ? slice_from(rest, strlen("NATS/1.0")) : SLICE_LIT("\r\n\r\n")));
    while (rest.len > 0) {
        if (!slice_starts(rest, SLICE_LIT("{{"))) {
            codec_out_byte(&out, (char)rest.ptr[0]);
            rest = slice_from(rest, 1);
            continue;
        }
        rest = slice_from(rest, strlen("{{"));
        if (!names_have("ID Count Cnt .ID .Count .Cnt", cli_split(&rest, '}')) ||
            !slice_starts(rest, SLICE_LIT("}")) || t->number_count == TRAFFIC_NUMBERS_MAX)
            cli_fail(CLI_USAGE,
                     "a benchmark's headers may have only the templates {{ID}} and {{Count}}, up to %d times",
                     TRAFFIC_NUMBERS_MAX);
        rest = slice_from(rest, 1);
        t->numbers[t->number_count++] = out.len;
        codec_out_put(&out, cli_format("%0*d", TRAFFIC_NUMBER_DIGITS, 0));
    }
    t->headers = codec_out_slice(&out);
}

static struct traffic common_traffic(enum load load, int64_t duration)
{
    bool outside = operand(0) != NULL && (load == LOAD_PUB || load == LOAD_SUB);
    struct traffic t = {.title = load_titles[load],
                        .senders = (size_t)bounded_flag_number("clients", 1, CLIENTS_MAX)};
    t.subject = operand(0) != NULL ? connection_subject(operand(0), load == LOAD_SUB || load == LOAD_SERVE)
                                   : cli_format("midge.bench.%.*s", CLI_S(cli_random_text(ID_LEN)));
    set_headers(&t);
    t.payload = payload_of(t.headers);
    t.keys = flag_on("multisubject") ? bounded_flag_number("multisubjectmax", KEYS, NUMBER_MAX) : 0;
    t.random_keys = flag_on("multisubjectrandomize");
    t.duration = flag_number("duration", 0);
    t.count = bounded_flag_number("msgs", outside && t.duration == 0 ? MESSAGES : INT64_MAX, NUMBER_MAX);
    if (t.count == INT64_MAX && t.duration == 0 && load != LOAD_SERVE)
        t.duration = duration;
    if (flag_number("throughput", 0) != 0)
        t.rate = (double)bounded_flag_number("throughput", 0, NUMBER_MAX);
    else if (flag_number("sleep", 0) > 0)
        t.rate = (double)(load == LOAD_SUB ? 1 : t.senders) * (double)NS_PER_SECOND /
                 (double)flag_number("sleep", 0);
    return t;
}

struct measurement load_run(enum load load, int64_t duration)
{
    struct traffic t = common_traffic(load, duration);
    uint64_t size = t.headers.len + t.payload.len;
    if (load != LOAD_PUB && load != LOAD_SUB)
        t.window = bounded_flag_number("batch", load == LOAD_JS_ASYNC ? BATCH : 1, INT32_MAX);
    if (load == LOAD_JS_SYNC)
        t.window = 1;
    switch (load) {
    case LOAD_PUB:
        t.kind = TRAFFIC_PUBLISH;
        break;
    case LOAD_SUB:
    case LOAD_SERVE:
        t.kind = load == LOAD_SUB ? TRAFFIC_FAN_OUT : TRAFFIC_REQUEST;
        t.receivers = t.senders;
        t.senders = operand(0) == NULL;
        break;
    case LOAD_REQUEST:
        t.kind = TRAFFIC_REQUEST;
        t.receivers = operand(0) == NULL;
        break;
    case LOAD_JS_SYNC:
    case LOAD_JS_ASYNC:
        t.kind = TRAFFIC_STORE;
        create_plain_stream(&t, bounded_flag_number("maxbytes", STREAM_BYTES, INT64_MAX));
        break;
    case LOAD_CONSUME:
    case LOAD_FETCH:
    case LOAD_ORDERED:
        prepare_pulls(&t, load);
        break;
    case LOAD_KV_PUT:
    case LOAD_KV_GET:
        prepare_bucket(&t, load);
        break;
    }
    struct measurement m = traffic_run(&t);
    if (load == LOAD_KV_GET)
        m.bytes = m.messages * size;
    interrupt_undo();
    interrupt_undo_with(NULL);
    return m;
}
