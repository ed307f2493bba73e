#include "jetstream/node/clustered/clustered_late.h"

#include "base/must.h"
#include "delivery/import.h"
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/clustered/clustered_meta.h"
#include "jetstream/node/hosted/hosted_stream.h"
#include "net/pending.h"

#include <inttypes.h>

#define QUERY_REPEAT (250 * NS_PER_MS)
#define TIMEOUT      (4 * NS_PER_SECOND) /* clients usually wait five seconds */
/* The prefix makes these tokens longer than the inbox's other tokens. */
#define TOKEN_PREFIX "pending-"

enum {
    QUERIES_AT_ONCE = 1024 /* The most open queries to one origin, which is well below the capacity of its
                              queue of system requests. */
};

enum verdict { UNKNOWN, SERVE, DROP };

struct late_request {
    struct held_request held; /* Must be the first member. */
    /* The entry in clustered_late.queries while the query has no reply. The timeout is kept in the origin. */
    struct pending query;
    struct late_origin *origin;
    enum verdict verdict;
    int64_t asked_at; /* when the first query was sent; 0: none was */
    char token[32];
};

struct late_origin {
    struct js_clustered *clustered;
    raft_id id;
    char name[9]; /* the id as text; the key in clustered_late.origins */
    /* A request that has arrived here since the time `fresh_from` is known to have left its origin after the
     * time `sent_after`. Both times are monotonic. */
    int64_t fresh_from, sent_after;
    struct held_queue requests;
    /* The first request in the queue that send_more_queries has not reached yet, or NULL. */
    struct late_request *unasked;
    size_t asked; /* The number of requests in the queue before `unasked`. */
    /* The time of the origin's last reply, or at which the queue last stopped being empty. */
    int64_t heard_at;
    int64_t statsz_at; /* when the servers were last asked for their STATSZ events */
    struct net_timer timer;
};

static struct late_request *first_of(const struct late_origin *o)
{
    return (struct late_request *)o->requests.first;
}

static struct late_request *next_of(const struct late_request *r)
{
    return (struct late_request *)r->held.next;
}

/* ---- queries ---- */

static void send_query(const struct late_request *r)
{
    struct js_clustered *c = r->origin->clustered;
    const struct js_peer *p = js_node_peer(c->node, r->origin->id);
    char subject[128], reply[64];
    if (p == NULL)
        return;
    snprintf(subject, sizeof subject, "$SYS.REQ.SERVER.%.*s." JS_PEER_PENDING_REQUEST,
             LOG_SLICE(p->server_id));
    snprintf(reply, sizeof reply, "$SYS._INBOX.%s.%s", c->self, r->token);
    js_clustered_publish(c, slice_str(subject), slice_str(reply), import_reply_subject(r->held.msg.reply));
}

static bool was_sent_after_election(const struct late_origin *o, const struct internal_msg *m,
                                    int64_t led_since)
{
    return o->sent_after >= led_since && m->came >= o->fresh_from;
}

static void send_more_queries(struct late_origin *o)
{
    struct js_clustered *c = o->clustered;
    for (; o->unasked != NULL && o->asked < QUERIES_AT_ONCE; o->unasked = next_of(o->unasked), o->asked++) {
        struct late_request *r = o->unasked;
        if (r->verdict != UNKNOWN)
            continue;
        r->asked_at = c->node->api_loop->now;
        snprintf(r->token, sizeof r->token, TOKEN_PREFIX "%" PRIu64, ++c->late->serial);
        pending_begin(&c->late->queries, &r->query, slice_str(r->token));
        send_query(r);
    }
}

/* ---- the queue of an origin ---- */

static void set_request_verdict(struct late_request *r, enum verdict verdict)
{
    if (r->verdict == UNKNOWN && r->asked_at != 0)
        pending_end(&r->origin->clustered->late->queries, &r->query, r->origin->clustered->node->api_loop);
    r->verdict = verdict;
}

/* Serves or drops the decided requests at the head of the queue. */
static void release_decided_requests(struct late_origin *o)
{
    struct js_clustered *c = o->clustered;
    for (struct late_request *r; (r = first_of(o)) != NULL && r->verdict != UNKNOWN;) {
        if (o->unasked == r)
            o->unasked = next_of(r);
        else
            o->asked--;
        if (r->verdict == SERVE)
            js_clustered_request(c, &r->held.msg, REQUEST_CONFIRMED);
        held_drop_first(&o->requests);
    }
    send_more_queries(o);
    if (first_of(o) != NULL)
        return;
    assert(o->asked == 0 && o->unasked == NULL);
    net_disarm(c->node->api_loop, &o->timer);
}

static void drop_all(struct late_origin *o)
{
    for (struct late_request *r = first_of(o); r != NULL; r = next_of(r))
        set_request_verdict(r, DROP);
    release_decided_requests(o);
}

/* Repeats the open queries, or drops the held requests after TIMEOUT without a reply. By then any delayed
 * requests have had time to arrive. So later requests pass unchecked, and an origin that the queries cannot
 * reach does not lose all its requests. */
static void on_timer(void *ctx)
{
    struct late_origin *o = ctx;
    const struct js_node *n = o->clustered->node;
    int64_t now = n->api_loop->now;
    if (now - o->heard_at < TIMEOUT) {
        /* The origin may have restarted with another server ID, which its STATSZ event reveals. */
        if (now - o->heard_at >= QUERY_REPEAT && o->statsz_at < o->heard_at) {
            o->statsz_at = now;
            js_clustered_publish(o->clustered, SLICE_LIT("$SYS.REQ.SERVER.PING.STATSZ"), SLICE_EMPTY,
                                 SLICE_EMPTY);
        }
        for (const struct late_request *r = first_of(o); r != o->unasked; r = next_of(r)) {
            if (r->verdict == UNKNOWN && now - o->heard_at >= QUERY_REPEAT)
                send_query(r);
        }
        net_arm(n->api_loop, &o->timer, now + QUERY_REPEAT, on_timer, o);
        return;
    }
    const struct js_peer *p = js_node_peer(n, o->id);
    log_wrn(n->options.log,
            "JetStream requests from server \"%.*s\" dropped: it did not confirm them after a leader change",
            LOG_SLICE(p != NULL ? p->name : slice_str(o->name)));
    o->sent_after = o->heard_at;
    o->fresh_from = now;
    drop_all(o);
}

static bool enqueue(struct late_origin *o, const struct internal_msg *m, enum verdict verdict)
{
    struct js_clustered *c = o->clustered;
    struct net_loop *l = c->node->api_loop;
    struct late_request *r = held_add(&o->requests, &c->late->budget, HELD_LATE, sizeof *r, m);
    if (r == NULL)
        return false;
    r->origin = o;
    r->verdict = verdict;
    if (r == first_of(o)) {
        o->heard_at = l->now;
        net_arm(l, &o->timer, l->now + QUERY_REPEAT, on_timer, o);
    }
    if (o->unasked == NULL)
        o->unasked = r;
    send_more_queries(o);
    return true;
}

/* Returns the record of a server that forwards requests. There is at most one per known peer. */
static struct late_origin *origin_of(struct js_clustered *c, raft_id id)
{
    char name[9];
    raft_id_text(id, name);
    struct late_origin *o = names_get(&c->late->origins, slice_str(name));
    if (o != NULL)
        return o;
    o = must_calloc(1, sizeof *o);
    o->clustered = c;
    o->id = id;
    memcpy(o->name, name, sizeof name);
    names_put(&c->late->origins, slice_str(o->name), o);
    return o;
}

/* ---- requests ---- */

/* Returns since when this server is the leader that would carry out the request, or 0 if it is not, or the
 * request changes nothing. */
static int64_t responsible_since(const struct js_clustered *c, slice account, slice subject)
{
    slice stream;
    if (!js_api_is_change(subject, slice_eq(account, c->system->name), &stream))
        return 0;
    if (stream.len == 0)
        return c->lead != NULL ? c->log->led_since : 0;
    struct hosted_stream *h = js_node_hosted(c->node, account, stream);
    return h != NULL ? atomic_load(&h->role.led_since) : 0;
}

bool js_clustered_hold_late(struct js_clustered *c, slice account, slice origin, const struct internal_msg *m)
{
    JS_ASSERT_API_LOOP(c->node);
    slice reply = import_reply_subject(m->reply);
    int64_t since = reply.len == 0 || origin.len == 0 ? 0 : responsible_since(c, account, m->subject);
    if (since == 0)
        return false;
    if (slice_eq(origin, c->node->options.server))
        return m->came < since && !import_is_pending(c->node->api_shard->delivery, c->system, reply);
    const struct js_peer *p = js_node_peer(c->node, js_peer_id(origin));
    if (p == NULL || !p->is_midge)
        return false;
    struct late_origin *o = origin_of(c, p->id);
    bool fresh = was_sent_after_election(o, m, since);
    if (fresh && first_of(o) == NULL)
        return false;
    if (!enqueue(o, m, fresh ? SERVE : UNKNOWN))
        log_limited_key(c->node->options.log, LOG_WRN, SLICE_LIT("late requests"),
                        "JetStream request from server \"%.*s\" dropped: too many wait for its confirmation",
                        LOG_SLICE(origin));
    return true;
}

bool js_clustered_late_on_reply(struct js_clustered *c, const struct internal_msg *m)
{
    JS_ASSERT_API_LOOP(c->node);
    slice token = slice_from(m->subject, sizeof "$SYS._INBOX." + strlen(c->self));
    if (!slice_starts(token, SLICE_LIT(TOKEN_PREFIX)))
        return false;
    struct pending *query = pending_find(&c->late->queries, token);
    bool pending = slice_eq_str(m->data, "true");
    if (query == NULL || (!pending && !slice_eq_str(m->data, "false")))
        return true;
    struct late_request *r = CONTAINER_OF(query, struct late_request, query);
    struct late_origin *o = r->origin;
    o->heard_at = c->node->api_loop->now;
    if (r->asked_at > o->sent_after) {
        o->sent_after = r->asked_at;
        o->fresh_from = m->came;
    }
    set_request_verdict(r, pending ? SERVE : DROP);
    release_decided_requests(o);
    return true;
}

void js_clustered_drop_late(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    for (size_t i = 0; i < c->late->origins.count; i++) {
        drop_all(c->late->origins.items[i].value);
        free(c->late->origins.items[i].value);
    }
    free(c->late->origins.items);
    c->late->origins = (struct names){0};
    assert(c->late->budget.count == 0 && c->late->queries.count == 0);
}
