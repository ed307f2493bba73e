#include "base/array.h"
#include "jetstream/assignments/placement.h"
#include "base/letter_case.h"
#include "base/must.h"
#include "jetstream/config/tier_settings.h"

#include <assert.h>
#include <stdlib.h>

/* ---- sets ---- */

bool peer_set_has(const struct peer_set *s, slice id)
{
    const struct codec_json_strings ids = peer_set_list(s);
    return js_list_has(&ids, id);
}

void peer_set_add(struct peer_set *s, slice id)
{
    if (peer_set_has(s, id))
        return;
    if (s->count < PEER_SET_MAX)
        s->ids[s->count++] = id;
    else
        s->cut = true;
}

void peer_set_add_all(struct peer_set *s, const struct codec_json_strings *ids)
{
    for (size_t i = 0; i < ids->count; i++)
        peer_set_add(s, ids->items[i]);
}

struct peer_set peer_set_of(const struct codec_json_strings *ids)
{
    struct peer_set s = {0};
    peer_set_add_all(&s, ids);
    return s;
}

void peer_set_remove(struct peer_set *s, slice id)
{
    size_t kept = 0;
    for (size_t i = 0; i < s->count; i++) {
        if (!slice_eq(s->ids[i], id))
            s->ids[kept++] = s->ids[i];
    }
    s->count = kept;
}

struct codec_json_strings peer_set_list(const struct peer_set *s)
{
    return (struct codec_json_strings){(slice *)(uintptr_t)s->ids, s->count};
}

/* ---- queries about the members ---- */

const struct placement_member *placement_member(const struct placement_state *s, slice id)
{
    for (size_t i = 0; i < s->count; i++) {
        if (slice_eq(placement_id(&s->members[i]), id))
            return &s->members[i];
    }
    return NULL;
}

bool placement_online(const struct placement_state *s, slice id)
{
    const struct placement_member *m = placement_member(s, id);
    return m != NULL && m->peer != NULL && m->peer->online;
}

void placement_prefer_able(const struct placement_state *s, struct peer_set *set, size_t needed,
                           uint64_t stream)
{
    struct peer_set available = {0}, able = {0};
    for (size_t i = 0; i < set->count; i++) {
        const struct placement_member *m = placement_member(s, set->ids[i]);
        if (m != NULL && js_peer_is_available(m->peer))
            peer_set_add(&available, set->ids[i]);
        if (m != NULL && js_peer_can_serve(m->peer, stream))
            peer_set_add(&able, set->ids[i]);
    }
    assert(able.count <= available.count);
    if (able.count >= needed)
        *set = able;
    else if (available.count >= needed)
        *set = available;
}

bool placement_knows_settings(const struct placement_state *s, slice id)
{
    const struct placement_member *m = placement_member(s, id);
    return m != NULL && m->peer != NULL && m->peer->is_midge;
}

void placement_keep_midge(const struct placement_state *s, struct peer_set *ids)
{
    for (size_t i = ids->count; i-- > 0;) {
        if (!placement_knows_settings(s, ids->ids[i]))
            peer_set_remove(ids, ids->ids[i]);
    }
}

size_t placement_random(struct placement_state *s, size_t n)
{
    s->seed = s->seed * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return n == 0 ? 0 : (size_t)(s->seed >> 33) % n;
}

slice placement_pick(struct placement_state *s, const struct peer_set *ids, uint64_t stream)
{
    struct peer_set online = {0};
    for (size_t i = 0; i < ids->count; i++) {
        if (placement_online(s, ids->ids[i]))
            peer_set_add(&online, ids->ids[i]);
    }
    placement_prefer_able(s, &online, 1, stream);
    if (online.count == 0)
        online = *ids;
    return online.count == 0 ? SLICE_EMPTY : online.ids[placement_random(s, online.count)];
}

/* ---- eligibility of a server ---- */

static slice tag_that_begins(const struct js_peer *p, slice prefix)
{
    for (size_t i = 0; i < p->tag_count; i++) {
        if (slice_starts(p->tags[i], prefix))
            return p->tags[i];
    }
    return SLICE_EMPTY;
}

/* Returns whether the server matches the placement tags, where "!tag" excludes servers with that tag. The
 * first mismatch is recorded in `why`. */
static bool check_tags(const struct js_peer *p, const struct stream_config *c, struct placement_refusal *why)
{
    const struct codec_json_strings *tags = &c->placement.tags;
    for (size_t i = 0; c->has_placement && i < tags->count; i++) {
        bool unwanted = slice_starts(tags->items[i], SLICE_LIT("!"));
        if (js_peer_has_tag(p, slice_from(tags->items[i], unwanted)) != unwanted)
            continue;
        if (i < 64)
            *(unwanted ? &why->excluded : &why->missing) |= UINT64_C(1) << i;
        return false;
    }
    return true;
}

static uint64_t room_of(const struct placement_member *m, enum store_kind storage)
{
    const struct js_peer *p = m->peer;
    bool memory = storage == STORE_MEMORY;
    uint64_t promised = memory ? m->promised_memory : m->promised_storage;
    uint64_t used = memory ? p->memory : p->storage;
    uint64_t reserved = memory ? p->reserved_memory : p->reserved_storage;
    int64_t most = memory ? p->max_memory : p->max_storage;
    if (reserved > used)
        used = reserved;
    if (promised > used)
        used = promised;
    return most > 0 && (uint64_t)most > used ? (uint64_t)most - used : 0;
}

static bool has_room_to_reserve(const struct placement_member *m, const struct stream_config *c)
{
    bool memory = c->storage == STORE_MEMORY;
    uint64_t promised = memory ? m->promised_memory : m->promised_storage;
    int64_t most = memory ? m->peer->max_memory : m->peer->max_storage, wanted = stream_reserved_bytes(c);
    return wanted == 0 || (wanted <= most && promised <= (uint64_t)(most - wanted));
}

static bool is_in(const struct peer_set *s, slice id)
{
    return s != NULL && peer_set_has(s, id);
}

/* Returns the bytes that the server lacks for what the stream holds. Reservations do not count, because they
 * do not limit a stream without max_bytes. */
static uint64_t shortfall_of(const struct placement_member *m, const struct placement_request *w)
{
    bool memory = w->config->storage == STORE_MEMORY;
    int64_t most = memory ? m->peer->max_memory : m->peer->max_storage;
    uint64_t used = memory ? m->peer->memory : m->peer->storage,
             held = memory ? m->held_memory : m->held_storage;
    if (most < 0 || is_in(w->holders, placement_id(m)))
        return 0;
    used = held > used ? held : used;
    uint64_t room = (uint64_t)most > used ? (uint64_t)most - used : 0;
    return w->bytes > room ? w->bytes - room : 0;
}

static bool fits_ha(const struct placement_state *s, const struct placement_request *w,
                    const struct placement_member *m)
{
    uint64_t has = 0;
    for (size_t i = 0; i < w->has_count; i++) {
        if (slice_eq(w->has[i].id, placement_id(m)))
            has = w->has[i].count;
    }
    return s->max_ha_assets <= 0 || w->ha_cost == 0 ||
           m->ha_assets + w->ha_cost <= (uint64_t)s->max_ha_assets + has;
}

/* The tags with the unique prefix that eligible or kept servers have already taken. */
struct unique {
    slice prefix; /* An empty prefix turns the rule off. */
    slice taken[PEER_SET_MAX];
    size_t count;
};

static bool take_unique(struct unique *u, const struct js_peer *p)
{
    slice tag = tag_that_begins(p, u->prefix);
    for (size_t i = 0; i < u->count; i++) {
        if (slice_eq(u->taken[i], tag))
            return false;
    }
    if (tag.len == 0 || u->count == PEER_SET_MAX)
        return false;
    u->taken[u->count++] = tag;
    return true;
}

static bool is_eligible(const struct placement_state *s, const struct placement_request *w, struct unique *u,
                        const struct placement_member *m, struct placement_refusal *why)
{
    const struct js_peer *p = m->peer;
    slice id = placement_id(m);
    if (p == NULL) {
        why->other = true;
        return false;
    }
    if (!slice_eq(p->cluster, w->cluster))
        return false;
    if (!p->selectable) {
        why->offline = true;
        return false;
    }
    if (is_in(w->avoid, id) || is_in(w->keep, id) || (w->only != NULL && !peer_set_has(w->only, id)))
        return false;
    if (js_peer_has_tag(p, SLICE_LIT("!jetstream"))) {
        why->exclude_tag = true;
        return false;
    }
    if (w->needs_midge && !p->is_midge) {
        why->not_midge = true;
        return false;
    }
    if (!p->has_tier && stream_wants_tier(w->config)) {
        why->no_tier = true;
        return false;
    }
    if (!check_tags(p, w->config, why))
        return false;
    if ((uint64_t)stream_reserved_bytes(w->config) > room_of(m, w->config->storage) ||
        (w->must_fit && shortfall_of(m, w) > 0)) {
        why->storage = true;
        why->is_provisional |= has_room_to_reserve(m, w->config);
        return false;
    }
    if (w->only == NULL && js_peer_lacks_memory(p)) {
        why->storage = true;
        return false;
    }
    if (!fits_ha(s, w, m)) {
        why->other = true;
        return false;
    }
    if (u->prefix.len > 0 && !take_unique(u, p)) {
        why->unique_tag = true;
        return false;
    }
    return true;
}

/* ---- ranking the candidates ---- */

/* Free space that is within a fifth of the largest counts as equal. */
enum { ROOM_TOLERANCE_PART = 5 };

enum standing { STANDING_READY, STANDING_BEHIND, STANDING_UNABLE, STANDING_EVACUATED, STANDING_DOWN };

struct candidate {
    const struct placement_member *member;
    uint64_t room, shortfall;
    enum standing standing;
    uint64_t ha_assets; /* 0 if the stream is not replicated */
};

static enum standing standing_of(const struct placement_member *m)
{
    if (!js_peer_is_available(m->peer))
        return STANDING_DOWN;
    if (m->peer->evacuated)
        return STANDING_EVACUATED;
    if (!js_peer_can_serve(m->peer, JS_NO_STREAM))
        return STANDING_UNABLE;
    return m->caught_up ? STANDING_READY : STANDING_BEHIND;
}

static int order(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int compare_ranks(const struct candidate *a, const struct candidate *b)
{
    if (a->shortfall != b->shortfall && a->standing != STANDING_DOWN && b->standing != STANDING_DOWN)
        return order(a->shortfall, b->shortfall);
    return a->standing != b->standing ? order(a->standing, b->standing) : order(a->ha_assets, b->ha_assets);
}

/* Removes the best candidate from the list and returns its server. Of equal ones it takes the first. */
static const struct placement_member *take_best(struct candidate *list, size_t count)
{
    assert(count > 0);
    const struct candidate *roomiest = list, *best = NULL;
    for (const struct candidate *c = list; c < list + count; c++) {
        int rank = compare_ranks(c, roomiest);
        if (rank < 0 || (rank == 0 && c->room > roomiest->room))
            roomiest = c;
    }
    for (const struct candidate *c = list; c < list + count; c++) {
        if (compare_ranks(c, roomiest) != 0 ||
            roomiest->room - c->room > roomiest->room / ROOM_TOLERANCE_PART)
            continue;
        int load = best == NULL ? -1 : order(c->member->streams, best->member->streams);
        if (load < 0 || (load == 0 && c->room > best->room))
            best = c;
    }
    assert(best != NULL);
    const struct placement_member *m = best->member;
    size_t at = (size_t)(best - list);
    memmove(list + at, list + at + 1, (count - at - 1) * sizeof *list);
    return m;
}

/* Lists the members in random order, which breaks ties and decides who gets a unique tag. */
static void shuffle(struct placement_state *s, struct candidate *list)
{
    for (size_t i = 0; i < s->count; i++) {
        size_t j = placement_random(s, i + 1);
        list[i] = list[j];
        list[j] = (struct candidate){.member = &s->members[i]};
    }
}

/* Returns the unique tag prefix, or an empty slice if the placement names a tag with that prefix. All
 * replicas may then share the tag. */
static slice unique_prefix(const struct placement_state *s, const struct stream_config *c)
{
    for (size_t i = 0; c->has_placement && s->unique_tag.len > 0 && i < c->placement.tags.count; i++) {
        slice tag = c->placement.tags.items[i];
        if (slice_starts(slice_from(tag, slice_starts(tag, SLICE_LIT("!"))), s->unique_tag))
            return SLICE_EMPTY;
    }
    return s->unique_tag;
}

/* Moves the eligible servers to the front of the list, and returns their number. */
static size_t collect_eligible(struct placement_state *s, const struct placement_request *w,
                               struct candidate *list, size_t *online, struct placement_refusal *why)
{
    struct unique unique = {.prefix = unique_prefix(s, w->config)};
    size_t count = 0;
    for (size_t i = 0; unique.prefix.len > 0 && w->keep != NULL && i < w->keep->count; i++) {
        const struct placement_member *m = placement_member(s, w->keep->ids[i]);
        if (m != NULL && m->peer != NULL)
            take_unique(&unique, m->peer);
    }
    for (size_t i = 0; i < s->count; i++) {
        const struct placement_member *m = list[i].member;
        if (!is_eligible(s, w, &unique, m, why))
            continue;
        list[count++] = (struct candidate){.member = m,
                                           .room = room_of(m, w->config->storage),
                                           .shortfall = shortfall_of(m, w),
                                           .standing = standing_of(m),
                                           .ha_assets = w->config->num_replicas > 1 ? m->ha_assets : 0};
        *online += js_peer_is_available(m->peer);
    }
    return count;
}

bool placement_choose(struct placement_state *s, const struct placement_request *w, struct peer_set *out,
                      struct placement_refusal *why)
{
    size_t kept = w->keep == NULL ? 0 : w->keep->count, online = kept;
    *out = (struct peer_set){0};
    for (size_t i = 0; i < kept && i < w->replicas; i++)
        peer_set_add(out, w->keep->ids[i]);
    if (kept >= w->replicas && kept > 0)
        return true;
    if (w->cluster.len == 0) {
        why->other = true;
        return false;
    }
    struct candidate *list = must_calloc(s->count + 1, sizeof(*list));
    shuffle(s, list);
    size_t count = collect_eligible(s, w, list, &online, why);
    bool enough = count >= w->replicas - kept, quorum = online >= w->replicas / 2 + 1;
    why->no_cluster |= s->count == 0;
    why->offline |= enough && !quorum;
    for (size_t i = 0; enough && quorum && i < w->replicas - kept; i++)
        peer_set_add(out, placement_id(take_best(list, count - i)));
    free(list);
    assert(!enough || !quorum || out->cut || out->count == w->replicas);
    return enough && quorum;
}

/* ---- error texts ---- */

static void put_tags(struct codec_out *out, const char *what, uint64_t which, const struct stream_config *c)
{
    const char *between = "";
    if (which == 0)
        return;
    codec_out_put(out, slice_str(what));
    for (size_t i = 0; i < 64 && i < c->placement.tags.count; i++) {
        slice tag = c->placement.tags.items[i];
        if ((which >> i & 1) == 0)
            continue;
        codec_out_put(out, slice_str(between));
        codec_out_byte(out, '\'');
        codec_out_put(out, slice_from(tag, slice_starts(tag, SLICE_LIT("!"))));
        codec_out_byte(out, '\'');
        between = ", ";
    }
    codec_out_byte(out, ']');
}

bool placement_refuse(const struct placement_refusal *r, const struct stream_config *c, struct js_failure *f)
{
    const struct {
        bool is;
        const char *text;
    } reasons[] = {
        {r->offline, ", peer offline"},
        {r->exclude_tag, ", exclude tag set"},
        {r->storage, ", insufficient storage"},
        {r->unique_tag, ", server tag not unique"},
        {r->other, ", miscellaneous issue"},
        {r->no_cluster, ", jetstream not enabled in cluster"},
        {r->not_midge, ", a server would ignore the midge.* settings of a consumer"},
        {r->no_tier, ", a server's configuration has no tier"},
    };
    char text[JS_FAILURE_TEXT];
    struct codec_out out = codec_out_on(text, sizeof(text));
    codec_out_put(&out, SLICE_LIT("no suitable peers for placement"));
    for (size_t i = 0; i < countof(reasons); i++) {
        if (reasons[i].is)
            codec_out_put(&out, slice_str(reasons[i].text));
    }
    put_tags(&out, ", tags not matched [", r->missing, c);
    put_tags(&out, ", tags excluded [", r->excluded, c);
    size_t len = codec_out_ok(&out) ? out.len : sizeof(text) - 1;
    js_fail_text(f, JS_ERR_CLUSTER_NO_PEERS, "%.*s", (int)len, text);
    f->is_provisional = r->is_provisional;
    return false;
}

bool placement_refuse_settings(struct js_failure *f)
{
    return placement_refuse(&(struct placement_refusal){.not_midge = true}, NULL, f);
}
