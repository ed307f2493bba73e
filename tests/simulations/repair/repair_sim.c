#include "simulations/repair/repair_sim.h"

#include "sim/conditions.h"
#include "sim/sim_disk.h"
#include "store/file/state/inventory.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

enum {
    SERVERS = 3,
    ROUNDS = 2,
    PER_ROUND = 250,
    LAST_MAX = ROUNDS * (PER_ROUND + 20),
    BLOCKS_MAX = 256,
    PAGE = 4096
};

static char violation[256];

__attribute__((format(printf, 1, 2))) static const char *fail(const char *format, ...)
{
    va_list ap;
    va_start(ap, format);
    vsnprintf(violation, sizeof violation, format, ap);
    va_end(ap);
    return violation;
}

/* ---- damage ---- */

struct blocks {
    unsigned long numbers[BLOCKS_MAX];
    size_t count;
};

static int note_block(void *ctx, const char *name, bool is_dir)
{
    struct blocks *b = ctx;
    char *end;
    unsigned long number = strtoul(name, &end, 10);
    if (is_dir || strcmp(end, ".blk") != 0 || b->count == BLOCKS_MAX)
        return 0;
    size_t at = b->count++;
    for (; at > 0 && b->numbers[at - 1] > number; at--)
        b->numbers[at] = b->numbers[at - 1];
    b->numbers[at] = number;
    return 0;
}

static void damage_file(struct disk *disk, unsigned long number, enum block_damage how, unsigned percent)
{
    static const uint8_t zeros[PAGE];
    char path[DISK_PATH_MAX];
    struct disk_file *f;
    struct disk_stat st;
    snprintf(path, sizeof path, RIG_STREAM_DIR "/msgs/%lu.blk", number);
    if (getenv("LOG") != NULL)
        printf("damage %d to %s at %u%%\n", (int)how, path, percent);
    if (how >= DAMAGE_FILE) {
        if (disk_unlink(disk, path) != 0)
            abort();
        return;
    }
    if (disk_open(disk, path, DISK_WRITE, &f) != 0 || disk_file_stat(f, &st) != 0)
        abort();
    uint64_t at = st.size * percent / 100;
    size_t len = st.size - at < PAGE ? (size_t)(st.size - at) : PAGE;
    if ((how == DAMAGE_HALF ? disk_truncate(f, st.size / 2) : disk_pwrite(f, zeros, len, at)) < 0 ||
        disk_sync(f) != 0)
        abort();
    disk_close(f);
}

bool repair_damage(struct cluster_rig *rig, unsigned server, enum block_damage how, unsigned n,
                   unsigned percent)
{
    struct sim_disk *d = sim_server_disk(rig->servers[server]);
    struct blocks b = {.count = 0};
    if (sim_disk_is_off(d))
        sim_disk_start(d);
    if (disk_list(sim_disk_base(d), RIG_STREAM_DIR "/msgs", note_block, &b) != 0)
        return false;
    for (size_t i = 0; i < b.count; i++) {
        if (how == DAMAGE_ALL_FILES || i == n % b.count)
            damage_file(sim_disk_base(d), b.numbers[i], how, percent);
    }
    return b.count > 0;
}

/* ---- checks ---- */

/* Sets `ends_early` if the text is right as far as it goes. */
static const char *compare(const char *text, unsigned server, const bool *present, uint64_t last,
                           bool *ends_early)
{
    for (uint64_t n = 1; n <= last + 1; n++) {
        if (n <= last && !present[n])
            continue;
        const char *at = strstr(text, "message-");
        uint64_t got = at == NULL ? last + 1 : strtoull(at + strlen("message-"), NULL, 10);
        *ends_early = at == NULL && got != n;
        if (got != n)
            return fail(got > n ? "s%u lacks message %" PRIu64 : "s%u has the removed message %" PRIu64,
                        server + 1, got > n ? n : got);
        text = at == NULL ? text : at + 1;
    }
    return NULL;
}

static const char *read_from(struct cluster_rig *rig, unsigned server, const bool *present, uint64_t last,
                             bool *ends_early)
{
    char create[64], body[256];
    if (!rig_lead(rig, server))
        return fail("s%u cannot lead", server + 1);
    struct sim_client *c = rig_client(rig, server, false);
    unsigned n = ++rig->requests;
    sim_client_send(c, "SUB d.%u 3\r\n", n);
    sim_client_sync(c);
    /* A direct consumer lives on the stream's leader, which creates it even if another server replies first
     * that there is no meta leader. The name keeps the repeated request from creating a second consumer. */
    snprintf(create, sizeof create, "$JS.API.CONSUMER.CREATE.S.d%u", n);
    snprintf(body, sizeof body,
             "{\"stream_name\":\"S\",\"config\":{\"deliver_subject\":\"d.%u\",\"ack_policy\":\"none\","
             "\"name\":\"d%u\",\"direct\":true}}",
             n, n);
    if (!rig_await(rig, server, create, body, "num_pending"))
        return fail("s%u makes no consumer", server + 1);
    rig_run(rig, 3 * RIG_SECOND);
    const char *wrong = compare(sim_client_sync(c), server, present, last, ends_early);
    if (wrong != NULL && getenv("LOG") != NULL)
        puts(rig_request(rig, server, false, "$JS.API.STREAM.INFO.S", "{\"deleted_details\":true}",
                         RIG_SECOND));
    sim_client_close(c);
    return wrong;
}

/* A leader steps down if the read finds damage. That deletes the direct consumer, so the read is repeated. */
const char *repair_check_messages(struct cluster_rig *rig, unsigned server, const bool *present,
                                  uint64_t last)
{
    unsigned order[RIG_SERVERS_MAX];
    bool ends_early = false;
    const char *wrong = read_from(rig, server, present, last, &ends_early);
    if (ends_early && rig_replicas(rig, server, order) > 0 && order[0] != server)
        wrong = read_from(rig, server, present, last, &ends_early);
    return wrong;
}

/* ---- the game ---- */

struct simulation {
    struct cluster_rig rig;
    FILE *log;
    struct sched *chance;
    unsigned subjects, history; /* history 0: no limit */
    bool present[LAST_MAX + 1];
    uint64_t last;
};

static unsigned draw(struct simulation *g, unsigned below)
{
    return (unsigned)sched_below(g->chance, below);
}

static bool publish(struct simulation *g, unsigned server, unsigned count)
{
    if (!rig_publish(&g->rig, server, g->last + 1, g->last + count, g->subjects, 400))
        return false;
    for (; count > 0; count--) {
        unsigned kept = 0;
        g->present[++g->last] = true;
        for (int64_t n = (int64_t)g->last; g->history > 0 && n > 0; n -= g->subjects) {
            kept += g->present[n];
            g->present[n] = g->present[n] && kept <= g->history;
        }
    }
    return true;
}

static bool delete_some(struct simulation *g)
{
    char body[64];
    for (unsigned i = draw(g, 2) * 8; i > 0; i--) {
        uint64_t n = g->last - draw(g, (unsigned)g->last);
        snprintf(body, sizeof body, "{\"seq\":%" PRIu64 ",\"no_erase\":true}", n);
        if (g->present[n] && !rig_await(&g->rig, 0, "$JS.API.STREAM.MSG.DELETE.S", body, "\"success\":true"))
            return false;
        g->present[n] = false;
    }
    return true;
}

static void end_server(struct simulation *g, unsigned server)
{
    if (draw(g, 2) == 0)
        rig_stop(&g->rig, server);
    else
        rig_kill(&g->rig, server);
}

/* Two damaged servers may lose the same messages. Three lose different files, so that none of them is whole.
 */
static bool damage_some(struct simulation *g)
{
    unsigned count = 1 + draw(g, SERVERS), first = draw(g, SERVERS), block = draw(g, BLOCKS_MAX);
    for (unsigned i = 0; i < count; i++)
        end_server(g, (first + i) % SERVERS);
    for (unsigned i = 0; i < count; i++) {
        enum block_damage how =
            (enum block_damage)draw(g, count < SERVERS ? DAMAGE_ALL_FILES + 1 : DAMAGE_FILE + 1);
        unsigned n = count < SERVERS ? block + draw(g, 2) : 2 * i;
        repair_damage(&g->rig, (first + i) % SERVERS, how, n, draw(g, 100));
    }
    if (count == 1 && draw(g, 2) == 0) { /* The Go server or an earlier release has crashed on the store. */
        struct disk *disk = sim_disk_base(sim_server_disk(g->rig.servers[first]));
        (void)disk_unlink(disk, RIG_STREAM_DIR "/msgs/" INVENTORY_WITNESS);
        (void)disk_unlink(disk, RIG_STREAM_DIR "/msgs/index.db");
    }
    if (count == 1 && !publish(g, (first + 1) % SERVERS, 20))
        return false;
    for (unsigned i = 0; i < count; i++)
        rig_start(&g->rig, (first + i) % SERVERS);
    for (unsigned i = draw(g, 4); i > 0; i--) {
        conditions_change(g->rig.servers, SERVERS, 3600, g->log);
        rig_run(&g->rig, draw(g, 5000) * RIG_MS);
    }
    conditions_clear(g->rig.servers, SERVERS);
    return true;
}

static const char *check_all(struct simulation *g)
{
    uint64_t count = 0;
    unsigned first = draw(g, SERVERS);
    for (uint64_t n = 1; n <= g->last; n++)
        count += g->present[n];
    for (unsigned i = 0; i < SERVERS; i++) {
        unsigned server = (first + i) % SERVERS;
        const char *wrong = repair_check_messages(&g->rig, server, g->present, g->last);
        if (wrong != NULL)
            return wrong;
        if (!rig_await_copy(&g->rig, server, count))
            return fail("s%u does not count %" PRIu64 " messages, or is not healthy", server + 1, count);
    }
    return NULL;
}

static const char *play(struct simulation *g)
{
    char config[200];
    const char *wrong = NULL;
    g->subjects = 100 + draw(g, 50);
    g->history = draw(g, 2) * 2;
    snprintf(config, sizeof config, "\"num_replicas\":3,\"max_msgs_per_subject\":%u,\"compression\":\"%s\"",
             g->history, draw(g, 4) == 0 ? "s2" : "none");
    if (!rig_create(&g->rig, 0, config))
        return fail("no stream");
    for (int round = 0; round < ROUNDS && wrong == NULL; round++) {
        if (!publish(g, 0, PER_ROUND) || !delete_some(g))
            return fail("the stream takes no writes");
        rig_run(&g->rig,
                draw(g, 2) == 0 ? 2 * RIG_SECOND : 200 * RIG_SECOND); /* with or without a snapshot */
        wrong = damage_some(g) ? check_all(g) : fail("the stream takes no writes beside a dead server");
    }
    for (unsigned i = 0; i < SERVERS && wrong == NULL; i++)
        rig_kill(&g->rig, i);
    for (unsigned i = 0; i < SERVERS && wrong == NULL; i++)
        rig_start(&g->rig, i);
    return wrong != NULL ? wrong : check_all(g);
}

const char *repair_sim_run(uint64_t seed, FILE *log)
{
    static struct simulation g;
    g = (struct simulation){.log = log, .chance = sched_new(seed)};
    rig_open(&g.rig, seed, SERVERS, seed % 4 == 0 ? "key: secret" : "");
    if (log != NULL)
        sim_server_log(g.rig.servers[0], log);
    const char *wrong = play(&g);
    rig_close(&g.rig);
    sched_free(g.chance);
    return wrong;
}
