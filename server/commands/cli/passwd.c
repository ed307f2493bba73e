/* midge server passwd: prints the bcrypt hash of a password. */
#include "server/commands/cli/commands.h"
#include "server/commands/cli/output.h"

#include <crypt.h>
#include <stdlib.h>
#include <unistd.h>

enum { PASSWORD_MAX = 72, INPUT_MAX = 4096, COST_MIN = 4, COST_MAX = 31, COST = 11, RANDOM_LEN = 22 };

static const char *prompt_for_password(const char *prompt)
{
    const char *text = getpass(prompt);
    if (text == NULL)
        cli_fail(CLI_FAILED, "cannot read from the terminal");
    return cli_str(slice_str(text));
}

static slice password(void)
{
    const char *text = flag_given("pass") ? flag_text("pass") : flag_text("password");
    if (flag_on("generate") && text != NULL)
        cli_fail(CLI_USAGE, "--generate and --pass exclude each other");
    if (flag_on("generate"))
        return cli_random_text(RANDOM_LEN);
    if (text != NULL || (text = getenv("PASSWORD")) != NULL)
        return slice_str(text);
    if (isatty(STDIN_FILENO)) {
        text = prompt_for_password("Password: ");
        if (strcmp(text, prompt_for_password("Again: ")) != 0)
            cli_fail(CLI_FAILED, "the passwords differ");
        return slice_str(text);
    }
    slice line = cli_read_file("-", INPUT_MAX);
    line.len -= line.len > 0 && line.ptr[line.len - 1] == '\n';
    line.len -= line.len > 0 && line.ptr[line.len - 1] == '\r';
    return line;
}

void run_passwd(void)
{
    int64_t cost = flag_number("cost", COST);
    if (cost < COST_MIN || cost > COST_MAX)
        cli_fail(CLI_USAGE, "--cost must be from %d to %d", COST_MIN, COST_MAX);
    slice text = password();
    if (text.len == 0 || text.len > PASSWORD_MAX || strcspn(cli_str(text), "\n") != text.len)
        cli_fail(CLI_USAGE, "a password is one line of 1 to %d bytes", PASSWORD_MAX);
    char setting[CRYPT_GENSALT_OUTPUT_SIZE];
    const char *hash = crypt_gensalt_rn("$2b$", (unsigned long)cost, NULL, 0, setting, sizeof setting);
    if (hash != NULL)
        hash = crypt_r(cli_str(text), setting, cli_alloc(sizeof(struct crypt_data)));
    if (hash == NULL || hash[0] != '$')
        cli_fail(CLI_FAILED, "this system's crypt library has no bcrypt");
    if (flag_on("generate"))
        cli_note("the password is %.*s", CLI_S(text));
    output_line("%s", hash);
}

const struct flag passwd_flags[] = {
    {"pass p", FLAG_TEXT, "TEXT", NULL, "the password, which other users can see here ($PASSWORD)"},
    {"generate g", FLAG_SWITCH, NULL, NULL, "choose a random password, and show it on the standard error"},
    {"cost c", FLAG_NUMBER, "N", NULL, "bcrypt's cost; each step doubles the time of a login (11)"},
    FLAGS_END,
};
