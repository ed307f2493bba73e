/* name_index_private.h: finds the position of a name in an array. One thread builds the index, and any thread
 * may read it afterwards. The names belong to the array. Private to this directory. */
#ifndef ACCOUNT_NAME_INDEX_PRIVATE_H
#define ACCOUNT_NAME_INDEX_PRIVATE_H

#include "base/must.h"
#include "base/table.h"

#include <assert.h>
#include <stdlib.h>

struct name_entry {
    struct table_item item; /* first */
    size_t at;
};

struct name_index {
    struct table table;
    struct name_entry *entry; /* room for `cap` names; NULL until name_index_init succeeds */
    size_t cap;
};

/* Initializes the index with room for `names` entries. */
static inline void name_index_init(struct name_index *ix, size_t names, uint64_t seed)
{
    *ix = (struct name_index){
        .table = {.seed = seed}, .entry = must_calloc(names + 1, sizeof(*ix->entry)), .cap = names};
}

/* Frees the index, which may be a zeroed one. */
static inline void name_index_free(struct name_index *ix)
{
    (void)table_take_all(&ix->table);
    free(ix->entry);
}

/* Returns the entry of the name, or NULL. */
static inline const struct name_entry *name_index_at(const struct name_index *ix, slice name)
{
    return table_get(&ix->table, name);
}

/* Adds a name. Returns false if it is there already. */
static inline bool name_index_put(struct name_index *ix, slice name, size_t at)
{
    if (name_index_at(ix, name) != NULL)
        return false;
    assert(ix->table.count < ix->cap);
    struct name_entry *e = &ix->entry[ix->table.count];
    e->at = at;
    table_put(&ix->table, &e->item, name);
    return true;
}

#endif
