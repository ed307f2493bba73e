/* Scripts wait for the log line of lame duck mode, so no listener may accept a client after that line. */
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

static const struct unit_test tests[] = {
    UNIT_TEST(the_line_waits_for_the_loop_that_accepts),
};
UNIT_MAIN("the log line of lame duck mode", tests)
