#include "delivery/peers.h"

#include "base/must.h"
#include "delivery/mapped_reply.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- the rules ---- */

enum to_kind { TO_ROUTE, TO_LEAF, TO_SPOKE, TO_GATEWAY, TO_KINDS };

static const bool may_forward[FROM_KINDS][TO_KINDS] = {
    /*                 route  leaf  spoke  gateway */
    [FROM_CLIENT] = {true, true, true, true},   [FROM_INTERNAL] = {true, true, true, true},
    [FROM_ROUTE] = {false, true, false, false}, [FROM_GATEWAY] = {true, true, true, false},
    [FROM_LEAF] = {true, true, true, true},     [FROM_SPOKE] = {false, true, true, true},
};

/* Returns whether the message would return to the leaf cluster that it came from. After an import it may go
 * there, except from one hub connection to another of the same cluster, because hubs apply imports
 * themselves. */
static bool returns_to_origin_cluster(const struct origin *from, const struct delivery_peer *to)
{
    slice cluster = to->behind != NULL ? to->behind->cluster : to->cluster;
    bool same = slice_eq(from->cluster, cluster);
    if (!from->imported && to->behind == NULL)
        return same && from->cluster.len > 0;
    return from->from == FROM_SPOKE && to->spoke && (same || from->cluster.len == 0 || cluster.len == 0);
}

/* Returns whether the message is a response through an import. Only responses arrive by a route and then pass
 * an import, because requests pass it where they enter the cluster. The requestor may be on any other server,
 * even the responder's. */
static bool is_imported_response(const struct origin *from)
{
    return from->from == FROM_ROUTE && from->imported;
}

/* Returns whether the message comes from a leaf node and would go to an isolated one, without an import. On a
 * route, such a message has an origin cluster. On a gateway, it has a PEERS_VIA tag. */
static bool violates_leaf_isolation(const struct origin *from, const struct delivery_peer *to)
{
    return (to->behind != NULL ? to->behind : to)->isolated && !from->imported &&
           (from->from >= FROM_LEAF || from->cluster.len > 0 || peers_get_origin_tag(from).len > 0);
}

bool peers_may_forward(const struct origin *from, const struct delivery_peer *to, slice subject)
{
    if (is_imported_response(from) && to->kind == DELIVERY_ROUTE)
        return true;
    if (from->self == to || (to->behind != NULL && (from->imported || from->self == to->behind)))
        /* A message never returns to its sender, and one from a service import is not forwarded through a
         * stream import. */
        return false;
    if (to->kind == DELIVERY_ROUTE)
        return from->answer || may_forward[from->from][TO_ROUTE];
    if (to->kind == DELIVERY_GATEWAY && to->answers != is_mapped_reply(subject))
        return false;
    if (to->kind == DELIVERY_GATEWAY)
        return from->imported || (from->answer ? !slice_starts(subject, SLICE_LIT("_R_."))
                                               : may_forward[from->from][TO_GATEWAY]);
    if (returns_to_origin_cluster(from, to) || violates_leaf_isolation(from, to))
        return false;
    if (may_forward[from->from][to->spoke ? TO_SPOKE : TO_LEAF])
        return true;
    return is_imported_response(from) ||
           slice_starts(subject, SLICE_LIT("_R_.")); /* A response has no other path to its requestor. */
}

bool peers_may_requeue(const struct origin *from, const struct delivery_peer *to, bool members_here)
{
    for (size_t i = 0; to->id != NULL && i < from->group_count; i++) {
        if (peers_is_tried_mark(from->groups[i]) &&
            slice_eq_str(slice_from(from->groups[i], sizeof PEERS_TRIED - 1), to->id))
            return false;
    }
    if (from->self != to || atomic_load_explicit(&to->requeues, memory_order_relaxed))
        return true;
    /* A Go server keeps no list of tried servers. It learns that our members are gone before the message
     * returns, but it would keep sending the message to members that deny the subject. */
    return !members_here && !from->imported && !from->answer;
}

/* ---- numbers ---- */

slice peers_encode_message_number(uint64_t number, char text[PEERS_NUMBER_TEXT])
{
    snprintf(text, PEERS_NUMBER_TEXT, PEERS_NUMBER "%016" PRIx64, number);
    return slice_str(text);
}

uint64_t peers_extract_message_number(struct origin *from)
{
    char text[PEERS_NUMBER_TEXT] = "";
    slice last = from->group_count > 0 ? from->groups[from->group_count - 1] : SLICE_EMPTY;
    if (last.len != sizeof text - 1 || !slice_starts(last, SLICE_LIT(PEERS_NUMBER)))
        return 0;
    from->group_count--;
    memcpy(text, last.ptr, last.len);
    return strtoull(text + sizeof PEERS_NUMBER - 1, NULL, 16);
}

/* ---- the list ---- */

#define NONE UINT32_MAX

struct chosen {
    slice group;
    uint32_t next; /* The index of the same peer's next group, or NONE. */
};

struct entry {
    struct delivery_peer *peer;
    bool plain;
    uint32_t place;       /* The entry's slot in the hash table. */
    uint32_t first, last; /* The indexes in `chosen` of the peer's first and last group. */
};

struct peer_list {
    struct entry *entries;
    uint32_t count, cap;
    struct chosen *chosen;
    uint32_t chosen_count, chosen_cap;
    /* An open-addressed table from a peer's address to its entry's index + 1. It has 2 * cap slots. */
    uint32_t *table;
    slice *names; /* The group names of the frame that is being sent. It has room for chosen_cap names. */
};

struct peer_list *peer_list_new(void)
{
    return must_calloc(1, sizeof(struct peer_list));
}

void peer_list_free(struct peer_list *p)
{
    if (p == NULL)
        return;
    free(p->entries);
    free(p->chosen);
    free(p->table);
    free(p->names);
    free(p);
}

/* Returns the peer's slot in the table, or the free slot that it would get. The table is emptied after each
 * message and keeps its memory, whereas base/table.h would allocate each time. */
static uint32_t place(const struct peer_list *p, const struct delivery_peer *peer)
{
    uint32_t mask = 2 * p->cap - 1;
    uint32_t at = (uint32_t)(((uint64_t)(uintptr_t)peer * UINT64_C(0x9e3779b97f4a7c15)) >> 32) & mask;
    while (p->table[at] != 0 && p->entries[p->table[at] - 1].peer != peer)
        at = (at + 1) & mask;
    return at;
}

static void grow_entries(struct peer_list *p)
{
    uint32_t cap = p->cap == 0 ? 16 : 2 * p->cap;
    struct entry *entries = must_realloc(p->entries, cap * sizeof *entries);
    p->entries = entries;
    uint32_t *table = must_calloc(2 * (size_t)cap, sizeof *table);
    free(p->table);
    p->table = table;
    p->cap = cap;
    for (uint32_t i = 0; i < p->count; i++) {
        entries[i].place = place(p, entries[i].peer);
        table[entries[i].place] = i + 1;
    }
}

static void grow_chosen(struct peer_list *p)
{
    uint32_t cap = p->chosen_cap == 0 ? 16 : 2 * p->chosen_cap;
    struct chosen *chosen = must_realloc(p->chosen, cap * sizeof *chosen);
    p->chosen = chosen;
    slice *names = must_realloc(p->names, cap * sizeof *names);
    p->names = names;
    p->chosen_cap = cap;
}

static struct entry *entry_of(struct peer_list *p, struct delivery_peer *peer)
{
    if (p->count == p->cap)
        grow_entries(p);
    uint32_t at = place(p, peer);
    if (p->table[at] == 0) {
        p->entries[p->count] = (struct entry){.peer = peer, .place = at, .first = NONE, .last = NONE};
        p->table[at] = ++p->count;
    }
    return &p->entries[p->table[at] - 1];
}

void peer_list_add(struct peer_list *p, struct delivery_peer *to, const slice *group)
{
    struct entry *e = entry_of(p, to);
    if (group == NULL) {
        e->plain = true;
        return;
    }
    if (p->chosen_count == p->chosen_cap)
        grow_chosen(p);
    uint32_t at = p->chosen_count++;
    p->chosen[at] = (struct chosen){*group, NONE};
    if (e->last == NONE)
        e->first = at;
    else
        p->chosen[e->last].next = at;
    e->last = at;
}

uint32_t peer_list_send(struct peer_list *p, struct delivery *d, struct origin *from, struct account *a,
                        struct message *m)
{
    uint32_t taken = 0;
    for (uint32_t i = 0; i < p->count; i++) {
        const struct entry *e = &p->entries[i];
        size_t n = 0;
        for (uint32_t at = e->first; at != NONE; at = p->chosen[at].next)
            p->names[n++] = p->chosen[at].group;
        const struct delivery_frame to = {e->peer, e->plain, p->names, n};
        taken += peers_send(d, from, a, &to, m);
        p->table[e->place] = 0;
    }
    p->count = p->chosen_count = 0;
    return taken;
}
