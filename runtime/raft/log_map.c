#include "raft/log_map.h"

#include "base/array.h"
#include "base/must.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

void raft_map_free(struct raft_map *m)
{
    free(m->ranges);
    free(m->sizes);
    *m = (struct raft_map){0};
}

static void grow_sizes(struct raft_map *m, size_t need)
{
    size_t cap = m->size_cap == 0 ? 16 : m->size_cap;
    while (cap < need)
        cap *= 2;
    if (cap == m->size_cap)
        return;
    uint32_t *grown = must_malloc(cap * sizeof *grown);
    for (uint64_t i = m->base_index + 1; i <= m->last; i++)
        grown[i & (cap - 1)] = m->sizes[i & (m->size_cap - 1)];
    free(m->sizes);
    m->sizes = grown;
    m->size_cap = cap;
}

void raft_map_reserve(struct raft_map *m, size_t n)
{
    grow_sizes(m, raft_map_count(m) + n);
    ARRAY_MUST_RESERVE(m->ranges, m->range_cap, m->range_count + n, 1);
}

void raft_map_push(struct raft_map *m, uint64_t term, uint32_t size)
{
    assert(raft_map_count(m) < m->size_cap && m->range_count < m->range_cap);
    m->last++;
    m->sizes[m->last & (m->size_cap - 1)] = size;
    m->bytes += size;
    if (m->range_count == 0 || m->ranges[m->range_count - 1].term != term)
        m->ranges[m->range_count++] = (struct raft_term_range){m->last, term};
}

void raft_map_truncate(struct raft_map *m, uint64_t last)
{
    assert(last >= m->base_index);
    while (m->last > last) {
        m->bytes -= raft_map_size(m, m->last);
        m->last--;
    }
    while (m->range_count > 0 && m->ranges[m->range_count - 1].first > last)
        m->range_count--;
}

/* Returns the position of the range of equal terms that contains the entry `index`. */
static size_t find_term_range(const struct raft_map *m, uint64_t index)
{
    size_t lo = 0, hi = m->range_count;
    while (hi - lo > 1) {
        size_t mid = lo + (hi - lo) / 2;
        if (m->ranges[mid].first <= index)
            lo = mid;
        else
            hi = mid;
    }
    return lo;
}

void raft_map_compact(struct raft_map *m, uint64_t index)
{
    assert(index >= m->base_index && index <= m->last);
    if (index == m->base_index)
        return;
    m->base_term = raft_map_term(m, index);
    while (m->base_index < index) {
        m->base_index++;
        m->bytes -= m->sizes[m->base_index & (m->size_cap - 1)];
    }
    if (index == m->last) {
        m->range_count = 0;
        return;
    }
    size_t keep = find_term_range(m, index + 1);
    memmove(m->ranges, m->ranges + keep, (m->range_count - keep) * sizeof *m->ranges);
    m->range_count -= keep;
    if (m->ranges[0].first <= index)
        m->ranges[0].first = index + 1;
}

void raft_map_reset(struct raft_map *m, uint64_t index, uint64_t term)
{
    m->base_index = index;
    m->base_term = term;
    m->last = index;
    m->bytes = 0;
    m->range_count = 0;
}

uint64_t raft_map_term(const struct raft_map *m, uint64_t index)
{
    if (index == m->base_index)
        return m->base_term;
    if (index < m->base_index || index > m->last)
        return 0;
    return m->ranges[find_term_range(m, index)].term;
}

uint64_t raft_map_first_index_of_term(const struct raft_map *m, uint64_t index)
{
    assert(index > m->base_index && index <= m->last);
    return m->ranges[find_term_range(m, index)].first;
}

uint32_t raft_map_size(const struct raft_map *m, uint64_t index)
{
    assert(index > m->base_index && index <= m->last);
    return m->sizes[index & (m->size_cap - 1)];
}
