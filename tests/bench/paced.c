#include "paced.h"

#include "../../server/commands/cli/bench/pace.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define SECONDS_MIN 4.0 /* so that the 99.9th percentile rests on several samples */
#define WARM_UP     0.2 /* seconds whose samples are dropped */
#define TIMEOUT     60.0

static void wait_until(struct net *net, double at)
{
    double left = at - now_seconds();
    struct timespec timeout = {.tv_nsec = left > 0 ? (long)(left * 1e9) : 0};
    if (ppoll(&(struct pollfd){.fd = net->epoll, .events = POLLIN}, 1, &timeout, NULL) > 0)
        net_turn(net, 0);
}

void paced_run(struct run *run, struct link *link, double rate, const uint64_t *replies)
{
    size_t skipped = (size_t)(WARM_UP * rate);
    size_t count = skipped + (size_t)((run->seconds > SECONDS_MIN ? run->seconds : SECONDS_MIN) * rate);
    double *samples = malloc(count * sizeof *samples), late = 0;
    const struct pace pace = {now_seconds(), rate};
    uint64_t before = replies != NULL ? *replies : link_received(link);
    if (samples == NULL || prctl(PR_SET_TIMERSLACK, 1UL) != 0)
        fail("cannot pace: %s", strerror(errno));
    link->sent = link->allowed = 0;
    for (size_t sent = 0, done = 0; done < count;) {
        double overdue = now_seconds() - pace_due(pace, sent);
        if (sent >= skipped && sent < count && overdue > late)
            late = overdue;
        sent = (size_t)pace_count(pace, now_seconds(), count);
        link->allowed = sent * link->out_frame;
        link_pump(link);
        wait_until(&run->net, sent < count ? pace_due(pace, sent) : now_seconds() + 0.01);
        uint64_t arrived = (replies != NULL ? *replies : link_received(link)) - before;
        double now = now_seconds();
        for (; done < arrived && done < sent; done++)
            samples[done] = now - pace_due(pace, done);
        if (now > pace_due(pace, count) + TIMEOUT)
            fail("%s: %zu of %zu requests got a reply", run->name, done, count);
    }
    report(run->name, "p50_us", percentile(samples + skipped, count - skipped, 0.5) * 1e6);
    report(run->name, "p99_us", percentile(samples + skipped, count - skipped, 0.99) * 1e6);
    report(run->name, "p999_us", percentile(samples + skipped, count - skipped, 0.999) * 1e6);
    report(run->name, "late_us", late * 1e6);
    free(samples);
}

pid_t bulk_start(struct run *run, void (*play)(struct run *run))
{
    pid_t pid = fork();
    if (pid < 0)
        fail("fork: %s", strerror(errno));
    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, (unsigned long)SIGKILL);
        run->seconds += SECONDS_MIN + 2 * TIMEOUT;
        net_open(&run->net, run->net.port, run->net.ca);
        play(run);
        _exit(1);
    }
    usleep(300000);
    return pid;
}

void bulk_stop(pid_t bulk)
{
    int status;
    if (kill(bulk, SIGKILL) != 0 || waitpid(bulk, &status, 0) != bulk || !WIFSIGNALED(status))
        fail("the bulk load ended early");
}
