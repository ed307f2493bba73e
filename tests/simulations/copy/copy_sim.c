#include "simulations/copy/copy_sim.h"

#include "sim/live_copy.h"
#include "sim/volume_snapshot.h"
#include "simulations/copy/copy_sim_private.h"

enum { SERVERS_MAX = 3, HEALTH_SECONDS = 90, ERR_STREAM_OFFLINE = 10194 };
#define ANY_VOLUME "confirm_change: \"empty-volume=any\""

enum ending { TWO_PASSES, ONE_PASS, ONE_MEMBER };

struct run {
    struct copy_world world;
    enum ending ending;
    struct copy_content before[COPY_STREAMS], after[COPY_STREAMS]; /* the copy */
    struct copy_content files[SERVERS_MAX][COPY_STREAMS];
    struct copy_content served[COPY_STREAMS]; /* by the servers on the copies */
};

static void read_all(struct copy_world *w, struct copy_content out[COPY_STREAMS])
{
    rig_run(&w->rig, 2 * RIG_SECOND);
    for (enum copy_stream s = 0; s < COPY_STREAMS && w->failure == NULL; s++)
        copy_read_served(w, s, &out[s]);
}

/* One pass can miss a block that its list names. The health check then says so, and names a command that
 * gives up its messages. Follows that advice. */
static void accept_loss(struct copy_world *w, const char *health)
{
    char stream[32], range[64];
    const char *advice = strstr(health, "run: midge stream edit ");
    if (advice == NULL || sscanf(advice, "run: midge stream edit %31s --metadata midge.accept_loss=%63[0-9-]",
                                 stream, range) != 2)
        return;
    struct json *info = copy_api(w, text_of("STREAM.INFO.%s", stream), "");
    struct json *config = json_get(info, "config");
    if (config != NULL) {
        json_assign(config, "metadata", text_of("{\"midge.accept_loss\":\"%s\"}", range));
        json_free(copy_api(w, text_of("STREAM.UPDATE.%s", stream), json_show(config)));
    }
    json_free(info);
}

/* A stream with one replica stays offline if the other members know that its server has stored more than the
 * copy has. Follows the advice in its info. */
static void accept_older_copies(struct copy_world *w)
{
    bool asks = false;
    for (enum copy_stream s = 0; s < COPY_STREAMS; s++) {
        struct json *info = copy_api(w, text_of("STREAM.INFO.%s", copy_stream_names[s]), "");
        asks |= sim_error_of(info) != 0 && strstr(json_show(info), "its newest copy is on another") != NULL;
        json_free(info);
    }
    if (!asks)
        return;
    site_disconnect(&w->site);
    w->rig.jetstream = w->is_encrypted ? ANY_VOLUME ", key: \"" COPY_KEY "\"" : ANY_VOLUME;
    for (unsigned i = 0; i < w->rig.count; i++)
        rig_stop(&w->rig, i);
    for (unsigned i = 0; i < w->rig.count; i++)
        rig_start(&w->rig, i);
}

/* The copy of a stream that was deleted or restored meanwhile can stay offline until an operator deletes it.
 */
static void delete_offline_renewal(struct copy_world *w)
{
    struct json *info = copy_api(w, "STREAM.INFO.RENEWED", "");
    if (sim_error_of(info) == ERR_STREAM_OFFLINE)
        json_free(copy_api(w, "STREAM.DELETE.RENEWED", ""));
    json_free(info);
}

/* A stream that is deleted while its directory is copied can leave one without meta.inf. The health check
 * names it until an operator removes it, as in the Go server. */
static bool is_healthy(struct copy_world *w, unsigned server)
{
    const char *health = rig_monitor(&w->rig, server, "HEALTHZ");
    return strstr(health, "\"status\":\"ok\"") != NULL ||
           (w->has_mixed_stream && strstr(health, "RENEWED' could not be recovered") != NULL);
}

static void await_health(struct copy_world *w, const char *when, bool may_lack_blocks)
{
    unsigned healthy = 0;
    site_disconnect(&w->site);
    for (unsigned s = 0; s < HEALTH_SECONDS && healthy < w->rig.count; s++) {
        rig_run(&w->rig, RIG_SECOND);
        for (healthy = 0; healthy < w->rig.count && is_healthy(w, healthy);)
            healthy++;
        /* Only one member's copy may show a restore as unfinished, and then only its health check says so. */
        if (may_lack_blocks && w->has_mixed_stream &&
            strstr(w->rig.reply, "RENEWED' is not current: stream not found: its restore was not") != NULL)
            json_free(copy_api(w, "STREAM.DELETE.RENEWED", ""));
        else if (may_lack_blocks)
            accept_loss(w, w->rig.reply);
    }
    if (healthy < w->rig.count)
        copy_fail(w, "s%u is not healthy %s: %.600s", healthy + 1, when,
                  strstr(w->rig.reply, "\"data\"") != NULL ? strstr(w->rig.reply, "\"data\"") : w->rig.reply);
}

/* ---- before and between the passes ---- */

static void restart_one(struct copy_world *w)
{
    unsigned server = copy_below(w, w->rig.count);
    (void)event_apply_any(
        &w->site, EVENT_BIT(EVENT_STOP) | EVENT_BIT(EVENT_KILL) | EVENT_BIT(EVENT_POWER_CUT), server, NULL);
    events_end(&w->site);
    await_health(w, "after a restart in place", false);
    if (volume_has(w->rig.servers[server], "/data/jetstream", "\"reason\":\"journal\"") ||
        volume_has(w->rig.servers[server], "/data/jetstream", "\"reason\":\"leftover\""))
        copy_fail(w, "a restart in place has taken the store of s%u for a copy", server + 1);
}

static void scale_one(struct copy_world *w)
{
    enum copy_stream s = copy_below(w, 2) == 0 ? LOG : BUCKET;
    (void)event_apply_any(&w->site, EVENT_BIT(EVENT_SCALE), 0, copy_stream_names[s]);
    rig_run(&w->rig, 10 * RIG_SECOND);
    await_health(w, "after a scaling", false);
}

static void work(struct copy_world *w, unsigned operations)
{
    for (unsigned i = 0; i < operations && w->failure == NULL; i++) {
        unsigned dice = copy_below(w, 20);
        if (dice == 0)
            restart_one(w);
        else if (dice == 1 && w->rig.count > 1 && !w->replicates_all)
            scale_one(w);
        else
            copy_operate(w);
    }
}

/* ---- the first pass ---- */

/* A meta.inf whose meta.sum is from before or after an update does not open, as in the Go server. That is a
 * known defect, so no time passes between the files meta.* of one directory. */
static bool belong_together(const char *a, const char *b)
{
    const char *name = strrchr(a, '/');
    return name != NULL && strncmp(name, "/meta.", strlen("/meta.")) == 0 &&
           strncmp(a, b, (size_t)(name - a) + strlen("/meta.")) == 0;
}

static void copy_set(struct live_copy *c)
{
    char first[DISK_PATH_MAX];
    snprintf(first, sizeof first, "%s", live_copy_next(c));
    live_copy_step(c);
    for (size_t i = c->count; i-- > 0;) {
        if (!belong_together(first, c->pending[i]))
            continue;
        char *partner = c->pending[i];
        memmove(&c->pending[i], &c->pending[i + 1], (c->count - 1 - i) * sizeof *c->pending);
        c->pending[c->count - 1] = partner;
        live_copy_step(c);
        i = c->count;
    }
}

static void copy_while_working(struct copy_world *w)
{
    struct live_copy copies[SERVERS_MAX];
    const enum copy_order order = copy_below(w, COPY_ORDERS);
    const unsigned count = w->rig.count, pace = (2 + copy_below(w, 12)) * count * count;
    for (unsigned i = 0; i < count; i++)
        live_copy_begin(&copies[i], w->rig.servers[i], order);
    for (unsigned left = count; left > 0;) {
        unsigned i = copy_below(w, count);
        if (live_copy_next(&copies[i]) == NULL)
            continue;
        /* The later a journal is read, the more of it the copied files lack. */
        if (strstr(live_copy_next(&copies[i]), "midge.journal.") != NULL && copy_below(w, 2 * count) == 0) {
            for (unsigned n = copy_below(w, 20); n > 0 && w->failure == NULL; n--)
                copy_operate(w);
        }
        if (w->site.log != NULL)
            fprintf(w->site.log, "s%u copies %s\n", i + 1, live_copy_next(&copies[i]));
        copy_set(&copies[i]);
        left -= live_copy_next(&copies[i]) == NULL;
        if (w->failure == NULL && copy_below(w, pace) == 0)
            copy_operate(w);
    }
}

/* ---- the rules ---- */

static void check_equal(struct copy_world *w, const char *stream, const struct copy_content *had,
                        const struct copy_content *has)
{
    if (had->exists != has->exists || had->last != has->last || had->count != has->count ||
        had->max_msgs != has->max_msgs)
        copy_fail(w, "%s had %zu messages up to %llu and the limit %lld, and has %zu up to %llu and %lld",
                  stream, had->count, (unsigned long long)had->last, (long long)had->max_msgs, has->count,
                  (unsigned long long)has->last, (long long)has->max_msgs);
    for (size_t i = 0; i < had->count; i++) {
        if (!copy_has(has, &had->messages[i]))
            copy_fail(w, "%s has lost message %llu", stream, (unsigned long long)had->messages[i].seq);
    }
    for (unsigned i = 0; i < COPY_CONSUMERS; i++) {
        const struct copy_consumer *a = &had->consumers[i], *b = &has->consumers[i];
        if (a->exists != b->exists || a->delivered != b->delivered || a->pending != b->pending)
            copy_fail(w, "consumer %u of %s was at %llu with %llu left, and is at %llu with %llu", i, stream,
                      (unsigned long long)a->delivered, (unsigned long long)a->pending,
                      (unsigned long long)b->delivered, (unsigned long long)b->pending);
    }
}

/* Returns true if a request has removed the message, or if one that is served has taken its place. */
static bool is_explained(const struct run *r, enum copy_stream s, const struct copy_message *m)
{
    const struct copy_content *served = &r->served[s];
    size_t later = 0;
    for (size_t i = 0; i < served->count; i++)
        later += served->messages[i].seq > m->seq && (s == RING || served->messages[i].key == m->key);
    if (s == BUCKET)
        return later > 0;
    /* Replicas follow their log past the messages that no copy has, and make the original's removals. */
    if (s == RING && r->world.replicas[s] > 1 && !copy_has(&r->after[s], m) &&
        m->seq + (uint64_t)r->before[s].max_msgs <= served->last)
        return true;
    return s == RING ? later >= (size_t)r->before[s].max_msgs : !copy_has(&r->after[s], m);
}

/* A cluster continues from one member's copy, so a message counts as intact if each member has it. */
static bool is_intact(const struct run *r, enum copy_stream s, const struct copy_message *m)
{
    bool is_in_all = true;
    for (unsigned i = 0; i < r->world.rig.count; i++)
        is_in_all &= !r->files[i][s].exists || copy_has(&r->files[i][s], m);
    return is_in_all;
}

static void check_intact(struct run *r, enum copy_stream s)
{
    struct copy_world *w = &r->world;
    for (size_t i = 0; i < r->before[s].count; i++) {
        const struct copy_message *m = &r->before[s].messages[i];
        /* A rewritten block gets a new key, so the copy can have the key of another version. */
        if (copy_has(&r->after[s], m) && !copy_has(&r->served[s], m) && !w->is_encrypted)
            copy_fail(w, "%s has lost message %llu, which it had throughout the copy", copy_stream_names[s],
                      (unsigned long long)m->seq);
    }
    for (unsigned server = 0; server < w->rig.count; server++) {
        for (size_t i = 0; i < r->files[server][s].count; i++) {
            const struct copy_message *m = &r->files[server][s].messages[i];
            if (is_intact(r, s, m) && !copy_has(&r->served[s], m) && !is_explained(r, s, m))
                copy_fail(w, "%s has lost message %llu, which was intact in the copied files",
                          copy_stream_names[s], (unsigned long long)m->seq);
        }
    }
}

/* A consumer that was there throughout keeps its earlier acks, and skips nothing. It goes back only with a
 * stream that has lost its end, which check_intact judges. */
static void check_consumers(struct run *r, enum copy_stream s)
{
    for (unsigned i = 0; i < COPY_CONSUMERS; i++) {
        const struct copy_consumer *before = &r->before[s].consumers[i], *after = &r->after[s].consumers[i],
                                   *served = &r->served[s].consumers[i];
        if (!before->exists || strcmp(before->created, after->created) != 0)
            continue;
        const uint64_t last = r->served[s].last, least = before->delivered < last ? before->delivered : last;
        if (!served->exists || served->delivered < least || served->delivered > last)
            copy_fail(&r->world, "consumer %u of %s was at %llu before the copy, and is at %llu of %llu", i,
                      copy_stream_names[s], (unsigned long long)before->delivered,
                      (unsigned long long)served->delivered, (unsigned long long)r->served[s].last);
    }
}

static void check(struct run *r, enum copy_stream s)
{
    struct copy_world *w = &r->world;
    bool is_full = false;
    if (r->ending != ONE_PASS) {
        check_equal(w, copy_stream_names[s], &r->after[s], &r->served[s]);
    } else if (s != RENEWED || !w->has_mixed_stream) {
        check_intact(r, s);
        check_consumers(r, s);
    }
    if (w->failure == NULL && r->served[s].exists && copy_publish_one(w, s, &is_full) <= r->served[s].last &&
        !is_full)
        copy_fail(w, "%s takes no new message", copy_stream_names[s]);
}

/* ---- a run ---- */

static void start_on_copies(struct run *r)
{
    struct copy_world *w = &r->world;
    const unsigned count = r->ending == ONE_MEMBER ? 1 : w->rig.count;
    site_disconnect(&w->site);
    for (unsigned i = 0; i < count; i++)
        (r->ending == TWO_PASSES ? rig_stop : rig_kill)(&w->rig, i);
    for (unsigned i = 0; i < count; i++) {
        if (r->ending == TWO_PASSES)
            live_copy_all(w->rig.servers[i]);
        else if (r->ending == ONE_PASS)
            copy_read_files(w, i, r->files[i]);
        live_copy_install(w->rig.servers[i]);
    }
    for (unsigned i = 0; i < count; i++) {
        if (!rig_try_start(&w->rig, i))
            copy_fail(w, "s%u does not start on its copy", i + 1);
    }
}

static void play(struct run *r)
{
    struct copy_world *w = &r->world;
    copy_create_streams(w);
    work(w, 5 + copy_below(w, 25));
    if (r->ending == ONE_PASS)
        read_all(w, r->before);
    const unsigned renewals = w->renewals;
    copy_while_working(w);
    w->has_mixed_stream = r->ending == ONE_PASS && w->renewals != renewals;
    if (r->ending == TWO_PASSES)
        work(w, copy_below(w, 15));
    read_all(w, r->after);
    if (w->failure == NULL)
        start_on_copies(r);
    w->runs_on_one_pass = r->ending == ONE_PASS;
    if (w->failure == NULL && w->runs_on_one_pass) {
        rig_run(&w->rig, 30 * RIG_SECOND);
        if (w->has_mixed_stream)
            delete_offline_renewal(w);
        accept_older_copies(w);
    }
    if (w->failure == NULL)
        await_health(w, "on its copy", r->ending == ONE_PASS);
    read_all(w, r->served);
    for (enum copy_stream s = 0; s < COPY_STREAMS && w->failure == NULL; s++)
        check(r, s);
}

const char *copy_sim(uint64_t seed, FILE *log)
{
    static struct run r;
    memset(&r, 0, sizeof r);
    struct copy_world *w = &r.world;
    r.ending = seed % 3 == 0 ? TWO_PASSES : ONE_PASS;
    if (seed % 7 == 0 && seed % 4 == 0)
        r.ending = ONE_MEMBER;
    w->replicates_all = r.ending == ONE_MEMBER;
    w->is_encrypted = seed / 3 % 2 == 0;
    w->is_compressed = seed % 5 == 0;
    rig_open(&w->rig, seed, seed % 7 < 2 ? SERVERS_MAX : 1, w->is_encrypted ? "key: \"" COPY_KEY "\"" : "");
    rig_site(&w->rig, &w->site, log);
    sim_server_log(w->rig.servers[0], log);
    play(&r);
    site_disconnect(&w->site);
    rig_close(&w->rig);
    return w->failure;
}
