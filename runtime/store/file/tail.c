/* The end of a store that has just been loaded (store/tail.h). */
#include "store/tail.h"

#include "store/file/fs_private.h"

bool store_was_rebuilt(struct store *s)
{
    return s->kind == STORE_FILE && fs_of(s)->repair.unverified;
}

enum store_rc store_load_tail(struct store *s, struct store_msg *m)
{
    struct store_state st;
    store_state(s, &st);
    return s->kind == STORE_FILE ? fs_load(s, st.last, m) : store_load(s, st.last, m);
}
