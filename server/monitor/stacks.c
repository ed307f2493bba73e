#include "server/monitor/stacks.h"

#include "server/heap/backtrace.h"
#include "base/open_directory.h"

#include <dirent.h>
#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define THREADS_MAX 512
#define SIZE        (STACKS_WORDS_MAX * sizeof(uint64_t))
/* The sampler's own frames: record_stack(), the signal handler, and the signal trampoline. */
#define OWN_FRAMES 3

#ifndef sigev_notify_thread_id /* musl has the name; glibc has it since 2.41 */
#define sigev_notify_thread_id _sigev_un._tid
#endif

/* The ID of a thread's CPU-time clock in the kernel's encoding, for which the C library has no macro. */
#define THREAD_CLOCK(tid) ((clockid_t)((~(unsigned)(tid)) << 3 | 6))

/* The state of the recording. It is global, because a signal handler takes no context argument. */
static struct {
    _Atomic(uint64_t *) words; /* NULL: no recording */
    atomic_size_t count, lost;
    atomic_int inside;    /* The number of signal handlers that are running now. */
    atomic_uint sampled;  /* The number of signals handled since the recording began. */
    pthread_mutex_t lock; /* Guards the members below. */
    bool busy;
    timer_t timers[THREADS_MAX];
    unsigned timer_count;
} recording = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* ---- the handler ---- */

static __attribute__((noinline)) void record_stack(uint64_t *words)
{
    void *frames[STACKS_FRAMES_MAX + OWN_FRAMES];
    int n = backtrace(frames, STACKS_FRAMES_MAX + OWN_FRAMES) - OWN_FRAMES;
    size_t need = n > 0 ? (size_t)n + 1 : 1;
    /* Once a sample has not fitted, the count stays beyond the end. */
    size_t at = atomic_fetch_add(&recording.count, need);
    if (at + need > STACKS_WORDS_MAX) {
        atomic_fetch_add(&recording.lost, 1);
        return;
    }
    words[at] = need - 1;
    for (size_t i = 1; i < need; i++)
        words[at + i] = (uint64_t)(uintptr_t)frames[OWN_FRAMES + i - 1];
}

static void on_signal(int)
{
    int err = errno;
    atomic_fetch_add(&recording.inside, 1);
    uint64_t *words = atomic_load(&recording.words);
    if (words != NULL)
        record_stack(words);
    atomic_fetch_add(&recording.sampled, 1);
    atomic_fetch_sub(&recording.inside, 1);
    errno = err;
}

/* ---- begin and end ---- */

static bool begin(void)
{
    void *warm[4];
    /* The first call of backtrace loads a library, which must not happen in the signal handler. */
    backtrace(warm, 4);
    pthread_mutex_lock(&recording.lock);
    bool free_now = !recording.busy;
    void *words =
        free_now ? mmap(NULL, SIZE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0) : MAP_FAILED;
    if (words != MAP_FAILED)
        recording.busy = true;
    pthread_mutex_unlock(&recording.lock);
    if (words == MAP_FAILED)
        return false;
    struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_RESTART};
    atomic_store(&recording.count, 0);
    atomic_store(&recording.lost, 0);
    atomic_store(&recording.sampled, 0);
    atomic_store(&recording.words, words);
    sigaction(SIGPROF, &action, NULL);
    return true;
}

/* Calls `each` for every thread of the process, up to THREADS_MAX, and returns their number. */
static unsigned each_thread(void (*each)(int tid))
{
    DIR *threads = open_directory("/proc/self/task");
    unsigned n = 0;
    for (struct dirent *d; threads != NULL && n < THREADS_MAX && (d = readdir(threads)) != NULL;) {
        int tid = (int)strtol(d->d_name, NULL, 10);
        if (tid > 0) {
            each(tid);
            n++;
        }
    }
    if (threads != NULL)
        closedir(threads);
    return n;
}

static void start_thread_timer(int tid)
{
    struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGPROF};
    struct itimerspec every = {.it_interval.tv_nsec = 1000000000 / STACKS_HZ,
                               .it_value.tv_nsec = 1000000000 / STACKS_HZ};
    timer_t *timer = &recording.timers[recording.timer_count];
    event.sigev_notify_thread_id = tid;
    if (timer_create(THREAD_CLOCK(tid), &event, timer) != 0)
        return; /* The thread has just ended. */
    timer_settime(*timer, 0, &every, NULL);
    recording.timer_count++;
}

bool stacks_available(void)
{
    return true;
}

bool stacks_record(void)
{
    if (!begin())
        return false;
    recording.timer_count = 0;
    each_thread(start_thread_timer);
    return true;
}

struct stacks stacks_take(void)
{
    for (unsigned i = 0; i < recording.timer_count; i++)
        timer_delete(recording.timers[i]);
    recording.timer_count = 0;
    signal(SIGPROF, SIG_IGN);
    uint64_t *words = atomic_exchange(&recording.words, NULL);
    while (atomic_load(&recording.inside) > 0)
        sched_yield();
    size_t count = atomic_load(&recording.count);
    struct stacks s = {.words = words,
                       .count = count < STACKS_WORDS_MAX ? count : STACKS_WORDS_MAX,
                       .lost = atomic_load(&recording.lost)};
    pthread_mutex_lock(&recording.lock);
    recording.busy = false;
    pthread_mutex_unlock(&recording.lock);
    return s;
}

static void interrupt(int tid)
{
    syscall(SYS_tgkill, getpid(), tid, SIGPROF);
}

bool stacks_of_threads(struct stacks *out)
{
    const struct timespec moment = {.tv_nsec = 1000000};
    if (!begin())
        return false;
    unsigned threads = each_thread(interrupt);
    /* Wait up to a second, because on a busy machine a thread may have to wait for a processor before it can
     * handle the signal. */
    for (int i = 0; i < 1000 && atomic_load(&recording.sampled) < threads; i++)
        nanosleep(&moment, NULL);
    *out = stacks_take();
    return true;
}

void stacks_free(struct stacks *s)
{
    if (s->words != NULL)
        munmap(s->words, SIZE);
    *s = (struct stacks){0};
}
