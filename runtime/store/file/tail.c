/* The end of a store that has just been loaded (store/tail.h). */
#include "store/tail.h"

#include "store/file/fs_private.h"

bool store_was_rebuilt(struct store *s)
{
    return s->kind == STORE_FILE && fs_of(s)->repair.unverified;
}

bool store_is_loaded(struct store *s)
{
    return s->kind != STORE_FILE || fs_of(s)->failed == STORE_OK || fs_of(s)->loaded;
}

enum store_rc store_read_error(struct store *s)
{
    return s->kind == STORE_FILE ? fs_read_error(fs_of(s)) : STORE_OK;
}

void store_load_again(struct store *s)
{
    if (!store_is_loaded(s) && !fs_of(s)->closed)
        (void)fs_reload(fs_of(s));
}

void store_watch_tail(struct store *s, bool (*is_unfinished)(void *ctx, uint64_t last), void *ctx)
{
    if (s->kind != STORE_FILE)
        return;
    fs_of(s)->is_unfinished = is_unfinished;
    fs_of(s)->unfinished_ctx = ctx;
}

void store_finish_tail(struct store *s)
{
    if (s->kind == STORE_FILE && fs_of(s)->over_limits)
        (void)fs_enforce_all(fs_of(s));
}

enum store_rc store_load_now(struct store *s, uint64_t seq, struct store_msg *m)
{
    return s->kind == STORE_FILE ? fs_load(s, seq, m) : store_load(s, seq, m);
}

void store_undo(struct store *s, enum store_rc rc)
{
    fs_undo(fs_of(s), rc);
}
