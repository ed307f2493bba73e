#include "server/commands/cli/question.h"

#include "server/commands/cli/api.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/settings.h"

#include <stdarg.h>
#include <unistd.h>

enum { QUESTION_MAX = 8192 };

bool question_has_terminal(void)
{
    return isatty(STDIN_FILENO);
}

bool question_is_skipped(void)
{
    return flag_on("force") && !settings_get()->leaves_context &&
           !(settings_get()->overrides_context && question_has_terminal());
}

/* Returns the description of the login's account for the prompt. If the user may not request its own info,
 * the description names the user. */
static slice account_of_login(void)
{
    const struct settings *s = settings_get();
    slice user = json_get(api_optional(SLICE_LIT("$SYS.REQ.USER.INFO"), SLICE_EMPTY), "data");
    slice name = json_get_text(user, json_get(user, "account_name").len > 0 ? "account_name" : "account");
    if (name.len > 0)
        return cli_format("account %.*s", CLI_S(name));
    /* A user without a password is a token. A login that is left in a URL is the one in use. */
    if (s->user != NULL && s->password != NULL && strchr(s->urls, '@') == NULL)
        return cli_format("the account of user %s", s->user);
    return SLICE_LIT("an account that the server does not name");
}

static slice describe_server_and_account(void)
{
    const char *prefix = settings_get()->api_prefix;
    slice account = account_of_login();
    return cli_format("On server %.*s (%.*s), in %.*s%s%s:", CLI_S(connection_info()->server_name),
                      CLI_S(connection_address()), CLI_S(account),
                      strcmp(prefix, "$JS.API") != 0 ? ", through " : "",
                      strcmp(prefix, "$JS.API") != 0 ? prefix : "");
}

__attribute__((format(printf, 2, 0))) static void prompt_or_fail(bool names_place, const char *fmt,
                                                                 va_list args)
{
    char what[QUESTION_MAX], answer[16];
    vsnprintf(what, sizeof what, fmt, args);
    if (names_place && settings_get()->leaves_context)
        cli_fail(CLI_USAGE,
                 "a variable leads away from the context %s; unset it, or give its value as an option, to %s",
                 settings_context_name(), what);
    if (!question_has_terminal())
        cli_fail(CLI_USAGE, "without a terminal, --force is needed to %s", what);
    fflush(stdout);
    if (names_place) {
        output_escaped(stderr, describe_server_and_account(), false);
        fputc('\n', stderr);
    }
    fputs("Really ", stderr);
    output_escaped(stderr, slice_str(what), false);
    fputs("? [y/N] ", stderr);
    if (fgets(answer, sizeof answer, stdin) == NULL || (answer[0] != 'y' && answer[0] != 'Y'))
        cli_fail(CLI_FAILED, "nothing was changed");
}

void question_confirm(const char *fmt, ...)
{
    va_list args;
    if (question_is_skipped())
        return;
    va_start(args, fmt);
    prompt_or_fail(true, fmt, args);
    va_end(args);
}

void question_confirm_local(const char *fmt, ...)
{
    va_list args;
    if (flag_on("force"))
        return;
    va_start(args, fmt);
    prompt_or_fail(false, fmt, args);
    va_end(args);
}
