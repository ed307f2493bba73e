#include "jetstream/node/replica/replica_private.h"
#include "raft/wire.h"

void term_probe_close(struct term_probe *p)
{
    js_unsubscribe(p->box, p->account, &p->sub, 1);
    account_unref(p->account, &p->shard->loop->reader);
    p->account = NULL;
}

static void subscribe(struct term_probe *p, struct account *traffic)
{
    struct raft_addr inbox = {.place = RAFT_TO_REPLY};
    char subject[RAFT_SUBJECT_MAX];
    term_probe_close(p);
    if (traffic == NULL)
        return;
    js_shard_token(p->shard, inbox.inbox, 8);
    size_t len = raft_wire_subject(inbox, SLICE_EMPTY, subject);
    snprintf(p->inbox, sizeof p->inbox, "%.*s", (int)len, subject);
    p->account = account_ref(traffic);
    p->sub = internal_sub_subscribe(p->box, traffic, slice_str(p->inbox), SLICE_EMPTY, p->tag);
}

void term_probe_send(struct term_probe *p, const struct group_member *member, bool new_inbox)
{
    struct js_cluster *c = p->shard->node->cluster;
    const struct raft_msg m = {.type = RAFT_MSG_VOTE_REQUEST,
                               .vote_request = {.candidate = js_cluster_self(c)}};
    char subject[RAFT_SUBJECT_MAX];
    uint8_t body[64];
    if (new_inbox || p->sub == NULL)
        subscribe(p, js_group_account(c, member->group));
    if (p->sub == NULL)
        return; /* After an allocation failure the ReadIndex engine repeats the probe. */
    size_t to = raft_wire_subject((struct raft_addr){.place = RAFT_TO_VOTE}, member->config.name, subject);
    const struct js_outgoing out = {.to = slice_make(subject, to),
                                    .reply = slice_str(p->inbox),
                                    .data = slice_make(body, raft_wire_encode(&m, body, sizeof body))};
    js_shard_send(p->shard, p->account, &out);
}

void term_probe_receive(const struct term_probe *p, const struct internal_msg *l, struct read_index *point)
{
    struct raft_msg m;
    struct raft_wire_entries none = {0};
    if (slice_eq_str(l->subject, p->inbox) &&
        raft_wire_decode((struct raft_addr){.place = RAFT_TO_REPLY}, l->data, &none, &m) &&
        m.type == RAFT_MSG_VOTE_RESPONSE)
        read_index_on_term(point, m.vote_response.peer, m.vote_response.empty ? 0 : m.vote_response.term);
}
