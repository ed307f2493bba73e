/* A server with real threads, on a disk that stalls: only those who need the stalled files wait.
 *
 * The disk holds every mkdir of a path with "SLOW" in it, and every stat of one with "STUCK", until the test
 * releases it. It can also freeze all writes. No test measures time: a reply that waited for the disk would
 * never come. */
#include "fabric/fabric.h"
#include "net/env_uv.h"
#include "server/server_private.h"
#include "sim/sim_server.h"
#include "store/files.h"
#include "unit.h"

#include <arpa/inet.h>
#include <poll.h>
#include <semaphore.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>

enum { BATCH_SIZE = 20, PATIENCE_S = 120 };

/* ---- the disk ---- */

static struct {
    struct disk base;
    struct disk_ops ops;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    bool stalls;
    unsigned held;
    atomic_bool freezes_when_borrowed, is_frozen;
} gate = {.lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};

static void pass_gate(bool is_held)
{
    pthread_mutex_lock(&gate.lock);
    if (is_held) {
        gate.held++;
        pthread_cond_broadcast(&gate.changed);
        while (gate.stalls)
            pthread_cond_wait(&gate.changed, &gate.lock);
        gate.held--;
    }
    pthread_mutex_unlock(&gate.lock);
}

static int gated_mkdir(struct disk *d, const char *path)
{
    (void)d;
    blocking_call("mkdir");
    pass_gate(strstr(path, "SLOW") != NULL);
    return disk_mkdir(disk_posix(), path);
}

static int gated_stat(struct disk *d, const char *path, struct disk_stat *out)
{
    (void)d;
    blocking_call("stat");
    pass_gate(strstr(path, "STUCK") != NULL);
    return disk_stat(disk_posix(), path, out);
}

static ssize_t gated_pwritev(struct disk_file *f, const struct iovec *iov, int count, uint64_t at)
{
    char thread[16] = "";
    blocking_call("pwritev");
    if (gate.freezes_when_borrowed && prctl(PR_GET_NAME, thread) == 0 && strstr(thread, "midge-net") != NULL)
        gate.is_frozen = true;
    pass_gate(gate.is_frozen);
    return disk_posix()->ops->pwritev(f, iov, count, at);
}

static int gated_open(struct disk *d, const char *path, int flags, struct disk_file **out)
{
    (void)d;
    int rc = disk_open(disk_posix(), path, flags, out);
    if (rc == 0)
        (*out)->ops = &gate.ops;
    return rc;
}

static void stall(bool on)
{
    pthread_mutex_lock(&gate.lock);
    gate.stalls = on;
    pthread_cond_broadcast(&gate.changed);
    pthread_mutex_unlock(&gate.lock);
}

static void await_held(unsigned count)
{
    pthread_mutex_lock(&gate.lock);
    while (gate.held < count)
        pthread_cond_wait(&gate.changed, &gate.lock);
    pthread_mutex_unlock(&gate.lock);
}

/* ---- the server, with one connection loop and one shard ---- */

static struct world {
    char dir[32], config[512];
    struct env *env;
    struct log *log;
    struct server *server;
    sem_t ready;
} world, other;

static void on_ready(void *ctx)
{
    sem_post(ctx);
}

static void on_done(void *ctx, int exit_code)
{
    (void)ctx, (void)exit_code;
    abort();
}

static void ignore_line(void *ctx, enum log_level level, int64_t wall_ns, slice text)
{
    (void)ctx, (void)level, (void)wall_ns, (void)text;
}

/* `top` and `jetstream` are further keys of the configuration. */
static void start_server(struct world *w, const char *top, const char *jetstream)
{
    char err[512];
    snprintf(w->dir, sizeof w->dir, "/tmp/midge-stall-XXXXXX");
    CU_ASSERT_FATAL(mkdtemp(w->dir) != NULL);
    snprintf(w->config, sizeof w->config,
             "listen: \"127.0.0.1:-1\"\nhttp: \"127.0.0.1:-1\"\njetstream { store_dir: \"%s\"\n%s }\n%s\n",
             w->dir, jetstream, top);
    w->env = env_uv_new();
    w->env->disk = &gate.base;
    w->log = log_new(w->env);
    log_to_fn(w->log, ignore_line, NULL);
    sem_init(&w->ready, 0, 0);
    const struct server_config config = {.env = w->env,
                                         .log = w->log,
                                         .options = sim_options_of(w->config),
                                         .loops = 1,
                                         .program = "midge",
                                         .ready = on_ready,
                                         .done = on_done,
                                         .ctx = &w->ready};
    w->server = server_new(&config, err);
    CU_ASSERT_FATAL(w->server != NULL);
    server_start(w->server);
    while (sem_wait(&w->ready) != 0)
        continue;
}

static void prepare_disk(void)
{
    alarm(PATIENCE_S);
    gate.ops = *disk_posix()->ops;
    gate.ops.mkdir = gated_mkdir;
    gate.ops.stat = gated_stat;
    gate.ops.open = gated_open;
    gate.ops.pwritev = gated_pwritev;
    gate.base.ops = &gate.ops;
}

static void end_server(struct world *w)
{
    stall(false);
    server_free(w->server);
    log_free(w->log);
    env_uv_free(w->env);
    sem_destroy(&w->ready);
    CU_ASSERT_EQUAL(files_remove_tree(disk_posix(), w->dir), STORE_OK);
}

/* ---- clients ---- */

struct peer {
    int fd;
    size_t len;
    char text[65536];
};

static void dial(struct peer *p, int port)
{
    const struct sockaddr_in to = {
        .sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    p->len = 0;
    p->text[0] = '\0';
    p->fd = socket(AF_INET, SOCK_STREAM, 0);
    CU_ASSERT_FATAL(connect(p->fd, (const struct sockaddr *)&to, sizeof to) == 0);
}

/* Reads until `wanted` has come, and consumes through it. Returns false at the end of the connection. */
static bool expect(struct peer *p, const char *wanted)
{
    const char *at;
    while ((at = strstr(p->text, wanted)) == NULL) {
        ssize_t n = read(p->fd, p->text + p->len, sizeof p->text - 1 - p->len);
        if (n <= 0)
            return false;
        p->len += (size_t)n;
        p->text[p->len] = '\0';
    }
    at += strlen(wanted);
    p->len -= (size_t)(at - p->text);
    memmove(p->text, at, p->len + 1);
    return true;
}

static void ping(struct peer *p)
{
    dprintf(p->fd, "PING\r\n");
    CU_ASSERT(expect(p, "PONG"));
}

static void connect_client(struct peer *p, const struct world *w)
{
    dial(p, server_port(w->server));
    dprintf(p->fd, "CONNECT {\"verbose\":false}\r\nSUB r 1\r\n");
    ping(p);
}

static void request(struct peer *p, const char *subject, const char *body)
{
    dprintf(p->fd, "PUB %s r %zu\r\n%s\r\n", subject, strlen(body), body);
}

static void create_stream(struct peer *p, const char *name)
{
    char subject[64], body[64];
    snprintf(subject, sizeof subject, "$JS.API.STREAM.CREATE.%s", name);
    snprintf(body, sizeof body, "{\"name\":\"%s\"}", name);
    request(p, subject, body);
}

static void create_consumer(struct peer *p, const char *name, bool durable)
{
    char subject[64], body[128];
    snprintf(subject, sizeof subject, "$JS.API.CONSUMER.CREATE.S.%s", name);
    snprintf(body, sizeof body, "{\"stream_name\":\"S\",\"config\":{\"%s\":\"%s\",\"ack_policy\":\"none\"}}",
             durable ? "durable_name" : "name", name);
    request(p, subject, body);
}

static void begin_with_stream(struct peer *p)
{
    prepare_disk();
    start_server(&world, "", "");
    connect_client(p, &world);
    create_stream(p, "S");
    CU_ASSERT(expect(p, "\"did_create\":true"));
    stall(true);
}

static bool page_has(const struct world *w, const char *path, const char *status, const char *text)
{
    static struct peer p;
    dial(&p, monitor_port(w->server->monitor));
    dprintf(p.fd, "GET %s HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n", path);
    bool has = expect(&p, status) && expect(&p, text);
    close(p.fd);
    return has;
}

/* ---- tests ---- */

static struct peer first, second;

static void streams_are_created_together_and_beside_the_others(void)
{
    char name[16];
    begin_with_stream(&first);
    for (int i = 0; i < BATCH_SIZE; i++) {
        snprintf(name, sizeof name, "SLOW%d", i);
        create_stream(&first, name);
    }
    await_held(BATCH_SIZE);
    request(&first, "S", "x");
    CU_ASSERT(expect(&first, "\"seq\":1"));
    create_stream(&first, "T");
    CU_ASSERT(expect(&first, "\"name\":\"T\""));
    stall(false);
    for (int i = 0; i < BATCH_SIZE; i++)
        CU_ASSERT(expect(&first, "\"did_create\":true"));
    close(first.fd);
    end_server(&world);
}

/* The storage thread creates their directories, so the shard goes on. */
static void consumers_are_created_together_and_in_order(void)
{
    char name[16];
    begin_with_stream(&first);
    for (int i = 0; i < BATCH_SIZE; i++) {
        snprintf(name, sizeof name, "SLOW%d", i);
        create_consumer(&first, name, true);
    }
    await_held(1);
    request(&first, "$JS.API.STREAM.INFO.S", "");
    CU_ASSERT(expect(&first, "\"consumer_count\":20"));
    request(&first, "$JS.API.CONSUMER.DELETE.S.SLOW0", "");
    create_consumer(&first, "SLOW0", true);
    stall(false);
    CU_ASSERT(expect(&first, "\"success\":true"));
    request(&first, "$JS.API.STREAM.INFO.S", "");
    CU_ASSERT(expect(&first, "\"consumer_count\":20"));
    close(first.fd);
    end_server(&world);
}

static void a_stop_ends_creations_that_wait(void)
{
    char name[16];
    begin_with_stream(&first);
    for (int i = 0; i < 5 * BATCH_SIZE; i++) {
        snprintf(name, sizeof name, "SLOW%d", i);
        create_consumer(&first, name, true);
        create_stream(&first, name);
    }
    await_held(BATCH_SIZE);
    close(first.fd);
    end_server(&world);
}

/* The shard itself looks for the directory of a new consumer. */
static void a_stalled_shard_holds_up_no_client_probe_or_reload(void)
{
    char err[512];
    begin_with_stream(&first);
    create_consumer(&first, "STUCK", false);
    await_held(1);
    ping(&first);
    connect_client(&second, &world);
    request(&second, "$JS.API.STREAM.NAMES", "");
    CU_ASSERT(expect(&second, "\"streams\":[\"S\"]"));
    CU_ASSERT(page_has(&world, "/healthz?js-server-only=true", " 200 ", "\"ok\""));
    CU_ASSERT(page_has(&world, "/healthz?js-enabled-only=true", " 200 ", "\"ok\""));
    CU_ASSERT(page_has(&world, "/varz", " 200 ", "reserved_storage"));
    CU_ASSERT(page_has(&world, "/healthz", " 503 ", "stalled"));
    CU_ASSERT(page_has(&world, "/jsz", " 503 ", "stalled"));
    CU_ASSERT(page_has(&world, "/metrics", " 200 ", "varz_connections"));
    CU_ASSERT(server_reload(world.server, sim_options_of(world.config), err));
    server_await_reload(world.server);
    stall(false);
    CU_ASSERT(expect(&first, "\"name\":\"STUCK\""));
    close(first.fd);
    close(second.fd);
    end_server(&world);
}

static bool has_input(const struct peer *p, int ms)
{
    return poll(&(struct pollfd){.fd = p->fd, .events = POLLIN}, 1, ms) > 0;
}

/* Repeats a publish until `to` has received `wanted`. Interest and leaders take their time. */
static void repeat_until(struct peer *from, const char *subject, const char *body, struct peer *to,
                         const char *wanted)
{
    while (strstr(to->text, wanted) == NULL) {
        request(from, subject, body);
        ssize_t n = has_input(to, 100) ? read(to->fd, to->text, sizeof to->text - 1) : 0;
        to->text[n > 0 ? n : 0] = '\0';
    }
    to->len = 0;
    to->text[0] = '\0';
}

static void start_member(struct world *w, const char *name, int route_port)
{
    char keys[256];
    snprintf(
        keys, sizeof keys,
        "server_name: %s\ncluster { name: C, listen: \"127.0.0.1:-1\", routes: [\"nats://127.0.0.1:%d\"] }",
        name, route_port);
    start_server(w, keys, "replica_ack: written, sync_interval: 2m");
}

/* The disks of both servers freeze while a connection loop's own thread writes for a shard (net/lending.h).
 */
static void a_frozen_disk_holds_up_no_message_route_or_varz(void)
{
    static struct peer publisher;
    struct sockaddr_in unused = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof unused;
    int refuses = socket(AF_INET, SOCK_STREAM, 0); /* A member needs a route, also the first one. */
    CU_ASSERT_FATAL(bind(refuses, (struct sockaddr *)&unused, len) == 0 &&
                    getsockname(refuses, (struct sockaddr *)&unused, &len) == 0);
    prepare_disk();
    start_member(&world, "a", ntohs(unused.sin_port));
    start_member(&other, "b", fabric_port(world.server->fabric));
    connect_client(&publisher, &world);
    repeat_until(&publisher, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\",\"num_replicas\":2}", &publisher,
                 "\"config\"");
    stall(true);
    gate.freezes_when_borrowed = true;
    while (!gate.is_frozen) {
        request(&publisher, "S", "x");
        if (has_input(&publisher, 100))
            CU_ASSERT_FATAL(read(publisher.fd, publisher.text, sizeof publisher.text - 1) > 0);
    }
    await_held(1);
    publisher.text[0] = '\0';

    ping(&publisher);
    connect_client(&first, &world);
    connect_client(&second, &other);
    dprintf(first.fd, "SUB to.a 2\r\n");
    dprintf(second.fd, "SUB to.b 2\r\n");
    repeat_until(&publisher, "to.a", "local", &first, "local");
    repeat_until(&first, "to.b", "routed", &second, "routed");
    repeat_until(&second, "to.a", "routed", &first, "routed");
    CU_ASSERT(page_has(&world, "/varz", " 200 ", "reserved_storage"));
    CU_ASSERT(page_has(&other, "/varz", " 200 ", "reserved_storage"));

    gate.freezes_when_borrowed = gate.is_frozen = false;
    stall(false);
    repeat_until(&first, "S", "x", &first, "\"seq\"");
    close(publisher.fd);
    close(first.fd);
    close(second.fd);
    close(refuses);
    end_server(&other);
    end_server(&world);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_frozen_disk_holds_up_no_message_route_or_varz),
    UNIT_TEST(streams_are_created_together_and_beside_the_others),
    UNIT_TEST(consumers_are_created_together_and_in_order),
    UNIT_TEST(a_stop_ends_creations_that_wait),
    UNIT_TEST(a_stalled_shard_holds_up_no_client_probe_or_reload),
};
UNIT_MAIN("a stalled disk", tests)
