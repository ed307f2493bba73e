/* Questions to JetStream: a message with a reply subject that says which loop asked, and which question it
 * is.
 */
#include "mqtt/mqtt_private.h"

#include "base/container_of.h"
#include "client/urls.h"
#include "codec/bytes.h"
#include "delivery/client_info.h"

#include <stdio.h>
#include <stdlib.h>

/* The weight that may be open: of API requests and records on each loop, and of messages on all loops. */
enum { API_OPEN_MAX = 256, WRITES_OPEN_MAX = 8192, BYTES_PER_WEIGHT = 8192, CONSUMER_WEIGHT = 16 };

struct mqtt_pending_request {
    struct table_item link; /* first */
    uint64_t id;
    struct net_loop *loop;
    struct mqtt_account *account;
    mqtt_reply_fn *answer;
    void *ctx;
    int64_t asked;
    struct net_timer timer;
    struct mqtt_lane *lane; /* NULL: it needs no admission */
    size_t weight;
    bool is_record, is_message;               /* it stores one */
    bool finds_store;                         /* only the streams of the account reply to it */
    struct mqtt_pending_request *prev, *next; /* in the lane, while it waits */
    struct waiting_message *waiting;          /* NULL: it has been sent */
    char about[]; /* for the log, when no answer comes; "": it was a message to be stored */
};

struct waiting_message {
    slice subject, reply, hdr, data;
    uint8_t bytes[];
};

/* An answer on its way to the loop that asked. */
struct came {
    struct net_task task;
    struct mqtt_host *host;
    uint64_t id;
    bool over_leaf;
    size_t len;
    uint8_t data[];
};

static struct mqtt_pending_request *take_out(struct mqtt_request_table *list, uint64_t id)
{
    struct mqtt_pending_request *call = table_get(&list->open, slice_make(&id, sizeof id));
    if (call != NULL)
        table_drop(&list->open, &call->link);
    return call;
}

static uint32_t publish(struct mqtt_account *a, struct net_loop *l, struct message *m);
static void on_timeout(void *ctx);

static int64_t api_timeout(const struct mqtt_pending_request *call)
{
    return atomic_load_explicit(&call->account->host->api_timeout, memory_order_relaxed);
}

/* ---- admission ---- */

static bool has_room(const struct mqtt_pending_request *call)
{
    const struct mqtt_account *a = call->account;
    bool writes = call->lane == &a->lanes[call->loop->index][MQTT_LANE_WRITES];
    return call->lane->open < (writes ? WRITES_OPEN_MAX / a->host->clients->loops->count : API_OPEN_MAX);
}

bool mqtt_writes_wait(const struct mqtt_account *a, const struct net_loop *l)
{
    return a->lanes[l->index][MQTT_LANE_WRITES].first != NULL;
}

static bool join_lane(struct mqtt_pending_request *call, const struct message *m)
{
    struct mqtt_lane *lane = call->lane;
    struct waiting_message *w = malloc(sizeof *w + m->subject.len + m->reply.len + message_size(m));
    if (w == NULL)
        return false;
    uint8_t *at = w->bytes;
    w->subject = bytes_keep(&at, m->subject);
    w->reply = bytes_keep(&at, m->reply);
    w->hdr = bytes_keep(&at, m->hdr);
    w->data = bytes_keep(&at, m->data);
    call->waiting = w;
    call->prev = lane->last;
    *(lane->last != NULL ? &lane->last->next : &lane->first) = call;
    lane->last = call;
    return true;
}

static void leave_lane(struct mqtt_pending_request *call)
{
    *(call->prev != NULL ? &call->prev->next : &call->lane->first) = call->next;
    *(call->next != NULL ? &call->next->prev : &call->lane->last) = call->prev;
    free(call->waiting);
    call->waiting = NULL;
}

static void admit_waiting(struct mqtt_lane *lane)
{
    for (struct mqtt_pending_request *call; (call = lane->first) != NULL && has_room(call);) {
        const struct waiting_message *w = call->waiting;
        struct message m = {.subject = w->subject, .reply = w->reply, .hdr = w->hdr, .data = w->data};
        publish(call->account, call->loop, &m);
        leave_lane(call);
        lane->open += call->weight;
        call->asked = env_mono_ns(call->loop->env);
        net_arm(call->loop, &call->timer, call->asked + api_timeout(call), on_timeout, call);
    }
}

static void answer(struct mqtt_pending_request *call, const struct mqtt_reply *r)
{
    struct mqtt_lane *lane = call->lane;
    net_disarm(call->loop, &call->timer);
    if (call->waiting != NULL)
        leave_lane(call);
    else if (lane != NULL)
        lane->open -= call->weight;
    if (lane != NULL && r->failed == NULL)
        lane->replied_at = call->loop->now;
    call->answer(call->ctx, r);
    if (lane != NULL && !call->account->host->calls[call->loop->index].stopped)
        admit_waiting(lane);
    free(call);
}

static void on_timeout(void *ctx)
{
    struct mqtt_pending_request *call = ctx;
    char text[MQTT_ERROR_MAX], after[CODEC_DURATION_TEXT];
    const struct mqtt_reply none = {.failed = text};
    if (call->waiting != NULL && call->loop->now - call->lane->replied_at < api_timeout(call) &&
        net_arm(call->loop, &call->timer, call->lane->replied_at + api_timeout(call), on_timeout, call))
        return;
    if (call->about[0] != '\0')
        snprintf(text, sizeof text, "timeout after %s: %s",
                 client_duration(call->loop->now - call->asked, after), call->about);
    else
        snprintf(text, sizeof text, "no JetStream ack within %s", client_duration(api_timeout(call), after));
    if (take_out(&call->account->host->calls[call->loop->index], call->id) != NULL)
        answer(call, &none);
}

void mqtt_requests_end(struct mqtt_host *h, struct net_loop *l)
{
    struct mqtt_request_table *list = &h->calls[l->index];
    const struct mqtt_reply none = {.failed = "server shutdown"};
    list->stopped = true;
    for (struct table_link *item = table_take_all(&list->open), *next; item != NULL; item = next) {
        next = item->next;
        answer(CONTAINER_OF(item, struct mqtt_pending_request, link), &none);
    }
}

/* ---- answers ---- */

static uint64_t domain_hash(slice domain)
{
    char hash[MQTT_HASH + 1];
    mqtt_hash(domain, hash);
    return get_u64((const uint8_t *)hash);
}

/* Returns the domain that a PubAck names. A domain has no character that JSON would escape. */
static slice domain_of(slice ack)
{
    static const char key[] = "\"domain\":\"";
    const uint8_t *at = memmem(ack.ptr, ack.len, key, sizeof key - 1);
    slice rest = at == NULL ? SLICE_EMPTY : slice_from(ack, (size_t)(at - ack.ptr) + sizeof key - 1);
    const uint8_t *end = rest.len == 0 ? NULL : memchr(rest.ptr, '"', rest.len);
    return end == NULL ? SLICE_EMPTY : slice_first(rest, (size_t)(end - rest.ptr));
}

/* The subjects of stored messages name no domain, so the streams beyond a leaf link reply too. Only the reply
 * of the account's own stream counts. An error names no domain either, and is judged by its way. */
static bool is_from_other_store(const struct mqtt_pending_request *call, const struct came *k)
{
    struct mqtt_account *a = call->account;
    slice ack = slice_make(k->data, k->len);
    if (a->host->alone || (!call->is_record && !call->is_message))
        return false;
    if (!slice_starts(ack, SLICE_LIT("{\"stream\"")))
        return k->over_leaf && !a->store_is_remote;
    if (call->is_record && k->over_leaf == a->store_is_remote)
        a->store_domain = domain_hash(domain_of(ack));
    if (!k->over_leaf && !a->store_is_remote)
        return false;
    if (a->store_domain == 0)
        return call->is_record && domain_of(ack).len == 0 && a->token[0] != '\0';
    return domain_hash(domain_of(ack)) != a->store_domain;
}

static void on_came(struct net_task *task, struct net_loop *l)
{
    struct came *k = CONTAINER_OF(task, struct came, task);
    struct mqtt_pending_request *call =
        table_get(&k->host->calls[l->index].open, slice_make(&k->id, sizeof k->id));
    const struct mqtt_reply r = {.data = slice_make(k->data, k->len)};
    if (call != NULL && call->finds_store)
        call->account->store_is_remote = k->over_leaf;
    if (call != NULL && !is_from_other_store(call, k)) {
        table_drop(&k->host->calls[l->index].open, &call->link);
        answer(call, &r);
    }
    free(k);
}

static bool read_hex(slice s, uint64_t *out)
{
    *out = 0;
    for (size_t i = 0; i < s.len; i++) {
        uint8_t b = s.ptr[i];
        unsigned digit = b >= '0' && b <= '9' ? b - 0u - '0' : b >= 'a' && b <= 'f' ? b - 0u - 'a' + 10 : 16;
        if (digit == 16)
            return false;
        *out = *out << 4 | digit;
    }
    return true;
}

/* The last token is the loop, the question and some random characters. [any loop] */
static enum delivery_verdict take_answer(struct delivery_service *s, struct delivery *d, struct origin *from,
                                         struct message *m)
{
    struct mqtt_account *a = CONTAINER_OF(s, struct mqtt_account, replies);
    uint64_t loop, id;
    if (mqtt_take_peer_request(a, net_connection_loop(d->loop), m))
        return DELIVERY_YES;
    if (m->subject.len < MQTT_TOKEN)
        return DELIVERY_NO;
    slice token = slice_from(m->subject, m->subject.len - MQTT_TOKEN);
    if (!read_hex(slice_first(token, 2), &loop) || !read_hex(slice_first(slice_from(token, 2), 16), &id) ||
        loop >= a->host->clients->loops->count)
        return DELIVERY_NO;
    struct came *k = malloc(sizeof *k + m->data.len);
    if (k == NULL)
        return DELIVERY_NO;
    *k = (struct came){.task = {.fn = on_came}, .host = a->host, .id = id, .len = m->data.len};
    k->over_leaf = from->from == FROM_LEAF || from->from == FROM_SPOKE || from->cluster.len > 0;
    if (m->data.len > 0)
        memcpy(k->data, m->data.ptr, m->data.len);
    net_post(&a->host->clients->loops->loops[loop], &k->task);
    return DELIVERY_YES;
}

/* For services of other accounts, which those of a cluster's JetStream are. */
static void tell(const struct origin_client *who, struct client_info *out)
{
    const struct mqtt_account *a = CONTAINER_OF(who, struct mqtt_account, who);
    struct codec_info server = {0};
    client_urls_fill(a->host->clients, false, &server);
    *out = (struct client_info){
        .id = who->cid, .account = a->account->name, .cluster = server.cluster, .kind = SLICE_LIT("Account")};
    out->start = time_text_local(a->since, out->start_text);
}

struct sub *mqtt_subscribe(struct mqtt_account *a, struct epoch_reader *r, slice subject,
                           struct delivery_service *service)
{
    struct sub *sub = sub_new(subject, SLICE_EMPTY, SLICE_EMPTY, (struct sub_target *)service);
    if (sub == NULL)
        return NULL;
    delivery_set_kind(sub, DELIVERY_SERVICE);
    delivery_set_created(sub, a->host->clients->env);
    if (sublist_insert(a->account->sublist, r, sub) == 0)
        return sub;
    sub_free(sub);
    return NULL;
}

bool mqtt_requests_open(struct mqtt_account *a, struct epoch_reader *r)
{
    char subject[MQTT_NAME];
    struct client_host *clients = a->host->clients;
    a->since = env_wall_ns(clients->env);
    a->who = (struct origin_client){.cid = atomic_fetch_add(&clients->next_cid, 1), .tell = tell};
    a->replies.take = take_answer;
    int n = snprintf(subject, sizeof subject, "$MQTT.JSA.%s.>", a->host->node);
    a->reply_sub = mqtt_subscribe(a, r, slice_make(subject, (size_t)n), &a->replies);
    return a->reply_sub != NULL;
}

/* ---- questions ---- */

static uint32_t publish(struct mqtt_account *a, struct net_loop *l, struct message *m)
{
    struct origin from = {.from = FROM_INTERNAL, .client = &a->who};
    struct message_sizes sizes;
    struct delivery *d = delivery_on(a->host->clients->delivery, l);
    delivery_map(d, a->account, m); /* JetStream may be elsewhere */
    message_sizes(m, &sizes);
    return m->subject.len == 0 ? 0 : delivery_publish(d, &from, a->account, m);
}

/* Where a question to JetStream's API goes: that of the domain, if one is configured. To be freed when it is
 * not the question's own. */
static slice addressed(const struct mqtt_account *a, slice subject)
{
    static const char api[] = "$JS.API.";
    if (a->domain[0] == '\0' || !slice_starts(subject, slice_str(api)))
        return subject;
    size_t room = subject.len + strlen(a->domain) + 2;
    char *text = malloc(room);
    if (text == NULL)
        return SLICE_EMPTY;
    int n = snprintf(text, room, "$JS.%s.%.*s", a->domain, LOG_SLICE(slice_from(subject, 4)));
    return slice_make(text, (size_t)n);
}

static void send_unawaited(struct mqtt_account *a, struct net_loop *l, struct message *m)
{
    slice given = m->subject, subject = addressed(a, given);
    m->subject = subject;
    if (subject.len > 0 && !a->host->calls[l->index].stopped)
        publish(a, l, m);
    if (subject.len > 0 && subject.ptr != given.ptr)
        free((void *)(uintptr_t)subject.ptr);
}

void mqtt_publish_internal(struct mqtt_account *a, struct net_loop *l, slice subject, slice hdr, slice body)
{
    send_unawaited(a, l, &(struct message){.subject = subject, .hdr = hdr, .data = body});
}

void mqtt_publish_with_reply(struct mqtt_account *a, struct net_loop *l, slice subject, slice reply,
                             slice body)
{
    send_unawaited(a, l, &(struct message){.subject = subject, .reply = reply, .data = body});
}

slice mqtt_delete_body(uint64_t seq, char out[MQTT_NAME])
{
    snprintf(out, MQTT_NAME, "{\"seq\":%llu,\"no_erase\":true}", (unsigned long long)seq);
    return slice_str(out);
}

/* A call with what is to be said when nobody answers. NULL: out of memory. */
static struct mqtt_pending_request *new_call(const struct mqtt_request *q, slice reply)
{
    static const char format[] = "request type \"%s\" on \"%.*s\" (reply=\"%.*s\")";
    bool pipelined = strcmp(q->kind, "MS") == 0 || strcmp(q->kind, "MD") == 0 || q->kind[0] == 'Q';
    size_t room = pipelined ? 1 : sizeof format + q->subject.len + reply.len;
    struct mqtt_pending_request *call = malloc(sizeof *call + room);
    if (call == NULL)
        return NULL;
    *call = (struct mqtt_pending_request){.is_record = strcmp(q->kind, "SP") == 0,
                                          .is_message = strcmp(q->kind, "MS") == 0,
                                          .finds_store = strcmp(q->kind, "ML") == 0};
    call->about[0] = '\0';
    if (!pipelined)
        snprintf(call->about, room, format, q->kind, LOG_SLICE(q->subject), LOG_SLICE(reply));
    return call;
}

/* A question without a header of its own says whose it is, with an empty line too many, as the Go server has
 * it. */
static slice who_asks(const struct mqtt_account *a, struct codec_out *out)
{
    struct client_host *clients = a->host->clients;
    struct codec_info server = {0};
    struct client_info info = {.account = a->account->name};
    struct codec_json_writer w = codec_json_writer_on(out);
    client_urls_fill(clients, false, &server);
    if (client_settings(clients)->info.jetstream && !a->has_domain)
        info.cluster = server.cluster;
    codec_out_put(out, SLICE_LIT("NATS/1.0\r\n" CLIENT_INFO_HEADER ": "));
    codec_json_write(&w, &client_info_table, &info);
    codec_out_put(out, SLICE_LIT("\r\n\r\n\r\n"));
    return codec_out_slice(out);
}

static void put_hex(struct codec_out *out, uint64_t number, unsigned digits)
{
    while (digits-- > 0)
        codec_out_byte(out, "0123456789abcdef"[number >> 4 * digits & 15]);
}

/* The last token is what take_answer reads. Each message that is stored has one: so it is put together by
 * hand, and a small server does without the pages of printf. */
static slice reply_subject(const struct mqtt_host *h, const struct mqtt_request *q, unsigned loop,
                           uint64_t id, struct codec_out *out)
{
    uint16_t chance;
    env_random(h->clients->env, &chance, sizeof chance);
    codec_out_put(out, SLICE_LIT("$MQTT.JSA."));
    codec_out_put(out, slice_str(h->node));
    codec_out_byte(out, '.');
    codec_out_put(out, slice_str(q->kind));
    codec_out_byte(out, '.');
    codec_out_put(out, q->hash);
    if (q->hash.len > 0)
        codec_out_byte(out, '.');
    put_hex(out, loop, 2);
    put_hex(out, id, 16);
    put_hex(out, chance, 3);
    codec_out_byte(out, (char)((q->unwatched ? 'g' : 'G') + (chance >> 12)));
    return codec_out_slice(out);
}

/* Earlier releases end the subject with a hex digit. The records of Go servers never need a reaper. */
bool mqtt_reply_is_unwatched(slice subject)
{
    return subject.ptr[subject.len - 1] >= 'g';
}

static void open_call(struct mqtt_pending_request *call, int64_t timeout)
{
    struct net_loop *l = call->loop;
    call->asked = env_mono_ns(l->env); /* the turn may have begun long ago */
    table_put(&call->account->host->calls[l->index].open, &call->link,
              slice_make(&call->id, sizeof call->id));
    net_arm(l, &call->timer, call->asked + timeout, on_timeout, call);
}

/* Sends the request or lets it wait. Returns false on allocation failure. */
static bool submit(struct mqtt_pending_request *call, const struct mqtt_request *q, struct message *m)
{
    if (q->timeout > 0) {
        open_call(call, publish(call->account, call->loop, m) == 0 ? 0 : q->timeout);
        return true;
    }
    bool changes_consumer = strcmp(q->kind, "CC") == 0 || strcmp(q->kind, "CD") == 0;
    call->lane =
        &call->account
             ->lanes[call->loop->index]
                    [call->is_message || strcmp(q->kind, "QF") == 0 ? MQTT_LANE_WRITES : MQTT_LANE_API];
    call->weight = changes_consumer ? CONSUMER_WEIGHT : 1 + message_size(m) / BYTES_PER_WEIGHT;
    if (call->lane->first == NULL && has_room(call)) {
        call->lane->open += call->weight;
        publish(call->account, call->loop, m);
    } else if (!join_lane(call, m)) {
        return false;
    }
    open_call(call, api_timeout(call));
    return true;
}

bool mqtt_send_request(struct mqtt_account *a, struct net_loop *l, const struct mqtt_request *q,
                       mqtt_reply_fn *fn, void *ctx)
{
    struct mqtt_request_table *list = &a->host->calls[l->index];
    char room[3 * MQTT_NAME + MQTT_TOKEN];
    struct codec_out on_stack = codec_out_on(room, sizeof room), hdr = {.grow = delivery_text_grow};
    if (list->stopped)
        return false;
    slice subject = addressed(a, q->subject);
    uint64_t id = ++list->last_id;
    struct message m = {.subject = subject,
                        .reply = reply_subject(a->host, q, l->index, id, &on_stack),
                        .hdr = q->hdr.len > 0 || q->kind[0] == 'Q' ? q->hdr : who_asks(a, &hdr),
                        .data = q->body};
    struct mqtt_pending_request *call = subject.len == 0 || !codec_out_ok(&hdr) ? NULL : new_call(q, m.reply);
    if (call != NULL) {
        call->id = id;
        call->loop = l;
        call->account = a;
        call->answer = fn;
        call->ctx = ctx;
    }
    bool sent = call != NULL && submit(call, q, &m);
    if (!sent)
        free(call);
    free(hdr.ptr);
    if (subject.len > 0 && subject.ptr != q->subject.ptr)
        free((void *)(uintptr_t)subject.ptr);
    return sent;
}

bool mqtt_pause(struct mqtt_account *a, struct net_loop *l, int64_t delay, mqtt_reply_fn *fn, void *ctx)
{
    struct mqtt_request_table *list = &a->host->calls[l->index];
    struct mqtt_pending_request *call = list->stopped ? NULL : calloc(1, sizeof *call + 1);
    if (call == NULL)
        return false;
    call->id = ++list->last_id;
    call->loop = l;
    call->account = a;
    call->answer = fn;
    call->ctx = ctx;
    open_call(call, delay);
    return true;
}

/* ---- what answers say ---- */

#define ROW(T, member, key, kind) CODEC_JSON_FIELD(T, member, key, kind, 0)

static const struct codec_json_field error_fields[] = {
    ROW(struct mqtt_js_error, code, "code", CODEC_JSON_T_INT),
    ROW(struct mqtt_js_error, err_code, "err_code", CODEC_JSON_T_INT),
    ROW(struct mqtt_js_error, description, "description", CODEC_JSON_T_STRING),
};
static const struct codec_json_table error_table =
    CODEC_JSON_TABLE("server.ApiError", struct mqtt_js_error, error_fields);

static const struct codec_json_field message_fields[] = {
    ROW(struct mqtt_js_message, subject, "subject", CODEC_JSON_T_STRING),
    ROW(struct mqtt_js_message, seq, "seq", CODEC_JSON_T_UINT),
    ROW(struct mqtt_js_message, hdrs, "hdrs", CODEC_JSON_T_BYTES),
    ROW(struct mqtt_js_message, data, "data", CODEC_JSON_T_BYTES),
};
static const struct codec_json_table message_table =
    CODEC_JSON_TABLE("server.StoredMsg", struct mqtt_js_message, message_fields);

static const struct codec_json_field config_fields[] = {
    ROW(struct mqtt_js_config, replicas, "num_replicas", CODEC_JSON_T_INT),
};
static const struct codec_json_table config_table =
    CODEC_JSON_TABLE("server.StreamConfig", struct mqtt_js_config, config_fields);

static const struct codec_json_field position_fields[] = {
    ROW(struct mqtt_js_position, consumer_seq, "consumer_seq", CODEC_JSON_T_UINT),
    ROW(struct mqtt_js_position, stream_seq, "stream_seq", CODEC_JSON_T_UINT),
};
static const struct codec_json_table position_table =
    CODEC_JSON_TABLE("server.SequenceInfo", struct mqtt_js_position, position_fields);

static const struct codec_json_field queues_fields[] = {
    ROW(struct mqtt_js_queues, address, "address", CODEC_JSON_T_STRING),
};
static const struct codec_json_table queues_table =
    CODEC_JSON_TABLE("queues", struct mqtt_js_queues, queues_fields);

static const struct codec_json_field state_fields[] = {
    CODEC_JSON_FIELD_OBJECT(struct mqtt_js_state, queues, has_queues, "midge_queues", 0, &queues_table),
    ROW(struct mqtt_js_state, messages, "messages", CODEC_JSON_T_UINT),
    ROW(struct mqtt_js_state, last_seq, "last_seq", CODEC_JSON_T_UINT),
};
static const struct codec_json_table state_table =
    CODEC_JSON_TABLE("server.StreamState", struct mqtt_js_state, state_fields);

static const struct codec_json_field answer_fields[] = {
    CODEC_JSON_FIELD_OBJECT(struct mqtt_js_response, delivered, has_delivered, "delivered", 0,
                            &position_table),
    CODEC_JSON_FIELD_OBJECT(struct mqtt_js_response, state, has_state, "state", 0, &state_table),
    ROW(struct mqtt_js_response, num_ack_pending, "num_ack_pending", CODEC_JSON_T_UINT),
    CODEC_JSON_FIELD_OBJECT(struct mqtt_js_response, error, has_error, "error", 0, &error_table),
    CODEC_JSON_FIELD_OBJECT(struct mqtt_js_response, message, has_message, "message", 0, &message_table),
    CODEC_JSON_FIELD_OBJECT(struct mqtt_js_response, config, has_config, "config", 0, &config_table),
    ROW(struct mqtt_js_response, streams, "streams", CODEC_JSON_T_STRINGS),
    ROW(struct mqtt_js_response, seq, "seq", CODEC_JSON_T_UINT),
    ROW(struct mqtt_js_response, num_pending, "num_pending", CODEC_JSON_T_UINT),
    ROW(struct mqtt_js_response, did_create, "did_create", CODEC_JSON_T_BOOL),
    ROW(struct mqtt_js_response, incomplete, "incomplete", CODEC_JSON_T_BOOL),
    ROW(struct mqtt_js_response, success, "success", CODEC_JSON_T_BOOL),
    ROW(struct mqtt_js_response, domain, "domain", CODEC_JSON_T_STRING),
    CODEC_JSON_FIELD_OBJECT(struct mqtt_js_response, ack_floor, has_ack_floor, "ack_floor", 0,
                            &position_table),
    ROW(struct mqtt_js_response, ticket, "ticket", CODEC_JSON_T_UINT),
    ROW(struct mqtt_js_response, link, "link", CODEC_JSON_T_UINT),
    ROW(struct mqtt_js_response, positions, "positions", CODEC_JSON_T_INTS),
};
static const struct codec_json_table answer_table =
    CODEC_JSON_TABLE("server.ApiResponse", struct mqtt_js_response, answer_fields);

static bool fail(struct mqtt_js_response *a, const char *why)
{
    a->has_error = true;
    a->error = (struct mqtt_js_error){.description = slice_str(why)};
    return false;
}

slice mqtt_last_msg_body(slice subject, struct codec_out *out)
{
    struct codec_json_writer w = codec_json_writer_on(out);
    codec_json_object(&w);
    codec_json_put_string(&w, "last_by_subj", subject);
    codec_json_object_end(&w);
    return codec_out_ok(out) ? codec_out_slice(out) : SLICE_EMPTY;
}

bool mqtt_response_has(struct mqtt_js_response *a, bool there)
{
    return !a->has_error && (there || fail(a, "incomplete response from JetStream"));
}

bool mqtt_stream_is_gone(const struct mqtt_account *a, const struct mqtt_js_response *answer)
{
    return a->host->alone && answer->error.err_code == MQTT_JS_NO_STREAM;
}

const char *mqtt_error_text(const struct mqtt_js_error *e, char out[MQTT_ERROR_MAX])
{
    int n =
        snprintf(out, MQTT_ERROR_MAX, "%.*s", LOG_SLICE(slice_first(e->description, MQTT_ERROR_MAX - 32)));
    if (e->err_code != 0)
        snprintf(out + n, MQTT_ERROR_MAX - (size_t)n, " (%lld)", (long long)e->err_code);
    return out;
}

bool mqtt_parse_response(const struct mqtt_reply *r, struct mqtt_js_response *a)
{
    *a = (struct mqtt_js_response){.seq = 0};
    if (r->failed != NULL) {
        a->memory = strdup(r->failed);
        return fail(a, a->memory != NULL ? a->memory : "out of memory");
    }
    /* A position of two bytes takes eight, and arrays grow by doubling. */
    size_t room = (slice_starts(r->data, SLICE_LIT("{\"success\"")) ? 16 : 3) * r->data.len + 1024;
    a->memory = malloc(room);
    if (a->memory == NULL)
        return fail(a, "out of memory");
    struct codec_arena arena = codec_arena_on(a->memory, room);
    const struct codec_json_options options = {.arena = &arena};
    struct codec_json_error error;
    if (!codec_json_read(&answer_table, a, r->data, &options, &error))
        return fail(a, "reply cannot be read");
    return !a->has_error;
}
