#include "store/match_ends.h"

#include "store/file/query/query.h"

static enum store_rc find_end(struct store *s, slice filter, bool up, uint64_t *seq)
{
    const struct store_filter f = {.subjects = &filter, .count = 1};
    struct store_msg m;
    enum store_rc rc;
    if (s->kind == STORE_FILE)
        rc = up ? fs_next(s, f, 1, &m, NULL) : fs_prev(s, f, UINT64_MAX, &m, NULL);
    else
        rc = up ? store_next(s, f, 1, &m, NULL) : store_prev(s, f, UINT64_MAX, &m, NULL);
    *seq = rc == STORE_OK ? m.seq : 0;
    return rc == STORE_EOF ? STORE_OK : rc;
}

enum store_rc store_match_ends(struct store *s, slice filter, uint64_t *first, uint64_t *last)
{
    TURN_EXEMPT(); /* The result decides a publish or a start position, so no write may intervene. */
    struct store_subject_state st = {0};
    enum store_rc rc = STORE_OK;
    if (store_local(s) != s) { /* A tiered store has both ends in its manifest. */
        rc = store_filtered_state(s, filter, 0, &st);
        st = st.msgs > 0 ? st : (struct store_subject_state){0};
    } else {
        if (first != NULL)
            rc = find_end(s, filter, true, &st.first);
        if (rc == STORE_OK && last != NULL && (first == NULL || st.first > 0))
            rc = find_end(s, filter, false, &st.last);
    }
    if (first != NULL)
        *first = st.first;
    if (last != NULL)
        *last = st.last;
    return rc;
}
