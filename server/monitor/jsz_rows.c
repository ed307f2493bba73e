#include "server/monitor/jsz_rows.h"

#include "base/arena.h"
#include "jetstream/config/js_time.h"

#include <math.h>

ROW_TABLE(replica, ROW_STRING(replica_row, name, "name"), ROW_NUMBER(replica_row, lag, "lag"),
          ROW_NUMBER(replica_row, active, "active"), ROW_FLAG(replica_row, current, "current"),
          ROW_FLAG(replica_row, offline, "offline"));

ROW_TABLE(repair, ROW_FLAG(repair_row, damaged, "damaged"), ROW_NUMBER(repair_row, missing, "missing"),
          ROW_NUMBER(repair_row, repaired, "repaired"), ROW_NUMBER(repair_row, lost, "lost"));

ROW_TABLE(group, ROW_STRING(group_row, name, "name"), ROW_STRING(group_row, leader, "leader"),
          ROW_OBJECTS(group_row, replicas, "replicas", replica_table),
          ROW_OBJECT(group_row, repair, "repair", repair_table));

ROW_TABLE(position, ROW_NUMBER(position_row, consumer, "consumer_seq"),
          ROW_NUMBER(position_row, stream, "stream_seq"),
          ROW_STRING(position_row, last_active, "last_active"));

ROW_TABLE(ordering, ROW_NUMBER(ordering_row, active_keys, "active_keys"),
          ROW_NUMBER(ordering_row, blocked_keys, "blocked_keys"),
          ROW_NUMBER(ordering_row, waiting, "waiting_messages"),
          ROW_FLAG(ordering_row, full, "look_ahead_full"));

ROW_TABLE(dead_letter, ROW_NUMBER(dead_letter_row, pending, "pending"),
          ROW_NUMBER(dead_letter_row, stored, "stored"), ROW_NUMBER(dead_letter_row, failures, "failures"),
          ROW_NUMBER(dead_letter_row, evicted, "evicted"), ROW_STRING(dead_letter_row, error, "error"));

ROW_TABLE(consumer_config, ROW_STRING(consumer_config_row, description, "description"),
          ROW_NUMBER(consumer_config_row, max_ack_pending, "max_ack_pending"),
          ROW_NUMBER(consumer_config_row, ack_wait, "ack_wait"));

ROW_TABLE(consumer, ROW_STRING(consumer_row, name, "name"), ROW_STRING(consumer_row, created, "created"),
          ROW_RAW(consumer_row, config, "config"), ROW_FLAG(consumer_row, paused, "paused"),
          ROW_OBJECT(consumer_row, ordering, "midge_ordering", ordering_table),
          ROW_OBJECT(consumer_row, dead_letter, "midge_dead_letter", dead_letter_table),
          ROW_OBJECT(consumer_row, delivered, "delivered", position_table),
          ROW_OBJECT(consumer_row, floor, "ack_floor", position_table),
          ROW_OBJECT(consumer_row, group, "cluster", group_table),
          ROW_NUMBER(consumer_row, ack_pending, "num_ack_pending"),
          ROW_NUMBER(consumer_row, redelivered, "num_redelivered"),
          ROW_NUMBER(consumer_row, waiting, "num_waiting"), ROW_NUMBER(consumer_row, pending, "num_pending"));

ROW_TABLE(external, ROW_STRING(external_row, api, "api"), ROW_STRING(external_row, deliver, "deliver"));

ROW_TABLE(error, ROW_STRING(error_row, description, "description"));

ROW_TABLE(origin, ROW_STRING(origin_row, name, "name"), ROW_OBJECT(origin_row, error, "error", error_table),
          ROW_STRING(origin_row, problem, "midge_problem"),
          ROW_OBJECT(origin_row, external, "external", external_table), ROW_NUMBER(origin_row, lag, "lag"),
          ROW_NUMBER(origin_row, active, "active"));

ROW_TABLE(tiering, ROW_STRING(tiering_row, problem, "problem"), ROW_NUMBER(tiering_row, lag, "upload_lag"),
          ROW_NUMBER(tiering_row, local_bytes, "local_bytes"),
          ROW_NUMBER(tiering_row, remote_bytes, "remote_bytes"),
          ROW_NUMBER(tiering_row, object_bytes, "object_bytes"),
          ROW_NUMBER(tiering_row, pending_bytes, "pending_bytes"),
          ROW_NUMBER(tiering_row, segments, "segments"),
          ROW_NUMBER(tiering_row, manifest_bytes, "manifest_bytes"),
          ROW_NUMBER(tiering_row, errors, "errors"));

ROW_TABLE(state, ROW_NUMBER(state_row, messages, "messages"), ROW_NUMBER(state_row, bytes, "bytes"),
          ROW_NUMBER(state_row, first, "first_seq"), ROW_NUMBER(state_row, last, "last_seq"),
          ROW_NUMBER(state_row, subjects, "num_subjects"), ROW_NUMBER(state_row, consumers, "consumer_count"),
          ROW_NUMBER(state_row, refused_copies, "midge_refused_copies"),
          ROW_OBJECT(state_row, tier, "midge_tier", tiering_table));

ROW_TABLE(stream_config, ROW_NUMBER(stream_config_row, max_messages, "max_msgs"),
          ROW_NUMBER(stream_config_row, max_bytes, "max_bytes"),
          ROW_STRING(stream_config_row, storage, "storage"),
          ROW_STRING(stream_config_row, discard, "discard"), ROW_FLAG(stream_config_row, sealed, "sealed"));

ROW_TABLE(letter_count, ROW_STRING(letter_count_row, stream, "stream"),
          ROW_STRING(letter_count_row, consumer, "consumer"), ROW_NUMBER(letter_count_row, count, "count"),
          ROW_NUMBER(letter_count_row, parts, "parts"), ROW_FLAG(letter_count_row, at_most, "at_most"));

ROW_TABLE(stream, ROW_STRING(stream_row, name, "name"),
          ROW_STRING(stream_row, raft_group, "stream_raft_group"),
          ROW_OBJECT(stream_row, group, "cluster", group_table),
          ROW_OBJECT(stream_row, state, "state", state_table), ROW_STRING(stream_row, created, "created"),
          ROW_RAW(stream_row, config, "config"), ROW_OBJECT(stream_row, mirror, "mirror", origin_table),
          ROW_OBJECTS(stream_row, sources, "sources", origin_table),
          ROW_OBJECTS(stream_row, letter_counts, "midge_dead_letters", letter_count_table),
          ROW_OBJECTS(stream_row, consumers, "consumer_detail", consumer_table));

ROW_TABLE(account, ROW_STRING(account_row, id, "id"), ROW_STRING(account_row, name, "name"),
          ROW_NUMBER(account_row, max_memory, "reserved_memory"),
          ROW_NUMBER(account_row, max_storage, "reserved_storage"),
          ROW_OBJECTS(account_row, streams, "stream_detail", stream_table));

ROW_TABLE(jsz, ROW_OBJECTS(jsz_row, accounts, "account_details", account_table));

/* Parses again with a larger buffer until the arrays and escaped strings fit. For a long text the first
 * buffer is as large as the text, which is usually enough, so that it is parsed once. */
bool jsz_read_json(struct arena *arena, const struct codec_json_table *table, slice json, void *row)
{
    enum { LONG_TEXT = 16384 };
    struct codec_json_error error;
    for (size_t size = json.len >= LONG_TEXT ? json.len : 0;;) {
        void *block = size == 0 ? NULL : arena_alloc(arena, size);
        if (size > 0 && block == NULL)
            return false;
        struct codec_arena room = codec_arena_on(block, size);
        struct codec_json_options o = {.arena = &room, .borrow = true};
        memset(row, 0, table->size);
        if (codec_json_read(table, row, json, &o, &error))
            return true;
        if (error.kind != CODEC_JSON_E_ROOM)
            return false;
        size = 2 * (room.used > room.cap ? room.used : room.cap) + 64;
    }
}

static void set_age(struct position_row *p, int64_t now)
{
    struct js_time time;
    p->age = NAN;
    if (p->last_active.len > 0 && js_time_read(p->last_active, &time))
        p->age = js_time_ns(time) < now ? ((double)now - (double)js_time_ns(time)) / 1e9 : 0;
}

static void set_ages(struct stream_row *row, int64_t now)
{
    struct consumer_row *consumers = row->consumers.items;
    for (size_t i = 0; i < row->consumers.count; i++) {
        set_age(&consumers[i].delivered, now);
        set_age(&consumers[i].floor, now);
    }
}

bool jsz_read_all(struct arena *arena, slice json, int64_t now, struct jsz_row *row)
{
    if (!jsz_read_json(arena, &jsz_table, json, row))
        return false;
    const struct account_row *accounts = row->accounts.items;
    for (size_t i = 0; i < row->accounts.count; i++) {
        struct stream_row *streams = accounts[i].streams.items;
        for (size_t k = 0; k < accounts[i].streams.count; k++) {
            streams[k].account = accounts[i].id;
            streams[k].account_name = accounts[i].name;
            set_ages(&streams[k], now);
        }
    }
    return true;
}

bool jsz_read_stream(struct arena *arena, slice json, struct stream_row *row)
{
    return jsz_read_json(arena, &stream_table, json, row);
}

bool jsz_read_consumer(struct arena *arena, slice json, struct consumer_row *row)
{
    return jsz_read_json(arena, &consumer_table, json, row);
}

bool jsz_read_group(struct arena *arena, slice json, struct group_row *row)
{
    return jsz_read_json(arena, &group_table, json, row);
}

bool jsz_read_stream_config(struct arena *arena, slice json, struct stream_config_row *row)
{
    return jsz_read_json(arena, &stream_config_table, json.len > 0 ? json : SLICE_LIT("{}"), row);
}

bool jsz_read_consumer_config(struct arena *arena, slice json, struct consumer_config_row *row)
{
    return jsz_read_json(arena, &consumer_config_table, json.len > 0 ? json : SLICE_LIT("{}"), row);
}
