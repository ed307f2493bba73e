/* Who may wait: a connection loop aborts, a worker passes on its output first, and a log waits for nobody. */
#include "base/log_queue_private.h"
#include "base/sync_exemption.h"
#include "base/turn_work.h"
#include "net/env_uv.h"
#include "net/mailbox.h"
#include "unit.h"

#include <semaphore.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

static struct env *env;
static struct epoch_domain epochs;
static struct net_loops *loops, *workers;

static void wait_for(sem_t *s)
{
    while (sem_wait(s) != 0)
        continue;
}

static void begin(void)
{
    int err;
    alarm(120);
    env = env_uv_new();
    epoch_domain_init(&epochs);
    loops = net_loops_new(
        env, &(struct net_loops_config){.count = 1, .epochs = &epochs, .abort_on_blocking = true}, &err);
    workers =
        net_loops_new(env, &(struct net_loops_config){.count = 1, .epochs = &epochs, .served = loops}, &err);
}

static void end(void)
{
    net_loops_free(loops);
    epoch_domain_close(&epochs);
    env_uv_free(env);
}

/* ---- loops ---- */

static void use_disk(struct net_task *task, struct net_loop *l)
{
    struct disk_stat st;
    (void)task;
    (void)disk_stat(l->env->disk, "/", &st);
}

static void use_name_server(struct net_task *task, struct net_loop *l)
{
    struct env_addr addr;
    (void)task;
    env_resolve(l->env, "127.0.0.1", &addr, 1);
}

static bool aborts(void (*fn)(struct net_task *, struct net_loop *), bool on_worker)
{
    int status;
    pid_t child = fork();
    if (child == 0) {
        struct net_task task = {.fn = fn};
        setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
        signal(SIGABRT, SIG_DFL); /* A sanitizer would report it. */
        begin();
        net_post(on_worker ? workers->loops : loops->loops, &task);
        end();
        _exit(0);
    }
    CU_ASSERT_EQUAL(waitpid(child, &status, 0), child);
    return WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT;
}

static void a_connection_loop_must_not_block(void)
{
    CU_ASSERT(aborts(use_disk, false));
    CU_ASSERT(aborts(use_name_server, false));
    CU_ASSERT(!aborts(use_disk, true));
}

static void sync_directory(struct net_task *task, struct net_loop *l)
{
    (void)task;
    (void)disk_sync_dir(l->env->disk, ".");
}

static void sync_with_exemption(struct net_task *task, struct net_loop *l)
{
    BLOCKING_EXEMPT(SYNC_FOR_REPAIR);
    sync_directory(task, l);
}

static void sync_after_exemption(struct net_task *task, struct net_loop *l)
{
    sync_with_exemption(task, l);
    sync_directory(task, l);
}

static void a_worker_syncs_only_with_an_exemption(void)
{
    CU_ASSERT(aborts(sync_directory, true));
    CU_ASSERT(!aborts(sync_with_exemption, true));
    CU_ASSERT(aborts(sync_after_exemption, true));
    CU_ASSERT(aborts(sync_with_exemption, false));
}

static struct mailbox box;
static sem_t arrived, released;

static void read_box(struct mailbox *m)
{
    while (mailbox_next(m) != NULL)
        sem_post(&arrived);
}

static void send_and_block(struct net_task *task, struct net_loop *l)
{
    (void)task;
    if (mailbox_room(&box, 1) != NULL)
        mailbox_put(&box, &l->touched);
    blocking_call("test");
    wait_for(&released);
}

static void a_worker_passes_on_its_output_before_it_blocks(void)
{
    struct net_task task = {.fn = send_and_block};
    begin();
    sem_init(&arrived, 0, 0);
    sem_init(&released, 0, 0);
    mailbox_init(&box, loops->loops, 10, 1000, read_box);
    net_post(workers->loops, &task);
    wait_for(&arrived);
    sem_post(&released);
    end();
    CU_ASSERT_EQUAL(mailbox_count(&box), 0);
}

/* ---- the log ---- */

static struct stalled_sink {
    struct log_sink sink;
    size_t lines;
    char last[96];
    bool closed;
} sink;

static bool write_line(struct log_sink *s, const struct log_line *line)
{
    (void)s;
    if (sink.lines++ == 0)
        wait_for(&released);
    snprintf(sink.last, sizeof sink.last, "%.*s", LOG_SLICE(slice_first(line->text, sizeof sink.last - 1)));
    return true;
}

static void close_sink(struct log_sink *s)
{
    (void)s;
    sink.closed = true;
}

static void a_stalled_log_drops_lines_and_says_how_many(void)
{
    enum { SIZE = 65536, LINES = 2 * LOG_QUEUE_BYTES / SIZE };
    static char text[SIZE], note[96];
    alarm(120);
    memset(text, 'x', sizeof text);
    sem_init(&released, 0, 0);
    sink.sink = (struct log_sink){.write = write_line, .close = close_sink};
    struct log_queue *q = log_queue_new(&sink.sink);
    for (int i = 0; i < LINES; i++)
        log_queue_line(q, &(struct log_line){.text = slice_make(text, sizeof text)});
    unsigned long long lost = log_queue_lost(q);
    sem_post(&released);
    log_queue_free(q);
    CU_ASSERT_EQUAL(lost, LINES / 2 + 1);
    CU_ASSERT_EQUAL(sink.lines, LINES - lost + 1);
    snprintf(note, sizeof note, "The log was too slow: %llu lines were dropped", lost);
    CU_ASSERT_STRING_EQUAL(sink.last, note);
    CU_ASSERT(sink.closed);
}

static void work_at_once(struct net_task *task, struct net_loop *l)
{
    (void)task;
    (void)l;
    turn_spend(TURN_BOUND + 1);
}

static void work_with_exemption(struct net_task *task, struct net_loop *l)
{
    TURN_EXEMPT();
    work_at_once(task, l);
}

static void a_worker_does_long_work_only_in_steps(void)
{
    CU_ASSERT(aborts(work_at_once, true));
    CU_ASSERT(!aborts(work_with_exemption, true));
    turn_begin(true);
    for (int task = 0; task < 100; task++)
        turn_spend(turn_budget(TURN_BOUND));
    CU_ASSERT(turn_spent() <= TURN_SHARE + 100 * TURN_BUDGET_MIN);
    turn_end();
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_worker_does_long_work_only_in_steps),
    UNIT_TEST(a_connection_loop_must_not_block),
    UNIT_TEST(a_worker_syncs_only_with_an_exemption),
    UNIT_TEST(a_worker_passes_on_its_output_before_it_blocks),
    UNIT_TEST(a_stalled_log_drops_lines_and_says_how_many),
};
UNIT_MAIN("blocking calls", tests)
