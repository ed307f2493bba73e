/* peer.c: starts and stops the server of a client test. */
#include "peer.h"

#include <arpa/inet.h>
#include <assert.h>
#include <netinet/in.h>
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#define START_ATTEMPTS 1000 /* of 10 ms */

static void nap(void)
{
    usleep(10000);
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

bool peer_restart(struct peer *peer)
{
    const char *program = getenv("SERVER_UNDER_TEST"), *loops = getenv("LOOPS");
    char port[8];
    snprintf(port, sizeof port, "%u", peer->port);
    char *path = realpath(program, NULL);
    char *argv[] = {path,           (char[]){"-a"}, (char[]){"127.0.0.1"},
                    (char[]){"-p"}, port,           (char[]){"-D"},
                    (char[]){"-c"}, peer->config,   NULL};
    struct process_options options = {.out = peer->log,
                                      .err = peer->log,
                                      .dir = peer->folder,
                                      .loops = loops == NULL ? 0 : (unsigned)strtoul(loops, NULL, 10)};
    bool ok = path != NULL && process_start(&peer->process, argv, &options);
    free(path);
    for (int i = 0; ok && i < START_ATTEMPTS && !process_ended(&peer->process); i++) {
        if (accepts(peer->port))
            return true;
        nap();
    }
    return false;
}

bool peer_start(struct peer *peer, const char *config)
{
    *peer = (struct peer){.port_holder = -1};
    snprintf(peer->folder, sizeof peer->folder, "/tmp/client-test-XXXXXX");
    if (mkdtemp(peer->folder) == NULL)
        return false;
    snprintf(peer->config, sizeof peer->config, "%s/server.conf", peer->folder);
    snprintf(peer->log, sizeof peer->log, "%s/server.log", peer->folder);
    peer->port = port_reserve(&peer->port_holder);
    size_t size = strlen(peer->folder) + (config == NULL ? 0 : strlen(config)) + 32;
    char *text = malloc(size);
    bool ok = peer->port != 0 && text != NULL;
    if (ok)
        snprintf(text, size, "store_dir: \"%s\"\n%s", peer->folder, config == NULL ? "" : config);
    ok = ok && file_write(peer->config, slice_str(text)) && peer_restart(peer);
    free(text);
    return ok;
}

void peer_kill(struct peer *peer)
{
    process_kill(&peer->process);
    peer->was_killed = true;
}

void peer_signal(struct peer *peer, int number)
{
    if (peer->process.running)
        kill(peer->process.pid, number);
}

void peer_expect(struct peer *peer, const char *text)
{
    assert(peer->expected_count < sizeof peer->expected / sizeof peer->expected[0]);
    peer->expected[peer->expected_count++] = text;
}

static bool is_expected(const struct peer *peer, const char *line)
{
    /* These depend on the machine and its load, as in warnings.mjs. */
    static const char *const tolerated[] = {"Problem disk_",          "Problem jetstream_stalled",
                                            "Problem no_quorum",      "Problem no_meta_leader",
                                            "Problem server_offline", "_no_leader: ",
                                            "has NO quorum, stalled", "Producer was stalled for a total of"};
    bool expected =
        strstr(line, " [WRN] ") == NULL && strstr(line, " [ERR] ") == NULL && strstr(line, " [FTL] ") == NULL;
    expected |= peer->was_killed && (strstr(line, "Stream state outdated") != NULL ||
                                     strstr(line, "Recovering stream state from index") != NULL);
    for (size_t i = 0; !expected && i < peer->expected_count; i++)
        expected = strstr(line, peer->expected[i]) != NULL;
    for (size_t i = 0; !expected && i < sizeof tolerated / sizeof tolerated[0]; i++)
        expected = strstr(line, tolerated[i]) != NULL;
    return expected;
}

/* The lines of a Go server are not judged. */
static bool is_quiet(const struct peer *peer)
{
    char *line = NULL;
    size_t room = 0;
    bool is_midge = false, quiet = true;
    FILE *log = fopen(peer->log, "r");
    if (log == NULL)
        return false;
    while (getline(&line, &room, log) >= 0) {
        is_midge |= strstr(line, "[INF]   midge: ") != NULL;
        if (is_midge && !is_expected(peer, line)) {
            fprintf(stderr, "unexpected in the log: %s", line);
            quiet = false;
        }
    }
    free(line);
    fclose(log);
    return quiet;
}

static bool stop(struct peer *peer, bool checks_log)
{
    peer_signal(peer, SIGINT);
    for (int i = 0; i < START_ATTEMPTS && !process_ended(&peer->process); i++)
        nap();
    bool ok = process_ended(&peer->process) && peer->process.exit_code == 0;
    if (!ok) {
        struct bytes log = {0};
        file_read(peer->log, &log);
        fprintf(stderr, "server exit code %d, its log:\n%s\n", peer->process.exit_code, bytes_str(&log));
        bytes_free(&log);
    }
    process_kill(&peer->process);
    ok = ok && (!checks_log || is_quiet(peer));
    if (peer->port_holder >= 0)
        close(peer->port_holder);
    char command[sizeof peer->folder + 16];
    snprintf(command, sizeof command, "rm -r '%s'", peer->folder);
    return system(command) == 0 && ok;
}

bool peer_stop(struct peer *peer)
{
    return stop(peer, false);
}

bool peer_stop_quiet(struct peer *peer)
{
    return stop(peer, true);
}

const char *peer_url(const struct peer *peer, const char *scheme, const char *user, char *out, size_t cap)
{
    snprintf(out, cap, "%s://%s%s127.0.0.1:%u", scheme, user, user[0] == '\0' ? "" : "@", peer->port);
    return out;
}

const char *peer_cert(const char *name, char *out, size_t cap)
{
    const char *folder = getenv("CERTS");
    char *path =
        realpath(folder == NULL ? "build/certs" : folder, NULL); /* the server runs in another folder */
    snprintf(out, cap, "%s/%s", path == NULL ? "" : path, name);
    free(path);
    return out;
}
