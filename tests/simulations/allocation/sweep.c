/* Runs an operation once for each failed allocation, each time in a child process, and judges it. */
#include "simulations/allocation/sweep.h"

#include "sim/sim_alloc.h"

#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#define SETTLE (15 * RIG_SECOND) /* is longer than an election, and than the consumers' ack_wait */
enum { SETTLE_ROUNDS = 6 };

/* The exit status of a child. A sanitizer uses 1. */
enum outcome { CONFIRMED, REFUSED = 2, UNANSWERED, VIOLATED };

/* The child without a failure fills this in, in shared memory. */
struct reference {
    uint64_t allocations;
    struct transcript before, replies, after, used, restarted;
};

struct run {
    struct sweep sweep;
    const struct sweep_operation *operation;
    struct reference *reference;
    int64_t live; /* allocations before the deployment */
    uint64_t n;   /* the allocation that fails; 0: this run makes the reference */
};

/* Returns the first line of `a` that `b` lacks, or NULL. */
static const char *first_line_not_in(const char *a, const char *b)
{
    for (size_t len; *a != 0; a += len) {
        len = strcspn(a, "\n") + 1;
        if (memmem(b, strlen(b), a, len) == NULL)
            return a;
    }
    return NULL;
}

_Noreturn static void violate(const char *rule, const char *got, const char *wanted)
{
    const char *extra = first_line_not_in(got, wanted), *lacking = first_line_not_in(wanted, got);
    printf("%s\n", rule);
    if (getenv("LOG") != NULL)
        printf("all that it has:\n%s", got);
    if (extra != NULL)
        printf("  has:   %.*s\n", (int)strcspn(extra, "\r\n"), extra);
    if (lacking != NULL)
        printf("  lacks: %.*s\n", (int)strcspn(lacking, "\r\n"), lacking);
    sim_alloc_print_failure();
    fflush(stdout);
    _exit(VIOLATED);
}

/* These say that the server had no room for the request, so a client tries again. A restore stalls when its
 * first reply is dropped. */
static bool is_clear_error(const char *line)
{
    static const char *const errors[] = {"insufficient resources",
                                         "out of memory",
                                         "batch is incomplete",
                                         "temporarily unavailable",
                                         "\"missing\":",
                                         "NATS/1.0 500",
                                         "NATS/1.0 429",
                                         "Cannot allocate memory",

                                         "NATS/1.0 503",
                                         "Exceeded MaxWaiting",
                                         "too many inflight",
                                         "refused",
                                         "is stalled"};
    for (size_t i = 0; i < sizeof errors / sizeof errors[0]; i++) {
        if (memmem(line, strcspn(line, "\n"), errors[i], strlen(errors[i])) != NULL)
            return true;
    }
    return false;
}

static enum outcome judge_replies(const struct run *r, const struct transcript *replies)
{
    const char *wanted = r->reference->replies.text;
    bool refused = false;
    for (const char *at = replies->text; (at = first_line_not_in(at, wanted)) != NULL;
         at = strchr(at, '\n') + 1) {
        if (!is_clear_error(at))
            violate("a reply is wrong", at, wanted);
        refused = true;
    }
    return first_line_not_in(wanted, replies->text) == NULL ? CONFIRMED : refused ? REFUSED : UNANSWERED;
}

void sweep_end_failures(struct sweep *s)
{
    if (s->ended_at != 0)
        return;
    s->ended_at = sim_alloc_count();
    rig_run(&s->rig, SETTLE);
}

/* Runs the operation, of which the n-th allocation fails. Returns the number of its allocations. */
static uint64_t operate(struct run *r, uint64_t n, struct transcript *replies)
{
    struct sweep *s = &r->sweep;
    sweep_connect(s);
    uint64_t count = sim_alloc_count();
    s->ended_at = 0;
    sim_alloc_fail(NULL, n);
    if (r->operation->run != NULL)
        r->operation->run(s, replies);
    else
        sweep_play(s, r->operation->script, replies);
    if (n > 0 && !sim_alloc_has_failed())
        violate("the run differs from the reference before its failure", "", "");
    sweep_end_failures(s);
    sweep_collect(s, replies);
    return s->ended_at - count;
}

/* Waits for the state `wanted`, or for `other` unless that is NULL. Returns true for `other`. */
static bool await_state(struct run *r, const char *rule, struct transcript *wanted,
                        const struct transcript *other)
{
    for (unsigned round = 0;; round++) {
        struct transcript state = {""};
        sweep_observe(&r->sweep, &state);
        if (r->n == 0)
            *wanted = state;
        if (other != NULL && strcmp(state.text, other->text) == 0)
            return true;
        if (strcmp(state.text, wanted->text) == 0)
            return false;
        if (round == SETTLE_ROUNDS)
            violate(rule, state.text, wanted->text);
        rig_run(&r->sweep.rig, SETTLE);
    }
}

static void use_and_restart(struct run *r)
{
    struct cluster_rig *rig = &r->sweep.rig;
    struct transcript used = {""};
    sweep_use(&r->sweep, &used);
    if (r->n == 0)
        r->reference->used = used;
    if (strcmp(used.text, r->reference->used.text) != 0)
        violate("later requests differ", used.text, r->reference->used.text);
    for (unsigned i = 0; i < rig->count; i++)
        rig_stop(rig, i);
    for (unsigned i = 0; i < rig->count; i++)
        rig_start(rig, i);
    rig_run(rig, SETTLE);
    await_state(r, "the state differs after a restart", &r->reference->restarted, NULL);
}

static enum outcome play(struct run *r)
{
    struct reference *reference = r->reference;
    struct transcript replies = {""}, again = {""};
    uint64_t count = operate(r, r->n, &replies);
    if (r->n == 0) {
        reference->allocations = count;
        reference->replies = replies;
        if (replies.text[0] == 0 || strstr(replies.text, "err_code") != NULL || is_clear_error(replies.text))
            violate("the operation fails by itself", replies.text, "");
    }
    enum outcome outcome = judge_replies(r, &replies);
    if (await_state(r, "the state differs", &reference->after,
                    outcome == CONFIRMED ? NULL : &reference->before)) {
        operate(r, 0, &again);
        if (judge_replies(r, &again) != CONFIRMED)
            violate("the repetition fails", again.text, reference->replies.text);
        await_state(r, "the state differs after the repetition", &reference->after, NULL);
    } else if (strstr(replies.text, "\"seq\":0") != NULL &&
               strstr(replies.text, "result is unknown") == NULL) {
        violate("a refused message was stored", replies.text, "");
    }
    use_and_restart(r);
    rig_close(&r->sweep.rig);
    if (sim_alloc_live() != r->live)
        violate("memory has leaked", "", "");
    return outcome;
}

static void on_crash(int number)
{
    violate(strsignal(number), "", "");
}

static enum outcome play_in_child(struct run *r)
{
    int status;
    fflush(stdout);
    pid_t child = fork();
    if (child == 0) {
        const struct itimerval limit = {.it_value.tv_sec = CPU_SECONDS_MAX};
        signal(SIGABRT, on_crash);
        signal(SIGSEGV, on_crash);
        signal(SIGVTALRM, on_crash);
        setitimer(ITIMER_VIRTUAL, &limit, NULL);
        exit((int)play(r));
    }
    if (child < 0 || waitpid(child, &status, 0) != child)
        abort();
    int code = WIFEXITED(status) ? WEXITSTATUS(status) : VIOLATED;
    if (code == CONFIRMED || code == REFUSED || code == UNANSWERED)
        return (enum outcome)code;
    printf("FAILED: SWEEP='%s %u %u %" PRIu64 "'\n", r->operation->name, r->sweep.rig.count,
           r->sweep.replicas, r->n);
    return VIOLATED;
}

static void prepare(struct run *r, unsigned servers)
{
    struct sweep *s = &r->sweep;
    struct transcript replies = {""};
    rig_open(&s->rig, 1, servers, "");
    sweep_connect(s);
    sweep_play(s, "$JS.API.STREAM.CREATE.S {\"subjects\":[\"s.>\"]," SWEEP_STREAM "}\n", &replies);
    sweep_play(s, "s.1|Nats-Msg-Id:1 1\ns.2 2\ns.1 3\n", &replies);
    sweep_play(s, SWEEP_CONSUMER("C", ""), &replies);
    if (r->operation->preparation != NULL)
        sweep_play(s, r->operation->preparation, &replies);
    if (r->operation->prepare != NULL)
        r->operation->prepare(s);
    if (strstr(replies.text, "err_code") != NULL)
        violate("the preparation fails", strstr(replies.text, "err_code"), "");
    rig_run(&s->rig, RIG_SECOND);
    sweep_observe(s, &r->reference->before);
}

void sweep_run(const struct sweep_operation *operation, const struct sweep_plan *plan,
               struct sweep_totals *totals)
{
    struct run r = {.sweep.replicas = plan->replicas, .operation = operation, .live = sim_alloc_live()};
    r.reference = mmap(NULL, sizeof *r.reference, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (r.reference == MAP_FAILED)
        abort();
    prepare(&r, plan->servers);
    bool has_reference = play_in_child(&r) == CONFIRMED;
    totals->violations += !has_reference;
    if (getenv("LOG") != NULL)
        printf("The reference has %" PRIu64 " allocations and replies:\n%sstate:\n%slater:\n%s",
               r.reference->allocations, r.reference->replies.text, r.reference->after.text,
               r.reference->used.text);
    for (r.n = plan->first; has_reference && r.n <= r.reference->allocations; r.n += plan->step) {
        enum outcome outcome = play_in_child(&r);
        totals->runs++;
        totals->refused += outcome == REFUSED;
        totals->unanswered += outcome == UNANSWERED;
        totals->violations += outcome == VIOLATED;
        if (plan->step == 0)
            break;
    }
    rig_close(&r.sweep.rig);
    munmap(r.reference, sizeof *r.reference);
}
