/* Scheduled messages. */
#include "stream_rig.h"
#include "jetstream/config/js_time.h"
#include "jetstream/stream/schedule.h"

#define ANY "\"subjects\":[\"s.>\"],\"allow_msg_schedules\":true"
#define ERROR(err, text)                                                                       \
    "{\"error\":{\"code\":400,\"err_code\":" #err ",\"description\":\"message schedules " text \
    "\"},\"stream\":\"S\",\"seq\":0}"
#define ACK(seq)            "{\"stream\":\"S\",\"seq\":" #seq "}"
#define AT                  "Nats-Schedule: @at 2100-01-01T00:00:00Z\n"
#define TO                  "Nats-Schedule-Target: s.to\n"
#define REFUSED(hdr, error) {"s.a", hdr, "", error}

static int64_t time_of(const char *text)
{
    struct js_time t;
    CU_ASSERT_TRUE_FATAL(js_time_read(slice_str(text), &t));
    return js_time_ns(t);
}

/* covers: JS-66 JS-67 (the patterns) */
static void test_patterns(void)
{
    static const struct {
        const char *pattern, *next; /* after 2026-02-27T10:20:30.4Z, a Friday; NULL: it is none */
    } rows[] = {
        {"@at 2030-01-01T01:00:00+01:00", "2030-01-01T00:00:00Z"},
        {"@every 90s", "2026-02-27T10:22:00Z"},
        {"@hourly", "2026-02-27T11:00:00Z"},
        {"@daily", "2026-02-28T00:00:00Z"},
        {"@weekly", "2026-03-01T00:00:00Z"},
        {"@monthly", "2026-03-01T00:00:00Z"},
        {"@yearly", "2027-01-01T00:00:00Z"},
        {"* * * * * *", "2026-02-27T10:20:31Z"},
        {"*/20 * * * * ?", "2026-02-27T10:20:40Z"},
        {"5/20 5-10/5,59 9 * * *", "2026-02-28T09:05:05Z"},
        {"0 0 0 29 FEB *", "2028-02-29T00:00:00Z"},
        {"0 0 0 1 * mon", "2026-03-01T00:00:00Z"},
        {"0 0 0 13 * fri", "2026-03-06T00:00:00Z"},
        {"0 0 0 */2 * fri", "2026-03-01T00:00:00Z"},
        {"0 0 0 30 feb *", NULL},
        {"@every 999ms", NULL},
        {"@every 2562047h", NULL},
        {"@at tomorrow", NULL},
        {"* * * * *", NULL},
        {"60 * * * * *", NULL},
        {"* * * 0 * *", NULL},
        {"5-1 * * * * *", NULL},
        {"*/0 * * * * *", NULL},
        {"* * * * * * *", NULL},
    };
    int64_t now = time_of("2026-02-27T10:20:30.4Z"), due;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct schedule p;
        bool good = schedule_read(slice_str(rows[i].pattern), &p) && schedule_next(&p, NULL, now, now, &due);
        bool right = rows[i].next == NULL ? !good : good && due == time_of(rows[i].next);
        CU_ASSERT_TRUE(right);
        if (!right)
            fprintf(stderr, "%s: %d %" PRId64 "\n", rows[i].pattern, good, good ? due / 1000000000 : 0);
    }
}

/* covers: JS-63 JS-64 JS-72 JA-219 */
static void test_refusals(void)
{
    PLAY(ANY ",\"allow_msg_ttl\":true",
         REFUSED("Nats-Schedule-Time-Zone: Nowhere/X\n", ERROR(10223, "time zone is invalid")),
         REFUSED("Nats-Schedule: @at x\n" TO, ERROR(10189, "pattern is invalid")),
         REFUSED(AT TO "Nats-Schedule-TTL: x\n", ERROR(10191, "invalid per-message TTL")),
         REFUSED(AT TO "Nats-Schedule-Rollup: all\n", ERROR(10192, "invalid rollup")),
         REFUSED(AT, ERROR(10190, "target is invalid")),
         REFUSED(AT "Nats-Schedule-Target: s.*\n", ERROR(10190, "target is invalid")),
         REFUSED(AT "Nats-Schedule-Target: s.a\n", ERROR(10190, "target is invalid")),
         REFUSED(AT "Nats-Schedule-Target: x\n", ERROR(10190, "target is invalid")),
         REFUSED(AT TO "Nats-Schedule-Source: s.to\n", ERROR(10203, "source is invalid")),
         REFUSED(AT TO "Nats-Schedule-Source: x\n", ERROR(10203, "source is invalid")),
         REFUSED(AT TO "Nats-Rollup: all\n", ERROR(10192, "invalid rollup")), REFUSED(AT TO, ACK(1)),
         GET("1", "s.a|NATS/1.0;Nats-Schedule: @at 2100-01-01T00:00:00Z;Nats-Schedule-Target: "
                  "s.to;Nats-Rollup: sub;;|"),
         {"s.b", "Nats-Schedule-Next: now\n", "", ERROR(10212, "invalid scheduler")},
         {"s.b", "Nats-Schedule-Next: purge\n", "", ERROR(10212, "invalid scheduler")},
         {"s.b", "Nats-Scheduler: s.a\n", "", ERROR(10212, "invalid scheduler")}, {"s.c", NULL, "", ACK(2)},
         {"s.b", "Nats-Schedule-Next: purge\nNats-Scheduler: s.c\n", "", ERROR(10212, "invalid scheduler")},
         {"s.b", "Nats-Schedule-Next: purge\nNats-Scheduler: s.a\n", "", ACK(3)}, GET("1", "none"),
         {"s.b", "Nats-Schedule-Next: purge\nNats-Scheduler: s.x\n", "", ACK(4)});
    PLAY("\"subjects\":[\"s.>\"]", REFUSED("Nats-Schedule: nonsense\n", ERROR(10188, "is disabled")));
}

/* covers: JS-65 JS-68 JS-69 JS-70 */
static void test_once(void)
{
    PLAY(ANY ",\"allow_msg_ttl\":true", {"s.from", "A: b\nNats-Msg-Id: x\n", "content", ACK(1)},
         {"s.a",
          "Nats-Schedule: @at 2020-01-01T00:00:00Z\n" TO
          "Nats-Schedule-TTL: 1m\nC: d\nNats-Schedule-Rollup: sub\n",
          "own", ACK(2)},
         WAIT("700"), STATE("2 1 3"),
         GET("3", "s.to|NATS/1.0;C: d;Nats-Scheduler: s.a;Nats-Schedule-Next: purge;Nats-TTL: "
                  "1m;Nats-Rollup: sub;;|own"),
         {"s.a", "Nats-Schedule: @at 2020-01-01T00:00:00Z\n" TO "Nats-Schedule-Source: s.from\n", "own",
          ACK(4)},
         WAIT("700"), GET("5", "s.to|NATS/1.0;A: b;Nats-Scheduler: s.a;Nats-Schedule-Next: purge;;|content"));
}

/* covers: JS-66 JS-71 */
static void test_repeated(void)
{
    struct stream_rig r;
    struct store_state st, later;
    struct step second = GET("3", NULL);
    rig_start(&r, ANY, "memory");
    rig_publish(&r, "s.a", "Nats-Schedule: @every 1s\n" TO, "");
    rig_pass(&r, 5000000000);
    store_state(stream_store(r.stream), &st);
    CU_ASSERT_TRUE(st.last >= 5 && st.last <= 6);
    const char *text = rig_ask(&r, &second), *next = strstr(text, "Nats-Schedule-Next: ");
    CU_ASSERT_PTR_NOT_NULL_FATAL(next);
    char at[64];
    snprintf(at, sizeof(at), "%.*s", (int)strcspn(next + 20, ";"), next + 20);
    CU_ASSERT_EQUAL(time_of(at) % 1000000000, 0);
    rig_publish(&r, "s.a", NULL, "");
    rig_pass(&r, 5000000000);
    store_state(stream_store(r.stream), &later);
    CU_ASSERT_EQUAL(later.last, st.last + 1);
    rig_stop(&r);
}

/* What was due while the server was down is sent once, at once; also without sched.db. covers: JS-73
 */
static void test_restart(void)
{
    for (int with_file = 0; with_file < 2; with_file++) {
        struct stream_rig r;
        struct step state = STATE("3 1 3");
        rig_start(&r, ANY, "file");
        rig_publish(&r, "s.a", "Nats-Schedule: @every 10s\n" TO, "");
        struct stream_config c;
        rig_config(&c, ANY, "file");
        rig_down(&r);
        if (!with_file)
            buf_free(&r.schedules);
        r.now += 100 * 1000000000LL;
        rig_up(&r, &c);
        rig_pass(&r, 11 * 1000000000LL);
        rig_check("restart", &state, 0, rig_ask(&r, &state));
        stream_config_free(&c);
        rig_stop(&r);
    }
}

/* Where the last message that a schedule made is gone, only the file knows when the next one is due. */
static void test_file(void)
{
    struct stream_rig r;
    struct stream_config c;
    struct step state = STATE("2 1 3"), purge = {"?purge", "s.to", NULL, NULL};
    rig_start(&r, ANY, "file");
    rig_publish(&r, "s.a", "Nats-Schedule: @every 100s\n" TO, "");
    rig_pass(&r, 101 * 1000000000LL);
    CU_ASSERT_STRING_EQUAL(rig_ask(&r, &purge), "1");
    rig_pass(&r, 50 * 1000000000LL);
    rig_config(&c, ANY, "file");
    rig_down(&r);
    CU_ASSERT(r.schedules.len > 17);
    rig_up(&r, &c);
    rig_pass(&r, 55 * 1000000000LL);
    rig_check("file", &state, 0, rig_ask(&r, &state));
    /* Of a damaged one nothing is believed. */
    rig_down(&r);
    r.schedules.len--;
    rig_up(&r, &c);
    rig_check("damaged", &state, 0, rig_ask(&r, &state));
    rig_pass(&r, 101 * 1000000000LL);
    state.want = "3 1 4";
    rig_check("damaged", &state, 0, rig_ask(&r, &state));
    stream_config_free(&c);
    rig_stop(&r);
}

UNIT_ENTRY(argc, argv)
{
    static const struct unit_test tests[] = {
        UNIT_TEST(test_patterns), UNIT_TEST(test_refusals), UNIT_TEST(test_once),
        UNIT_TEST(test_repeated), UNIT_TEST(test_restart),  UNIT_TEST(test_file),
    };
    return unit_run("stream_schedule", tests, sizeof(tests) / sizeof(tests[0]), argc, argv);
}
