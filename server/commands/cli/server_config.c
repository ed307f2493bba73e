#include "server/commands/cli/server_config.h"

#include "base/config_tree.h"
#include "server/commands/cli/cli.h"
#include "server/config/flags.h"
#include "server/config/options_report.h"

struct options *server_config_load(const char *path)
{
    struct flags flags = {0};
    struct options_report report;
    flags.values[FLAG_CONFIG].set = true;
    flags.values[FLAG_CONFIG].text = slice_str(path);
    options_report_init(&report);
    struct options *o = options_load(&flags, &cfg_source_system, &report);
    slice error =
        report.errors.first != NULL ? cli_copy(report.errors.first->text) : SLICE_LIT("out of memory");
    options_report_done(&report);
    if (o == NULL)
        cli_fail(CLI_FAILED, "%.*s", CLI_S(error));
    return o;
}
