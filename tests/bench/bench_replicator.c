/* A bare replicator, which shows the machine's limit for the publishes of cloud_disk.py.
 *
 *     bench_replicator PORT DIRECTORY REPLICAS [synced]
 *
 * It makes only the system calls that `replica_ack: written` needs with the Go server's file formats. Each
 * replica is a process that appends all bytes to a log and to a block. The leader replies when every replica
 * has written its log. A second thread syncs the log every 10 ms, and the block before it reuses the log. A
 * replica waits while its fsyncs lag by 100 ms. With one replica there is no log and no fsync.
 *
 * With `synced`, each replica syncs its log after every write, and the leader waits only for a quorum.
 *
 * It has no checksum, index or election, and parses nothing: a publish is two lines. It listens on loopback,
 * and runs until it is killed. Any error ends it. */
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

enum { FDS_MAX = 256, FOLLOWERS = 2, BATCH_MAX = 1 << 20, READ_MAX = 128 << 10, OWED_MAX = 4096 };
enum { LOG_SIZE = 8 << 20, SYNC_PERIOD_US = 10000, LAG_MAX_US = 100000 };

static const char pub_ack[] = "MSG r 1 22\r\n{\"stream\":\"S\",\"seq\":1}\r\n";
static char batch[BATCH_MAX];

static void check(bool ok, const char *what)
{
    if (ok)
        return;
    perror(what);
    exit(1);
}

static int64_t now_us(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * 1000000 + t.tv_nsec / 1000;
}

/* ---- a replica's files ---- */

static bool is_synced;
static int log_fd = -1, block_fd;
static _Atomic int64_t logged, synced_at; /* bytes; when the last finished fsync began */

static void *sync_files(void *)
{
    for (int64_t laps = 0;;) {
        const int64_t began = now_us(), lap = logged / LOG_SIZE;
        check((is_synced || fdatasync(log_fd) == 0) && (lap == laps || fdatasync(block_fd) == 0),
              "fdatasync");
        laps = lap;
        synced_at = began;
        if (now_us() - began < SYNC_PERIOD_US)
            usleep((useconds_t)(SYNC_PERIOD_US - (now_us() - began) % SYNC_PERIOD_US));
    }
    return nullptr;
}

static void open_files(const char *directory, bool has_log)
{
    pthread_t thread;
    check((block_fd = open(directory, O_TMPFILE | O_WRONLY, 0600)) >= 0, directory);
    if (!has_log)
        return;
    check((log_fd = open(directory, O_TMPFILE | O_WRONLY, 0600)) >= 0, directory);
    for (size_t at = 0; is_synced && at < LOG_SIZE; at += sizeof batch) /* A write over zeros syncs faster. */
        check(write(log_fd, batch, sizeof batch) == sizeof batch && fdatasync(log_fd) == 0, "write");
    synced_at = now_us();
    check(pthread_create(&thread, nullptr, sync_files, nullptr) == 0, "pthread_create");
}

static void append_to_log(size_t n)
{
    while (!is_synced && now_us() - synced_at > LAG_MAX_US)
        usleep(1000);
    check(pwrite(log_fd, batch, n, logged % LOG_SIZE) == (ssize_t)n, "pwrite");
    check(!is_synced || fdatasync(log_fd) == 0, "fdatasync");
    logged += (int64_t)n;
}

static void append_to_block(size_t n)
{
    for (size_t part; n > 0; n -= part) {
        part = n < sizeof batch ? n : sizeof batch;
        check(write(block_fd, batch, part) == (ssize_t)part, "write");
    }
}

/* ---- the followers ---- */

static int without_delay(int fd)
{
    const int one = 1;
    check(setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one) == 0, "setsockopt");
    return fd;
}

/* Returns the leader's end of the connection. A receipt is the count of the bytes in the follower's log. */
static int start_follower(int listener, const struct sockaddr_in *address, const char *directory)
{
    const pid_t pid = fork();
    check(pid >= 0, "fork");
    if (pid > 0)
        return without_delay(accept(listener, nullptr, nullptr));
    prctl(PR_SET_PDEATHSIG, (unsigned long)SIGKILL);
    const int fd = without_delay(socket(AF_INET, SOCK_STREAM, 0));
    check(connect(fd, (const struct sockaddr *)address, sizeof *address) == 0, "connect");
    open_files(directory, true);
    for (ssize_t n; (n = read(fd, batch, sizeof batch)) > 0;) {
        append_to_log((size_t)n);
        const int64_t receipt = logged;
        check(write(fd, &receipt, sizeof receipt) == sizeof receipt, "write");
        append_to_block((size_t)n);
    }
    exit(0);
}

/* ---- the leader ---- */

/* The replies that a client gets when all replicas have the bytes up to `end`. */
struct owed {
    int fd;
    size_t count;
    int64_t end;
};

static struct {
    int epoll, listener, followers[FOLLOWERS];
    size_t follower_count, batch_len;
    int64_t receipts[FOLLOWERS], received, committed;
    long lines[FDS_MAX]; /* that a client has sent since its last whole publish */
    struct owed owed[OWED_MAX];
    size_t owed_first, owed_end;
} leader;

static void watch(int fd)
{
    struct epoll_event event = {.events = EPOLLIN, .data.fd = fd};
    check(fd < FDS_MAX && epoll_ctl(leader.epoll, EPOLL_CTL_ADD, fd, &event) == 0, "epoll_ctl");
    leader.lines[fd] = -2; /* CONNECT and SUB */
}

static void read_client(int fd)
{
    const char *at = batch + leader.batch_len;
    const ssize_t n = read(fd, batch + leader.batch_len, READ_MAX);
    if (n <= 0) {
        close(fd);
        return;
    }
    for (const char *end = at + n; (at = memchr(at, '\n', (size_t)(end - at))) != nullptr; at++)
        leader.lines[fd]++;
    leader.batch_len += (size_t)n;
    leader.received += n;
    check(leader.owed_end - leader.owed_first < OWED_MAX, "too many reads are in flight");
    if (leader.lines[fd] < 2)
        return;
    leader.owed[leader.owed_end++ % OWED_MAX] =
        (struct owed){.fd = fd, .count = (size_t)leader.lines[fd] / 2, .end = leader.received};
    leader.lines[fd] %= 2;
}

static void read_receipts(size_t follower)
{
    int64_t receipts[64];
    const ssize_t n = read(leader.followers[follower], receipts, sizeof receipts);
    check(n > 0 && (size_t)n % sizeof *receipts == 0, "a follower has ended");
    leader.receipts[follower] = receipts[(size_t)n / sizeof *receipts - 1];
}

static void replicate(void)
{
    for (size_t i = 0; leader.batch_len > 0 && i < leader.follower_count; i++)
        check(write(leader.followers[i], batch, leader.batch_len) == (ssize_t)leader.batch_len, "write");
    if (leader.batch_len > 0 && leader.follower_count > 0)
        append_to_log(leader.batch_len);
    leader.batch_len = 0;
}

static void commit(void)
{
    static char replies[READ_MAX];
    const size_t size = sizeof pub_ack - 1;
    int64_t end = leader.received;
    for (size_t i = 0; i < leader.follower_count; i++)
        end = leader.receipts[i] < end ? leader.receipts[i] : end;
    for (size_t i = 0; is_synced && i < leader.follower_count; i++)
        end = leader.receipts[i] > end ? leader.receipts[i] : end;
    append_to_block((size_t)(end - leader.committed));
    leader.committed = end;
    for (; leader.owed_first < leader.owed_end; leader.owed_first++) {
        const struct owed *o = &leader.owed[leader.owed_first % OWED_MAX];
        if (o->end > end)
            return;
        check(o->count <= sizeof replies / size, "the publishes are too small");
        for (size_t i = 0; i < o->count; i++)
            memcpy(replies + i * size, pub_ack, size);
        (void)send(o->fd, replies, o->count * size, MSG_NOSIGNAL); /* The client may have finished. */
    }
}

static void take_event(int fd)
{
    for (size_t i = 0; i < leader.follower_count; i++) {
        if (fd == leader.followers[i]) {
            read_receipts(i);
            return;
        }
    }
    if (leader.batch_len > BATCH_MAX - READ_MAX)
        replicate();
    if (fd == leader.listener)
        watch(without_delay(accept(fd, nullptr, nullptr)));
    else
        read_client(fd);
}

int main(int argc, char **argv)
{
    is_synced = argc == 5 && strcmp(argv[3], "3") == 0 && strcmp(argv[4], "synced") == 0;
    if (!is_synced && (argc != 4 || (strcmp(argv[3], "1") != 0 && strcmp(argv[3], "3") != 0))) {
        fprintf(stderr, "usage: bench_replicator PORT DIRECTORY 1 | 3 [synced]\n");
        return 2;
    }
    const struct sockaddr_in address = {.sin_family = AF_INET,
                                        .sin_port = htons((uint16_t)strtol(argv[1], nullptr, 10)),
                                        .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    leader.listener = socket(AF_INET, SOCK_STREAM, 0);
    check(leader.listener >= 0 &&
              bind(leader.listener, (const struct sockaddr *)&address, sizeof address) == 0 &&
              listen(leader.listener, FDS_MAX) == 0,
          "listen");
    leader.follower_count = argv[3][0] == '3' ? FOLLOWERS : 0;
    for (size_t i = 0; i < leader.follower_count; i++)
        leader.followers[i] = start_follower(leader.listener, &address, argv[2]);
    open_files(argv[2], leader.follower_count > 0);
    check((leader.epoll = epoll_create1(0)) >= 0, "epoll_create1");
    watch(leader.listener);
    for (size_t i = 0; i < leader.follower_count; i++)
        watch(leader.followers[i]);
    check(puts("ready") >= 0 && fflush(stdout) == 0, "puts");
    for (struct epoll_event events[FDS_MAX];;) {
        const int count = epoll_wait(leader.epoll, events, FDS_MAX, -1);
        for (int i = 0; i < count; i++)
            take_event(events[i].data.fd);
        replicate();
        commit();
    }
}
