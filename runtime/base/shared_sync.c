/* A ticket records when a write happened: it is the number that the next file system sync will have. */
#include "base/shared_sync.h"

#include "base/descriptors_private.h"

void shared_sync_with(struct disk *disk, file_system_open_fn open)
{
    struct budgeted_disk *d = budgeted_disk_of(disk);
    if (d != NULL)
        d->shared.open = open;
}

void shared_sync_set_directory(struct disk *disk, const char *dir)
{
    struct budgeted_disk *d = budgeted_disk_of(disk);
    if (d == NULL)
        return;
    struct shared_sync *s = &d->shared;
    if (s->file_system != NULL)
        s->file_system->close(s->file_system);
    s->file_system = dir != NULL && s->open != NULL ? s->open(d->inner, dir) : NULL;
    s->passed = 0;
    s->writes = 0;
}

uint64_t shared_sync_take_ticket(struct disk *disk)
{
    const struct budgeted_disk *d = budgeted_disk_of(disk);
    return d != NULL ? d->shared.begun + 1 : 1;
}

/* Syncs run one at a time. Otherwise one could report success before another has recorded an error. */
void shared_sync_perform_if_faster(struct disk *disk, size_t fsyncs)
{
    struct budgeted_disk *d = budgeted_disk_of(disk);
    if (d == NULL || d->shared.file_system == NULL || fsyncs < SHARED_SYNC_MIN || fence_is_closed(&d->fence))
        return;
    struct shared_sync *s = &d->shared;
    const uint64_t ticket = shared_sync_take_ticket(disk);
    pthread_mutex_lock(&s->running);
    if (!s->has_failed && s->passed < ticket) {
        pthread_mutex_lock(&d->lock);
        const uint64_t writes = d->writes, number = ++s->begun;
        pthread_mutex_unlock(&d->lock);
        const int rc = s->file_system->sync(s->file_system, fsyncs);
        if (rc == 0) {
            s->writes = writes;
            s->passed = number;
        } else if (rc != -EAGAIN) {
            s->has_failed = true;
        }
    }
    pthread_mutex_unlock(&s->running);
}

bool shared_sync_has_succeeded_since(struct disk *disk, uint64_t ticket)
{
    const struct budgeted_disk *d = budgeted_disk_of(disk);
    return d != NULL && ticket != 0 && ticket <= d->shared.passed && !d->shared.has_failed;
}

bool shared_sync_has_made_path_durable(struct disk *disk, uint64_t ticket, const char *path)
{
    if (!shared_sync_has_succeeded_since(disk, ticket))
        return false;
    struct file_system *f = budgeted_disk_of(disk)->shared.file_system;
    return f->has_path(f, path);
}
