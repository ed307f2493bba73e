/* What a server accepts can be read again, and what is too large is refused with its size. */
#include "jetstream/catalog/catalog_private.h"
#include "jetstream/group_log/entry.h"
#include "sim/cluster_rig.h"
#include "sim/sim_conn.h"
#include "store/meta_file.h"
#include "unit.h"

static struct cluster_rig rig;
static bool acts_as_older;    /* as midge 0.5.0, which checks no size before it writes */
static unsigned poison_reads; /* so many reads of the message "poison" fail */

bool __real_entry_fits(slice, char *);
bool __wrap_entry_fits(slice, char *);
bool __wrap_entry_fits(slice bytes, char *why)
{
    return acts_as_older || __real_entry_fits(bytes, why);
}

enum entry_rc __real_entry_read(slice, struct entry_scratch *, struct entry *);
enum entry_rc __wrap_entry_read(slice, struct entry_scratch *, struct entry *);
enum entry_rc __wrap_entry_read(slice bytes, struct entry_scratch *scratch, struct entry *e)
{
    enum entry_rc rc = __real_entry_read(bytes, scratch, e);
    if (rc == ENTRY_OK && e->op == ENTRY_MESSAGE && slice_eq_str(e->message.data, "poison") &&
        poison_reads > 0) {
        poison_reads--;
        return ENTRY_BAD;
    }
    return acts_as_older && bytes.len > ENTRY_DOCUMENT_MAX ? ENTRY_BAD : rc;
}

bool __real_catalog_check_stream_size(const struct stream_config *, const struct stream_config *,
                                      struct js_failure *);
bool __wrap_catalog_check_stream_size(const struct stream_config *, const struct stream_config *,
                                      struct js_failure *);
bool __wrap_catalog_check_stream_size(const struct stream_config *old, const struct stream_config *c,
                                      struct js_failure *f)
{
    return acts_as_older || __real_catalog_check_stream_size(old, c, f);
}

static void open_rig(unsigned count)
{
    rig_open(&rig, 1, count, "");
    rig.more = "max_payload: 64MB";
    for (unsigned i = 0; i < count; i++)
        CU_ASSERT_FATAL(rig_reload(&rig, i));
}

static void restart_all(void)
{
    for (unsigned i = 0; i < rig.count; i++)
        rig_stop(&rig, i);
    acts_as_older = false;
    for (unsigned i = 0; i < rig.count; i++)
        rig_start(&rig, i);
}

/* Sends a request, and returns the start of its reply. */
static const char *request(const char *subject, slice body)
{
    struct sim_conn c = {0};
    sim_conn_open(&c, rig.servers[0], false);
    struct sim_msg *m = sim_conn_take(&c, sim_conn_request(&c, subject, "", body), 10 * RIG_SECOND);
    snprintf(rig.reply, sizeof rig.reply, "%s", m != NULL ? m->data : "");
    free(m);
    sim_conn_close(&c);
    return rig.reply;
}

/* The same with a body that has `len` bytes of filling as the server writes it: "&" takes six, and "x" one.
 */
static const char *request_filled(const char *subject, const char *before, size_t len, const char *after)
{
    struct byte_buf b = {0};
    buf_slice(&b, slice_str(before));
    for (size_t i = 0; i < len / 6 + len % 6; i++)
        buf_u8(&b, i < len / 6 ? '&' : 'x');
    buf_slice(&b, slice_str(after));
    request(subject, buf_view(&b));
    buf_free(&b);
    return rig.reply;
}

static bool has(const char *text, const char *wanted)
{
    if (strstr(text, wanted) == NULL)
        printf("expected %s in: %.300s\n", wanted, text);
    return strstr(text, wanted) != NULL;
}

static const char *purge_junk(void)
{
    return request_filled("$JS.API.STREAM.PURGE.S", "{\"filter\":\"s.", 1200000, "\"}");
}

static void test_a_long_purge_filter_is_refused(void)
{
    open_rig(3);
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3") && rig_publish(&rig, 0, 1, 5, 1, 20));
    CU_ASSERT(has(purge_junk(), "bytes, and the limit is 1048576"));
    CU_ASSERT(rig_publish(&rig, 0, 6, 6, 1, 20));
    rig_close(&rig);
}

static void test_a_stream_that_an_earlier_release_has_stopped_runs_again(void)
{
    open_rig(3);
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3") && rig_publish(&rig, 0, 1, 5, 1, 20));
    acts_as_older = true;
    CU_ASSERT_STRING_EQUAL(purge_junk(), "");
    restart_all();
    for (unsigned i = 0; i < rig.count; i++)
        CU_ASSERT(rig_await_copy(&rig, i, 5));
    CU_ASSERT(rig_publish(&rig, 0, 6, 6, 1, 20));
    rig_close(&rig);
}

static void test_a_replicated_memory_stream_refuses_what_it_cannot_hold(void)
{
    const size_t longest = STORE_RECORD_MAX - 16 - strlen("s.a");
    uint8_t *body = calloc(1, longest + 1);
    open_rig(3);
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3,\"storage\":\"memory\"") && rig_lead(&rig, 0));
    CU_ASSERT(
        has(request("s.a", slice_make(body, longest + 1)), "has 33554433 bytes, and the limit is 33554432"));
    CU_ASSERT(has(request("s.a", slice_make(body, longest)), "\"seq\":1"));
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.PURGE.S", "", "\"purged\":1"));
    sched_bytes(sim_server_sched(rig.servers[0]), body, longest); /* These bytes do not compress. */
    CU_ASSERT(has(request("s.a", slice_make(body, longest)), "bytes, and the limit is 32505856"));
    free(body);
    rig_close(&rig);
}

static void poison_memory_stream(unsigned replicas)
{
    open_rig(3);
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3,\"storage\":\"memory\"") &&
                    rig_publish(&rig, 0, 1, 5, 1, 20));
    poison_reads = replicas;
    request("s.a", SLICE_LIT("poison"));
    rig_run(&rig, 60 * RIG_SECOND);
    CU_ASSERT_EQUAL(poison_reads, 0);
}

static void test_an_entry_that_all_replicas_fail_on_empties_no_memory_stream(void)
{
    poison_memory_stream(3);
    for (unsigned i = 0; i < rig.count; i++) {
        CU_ASSERT(has(rig_monitor(&rig, i, "JSZ"), "\"messages\":5"));
        CU_ASSERT(has(rig_monitor(&rig, i, "HEALTHZ"), "stream write error"));
    }
    rig_close(&rig);
}

static void test_replicas_that_fail_fetch_a_memory_stream_from_the_third(void)
{
    for (unsigned failing = 1; failing <= 2; failing++) {
        poison_memory_stream(failing);
        for (unsigned i = 0; i < rig.count; i++)
            CU_ASSERT(rig_await_copy(&rig, i, 6));
        rig_close(&rig);
    }
}

static const char *configure(const char *verb, size_t len)
{
    char subject[64];
    snprintf(subject, sizeof subject, "$JS.API.STREAM.%s.S", verb);
    return request_filled(subject, "{\"name\":\"S\",\"subjects\":[\"s.>\",\"t.", len, "\"]}");
}

static void test_a_configuration_at_its_bound_opens_again(void)
{
    open_rig(1);
    const char *size = strstr(configure("CREATE", META_CONFIG_MAX), "its JSON has ");
    CU_ASSERT_PTR_NOT_NULL_FATAL(size);
    const size_t longest =
        META_CONFIG_MAX - (strtoul(size + strlen("its JSON has "), NULL, 10) - META_CONFIG_MAX);
    CU_ASSERT(has(configure("CREATE", longest + 1), "has 16711681 bytes, and the limit is 16711680"));
    CU_ASSERT(has(configure("CREATE", longest), "\"config\""));
    CU_ASSERT(has(request_filled("$JS.API.CONSUMER.CREATE.S",
                                 "{\"stream_name\":\"S\",\"config\":{\"filter_subject\":\"s.",
                                 META_CONFIG_MAX, "\"}}"),
                  "the limit is 16711680"));
    CU_ASSERT(has(request("s.a", SLICE_LIT("x")), "\"seq\":1"));
    restart_all();
    CU_ASSERT(rig_await_copy(&rig, 0, 1));
    rig_close(&rig);
}

static const char *add_consumer(size_t len)
{
    return request_filled("$JS.API.CONSUMER.CREATE.S.C",
                          "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"filter_subject\":\"s.",
                          len, "\"}}");
}

static void test_a_consumer_at_its_bound_opens_again(void)
{
    open_rig(1);
    CU_ASSERT_FATAL(has(configure("CREATE", 1), "\"config\""));
    const char *size = strstr(add_consumer(META_CONFIG_MAX), "its JSON has ");
    CU_ASSERT_PTR_NOT_NULL_FATAL(size);
    const size_t longest =
        META_CONFIG_MAX - (strtoul(size + strlen("its JSON has "), NULL, 10) - META_CONFIG_MAX);
    CU_ASSERT(has(add_consumer(longest + 1), "has 16711681 bytes, and the limit is 16711680"));
    CU_ASSERT(has(add_consumer(longest), "\"config\""));
    restart_all();
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.CONSUMER.NAMES.S", "", "[\"C\"]"));
    rig_close(&rig);
}

static void test_a_larger_configuration_of_an_earlier_release_opens_and_cannot_grow(void)
{
    open_rig(1);
    acts_as_older = true;
    CU_ASSERT(has(configure("CREATE", 17 << 20), "\"config\""));
    CU_ASSERT(has(request("s.a", SLICE_LIT("x")), "\"seq\":1"));
    restart_all();
    CU_ASSERT(rig_await_copy(&rig, 0, 1));
    CU_ASSERT(has(configure("UPDATE", (17 << 20) + 1), "configuration too large"));
    CU_ASSERT(has(configure("UPDATE", (17 << 20) - 1), "\"config\""));
    rig_close(&rig);
}

static const char *repeated(char c, size_t count)
{
    static char text[1 << 17];
    memset(text, c, count);
    text[count] = '\0';
    return text;
}

/* JSON escapes each "<", so reading the name needs memory. */
static void test_a_client_with_a_long_name_creates_streams(void)
{
    rig_open(&rig, 1, 3, "");
    rig.more = "max_control_line: 32KB";
    for (unsigned i = 0; i < rig.count; i++) {
        CU_ASSERT_FATAL(rig_reload(&rig, i));
        struct sim_client *c = sim_client_new(rig.servers[i], false);
        sim_client_send(
            c, "CONNECT {\"verbose\":false,\"user\":\"a\",\"pass\":\"a\",\"name\":\"%s\"}\r\nSUB r 1\r\n",
            repeated('<', 20000));
        sim_client_send(c, "PUB $JS.API.STREAM.CREATE.S%u r 13\r\n{\"name\":\"S%u\"}\r\n", i, i);
        rig_run(&rig, 3 * RIG_SECOND);
        CU_ASSERT(has(sim_client_sync(c), "did_create"));
    }
    rig_close(&rig);
}

/* The route would lose the messages that follow, also those of other accounts. */
static void test_a_subject_that_is_too_long_for_a_route_closes_none(void)
{
    struct byte_buf config = {0};
    open_rig(3);
    buf_slice(&config,
              SLICE_LIT("{\"name\":\"S\",\"subjects\":[\"s\"],\"republish\":{\"src\":\"s\",\"dest\":\"r."));
    buf_slice(&config, slice_str(repeated('x', 70000)));
    buf_slice(&config, SLICE_LIT("\"}}"));
    CU_ASSERT_FATAL(has(request("$JS.API.STREAM.CREATE.S", buf_view(&config)), "\"config\""));
    buf_free(&config);
    struct sim_client *readers[3];
    for (unsigned i = 0; i < rig.count; i++) {
        readers[i] = rig_client(&rig, i, false);
        sim_client_send(readers[i], "SUB r.* 7\r\n");
    }
    rig_run(&rig, RIG_SECOND);
    char *log = NULL;
    size_t size = 0;
    FILE *f = open_memstream(&log, &size);
    sim_server_log(rig.servers[0], f);
    CU_ASSERT(rig_expect(&rig, 0, "s", "m", "\"seq\":1"));
    rig_run(&rig, RIG_SECOND);
    fflush(f);
    CU_ASSERT(has(log, "A message was not sent to another server"));
    CU_ASSERT_PTR_NULL(strstr(log, "connection closed"));
    rig_close(&rig);
    fclose(f);
    free(log);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_a_client_with_a_long_name_creates_streams),
    UNIT_TEST(test_a_subject_that_is_too_long_for_a_route_closes_none),
    UNIT_TEST(test_a_long_purge_filter_is_refused),
    UNIT_TEST(test_a_stream_that_an_earlier_release_has_stopped_runs_again),
    UNIT_TEST(test_a_replicated_memory_stream_refuses_what_it_cannot_hold),
    UNIT_TEST(test_an_entry_that_all_replicas_fail_on_empties_no_memory_stream),
    UNIT_TEST(test_replicas_that_fail_fetch_a_memory_stream_from_the_third),
    UNIT_TEST(test_a_configuration_at_its_bound_opens_again),
    UNIT_TEST(test_a_consumer_at_its_bound_opens_again),
    UNIT_TEST(test_a_larger_configuration_of_an_earlier_release_opens_and_cannot_grow)};
UNIT_MAIN("bounds", tests)
