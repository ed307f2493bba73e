#include "client/sid_map.h"

#include "base/hash.h"
#include "base/must.h"
#include "base/prefetch.h"
#include <stdlib.h>

#define MIN_SLOTS 8

/* Not 0, which marks a free slot. */
static uint32_t hash_of(const struct sid_map *m, slice sid)
{
    uint32_t hash = (uint32_t)hash_bytes(sid, m->seed);
    return hash == 0 ? 1 : hash;
}

void sid_map_free(struct sid_map *m)
{
    free(m->slots);
    *m = (struct sid_map){.seed = m->seed};
}

struct sub *sid_map_find(const struct sid_map *m, slice sid)
{
    uint32_t hash = hash_of(m, sid);
    if (m->slots == NULL)
        return NULL;
    for (size_t i = hash & m->mask; m->hashes[i] != 0; i = (i + 1) & m->mask) {
        if (m->hashes[i] == hash && slice_eq(sub_sid(m->slots[i]), sid))
            return m->slots[i];
    }
    return NULL;
}

void sid_map_prefetch(const struct sid_map *m, slice sid)
{
    if (m->slots == NULL)
        return;
    size_t i = hash_of(m, sid) & m->mask;
    prefetch(&m->hashes[i]);
    prefetch(&m->slots[i]);
}

static void put(struct sid_map *m, struct sub *sub, uint32_t hash)
{
    size_t i = hash & m->mask;
    /* Who puts has made room: NOLINTNEXTLINE(clang-analyzer-core.NullDereference) */
    while (m->hashes[i] != 0)
        i = (i + 1) & m->mask;
    m->slots[i] = sub;
    m->hashes[i] = hash;
}

static void resize(struct sid_map *m, size_t count)
{
    struct sid_map old = *m;
    m->slots = must_calloc(count, sizeof *m->slots + sizeof *m->hashes);
    m->hashes = (uint32_t *)(void *)(m->slots + count);
    m->mask = count - 1;
    for (size_t i = 0; old.slots != NULL && i <= old.mask; i++) {
        if (old.hashes[i] != 0)
            put(m, old.slots[i], old.hashes[i]);
    }
    free(old.slots);
}

void sid_map_insert(struct sid_map *m, struct sub *sub)
{
    size_t size = m->slots == NULL ? 0 : m->mask + 1;
    if (5 * (m->count + 1) > 4 * size)
        resize(m, size == 0 ? MIN_SLOTS : 2 * size);
    put(m, sub, hash_of(m, sub_sid(sub)));
    m->count++;
}

void sid_map_remove(struct sid_map *m, struct sub *sub)
{
    size_t i = hash_of(m, sub_sid(sub)) & m->mask;
    while (m->slots[i] != sub)
        i = (i + 1) & m->mask;
    m->count--;
    /* Close the gap: move back every entry that a search would no longer reach. */
    for (size_t j = (i + 1) & m->mask; m->hashes[j] != 0; j = (j + 1) & m->mask) {
        size_t home = m->hashes[j] & m->mask;
        if (((j - home) & m->mask) >= ((j - i) & m->mask)) {
            m->slots[i] = m->slots[j];
            m->hashes[i] = m->hashes[j];
            i = j;
        }
    }
    m->slots[i] = NULL;
    m->hashes[i] = 0;
    if (m->count == 0 && m->mask >= MIN_SLOTS)
        sid_map_free(m);
}

struct sub *sid_map_next(const struct sid_map *m, size_t *at)
{
    while (m->slots != NULL && *at <= m->mask) {
        struct sub *sub = m->slots[(*at)++];
        if (sub != NULL)
            return sub;
    }
    return NULL;
}
