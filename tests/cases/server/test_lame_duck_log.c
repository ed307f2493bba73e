/* Scripts wait for the log line of lame duck mode, so no listener may accept a client after that line. */
#include "sim/sim_disk.h"
#include "sim/sim_server.h"
#include "unit.h"

#include <stdlib.h>

#define SECOND INT64_C(1000000000)
#define LINE   "Entering lame duck mode, stop accepting new clients"

static const char config[] = "server_name: s\nlisten: \"10.0.0.1:4222\"\njetstream { store_dir: \"/js\" }\n"
                             "mqtt { listen: \"10.0.0.1:1883\" }\n";

static void the_line_waits_for_the_loop_that_accepts(void)
{
    char *text = NULL;
    size_t len = 0;
    FILE *log = open_memstream(&text, &len);
    CU_ASSERT_PTR_NOT_NULL_FATAL(log);
    struct sim_server *s = sim_server_with_disk(1, 2, config);
    (void)sim_client_new(s, true); /* Without a client, the server would stop at once. */
    sim_server_log(s, log);

    sim_server_stall(s, SIM_STALL_PROCESS);
    server_lame_duck(sim_server_core(s));
    sim_server_run(s, SECOND);
    CU_ASSERT_EQUAL_FATAL(fflush(log), 0);
    CU_ASSERT_PTR_NULL(strstr(text, LINE));

    sim_server_stall(s, SIM_STALL_NONE);
    sim_server_run(s, SECOND);
    CU_ASSERT_EQUAL_FATAL(fflush(log), 0);
    CU_ASSERT_PTR_NOT_NULL(strstr(text, LINE));

    sim_server_free(s);
    CU_ASSERT_EQUAL(fclose(log), 0);
    free(text);
}

static void on_done(void *ended, int exit_code)
{
    CU_ASSERT_EQUAL(exit_code, 0);
    *(bool *)ended = true;
}

static void expect_no_warning(void *ctx, enum log_level level, int64_t wall_ns, slice text)
{
    (void)ctx;
    (void)wall_ns;
    (void)text;
    CU_ASSERT_EQUAL(level, LOG_INF);
}

/* The test starts this server itself, because sim_server_again waits for the client port. */
static void a_start_opens_no_listener_afterwards(void)
{
    struct sim_server *other = sim_server_with_disk(1, 1, "listen: \"10.0.0.1:4223\"");
    struct sim_env *process = sim_env_new(sim_server_host(other), sim_disk_base(sim_server_disk(other)));
    struct env *env = sim_env_base(process);
    bool ended = false;
    char err[512];
    const struct server_config c = {.env = env,
                                    .log = log_new(env),
                                    .options = sim_options_of(config),
                                    .loops = 2,
                                    .program = "midge",
                                    .done = on_done,
                                    .ctx = &ended};
    log_to_fn(c.log, expect_no_warning, NULL);
    struct server *s = server_new(&c, err);
    CU_ASSERT_PTR_NOT_NULL_FATAL(s);
    server_start(s);
    server_lame_duck(s);
    sim_server_run(other, 10 * SECOND);
    CU_ASSERT_TRUE(ended);
    CU_ASSERT_EQUAL(server_port(s), 0);
    server_free(s);
    log_free(c.log);
    sim_env_free(process);
    sim_server_free(other);
}

static const struct unit_test tests[] = {
    UNIT_TEST(the_line_waits_for_the_loop_that_accepts),
    UNIT_TEST(a_start_opens_no_listener_afterwards),
};
UNIT_MAIN("the log line of lame duck mode", tests)
