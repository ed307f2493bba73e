/* The session record in $MQTT_sess, as JSON.
 *
 * "origin", "id", "clean", "subs", "cons" and "pubrel" are the Go server's. It ignores the other members and
 * drops them when it saves the record, so they never describe a connection that it has served since.
 *
 * "expiry", "created", "connected", "left", "silence", "user" and "reader" are as in struct mqtt_lifecycle.
 * The last two identify the owner of the client ID. "options" has the filters' MQTT_OPTIONS_ALL, if any.
 * "interrupted" has the packet ID and hash of each struct mqtt_interrupted. "queue" names the session's
 * queue; "cons" and "pubrel" are then leftovers (convert.c). "queue_left" names a leftover queue. "will"
 * stays until it is published or withdrawn (will.c); release 0.3.0 ignores it without `due`.
 *
 * In "delivery", "last_id" and "id_offset" are as in struct mqtt_queue. "cursors" has the cursor of the
 * PUBREL feed, then two for each filter in the order of "subs". "flight" has, for each packet ID in use, the
 * ID, the FLIGHT_ flags, the sequence and 1 + the filter's index. "topics" has the subjects of the retained
 * messages in "flight", in order. "retained" says where each filter resumes its unsent retained messages.
 * "inherited" has, for a filter that took over messages of removed filters, their subjects and its own start.
 * "access" has each filter's MQTT_ACCESS_ flags, and "rules" the user's read permissions. "rules_digest" and
 * "rules_parts" describe read permissions that are stored outside the record (rules.c). */
#include "account/read_rules.h"
#include "base/must.h"
#include "client/login_record.h"
#include "mqtt/session/queue_private.h"

#include <midge/json.h>
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    FLIGHT_QOS = 3,
    FLIGHT_RELEASED = 4,
    FLIGHT_RETAINED = 8,
    FLIGHT_FEED = 16,   /* The message comes from the filter's feed. */
    FLIGHT_PARENT = 32, /* The message comes from the feed of the filter's parent topic. */
    FLIGHT_OVERLAPS = 64,
    FLIGHT_COPY = 128, /* A copy of the unacknowledged message is stored (copies.c). */
    FLIGHT_NUMBERS = 4,
    FULL_CONFIGS_MAX = 64, /* with more consumers the record has only their names */
};

#define ROW(T, member, key, kind) CODEC_JSON_FIELD(T, member, key, CODEC_JSON_T_##kind, 0)

struct stored_will {
    slice subject, payload, properties, user;
    uint8_t qos;
    bool retain, configured;
    int64_t due;
    uint32_t delay;
    slice login;
};

static const struct codec_json_field will_fields[] = {
    ROW(struct stored_will, due, "due", INT),
    ROW(struct stored_will, delay, "delay", UINT),
    ROW(struct stored_will, subject, "subject", STRING),
    ROW(struct stored_will, payload, "payload", BYTES),
    ROW(struct stored_will, properties, "properties", BYTES),
    ROW(struct stored_will, qos, "qos", UINT),
    ROW(struct stored_will, retain, "retain", BOOL),
    ROW(struct stored_will, user, "user", STRING),
    ROW(struct stored_will, configured, "configured", BOOL),
    CODEC_JSON_FIELD(struct stored_will, login, "login", CODEC_JSON_T_RAW, CODEC_JSON_OMIT_EMPTY),
};
static const struct codec_json_table will_table = CODEC_JSON_TABLE("will", struct stored_will, will_fields);

/* ---- writing ---- */

/* An object that is left out when it gets no member. */
struct members {
    struct codec_json_writer *w;
    const char *name;
    bool open;
};

static void put_key(struct members *m, slice key)
{
    if (!m->open) {
        codec_json_key(m->w, slice_str(m->name));
        codec_json_object(m->w);
    }
    m->open = true;
    codec_json_key(m->w, key);
}

static void end_members(const struct members *m)
{
    if (m->open)
        codec_json_object_end(m->w);
}

static void write_filters(struct mqtt_session *s, struct codec_json_writer *w)
{
    struct members subs = {.w = w, .name = "subs"}, options = {.w = w, .name = "options"};
    uint32_t index = 0;
    MQTT_EACH_FILTER(s, f)
    {
        f->index = index++;
        put_key(&subs, f->link.key);
        codec_json_int(w, f->qos);
    }
    end_members(&subs);
    MQTT_EACH_FILTER(s, f)
    {
        if (f->options == 0)
            continue;
        put_key(&options, f->link.key);
        codec_json_int(w, f->options);
    }
    end_members(&options);
}

/* A group's consumer is left out: the Go server would delete it with the session. */
static void write_consumers(struct mqtt_session *s, struct codec_json_writer *w)
{
    struct members cons = {.w = w, .name = "cons"};
    SCOPED_OUT id = MUST_OUT;
    MQTT_EACH_FILTER(s, f)
    {
        for (size_t i = 0; i < 2 && f->group.len == 0; i++) {
            if (f->feeds[i] == NULL)
                continue;
            id.len = 0;
            slice key = i == 0 ? f->link.key : mqtt_parent_id(f->link.key, &id);
            put_key(&cons, key);
            mqtt_feed_write_config(f->feeds[i], s->feed_count > FULL_CONFIGS_MAX, w);
        }
    }
    for (const struct mqtt_feed *f = s->strays; f != NULL; f = f->next) {
        char key[2 * MQTT_NAME]; /* No filter has a space. */
        snprintf(key, sizeof key, "unused %s", f->consumer->durable);
        put_key(&cons, slice_str(key));
        mqtt_feed_write_config(f, true, w);
    }
    end_members(&cons);
    if (s->reader != NULL || s->queue_left)
        codec_json_put_string(w, s->queue_left ? "queue_left" : "queue", slice_str(s->hash));
    if (s->pubrel != NULL) {
        codec_json_key(w, SLICE_LIT("pubrel"));
        mqtt_feed_write_config(s->pubrel, false, w);
    }
}

static void write_packets_in_flight(const struct mqtt_entries *list, struct codec_json_writer *w)
{
    for (const struct mqtt_entry *e = list->first; e != NULL; e = e->next) {
        const struct mqtt_feed *feed = e->source.feed;
        if (mqtt_entry_is_shared(e))
            continue;
        codec_json_int(w, e->id);
        codec_json_int(w, e->qos | (e->state == MQTT_ENTRY_RELEASED ? FLIGHT_RELEASED : 0) |
                              (e->retained ? FLIGHT_RETAINED : 0) | (feed != NULL ? FLIGHT_FEED : 0) |
                              (e->parent ? FLIGHT_PARENT : 0) | (e->overlaps ? FLIGHT_OVERLAPS : 0) |
                              (e->has_copy ? FLIGHT_COPY : 0));
        codec_json_uint(w, e->source.seq);
        codec_json_int(w, e->filter == NULL ? 0 : e->filter->index + 1);
    }
}

/* Writes an element of "retained" or "inherited": the filter's index, a subject or list of subjects, and a
 * sequence. */
static void put_resume_point(const struct mqtt_filter *f, slice from, uint64_t seq,
                             struct codec_json_writer *w)
{
    codec_json_object(w);
    codec_json_put_int(w, "filter", f->index);
    codec_json_put_string(w, "from", from);
    codec_json_put_uint(w, "seq", seq);
    codec_json_object_end(w);
}

/* This sorts after all subjects. The session record has it as the resume point of a filter that has sent all
 * local retained messages, but still accepts those that are pulled from the hub. */
#define AFTER_ALL_SUBJECTS SLICE_LIT("\xf4\x8f\xbf\xbf")

/* Writes the topics of the retained messages in flight, and the subject at which each filter resumes sending
 * retained messages. That is its lowest waiting subject, because values that arrive late are unsorted. */
static void write_retained(struct mqtt_session *s, struct codec_json_writer *w)
{
    codec_json_key(w, SLICE_LIT("topics"));
    codec_json_array(w);
    for (const struct mqtt_entry *e = s->queue.publishes.first; e != NULL; e = e->next) {
        if (e->retained)
            codec_json_string(w, e->message->subject);
    }
    codec_json_array_end(w);
    codec_json_key(w, SLICE_LIT("retained"));
    codec_json_array(w);
    for (const struct mqtt_entry *e = s->queue.retained.first; e != NULL; e = e->next) {
        slice *least = &e->filter->retained_least;
        if (least->len == 0 || slice_cmp(e->message->subject, *least) < 0)
            *least = e->message->subject;
    }
    MQTT_EACH_FILTER(s, f)
    {
        if (f->retained_from != NULL)
            put_resume_point(f, slice_str(f->retained_from), f->retained_seq, w);
        else if (f->qos > 0 && f->retained_least.len > 0)
            put_resume_point(f, f->retained_least, f->retained_seq, w);
        else if (f->qos > 0 && f->takes_fetched)
            put_resume_point(f, AFTER_ALL_SUBJECTS, f->retained_seq, w);
        f->retained_least = SLICE_EMPTY;
    }
    codec_json_array_end(w);
}

static void write_inherited(struct mqtt_session *s, struct codec_json_writer *w)
{
    bool any = false;
    MQTT_EACH_FILTER(s, f)
    {
        if (!mqtt_filter_inherits(s, f))
            continue;
        if (!any) {
            codec_json_key(w, SLICE_LIT("inherited"));
            codec_json_array(w);
        }
        any = true;
        put_resume_point(f, slice_str(f->inherited), f->own_from, w);
    }
    if (any)
        codec_json_array_end(w);
}

static void write_access(struct mqtt_session *s, struct codec_json_writer *w)
{
    if (!mqtt_reader_note_access(s))
        return;
    codec_json_key(w, SLICE_LIT("access"));
    codec_json_array(w);
    MQTT_EACH_FILTER(s, f)
    {
        codec_json_int(w, f->access);
    }
    codec_json_array_end(w);
    if (s->rules != NULL && mqtt_permissions_fit_in_record(s)) {
        codec_json_put_string(w, "rules", slice_str(s->rules));
    } else if (s->rule_parts.count > 0) {
        codec_json_put_uint(w, "rules_digest", s->rule_parts.digest);
        codec_json_put_uint(w, "rules_parts", s->rule_parts.count);
    }
}

static void write_delivery(struct mqtt_session *s, struct codec_json_writer *w)
{
    codec_json_key(w, SLICE_LIT("delivery"));
    codec_json_object(w);
    codec_json_put_int(w, "last_id", s->queue.last_id);
    if (s->queue.id_offset != 0)
        codec_json_put_int(w, "id_offset", s->queue.id_offset);
    codec_json_key(w, SLICE_LIT("cursors"));
    codec_json_array(w);
    codec_json_uint(w, s->pubrel == NULL ? 0 : s->pubrel->cursor);
    MQTT_EACH_FILTER(s, f)
    {
        for (size_t i = 0; i < 2; i++)
            codec_json_uint(w, f->feeds[i] != NULL        ? f->feeds[i]->cursor
                               : i < mqtt_filter_parts(f) ? mqtt_filter_position(s, f, i)
                                                          : 0);
    }
    codec_json_array_end(w);
    codec_json_key(w, SLICE_LIT("flight"));
    codec_json_array(w);
    write_packets_in_flight(&s->queue.releases, w);
    write_packets_in_flight(&s->queue.parked, w);
    write_packets_in_flight(&s->queue.publishes, w);
    codec_json_array_end(w);
    write_retained(s, w);
    write_inherited(s, w);
    write_access(s, w);
    codec_json_object_end(w);
}

static void write_interrupted_releases(const struct mqtt_session *s, struct codec_json_writer *w)
{
    struct mqtt_interrupted r;
    if (s->interrupted.len == 0)
        return;
    codec_json_key(w, SLICE_LIT("interrupted"));
    codec_json_array(w);
    for (size_t at = 0; at < s->interrupted.len; at += sizeof r) {
        memcpy(&r, s->interrupted.ptr + at, sizeof r);
        codec_json_uint(w, r.packet_id);
        codec_json_uint(w, r.mark);
    }
    codec_json_array_end(w);
}

static void put_unless_zero(struct codec_json_writer *w, const char *key, int64_t value)
{
    if (value != 0)
        codec_json_put_int(w, key, value);
}

static void write_will(const struct mqtt_session *s, struct codec_json_writer *w)
{
    bool is_connected = s->client != NULL && !s->closed;
    const struct mqtt_will *will = !is_connected ? s->will : s->arms_will ? mqtt_of(s->client)->will : NULL;
    if (will == NULL || !s->lifecycle.has_will)
        return;
    const struct stored_will stored = {will->subject, will->payload, will->properties, slice_str(will->user),
                                       will->qos,     will->retain,  will->configured, s->lifecycle.will_due,
                                       will->delay,   will->login};
    codec_json_key(w, SLICE_LIT("will"));
    codec_json_write(w, &will_table, &stored);
}

bool mqtt_record_write(struct mqtt_session *s, struct codec_out *out)
{
    struct codec_json_writer w = codec_json_writer_on(out);
    bool delivers = s->feed_count > 0 || s->queue.by_id.count > 0;
    /* The PUBRELs that a Go server left must be in the queue before the record claims to list all. */
    bool complete = !s->adopted || (s->active && (s->pubrel == NULL || s->pubrel->backlog == 0));
    codec_json_object(&w);
    codec_json_put_string(&w, "origin", slice_str(s->account->host->node));
    codec_json_put_string(&w, "id", slice_str(s->id));
    if (s->lifecycle.clean)
        codec_json_put_bool(&w, "clean", true);
    /* Another server requests a handover only if the record has a lifecycle. */
    if (!s->account->host->alone || delivers || s->lifecycle.clean || s->client == NULL ||
        mqtt_is_v5(s->client) || s->has_will || mqtt_session_expiry(s) > 0) {
        put_unless_zero(&w, "expiry", s->lifecycle.expiry);
        put_unless_zero(&w, "created", s->lifecycle.created);
        put_unless_zero(&w, "connected", s->lifecycle.connected);
        put_unless_zero(&w, "left", s->lifecycle.left);
        put_unless_zero(&w, "silence", s->lifecycle.left == 0 ? s->lifecycle.silence : 0);
    }
    if (s->lifecycle.user != 0 && s->filters.count > 0) {
        codec_json_put_uint(&w, "user", s->lifecycle.user);
        codec_json_put_uint(&w, "reader", s->lifecycle.reader);
    }
    write_will(s, &w);
    write_interrupted_releases(s, &w);
    write_filters(s, &w);
    write_consumers(s, &w);
    if (delivers && !s->lifecycle.clean && (complete || s->queue.by_id.count > 0))
        write_delivery(s, &w);
    codec_json_object_end(&w);
    return codec_out_ok(out);
}

/* ---- reading ---- */

struct rest {
    uint64_t filter, seq;
    slice from;
};

struct record {
    slice origin, id, subs, cons, pubrel, options, queue, queue_left;
    struct stored_will will;
    bool has_will;
    struct codec_json_ints interrupted;
    struct mqtt_lifecycle lifecycle;
    struct delivery_state {
        uint16_t last_id, id_offset;
        struct codec_json_ints cursors, flight, access;
        slice rules;
        uint64_t rules_digest, rules_parts;
        struct codec_json_strings topics;
        /* Arrays of struct rest, which says where a filter's retained or inherited messages resume. */
        struct codec_json_array retained, inherited;
    } delivery;
    bool has_delivery;
    void *memory;
    /* While the record is applied: its session, and the filters in the order of "subs". */
    struct mqtt_session *session;
    struct mqtt_filter **filters;
    size_t filter_count;
    const struct permissions *newcomer; /* the connecting user's, during the check of a takeover */
};

struct consumer_config {
    slice durable, deliver;
    struct mqtt_consumer consumer;
};

static const struct codec_json_field rest_fields[] = {
    ROW(struct rest, filter, "filter", UINT),
    ROW(struct rest, seq, "seq", UINT),
    ROW(struct rest, from, "from", STRING),
};
static const struct codec_json_table rest_table = CODEC_JSON_TABLE("retained", struct rest, rest_fields);

static const struct codec_json_field delivery_fields[] = {
    ROW(struct delivery_state, id_offset, "id_offset", UINT),
    ROW(struct delivery_state, last_id, "last_id", UINT),
    ROW(struct delivery_state, cursors, "cursors", INTS),
    ROW(struct delivery_state, flight, "flight", INTS),
    ROW(struct delivery_state, access, "access", INTS),
    ROW(struct delivery_state, rules, "rules", STRING),
    ROW(struct delivery_state, rules_digest, "rules_digest", UINT),
    ROW(struct delivery_state, rules_parts, "rules_parts", UINT),
    ROW(struct delivery_state, topics, "topics", STRINGS),
    CODEC_JSON_FIELD_OBJECTS(struct delivery_state, inherited, "inherited", 0, &rest_table),
    CODEC_JSON_FIELD_OBJECTS(struct delivery_state, retained, "retained", 0, &rest_table),
};
static const struct codec_json_table delivery_table =
    CODEC_JSON_TABLE("delivery", struct delivery_state, delivery_fields);

static const struct codec_json_field record_fields[] = {
    ROW(struct record, origin, "origin", STRING),
    ROW(struct record, id, "id", STRING),
    ROW(struct record, lifecycle.clean, "clean", BOOL),
    ROW(struct record, lifecycle.expiry, "expiry", INT),
    ROW(struct record, lifecycle.created, "created", INT),
    ROW(struct record, lifecycle.connected, "connected", INT),
    ROW(struct record, lifecycle.left, "left", INT),
    ROW(struct record, lifecycle.silence, "silence", INT),
    ROW(struct record, lifecycle.user, "user", UINT),
    ROW(struct record, lifecycle.reader, "reader", UINT),
    ROW(struct record, subs, "subs", RAW),
    ROW(struct record, cons, "cons", RAW),
    ROW(struct record, pubrel, "pubrel", RAW),
    ROW(struct record, options, "options", RAW),
    ROW(struct record, interrupted, "interrupted", INTS),
    ROW(struct record, queue, "queue", STRING),
    ROW(struct record, queue_left, "queue_left", STRING),
    CODEC_JSON_FIELD_OBJECT(struct record, will, has_will, "will", 0, &will_table),
    CODEC_JSON_FIELD_OBJECT(struct record, delivery, has_delivery, "delivery", 0, &delivery_table),
};
static const struct codec_json_table record_table =
    CODEC_JSON_TABLE("server.mqttPersistedSession", struct record, record_fields);

static const struct codec_json_field consumer_fields[] = {
    ROW(struct consumer_config, durable, "durable_name", STRING),
    ROW(struct consumer_config, deliver, "deliver_subject", STRING),
    ROW(struct consumer_config, consumer.ack_wait, "ack_wait", INT),
    ROW(struct consumer_config, consumer.max_pending, "max_ack_pending", INT),
    ROW(struct consumer_config, consumer.inactive, "inactive_threshold", INT),
    ROW(struct consumer_config, consumer.in_memory, "mem_storage", BOOL),
    ROW(struct consumer_config, consumer.start, "opt_start_seq", UINT),
};
static const struct codec_json_table consumer_table =
    CODEC_JSON_TABLE("server.ConsumerConfig", struct consumer_config, consumer_fields);

static bool is_name(slice text)
{
    return text.len < MQTT_NAME && codec_subject_is_literal(text);
}

static enum mqtt_form form_of(const struct record *r)
{
    bool consumers = r->cons.len > sizeof "null" || r->pubrel.len > sizeof "null";
    if (r->queue_left.len > 0 || (r->queue.len > 0 && consumers))
        return MQTT_FORM_BOTH;
    return r->queue.len > 0 ? MQTT_FORM_QUEUE : consumers ? MQTT_FORM_CONSUMERS : MQTT_FORM_NONE;
}

/* The caller frees r->memory in any case. */
static bool parse(slice json, struct record *r)
{
    /* A number can take two bytes as JSON and eight in memory, and arrays grow by doubling. */
    size_t room = 12 * json.len + 1024;
    struct codec_json_error error;
    *r = (struct record){.memory = malloc(room)};
    struct codec_arena arena = codec_arena_on(r->memory, r->memory == NULL ? 0 : room);
    const struct codec_json_options options = {.arena = &arena, .borrow = true};
    struct mqtt_lifecycle *lifecycle = &r->lifecycle;
    if (!codec_json_read(&record_table, r, json, &options, &error))
        return false;
    if (r->origin.len == MQTT_HASH && is_name(r->origin))
        memcpy(lifecycle->origin, r->origin.ptr, MQTT_HASH);
    else
        lifecycle->created = 0; /* Without a valid origin, no server can be asked for a handover. */
    lifecycle->expiry = lifecycle->expiry > 0 ? lifecycle->expiry : 0;
    if (lifecycle->silence < 0 || lifecycle->silence > NS_PER_SECOND * 2 * UINT16_MAX)
        lifecycle->silence = 0;
    lifecycle->form = form_of(r);
    lifecycle->has_will = r->has_will;
    lifecycle->will_due = r->will.due > 0 ? r->will.due : 0;
    return lifecycle->expiry <= mqtt_expiry(UINT32_MAX - 1) && lifecycle->left >= 0 &&
           lifecycle->left <= INT64_MAX / 2;
}

static bool read_consumer(struct record *r, slice json, enum mqtt_feed_kind kind, struct mqtt_filter *filter)
{
    const struct mqtt_settings settings = mqtt_settings_now(r->session->account->host);
    struct consumer_config c = {
        .consumer = {.ack_wait = settings.ack_wait, .max_pending = settings.max_ack_pending}};
    uint8_t room[1024];
    struct codec_arena arena = codec_arena_on(room, sizeof room);
    const struct codec_json_options options = {.arena = &arena};
    struct codec_json_error error;
    if (json.len == 0 || slice_eq_str(json, "null"))
        return true;
    if (!codec_json_read(&consumer_table, &c, json, &options, &error) || !is_name(c.durable) ||
        !is_name(c.deliver))
        return false;
    memcpy(c.consumer.durable, c.durable.ptr, c.durable.len);
    memcpy(c.consumer.deliver, c.deliver.ptr, c.deliver.len);
    struct mqtt_feed *f = mqtt_feed_new(r->session, kind, filter, &c.consumer);
    if (r->session->feed_count <= FULL_CONFIGS_MAX)
        f->config = must_copy_as_string(json.ptr, json.len);
    return true;
}

/* The callback of read_members, which gets the key and the JSON value of one member. At least two bytes after
 * `key` are writable. */
typedef bool member_reader(struct record *r, uint8_t *key, size_t len, slice value);

static bool read_members(struct record *r, slice json, member_reader *read)
{
    struct codec_json p;
    struct codec_json_token tok;
    if (json.len == 0 || slice_eq_str(json, "null"))
        return true;
    uint8_t *key = malloc(3 * json.len + 2);
    codec_json_init(&p, json);
    bool ok = key != NULL && codec_json_next(&p, &tok) == CODEC_JSON_OBJECT;
    while (ok && codec_json_next(&p, &tok) == CODEC_JSON_KEY) {
        size_t len = codec_json_decode(&tok, key);
        slice value;
        enum codec_json_event first = codec_json_next(&p, &tok);
        ok = codec_json_skip(&p, first, &tok, &value) && read(r, key, len, value);
    }
    free(key);
    return ok;
}

static bool read_number(slice json, int64_t max, int64_t *n)
{
    struct codec_json p;
    struct codec_json_token tok;
    codec_json_init(&p, json);
    return codec_json_next(&p, &tok) == CODEC_JSON_NUMBER && codec_json_int64(&tok, n) && *n >= 0 &&
           *n <= max;
}

static bool read_sub(struct record *r, uint8_t *key, size_t len, slice value)
{
    int64_t qos;
    if (len == 0 || !read_number(value, 2, &qos) ||
        table_get(&r->session->filters, slice_make(key, len)) != NULL)
        return false;
    struct mqtt_filter *f = mqtt_filter_add(r->session, slice_make(key, len));
    f->qos = (uint8_t)(f->group.len > 0 && qos == 2 ? 1 : qos);
    r->filters[r->filter_count++] = f;
    return true;
}

static bool read_options(struct record *r, uint8_t *key, size_t len, slice value)
{
    int64_t options;
    struct mqtt_filter *f = table_get(&r->session->filters, slice_make(key, len));
    if (!read_number(value, MQTT_OPTIONS_ALL, &options))
        return false;
    if (f != NULL)
        f->options = (uint32_t)options;
    return true;
}

static bool read_consumer_member(struct record *r, uint8_t *key, size_t len, slice value)
{
    bool parent = len > 4 && memcmp(key + len - 4, " fwc", 4) == 0;
    if (parent) {
        len -= 2;
        key[len - 2] = '.';
        key[len - 1] = '>';
    }
    struct mqtt_filter *f = table_get(&r->session->filters, slice_make(key, len));
    if (f == NULL || f->group.len > 0 || f->feeds[parent] != NULL || r->session->queued)
        return read_consumer(r, value, MQTT_FEED_STRAY, NULL);
    return read_consumer(r, value, parent ? MQTT_FEED_PARENT : MQTT_FEED_FILTER, f);
}

static void set_cursor(struct mqtt_feed *f, int64_t cursor)
{
    if (f != NULL && !f->shared && cursor > 0)
        f->cursor = f->accepted = (uint64_t)cursor;
}

static bool read_packet_in_flight(struct record *r, size_t at, size_t *topics)
{
    const int64_t *n = r->delivery.flight.items + at;
    int64_t flags = n[1];
    bool released = flags & FLIGHT_RELEASED, retained = !released && (flags & FLIGHT_RETAINED);
    if (n[0] < 1 || n[0] > UINT16_MAX || (flags & FLIGHT_QOS) % 3 == 0 || n[2] < 0 || n[3] < 0 ||
        (uint64_t)n[3] > r->filter_count || (retained && *topics == r->delivery.topics.count))
        return false;
    struct mqtt_filter *f = n[3] == 0 || released ? NULL : r->filters[n[3] - 1];
    struct mqtt_feed *feed =
        f != NULL && !retained && (flags & FLIGHT_FEED) ? f->feeds[(flags & FLIGHT_PARENT) != 0] : NULL;
    if (r->session->queued && !retained && !released && (flags & FLIGHT_FEED) && n[2] > 0)
        feed = r->session->reader;
    const struct mqtt_entry e = {.id = (uint16_t)n[0],
                                 .qos = flags & FLIGHT_QOS,
                                 .state = released ? MQTT_ENTRY_RELEASED : MQTT_ENTRY_PUBLISH,
                                 .retained = retained,
                                 .parent = flags & FLIGHT_PARENT,
                                 .overlaps = !retained && (flags & FLIGHT_OVERLAPS),
                                 .has_copy = !retained && (flags & FLIGHT_COPY),
                                 .source = {.feed = feed, .seq = (uint64_t)n[2]},
                                 .filter = f,
                                 .options = f == NULL ? 0 : f->options};
    return mqtt_queue_restore(r->session, &e, retained ? r->delivery.topics.items[(*topics)++] : SLICE_EMPTY);
}

static bool read_resume_points(const struct record *r, const struct codec_json_array *list, bool are_retained)
{
    for (size_t i = 0; i < list->count; i++) {
        const struct rest *rest = (const struct rest *)list->items + i;
        struct mqtt_filter *f = rest->filter < r->filter_count ? r->filters[rest->filter] : NULL;
        char **text = f == NULL ? NULL : are_retained ? &f->retained_from : &f->inherited;
        if (text == NULL || *text != NULL)
            return false;
        *text = must_copy_as_string(rest->from.ptr, rest->from.len);
        *(are_retained ? &f->retained_seq : &f->own_from) = rest->seq;
    }
    return true;
}

static void read_access(const struct record *r)
{
    const struct delivery_state *d = &r->delivery;
    for (size_t i = 0; i < d->access.count && i < r->filter_count; i++)
        r->filters[i]->access = d->access.items[i] & MQTT_ACCESS_ALL;
    r->session->rule_parts = (struct mqtt_rule_parts){.digest = d->rules_digest, .count = d->rules_parts};
    if (d->rules.len > 0 && d->rules.len <= QUEUE_RULES_MAX && read_rules_are_valid(d->rules))
        r->session->rules = must_copy_as_string(d->rules.ptr, d->rules.len);
}

static bool read_delivery(struct record *r)
{
    const struct delivery_state *d = &r->delivery;
    size_t topics = 0;
    if (d->cursors.count != 1 + 2 * r->filter_count || d->flight.count % FLIGHT_NUMBERS != 0)
        return false;
    r->session->queue.last_id = d->last_id;
    r->session->queue.id_offset = d->id_offset;
    set_cursor(r->session->pubrel, d->cursors.items[0]);
    for (size_t i = 0; i < 2 * r->filter_count; i++) {
        int64_t cursor = d->cursors.items[1 + i];
        set_cursor(r->filters[i / 2]->feeds[i % 2], cursor);
        r->filters[i / 2]->positions[i % 2] = r->session->queued && cursor > 0 ? (uint64_t)cursor : 0;
    }
    for (size_t i = 0; i < d->flight.count; i += FLIGHT_NUMBERS) {
        if (!read_packet_in_flight(r, i, &topics))
            return false;
    }
    read_access(r);
    return read_resume_points(r, &d->retained, true) && read_resume_points(r, &d->inherited, false);
}

static bool read_will(const struct record *r)
{
    const struct stored_will *w = &r->will;
    if (!r->has_will)
        return true;
    if (w->qos > 2 || !codec_subject_is_literal(w->subject))
        return false;
    const struct mqtt_will will = {.qos = w->qos,
                                   .retain = w->retain,
                                   .delay = w->delay,
                                   .configured = w->configured,
                                   .login = w->login,
                                   .subject = w->subject,
                                   .payload = w->payload,
                                   .properties = w->properties};
    if (!mqtt_will_is_storable(NULL, &will))
        return true;
    r->session->will = mqtt_will_copy(&will, w->user);
    return r->session->will != NULL;
}

static bool apply(struct record *r, struct mqtt_session *s)
{
    s->lifecycle = r->lifecycle;
    s->queued = r->queue.len > 0;
    s->queue_left = !s->queued && r->queue_left.len > 0;
    s->adopted = !r->has_delivery && !s->queued;
    s->uncertain = r->lifecycle.left == 0;
    for (size_t i = 0; i + 1 < r->interrupted.count; i += 2)
        mqtt_save_interrupted_pubrel_id(s, (uint16_t)r->interrupted.items[i],
                                        (uint32_t)r->interrupted.items[i + 1]);
    r->session = s;
    r->filter_count = 0;
    /* Each member of "subs" takes more than four bytes. */
    r->filters = calloc(r->subs.len / 4 + 1, sizeof(struct mqtt_filter *));
    if (s->queued)
        mqtt_feed_new(s, MQTT_FEED_QUEUE, NULL, NULL);
    bool ok = r->filters != NULL && read_will(r) && read_members(r, r->subs, read_sub) &&
              read_members(r, r->options, read_options) && read_members(r, r->cons, read_consumer_member) &&
              read_consumer(r, r->pubrel, MQTT_FEED_PUBREL, NULL);
    MQTT_EACH_FILTER(s, f)
    {
        if (ok && f->group.len > 0)
            mqtt_filter_adjust_feeds(s, f);
    }
    ok = ok && (!r->has_delivery || read_delivery(r));
    free(r->filters);
    return ok;
}

const char *mqtt_record_read(struct mqtt_session *s, slice json)
{
    struct record r;
    const char *wrong = NULL;
    if (!parse(json, &r))
        wrong = "it is not the JSON of a session";
    else if (!slice_eq_str(r.id, s->id))
        wrong = MQTT_OTHER_ID;
    else if (!apply(&r, s))
        wrong = "its subscriptions or packet ids are malformed";
    free(r.memory);
    return wrong;
}

static bool note_stored_filter(struct record *r, uint8_t *key, size_t len, slice qos)
{
    slice subject = slice_make(key, len);
    if (!slice_eq_str(qos, "0") && mqtt_take_group(&subject).len == 0)
        r->lifecycle.form = MQTT_FORM_LOST;
    return true;
}

char *mqtt_record_lifecycle(struct mqtt_js_response *answer, struct mqtt_lifecycle *lifecycle)
{
    struct record r;
    if (!mqtt_response_has(answer, answer->has_message))
        return NULL;
    bool parsed = parse(answer->message.data, &r) && r.id.len > 0;
    char *id = parsed ? must_copy_as_string(r.id.ptr, r.id.len) : NULL;
    if (r.memory == NULL) {
        answer->has_error = true;
        answer->outcome = MQTT_REFUSED;
        answer->error = MQTT_NO_MEMORY.error;
    }
    if (id != NULL && r.lifecycle.form == MQTT_FORM_NONE && !read_members(&r, r.subs, note_stored_filter))
        r.lifecycle.form = MQTT_FORM_NONE;
    *lifecycle = r.lifecycle;
    free(r.memory);
    return id;
}

bool mqtt_set_session_owner_digests(const struct client *c, struct mqtt_lifecycle *lifecycle)
{
    return login_record_digest_user_and_permissions(c, &lifecycle->user, &lifecycle->reader);
}

static bool may_new_user_subscribe_to_filter(struct record *r, uint8_t *key, size_t len, slice)
{
    slice subject = slice_make(key, len), group = mqtt_take_group(&subject);
    return group.len > 0 ? permissions_subscribe(r->newcomer, subject, group)
                         : read_rules_cover(read_rules_of(r->newcomer), subject);
}

/* Another user may take the session if it may subscribe to all its filters, because it could read those
 * messages anyway. The session's own user keeps it even after losing a permission. So does a user with the
 * same subscribe permissions, such as one with a renewed JWT. */
const char *mqtt_why_takeover_is_refused(const struct client *c, slice json)
{
    struct record r;
    struct mqtt_lifecycle own;
    const char *why = NULL;
    if (read_rules_of(c->principal.perms).len == 0)
        return NULL;
    if (!parse(json, &r) || !mqtt_set_session_owner_digests(c, &own)) {
        why = "its record cannot be checked";
    } else if (r.lifecycle.user != 0 && r.lifecycle.user != own.user && r.lifecycle.reader != own.reader) {
        r.newcomer = c->principal.perms;
        why = read_members(&r, r.subs, may_new_user_subscribe_to_filter) ? NULL : MQTT_FOREIGN_ID;
    }
    free(r.memory);
    return why;
}

int64_t mqtt_disconnect_time(const struct mqtt_lifecycle *lifecycle, const struct mqtt_host *h, int64_t now)
{
    if (lifecycle->left != 0)
        return lifecycle->left;
    int64_t start = h->start - h->clock.ahead;
    bool crashed_here = (h->alone || strcmp(lifecycle->origin, h->node) == 0) && lifecycle->connected < start;
    return crashed_here && start < now ? start : now;
}
