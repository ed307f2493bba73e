#include "net/entropy.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

enum { MEMORY_MAJOR = 1, RANDOM_MINOR = 8, URANDOM_MINOR = 9 }; /* Linux's device numbers */

static atomic_int urandom = -1;

/* Returns -1 unless the path is one of the kernel's generators. In a chroot it could be any file. */
static int open_generator(const char *path)
{
    struct stat st;
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY);
    if (fd < 0 || (fstat(fd, &st) == 0 && S_ISCHR(st.st_mode) && major(st.st_rdev) == MEMORY_MAJOR &&
                   (minor(st.st_rdev) == RANDOM_MINOR || minor(st.st_rdev) == URANDOM_MINOR)))
        return fd;
    close(fd);
    return -1;
}

/* /dev/urandom gives bytes before the generator is seeded, and /dev/random becomes readable only afterwards.
 */
static bool await_seed(void)
{
    struct pollfd p = {.fd = open_generator("/dev/random"), .events = POLLIN};
    int ready;
    if (p.fd < 0)
        return false;
    do {
        ready = poll(&p, 1, -1);
    } while (ready < 0 && errno == EINTR);
    close(p.fd);
    return ready == 1 && (p.revents & POLLIN) != 0;
}

static bool open_urandom(void)
{
    int none = -1, fd = await_seed() ? open_generator("/dev/urandom") : -1;
    if (fd >= 0 && !atomic_compare_exchange_strong(&urandom, &none, fd))
        close(fd); /* Another thread was faster. */
    return fd >= 0;
}

static bool try_fill(uint8_t *p, size_t len)
{
    while (len > 0) {
        int fd = atomic_load(&urandom);
        ssize_t n = fd < 0 ? getrandom(p, len, 0) : read(fd, p, len);
        if (n > 0) {
            p += n;
            len -= (size_t)n;
        } else if ((n == 0 || errno != EINTR) && (fd >= 0 || !open_urandom())) {
            return false;
        }
    }
    return true;
}

bool entropy_is_available(void)
{
    uint8_t byte;
    return try_fill(&byte, sizeof byte);
}

void entropy_fill(void *buf, size_t len)
{
    if (try_fill(buf, len))
        return;
    fputs("midge: " ENTROPY_MISSING "\n", stderr);
    abort();
}
