/* The documents, files and small languages that other servers, users and the disk supply. The first byte of
 * the input is the letter of one of the `readers`. What a reader accepts must survive being written and read
 * again, where there is a writer, and must be safe to use. */
#include "base/arena.h"
#include "base/s2.h"
#include "base/text_file.h"
#include "base/timestamp.h"
#include "base/zone.h"
#include "base/zone_rule.h"
#include "delivery/delivery.h"
#include "fabric/link/dial.h"
#include "identity/restrictions.h"
#include "interest/transform.h"
#include "jetstream/assignments/assignment.h"
#include "jetstream/group_log/consumer_state_json.h"
#include "jetstream/raft_groups/manager_private.h"
#include "jetstream/group_log/peer_state.h"
#include "jetstream/stream/decimal.h"
#include "jetstream/stream/msg_ids.h"
#include "jetstream/stream/schedule.h"
#include "raft/files.h"
#include "server/config/flags.h"
#include "server/monitor/query.h"
#include "server/ocsp/ocsp_cache.h"
#include "sim/sim_env.h"
#include "store_fuzz.h"
#include "websocket/handshake.h"

#include <midge/subject.h>
#include <stdio.h>
#include <unistd.h>

#define NOW_S (SIM_EPOCH_NS / 1000000000)

enum { ARGUMENTS_MAX = 16 };

static struct codec_out growing(void)
{
    return (struct codec_out){.grow = array_grow_out};
}

/* Returns the first line, and moves `text` past it. */
static slice take_line(slice *text)
{
    const uint8_t *end = text->len == 0 ? NULL : memchr(text->ptr, '\n', text->len);
    slice line = slice_first(*text, end == NULL ? text->len : (size_t)(end - text->ptr));
    *text = slice_from(*text, line.len + 1);
    return line;
}

/* ---- JetStream's configurations ---- */

static bool read_stream(slice json, struct stream_config *config)
{
    struct js_failure why = {0};
    const struct stream_rules rules = {.pedantic = json.len % 4 == 0};
    if (!stream_config_read(json, json.len % 2 == 0, config, &why))
        return false;
    fuzz_check(why.error == JS_OK);
    if (stream_config_check(config, &rules, &why))
        return true;
    fuzz_check(why.error != JS_OK);
    stream_config_free(config);
    return false;
}

/* A configuration that the server accepts must load from its meta.inf after a restart. */
static void store_stream(const struct stream_config *config)
{
    struct codec_out file = growing();
    struct stream_config again;
    struct js_failure why = {0};
    int64_t created;
    stream_meta_write(&file, SIM_EPOCH_NS, config);
    fuzz_check(stream_meta_read(codec_out_slice(&file), true, &created, &again, &why));
    fuzz_check(created == SIM_EPOCH_NS && stream_config_equal(config, &again));
    stream_config_free(&again);
    free(file.ptr);
}

static void store_consumer(const struct consumer_config *config)
{
    struct codec_out file = growing();
    struct consumer_config again;
    struct js_failure why = {0};
    int64_t created;
    slice name;
    consumer_meta_write(&file, SIM_EPOCH_NS, SLICE_LIT("C"), config);
    fuzz_check(consumer_meta_read(codec_out_slice(&file), true, &created, &name, &again, &why));
    fuzz_check(consumer_config_level(config) == consumer_config_level(&again));
    consumer_config_check_update(config, &again, false, &why);
    consumer_config_free(&again);
    free(file.ptr);
}

/* The lines are a stream, an update of it, and a consumer. */
static void configurations(slice text)
{
    struct stream_config stream, update;
    struct consumer_config consumer;
    struct js_failure why = {0};
    if (!read_stream(take_line(&text), &stream))
        return;
    store_stream(&stream);
    if (read_stream(take_line(&text), &update)) {
        if (stream_config_check_update(&stream, &update, &why))
            store_stream(&update);
        stream_config_free(&update);
    }
    if (consumer_config_read(text, text.len % 2 == 0, &consumer, &why)) {
        if (consumer_config_check(&consumer, &(struct consumer_rules){.stream = &stream}, &why))
            store_consumer(&consumer);
        consumer_config_free(&consumer);
    }
    stream_config_free(&stream);
}

/* ---- the meta group ---- */

static bool use_stream(void *ctx, struct stream_assignment *a)
{
    struct codec_out entry = growing();
    struct js_failure why = {0};
    (void)ctx;
    stream_assignment_write(&entry, META_ASSIGN_STREAM, a);
    struct stream_assignment *again = stream_assignment_read(slice_from(codec_out_slice(&entry), 1), &why);
    fuzz_check(again != NULL && slice_eq(a->group.name, again->group.name));
    stream_assignment_free(again);
    stream_assignment_free(a);
    free(entry.ptr);
    return true;
}

static bool use_consumer(void *ctx, struct consumer_assignment *a)
{
    struct codec_out entry = growing();
    struct js_failure why = {0};
    (void)ctx;
    consumer_assignment_write(&entry, META_ASSIGN_CONSUMER_COMPRESSED, a);
    struct consumer_assignment *again = consumer_assignment_read(
        META_ASSIGN_CONSUMER_COMPRESSED, slice_from(codec_out_slice(&entry), 1), &why);
    fuzz_check(again != NULL && slice_eq(a->name, again->name));
    consumer_assignment_free(again);
    consumer_assignment_free(a);
    free(entry.ptr);
    return true;
}

static void assignments(slice text)
{
    struct js_failure why = {0};
    struct stream_assignment *stream = stream_assignment_read(text, &why);
    struct consumer_assignment *consumer = consumer_assignment_read(META_ASSIGN_CONSUMER, text, &why);
    if (stream != NULL)
        use_stream(NULL, stream);
    if (consumer != NULL)
        use_consumer(NULL, consumer);
}

/* The text is read as it is, and as the one literal of an S2 block. */
static void meta_snapshot(slice text)
{
    const struct meta_snapshot_reader reader = {.stream = use_stream, .consumer = use_consumer};
    struct js_failure why = {0};
    struct byte_buf block = {0};
    meta_snapshot_read(text, &reader, &why);
    buf_uv(&block, text.len);
    buf_u8(&block, 63 << 2);
    buf_u32(&block, (uint32_t)text.len - 1);
    buf_slice(&block, text);
    meta_snapshot_read(buf_view(&block), &reader, &why);
    buf_free(&block);
}

static void consumer_state(slice text)
{
    struct consumer_state state = {0}, again = {0};
    struct codec_out json = growing();
    struct codec_json_writer w = codec_json_writer_on(&json);
    char why[128];
    if (consumer_state_read_json(&state, text) &&
        consumer_state_check(&again, &state, true, why, sizeof why) == NULL) {
        fuzz_check(consumer_state_put_json(&w, &state));
        fuzz_check(consumer_state_read_json(&again, codec_out_slice(&json)));
    }
    consumer_state_free(&state);
    consumer_state_free(&again);
    free(json.ptr);
}

static void peer_reports(slice text)
{
    struct peer_state state;
    struct js_peer peer;
    struct client_info info;
    uint8_t room[CLIENT_INFO_ROOM];
    for (int bare = 0; bare < 2; bare++) {
        struct peer_event *told = peer_event_read(text, bare);
        if (told != NULL) {
            peer_event_to_peer(told, 0, &peer);
            fuzz_check(peer.name.len > 0);
            peer_event_free(told);
        }
    }
    peer_state_read(text, &state);
    client_info_read(text, &info, room);
}

/* ---- files ---- */

/* The bytes are every small file of a Raft group at once. */
static void raft_group_files(slice bytes)
{
    static const char *const names[] = {"tav.idx",    "peers.idx",   "peers.sum",
                                        "commit.idx", "promise.idx", "snapshots/snap.1.1"};
    static raft_id ids[RAFT_PEERS_MAX];
    struct sched *sched = sched_new(1);
    struct sim_disk *disk = sim_disk_new(sched);
    struct raft_files files;
    struct raft_vote_state vote;
    struct raft_peers peers;
    struct raft_snapshot_file snapshot;
    uint64_t commit;
    bool flag;
    char path[DISK_PATH_MAX];
    sim_disk_mkdirs(disk, "/g/snapshots");
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        fuzz_check(files_path(path, "/g", names[i]));
        if (bytes.len > 0 && (bytes.ptr[0] >> i & 1))
            fuzz_check(files_write_plain(sim_disk_base(disk), path, slice_from(bytes, 1)) == STORE_OK);
    }
    fuzz_check(raft_files_open(&files, sim_disk_base(disk), "/g", SLICE_LIT("g"), &flag) == 0);
    raft_files_load_vote(&files, &vote);
    raft_files_load_commit(&files, &commit);
    if (raft_files_load_peers(&files, &peers, ids, &flag) == 0 && flag)
        fuzz_check(peers.count <= RAFT_PEERS_MAX && raft_files_save_peers(&files, &peers) == 0);
    if (raft_files_load_snapshot(&files, UINT64_MAX, &snapshot, ids) == 0)
        free(snapshot.bytes);
    raft_files_close(&files);
    sim_disk_free(disk);
    sched_free(sched);
}

static void drop_line(void *ctx, enum log_level level, int64_t wall_ns, slice text)
{
    (void)ctx;
    (void)wall_ns;
    fuzz_check(level != LOG_FTL && text.len > 0);
}

/* The cache reads the real disk, so its file goes into a temporary directory. */
static void ocsp_cache_file(slice text)
{
    char dir[] = "/tmp/midge-fuzz-XXXXXX", path[64];
    fuzz_check(mkdtemp(dir) != NULL);
    snprintf(path, sizeof path, "%s/cache.json", dir);
    FILE *file = fopen(path, "wb");
    fuzz_check(file != NULL && fwrite(slice_ptr(text), 1, text.len, file) == text.len && fclose(file) == 0);
    struct sched *sched = sched_new(1);
    struct sim_world *world = sim_world_new(sched, NULL);
    struct sim_env *env = sim_env_new(sim_host_new(world, "10.0.0.1"), NULL);
    struct log *log = log_new(sim_env_base(env));
    fuzz_check(log != NULL);
    log_to_fn(log, drop_line, NULL);
    struct ocsp_cache *cache = ocsp_cache_new(sim_env_base(env), log);
    ocsp_cache_use(cache, &(struct opt_ocsp_cache){.dir = slice_str(dir)});
    fuzz_check(unlink(path) == 0 && rmdir(dir) == 0);
    struct ocsp_cache_counts counts = ocsp_cache_counts(cache);
    fuzz_check(counts.size == counts.good + counts.revoked + counts.unknown);
    ocsp_cache_free(cache);
    log_free(log);
    sim_env_free(env);
    sim_world_free(world);
    sched_free(sched);
}

static void message_ids(slice bytes)
{
    struct msg_ids ids = {0};
    uint64_t through;
    if (msg_ids_read(&ids, bytes, &through) == STORE_OK)
        fuzz_check(msg_ids_file_through(bytes) == through);
    msg_ids_free(&ids);
}

static void time_zone(slice bytes)
{
    struct zone *zone = zone_parse(bytes);
    struct zone_rule rule;
    bool is_rule = zone_rule_parse(bytes, &rule);
    for (int64_t at = -NOW_S; at < 4 * NOW_S; at += NOW_S / 3) {
        if (zone != NULL)
            zone_offset(zone, at);
        if (is_rule)
            zone_rule_offset(&rule, at);
    }
    zone_free(zone);
}

/* ---- small languages ---- */

/* The lines are a source, a destination and a subject. */
static void subject_transform(slice text)
{
    char err[TRANSFORM_ERROR_MAX];
    slice source = take_line(&text), destination = take_line(&text);
    struct codec_out out = growing();
    transform_check(source, destination, err, sizeof err);
    for (enum transform_use use = TRANSFORM_ANY; use <= TRANSFORM_IMPORT; use++) {
        struct transform *t = transform_new(source, destination, use, err, sizeof err);
        if (t != NULL && codec_subject_is_literal(text) && transform_matches(t, text))
            transform_apply(t, text, text.len, &out);
        if (t != NULL && use == TRANSFORM_IMPORT)
            transform_free(transform_reverse(t, err, sizeof err));
        transform_free(t);
    }
    fuzz_check(codec_out_ok(&out));
    free(out.ptr);
}

static void schedules_and_counters(slice text)
{
    struct schedule schedule;
    struct decimal number, zero;
    struct js_time time;
    struct codec_out out = growing();
    int64_t due;
    if (schedule_read(text, &schedule) &&
        schedule_next(&schedule, &(struct schedule_zone){0}, SIM_EPOCH_NS, SIM_EPOCH_NS, &due))
        fuzz_check(schedule.kind == SCHEDULE_AT || due > SIM_EPOCH_NS);
    if (decimal_read(text, &number)) {
        decimal_add(&out, number, decimal_negated(number));
        fuzz_check(decimal_read(codec_out_slice(&out), &zero) && zero.digits.len == 0);
    }
    if (js_time_read(text, &time))
        js_time_ns(time);
    else
        js_time_error(&out, text);
    free(out.ptr);
}

static void addresses_and_queries(slice text)
{
    struct cidr_block net;
    struct websocket_origin origin;
    slice host;
    uint16_t port;
    int seconds;
    bool detail;
    fuzz_check(!cidr_block_parse(text, &net) || net.bits <= 128);
    fuzz_check(!timestamp_read_time_of_day(text, &seconds) || (seconds >= 0 && seconds < 24 * 3600));
    fuzz_check(!dial_read_address(text, &host, &port) || host.len < text.len);
    websocket_origin_read(text, &origin);
    struct codec_arena arena = {.ptr = malloc(4 * text.len + 1), .cap = 4 * text.len};
    struct query query = {.text = text, .arena = &arena};
    fuzz_check(query_string(&query, "acc").len <= text.len);
    query_int(&query, "limit");
    query_uint(&query, "cid");
    query_subs(&query, &detail);
    free(arena.ptr);
}

/* The text is a file in any encoding, and its lines are the program's arguments. */
static void command_line(slice raw)
{
    struct arena *arena = arena_new(0);
    char *argv[ARGUMENTS_MAX + 1] = {(char *)(uintptr_t)"midge"};
    struct flags flags = {0};
    slice text, error = SLICE_EMPTY;
    int argc = 1;
    if (text_file_decode(arena_copy(arena, raw), arena, &text) == 0) {
        while (argc < ARGUMENTS_MAX && text.len > 0)
            argv[argc++] = (char *)(uintptr_t)arena_copy(arena, take_line(&text)).ptr;
        fuzz_check(flags_redact(argc, argv, arena) != NULL);
        fuzz_check(flags_parse(argc, argv, &flags, arena, &error) || error.len > 0);
    }
    arena_free(arena);
}

static void (*const readers['z' - 'a' + 1])(slice) = {
    [0] = assignments,
    ['c' - 'a'] = configurations,
    ['f' - 'a'] = command_line,
    ['i' - 'a'] = message_ids,
    ['k' - 'a'] = consumer_state,
    ['m' - 'a'] = meta_snapshot,
    ['o' - 'a'] = ocsp_cache_file,
    ['p' - 'a'] = peer_reports,
    ['q' - 'a'] = addresses_and_queries,
    ['r' - 'a'] = raft_group_files,
    ['s' - 'a'] = schedules_and_counters,
    ['t' - 'a'] = subject_transform,
    ['z' - 'a'] = time_zone,
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size > 0 && data[0] >= 'a' && data[0] <= 'z' && readers[data[0] - 'a'] != NULL)
        readers[data[0] - 'a'](slice_make(data + 1, size - 1));
    return 0;
}
