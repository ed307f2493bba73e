/* Detects a member whose history has diverged from this server's, and which an election could overwrite.
 *
 * A quorum's restart raises the term to the clock (raft/rollback.c). The meta leader records each committed
 * jump as a *restart*, with its old and new term. Hellos (cluster_id.c) carry the list, and followers copy
 * the leader's. The restarts of one history never overlap, so two that do prove a rollback. The history with
 * the higher terms would then win elections, even if clients have been using the other.
 *
 * The list has the last 16 restarts. While a member is absent it keeps older ones too, because that member
 * may return with a snapshot from before them.
 *
 * Streams can have leaders before the meta group does. So a restart also records the earliest of the server's
 * start times since it last had a meta leader. A lost or damaged file only leaves a divergence undetected. */
#include "jetstream/raft_groups/manager_private.h"

#include "raft/rollback.h"
#include "store/format/bytes.h"

/* The offsets of a restart's u64 fields. BEFORE and TERM are the terms before and after the leap; TERM is
 * also a time in ms. LOWEST is the lower of TERM and the server's first start time since it last had a meta
 * leader. MARK is a random ID, or 0 if a later leader recorded the restart. */
enum { BEFORE = 0, TERM = 8, LOWEST = 16, MARK = 24 };
enum { RECENT = 16 * JS_RESTART_SIZE };
static const struct js_list_file file = {"restarts", "the cluster's restarts", JS_RESTART_SIZE,
                                         JS_RESTARTS_MAX};

static void save(const struct js_cluster *c)
{
    js_list_file_save(c, &file, c->restarts.unled, slice_make(c->restarts.list, c->restarts.len));
}

int js_restarts_load_from_disk(struct js_cluster *c)
{
    struct js_restarts *r = &c->restarts;
    const int64_t wall = env_wall_ns(c->options.env);
    r->started = wall >= RAFT_MS ? (uint64_t)(wall / RAFT_MS) : 1;
    return js_list_file_load(c, &file, &r->unled, r->list, &r->len);
}

void js_restarts_save_start_time(struct js_cluster *c)
{
    struct js_restarts *r = &c->restarts;
    const struct raft_status s = js_group_state(c->meta.group);
    if (s.had_leader || s.pindex == 0 || (r->unled != 0 && r->unled <= r->started))
        return;
    r->unled = r->started;
    save(c);
}

void js_restarts_clear_history(struct js_cluster *c)
{
    if (c->restarts.len == 0)
        return;
    c->restarts.len = 0;
    save(c);
}

uint64_t js_restarts_newest_term(const struct js_cluster *c)
{
    const struct js_restarts *r = &c->restarts;
    return r->len > 0 ? get_u64(r->list + r->len - JS_RESTART_SIZE + TERM) : 0;
}

/* Removes `bytes` bytes of older entries from the list. The newest RECENT bytes and the oldest ones stay. */
static void drop_old_restarts(struct js_restarts *r, size_t bytes)
{
    memmove(r->list + r->len - RECENT - bytes, r->list + r->len - RECENT, RECENT);
    r->len -= bytes;
}

/* Returns whether all members have the leader's committed entries, so that none can have diverged. */
static bool all_members_have_this_term(const struct raft *raft, const struct raft_status *s)
{
    struct raft_peer_status p;
    uint32_t present = 1;
    for (size_t i = 0; raft_peer_at(raft, i, &p); i++)
        present += p.member && p.match >= s->commit;
    return present >= s->peers.count;
}

/* A full list drops a middle entry. The oldest ones reveal whether a long-absent member has diverged. */
static void add_restart_to_history(struct js_cluster *c)
{
    struct js_restarts *r = &c->restarts;
    if (r->len == JS_RESTARTS_MAX)
        drop_old_restarts(r, JS_RESTART_SIZE);
    uint8_t *at = memset(r->list + r->len, 0, JS_RESTART_SIZE);
    put_u64(at + BEFORE, r->leap.before);
    put_u64(at + TERM, r->leap.term);
    put_u64(at + LOWEST, r->unled != 0 && r->unled < r->leap.term ? r->unled : r->leap.term);
    if (r->leap.term == r->leap.seen_in)
        env_random(c->options.env, at + MARK, sizeof(uint64_t));
    r->len += JS_RESTART_SIZE;
}

/* When a quorum restarts, the term in the meta log jumps (raft/rollback.c). A new leader soon compacts that
 * log, so it looks for the jump before its first commit, and records it afterwards. */
void js_restarts_record_once_committed(struct js_cluster *c, const struct raft_status *s)
{
    struct js_restarts *r = &c->restarts;
    const struct raft *raft = raft_node_raft(raft_group_node(c->meta.group));
    uint64_t before, term;
    if (s->role == RAFT_LEADER && raft_find_term_jump(raft, &before, &term))
        r->leap = (struct js_leap){before, term, s->term};
    if (!s->leading || raft_term_at(raft, s->commit) != s->term)
        return;
    js_meetings_withdraw_start_time(c);
    const bool is_new = r->leap.seen_in == s->term && r->leap.term > js_restarts_newest_term(c);
    const bool shrinks = r->len > RECENT && all_members_have_this_term(raft, s);
    if (!is_new && !shrinks && r->unled == 0)
        return;
    if (shrinks)
        drop_old_restarts(r, r->len - RECENT);
    if (is_new)
        add_restart_to_history(c);
    r->unled = 0;
    save(c);
}

size_t js_restarts_encode_for_hello(const struct js_cluster *c, uint8_t *out)
{
    out[0] = (uint8_t)(c->restarts.len / JS_RESTART_SIZE);
    memcpy(out + 1, c->restarts.list, c->restarts.len);
    return 1 + c->restarts.len;
}

/* Finds the list of restarts in a hello. Returns false if there is none. */
static bool parse_restarts(slice part, slice *list)
{
    const size_t len = part.len > 0 ? (size_t)part.ptr[0] * JS_RESTART_SIZE : 0;
    *list = len < part.len ? slice_make(part.ptr + 1, len) : SLICE_EMPTY;
    return part.len > 0 && list->len == len;
}

slice js_restarts_bytes_after_list(slice part)
{
    slice list;
    return parse_restarts(part, &list) ? slice_from(part, 1 + list.len) : SLICE_EMPTY;
}

void js_restarts_adopt_leaders_list(struct js_cluster *c, slice part)
{
    struct js_restarts *r = &c->restarts;
    slice list;
    if (!parse_restarts(part, &list))
        list = slice_make(r->list, r->len);
    if (r->unled == 0 && slice_eq(list, slice_make(r->list, r->len)))
        return;
    memmove(r->list, slice_ptr(list), list.len);
    r->len = list.len;
    r->unled = 0;
    save(c);
}

uint64_t js_restarts_earliest_boot_after_term(slice part, uint64_t term)
{
    slice list;
    uint64_t lowest = UINT64_MAX;
    (void)parse_restarts(part, &list);
    for (size_t i = 0; i < list.len; i += JS_RESTART_SIZE) {
        if (get_u64(list.ptr + i + TERM) > term + RAFT_TERM_LEAP && get_u64(list.ptr + i + LOWEST) < lowest)
            lowest = get_u64(list.ptr + i + LOWEST);
    }
    return lowest;
}

/* Returns whether two recorded cluster restarts come from different histories: they have one term but two
 * IDs, or their term jumps overlap by more than RAFT_TERM_LEAP, by which a snapshot's term can be too low. */
static bool restarts_contradict(const uint8_t *a, const uint8_t *b)
{
    if (get_u64(a + TERM) == get_u64(b + TERM))
        return get_u64(a + MARK) != get_u64(b + MARK) && get_u64(a + MARK) != 0 && get_u64(b + MARK) != 0;
    return get_u64(a + TERM) > get_u64(b + BEFORE) + RAFT_TERM_LEAP &&
           get_u64(b + TERM) > get_u64(a + BEFORE) + RAFT_TERM_LEAP;
}

bool js_restarts_has_member_diverged(const struct js_cluster *c, slice part)
{
    const struct js_restarts *r = &c->restarts;
    slice list;
    bool outrank = false;
    (void)parse_restarts(part, &list);
    for (size_t i = 0; i < list.len && !outrank; i += JS_RESTART_SIZE) {
        const uint8_t *theirs = list.ptr + i;
        for (size_t k = 0; k < r->len && !outrank; k += JS_RESTART_SIZE)
            outrank = restarts_contradict(r->list + k, theirs) &&
                      get_u64(theirs + LOWEST) <= get_u64(r->list + k + TERM) + RAFT_TERM_LEAP;
    }
    return outrank;
}
