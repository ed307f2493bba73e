/* nats_load_measure.c: starts the server that is measured, and reads its numbers from /proc. */
#include "nats_load.h"

#include "../../server/commands/cli/bench/pace.h"

#include <arpa/inet.h>
#include <ftw.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdarg.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

static struct process *to_kill; /* by fail(): a server must not outlive the generator's mistake */

_Noreturn void fail(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    fputs("nats-load: ", stderr);
    vfprintf(stderr, format, args);
    fputc('\n', stderr);
    va_end(args);
    if (to_kill != NULL)
        process_kill(to_kill);
    exit(1);
}

double now_seconds(void)
{
    struct timespec ts;
    clock_gettime(CLOCK_MONOTONIC, &ts);
    return (double)ts.tv_sec + (double)ts.tv_nsec / 1e9;
}

static bool accepts(uint16_t port)
{
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(port)};
    to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    bool ok = fd >= 0 && connect(fd, (struct sockaddr *)&to, sizeof to) == 0;
    if (fd >= 0)
        close(fd);
    return ok;
}

void subject_start(struct subject *s, const char *program, unsigned loops, const char *certs, bool tls)
{
    char text[1400] = "";
    if (tls)
        snprintf(text, sizeof text, "tls { cert_file: \"%s/server.pem\", key_file: \"%s/server-key.pem\" }\n",
                 certs, certs);
    subject_start_with(s, program, loops, text);
}

/* Debian's redis-server is a link to a program that acts on the name by which it is called. */
static char *absolute(const char *program)
{
    return program[0] == '/' && access(program, X_OK) == 0 ? strdup(program) : realpath(program, NULL);
}

static bool is_program(const struct subject *s, const char *prefix)
{
    return strncmp(strrchr(s->path, '/') + 1, prefix, strlen(prefix)) == 0;
}

void subject_start_with(struct subject *s, const char *program, unsigned loops, const char *more)
{
    char config[96], text[2048];
    *s = (struct subject){.port_holder = -1, .loops = loops, .path = absolute(program)};
    snprintf(s->folder, sizeof s->folder, "/tmp/nats-load-XXXXXX");
    if (mkdtemp(s->folder) == NULL)
        fail("no temporary folder");
    snprintf(s->log, sizeof s->log, "%s/log", s->folder);
    snprintf(config, sizeof config, "%s/conf", s->folder);
    if (s->path == NULL)
        fail("there is no %s", program);
    s->port = port_reserve(&s->port_holder);
    /* No pings in the middle of a measurement (but for the one that follows a CONNECT). */
    if (is_program(s, "mosquitto"))
        snprintf(text, sizeof text, "%slistener %u 127.0.0.1\n", more, s->port);
    else if (is_program(s, "redis-"))
        snprintf(text, sizeof text, "%sbind 127.0.0.1\nport %u\n", more, s->port);
    else
        snprintf(text, sizeof text, "ping_interval: \"1h\"\nmax_control_line: 4096\n%s", more);
    if (s->port == 0 || !file_write(config, slice_str(text)))
        fail("no port or no configuration");
    subject_again(s);
}

void subject_again(struct subject *s)
{
    char port[8], config[96];
    snprintf(port, sizeof port, "%u", s->port);
    snprintf(config, sizeof config, "%s/conf", s->folder);
    char *argv[] = {
        s->path, (char[]){"-a"}, (char[]){"127.0.0.1"}, (char[]){"-p"}, port, (char[]){"-c"}, config, NULL};
    char *of_mosquitto[] = {s->path, (char[]){"-c"}, config, NULL};
    char *of_redis[] = {s->path, config, NULL};
    struct process_options options = {.out = s->log, .err = s->log, .dir = s->folder, .loops = s->loops};
    if (!process_start(&s->process,
                       is_program(s, "mosquitto") ? of_mosquitto
                       : is_program(s, "redis-")  ? of_redis
                                                  : argv,
                       &options))
        fail("cannot start %s", s->path);
    to_kill = &s->process;
    for (int i = 0; !accepts(s->port); i++) {
        if (i == 600000 || process_ended(&s->process))
            fail("%s does not start, see %s", s->path, s->log);
        usleep(1000);
    }
}

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *at)
{
    (void)st;
    (void)type;
    (void)at;
    return remove(path);
}

void subject_end(struct subject *s)
{
    kill(s->process.pid, SIGINT);
    for (int i = 0; i < 6000 && !process_ended(&s->process); i++)
        usleep(10000);
    bool clean = process_ended(&s->process) && s->process.exit_code == 0;
    process_kill(&s->process);
    to_kill = NULL;
    if (!clean)
        fail("the server exited with %d, see %s", s->process.exit_code, s->log);
}

void subject_stop(struct subject *s)
{
    subject_end(s);
    close(s->port_holder);
    free(s->path);
    nftw(s->folder, remove_one, 16, FTW_DEPTH | FTW_PHYS);
}

double cpu_seconds(const struct subject *s)
{
    clockid_t clock;
    struct timespec used;
    if (clock_getcpuclockid(s->process.pid, &clock) != 0 || clock_gettime(clock, &used) != 0)
        fail("the server is gone");
    return (double)used.tv_sec + (double)used.tv_nsec / 1e9;
}

uint64_t io_counter(const struct subject *s, const char *name)
{
    char path[64], key[64];
    struct bytes io = {0};
    snprintf(path, sizeof path, "/proc/%d/io", (int)s->process.pid);
    snprintf(key, sizeof key, "\n%s:", name);
    file_read(path, &io);
    const char *line = strstr(bytes_str(&io), key);
    uint64_t value = line == NULL ? 0 : strtoull(line + strlen(key), NULL, 10);
    bytes_free(&io);
    return value;
}

uint64_t rss_bytes(const struct subject *s)
{
    char path[64];
    struct bytes statm = {0};
    unsigned long size, resident;
    snprintf(path, sizeof path, "/proc/%d/statm", (int)s->process.pid);
    file_read(path, &statm);
    if (sscanf(bytes_str(&statm), "%lu %lu", &size, &resident) != 2)
        fail("the server is gone");
    bytes_free(&statm);
    return (uint64_t)resident * (uint64_t)sysconf(_SC_PAGESIZE);
}

uint64_t peak_bytes(const struct subject *s)
{
    char path[64];
    struct bytes status = {0};
    unsigned long kib;
    snprintf(path, sizeof path, "/proc/%d/status", (int)s->process.pid);
    file_read(path, &status);
    const char *line = strstr(bytes_str(&status), "VmHWM:");
    if (line == NULL || sscanf(line, "VmHWM: %lu", &kib) != 1)
        fail("the server is gone");
    bytes_free(&status);
    return (uint64_t)kib * 1024;
}

static int compare(const void *a, const void *b)
{
    double x = *(const double *)a, y = *(const double *)b;
    return (x > y) - (x < y);
}

double percentile(double *samples, size_t n, double q)
{
    if (n == 0)
        fail("no samples");
    qsort(samples, n, sizeof *samples, compare);
    return samples[quantile_rank(n, q)];
}

void report(const char *load, const char *metric, double value)
{
    printf("%s %s %.6g\n", load, metric, value);
    fflush(stdout);
}

void report_rate(const char *load, uint64_t messages, double seconds, double cpu)
{
    report(load, "rate", (double)messages / seconds);
    report(load, "cpu_s_per_million", cpu / ((double)messages / 1e6));
}
