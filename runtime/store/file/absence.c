/* Remembers when subjects became empty (store/absence.h). */
#include "store/absence.h"

#include "base/hash.h"
#include "store/file/fs_private.h"

static uint64_t *mark_of(struct file_store *fs, slice subject)
{
    return &fs->emptied_at[hash_bytes(subject, 0) % ABSENCE_BUCKETS];
}

/* The removal of a single message is counted in `written` before it is reported. Others may not be yet. */
void fs_note_removal(struct file_store *fs, slice subject)
{
    if (subject.len == 0 || fs->subjects == NULL)
        fs->removed_many_at = fs->written + 1;
    else if (subject_index_find(fs->subjects, subject) == NULL)
        *mark_of(fs, subject) = fs->written;
}

bool store_absence_is_durable(struct store *s, slice subject)
{
    struct file_store *fs = fs_of(s);
    if (s->kind != STORE_FILE || fs->written == fs->durable)
        return true;
    return subject.len > 0 && !store_subject_has_wildcard(subject) && fs->removed_many_at <= fs->durable &&
           *mark_of(fs, subject) <= fs->durable;
}
