#include "codec/line_number.h"
#include "jetstream/group_log/peer_state.h"
#include "jetstream/node/core/account_subject.h"
#include "jetstream/node/replica/replica.h"
#include "jetstream/node/replica/replica_private.h"
#include "store/format/bytes.h"

#include <inttypes.h>

enum tag { TAG_ASKED = READS_TAG, TAG_ANSWER };
enum {
    ANSWER_LEN = 24,
    GETS_PER_TURN = 256 /* The most gets that one turn serves. */
};

/* For this long after a follower requests the read index, the leader announces each commit at once. */
#define PROMPT_FOR (10 * NS_PER_SECOND)

/* ---- gets that wait ---- */

struct held_get {
    struct held_request held; /* Must be the first member. */
    void (*answer)(struct hosted_stream *, const struct stream_message *, int64_t now);
    void (*confirmed)(void *ctx, bool current); /* If set, this function is called instead of `answer`. */
    void *ctx;
};

static struct stream_message message_of(const struct held_get *g)
{
    const struct internal_msg *m = &g->held.msg;
    return (struct stream_message){.subject = m->subject, .reply = m->reply, .hdr = m->hdr, .data = m->data};
}

static struct held_get *hold(struct replica_reads *r, const struct stream_message *m)
{
    const struct internal_msg copy = {
        .subject = m->subject, .reply = m->reply, .hdr = m->hdr, .data = m->data};
    return held_add(&r->later, &r->held, HELD_READS, sizeof(struct held_get), &copy);
}

bool reads_enqueue(struct replica_reads *r, const struct stream_message *m,
                   void (*answer)(struct hosted_stream *, const struct stream_message *, int64_t now))
{
    struct held_get *g = hold(r, m);
    if (g != NULL)
        g->answer = answer;
    return g != NULL;
}

bool reads_confirm(struct replica_reads *r, void (*then)(void *ctx, bool current), void *ctx)
{
    struct held_get *g = hold(r, &(struct stream_message){.subject = SLICE_EMPTY});
    if (g == NULL)
        return false;
    g->confirmed = then;
    g->ctx = ctx;
    return true;
}

static void answer_some(struct replica_reads *r, struct held_queue *list, size_t count, int64_t now)
{
    for (; list->first != NULL && count-- > 0; held_drop_first(list)) {
        const struct held_get *g = (const struct held_get *)list->first;
        const struct stream_message m = message_of(g);
        if (g->confirmed != NULL)
            g->confirmed(g->ctx, true);
        else
            g->answer(r->stream, &m, now);
    }
}

/* ---- queries ---- */

static void send_system(struct replica_reads *r, slice subject, slice reply, slice body)
{
    const struct js_outgoing out = {.to = subject, .reply = reply, .data = body};
    js_shard_send(r->stream->shard, r->system, &out);
}

/* Subscribes to the replies if necessary, and writes the reply subject for request `number`. Returns false if
 * a subject is invalid; read_index.h then repeats the request. */
static bool prepare_reply_subject(struct replica_reads *r, uint32_t number, char reply[READS_INBOX])
{
    if (r->answers == NULL)
        js_shard_token(r->stream->shard, r->inbox, sizeof r->inbox);
    snprintf(reply, READS_INBOX, "$JSC.R.%.8s.%" PRIu32, r->inbox, number);
    return js_subscribe(r->box, r->system, &r->answers, TAG_ANSWER, "$JSC.R.%.8s.*", r->inbox);
}

static void send_read_index_request(struct replica_reads *r, slice reply)
{
    char subject[32];
    snprintf(subject, sizeof subject, "$JSC.READ.%.8s", r->name);
    send_system(r, slice_str(subject), reply, SLICE_EMPTY);
}

static void request_index(void *ctx, uint32_t number)
{
    char reply[READS_INBOX];
    if (prepare_reply_subject(ctx, number, reply))
        send_read_index_request(ctx, slice_str(reply));
}

/* A consumer on a follower must learn of each commit at once. So while entries arrive, the follower keeps
 * requesting the read index, without a reply subject, which makes the leader announce commits (PROMPT_FOR).
 */
static void ask_leader_to_announce_commits(struct replica_reads *r, int64_t now)
{
    const struct raft_status s = js_group_state(r->member->group);
    if (r->name[0] == 0 || s.leader == 0 ||
        (s.term == r->prompted.term &&
         (s.commit == r->prompted.commit || now - r->prompted.at < PROMPT_FOR / 2)))
        return;
    r->prompted = (typeof(r->prompted)){now, s.term, s.commit};
    send_read_index_request(r, SLICE_EMPTY);
}

static void request_sequences(void *ctx, uint32_t number)
{
    struct replica_reads *r = ctx;
    char reply[READS_INBOX];
    SCOPED_OUT subject = js_account_subject("$JSC.SI.", r->stream->account->name, slice_str(r->stream->name));
    if (prepare_reply_subject(r, number, reply))
        send_system(r, codec_out_slice(&subject), slice_str(reply), SLICE_LIT("{\"state\":true}"));
}

static void request_terms(void *ctx, bool new_inbox)
{
    struct replica_reads *r = ctx;
    term_probe_send(&r->terms, r->member, new_inbox);
}

/* ---- replies ---- */

static struct read_view make_read_view(const struct replica_reads *r, struct raft_status *s)
{
    struct stream_group_status g;
    js_group_status(r->member->group, s);
    stream_group_status(r->engine, &g);
    const struct store_state st = hosted_store_state(r->stream);
    const struct js_peer *leader = js_node_peer(r->stream->shard->node, s->leader);
    return (struct read_view){.leader = s->leader,
                              .go_leads = leader != NULL && !leader->is_midge,
                              .forgot = s->forgot,
                              .term = s->term,
                              .quorum = s->quorum,
                              .self = js_cluster_self(r->stream->shard->node->cluster),
                              .members = s->peers.ids,
                              .member_count = s->peers.count,
                              .leads = s->role == RAFT_LEADER && g.leads && g.term == s->term,
                              .processed = g.processed,
                              .last = st.last};
}

static void send_read_index(struct replica_reads *r, slice reply)
{
    struct raft_status s;
    struct stream_group_status g;
    const struct read_view now = make_read_view(r, &s);
    uint8_t body[ANSWER_LEN];
    if (!now.leads || reply.len == 0)
        return;
    stream_group_status(r->engine, &g);
    memcpy(body, &now.self, sizeof now.self);
    put_u64(body + 8, s.term);
    put_u64(body + 16, g.begun);
    send_system(r, reply, SLICE_EMPTY, slice_make(body, sizeof body));
}

static void on_reply(struct replica_reads *r, slice subject, slice body)
{
    struct raft_status s;
    struct peer_state told;
    size_t prefix = sizeof "$JSC.R." + sizeof r->inbox;
    uint32_t number;
    if (subject.len < prefix || !codec_line_number(slice_from(subject, prefix), &number))
        return;
    if (body.len == ANSWER_LEN) {
        raft_id from;
        memcpy(&from, body.ptr, sizeof from);
        read_index_on_leader_reply(&r->point, number, from, get_u64(body.ptr + 8), get_u64(body.ptr + 16));
    } else if (peer_state_read(body, &told) && told.named) {
        const struct read_view now = make_read_view(r, &s);
        /* No entry moves an unused replica to a Go leader's first_seq, so a read must not wait for it. */
        bool unused =
            now.last == 0 && told.empty && told.last + 1 == stream_config(r->stream->engine)->first_seq;
        read_index_on_sequence(&r->point, number, raft_id_of(told.peer), unused ? 0 : told.last, &now);
    }
}

void reads_receive(struct replica_reads *r, const struct internal_msg *l)
{
    if (r->member->group == NULL || r->stream->engine == NULL || !stream_ready(r->stream->engine))
        return;
    switch (l->tag) {
    case TAG_ASKED:
        r->prompt_until = js_shard_now(r->stream->shard) + PROMPT_FOR;
        group_member_allow_late_commit_notice(r->member, false);
        send_read_index(r, l->reply);
        return;
    case TAG_ANSWER:
        on_reply(r, l->subject, l->data);
        break;
    default:
        term_probe_receive(&r->terms, l, &r->point);
    }
    hosted_stream_wake(r->stream);
}

/* ---- turns ---- */

static void set_leaves_gets(struct replica_reads *r, bool on)
{
    if (r->stream->role.leaves_gets == on)
        return;
    r->stream->role.leaves_gets = on;
    hosted_stream_resubscribe(r->stream);
}

/* Hands a direct get to the other replicas. Returns false if only this replica can serve the read, or no
 * other one subscribes. */
static bool pass_to_peer(void *ctx, struct held_request *held)
{
    const struct replica_reads *r = ctx;
    const struct internal_msg *m = &held->msg;
    const struct js_outgoing out = {
        .to = m->subject, .reply = m->reply, .hdr = m->hdr, .data = m->data, .calls_api = true};
    return ((struct held_get *)held)->answer == hosted_stream_get &&
           js_shard_send(r->stream->shard, r->stream->account, &out) == DELIVERY_YES;
}

/* Serves a read while the group has no leader: a get is flagged as stale or refused, and a `confirmed`
 * callback gets false. A consumer's request cannot be flagged, so it is served only if no leader can be
 * elected and stale reads are allowed. Returns false if the read stays queued. */
static bool serve_without_leader(void *ctx, struct held_request *held)
{
    struct replica_reads *r = ctx;
    const struct held_get *g = (const struct held_get *)held;
    const struct stream_message m = message_of(g);
    bool strict = atomic_load(&r->member->node->stale_reads) != JS_STALE_ALL;
    if (r->served == GETS_PER_TURN)
        return false;
    if (g->confirmed != NULL)
        g->confirmed(g->ctx, false);
    else if (g->answer == hosted_stream_get)
        hosted_stream_get_as(r->stream, &m, strict ? GET_REFUSED : GET_STALE, js_shard_now(r->stream->shard));
    else if (!strict && !js_cluster_quorum_is_online(r->member->node->cluster, r->member->group))
        g->answer(r->stream, &m, js_shard_now(r->stream->shard));
    else
        return false;
    if (++r->served == GETS_PER_TURN)
        hosted_stream_wake(r->stream);
    return true;
}

static void pass_gets_to_peers(struct replica_reads *r)
{
    set_leaves_gets(r, true);
    held_release(&r->asked, pass_to_peer, r);
    held_release(&r->later, pass_to_peer, r);
    if (r->asked.first == NULL)
        read_index_cancel(&r->point);
}

/* Subscribes to direct gets again once a replica that lagged has caught up, or when the group has no leader,
 * because this replica may be the only one left. */
static void resume_gets_if_current(struct replica_reads *r)
{
    struct raft_status s;
    const struct read_view scene = make_read_view(r, &s);
    r->point.leaderless = r->point.leaderless && scene.leader == 0;
    if (scene.leads || scene.leader == 0 || read_index_reached(&r->point, &scene))
        set_leaves_gets(r, false);
}

/* Returns whether this replica should leave reads to its peers, because it is damaged, lacks its tier or its
 * gateways, or cannot write. A replica that cannot write learns of no leader, and its store may return
 * errors. */
static bool is_unfit_for_reads(const struct replica_reads *r)
{
    if (hosted_stream_awaits_gateways(r->stream) && !replica_leads(r->stream->replica) &&
        js_group_has_sound_peer(r->member->node->cluster, r->member->group))
        return true;
    if (replica_lacks_tier(r->stream->replica) && !replica_leads(r->stream->replica) &&
        js_group_prefers_peer(r->member->node->cluster, r->member->group))
        return true;
    return r->damaged || (replica_is_broken(r->stream->replica) && !replica_leads(r->stream->replica) &&
                          js_group_has_sound_peer(r->member->node->cluster, r->member->group));
}

/* Returns whether the reads in `asked` can be served now. */
static bool may_answer(struct replica_reads *r, int64_t now)
{
    const struct read_link link = {r, request_index, request_sequences, request_terms};
    struct raft_status s;
    if (r->asked.first == NULL) {
        r->asked = r->later;
        r->later = (struct held_queue){0};
    }
    const struct read_view scene = make_read_view(r, &s);
    if (is_unfit_for_reads(r)) {
        pass_gets_to_peers(r);
        return false;
    }
    enum read_verdict v = read_index_turn(&r->point, &link, &scene, now);
    if (v == READ_LATE)
        pass_gets_to_peers(r);
    if (v == READ_STALE) {
        r->served = 0;
        held_release(&r->asked, serve_without_leader, r);
        held_release(&r->later, serve_without_leader, r);
    }
    return v == READ_NOW;
}

void reads_turn(struct replica_reads *r, int64_t now)
{
    group_member_allow_late_commit_notice(r->member, r->leader_sub != NULL && now >= r->prompt_until);
    if (r->leader_sub == NULL && r->stream->consumers.hosted.count > 0)
        ask_leader_to_announce_commits(r, now);
    while (r->held.count > 0 && (r->due || may_answer(r, now))) {
        answer_some(r, &r->asked, GETS_PER_TURN, now);
        r->due = r->asked.first != NULL;
        if (r->due) {
            hosted_stream_wake(r->stream);
            return;
        }
    }
    if (is_unfit_for_reads(r))
        set_leaves_gets(r, true);
    else if (r->stream->role.leaves_gets || r->point.leaderless)
        resume_gets_if_current(r);
}

int64_t reads_at(const struct replica_reads *r)
{
    return r->held.count > 0 && !is_unfit_for_reads(r) ? read_index_deadline(&r->point) : STORE_TIME_NONE;
}

/* ---- lifecycle ---- */

void reads_lead(struct replica_reads *r, bool on)
{
    if (on && r->name[0] != 0)
        (void)js_subscribe(r->box, r->system, &r->leader_sub, TAG_ASKED, "$JSC.READ.%.8s", r->name);
    else
        js_unsubscribe(r->box, r->system, &r->leader_sub, 1);
}

/* Lets a consumer's read find that its consumer has closed, so that a pull gets a status. */
static bool refuse_for_consumer(void *ctx, struct held_request *held)
{
    const struct replica_reads *r = ctx;
    const struct held_get *g = (const struct held_get *)held;
    const struct stream_message m = message_of(g);
    bool refuses = g->answer != NULL && g->answer != hosted_stream_get;
    if (refuses)
        g->answer(r->stream, &m, js_shard_now(r->stream->shard));
    return refuses;
}

void reads_close(struct replica_reads *r, bool answer)
{
    int64_t now = js_shard_now(r->stream->shard);
    if (answer) {
        answer_some(r, &r->asked, SIZE_MAX, now);
        answer_some(r, &r->later, SIZE_MAX, now);
    } else if (r->stream->subs.direct[0] == NULL && !r->stream->shard->stopped) {
        held_release(&r->asked, pass_to_peer, r);
        held_release(&r->later, pass_to_peer, r);
    }
    if (r->stream->consumers.hosted.count == 0) {
        held_release(&r->asked, refuse_for_consumer, r);
        held_release(&r->later, refuse_for_consumer, r);
    }
    held_drop_all(&r->asked);
    held_drop_all(&r->later);
    reads_lead(r, false);
    term_probe_close(&r->terms);
    js_unsubscribe(r->box, r->system, &r->answers, 1);
}
