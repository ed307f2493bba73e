#include "server/wiring/disk_advice.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

enum { TRIES = 5 };

static double now_ms(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec * 1e3 + (double)t.tv_nsec / 1e6;
}

/* Returns the time of the fastest fsync, because other load only makes one slower. Returns 0 on failure. */
static double fsync_ms(const char *dir)
{
    double fastest = 0;
#ifdef O_TMPFILE
    int fd = open(dir, O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
#else
    int fd = -1;
    (void)dir;
#endif
    for (int i = 0; fd >= 0 && i < TRIES; i++) {
        double began = now_ms();
        if (pwrite(fd, &i, sizeof i, 0) < 0 || fsync(fd) != 0)
            break;
        double took = now_ms() - began;
        fastest = i == 0 || took < fastest ? took : fastest;
    }
    if (fd >= 0)
        close(fd);
    return fastest;
}

bool disk_advice(const struct options *o, char text[DISK_ADVICE_MAX])
{
    char dir[PATH_MAX];
    const struct opt_jetstream *js = &o->jetstream;
    if (!js->enabled || js->acks_written || o->cluster.port == 0 || js->store_dir.len == 0 ||
        js->store_dir.len >= sizeof dir)
        return false;
    snprintf(dir, sizeof dir, "%.*s", (int)js->store_dir.len, (const char *)js->store_dir.ptr);
    double ms = fsync_ms(dir);
    if (ms < 1)
        return false;
    snprintf(text, DISK_ADVICE_MAX,
             "an fsync in store_dir takes %.1f ms, and each ack waits for one. With `replica_ack: written`, "
             "replicated streams reply before it, and still lose nothing when one server loses power. See "
             "docs/durability.md",
             ms);
    return true;
}
