/* A failure ends the process, so those tests run in a child. The linker routes malloc and calloc through this
 * file. */
#include "base/log.h"
#include "base/must.h"
#include "base/must_reserve.h"
#include "net/env_uv.h"
#include "unit.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#define LINE "Out of memory: cannot allocate 12345 bytes, so the process ends\n"

enum { TEXT_MAX = 1024 };

static char log_path[64];
static unsigned failures; /* The number of further calls of malloc that fail. */

void *__real_malloc(size_t size);
void *__wrap_malloc(size_t size);
void *__wrap_malloc(size_t size)
{
    if (failures == 0)
        return __real_malloc(size);
    failures--;
    return NULL;
}

void *__real_calloc(size_t count, size_t size);
void *__wrap_calloc(size_t count, size_t size);
void *__wrap_calloc(size_t count, size_t size)
{
    return failures == 0 ? __real_calloc(count, size) : NULL;
}

static void read_all(int fd, char text[TEXT_MAX])
{
    size_t len = 0;
    for (ssize_t n; (n = read(fd, text + len, TEXT_MAX - 1 - len)) > 0;)
        len += (size_t)n;
    text[len] = '\0';
    close(fd);
}

/* Runs `prepare` and then a failing allocation in a child, which must abort. No later allocation succeeds. */
static void fail_after(void (*prepare)(void), char on_stderr[TEXT_MAX])
{
    int ends[2], status;
    CU_ASSERT_FATAL(pipe(ends) == 0);
    pid_t child = fork();
    CU_ASSERT_FATAL(child >= 0);
    if (child == 0) {
        setrlimit(RLIMIT_CORE, &(struct rlimit){});
        signal(SIGABRT, SIG_DFL);
        dup2(ends[1], STDERR_FILENO);
        prepare();
        failures = 1000;
        free(must_malloc(12345));
        _exit(0);
    }
    close(ends[1]);
    read_all(ends[0], on_stderr);
    CU_ASSERT(waitpid(child, &status, 0) == child && WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
}

static void do_nothing(void)
{
}

static struct log *subscribed_log(void)
{
    struct log *l = log_new(env_uv_new());
    log_set_format(l, (struct log_format){.timestamps = false});
    log_subscribe_to_failure(l);
    return l;
}

static void log_on_stderr(void)
{
    log_start_writer(subscribed_log());
}

static void log_in_file(void)
{
    char err[LOG_ERROR_MAX];
    struct log *l = subscribed_log();
    log_start_writer(l);
    log_to_file(l, log_path, 0, 0, err);
    log_inf(l, "before");
}

static void free_a_log(void)
{
    log_free(subscribed_log());
}

static unsigned uses[2];

static void count_use(bool on)
{
    uses[on]++;
}

static void keep_failing(bool)
{
}

static void have_empty_reserve(void)
{
    must_set_memory_reserve_hook(keep_failing);
}

static void blocks_have_their_contents(void)
{
    char *text = must_copy_as_string("a\0b", 3), *empty = must_copy_as_string(NULL, 0),
         *number = must_asprintf("%05d", 42);
    CU_ASSERT(memcmp(text, "a\0b", 4) == 0 && empty[0] == '\0' && strcmp(number, "00042") == 0);
    number = must_realloc(number, 4096);
    CU_ASSERT_STRING_EQUAL(number, "00042");
    int *zeros = must_calloc(3, sizeof *zeros);
    void *aligned = must_aligned_alloc(256, 256);
    CU_ASSERT(zeros[2] == 0 && (uintptr_t)aligned % 256 == 0);
    free(must_realloc(must_calloc(0, 0), 0));
    free(aligned);
    free(zeros);
    free(number);
    free(empty);
    free(text);
}

static void without_a_log_the_line_goes_to_stderr(void)
{
    void (*const setups[])(void) = {do_nothing, free_a_log, have_empty_reserve};
    for (size_t i = 0; i < sizeof setups / sizeof *setups; i++) {
        char text[TEXT_MAX];
        fail_after(setups[i], text);
        CU_ASSERT_STRING_EQUAL(text, "midge: " LINE);
    }
}

static void a_log_on_stderr_has_the_line_once(void)
{
    char text[TEXT_MAX];
    fail_after(log_on_stderr, text);
    CU_ASSERT_FATAL(text[0] == '[' && strchr(text, ' ') != NULL);
    CU_ASSERT_STRING_EQUAL(strchr(text, ' '), " [FTL] " LINE);
}

static void a_file_and_stderr_both_have_the_line(void)
{
    char text[TEXT_MAX];
    strcpy(log_path, "/tmp/test_must.XXXXXX");
    int fd = mkstemp(log_path);
    CU_ASSERT_FATAL(fd >= 0);
    fail_after(log_in_file, text);
    CU_ASSERT_STRING_EQUAL(text, "midge: " LINE);
    read_all(fd, text);
    unlink(log_path);
    CU_ASSERT_FATAL(strstr(text, "[INF] before\n") != NULL && strstr(text, "[FTL] ") != NULL);
    CU_ASSERT_STRING_EQUAL(strstr(text, "[FTL] "), "[FTL] " LINE);
}

static void a_reserve_is_open_only_for_the_second_attempt(void)
{
    must_set_memory_reserve_hook(count_use);
    failures = 1;
    free(must_malloc(8));
    free(must_malloc(8));
    must_set_memory_reserve_hook(NULL);
    CU_ASSERT(uses[true] == 1 && uses[false] == 1);
}

static const struct unit_test tests[] = {
    UNIT_TEST(blocks_have_their_contents),
    UNIT_TEST(without_a_log_the_line_goes_to_stderr),
    UNIT_TEST(a_log_on_stderr_has_the_line_once),
    UNIT_TEST(a_file_and_stderr_both_have_the_line),
    UNIT_TEST(a_reserve_is_open_only_for_the_second_attempt),
};
UNIT_MAIN("must", tests)
