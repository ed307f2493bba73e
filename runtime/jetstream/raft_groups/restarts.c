/* Notices a member whose history has branched from ours, in terms that do not outrank ours.
 *
 * The term leaps when a quorum restarts (raft/rollback.c). The meta leader records each committed leap as a
 * *restart*, with the terms before and after it. Hellos (cluster_id.c) carry the list, and a follower takes
 * its leader's. A leader has every committed entry, so the restarts of one history never overlap. Two that do
 * prove a rollback, and the history whose terms begin higher would win elections, whichever clients have
 * used.
 *
 * The list has the last RECENT restarts. While a member is absent it keeps the older ones too, because that
 * member may be on a snapshot from a history that one of them has replaced.
 *
 * Streams can have leaders before the meta group does. So a server also remembers its lowest clock at the
 * starts that have not led to a meta leader, and a restart includes that. A lost or damaged file only hides
 * a branch. */
#include "jetstream/raft_groups/manager_private.h"

#include "raft/rollback.h"
#include "store/format/bytes.h"

/* The fields of a restart, 8 bytes each. MARK is random, or 0 if a later leader has recorded the restart. */
enum { BEFORE = 0, TERM = 8, LOWEST = 16, MARK = 24 };
enum { RECENT = 16 * JS_RESTART_SIZE };
static const struct js_list_file file = {"restarts", "the cluster's restarts", JS_RESTART_SIZE,
                                         JS_RESTARTS_MAX};

static void save(const struct js_cluster *c)
{
    js_list_file_save(c, &file, c->restarts.unled, slice_make(c->restarts.list, c->restarts.len));
}

int js_restarts_open(struct js_cluster *c)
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

/* Drops `bytes` of the restarts that directly precede the recent ones. */
static void drop_old_restarts(struct js_restarts *r, size_t bytes)
{
    memmove(r->list + r->len - RECENT - bytes, r->list + r->len - RECENT, RECENT);
    r->len -= bytes;
}

/* A member that has entries of this leader's term shares our history. */
static bool all_members_have_this_term(const struct raft *raft, const struct raft_status *s)
{
    struct raft_peer_status p;
    uint32_t present = 1;
    for (size_t i = 0; raft_peer_at(raft, i, &p); i++)
        present += p.member && p.match >= s->commit;
    return present >= s->peers.count;
}

/* A full list of restarts keeps its oldest entries, which date from when an absent member left. */
static void append_restart(struct js_cluster *c)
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

/* A new leader compacts its log, so the jump between terms must be found before the first commit. */
void js_restarts_record_committed_restart(struct js_cluster *c, const struct raft_status *s)
{
    struct js_restarts *r = &c->restarts;
    const struct raft *raft = raft_node_raft(raft_group_node(c->meta.group));
    uint64_t before, term;
    if (s->role == RAFT_LEADER && raft_find_term_jump(raft, &before, &term))
        r->leap = (struct js_leap){before, term, s->term};
    if (!s->leading || raft_term_at(raft, s->commit) != s->term)
        return;
    js_startup_quorums_on_meta_leader(c);
    const bool is_new = r->leap.seen_in == s->term && r->leap.term > js_restarts_newest_term(c);
    const bool shrinks = r->len > RECENT && all_members_have_this_term(raft, s);
    if (!is_new && !shrinks && r->unled == 0)
        return;
    if (shrinks)
        drop_old_restarts(r, r->len - RECENT);
    if (is_new)
        append_restart(c);
    r->unled = 0;
    save(c);
}

size_t js_restarts_encode_history(const struct js_cluster *c, uint8_t *out)
{
    out[0] = (uint8_t)(c->restarts.len / JS_RESTART_SIZE);
    memcpy(out + 1, c->restarts.list, c->restarts.len);
    return 1 + c->restarts.len;
}

/* Finds the list of restarts in a hello. Returns false if there is none. */
static bool parse_restart_history(slice part, slice *list)
{
    const size_t len = part.len > 0 ? (size_t)part.ptr[0] * JS_RESTART_SIZE : 0;
    *list = len < part.len ? slice_make(part.ptr + 1, len) : SLICE_EMPTY;
    return part.len > 0 && list->len == len;
}

slice js_restarts_skip_encoded_history(slice part)
{
    slice list;
    return parse_restart_history(part, &list) ? slice_from(part, 1 + list.len) : SLICE_EMPTY;
}

void js_restarts_adopt_from_leader(struct js_cluster *c, slice part)
{
    struct js_restarts *r = &c->restarts;
    slice list;
    if (!parse_restart_history(part, &list))
        list = slice_make(r->list, r->len);
    if (r->unled == 0 && slice_eq(list, slice_make(r->list, r->len)))
        return;
    memmove(r->list, slice_ptr(list), list.len);
    r->len = list.len;
    r->unled = 0;
    save(c);
}

uint64_t js_restarts_earliest_start_after_term(slice part, uint64_t term)
{
    slice list;
    uint64_t lowest = UINT64_MAX;
    (void)parse_restart_history(part, &list);
    for (size_t i = 0; i < list.len; i += JS_RESTART_SIZE) {
        if (get_u64(list.ptr + i + TERM) > term + RAFT_TERM_LEAP && get_u64(list.ptr + i + LOWEST) < lowest)
            lowest = get_u64(list.ptr + i + LOWEST);
    }
    return lowest;
}

/* A snapshot's term can be too low by up to RAFT_TERM_LEAP, so only a larger overlap counts. */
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
    (void)parse_restart_history(part, &list);
    for (size_t i = 0; i < list.len && !outrank; i += JS_RESTART_SIZE) {
        const uint8_t *theirs = list.ptr + i;
        for (size_t k = 0; k < r->len && !outrank; k += JS_RESTART_SIZE)
            outrank = restarts_contradict(r->list + k, theirs) &&
                      get_u64(theirs + LOWEST) <= get_u64(r->list + k + TERM) + RAFT_TERM_LEAP;
    }
    return outrank;
}
