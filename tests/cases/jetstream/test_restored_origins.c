/* Restores that clients may notice, which the generated programs leave out: of older backups in any order,
 * and without consumers. Each seed draws the steps, and one server or three replicas. */
#include "sim/cluster_rig.h"
#include "sim/events.h"
#include "sim/rng.h"
#include "sim/volume_snapshot.h"
#include "unit.h"

#define API      "$JS.API."
#define INTEREST "\"retention\":\"interest\""
#define SOURCE   "\"sources\":[{\"name\":\"S\"}]"

enum { SEEDS = 12, STEPS = 14, BACKUPS = 2 };

/* Message n has the subject s.n, and is bit n in a set of messages. */
struct saved {
    struct json *reply;
    struct byte_buf archive;
    uint64_t messages;
};

static struct world {
    struct cluster_rig rig;
    struct event_site site;
    struct saved backups[BACKUPS];
    unsigned published;
    uint64_t origin, copied;
    uint64_t late; /* were in a backup before their first copy, and may be repeated (MIRROR-18) */
} w;

static unsigned draw(unsigned below)
{
    return event_draw(&w.site, EVENT_ENDS, "S").dice % below;
}

static void request(const char *subject, const char *body, const char *wanted)
{
    CU_ASSERT_FATAL(rig_await(&w.rig, 0, subject, body, wanted));
}

static void configure(const char *verb, const char *name, const char *more)
{
    request(text_of(API "STREAM.%s.%s", verb, name),
            text_of("{\"name\":\"%s\",\"num_replicas\":%u,%s}", name, w.rig.count, more), "\"state\"");
}

static void begin(unsigned seed)
{
    w = (struct world){0};
    rig_open(&w.rig, seed, seed % 3 == 0 ? 3 : 1, "");
    rig_site(&w.rig, &w.site, NULL);
}

static void forget(struct saved *b)
{
    json_free(b->reply);
    buf_free(&b->archive);
}

static void end(void)
{
    for (unsigned i = 0; i < BACKUPS; i++)
        forget(&w.backups[i]);
    site_disconnect(&w.site);
    rig_close(&w.rig);
}

static void publish_one(void)
{
    w.origin |= UINT64_C(1) << w.published;
    request(text_of("s.%u", w.published++), "", "\"seq\"");
}

static void publish(void)
{
    for (unsigned n = 1 + draw(3); n > 0; n--)
        publish_one();
}

static void back_up(struct saved *b, bool consumers)
{
    struct sim_conn *c = site_conn(&w.site, false);
    unsigned inbox = sim_conn_subscribe(c, "_BACKUP");
    const char *body =
        text_of("{\"deliver_subject\":\"_BACKUP\",\"no_consumers\":%s}", consumers ? "false" : "true");
    forget(b);
    *b = (struct saved){.reply = sim_conn_api(c, "STREAM.SNAPSHOT.S", body), .messages = w.origin};
    CU_ASSERT_FATAL(site_download(&w.site, inbox, &b->archive));
    sim_conn_unsubscribe(c, inbox);
}

static void restore(const struct saved *b)
{
    request(API "STREAM.DELETE.S", "", "success");
    CU_ASSERT_FATAL(site_upload(&w.site, (struct event){.stream = "S"}, b->reply, buf_view(&b->archive)));
    w.origin = b->messages;
}

static void restart(void)
{
    site_disconnect(&w.site);
    for (unsigned i = 0; i < w.rig.count; i++)
        (draw(2) == 0 ? rig_kill : rig_stop)(&w.rig, i);
    for (unsigned i = 0; i < w.rig.count; i++)
        rig_start(&w.rig, i);
}

/* Checks that the stream comes to have exactly these messages. */
static void expect(const char *stream, uint64_t messages)
{
    rig_run(&w.rig, 15 * RIG_SECOND);
    request(text_of(API "STREAM.INFO.%s", stream), "{\"subjects_filter\":\">\"}", "\"state\"");
    for (unsigned n = 0; n < w.published; n++) {
        const char *at = strstr(w.rig.reply, text_of("\"s.%u\":", n));
        unsigned long copies = at == NULL ? 0 : strtoul(strchr(at, ':') + 1, NULL, 10);
        CU_ASSERT_FATAL((copies > 0) == (messages >> n & 1));
        CU_ASSERT_FATAL(copies <= 1 || (w.late >> n & 1));
    }
}

static void recreate(void)
{
    request(API "STREAM.DELETE.S", "", "success");
    configure("CREATE", "S", "\"subjects\":[\"s.>\"]");
    w.origin = 0;
}

/* Only the backup keeps the origin's last messages, because the sourcing stream refuses them. */
static void lose_origin_with_backlog(struct saved *b)
{
    configure("UPDATE", "G", SOURCE ",\"max_msg_size\":1");
    publish();
    back_up(b, true);
    w.late |= w.origin & ~w.copied;
    recreate();
    configure("UPDATE", "G", SOURCE);
}

static void change_origin(void)
{
    struct saved *b = &w.backups[draw(BACKUPS)];
    unsigned kind = draw(10);
    if (kind < 3)
        publish();
    else if (kind == 3)
        recreate();
    else if (kind == 4)
        restart();
    else if (kind == 5)
        lose_origin_with_backlog(b);
    else if (kind == 6 || b->reply == NULL)
        back_up(b, true);
    else
        restore(b);
}

static void a_source_copies_each_message_once(void)
{
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        begin(seed);
        configure("CREATE", "S", "\"subjects\":[\"s.>\"]");
        configure("CREATE", "G", SOURCE);
        for (unsigned step = 0; step < STEPS; step++) {
            (step == 0 ? publish : change_origin)();
            w.copied |= w.origin;
            expect("G", w.copied);
        }
        end();
    }
}

/* After the first restore, the source no longer knows the timestamp at its position. */
static void an_older_stream_brings_its_backlog_back(void)
{
    begin(1);
    configure("CREATE", "S", "\"subjects\":[\"s.>\"]");
    configure("CREATE", "G", SOURCE);
    publish();
    expect("G", w.copied = w.origin);
    lose_origin_with_backlog(&w.backups[0]);
    for (unsigned old = w.published; w.published < 2 * old;)
        publish_one();
    back_up(&w.backups[1], true);
    publish_one();
    expect("G", w.copied |= w.origin);
    for (unsigned i = BACKUPS; i-- > 0;) {
        restore(&w.backups[i]);
        expect("G", w.copied |= w.origin);
    }
    end();
}

static void a_backup_from_many_origins_ago_is_not_copied_again(void)
{
    begin(1);
    configure("CREATE", "S", "\"subjects\":[\"s.>\"]");
    configure("CREATE", "G", SOURCE);
    for (unsigned n = 0; n < 20; n++) {
        publish_one();
        expect("G", w.copied |= w.origin);
        if (n == 0)
            back_up(w.backups, true);
        recreate();
    }
    restore(w.backups);
    expect("G", w.copied);
    end();
}

/* Copies the origin's directories to images or back, while all servers are stopped. */
static void copy_origin(bool back)
{
    char dirs[2][128] = {RIG_STREAM_DIR}, group[32] = "";
    request(API "STREAM.INFO.S", "", "\"state\"");
    if (w.rig.count > 1)
        CU_ASSERT_FATAL(sscanf(strstr(w.rig.reply, "S-R3F-"), "%31[^\"]", group) == 1);
    snprintf(dirs[1], sizeof dirs[1], "/data/jetstream/SYS/_js_/%s", group);
    site_disconnect(&w.site);
    for (unsigned i = 0; i < w.rig.count; i++)
        rig_stop(&w.rig, i);
    for (unsigned i = 0; i < w.rig.count; i++) {
        for (unsigned n = 0; n < (w.rig.count > 1 ? 2u : 1u); n++) {
            const char *image = n == 0 ? "/image" : "/log";
            volume_copy(w.rig.servers[i], back ? image : dirs[n], back ? dirs[n] : image);
        }
        rig_start(&w.rig, i);
    }
    request(API "STREAM.INFO.S", "", "\"state\"");
    rig_run(&w.rig, 15 * RIG_SECOND);
}

/* The source is held back until the origin has been restarted on the image, with `restarts` further runs. */
static void check_image_from_before_the_first_source(unsigned seed, unsigned restarts)
{
    begin(seed);
    configure("CREATE", "S", "\"subjects\":[\"s.>\"]");
    publish_one();
    if (restarts == 1) /* The image is then not from the stream's first run. */
        restart();
    publish_one();
    copy_origin(false);
    publish_one();
    configure("CREATE", "G", SOURCE);
    publish_one();
    expect("G", w.copied = w.origin);
    configure("UPDATE", "G", SOURCE ",\"max_msg_size\":1");
    copy_origin(true);
    w.origin = 3;
    for (unsigned n = 0; n < restarts; n++) {
        publish();
        restart();
    }
    publish_one();
    configure("UPDATE", "G", SOURCE);
    expect("G", w.copied |= w.origin);
    end();
}

static void an_image_from_before_the_first_source_is_not_copied_again(void)
{
    for (unsigned n = 0; n < 6; n++)
        check_image_from_before_the_first_source(n % 2 == 0 ? 1 : 3, n / 2);
}

/* The first backup has a message of the lost history that was never copied, under a sequence that is reused.
 */
static void check_backup_from_after_a_rollback(unsigned seed)
{
    begin(seed);
    configure("CREATE", "S", "\"subjects\":[\"s.>\"]");
    configure("CREATE", "G", SOURCE);
    publish_one();
    expect("G", w.copied = w.origin);
    copy_origin(false);
    publish_one();
    expect("G", w.copied = w.origin);
    configure("UPDATE", "G", SOURCE ",\"max_msg_size\":1");
    publish_one();
    back_up(&w.backups[0], true);
    copy_origin(true);
    w.origin = 1;
    configure("UPDATE", "G", SOURCE);
    for (unsigned n = 0; n < 3; n++)
        publish_one();
    expect("G", w.copied |= w.origin);
    back_up(&w.backups[1], true);
    for (unsigned i = BACKUPS; i-- > 0;) {
        recreate();
        publish_one();
        expect("G", w.copied |= w.origin);
        restore(&w.backups[i]);
        expect("G", w.copied |= w.origin);
    }
    end();
}

static void a_backup_from_after_a_rollback_is_not_copied_again(void)
{
    check_backup_from_after_a_rollback(1);
    check_backup_from_after_a_rollback(3);
}

/* The source has copied nothing of the lost history, so it does not notice the rollback. */
static void a_backup_of_a_lost_history_brings_its_backlog_back(void)
{
    for (unsigned n = 0; n < 4; n++) {
        begin(n % 2 == 0 ? 1 : 3);
        configure("CREATE", "S", "\"subjects\":[\"s.>\"]");
        configure("CREATE", "G", SOURCE);
        publish_one();
        expect("G", w.copied = w.origin);
        copy_origin(false);
        configure("UPDATE", "G", SOURCE ",\"max_msg_size\":1");
        publish_one();
        back_up(w.backups, true);
        copy_origin(true);
        w.origin = 1;
        configure("UPDATE", "G", SOURCE);
        publish_one();
        publish_one();
        expect("G", w.copied |= w.origin);
        if (n >= 2) {
            recreate();
            publish_one();
            expect("G", w.copied |= w.origin);
        }
        restore(w.backups);
        expect("G", w.copied |= w.origin);
        end();
    }
}

/* Starts the server on the origin's image with the same random numbers each time. The origin is then in the
 * same run, as after a rollback with its memory. */
static void resume_machine(void)
{
    struct sim_server *s = w.rig.servers[0];
    site_disconnect(&w.site);
    rig_stop(&w.rig, 0);
    volume_copy(s, "/image", RIG_STREAM_DIR);
    *sched_rng(sim_server_sched(s), RNG_SERVER) = rng_make(1, RNG_SERVER);
    rig_start(&w.rig, 0);
    rig_run(&w.rig, 15 * RIG_SECOND);
    w.origin = 1;
}

/* The first two histories end with a backup whose last message was never copied. */
static void a_backup_from_after_a_rollback_with_memory_is_not_copied_again(void)
{
    struct saved backups[3] = {0};
    begin(1);
    configure("CREATE", "S", "\"subjects\":[\"s.>\"]");
    configure("CREATE", "G", SOURCE);
    publish_one();
    expect("G", w.copied = w.origin);
    copy_origin(false);
    for (unsigned i = 0; i < 3; i++) {
        resume_machine();
        configure("UPDATE", "G", SOURCE);
        rig_run(&w.rig, 15 * RIG_SECOND);
        for (unsigned n = 0; n <= 2 * i; n++)
            publish_one();
        expect("G", w.copied |= w.origin);
        if (i < 2) {
            configure("UPDATE", "G", SOURCE ",\"max_msg_size\":1");
            publish_one();
        }
        back_up(&backups[i], true);
    }
    for (unsigned i = 3; i-- > 0;) {
        recreate();
        publish_one();
        expect("G", w.copied |= w.origin);
        restore(&backups[i]);
        expect("G", w.copied |= w.origin);
        forget(&backups[i]);
    }
    end();
}

static void create_consumer(unsigned n)
{
    request(
        text_of(API "CONSUMER.CREATE.S.C%u", n),
        text_of("{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C%u\",\"filter_subject\":\"s.%u\"}}",
                n, n),
        "num_pending");
}

static void an_interest_stream_waits_for_its_consumers(void)
{
    enum { CONSUMERS = 3 };
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        begin(seed);
        configure("CREATE", "S", "\"subjects\":[\"s.>\"]," INTEREST);
        for (unsigned n = 0; n < CONSUMERS; n++)
            create_consumer(n);
        publish();
        for (unsigned n = 0; n < CONSUMERS; n++) {
            if (n == 0 || draw(2) == 0) {
                back_up(w.backups, n > 0 || draw(4) == 0);
                restore(w.backups);
                expect("S", w.origin);
            }
            restart();
            expect("S", w.origin);
            create_consumer(n);
        }
        for (unsigned n = 0; n < CONSUMERS; n++) {
            request(text_of(API "CONSUMER.DELETE.S.C%u", n), "", "success");
            w.origin &= ~(UINT64_C(1) << n);
            expect("S", w.origin);
        }
        end();
    }
}

static void create_unfiltered(const char *name, const char *policy)
{
    request(text_of(API "CONSUMER.CREATE.S.%s", name),
            text_of("{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"%s\",\"deliver_policy\":\"%s\"}}",
                    name, policy),
            "num_pending");
}

static void a_consumer_that_skips_the_backlog_leaves_it(void)
{
    for (unsigned seed = 1; seed <= 6; seed++) {
        begin(seed);
        configure("CREATE", "S", "\"subjects\":[\"s.>\"]," INTEREST);
        create_unfiltered("OLD", "all");
        publish();
        back_up(w.backups, false);
        restore(w.backups);
        create_unfiltered("LATE", "new");
        expect("S", w.origin);
        request("s.late", "late", "\"seq\"");
        request(API "CONSUMER.MSG.NEXT.S.LATE", "1", "late");
        restart();
        expect("S", w.origin);
        if (seed % 2 == 0) {
            back_up(w.backups, true);
            restore(w.backups);
            expect("S", w.origin);
        }
        create_unfiltered("OLD", "all");
        CU_ASSERT(strstr(w.rig.reply, text_of("\"num_pending\":%u", w.published)) != NULL);
        end();
    }
}

static void a_restored_consumer_is_back_whatever_its_start(void)
{
    for (unsigned seed = 2; seed <= 3; seed++) {
        begin(seed);
        configure("CREATE", "S", "\"subjects\":[\"s.>\"]," INTEREST);
        create_unfiltered("LATE", "new");
        publish();
        back_up(w.backups, true);
        restore(w.backups);
        expect("S", w.origin);
        request(API "CONSUMER.DELETE.S.LATE", "", "success");
        expect("S", 0);
        end();
    }
}

static void a_restore_without_consumers_warns(void)
{
    static char log[1 << 14];
    FILE *f = fmemopen(log, sizeof log, "w");
    begin(1);
    configure("CREATE", "S", INTEREST);
    create_consumer(0);
    sim_server_log(w.rig.servers[0], f);
    for (unsigned without = 0; without < 2; without++) {
        back_up(w.backups, !without);
        restore(w.backups);
        fflush(f);
        CU_ASSERT((strstr(log, "has no consumers") != NULL) == without);
    }
    end();
    fclose(f);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_restore_without_consumers_warns),
    UNIT_TEST(a_consumer_that_skips_the_backlog_leaves_it),
    UNIT_TEST(a_restored_consumer_is_back_whatever_its_start),
    UNIT_TEST(a_source_copies_each_message_once),
    UNIT_TEST(an_older_stream_brings_its_backlog_back),
    UNIT_TEST(a_backup_from_many_origins_ago_is_not_copied_again),
    UNIT_TEST(an_image_from_before_the_first_source_is_not_copied_again),
    UNIT_TEST(a_backup_from_after_a_rollback_is_not_copied_again),
    UNIT_TEST(a_backup_of_a_lost_history_brings_its_backlog_back),
    UNIT_TEST(a_backup_from_after_a_rollback_with_memory_is_not_copied_again),
    UNIT_TEST(an_interest_stream_waits_for_its_consumers),
};
UNIT_MAIN("Restored origins", tests)
