/* Parses and writes assignments and the meta group's snapshots as JSON. */
#include "jetstream/assignments/assignment.h"
#include "base/must.h"
#include "base/s2.h"
#include "jetstream/config/document.h"
#include "jetstream/config/fields.h"
#include "jetstream/config/metadata.h"

#include <stdio.h>
#include <stdlib.h>

/* ---- groups ---- */

ENUM_WORDS(store, WORDS_PLAIN, "file", "memory")
ENUM_WORDS(retention, WORDS_PLAIN, "limits", "interest", "workqueue")

static const struct codec_json_field origin_rows[] = {
    FIELD(struct group_origin, peers, CODEC_JSON_T_STRINGS, KEEP),
    FIELD(struct group_origin, cluster, CODEC_JSON_T_STRING, OMIT),
    FIELD(struct group_origin, replicas, CODEC_JSON_T_INT, KEEP),
    FIELD_OBJECT(struct group_origin, placement, &stream_placement_table),
    {.name = "retention",
     .name_len = sizeof("retention") - 1,
     .type = CODEC_JSON_T_CUSTOM,
     .flags = OMIT,
     .offset = offsetof(struct group_origin, retention),
     .size = sizeof(enum stream_retention),
     .has = 1 + offsetof(struct group_origin, has_retention),
     .read = retention_read,
     .write = retention_write},
};
static const struct codec_json_table origin_table =
    CODEC_JSON_TABLE("server.desiredRaftGroupOrigin", struct group_origin, origin_rows);

#define D struct group_desired
static const struct codec_json_field desired_rows[] = {
    FIELD_TIME_FIXED(D, created, "created"),        FIELD(D, id, CODEC_JSON_T_STRING, KEEP),
    FIELD(D, term, CODEC_JSON_T_UINT, OMIT),        FIELD(D, peers, CODEC_JSON_T_STRINGS, KEEP),
    FIELD(D, cluster, CODEC_JSON_T_STRING, OMIT),   FIELD(D, preferred, CODEC_JSON_T_STRING, OMIT),
    FIELD(D, scale_down, CODEC_JSON_T_BOOL, OMIT),  FIELD(D, move, CODEC_JSON_T_BOOL, OMIT),
    FIELD(D, cancel_move, CODEC_JSON_T_BOOL, OMIT), FIELD(D, removed, CODEC_JSON_T_STRINGS, OMIT),
    FIELD(D, members, CODEC_JSON_T_STRINGS, OMIT),  FIELD_OBJECT(D, origin, &origin_table),
};
#undef D
static const struct codec_json_table desired_table =
    CODEC_JSON_TABLE("server.desiredRaftGroup", struct group_desired, desired_rows);

#define G struct asset_group
static const struct codec_json_field group_rows[] = {
    FIELD(G, name, CODEC_JSON_T_STRING, KEEP),
    FIELD(G, peers, CODEC_JSON_T_STRINGS, KEEP),
    FIELD_ENUM(G, store, KEEP, store),
    FIELD(G, cluster, CODEC_JSON_T_STRING, OMIT),
    FIELD(G, preferred, CODEC_JSON_T_STRING, OMIT),
    FIELD(G, scale_up, CODEC_JSON_T_BOOL, OMIT),
    FIELD(G, excluded, CODEC_JSON_T_STRINGS, OMIT),
    FIELD_OBJECT(G, desired, &desired_table),
    CODEC_JSON_FIELD(G, holder, "midge_holder", CODEC_JSON_T_STRING, OMIT),
};
#undef G
static const struct codec_json_table group_table =
    CODEC_JSON_TABLE("server.raftGroup", struct asset_group, group_rows);

bool asset_group_has(const struct asset_group *g, slice peer)
{
    return js_list_has(&g->peers, peer);
}

bool asset_group_equal(const struct asset_group *a, const struct asset_group *b)
{
    return js_document_equal(&group_table, a, b);
}

/* ---- the documents ---- */

/* A group is always written, as null when there is none. */
#define GROUP(T) CODEC_JSON_FIELD_OBJECT(T, group, has_group, "group", KEEP, &group_table)

#define S struct stream_assignment
static const struct codec_json_field stream_rows[] = {
    FIELD_OBJECT(S, client, &client_info_table),
    FIELD_TIME_FIXED(S, created, "created"),
    FIELD(S, stream, CODEC_JSON_T_RAW, KEEP),
    GROUP(S),
    FIELD(S, sync, CODEC_JSON_T_STRING, KEEP),
    FIELD(S, subject, CODEC_JSON_T_STRING, OMIT),
    FIELD(S, reply, CODEC_JSON_T_STRING, OMIT),
    FIELD(S, restore_state, CODEC_JSON_T_RAW, OMIT),
    CODEC_JSON_FIELD(S, had_restore_state, "midge_restore", CODEC_JSON_T_BOOL, CODEC_JSON_READ_ONLY),
    CODEC_JSON_FIELD(S, consumers, "Consumers", CODEC_JSON_T_RAW, CODEC_JSON_READ_ONLY),
};
#undef S
enum { STREAM_ROWS = countof(stream_rows) };
static const struct codec_json_table stream_table =
    CODEC_JSON_TABLE("server.streamAssignment", struct stream_assignment, stream_rows);

#define C struct consumer_assignment
static const struct codec_json_field consumer_rows[] = {
    FIELD_OBJECT(C, client, &client_info_table),
    FIELD_TIME_FIXED(C, created, "created"),
    FIELD(C, name, CODEC_JSON_T_STRING, KEEP),
    CODEC_JSON_FIELD(C, stream_name, "stream", CODEC_JSON_T_STRING, KEEP),
    FIELD(C, consumer, CODEC_JSON_T_RAW, KEEP),
    GROUP(C),
    FIELD(C, subject, CODEC_JSON_T_STRING, OMIT),
    FIELD(C, reply, CODEC_JSON_T_STRING, OMIT),
    FIELD(C, state, CODEC_JSON_T_RAW, OMIT),
};
#undef C
static const struct codec_json_table consumer_table =
    CODEC_JSON_TABLE("server.consumerAssignment", struct consumer_assignment, consumer_rows);

/* ---- reading ---- */

/* Checks whether this server can run the configuration. Sets `*why` to an allocated reason if it has unknown
 * fields or values, or requires a higher API level, otherwise to NULL. */
static void check_supported(const struct js_failure *strict, const struct codec_json_map *metadata,
                            char **why)
{
    static const char prefix[] = "json: ";
    char text[JS_FAILURE_TEXT + 64];
    slice level = js_metadata_required(metadata);
    *why = NULL;
    if (strict->error != JS_OK) {
        const char *found = strstr(strict->text, prefix);
        snprintf(text, sizeof(text), found == NULL ? "stopped - %s" : "unsupported - config error: %s",
                 found == NULL ? strict->text : found + sizeof(prefix) - 1);
    } else if (!js_metadata_supported(metadata)) {
        snprintf(text, sizeof(text), "unsupported - required API level: %.*s, current API level: %d",
                 (int)(level.len < 64 ? level.len : 64), (const char *)level.ptr, JS_API_LEVEL);
    } else {
        return;
    }
    *why = must_strdup(text);
}

static void hide_secrets(struct client_info *c)
{
    c->jwt = c->issuer_key = SLICE_EMPTY;
}

/* Parses a configuration into the zeroed `config`. An unknown field is skipped and reported in `strict`. */
static bool read_config(const struct codec_json_table *table, void *config, slice json,
                        struct js_failure *strict, struct js_failure *why)
{
    return js_document_read_stored(table, config, json, true, strict) ||
           (strict->error == JS_ERR_INSUFFICIENT_RESOURCES
                ? js_fail(why, strict->error)
                : js_document_read_stored(table, config, json, false, why));
}

static bool read_stream_config(struct stream_assignment *a, struct js_failure *why)
{
    struct js_failure strict = {0};
    if (!read_config(&stream_config_table, &a->config, a->stream, &strict, why))
        return false;
    if (a->config.name.len == 0 && !js_fail_text(why, JS_ERR_INVALID_JSON, "%s", "stream without a name"))
        return false;
    check_supported(&strict, &a->config.metadata, &a->unsupported);
    return true;
}

struct stream_assignment *stream_assignment_read(slice json, struct js_failure *why)
{
    struct stream_assignment *a = must_calloc(1, sizeof(*a));
    a->created = js_time_at(STORE_TIME_NONE);
    if (!js_document_read(&stream_table, a, json, false, why) || !read_stream_config(a, why)) {
        stream_assignment_free(a);
        return NULL;
    }
    hide_secrets(&a->client);
    return a;
}

static bool read_consumer_config(struct consumer_assignment *a, struct js_failure *why)
{
    struct js_failure strict = {0};
    if (!read_config(&consumer_config_table, &a->config, a->consumer, &strict, why))
        return false;
    if ((a->name.len == 0 || a->name.len > JS_NAME_MAX || a->consumer.len == 0) &&
        !js_fail_text(why, JS_ERR_INVALID_JSON, "%s",
                      "consumer without a possible name, or without a configuration"))
        return false;
    check_supported(&strict, &a->config.metadata, &a->unsupported);
    return true;
}

static struct consumer_assignment *read_consumer(slice json, struct js_failure *why)
{
    struct consumer_assignment *a = must_calloc(1, sizeof(*a));
    a->created = js_time_at(STORE_TIME_NONE);
    if (!js_document_read(&consumer_table, a, json, false, why) || !read_consumer_config(a, why)) {
        consumer_assignment_free(a);
        return NULL;
    }
    hide_secrets(&a->client);
    return a;
}

static bool fail_to_decompress(struct js_failure *why, enum s2_rc rc)
{
    return rc == S2_NO_MEMORY ? js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES)
                              : js_fail_text(why, JS_ERR_INVALID_JSON, "%s", s2_rc_text(rc));
}

struct consumer_assignment *consumer_assignment_read(enum meta_op op, slice body, struct js_failure *why)
{
    uint8_t *json;
    size_t len;
    if (op != META_ASSIGN_CONSUMER_COMPRESSED)
        return read_consumer(body, why);
    enum s2_rc rc = s2_stream_decode(body, META_ENTRY_MAX, &json, &len);
    if (rc != S2_OK) {
        fail_to_decompress(why, rc);
        return NULL;
    }
    struct consumer_assignment *a = read_consumer(slice_make(json, len), why);
    free(json);
    return a;
}

bool stream_assignment_config(const struct stream_assignment *a, struct stream_config *to)
{
    const struct group_desired *d = &a->group.desired;
    if (!stream_config_copy(to, &a->config))
        return false;
    /* suspend_interest_retention is meant for Go servers. midge uses stream_set_migrating instead. */
    bool stays_interest = to->retention == RETENTION_INTEREST && d->origin.retention == RETENTION_INTEREST;
    if (a->group.has_desired && d->has_origin && d->origin.has_retention && !stays_interest)
        to->retention = RETENTION_LIMITS;
    return true;
}

struct stream_assignment *stream_assignment_ref(struct stream_assignment *a)
{
    if (a != NULL)
        a->extra_refs++;
    return a;
}

void stream_assignment_free(struct stream_assignment *a)
{
    if (a == NULL || a->extra_refs-- > 0)
        return;
    stream_config_free(&a->config);
    free(a->unsupported);
    free(a->memory);
    free(a);
}

struct consumer_assignment *consumer_assignment_ref(struct consumer_assignment *a)
{
    if (a != NULL)
        a->extra_refs++;
    return a;
}

void consumer_assignment_free(struct consumer_assignment *a)
{
    if (a == NULL || a->extra_refs-- > 0)
        return;
    consumer_config_free(&a->config);
    free(a->unsupported);
    free(a->memory);
    free(a);
}

/* ---- writing ---- */

static void fail(struct codec_out *out)
{
    out->len = out->cap + 1;
}

/* Writes the JSON document, followed by a line feed. */
static void write_line(struct codec_out *out, const struct codec_json_table *table, const void *document)
{
    struct codec_json_writer w = codec_json_writer_on(out);
    codec_json_write(&w, table, document);
    codec_out_byte(out, '\n');
}

void stream_assignment_write(struct codec_out *out, enum meta_op op, const struct stream_assignment *a)
{
    struct stream_assignment shown = *a;
    SCOPED_OUT config = js_out();
    hide_secrets(&shown.client);
    if (a->stream.len == 0) {
        struct codec_json_writer w = codec_json_writer_on(&config);
        stream_config_write(&w, &a->config);
        shown.stream = codec_out_ok(&config) ? codec_out_slice(&config) : SLICE_EMPTY;
    }
    codec_out_byte(out, (char)op);
    write_line(out, &stream_table, &shown);
    if (!codec_out_ok(&config))
        fail(out);
}

/* Appends the JSON to `out`, compressed as an S2 stream. */
static void compress_entry(struct codec_out *out, slice json)
{
    size_t room = s2_stream_bound(S2_FAST, json.len);
    struct s2_table *t = must_malloc(sizeof(*t));
    uint8_t *packed = malloc(room);
    if (packed == NULL)
        fail(out);
    else
        codec_out_put(out, slice_make(packed, s2_stream_encode(t, S2_FAST, json, packed)));
    free(t);
    free(packed);
}

size_t consumer_assignment_write(struct codec_out *out, enum meta_op op, const struct consumer_assignment *a)
{
    struct consumer_assignment shown = *a;
    SCOPED_OUT config = js_out(), json = js_out();
    hide_secrets(&shown.client);
    /* Only the compressed entry carries the initial state, which is outdated by the time of a later entry. */
    if (op != META_ASSIGN_CONSUMER_COMPRESSED)
        shown.state = SLICE_EMPTY;
    if (a->consumer.len == 0) {
        struct codec_json_writer w = codec_json_writer_on(&config);
        consumer_config_write(&w, &a->config);
        shown.consumer = codec_out_ok(&config) ? codec_out_slice(&config) : SLICE_EMPTY;
    }
    codec_out_byte(out, (char)op);
    if (op == META_ASSIGN_CONSUMER_COMPRESSED) {
        write_line(&json, &consumer_table, &shown);
        if (codec_out_ok(&json))
            compress_entry(out, codec_out_slice(&json));
    } else {
        write_line(out, &consumer_table, &shown);
    }
    if (!codec_out_ok(&config) || !codec_out_ok(&json))
        fail(out);
    return json.len;
}

/* ---- snapshots ---- */

/* The block states its own length. This limit is room for about a million assignments. */
#define SNAPSHOT_JSON_MAX ((size_t)1 << 30)

/* Opens an assignment's object with `client` and `created`. Of the client it keeps only the account, the
 * service and the cluster. */
static void put_head(struct codec_json_writer *w, const struct client_info *client, struct js_time created)
{
    const struct client_info shown = {
        .account = client->account, .service = client->service, .cluster = client->cluster};
    codec_json_object(w);
    codec_json_key(w, SLICE_LIT("client"));
    codec_json_write(w, &client_info_table, &shown);
    codec_json_key(w, SLICE_LIT("created"));
    js_time_write(w, created);
}

static void put_group(struct codec_json_writer *w, const struct asset_group *g, bool has)
{
    codec_json_key(w, SLICE_LIT("group"));
    if (has)
        codec_json_write(w, &group_table, g);
    else
        codec_json_null(w);
}

void meta_snapshot_begin(struct meta_snapshot *s)
{
    s->json = js_out();
    s->w = codec_json_writer_on(&s->json);
    codec_json_array(&s->w);
}

void meta_snapshot_stream(struct meta_snapshot *s, const struct stream_assignment *a)
{
    put_head(&s->w, &a->client, a->created);
    codec_json_key(&s->w, SLICE_LIT("stream"));
    codec_json_raw(&s->w, a->stream);
    put_group(&s->w, &a->group, a->has_group);
    codec_json_put_string(&s->w, "sync", a->sync);
    /* The server that will receive the stream's backup may learn of the stream only from this meta snapshot.
     * The flag makes it wait for the backup. */
    if (a->restore_state.len > 0 || a->had_restore_state) {
        codec_json_key(&s->w, SLICE_LIT("midge_restore"));
        codec_json_raw(&s->w, SLICE_LIT("true"));
    }
    codec_json_key(&s->w, SLICE_LIT("Consumers"));
    codec_json_array(&s->w);
}

void meta_snapshot_consumer(struct meta_snapshot *s, const struct consumer_assignment *a)
{
    put_head(&s->w, &a->client, a->created);
    codec_json_put_string(&s->w, "name", a->name);
    codec_json_put_string(&s->w, "stream", a->stream_name);
    codec_json_key(&s->w, SLICE_LIT("consumer"));
    codec_json_raw(&s->w, a->consumer);
    put_group(&s->w, &a->group, a->has_group);
    /* A replica without the initial state could become the leader, and start like a new consumer. */
    if (a->state.len > 0) {
        codec_json_key(&s->w, SLICE_LIT("state"));
        codec_json_raw(&s->w, a->state);
    }
    codec_json_object_end(&s->w);
}

void meta_snapshot_stream_end(struct meta_snapshot *s)
{
    codec_json_array_end(&s->w);
    codec_json_object_end(&s->w);
}

bool meta_snapshot_end(struct meta_snapshot *s, uint8_t **block, size_t *len)
{
    codec_json_array_end(&s->w);
    slice json = codec_out_slice(&s->json);
    bool ok = codec_out_ok(&s->json) && json.len <= SNAPSHOT_JSON_MAX;
    *block = NULL;
    *len = 0;
    if (ok && json.len > 2) {
        struct s2_table *t = must_malloc(sizeof(*t));
        *block = malloc(s2_block_bound(json.len));
        ok = *block != NULL;
        if (ok)
            *len = s2_block_encode(t, json, true, *block);
        free(t);
    }
    if (!ok) {
        free(*block);
        *block = NULL;
    }
    free(s->json.ptr);
    return ok;
}

/* Calls `take` for each element of the array `json`. A null counts as an empty array. */
static bool for_each_element(slice json, bool (*take)(void *ctx, slice element, struct js_failure *),
                             void *ctx, struct js_failure *why)
{
    struct codec_json p;
    struct codec_json_token token;
    slice element;
    codec_json_init(&p, json);
    enum codec_json_event e = codec_json_next(&p, &token);
    if (e == CODEC_JSON_NULL)
        return true;
    if (e != CODEC_JSON_ARRAY)
        return js_fail_text(why, JS_ERR_INVALID_JSON, "%s", "not an array");
    while ((e = codec_json_next(&p, &token)) != CODEC_JSON_ARRAY_END) {
        if (e == CODEC_JSON_BAD || !codec_json_skip(&p, e, &token, &element))
            return js_fail_text(why, JS_ERR_INVALID_JSON, "damaged at byte %zu", p.error_at);
        if (!take(ctx, element, why))
            return false;
    }
    return true;
}

struct reading {
    const struct meta_snapshot_reader *to;
    /* A copy of the current stream's name, because the callback has taken ownership of its assignment. */
    uint8_t stream[JS_NAME_MAX];
    size_t stream_len;
};

/* Gives the consumer's assignment its own copy of the stream's name, because the stream's assignment may be
 * freed first. */
static bool copy_stream_name(struct consumer_assignment *a, slice stream, struct js_failure *why)
{
    struct consumer_assignment own;
    a->stream_name = stream;
    if (!js_document_copy(&consumer_table, &own, a))
        return js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
    free(a->memory);
    *a = own;
    return true;
}

static bool take_consumer(void *ctx, slice json, struct js_failure *why)
{
    const struct reading *r = ctx;
    struct consumer_assignment *a = consumer_assignment_read(META_ASSIGN_CONSUMER, json, why);
    if (a == NULL)
        return false;
    if (a->stream_name.len == 0 && !copy_stream_name(a, slice_make(r->stream, r->stream_len), why)) {
        consumer_assignment_free(a);
        return false;
    }
    return r->to->consumer(r->to->ctx, a);
}

/* Copies the assignment into new memory without the JSON of its consumers, which may be long. The caller
 * frees the old memory. */
static bool drop_consumers_json(struct stream_assignment *a, struct js_failure *why)
{
    struct stream_assignment own;
    a->consumers = SLICE_EMPTY;
    if (!js_document_copy(&stream_table, &own, a))
        return js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
    *a = own;
    return true;
}

static bool take_stream(void *ctx, slice json, struct js_failure *why)
{
    struct reading *r = ctx;
    struct stream_assignment *a = stream_assignment_read(json, why);
    if (a == NULL)
        return false;
    void *memory = a->memory;
    slice consumers = a->consumers, name = a->config.name;
    if (!drop_consumers_json(a, why)) {
        stream_assignment_free(a);
        return false;
    }
    memcpy(r->stream, name.ptr, name.len);
    r->stream_len = name.len;
    bool ok = r->to->stream(r->to->ctx, a) &&
              (consumers.len == 0 || for_each_element(consumers, take_consumer, r, why));
    free(memory);
    return ok;
}

bool meta_snapshot_read(slice block, const struct meta_snapshot_reader *to, struct js_failure *why)
{
    struct reading r = {.to = to};
    size_t len;
    if (block.len == 0)
        return true;
    enum s2_rc rc = s2_block_length(block, &len, NULL);
    if (rc == S2_OK && len > SNAPSHOT_JSON_MAX)
        return js_fail_text(why, JS_ERR_INVALID_JSON, "%s", "meta snapshot is larger than 1 GiB");
    uint8_t *json = rc == S2_OK ? malloc(len + 1) : NULL;
    if (rc == S2_OK && json == NULL)
        return js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
    if (rc == S2_OK)
        rc = s2_block_decode(block, json, len);
    bool ok = rc == S2_OK ? for_each_element(slice_make(json, len), take_stream, &r, why)
                          : fail_to_decompress(why, rc);
    free(json);
    return ok;
}

/* Only a durable file consumer with fewer replicas than its limits stream waits for a client's reset when all
 * its replicas are lost. A mirror's or source's consumer does not, as its reader knows the position. */
slice consumer_assignment_state_after_loss(const struct consumer_assignment *a,
                                           const struct stream_config *stream)
{
    const struct consumer_config *c = &a->config;
    bool waits = c->durable_name.len > 0 && !c->mem_storage && !c->sourcing && !c->direct &&
                 stream->retention == RETENTION_LIMITS && c->num_replicas > 0 &&
                 c->num_replicas < stream->num_replicas;
    return waits ? SLICE_LIT("{\"midge_lost\":true}") : SLICE_EMPTY;
}
