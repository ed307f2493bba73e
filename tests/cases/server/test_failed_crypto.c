/* Fails each of OpenSSL's allocations in turn, while a server writes and recovers its store. No failure may
 * pass for a wrong checksum or a wrong key. sim_alloc.h cannot reach into a shared library. */
#include "sim/cluster_rig.h"
#include "sim/sim_disk.h"
#include "sim/sim_heap.h"
#include "unit.h"

#include <openssl/crypto.h>
#include <stdlib.h>

#define PLAIN   ""
#define AES     "cipher: aes, key: first"
#define AES_NEW "cipher: aes, key: second, prev_key: first"

static struct cluster_rig rig;
static uint64_t left; /* allocations up to and including the one that fails; 0: none fails */

static void *hook_realloc(void *p, size_t size, const char *file, int line)
{
    (void)file, (void)line;
    if (size == 0) {
        free(p);
        return NULL;
    }
    return sim_heap_user() != NULL && left > 0 && --left == 0 ? NULL : realloc(p, size);
}

static void *hook_malloc(size_t size, const char *file, int line)
{
    return hook_realloc(NULL, size, file, line);
}

static void hook_free(void *p, const char *file, int line)
{
    (void)hook_realloc(p, 0, file, line);
}

/* Returns true if the failure has happened. */
static bool end_failure(uint64_t n)
{
    bool failed = n > 0 && left == 0;
    left = 0;
    return failed;
}

static bool repeat(const char *subject, const char *body, const char *wanted)
{
    return rig_await(&rig, 0, subject, body, wanted);
}

/* Repeats each request after an error. The limit of one message for each subject makes that harmless. */
static void fill(void)
{
    CU_ASSERT(repeat("$JS.API.STREAM.CREATE.S",
                     "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"max_msgs_per_subject\":1}", "\"created\""));
    CU_ASSERT(repeat("s.1", "one", "\"seq\":1}"));
    CU_ASSERT(repeat("s.2", "two", "\"seq\":2}"));
    CU_ASSERT(repeat("$JS.API.CONSUMER.CREATE.S.C",
                     "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"ack_policy\":\"none\"}}",
                     "num_pending"));
    CU_ASSERT(repeat("$JS.API.CONSUMER.MSG.NEXT.S.C", "", "one"));
    rig_run(&rig, RIG_SECOND);
}

static bool is_whole(void)
{
    return rig_expect(&rig, 0, "$JS.API.STREAM.MSG.GET.S", "{\"seq\":1}", "b25l") &&
           rig_expect(&rig, 0, "$JS.API.STREAM.MSG.GET.S", "{\"seq\":2}", "dHdv") &&
           rig_expect(&rig, 0, "$JS.API.CONSUMER.INFO.S.C", "", "\"num_pending\":1,") &&
           rig_expect(&rig, 0, "s.3", "three", "\"seq\":3}") &&
           rig_await_monitor(&rig, 0, "HEALTHZ", "\"ok\"");
}

static void check_and_close(const char *jetstream, uint64_t n)
{
    bool whole = is_whole();
    if (!whole)
        printf("with '%s', the failure of allocation %u has led to: %s\n", jetstream, (unsigned)n, rig.reply);
    CU_ASSERT(whole);
    rig_close(&rig);
}

static bool write_with_failure(const char *jetstream, uint64_t n)
{
    rig_open(&rig, 1, 1, jetstream);
    left = n;
    fill();
    bool failed = end_failure(n);
    rig_kill(&rig, 0);
    rig_start(&rig, 0);
    check_and_close(jetstream, n);
    return failed;
}

static bool start_with_failure(const char *before, const char *after, bool killed, uint64_t n)
{
    rig_open(&rig, 1, 1, before);
    fill();
    (killed ? rig_kill : rig_stop)(&rig, 0);
    rig.jetstream = after;
    left = n;
    bool started = rig_try_start(&rig, 0);
    if (started)
        (void)rig_request(&rig, 0, false, "$JS.API.STREAM.MSG.GET.S", "{\"seq\":1}", RIG_SECOND);
    bool failed = end_failure(n);
    if (started)
        rig_stop(&rig, 0);
    rig_start(&rig, 0);
    check_and_close(after, n);
    return failed;
}

/* OpenSSL does not repeat an initialization that has failed, so the first run has no failure. */
static void prepare(void)
{
    static bool hooked;
    hooked = hooked || CRYPTO_set_mem_functions(hook_malloc, hook_realloc, hook_free) == 1;
    CU_ASSERT_FATAL(hooked);
    CU_ASSERT_FALSE(start_with_failure(AES, AES_NEW, true, 0));
}

static void test_what_is_written_can_be_read(void)
{
    prepare();
    uint64_t n = 1;
    while (write_with_failure(PLAIN, n))
        n++;
    for (n = 1; write_with_failure(AES, n);)
        n++;
    CU_ASSERT(n > 10);
}

static void test_a_start_destroys_nothing(void)
{
    static const char *const keys[][2] = {{PLAIN, PLAIN}, {AES, AES}, {AES, AES_NEW}, {PLAIN, AES}};
    prepare();
    for (size_t i = 0; i < 2 * sizeof keys / sizeof keys[0]; i++) {
        uint64_t n = 1;
        while (start_with_failure(keys[i / 2][0], keys[i / 2][1], i % 2 == 1, n))
            n++;
        CU_ASSERT(n > 10 || keys[i / 2][1][0] == '\0');
    }
}

/* Starts on a stream whose last block is compressed, because its successor is gone. Then publishes. */
static bool append_with_failure(uint64_t n)
{
    static const char *const later_files[] = {RIG_STREAM_DIR "/msgs/2.blk", RIG_STREAM_DIR "/msgs/2.key",
                                              RIG_STREAM_DIR "/msgs/index.db", RIG_STREAM_DIR "/blocks.db"};
    rig_open(&rig, 1, 1, AES);
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"compression\":\"s2\",\"max_bytes\":100000"));
    CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, 2, 1, 20000));
    rig_run(&rig, 10 * RIG_SECOND);
    rig_stop(&rig, 0);
    struct disk *disk = sim_disk_base(sim_server_disk(rig.servers[0]));
    for (size_t i = 0; i < sizeof later_files / sizeof later_files[0]; i++)
        CU_ASSERT_EQUAL(disk_unlink(disk, later_files[i]), 0);
    left = n;
    bool started = rig_try_start(&rig, 0);
    bool failed = end_failure(n);
    bool stored = started && rig_expect(&rig, 0, "s.new", "three", "{\"stream\":\"S\",\"seq\":");
    CU_ASSERT(stored || failed);
    if (started)
        rig_stop(&rig, 0);
    rig_start(&rig, 0);
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.MSG.GET.S", "{\"seq\":1}", "bWVzc2FnZS0x"));
    CU_ASSERT(!stored ||
              rig_expect(&rig, 0, "$JS.API.STREAM.MSG.GET.S", "{\"last_by_subj\":\"s.new\"}", "dGhyZWU="));
    rig_close(&rig);
    return failed;
}

static void test_nothing_is_appended_to_a_compressed_block(void)
{
    prepare();
    uint64_t n = 1;
    while (append_with_failure(n))
        n++;
    CU_ASSERT(n > 10);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_what_is_written_can_be_read),
    UNIT_TEST(test_a_start_destroys_nothing),
    UNIT_TEST(test_nothing_is_appended_to_a_compressed_block),
};
UNIT_MAIN("failed_crypto", tests)
