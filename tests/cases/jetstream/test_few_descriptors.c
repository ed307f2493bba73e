/* A server runs out of descriptors at each possible call of a request. An error must then mean that nothing
 * has changed, and a success that all has, also after a crash. */
#include "sim/cluster_rig.h"
#include "sim/sim_conn.h"
#include "sim/sim_disk.h"
#include "sim/volume_snapshot.h"
#include "unit.h"

#include <inttypes.h>

#define API      "$JS.API."
#define COUNT(a) (sizeof(a) / sizeof((a)[0]))
#define BIT(seq) (UINT64_C(1) << (seq))

/* Four messages fill a block of these streams. */
enum { STORED = 14, SIZE = 7000, CALLS_MAX = 200 };
#define ALL  (BIT(STORED + 1) - 2)
#define EVEN (ALL & UINT64_C(0x5555))

enum ending { HEALS, KILLED, POWER_CUT, ENDINGS };

struct setup {
    const char *jetstream, *stream;
    unsigned servers;
};

static struct cluster_rig rig;
static struct sim_conn conn;

static struct sim_disk *disk(void)
{
    return sim_server_disk(rig.servers[0]);
}

/* Lets so many more calls that need a descriptor succeed, and then fails `times` of them, or all with 0. */
static void run_out(unsigned after, unsigned times)
{
    sim_disk_fail(disk(),
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_OPEN) | SIM_OP(SIM_LIST) | SIM_OP(SIM_SYNC_DIR),
                                         .after = after,
                                         .times = times,
                                         .error = after % 2 == 0 ? -EMFILE : -ENFILE});
}

static int error_in(unsigned inbox, int64_t timeout, int64_t *purged)
{
    struct json *reply = sim_conn_take_json(&conn, inbox, timeout);
    const int error = sim_error_of(reply);
    if (purged != NULL && error == 0)
        *purged = json_int_at(reply, "purged");
    json_free(reply);
    return error;
}

static void end_shortage(enum ending how)
{
    if (how != HEALS) {
        sim_conn_close(&conn);
        (how == POWER_CUT ? sim_disk_crash : sim_disk_kill)(disk());
        sim_server_end(rig.servers[0], how == POWER_CUT ? SIM_END_POWER : SIM_END_KILL);
        sim_disk_start(disk());
    }
    sim_disk_heal(disk());
    if (how != HEALS) {
        rig_start(&rig, 0);
        sim_conn_open(&conn, rig.servers[0], false);
    }
}

static void close_rig(void)
{
    sim_conn_close(&conn);
    rig_close(&rig);
}

/* Message n has the subject s.<n % 2>. */
static void open_filled(const struct setup *s, uint64_t seed)
{
    char config[256];
    snprintf(config, sizeof config,
             "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"max_bytes\":127000,\"allow_rollup_hdrs\":true,"
             "\"num_replicas\":%u%s}",
             s->servers, s->stream);
    rig_open(&rig, seed, s->servers, s->jetstream);
    CU_ASSERT_FATAL(rig_await(&rig, 0, API "STREAM.CREATE.S", config, "\"created\""));
    CU_ASSERT_FATAL((s->servers == 1 || rig_lead(&rig, 0)) && rig_publish(&rig, 0, 1, STORED, 2, SIZE));
    if (strstr(s->stream, "s2") != NULL || seed % 2 == 0) /* Blocks are compressed, and idle files closed. */
        rig_run(&rig, 5 * RIG_SECOND);
    sim_conn_open(&conn, rig.servers[0], false);
}

/* Returns a bit for each message in the stream. */
static uint64_t messages(void)
{
    CU_ASSERT(rig_await(&rig, 0, API "STREAM.INFO.S", "", "\"last_seq\""));
    struct json *info = sim_conn_api(&conn, "STREAM.INFO.S", "");
    uint64_t bits = 0;
    for (int64_t seq = json_int_at(info, "state.last_seq"); seq > 0; seq--) {
        char body[32];
        snprintf(body, sizeof body, "{\"seq\":%" PRId64 "}", seq);
        const int error = error_in(sim_conn_send_api(&conn, "STREAM.MSG.GET.S", body), 5 * RIG_SECOND, NULL);
        CU_ASSERT(error == 0 || error == 10037);
        bits |= error == 0 ? BIT(seq) : 0;
    }
    json_free(info);
    return bits;
}

/* ---- removals of messages ---- */

struct removal {
    const char *subject, *headers, *body;
    uint64_t result;    /* the messages afterwards */
    const char *erased; /* text that no file may have afterwards; or NULL */
};

#define PURGE  API "STREAM.PURGE.S", ""
#define DELETE API "STREAM.MSG.DELETE.S", ""
static const struct removal removals[] = {
    {PURGE, "", 0, NULL},
    {PURGE, "{\"filter\":\"s.1\"}", EVEN, NULL},
    {PURGE, "{\"seq\":11}", ALL & ~(BIT(11) - 1), NULL},
    {PURGE, "{\"keep\":3}", BIT(12) | BIT(13) | BIT(14), NULL},
    {PURGE, "{\"filter\":\"s.1\",\"keep\":1}", EVEN | BIT(13), NULL},
    {DELETE, "{\"seq\":2,\"no_erase\":true}", ALL & ~BIT(2), NULL},
    {DELETE, "{\"seq\":2}", ALL & ~BIT(2), "message-2-"},
    {DELETE, "{\"seq\":14}", ALL & ~BIT(14), "message-14-"},
    {"s.1", "Nats-Rollup: sub\r\n", "x", EVEN | BIT(15), NULL},
    {"s.1", "Nats-Rollup: all\r\n", "x", BIT(15), NULL},
};

/* Returns false if the request has needed no more than `after` calls. */
static bool check_removal(const struct setup *s, const struct removal *r, unsigned after, enum ending how,
                          unsigned times)
{
    int64_t purged = -1;
    open_filled(s, 1 + after + how);
    run_out(after, times);
    const unsigned inbox = sim_conn_request(&conn, r->subject, r->headers, slice_str(r->body));
    int error = error_in(inbox, 2 * RIG_SECOND, &purged);
    const bool has_run_out = sim_disk_counts(disk())->faults > 0;
    end_shortage(how);
    if (error == SIM_NO_REPLY && how == HEALS)
        error = error_in(inbox, 5 * RIG_SECOND, &purged);
    rig_run(&rig, (s->servers == 1 ? 3 : 40) * RIG_SECOND);
    const uint64_t found = messages();
    /* Only a crash leaves a request without a reply. A replica's log completes it in any case. */
    const bool is_committed = s->servers > 1 && (error == SIM_NO_REPLY || error == 10008);
    const bool is_open = error == SIM_NO_REPLY && how != HEALS && !is_committed;
    const bool is_done = error == 0 || is_committed;
    bool is_right = is_open || found == (is_done ? r->result : ALL) || (is_committed && found == ALL);
    if (error == 0 && strstr(r->subject, "PURGE") != NULL)
        is_right &= purged == STORED - __builtin_popcountll(r->result);
    if (!is_open && found == r->result && r->erased != NULL && (how == HEALS || s->servers > 1))
        is_right &= !volume_has(rig.servers[0], "/data", r->erased);
    if (!is_right) {
        printf("%s %s%s with %s%s on %u servers, call %u, %u times, ending %d: error %d, purged %" PRId64
               ", messages %" PRIx64 "\n",
               r->subject, r->headers, r->body, s->jetstream, s->stream, s->servers, after, times, how, error,
               purged, found);
        CU_FAIL("The reply does not fit the stream");
    }
    close_rig();
    return has_run_out;
}

static void check_removals(const struct setup *s, enum ending endings)
{
    for (size_t i = 0; i < COUNT(removals); i++) {
        bool has_more = true;
        for (unsigned after = 0; has_more && after < CALLS_MAX; after += 1 + after / 16) {
            /* The budgeted disk repeats a call while it can close a file. */
            has_more = check_removal(s, &removals[i], after, HEALS, 4);
            for (enum ending how = HEALS; how < endings; how++)
                has_more |= check_removal(s, &removals[i], after, how, 0);
        }
    }
}

static void removals_of_a_plain_stream(void)
{
    check_removals(&(struct setup){"", "", 1}, ENDINGS);
}

static void removals_of_an_encrypted_stream(void)
{
    check_removals(&(struct setup){"key: \"secret\"", "", 1}, ENDINGS);
}

static void removals_of_a_compressed_stream(void)
{
    check_removals(&(struct setup){"", ",\"compression\":\"s2\"", 1}, ENDINGS);
}

static void removals_with_a_sync_interval(void)
{
    check_removals(&(struct setup){"sync_interval: \"2m\"", "", 1}, POWER_CUT);
}

static void removals_of_a_replicated_stream(void)
{
    check_removals(&(struct setup){"", "", 3}, KILLED);
}

/* An erase in a compressed block fails while its entry is applied. */
static void removals_of_compressed_and_encrypted_replicas(void)
{
    static const struct setup setups[] = {{"", ",\"compression\":\"s2\"", 3}, {"key: \"secret\"", "", 3}};
    for (size_t i = 0; i < COUNT(setups) * COUNT(removals); i++) {
        const struct removal *r = &removals[i / 2];
        for (unsigned after = 0; after < 12 && check_removal(&setups[i % 2], r, after, HEALS, 0);
             after += 2) {
        }
    }
}

/* The client may have given up, and published again, before the purge is repeated. */
static void late_purge_spares_later_messages(void)
{
    unsigned late = 0;
    for (size_t i = 0; strstr(removals[i].subject, "PURGE") != NULL; i++) {
        for (unsigned after = 0; after < 8; after++) {
            open_filled(&(struct setup){"", "", 1}, 2);
            run_out(after, 0);
            const unsigned inbox = sim_conn_send_api(&conn, "STREAM.PURGE.S", removals[i].body);
            if (error_in(inbox, RIG_SECOND / 10, NULL) == SIM_NO_REPLY) {
                end_shortage(HEALS);
                /* A delete reloads the store before its maintenance does. */
                CU_ASSERT(rig_expect(&rig, 0, API "STREAM.MSG.DELETE.S", "{\"seq\":99}", "error"));
                CU_ASSERT(rig_expect(&rig, 0, "s.1", "later", "\"seq\":15"));
                late +=
                    error_in(inbox, 0, NULL) == SIM_NO_REPLY && error_in(inbox, 5 * RIG_SECOND, NULL) == 0;
                CU_ASSERT_EQUAL(messages(), removals[i].result | BIT(15));
            }
            close_rig();
        }
    }
    CU_ASSERT(late > 0);
}

/* The shortage outlasts the time for which an erase waits for other replicas. */
static void erase_waits_for_its_own_journal(void)
{
    unsigned late = 0;
    for (unsigned i = 0; i < 2 * 16; i++) {
        open_filled(&(struct setup){"", "", 1}, 1 + i % 2);
        run_out(i / 2, 0);
        const unsigned inbox = sim_conn_send_api(&conn, "STREAM.MSG.DELETE.S", "{\"seq\":14}");
        int error = error_in(inbox, 10 * RIG_SECOND, NULL);
        end_shortage(HEALS);
        if (error == SIM_NO_REPLY) {
            late++;
            error = error_in(inbox, 10 * RIG_SECOND, NULL);
        }
        CU_ASSERT_NOT_EQUAL(error, SIM_NO_REPLY);
        CU_ASSERT_EQUAL(volume_has(rig.servers[0], "/data", "message-14-"), error != 0);
        close_rig();
    }
    CU_ASSERT(late > 0);
}

/* ---- many streams in one group commit ---- */

static void publishes_to_many_streams(void)
{
    enum { STREAMS = 24 };
    char text[96], body[96];
    for (unsigned after = 0; after < 3 * STREAMS; after += 3) {
        unsigned inboxes[STREAMS];
        bool is_stored[STREAMS];
        rig_open(&rig, 1 + after, 1, "");
        sim_conn_open(&conn, rig.servers[0], false);
        for (unsigned i = 0; i < STREAMS; i++) {
            snprintf(text, sizeof text, API "STREAM.CREATE.S%u", i);
            snprintf(body, sizeof body, "{\"name\":\"S%u\"}", i);
            CU_ASSERT_FATAL(rig_expect(&rig, 0, text, body, "\"created\""));
            CU_ASSERT(
                error_in(sim_conn_request(&conn, strrchr(text, '.') + 1, "Nats-Msg-Id: 1\r\n", SLICE_EMPTY),
                         RIG_SECOND, NULL) == 0);
        }
        run_out(after, 0);
        for (unsigned i = 0; i < STREAMS; i++) {
            snprintf(text, sizeof text, "S%u", i);
            inboxes[i] = sim_conn_request(&conn, text, "Nats-Msg-Id: 2\r\n", SLICE_EMPTY);
        }
        for (unsigned i = 0; i < STREAMS; i++)
            is_stored[i] = error_in(inboxes[i], 5 * RIG_SECOND, NULL) == 0;
        end_shortage(POWER_CUT);
        for (unsigned i = 0; i < STREAMS; i++) {
            snprintf(text, sizeof text, API "STREAM.INFO.S%u", i);
            CU_ASSERT(rig_await(&rig, 0, text, "", "\"last_seq\"") &&
                      strstr(rig.reply, is_stored[i] ? "\"last_seq\":2," : "\"last_seq\":1,") != NULL);
        }
        close_rig();
    }
}

/* ---- streams and consumers ---- */

struct change {
    const char *endpoint, *body, *info;
    bool creates;
};

#define DURABLE(name) "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"" name "\"}}"
static const struct change changes[] = {
    {"STREAM.CREATE.T", "{\"name\":\"T\"}", "STREAM.INFO.T", true},
    {"STREAM.CREATE.T", "{\"name\":\"T\",\"first_seq\":7}", "STREAM.INFO.T", true},
    {"STREAM.DELETE.S", "", "STREAM.INFO.S", false},
    {"CONSUMER.CREATE.S.D", DURABLE("D"), "CONSUMER.INFO.S.D", true},
    {"CONSUMER.DELETE.S.C", "", "CONSUMER.INFO.S.C", false},
};

/* Returns 1 if the stream or consumer exists, 0 if it does not, and -1 after any other reply. */
static int existence(const struct change *c)
{
    const int error = error_in(sim_conn_send_api(&conn, c->info, ""), 5 * RIG_SECOND, NULL);
    return error == 0 ? 1 : error == 10059 || error == 10014 ? 0 : -1;
}

static bool check_change(const struct setup *s, const struct change *c, unsigned after, enum ending how)
{
    open_filled(s, 1 + after + how);
    CU_ASSERT(rig_await(&rig, 0, API "CONSUMER.CREATE.S.C", DURABLE("C"), "num_pending"));
    run_out(after, 0);
    unsigned inbox = sim_conn_send_api(&conn, c->endpoint, c->body);
    int error = error_in(inbox, 2 * RIG_SECOND, NULL);
    if (error != 0 && c->creates && s->servers == 1 && after % 2 == 0) { /* The client tries again. */
        inbox = sim_conn_send_api(&conn, c->endpoint, c->body);
        error = error_in(inbox, 2 * RIG_SECOND, NULL);
    }
    const bool has_run_out = sim_disk_counts(disk())->faults > 0;
    end_shortage(how);
    if (error == SIM_NO_REPLY && how == HEALS)
        error = error_in(inbox, 40 * RIG_SECOND, NULL);
    rig_run(&rig, (s->servers == 1 ? 3 : 40) * RIG_SECOND);
    const int before = existence(c);
    sim_conn_close(&conn);
    rig_stop(&rig, 0);
    rig_start(&rig, 0);
    rig_run(&rig, (s->servers == 1 ? 1 : 20) * RIG_SECOND);
    sim_conn_open(&conn, rig.servers[0], false);
    const bool is_open = error == SIM_NO_REPLY && (how != HEALS || s->servers > 1);
    if (before < 0 || existence(c) != before || (!is_open && before != ((error == 0) == c->creates))) {
        printf("%s %s with %s on %u servers, call %u, ending %d: error %d, exists %d, later %d\n",
               c->endpoint, c->body, s->jetstream, s->servers, after, how, error, before, existence(c));
        CU_FAIL("The reply does not fit the result");
    }
    close_rig();
    return has_run_out;
}

static void creations_and_deletes(void)
{
    static const struct setup setups[] = {{"", "", 1}, {"key: \"secret\"", "", 1}, {"", "", 3}};
    for (size_t i = 0; i < COUNT(setups) * COUNT(changes); i++) {
        const struct setup *s = &setups[i / COUNT(changes)];
        bool has_more = true;
        for (unsigned after = 0; has_more && after < CALLS_MAX; after += 1 + after / 16) {
            has_more = false;
            for (enum ending how = HEALS; how < (s->servers == 1 ? ENDINGS : KILLED); how++)
                has_more |= check_change(s, &changes[i % COUNT(changes)], after, how);
        }
    }
}

static bool has_any_disk_failed(void)
{
    uint64_t faults = 0;
    for (unsigned i = 0; i < rig.count; i++)
        faults += sim_disk_counts(sim_server_disk(rig.servers[i]))->faults;
    return faults > 0;
}

/* A member cannot create the directory, and the meta leader cannot commit the revocation for a second. */
static void refusal_follows_the_revocation(void)
{
    static const struct change creations[] = {
        {"STREAM.CREATE.NEW", "{\"name\":\"NEW\"}", "STREAM.INFO.NEW", true},
        {"CONSUMER.CREATE.S.NEW", DURABLE("NEW"), "CONSUMER.INFO.S.NEW", true}};
    for (size_t i = 0; i < 2 * COUNT(creations); i++) {
        const struct change *c = &creations[i / 2];
        rig_open(&rig, 1 + i, 3, "");
        CU_ASSERT_FATAL(rig_await(&rig, 0, API "STREAM.CREATE.S", "{\"name\":\"S\"}", "\"created\"") &&
                        rig_lead_meta(&rig, 0));
        sim_conn_open(&conn, rig.servers[0], false);
        for (unsigned k = 0; k < rig.count; k++)
            sim_disk_fail(
                sim_server_disk(rig.servers[k]),
                (struct sim_disk_rule){.ops = SIM_OP(SIM_MKDIR), .path = "*NEW*", .error = -EACCES});
        const unsigned inbox = sim_conn_send_api(&conn, c->endpoint, c->body);
        for (unsigned step = 0; step < 100000 && !has_any_disk_failed(); step++)
            rig_run(&rig, RIG_MS / 100);
        for (unsigned k = 1; k < rig.count; k++)
            rig_stall(&rig, 0, k, true);
        CU_ASSERT_EQUAL(error_in(inbox, RIG_SECOND, NULL), SIM_NO_REPLY);
        for (unsigned k = 1; k < rig.count; k++)
            rig_stall(&rig, 0, k, false);
        const int error = error_in(inbox, 3 * RIG_SECOND, NULL);
        CU_ASSERT(error != 0 && error != SIM_NO_REPLY);
        CU_ASSERT_EQUAL(existence(c), 0);
        close_rig();
    }
}

/* Another program leaves less and less of the disk, at last also the server's reserve. */
static void creation_on_a_full_disk(void)
{
    for (unsigned kind = 0; kind < 2 * 32; kind++) {
        rig_open(&rig, 1 + kind, 1, "");
        sim_disk_limit(disk(), UINT64_C(8) << 20, 0);
        CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":1") &&
                        rig_publish(&rig, 0, 1, 1 + kind, 1, 100));
        sim_conn_open(&conn, rig.servers[0], false);
        (void)disk_unlink(sim_disk_base(disk()), "/data/jetstream/midge.reserve");
        sim_disk_limit(disk(), sim_disk_used(disk()) + (uint64_t)(kind / 2) * (kind < 48 ? 512 : 4096), 0);
        const int error =
            error_in(sim_conn_send_api(&conn, changes[0].endpoint, changes[0].body), RIG_SECOND, NULL);
        sim_disk_limit(disk(), UINT64_C(8) << 20, 0);
        end_shortage(kind % 2 == 0 ? KILLED : POWER_CUT);
        CU_ASSERT_EQUAL(existence(&changes[0]), error == 0);
        close_rig();
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(removals_of_a_plain_stream),
    UNIT_TEST(removals_of_an_encrypted_stream),
    UNIT_LONG_TEST(removals_of_a_compressed_stream),
    UNIT_LONG_TEST(removals_with_a_sync_interval),
    UNIT_LONG_TEST(removals_of_a_replicated_stream),
    UNIT_TEST(removals_of_compressed_and_encrypted_replicas),
    UNIT_TEST(late_purge_spares_later_messages),
    UNIT_TEST(erase_waits_for_its_own_journal),
    UNIT_TEST(publishes_to_many_streams),
    UNIT_TEST(creations_and_deletes),
    UNIT_TEST(refusal_follows_the_revocation),
    UNIT_TEST(creation_on_a_full_disk),
};
UNIT_MAIN("a lack of descriptors", tests)
