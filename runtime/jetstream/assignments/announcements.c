#include "jetstream/assignments/announcements.h"

#include "jetstream/directory/adopt_list.h"
#include "jetstream/raft_groups/peers.h"
#include "jetstream/directory/root.h"

#define ANNOUNCEMENT_TTL (3 * RAFT_S)
#define ID_LEN           8

/* Returns the body, or an empty slice after it has expired. */
static slice body_of(int64_t now, const struct announcement *a)
{
    return a->until > now ? buf_view(&a->body) : SLICE_EMPTY;
}

void announcements_note(struct announcements *all, slice body, int64_t now)
{
    struct announcement *place = NULL;
    if (body.len <= ID_LEN || body.len > 2 * ANNOUNCEMENT_MAX)
        return;
    for (size_t i = 0; i < ANNOUNCEMENTS_MAX;
         i++) { /* Reuse this sender's slot, or else the slot that expired first. */
        struct announcement *a = &all->latest[i];
        if (slice_starts(buf_view(&a->body), slice_first(body, ID_LEN))) {
            place = a;
            break;
        }
        if (a->until <= now && (place == NULL || a->until < place->until))
            place = a;
    }
    if (place == NULL)
        return;
    buf_free(&place->body);
    buf_slice(&place->body, body);
    place->until = now + ANNOUNCEMENT_TTL;
}

static bool has_stream(slice body, slice account, slice stream)
{
    if (body.len <= ID_LEN + 1)
        return false;
    /* The search pattern begins with the NUL byte that ends the preceding entry. */
    char entry[1 + ADOPT_ENTRY_MAX] = "";
    size_t len = adopt_entry_text(&(struct asset_name){.account = account, .stream = stream}, entry + 1).len;
    return memmem(body.ptr, body.len, entry, 1 + len + 1) != NULL;
}

bool announcements_have_stream(const struct announcements *all, slice account, slice stream, int64_t now)
{
    for (size_t i = 0; i < ANNOUNCEMENTS_MAX; i++) {
        if (has_stream(body_of(now, &all->latest[i]), account, stream))
            return true;
    }
    return false;
}

bool announcements_is_stream_on_silent_server(const struct announcements *all, slice account, slice stream,
                                              bool (*is_silent)(void *ctx, slice id), void *ctx)
{
    for (size_t i = 0; i < ANNOUNCEMENTS_MAX; i++) {
        slice body = buf_view(&all->latest[i].body);
        if (has_stream(body, account, stream) && is_silent(ctx, slice_first(body, ID_LEN)))
            return true;
    }
    return false;
}

bool announcements_have_server(const struct announcements *all, slice server, int64_t now)
{
    char id[ID_LEN + 1];
    raft_id_text(js_peer_id(server), id);
    for (size_t i = 0; i < ANNOUNCEMENTS_MAX; i++) {
        if (slice_starts(body_of(now, &all->latest[i]), slice_str(id)))
            return true;
    }
    return false;
}

void announcements_free(struct announcements *all)
{
    for (size_t i = 0; i < ANNOUNCEMENTS_MAX; i++)
        buf_free(&all->latest[i].body);
}
