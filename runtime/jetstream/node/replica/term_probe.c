#include "jetstream/node/replica/replica_private.h"
#include "raft/wire.h"

void js_inbox_token(struct js_shard *s, char out[8])
{
    static const char digits[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    uint8_t random[8];
    env_random(s->loop->env, random, sizeof random);
    for (size_t i = 0; i < sizeof random; i++)
        out[i] = digits[random[i] % (sizeof digits - 1)];
}

void term_probe_close(struct term_probe *p)
{
    if (p->sub != NULL)
        internal_sub_unsubscribe(p->box, p->account, p->sub);
    account_unref(p->account, &p->shard->loop->reader);
    p->sub = NULL;
    p->account = NULL;
}

static void subscribe(struct term_probe *p, struct account *traffic)
{
    struct raft_addr inbox = {.place = RAFT_TO_REPLY};
    char subject[RAFT_SUBJECT_MAX];
    term_probe_close(p);
    if (traffic == NULL)
        return;
    js_inbox_token(p->shard, inbox.inbox);
    size_t len = raft_wire_subject(inbox, SLICE_EMPTY, subject);
    snprintf(p->inbox, sizeof p->inbox, "%.*s", (int)len, subject);
    p->account = account_ref(traffic);
    p->sub = internal_sub_subscribe(p->box, traffic, slice_str(p->inbox), SLICE_EMPTY, p->tag);
}

void term_probe_send(struct term_probe *p, const struct raft_group *group, slice group_name, bool new_inbox)
{
    struct js_cluster *c = p->shard->node->cluster;
    const struct raft_msg m = {.type = RAFT_MSG_VOTE_REQUEST,
                               .vote_request = {.candidate = js_cluster_self(c)}};
    char subject[RAFT_SUBJECT_MAX];
    uint8_t body[64];
    if (new_inbox || p->sub == NULL)
        subscribe(p, js_group_account(c, group));
    if (p->sub == NULL)
        return; /* out of memory: the read point asks again */
    size_t to = raft_wire_subject((struct raft_addr){.place = RAFT_TO_VOTE}, group_name, subject);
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
        read_index_on_term(point, m.vote_response.peer, m.vote_response.term);
}
