/* Requests to JetStream: admission, retries, and the routing of each reply to the loop that sent the request.
 *
 * A request is repeated after a transient error, and when no reply arrives. So each request must
 * be safe to repeat: it reads, names the sequence that it deletes or replaces, or creates something by its
 * name. Writes of messages are not safe to repeat in that way, so writer.c retries them itself. */
#include "mqtt/core/core.h"

#include "base/container_of.h"
#include "client/urls.h"
#include "codec/bytes.h"
#include "delivery/client_info.h"
#include "mqtt/delivery/edge.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

/* Limits on the total weight of the requests in flight. API_OPEN_MAX applies to the API requests and session
 * records of each loop, and WRITES_OPEN_MAX to the messages of all loops together. */
enum { API_OPEN_MAX = 256, WRITES_OPEN_MAX = 8192, BYTES_PER_WEIGHT = 8192, CONSUMER_WEIGHT = 16 };

#define TIMEOUT_PER_WEIGHT (NS_PER_SECOND / 20)
#define REFUSAL_DEFERRAL   NS_PER_SECOND
#define REPLY_MAX          ((uint64_t)128 << 20)

enum {
    WRITES = 1, /* The request uses MQTT_LANE_WRITES. */
    HEAVY = 2,  /* The request has the weight CONSUMER_WEIGHT. */
    SLOW = 4,   /* The request is not repeated for lack of a reply before MQTT_SHORT_RETRY_TIMEOUT. */
    /* A late attempt would undo later requests, so only the reply to the last attempt counts. */
    LAST_COUNTS = 8,
    /* The request's stream is known to exist, although a server that has just started denies that. */
    NEEDS_STREAM = 16,
    PIPELINED = 32, /* The error text of a timeout does not name the request. */
    /* With a short retry timeout, the reply of a replica without a leader counts only when that timeout
     * ends. */
    PREFERS_LEADER = 64,
};

static unsigned traits_of(const char *kind)
{
    static const struct {
        char kind[3];
        uint8_t traits;
    } kinds[] = {{"MS", WRITES | PIPELINED},
                 {"ML", NEEDS_STREAM},
                 {"MD", NEEDS_STREAM | PIPELINED},
                 {"QR", SLOW | LAST_COUNTS | PIPELINED},
                 {"QF", WRITES | PIPELINED},
                 {"SL", PREFERS_LEADER},
                 {"SC", SLOW},
                 {"SG", SLOW | LAST_COUNTS | NEEDS_STREAM},
                 {"CC", SLOW | HEAVY | NEEDS_STREAM},
                 {"CD", SLOW | HEAVY | LAST_COUNTS | NEEDS_STREAM},
                 {"CR", SLOW | LAST_COUNTS}};
    for (size_t i = 0; i < countof(kinds); i++) {
        if (memcmp(kinds[i].kind, kind, 2) == 0)
            return kinds[i].traits;
    }
    return 0;
}

struct mqtt_pending_request {
    struct table_item link; /* Must be the first member. */
    uint64_t id;
    struct net_loop *loop;
    struct mqtt_account *account;
    mqtt_reply_fn *answer;
    void *ctx;
    struct mqtt_pending_request **handle;
    int64_t asked; /* When the request was first sent. */
    /* How long after the first attempt, in ns, a refusal by a full store is still retried. It is 0 before
     * such a refusal. */
    int64_t full_until;
    int64_t retry_timeout; /* 0 means no timeout: the caller ends the request. */
    struct net_timer timer;
    /* NULL if the request needs no admission and is not repeated. */
    struct mqtt_lane *lane;
    /* The neighbours in the lane's queue, while the request waits. */
    struct mqtt_pending_request *prev, *next;
    struct byte_buf parts; /* The parts of the reply that have arrived so far. */
    struct byte_buf error; /* the last reply that called for a retry */
    /* The request's share of its lane's limit on requests in flight. */
    size_t weight;
    /* The flags that traits_of returns for the request's kind. */
    unsigned traits;
    unsigned attempts; /* The number of attempts that had a responder. */
    bool waits;        /* The request waits for admission. */
    bool unheard;      /* the last attempt had no responder */
    char kind[3];
    /* These point into `bytes`. `hdr` and `data` are kept only if the request may be sent later. */
    slice reply, subject, hdr, data;
    uint8_t bytes[];
};

/* A reply, or a part of one, that is posted to the loop that sent the request. */
struct came {
    struct net_task task;
    struct mqtt_host *host;
    uint64_t id;
    bool over_leaf;
    /* The offset of a part and the size of the whole reply. `total` is 0 if the reply is not split. */
    uint64_t offset, total;
    size_t len;
    uint8_t data[];
};

static uint32_t publish(struct mqtt_account *a, struct net_loop *l, struct message *m, bool calls_api);
static void on_timer(void *ctx);

static struct mqtt_request_table *table_of(const struct mqtt_pending_request *call)
{
    return &call->account->host->calls[call->loop->index];
}

static bool is_kind(const struct mqtt_pending_request *call, const char *kind)
{
    return memcmp(call->kind, kind, 2) == 0;
}

static bool is_retried_automatically(const struct mqtt_pending_request *call)
{
    return call->lane != NULL && call->retry_timeout > 0;
}

static void put_hex(struct codec_out *out, uint64_t number, unsigned digits)
{
    while (digits-- > 0)
        codec_out_byte(out, "0123456789abcdef"[number >> 4 * digits & 15]);
}

/* ---- attempts ---- */

/* Sets the request's timer, at most to the end of its retry timeout. A failure to arm it is ignored: the
 * timer is armed already or has just fired, or else the caller has a timer of its own. */
static void wake_after(struct mqtt_pending_request *call, int64_t delay)
{
    int64_t at = env_mono_ns(call->loop->env) + delay, end = call->asked + call->retry_timeout;
    net_arm(call->loop, &call->timer, at < end ? at : end, on_timer, call);
}

/* Returns for how long a reply is awaited. Within a single server only an allocation failure loses one. */
static int64_t reply_timeout_of(const struct mqtt_pending_request *call)
{
    if (!is_retried_automatically(call))
        return call->retry_timeout;
    return (call->traits & SLOW || call->attempts > 1 || call->account->host->alone ? MQTT_SHORT_RETRY_TIMEOUT
                                                                                    : 2 * NS_PER_SECOND) +
           (int64_t)call->weight * TIMEOUT_PER_WEIGHT;
}

static void pause_after_failure(struct mqtt_pending_request *call)
{
    wake_after(call, is_retried_automatically(call)
                         ? MQTT_REFUSAL_PAUSE + mqtt_backoff(call->loop->now - call->asked)
                         : 0);
}

static void send_attempt(struct mqtt_pending_request *call, struct message *m)
{
    call->unheard = publish(call->account, call->loop, m, true) == 0;
    call->attempts += !call->unheard;
    if (call->unheard)
        pause_after_failure(call);
    else if (call->retry_timeout > 0)
        wake_after(call, reply_timeout_of(call));
}

static void send_saved_attempt(struct mqtt_pending_request *call)
{
    if (call->attempts > 0 && (call->traits & LAST_COUNTS)) {
        struct codec_out id = codec_out_on(call->bytes + call->reply.len - MQTT_TOKEN + 2, 16);
        table_drop(&table_of(call)->open, &call->link);
        call->id = ++table_of(call)->last_id;
        table_put(&table_of(call)->open, &call->link, slice_make(&call->id, sizeof call->id));
        put_hex(&id, call->id, 16);
    }
    send_attempt(call,
                 &(struct message){
                     .subject = call->subject, .reply = call->reply, .hdr = call->hdr, .data = call->data});
}

/* ---- admission ---- */

static bool has_room(const struct mqtt_pending_request *call)
{
    const struct mqtt_account *a = call->account;
    bool writes = call->traits & WRITES;
    return call->lane->open < (writes ? WRITES_OPEN_MAX / a->host->clients->loops->count : API_OPEN_MAX);
}

bool mqtt_writes_wait(const struct mqtt_account *a, const struct net_loop *l)
{
    return a->lanes[l->index][MQTT_LANE_WRITES].first != NULL;
}

int64_t mqtt_admission_progress(const struct mqtt_pending_request *call)
{
    return call != NULL && call->waits ? call->lane->replied_at : 0;
}

static void leave_lane(struct mqtt_pending_request *call)
{
    *(call->prev != NULL ? &call->prev->next : &call->lane->first) = call->next;
    *(call->next != NULL ? &call->next->prev : &call->lane->last) = call->prev;
    call->waits = false;
}

static void admit_waiting(struct mqtt_lane *lane)
{
    for (struct mqtt_pending_request *call; (call = lane->first) != NULL && has_room(call);) {
        leave_lane(call);
        lane->open += call->weight;
        call->asked = env_mono_ns(call->loop->env);
        send_saved_attempt(call);
    }
}

/* ---- the end of a request ---- */

/* A replica that has lost its group answers STREAM.INFO with its old state, possibly before the leader. */
bool mqtt_info_is_leaderless(slice info)
{
    const slice group = SLICE_LIT("\"raft_group\":"), leader = SLICE_LIT("\"leader\":");
    return memmem(slice_ptr(info), info.len, group.ptr, group.len) != NULL &&
           memmem(slice_ptr(info), info.len, leader.ptr, leader.len) == NULL;
}

/* Runs the callback unless `r` is NULL, and frees the request. */
static void finish(struct mqtt_pending_request *call, const struct mqtt_reply *r)
{
    struct mqtt_lane *lane = call->lane;
    table_drop(&table_of(call)->open, &call->link);
    net_disarm(call->loop, &call->timer);
    if (call->handle != NULL)
        *call->handle = NULL;
    if (call->waits)
        leave_lane(call);
    else if (lane != NULL)
        lane->open -= call->weight;
    if (lane != NULL && r != NULL && r->failed == NULL)
        lane->replied_at = call->loop->now;
    if (r != NULL)
        call->answer(call->ctx, r);
    if (lane != NULL && !table_of(call)->stopped)
        admit_waiting(lane);
    buf_free(&call->error);
    buf_free(&call->parts);
    free(call);
}

void mqtt_cancel(struct mqtt_pending_request **handle)
{
    if (*handle != NULL)
        finish(*handle, NULL);
}

static void time_out(struct mqtt_pending_request *call)
{
    char text[MQTT_ERROR_MAX] = MQTT_NO_RESPONDERS, after[CODEC_DURATION_TEXT];
    if (!(call->traits & PIPELINED))
        snprintf(text, sizeof text, "timeout after %s: request type \"%s\" on \"%.*s\" (reply=\"%.*s\")",
                 client_duration(call->loop->now - call->asked, after), call->kind, LOG_SLICE(call->subject),
                 LOG_SLICE(call->reply));
    else if (!call->unheard)
        snprintf(text, sizeof text, "no JetStream ack within %s",
                 client_duration(call->retry_timeout, after));
    finish(call,
           &(struct mqtt_reply){.failed = call->error.len > 0 ? NULL : text, .data = buf_view(&call->error)});
}

static void on_timer(void *ctx)
{
    struct mqtt_pending_request *call = ctx;
    const struct mqtt_js_response unheard = {.outcome = MQTT_TRANSIENT,
                                             .error = {.description = SLICE_LIT(MQTT_NO_RESPONDERS)}};
    if (mqtt_admission_progress(call) > call->asked)
        call->asked = mqtt_admission_progress(call);
    int64_t lasted = call->loop->now - call->asked;
    if (!is_retried_automatically(call) || lasted >= call->retry_timeout ||
        (call->unheard && !mqtt_is_worth_retrying(call->account, &unheard, lasted, &call->full_until)))
        time_out(call);
    else if (call->waits)
        wake_after(call, call->retry_timeout);
    else
        send_saved_attempt(call);
}

/* The table is searched from its start each time, because a callback may cancel other requests. */
void mqtt_requests_end(struct mqtt_host *h, struct net_loop *l)
{
    struct mqtt_request_table *list = &h->calls[l->index];
    list->stopped = true;
    for (struct mqtt_pending_request *call; (call = table_item_after(&list->open, NULL)) != NULL;)
        finish(call, &(struct mqtt_reply){.failed = "server shutdown"});
}

/* ---- replies ---- */

static uint64_t domain_hash(slice domain)
{
    char hash[MQTT_HASH + 1];
    mqtt_hash(domain, hash);
    return get_u64((const uint8_t *)hash);
}

/* Returns the domain that a PubAck names, with its JSON escapes. */
static slice domain_of(slice ack)
{
    static const char key[] = "\"domain\":\"";
    const uint8_t *at = memmem(ack.ptr, ack.len, key, sizeof key - 1);
    slice rest = at == NULL ? SLICE_EMPTY : slice_from(ack, (size_t)(at - ack.ptr) + sizeof key - 1);
    size_t end = 0;
    while (end < rest.len && rest.ptr[end] != '"')
        end += rest.ptr[end] == '\\' ? 2 : 1;
    return end < rest.len ? slice_first(rest, end) : SLICE_EMPTY;
}

/* Returns true for a reply from another domain's stream, which must be ignored. The MQTT streams' subjects
 * name no domain, so streams beyond a leaf link reply too. An error reply names no domain either, so it is
 * foreign if it came over a leaf link while the account's streams are local. Every stream refuses a write
 * with MQTT_ONLY_COPY_LINE (kind "MM"), so that write's error is always accepted. */
static bool is_from_other_domain(const struct mqtt_pending_request *call, const struct came *k)
{
    struct mqtt_account *a = call->account;
    slice ack = slice_make(k->data, k->len);
    if (a->host->alone)
        return false;
    if (!is_kind(call, "SP") && !is_kind(call, "MS") &&
        !is_kind(call, "MM")) /* Held writes ("MH", "MC") need a reply from this domain (held_ack.h). */
        return k->over_leaf && (is_kind(call, "MH") || is_kind(call, "MC")) &&
               (!slice_starts(ack, SLICE_LIT("{\"stream\"")) ||
                !slice_eq(domain_of(ack), client_settings(a->host->clients)->info.domain));
    if (!slice_starts(ack, SLICE_LIT("{\"stream\"")))
        return k->over_leaf && !a->store_is_remote && !is_kind(call, "MM");
    if (is_kind(call, "SP") && k->over_leaf == a->store_is_remote)
        a->store_domain = domain_hash(domain_of(ack));
    if (!k->over_leaf && !a->store_is_remote)
        return false;
    if (a->store_domain == 0)
        return is_kind(call, "SP") && domain_of(ack).len == 0 && a->token[0] != '\0';
    return domain_hash(domain_of(ack)) != a->store_domain;
}

/* Returns whether the reply is an error after which the request is repeated. */
static bool calls_for_retry(struct mqtt_pending_request *call, const struct mqtt_reply *r)
{
    enum { ERROR_WITHIN = 128 }; /* bytes; only the type of a response comes before its error */
    int64_t lasted = call->loop->now - call->asked;
    if ((call->traits & PREFERS_LEADER) && call->retry_timeout <= MQTT_SHORT_RETRY_TIMEOUT &&
        mqtt_info_is_leaderless(r->data))
        return true;
    if (!is_retried_automatically(call) ||
        memmem(r->data.ptr, slice_first(r->data, ERROR_WITHIN).len, "\"error\"", 7) == NULL)
        return false;
    SCOPED_RESPONSE answer;
    mqtt_parse_response(r, &answer);
    bool no_stream = answer.error.err_code == MQTT_JS_NO_STREAM;
    bool retries = no_stream ? (call->traits & NEEDS_STREAM) && !call->account->host->alone &&
                                   lasted < MQTT_SHORT_RETRY_TIMEOUT
                             : mqtt_is_worth_retrying(call->account, &answer, lasted, &call->full_until);
    if (no_stream && !retries)
        mqtt_account_recheck(call->account);
    return retries;
}

/* With a remote store, the refusal of a message may be that of another domain beyond the same link. Keeps
 * such a reply for the timer, so that the PubAck of the account's own stream can overrule it, and returns
 * true. */
static bool defers_refusal(struct mqtt_pending_request *call, const struct mqtt_reply *r)
{
    if (!call->account->store_is_remote || !is_kind(call, "MS") || is_retried_automatically(call) ||
        slice_starts(r->data, SLICE_LIT("{\"stream\"")))
        return false;
    SCOPED_RESPONSE answer;
    mqtt_parse_response(r, &answer);
    bool is_refusal = answer.outcome == MQTT_FULL || answer.outcome == MQTT_REFUSED;
    if (!is_refusal || call->error.len > 0)
        return is_refusal;
    buf_slice(&call->error, r->data);
    if (call->error.len <= 0)
        return false;
    net_arm(call->loop, &call->timer, call->loop->now + REFUSAL_DEFERRAL, on_timer, call);
    return true;
}

/* Returns whether the reply is complete. After a lost part the request is repeated. */
static bool add_part(struct mqtt_pending_request *call, const struct came *k)
{
    if (k->offset == 0)
        buf_free(&call->parts);
    if (k->offset == call->parts.len && k->offset + k->len <= k->total && k->total <= REPLY_MAX)
        buf_bytes(&call->parts, k->data, k->len);
    if (is_retried_automatically(call))
        wake_after(call, reply_timeout_of(call) + (int64_t)(k->len / BYTES_PER_WEIGHT) * TIMEOUT_PER_WEIGHT);
    return call->parts.len == k->total;
}

/* Returns true if the reply is from an ordinary subscriber instead of a stream. Subscribers see the request's
 * reply subject if the topic is in the option confirmed_subjects. Those on a Go server or an older midge also
 * see that subject if a user stream captures the topic. */
static bool is_from_other_subscriber(const struct mqtt_pending_request *call, const struct came *k)
{
    slice data = slice_make(k->data, k->len);
    if (call->kind[0] != 'C' || slice_starts(data, SLICE_LIT("{\"stream\":")) ||
        slice_starts(data, SLICE_LIT("{\"error\":{\"code\":")))
        return false;
    return is_kind(call, "CP") ||
           (call->kind[1] <= '9' && data.len > 0 && !slice_eq_str(data, "{\"success\":true}"));
}

static void handle_reply(struct mqtt_pending_request *call, const struct came *k)
{
    if (is_kind(call, "ML") || is_kind(call, "SL")) /* Only the account's own streams reply to these. */
        call->account->store_is_remote = k->over_leaf;
    if (call->waits || is_from_other_subscriber(call, k) || is_from_other_domain(call, k) ||
        (k->total > 0 && !add_part(call, k)))
        return;
    const struct mqtt_reply r = {.data = k->total > 0 ? buf_view(&call->parts) : slice_make(k->data, k->len),
                                 .repeated = call->attempts > 1};
    if (defers_refusal(call, &r))
        return;
    if (!calls_for_retry(call, &r)) {
        finish(call, &r);
        return;
    }
    buf_free(&call->error);
    buf_slice(&call->error, r.data);
    pause_after_failure(call);
}

static void on_posted_reply(struct net_task *task, struct net_loop *l)
{
    struct came *k = CONTAINER_OF(task, struct came, task);
    struct mqtt_pending_request *call =
        table_get(&k->host->calls[l->index].open, slice_make(&k->id, sizeof k->id));
    if (call != NULL)
        handle_reply(call, k);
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

/* The last token of the reply subject holds the loop's index, the request's ID and some random characters. */
enum delivery_verdict mqtt_take_reply(struct mqtt_account *a, struct origin *from, struct message *m)
{
    uint64_t loop, id, part;
    if (m->subject.len < MQTT_TOKEN)
        return DELIVERY_NO;
    slice token = slice_from(m->subject, m->subject.len - MQTT_TOKEN);
    if (!read_hex(slice_first(token, 2), &loop) || !read_hex(slice_first(slice_from(token, 2), 16), &id) ||
        loop >= a->host->clients->loops->count)
        return DELIVERY_NO;
    struct came *k = malloc(sizeof *k + m->data.len);
    if (k == NULL)
        return DELIVERY_NO;
    *k = (struct came){.task = {.fn = on_posted_reply}, .host = a->host, .id = id, .len = m->data.len};
    k->over_leaf = from->from == FROM_LEAF || from->from == FROM_SPOKE || from->cluster.len > 0;
    if (slice_starts(m->hdr, SLICE_LIT(MQTT_PART_HEAD)) &&
        read_hex(slice_first(slice_from(m->hdr, sizeof MQTT_PART_HEAD - 1), 16), &part)) {
        k->offset = part >> 32;
        k->total = (uint32_t)part;
    }
    if (m->data.len > 0)
        memcpy(k->data, m->data.ptr, m->data.len);
    net_post(&a->host->clients->loops->loops[loop], &k->task);
    return DELIVERY_YES;
}

/* Describes the requestor to services of other accounts. In a cluster, the JetStream API is such a
 * service. */
static void describe_requestor(const struct origin_client *who, struct client_info *out)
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
    if (sub != NULL)
        delivery_set_created(sub, a->host->clients->env);
    return mqtt_insert_service_sub(a->account, r, sub, 0);
}

bool mqtt_requests_open(struct mqtt_account *a, struct epoch_reader *r)
{
    char subject[MQTT_NAME];
    struct client_host *clients = a->host->clients;
    a->since = env_wall_ns(clients->env);
    a->who =
        (struct origin_client){.cid = atomic_fetch_add(&clients->next_cid, 1), .tell = describe_requestor};
    int n = snprintf(subject, sizeof subject, "$MQTT.JSA.%s.>", a->host->node);
    a->reply_sub = mqtt_subscribe(a, r, slice_make(subject, (size_t)n), &a->replies);
    return a->reply_sub != NULL;
}

bool mqtt_is_served(struct mqtt_host *h, struct net_loop *l, struct account *a, slice pattern)
{
    char subject[MQTT_RECORD_SUBJECT];
    struct codec_out out = codec_out_on(subject, sizeof subject);
    codec_out_put(&out, slice_first(pattern, pattern.len - 1));
    codec_out_byte(&out, '_');
    assert(codec_out_ok(&out));
    const struct sublist_result *r =
        delivery_match(delivery_on(h->clients->delivery, l), a, codec_out_slice(&out));
    for (uint32_t i = 0; i < r->plain_count; i++) {
        if (slice_eq(sub_subject(r->plain[i]), pattern))
            return true;
    }
    return false;
}

/* ---- sending ---- */

static uint32_t publish(struct mqtt_account *a, struct net_loop *l, struct message *m, bool calls_api)
{
    struct origin from = {.from = FROM_INTERNAL, .calls_api = calls_api, .client = &a->who};
    struct message_sizes sizes;
    struct delivery *d = delivery_on(a->host->clients->delivery, l);
    delivery_map(d, a->account, m); /* A mapping may send the request to JetStream in another domain. */
    message_sizes(m, &sizes);
    return m->subject.len == 0 ? 0 : delivery_publish(d, &from, a->account, m);
}

/* Returns the API subject with the configured JetStream domain, if any. The result may lie in `out`. */
static slice subject_in_domain(const struct mqtt_account *a, slice subject, struct codec_out *out)
{
    if (a->domain[0] == '\0' || !slice_starts(subject, SLICE_LIT("$JS.API.")))
        return subject;
    *out = MUST_JOIN(SLICE_LIT("$JS."), slice_str(a->domain), slice_from(subject, strlen("$JS")));
    return codec_out_slice(out);
}

static void send_unawaited(struct mqtt_account *a, struct net_loop *l, struct message *m, bool calls_api)
{
    SCOPED_OUT in_domain = MUST_OUT;
    m->subject = subject_in_domain(a, m->subject, &in_domain);
    if (m->subject.len > 0 && !a->host->calls[l->index].stopped)
        publish(a, l, m, calls_api);
}

void mqtt_publish_internal(struct mqtt_account *a, struct net_loop *l, slice subject, slice hdr, slice body)
{
    send_unawaited(a, l, &(struct message){.subject = subject, .hdr = hdr, .data = body}, false);
}

void mqtt_call_unawaited(struct mqtt_account *a, struct net_loop *l, slice subject, slice reply, slice body)
{
    send_unawaited(a, l, &(struct message){.subject = subject, .reply = reply, .data = body}, true);
}

slice mqtt_delete_body(uint64_t seq, char out[MQTT_NAME])
{
    snprintf(out, MQTT_NAME, "{\"seq\":%llu,\"no_erase\":true}", (unsigned long long)seq);
    return slice_str(out);
}

/* Writes the header block that identifies the requestor, for a request without headers of its own. As in the
 * Go server, the block ends with an extra empty line. */
static slice client_info_header(const struct mqtt_account *a, struct codec_out *out)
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

/* Builds a reply subject, whose last token mqtt_take_reply parses. Every stored message needs one, so it is
 * built without printf. That also keeps printf's code pages out of a small server's memory. */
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

/* Earlier releases end the subject with a hex digit. The session records that Go servers save never need to
 * be watched for an expiry or a will. */
bool mqtt_reply_is_unwatched(slice subject)
{
    return subject.ptr[subject.len - 1] >= 'g';
}

/* Returns a pending request with the fields of `wanted` and a copy of the message, or NULL on allocation
 * failure. */
static struct mqtt_pending_request *new_pending_request(const struct mqtt_pending_request *wanted,
                                                        const struct message *m)
{
    bool keeps = wanted->waits || is_retried_automatically(wanted);
    struct mqtt_pending_request *call =
        malloc(sizeof *call + m->reply.len + m->subject.len + (keeps ? message_size(m) : 0));
    if (call == NULL)
        return NULL;
    uint8_t *at = call->bytes;
    *call = *wanted;
    call->reply = bytes_keep(&at, m->reply);
    call->subject = bytes_keep(&at, m->subject);
    call->hdr = bytes_keep(&at, keeps ? m->hdr : SLICE_EMPTY);
    call->data = bytes_keep(&at, keeps ? m->data : SLICE_EMPTY);
    call->asked = env_mono_ns(call->loop->env); /* The turn may have begun long ago. */
    if (call->retry_timeout > 0)
        net_arm(call->loop, &call->timer, call->asked + call->retry_timeout, on_timer, call);
    table_put(&table_of(call)->open, &call->link, slice_make(&call->id, sizeof call->id));
    if (call->handle != NULL)
        *call->handle = call;
    return call;
}

/* Sends a new request or lets it wait. Returns false on allocation failure. */
static bool submit(struct mqtt_pending_request *wanted, const struct mqtt_request *q, struct message *m)
{
    int64_t most = atomic_load_explicit(&wanted->account->host->api_timeout, memory_order_relaxed);
    memcpy(wanted->kind, q->kind, sizeof wanted->kind);
    wanted->traits = traits_of(q->kind);
    wanted->handle = q->handle;
    wanted->retry_timeout = q->timeout > 0 || q->handle != NULL               ? q->timeout
                            : q->retry_timeout > 0 && q->retry_timeout < most ? q->retry_timeout
                                                                              : most;
    struct mqtt_lane *lane =
        &wanted->account
             ->lanes[wanted->loop->index][wanted->traits & WRITES ? MQTT_LANE_WRITES : MQTT_LANE_API];
    if (q->timeout == 0) {
        wanted->lane = lane;
        wanted->weight = wanted->traits & HEAVY ? CONSUMER_WEIGHT : 1 + message_size(m) / BYTES_PER_WEIGHT;
        wanted->waits = lane->first != NULL || !has_room(wanted);
    }
    struct mqtt_pending_request *call = new_pending_request(wanted, m);
    if (call == NULL)
        return false;
    if (call->waits) {
        call->prev = lane->last;
        *(lane->last != NULL ? &lane->last->next : &lane->first) = call;
        lane->last = call;
    } else {
        lane->open += call->weight;
        send_attempt(call, m);
    }
    return true;
}

bool mqtt_send_request(struct mqtt_account *a, struct net_loop *l, const struct mqtt_request *q,
                       mqtt_reply_fn *fn, void *ctx)
{
    struct mqtt_request_table *list = &a->host->calls[l->index];
    struct mqtt_pending_request *again = q->handle != NULL ? *q->handle : NULL;
    char room[MQTT_REPLY_MAX];
    struct codec_out on_stack = codec_out_on(room, sizeof room);
    SCOPED_OUT hdr = MUST_OUT, in_domain = MUST_OUT;
    if (list->stopped || q->subject.len == 0)
        return false;
    uint64_t id = again != NULL ? again->id : ++list->last_id;
    struct message m = {.subject = subject_in_domain(a, q->subject, &in_domain),
                        .reply = reply_subject(a->host, q, l->index, id, &on_stack),
                        .hdr = q->hdr.len > 0 || q->kind[0] == 'Q' ? q->hdr : client_info_header(a, &hdr),
                        .data = q->body};
    if (again == NULL)
        return submit(
            &(struct mqtt_pending_request){.id = id, .loop = l, .account = a, .answer = fn, .ctx = ctx}, q,
            &m);
    if (!again->waits)
        send_attempt(again, &m);
    return true;
}

bool mqtt_pause(struct mqtt_account *a, struct net_loop *l, int64_t delay, mqtt_reply_fn *fn, void *ctx,
                struct mqtt_pending_request **handle)
{
    struct mqtt_request_table *list = &a->host->calls[l->index];
    const struct mqtt_pending_request wanted = {.id = ++list->last_id,
                                                .loop = l,
                                                .account = a,
                                                .answer = fn,
                                                .ctx = ctx,
                                                .handle = handle,
                                                .retry_timeout = delay,
                                                .traits = PIPELINED,
                                                .unheard = true};
    return !list->stopped && new_pending_request(&wanted, &(struct message){.subject = SLICE_EMPTY}) != NULL;
}

slice mqtt_expect_reply(struct mqtt_account *a, struct net_loop *l, const struct mqtt_request *q,
                        mqtt_reply_fn *fn, void *ctx, char room[MQTT_REPLY_MAX])
{
    struct mqtt_request_table *list = &a->host->calls[l->index];
    const struct mqtt_pending_request *again = q->handle != NULL ? *q->handle : NULL;
    const struct mqtt_pending_request wanted = {.id = again != NULL ? again->id : ++list->last_id,
                                                .loop = l,
                                                .account = a,
                                                .answer = fn,
                                                .ctx = ctx,
                                                .handle = q->handle,
                                                .kind = {q->kind[0], q->kind[1]},
                                                .retry_timeout = q->timeout,
                                                .traits = PIPELINED};
    struct codec_out out = codec_out_on(room, MQTT_REPLY_MAX);
    if (list->stopped ||
        (again == NULL && new_pending_request(&wanted, &(struct message){.subject = SLICE_EMPTY}) == NULL))
        return SLICE_EMPTY;
    return reply_subject(a->host, q, l->index, wanted.id, &out);
}
