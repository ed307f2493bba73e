#include "store/path_lock.h"

#include "base/list.h"

#include <pthread.h>
#include <stdbool.h>
#include <string.h>

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t unlocked = PTHREAD_COND_INITIALIZER;
static struct path_lock *latest; /* The list has at most one entry for each thread. */

static bool must_wait(const struct path_lock *l)
{
    for (const struct path_lock *other = l->earlier; other != NULL; other = other->earlier) {
        if (strcmp(other->dir, l->dir) == 0)
            return true;
    }
    return false;
}

void path_lock(struct path_lock *l, const char *dir)
{
    pthread_mutex_lock(&mutex);
    *l = (struct path_lock){.earlier = latest, .dir = dir};
    latest = l;
    while (must_wait(l))
        pthread_cond_wait(&unlocked, &mutex);
    pthread_mutex_unlock(&mutex);
}

void path_unlock(struct path_lock *l)
{
    pthread_mutex_lock(&mutex);
    SLIST_UNLINK(&latest, l, earlier);
    pthread_cond_broadcast(&unlocked);
    pthread_mutex_unlock(&mutex);
}
