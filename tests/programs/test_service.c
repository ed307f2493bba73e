/* What a service manager is told (sd_notify(3)): the server program is started as systemd does it, with a
 * socket to report to, and taken through reload and stop. */
#include "unit.h"
#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

struct service {
    char folder[40], config[64];
    int socket;
    pid_t pid;
};

static void configure(const struct service *s, const char *text)
{
    FILE *f = fopen(s->config, "w");
    CU_ASSERT_PTR_NOT_NULL_FATAL(f);
    fputs(text, f);
    CU_ASSERT_EQUAL_FATAL(fclose(f), 0);
}

/* `abstract`: the manager's socket has a name that is no file. */
static void start(struct service *s, bool abstract)
{
    struct sockaddr_un at = {.sun_family = AF_UNIX};
    struct timeval patience = {.tv_sec = 60};
    snprintf(s->folder, sizeof s->folder, "/tmp/midge-service-XXXXXX");
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(s->folder));
    snprintf(s->config, sizeof s->config, "%s/midge.conf", s->folder);
    configure(s, "listen: \"127.0.0.1:-1\"\nlame_duck_duration: \"40s\"\n");
    int len = snprintf(at.sun_path, sizeof at.sun_path, "%s%s/notify", abstract ? "@" : "", s->folder);
    setenv("NOTIFY_SOCKET", at.sun_path, 1);
    if (abstract)
        at.sun_path[0] = '\0';
    s->socket = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    CU_ASSERT_TRUE_FATAL(s->socket >= 0);
    setsockopt(s->socket, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    socklen_t size = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + (size_t)len);
    CU_ASSERT_EQUAL_FATAL(bind(s->socket, (struct sockaddr *)&at, size), 0);
    s->pid = fork();
    CU_ASSERT_TRUE_FATAL(s->pid >= 0);
    if (s->pid == 0) {
        execl(MIDGE, "midge", "-c", s->config, "-l", "/dev/null", (char *)NULL);
        _exit(127);
    }
}

/* The next report begins with `state` and has `part` in it. */
static void is_told(const struct service *s, const char *state, const char *part)
{
    char text[512];
    ssize_t n = recv(s->socket, text, sizeof text - 1, 0);
    CU_ASSERT_TRUE_FATAL(n > 0);
    text[n] = '\0';
    CU_ASSERT_EQUAL(strncmp(text, state, strlen(state)), 0);
    CU_ASSERT_PTR_NOT_NULL(strstr(text, part));
}

static void ends(struct service *s)
{
    int status = -1;
    CU_ASSERT_EQUAL(waitpid(s->pid, &status, 0), s->pid);
    CU_ASSERT_EQUAL(status, 0);
    close(s->socket);
    char path[80];
    snprintf(path, sizeof path, "%s/notify", s->folder);
    unlink(path);
    unlink(s->config);
    CU_ASSERT_EQUAL(rmdir(s->folder), 0);
}

static void test_life(void)
{
    struct service s;
    start(&s, false);
    is_told(&s, "READY=1\n", "STATUS=Serving");
    kill(s.pid, SIGHUP);
    is_told(&s, "RELOADING=1\nMONOTONIC_USEC=", "STATUS=Reloading");
    is_told(&s, "READY=1\n", "STATUS=Serving clients");
    configure(&s, "listen: \"127.0.0.1:-1\"\nno_such_key: 1\n");
    kill(s.pid, SIGHUP);
    is_told(&s, "RELOADING=1\n", "");
    is_told(&s, "READY=1\n", "old configuration");
    kill(s.pid, SIGUSR2);
    is_told(&s, "STOPPING=1\n", "EXTEND_TIMEOUT_USEC=70000000"); /* lame_duck_duration and some slack */
    is_told(&s, "STOPPING=1\n", "EXTEND_TIMEOUT_USEC=30000000");
    ends(&s);
}

static void test_abstract_name(void)
{
    struct service s;
    start(&s, true);
    is_told(&s, "READY=1\n", "");
    kill(s.pid, SIGTERM);
    is_told(&s, "STOPPING=1\n", "");
    ends(&s);
}

/* The first report comes at the signal, and covers the time for a tier's last uploads. */
static void test_stop_is_reported_when_it_begins(void)
{
    static const int signals[] = {SIGTERM, SIGINT};
    for (size_t i = 0; i < sizeof signals / sizeof signals[0]; i++) {
        struct service s;
        start(&s, false);
        is_told(&s, "READY=1\n", "");
        kill(s.pid, signals[i]);
        is_told(&s, "STOPPING=1\n",
                "EXTEND_TIMEOUT_USEC=40000000"); /* lame_duck_grace_period and some slack */
        ends(&s);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_life), UNIT_TEST(test_stop_is_reported_when_it_begins), UNIT_TEST(test_abstract_name)};

UNIT_MAIN("service", tests)
