#include "tier/frozen.h"

#include "base/must.h"
#include "tier/fold.h"
#include "tier/record.h"

struct frozen *frozen_new(struct manifest *m)
{
    SCOPED_BUF bytes = {0};
    struct frozen *f = must_malloc(sizeof *f);
    *f = (struct frozen){.manifest.subjects.seed = m->subjects.seed,
                         .of = m->version,
                         .known = m->pending.version != 0 ? m->pending.version - 1 : m->version};
    manifest_encode(m, &bytes);
    if (bytes.failed || manifest_decode(&f->manifest, buf_view(&bytes)) != STORE_OK)
        frozen_drop(&f);
    return f;
}

void frozen_drop(struct frozen **f)
{
    if (*f != NULL)
        manifest_free(&(*f)->manifest);
    free(*f);
    *f = NULL;
}

void frozen_add(struct frozen **f, struct tier_object name, uint64_t from, slice fields, size_t budget)
{
    if (*f == NULL)
        return;
    struct manifest *m = &(*f)->manifest;
    struct tier_segment *stale;
    m->pending = name;
    m->pending_more = 0;
    m->confirmed = m->uploaded;
    if (from != m->uploaded + 1 ||
        tier_record_apply(m, (struct tier_record){TIER_ADD, byte_reader_of(fields)}) != STORE_OK) {
        frozen_drop(f);
        return;
    }
    m->confirmed = m->uploaded;
    (*f)->is_news = true;
    while (fold_next(m, budget, &stale) == STORE_OK)
        continue;
    if (manifest_size(m) >= MANIFEST_SIZE_MAX)
        frozen_drop(f);
}

/* `midge tier prune` deletes every object up to a checkpoint's version that the checkpoint does not name. So
 * the frozen manifest gets a version below that of any rewritten segment that it does not list. */
void frozen_take_lineage(struct frozen *f, const struct manifest *live)
{
    struct manifest *m = &f->manifest;
    m->garbage_count = 0;
    manifest_reserve(m, live->garbage_count);
    for (size_t i = 0; i < live->garbage_count; i++) {
        if (live->garbage[i].since > f->of) /* The copy may still have this object as a segment. */
            continue;
        m->garbage[m->garbage_count] = live->garbage[i];
        m->garbage[m->garbage_count++].since = min_u64(live->garbage[i].since, f->known);
    }
    m->version = m->reshaped = f->known;
    m->borrowed = live->borrowed;
    m->checkpoint = live->checkpoint;
    m->pending = live->pending;
    m->pending_more = live->pending_more;
}
