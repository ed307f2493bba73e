/* midge rtt: the time from a PING to its PONG. */
#include "server/commands/cli/commands.h"
#include "server/commands/cli/connection.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/settings.h"

enum { ROUNDS = 5 };

const struct flag rtt_flags[] = {FLAG_JSON, FLAGS_END};

void run_rtt(void)
{
    int64_t rounds = operand(0) != NULL ? operand_number(0, "COUNT") : ROUNDS;
    struct output_table t = output_table_of("SERVER,NAME,AVERAGE,MINIMUM,MAXIMUM");
    slice all = SLICE_LIT("[]");
    const char *failure = NULL;
    for (slice rest = slice_str(settings_get()->urls); rest.len > 0;) {
        int64_t least = INT64_MAX, most = 0, sum = 0;
        connection_use(cli_str(cli_split(&rest, ',')), false);
        const char *why = connection_try(true);
        if (why != NULL) {
            if (failure != NULL)
                cli_note("%s", failure);
            failure = why;
            continue;
        }
        for (int64_t i = 0; i < rounds; i++) {
            int64_t start = cli_now();
            connection_flush();
            int64_t ns = cli_now() - start;
            least = ns < least ? ns : least;
            most = ns > most ? ns : most;
            sum += ns;
        }
        slice address = cli_copy(connection_address()), name = cli_copy(connection_info()->server_name);
        output_table_add(&t, (slice[]){address, name, output_latency(sum / rounds), output_latency(least),
                                       output_latency(most)});
        all = json_push(all, cli_format("{\"server\":%.*s,\"name\":%.*s,\"average_ns\":%lld,\"min_ns\":%lld,"
                                        "\"max_ns\":%lld}",
                                        CLI_S(json_of_text(address)), CLI_S(json_of_text(name)),
                                        (long long)(sum / rounds), (long long)least, (long long)most));
    }
    if (flag_on("json"))
        json_print(all);
    else if (json_item_count(all) > 0)
        output_table_print(&t, "");
    if (failure != NULL)
        cli_fail(CLI_UNREACHABLE, "%s", failure);
}
