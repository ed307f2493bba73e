/* The store directory as operators treat it: a second start, symbolic links, and paths that cannot be used.
 */
#include "midge_process.h"

#include "store/dir_lock.h"
#include "store/files.h"

static char dir[64], out[8192];

static const char *begin(void)
{
    snprintf(dir, sizeof dir, "/tmp/midge-directory-XXXXXX");
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(dir));
    return use_midge();
}

static void end(void)
{
    CU_ASSERT_EQUAL(files_remove_tree(disk_posix(), dir), STORE_OK);
}

static void publish(struct go_server *g, int count)
{
    for (int i = 0; i < count; i++) {
        struct json *ack = go_request(g, "s", SLICE_EMPTY, SLICE_LIT("x"));
        CU_ASSERT_PTR_NULL(json_get(ack, "error"));
        json_free(ack);
    }
}

static void start_with_stream(struct go_server *g)
{
    go_start(g, dir, "", "", "");
    json_free(go_api(g, "STREAM.CREATE", "S", "{\"name\":\"S\",\"subjects\":[\"s\"]}"));
    publish(g, 3);
}

static void test_second_process_is_refused(void)
{
    struct go_server g;
    const char *midge = begin();
    start_with_stream(&g);
    CU_ASSERT_EQUAL(shell(out, "timeout 20 %s -a 127.0.0.1 -p -1 -js -sd %s", midge, dir), 1);
    CU_ASSERT(strstr(out, dir) != NULL && strstr(out, "in use by another process") != NULL);
    CU_ASSERT_EQUAL(shell(out, "rm %s/jetstream/" DIR_LOCK_FILE, dir), 0); /* as if it were a stale one */
    CU_ASSERT_EQUAL(shell(out, "timeout 20 %s -a 127.0.0.1 -p -1 -js -sd %s", midge, dir), 1);
    CU_ASSERT_EQUAL(shell(out, "%s store repair %s %s/copy", midge, dir, dir), 1);
    CU_ASSERT_PTR_NOT_NULL(strstr(out, "in use by another process"));
    publish(&g, 3);
    for (int life = 0; life < 2; life++) { /* a killed server leaves no lock that counts */
        go_stop(&g, SIGKILL);
        go_start(&g, dir, "", "", "");
        CU_ASSERT_EQUAL(api_number(&g, "STREAM.INFO", "S", "", "state", "messages"), 6);
    }
    go_stop(&g, SIGTERM);
    CU_ASSERT_EQUAL(shell(out, "cd %s/jetstream && LC_ALL=C ls -A . .snap-staging", dir), 0);
    /* The owner's record lies where the Go server takes nothing for an account. */
    CU_ASSERT_STRING_EQUAL(out, ".:\n$G\n.snap-staging\n\n.snap-staging:\nknown-streams\nmarked\nmidge."
                                "owner\nmidge.volume\nstopped\n");
    end();
}

static void test_links_are_followed(void)
{
    struct go_server g;
    begin();
    start_with_stream(&g);
    json_free(
        go_api(&g, "CONSUMER.CREATE", "S.C", "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\"}}"));
    go_stop(&g, SIGTERM);
    CU_ASSERT_EQUAL(shell(out,
                          "cd %s && s='jetstream/$G/streams/S' && mv $s/obs/C c && ln -s $PWD/c $s/obs/C && "
                          "mv $s s && ln -s $PWD/s $s && touch s/other",
                          dir),
                    0);
    go_start(&g, dir, "", "", "");
    CU_ASSERT_EQUAL(api_number(&g, "CONSUMER.INFO", "S.C", "", NULL, "num_pending"), 3);
    CU_ASSERT_EQUAL(api_number(&g, "STREAM.DELETE", "S", "", "error", "code"), -1);
    go_stop(&g, SIGTERM);
    CU_ASSERT_EQUAL(
        shell(out, "cd %s && test -e s/other && test ! -e s/msgs && ls -A jetstream/*/streams", dir), 0);
    CU_ASSERT_STRING_EQUAL(out, "");
    end();
}

static void test_cause_is_named(void)
{
    const char *midge = begin();
    CU_ASSERT_EQUAL(
        shell(out, "cd %s && touch file && timeout 20 %s -a 127.0.0.1 -p -1 -js -sd file", dir, midge), 1);
    CU_ASSERT_PTR_NOT_NULL(strstr(out, "not a directory"));
    static const int errors[] = {EACCES, EROFS, EMFILE, EDQUOT, ESTALE, EIO, ENOSPC};
    for (size_t i = 0; i < sizeof errors / sizeof errors[0]; i++) {
        enum store_rc rc = files_rc(-errors[i]);
        CU_ASSERT(store_rc_is_io(rc) && files_errno(rc) == -errors[i]);
        CU_ASSERT_EQUAL(strcasecmp(store_rc_text(rc), strerror(errors[i])), 0);
        CU_ASSERT_STRING_EQUAL(files_rc_text(rc), store_rc_text(rc));
    }
    CU_ASSERT_EQUAL(strcasecmp(files_rc_text(files_rc(-ENOENT)), strerror(ENOENT)), 0);
    end();
}

static void test_storage_limit_is_logged(void)
{
    struct go_server g;
    begin();
    go_start(&g, dir, "max_file_store: 50", "", "");
    json_free(go_api(&g, "STREAM.CREATE", "S", "{\"name\":\"S\",\"subjects\":[\"s\"]}"));
    for (int i = 0; i < 3; i++)
        json_free(go_request(&g, "s", SLICE_EMPTY, SLICE_LIT("x")));
    go_stop(&g, SIGTERM);
    shell(out, "grep -c 'JetStream file resource limits exceeded for server' %s", g.log);
    CU_ASSERT_STRING_EQUAL(out, "1\n");
    end();
}

static void test_ports_file_names_the_route_port(void)
{
    const char *midge = begin();
    shell(out,
          "cd %s; %s -a 127.0.0.1 -p -1 --cluster nats://127.0.0.1:-1 --ports_file_dir . -l log & "
          "for i in $(seq 400); do grep -qs 'Server is ready' log && break; sleep 0.05; done; cat *.ports; "
          "kill $!; wait",
          dir, midge);
    CU_ASSERT_PTR_NOT_NULL(strstr(out, "\"cluster\":[\"nats://127.0.0.1:"));
    end();
}

static const struct unit_test tests[] = {UNIT_TEST(test_second_process_is_refused),
                                         UNIT_TEST(test_links_are_followed), UNIT_TEST(test_cause_is_named),
                                         UNIT_TEST(test_storage_limit_is_logged),
                                         UNIT_TEST(test_ports_file_names_the_route_port)};
UNIT_MAIN("store directory", tests)
