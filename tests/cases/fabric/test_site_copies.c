/* Mirrors and sources keep serving over long, narrow, shared and broken links. */
#include "sites_rig.h"

#define FROM_SITE(name) "{'name':'" name "','external':{'api':'$JS.site.API'}}"

enum { AT_HUB, AT_SITE, READING = 500 };

static void open_link(int64_t rtt, int64_t rate, const char *remote)
{
    add_server_with(STORE("domain: hub") HUB(1), 8 << 20);
    add_server(text_of(STORE("domain: site") "leafnodes { remotes: [{ url: \"nats://10.0.0.1:7422\", "
                                             "compression: off, %s }] }\n",
                       remote));
    run(3 * SECOND);
    struct sim_host *hub = sim_server_host(servers[AT_HUB]), *site = sim_server_host(servers[AT_SITE]);
    sim_delay(hub, site, rtt / 2);
    sim_delay(site, hub, rtt / 2);
    sim_narrow(site, hub, rate);
    create(AT_SITE, "R", "'subjects':['reading']");
}

/* Publishes 50 readings a second, and keeps so many chunks of an upload in flight. */
static void read_beside_upload(unsigned seconds, unsigned chunks)
{
    unsigned acks = sim_conn_subscribe(&conns[AT_SITE], "acks");
    for (unsigned i = 0; i < 10 * seconds; i++) {
        publish(&conns[AT_SITE], "chunk", "acks", i == 0 ? chunks : take_all(&conns[AT_SITE], acks),
                128 << 10);
        publish(&conns[AT_SITE], "reading", "", 5, READING);
        run(100 * MS);
    }
    sim_conn_unsubscribe(&conns[AT_SITE], acks);
}

static void a_source_keeps_up_beside_an_upload(void)
{
    for (unsigned i = 0; i < 8; i++) { /* The round trip shifts the copy's rounds against the upload's. */
        unsigned chunks = i % 2 == 0 ? 2 : 4;
        open_link((60 + i / 2 * 17) * MS, 250000, "");
        create(AT_HUB, "FILES", "'subjects':['chunk'],'max_msgs':4");
        create(AT_HUB, "ALL", "'sources':[" FROM_SITE("R") "]");
        read_beside_upload(4, 0);
        read_beside_upload(60, chunks);
        int64_t copied = messages_in(AT_HUB, "ALL");
        printf("%lld of 3200 readings beside %u chunks\n", (long long)copied, chunks);
        CU_ASSERT(copied > 2700);
        close_world();
    }
}

static int64_t last_chunk(void)
{
    struct json *info = sim_conn_api(&conns[AT_HUB], "STREAM.INFO.FILES", "");
    int64_t last = json_int_at(info, "state.last_seq");
    json_free(info);
    return last;
}

static void a_backlog_gets_its_share_beside_an_upload(void)
{
    open_link(60 * MS, 250000, "");
    create(AT_HUB, "FILES", "'subjects':['chunk'],'max_msgs':4");
    publish(&conns[AT_SITE], "reading", "", 8000, READING);
    create(AT_HUB, "ALL", "'sources':[" FROM_SITE("R") "]");
    read_beside_upload(30, 2);
    int64_t copied = messages_in(AT_HUB, "ALL"), chunks = last_chunk();
    printf("%lld readings beside %lld chunks\n", (long long)copied, (long long)chunks);
    /* A window that only half a second of queueing allows gives 4,517, and the next larger one 4,957. */
    CU_ASSERT(copied > 4750 && chunks > 15);
    close_world();
}

static void a_small_window_opens_quickly_beside_an_upload(void)
{
    open_link(60 * MS, 250000, "");
    create(AT_HUB, "FILES", "'subjects':['chunk'],'max_msgs':4");
    create(AT_HUB, "ALL", "'sources':[" FROM_SITE("R") "]");
    publish(&conns[AT_SITE], "reading", "", 4, READING);
    run(SECOND);
    read_beside_upload(10, 2);
    int64_t copied = messages_in(AT_HUB, "ALL");
    printf("%lld of 500 readings\n", (long long)copied);
    CU_ASSERT(copied > 400);
    close_world();
}

static void a_window_grows_on_a_long_path(void)
{
    open_link(1400 * MS, 0, "");
    publish(&conns[AT_SITE], "reading", "", 4000, READING);
    create(AT_HUB, "ALL", "'mirror':" FROM_SITE("R"));
    run(13 * SECOND);
    CU_ASSERT_EQUAL(messages_in(AT_HUB, "ALL"), 4000);
    close_world();
}

/* Returns the longest round trip of the requests that cross the link in the next 40 seconds. */
static int64_t slowest_request(void)
{
    int64_t slowest = 0;
    for (int64_t end = sched_now(sim_server_sched(servers[0])) + 40 * SECOND, at;
         (at = sched_now(sim_server_sched(servers[0]))) < end; run(200 * MS)) {
        unsigned inbox = sim_conn_request(&conns[AT_HUB], "$JS.site.API.INFO", "", SLICE_EMPTY);
        free(sim_conn_take(&conns[AT_HUB], inbox, 20 * SECOND));
        int64_t took = sched_now(sim_server_sched(servers[0])) - at;
        slowest = took > slowest ? took : slowest;
    }
    return slowest;
}

/* The backlog needs more than a minute. */
static void a_backlog_leaves_a_narrow_link_usable(void)
{
    for (unsigned copies = 1; copies <= 8; copies *= 8) {
        open_link(60 * MS, 64000, "");
        publish(&conns[AT_SITE], "reading", "", 8000, READING);
        for (unsigned i = 0; i < copies; i++)
            create(AT_HUB, text_of("C%c", 'a' + i), "'mirror':" FROM_SITE("R"));
        int64_t slowest = slowest_request(), copied = 0;
        for (unsigned i = 0; i < copies; i++)
            copied += messages_in(AT_HUB, text_of("C%c", 'a' + i));
        printf("%u copies took %lld messages, and a request %lld ms\n", copies, (long long)copied,
               (long long)(slowest / MS));
        CU_ASSERT(slowest < (copies == 1 ? 1500 : 5000) * MS && copied > 3600);
        close_world();
    }
}

/* Every round trip of the later copies includes the queue of the first, so their path looks long. */
static void a_later_copy_does_not_take_a_queue_for_a_long_path(void)
{
    for (int64_t rate = 8000; rate <= 32000; rate *= 2) {
        open_link(60 * MS, rate, "");
        publish(&conns[AT_SITE], "reading", "", 4000, READING);
        for (unsigned i = 0; i < 3; i++) {
            create(AT_HUB, text_of("C%c", 'a' + i), "'mirror':" FROM_SITE("R"));
            run(i == 0 ? 10 * SECOND : 0);
        }
        int64_t slowest = slowest_request();
        printf("a request took %lld ms beside 3 copies at %lld bytes a second\n", (long long)(slowest / MS),
               (long long)rate);
        CU_ASSERT(slowest < 5 * SECOND);
        close_world();
    }
}

static void a_copy_goes_on_without_flow_control_replies(void)
{
    open_link(0, 0, "deny_imports: [\"$JS.FC.>\"]");
    publish(&conns[AT_SITE], "reading", "", 100, READING);
    create(AT_HUB, "ALL", "'mirror':" FROM_SITE("R"));
    run(7 * SECOND);
    CU_ASSERT_EQUAL(messages_in(AT_HUB, "ALL"), 100);
    close_world();
}

/* ---- gets ---- */

enum outcome { CURRENT, STALE, NOT_SERVED };

static enum outcome get(unsigned server, const char *subject, const char *body)
{
    struct sim_conn *c = &conns[server];
    struct sim_msg *m = sim_conn_take(c, sim_conn_request(c, subject, "", slice_str(body)), SECOND);
    enum outcome o = m == NULL || m->status != 0 || strstr(m->data, "err_code") != NULL ? NOT_SERVED
                     : strstr(m->headers, "Midge-Stale: true") != NULL                  ? STALE
                                                                                        : CURRENT;
    free(m);
    return o;
}

#define GET "$JS.API.DIRECT.GET.KV.key"

static const char *region(unsigned server, const char *more)
{
    return text_of(
        STORE("%s") "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }\n"
                    "server_tags: [t%u]\n",
        more, server + 1, server == 0 ? 2 : 1, server);
}

static void open_regions(const char *more, const char *mirror)
{
    for (unsigned i = 0; i < 3; i++)
        add_server(region(i, more));
    create(1, "KV", "'subjects':['key'],'allow_direct':true,'placement':{'tags':['t2']}");
    publish(&conns[1], "key", "", 1, 1);
    create(1, "M",
           text_of("'mirror':{'name':'KV'%s},'mirror_direct':true,'placement':{'tags':['t1']}", mirror));
    run(3 * SECOND);
    CU_ASSERT_EQUAL(get(1, GET, ""), CURRENT);
}

static void restart(unsigned server, const char *more)
{
    sim_server_end(servers[server], SIM_END_STOP);
    sim_server_again(servers[server], config_of(server, more));
    sim_conn_open(&conns[server], servers[server], false);
}

static void a_mirror_stands_in_for_its_origin(void)
{
    open_regions("", "");
    sim_server_end(servers[2], SIM_END_STOP);
    for (int i = 0; i < 60; i++) {
        enum outcome o = get(1, GET, "");
        CU_ASSERT(o == STALE || (o == NOT_SERVED && i < 4)); /* It shares the origin's cluster. */
        run(SECOND);
    }
    restart(1, region(1, ""));
    run(20 * SECOND);
    CU_ASSERT_EQUAL(get(1, GET, ""), STALE);
    sim_server_again(servers[2], config_of(2, region(2, "")));
    run(60 * SECOND);
    CU_ASSERT_EQUAL(get(1, GET, ""), CURRENT);
    close_world();
}

static void a_partial_or_strict_mirror_does_not_stand_in(void)
{
    for (int strict = 0; strict < 2; strict++) {
        open_regions(strict ? "stale_reads: false" : "", strict ? "" : ",'filter_subject':'key'");
        sim_server_end(servers[2], SIM_END_STOP);
        run(10 * SECOND);
        CU_ASSERT_EQUAL(get(1, GET, ""), NOT_SERVED);
        close_world();
    }
}

static void a_stopped_mirror_marks_its_values(void)
{
    static const char strict[] = STORE("domain: hub, stale_reads: false") HUB(1);
    open_link(0, 0, "");
    publish(&conns[AT_SITE], "reading", "", 3, 1);
    create(AT_HUB, "R", "'allow_direct':true,'mirror':" FROM_SITE("R"));
    CU_ASSERT_EQUAL(get(AT_HUB, "$JS.API.DIRECT.GET.R.reading", ""), CURRENT);
    for (int cut = 1; cut >= 0; cut--) {
        sim_cut(sim_server_host(servers[AT_SITE]), sim_server_host(servers[AT_HUB]), cut);
        run(15 * SECOND);
        CU_ASSERT_EQUAL(get(AT_HUB, "$JS.API.DIRECT.GET.R.reading", ""), cut ? STALE : CURRENT);
    }
    json_free(sim_conn_api(&conns[AT_SITE], "STREAM.DELETE.R", ""));
    create(AT_SITE, "R", "'subjects':['reading']");
    run(20 * SECOND);
    CU_ASSERT_EQUAL(get(AT_HUB, "$JS.API.DIRECT.GET.R.reading", ""), STALE);
    CU_ASSERT_EQUAL(get(AT_HUB, "$JS.API.STREAM.MSG.GET.R", "{\"seq\":1}"), STALE);
    restart(AT_HUB, strict);
    run(SECOND);
    CU_ASSERT_EQUAL(get(AT_HUB, "$JS.API.DIRECT.GET.R.reading", ""), NOT_SERVED);
    CU_ASSERT_EQUAL(get(AT_HUB, "$JS.API.STREAM.MSG.GET.R", "{\"seq\":1}"), NOT_SERVED);
    close_world();
}

static int count_entry(void *count, const char *name, bool is_dir)
{
    (void)name;
    *(unsigned *)count += is_dir;
    return 0;
}

static void the_consumers_of_sources_end_with_their_server(void)
{
    add_server(STORE(""));
    create(0, "R", "'subjects':['reading']");
    create(0, "ALL", "'sources':[{'name':'R'}]");
    for (unsigned i = 1; i <= 3; i++) {
        restart(0, STORE(""));
        publish(&conns[0], "reading", "", 1, 1);
        run(SECOND);
        CU_ASSERT_EQUAL(messages_in(0, "ALL"), i);
    }
    sim_server_end(servers[0], SIM_END_STOP);
    unsigned count = 0;
    struct disk *disk = sim_disk_base(sim_server_disk(servers[0]));
    CU_ASSERT_EQUAL(disk_list(disk, "/data/jetstream/$G/streams/R/obs", count_entry, &count), 0);
    CU_ASSERT_EQUAL(count, 0);
    close_world();
}

static const struct unit_test tests[] = {
    UNIT_TEST(the_consumers_of_sources_end_with_their_server),
    UNIT_TEST(a_source_keeps_up_beside_an_upload),
    UNIT_TEST(a_backlog_gets_its_share_beside_an_upload),
    UNIT_TEST(a_small_window_opens_quickly_beside_an_upload),
    UNIT_TEST(a_window_grows_on_a_long_path),
    UNIT_TEST(a_backlog_leaves_a_narrow_link_usable),
    UNIT_TEST(a_later_copy_does_not_take_a_queue_for_a_long_path),
    UNIT_TEST(a_copy_goes_on_without_flow_control_replies),
    UNIT_TEST(a_mirror_stands_in_for_its_origin),
    UNIT_TEST(a_partial_or_strict_mirror_does_not_stand_in),
    UNIT_TEST(a_stopped_mirror_marks_its_values),
};
UNIT_MAIN("copies between sites", tests)
