/* Keeps the leader's new entries that arrive during a catch-up, and steps them again once the log has reached
 * them. To the engine they are delayed messages. Without them every entry would cross the link twice, and a
 * catch-up would never end on a link that carries less than twice the live traffic. */
#include "raft/node_private.h"

#include <stdlib.h>

/* Entries beyond this limit are dropped, and the next catch-up brings them. */
#define AHEAD_BYTES_MAX ((size_t)64 << 20)

struct ahead_entry {
    struct ahead_entry *next;
    uint64_t pindex;
    struct raft_addr to, reply;
    size_t len;
    uint8_t body[];
};

void raft_ahead_keep(struct raft_ahead *a, const struct raft_event *from, slice body)
{
    size_t size = sizeof(struct ahead_entry) + body.len;
    struct ahead_entry *e = a->first == NULL || a->bytes + size <= AHEAD_BYTES_MAX ? malloc(size) : NULL;
    if (e == NULL)
        return;
    *e = (struct ahead_entry){
        .pindex = from->msg->append.pindex, .to = from->to, .reply = from->reply, .len = body.len};
    memcpy(e->body, body.ptr, body.len);
    if (a->first == NULL)
        a->first = e;
    else
        a->last->next = e;
    a->last = e;
    a->bytes += size;
}

static void drop_first(struct raft_ahead *a)
{
    struct ahead_entry *e = a->first;
    a->first = e->next;
    a->bytes -= sizeof *e + e->len;
    free(e);
}

void raft_ahead_clear(struct raft_ahead *a)
{
    while (a->first != NULL)
        drop_first(a);
}

static void step_first(struct raft_node *n, const struct raft_ahead *a)
{
    const struct ahead_entry *first = a->first;
    struct raft_msg msg;
    const struct raft_event e = {
        .type = RAFT_EV_MESSAGE, .now = n->now, .to = first->to, .reply = first->reply, .msg = &msg};
    if (raft_wire_decode(e.to, slice_make(first->body, first->len), &n->entries, &msg))
        raft_node_step_ignoring_result(n, &e);
}

static void step_reached(struct raft_node *n, struct raft_status *s)
{
    while (n->ahead.first != NULL && n->ahead.first->pindex <= s->pindex) {
        if (n->ahead.first->pindex == s->pindex)
            step_first(n, &n->ahead);
        drop_first(&n->ahead);
        raft_get_status(n->raft, s);
    }
    if (!s->catching_up)
        raft_ahead_clear(&n->ahead);
}

void raft_ahead_after(struct raft_node *n, const struct raft_event *e, slice body)
{
    struct raft_status s;
    raft_get_status(n->raft, &s);
    const struct raft_append *ae = &e->msg->append;
    if (s.catching_up && e->to.place == RAFT_TO_APPEND && ae->count > 0 && ae->pindex > s.pindex)
        raft_ahead_keep(&n->ahead, e, body);
    step_reached(n, &s);
}

void raft_ahead_step_all(struct raft_node *n, struct raft_ahead *a)
{
    struct raft_status s;
    for (; a->first != NULL; drop_first(a))
        step_first(n, a);
    raft_get_status(n->raft, &s);
    step_reached(n, &s);
}
