#include "server/monitor/metrics_rows.h"

#include "base/arena.h"
#include "jetstream/config/js_time.h"

#include <math.h>

#define NUMBER(T, member, key) CODEC_JSON_FIELD(struct T, member, key, CODEC_JSON_T_DOUBLE, 0)
#define STRING(T, member, key) CODEC_JSON_FIELD(struct T, member, key, CODEC_JSON_T_STRING, 0)
#define FLAG(T, member, key)   CODEC_JSON_FIELD(struct T, member, key, CODEC_JSON_T_BOOL, 0)
#define OBJECT(T, member, key, table) \
    CODEC_JSON_FIELD_OBJECT(struct T, member, has_##member, key, 0, &(table))
#define OBJECTS(T, member, key, table) CODEC_JSON_FIELD_OBJECTS(struct T, member, key, 0, &(table))
#define TABLE(name, ...)                                                  \
    static const struct codec_json_field name##_fields[] = {__VA_ARGS__}; \
    static const struct codec_json_table name##_table =                   \
        CODEC_JSON_TABLE(#name, struct name##_row, name##_fields)

TABLE(replica, STRING(replica_row, name, "name"), NUMBER(replica_row, lag, "lag"),
      FLAG(replica_row, current, "current"), FLAG(replica_row, offline, "offline"));

TABLE(repair, FLAG(repair_row, damaged, "damaged"), NUMBER(repair_row, missing, "missing"),
      NUMBER(repair_row, repaired, "repaired"), NUMBER(repair_row, lost, "lost"));

TABLE(group, STRING(group_row, name, "name"), STRING(group_row, leader, "leader"),
      OBJECTS(group_row, replicas, "replicas", replica_table),
      OBJECT(group_row, repair, "repair", repair_table));

TABLE(position, NUMBER(position_row, consumer, "consumer_seq"), NUMBER(position_row, stream, "stream_seq"),
      STRING(position_row, last_active, "last_active"));

TABLE(consumer, STRING(consumer_row, name, "name"),
      OBJECT(consumer_row, delivered, "delivered", position_table),
      OBJECT(consumer_row, floor, "ack_floor", position_table),
      OBJECT(consumer_row, group, "cluster", group_table),
      NUMBER(consumer_row, ack_pending, "num_ack_pending"),
      NUMBER(consumer_row, redelivered, "num_redelivered"), NUMBER(consumer_row, waiting, "num_waiting"),
      NUMBER(consumer_row, pending, "num_pending"));

TABLE(external, STRING(external_row, api, "api"), STRING(external_row, deliver, "deliver"));

TABLE(origin, STRING(origin_row, name, "name"), OBJECT(origin_row, external, "external", external_table),
      NUMBER(origin_row, lag, "lag"), NUMBER(origin_row, active, "active"));

TABLE(state, NUMBER(state_row, messages, "messages"), NUMBER(state_row, bytes, "bytes"),
      NUMBER(state_row, first, "first_seq"), NUMBER(state_row, last, "last_seq"),
      NUMBER(state_row, subjects, "num_subjects"), NUMBER(state_row, consumers, "consumer_count"));

TABLE(limits, NUMBER(limits_row, messages, "max_msgs"), NUMBER(limits_row, bytes, "max_bytes"));

TABLE(stream, STRING(stream_row, name, "name"), STRING(stream_row, raft_group, "stream_raft_group"),
      OBJECT(stream_row, group, "cluster", group_table), OBJECT(stream_row, state, "state", state_table),
      OBJECT(stream_row, limits, "config", limits_table), OBJECT(stream_row, mirror, "mirror", origin_table),
      OBJECTS(stream_row, sources, "sources", origin_table),
      OBJECTS(stream_row, consumers, "consumer_detail", consumer_table));

/* Reads with ever more room until the arrays and escaped strings fit. */
static bool read_document(struct arena *arena, const struct codec_json_table *table,
                          const struct text *document, void *row)
{
    struct codec_arena room = {.cap = 0};
    struct codec_json_error error;
    while (codec_out_ok(&document->out)) {
        struct codec_json_options o = {.arena = &room, .borrow = true};
        memset(row, 0, table->size);
        if (codec_json_read(table, row, codec_out_slice(&document->out), &o, &error))
            return true;
        size_t size = 2 * (room.used > room.cap ? room.used : room.cap) + 64;
        void *block = error.kind == CODEC_JSON_E_ROOM ? arena_alloc(arena, size) : NULL;
        if (block == NULL)
            return false;
        room = codec_arena_on(block, size);
    }
    return false;
}

static void set_age(struct position_row *p, int64_t now)
{
    struct js_time time;
    p->age = NAN;
    if (p->last_active.len > 0 && js_time_read(p->last_active, &time))
        p->age = js_time_ns(time) < now ? ((double)now - (double)js_time_ns(time)) / 1e9 : 0;
}

bool metrics_read_stream(struct arena *arena, const struct jsz_stream *d, int64_t now, struct stream_row *row)
{
    if (!read_document(arena, &stream_table, &d->document, row))
        return false;
    row->account = d->account;
    struct consumer_row *consumers = row->consumers.items;
    for (size_t i = 0; i < row->consumers.count; i++) {
        set_age(&consumers[i].delivered, now);
        set_age(&consumers[i].floor, now);
    }
    return true;
}

bool metrics_read_group(struct arena *arena, const struct text *document, struct group_row *row)
{
    return read_document(arena, &group_table, document, row);
}
