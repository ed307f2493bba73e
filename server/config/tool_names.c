/* The words on the command line that select a tool. */
#include "base/array.h"
#include "base/spelling.h"
#include "server/commands/cli/table.h"
#include "server/config/flags.h"
#include "server/config/tools.h"

#include <stdio.h>

#define CLIENT_ROW(names, operands, run, flags, more_flags, summary, subcommands) {names, "cli", summary},
#define TOOL_ROW(name, summary)                                                   {name, name, summary},
static const struct {
    const char *names, *tool, *summary;
} commands[] = {CLIENT_COMMANDS(CLIENT_ROW) OTHER_TOOLS(TOOL_ROW)};

/* As with the `nats` tool, the connection options may precede the command. */
#define OPTION_ROW(names, kind, value, help) {names, value},
static const struct option_row {
    const char *names, *value; /* A switch has no value. */
} options[] = {CONNECTION_OPTIONS(OPTION_ROW)};

/* Removes the first name from a space-separated list, and returns it. */
static slice take_name(const char **names)
{
    slice name = slice_make(*names, strcspn(*names, " "));
    *names += name.len + ((*names)[name.len] == ' ');
    return name;
}

static bool has_name(const char *names, slice word)
{
    while (*names != '\0') {
        if (slice_eq(take_name(&names), word))
            return true;
    }
    return false;
}

static const struct option_row *option_of(slice name)
{
    bool negated = slice_starts(name, SLICE_LIT("no-"));
    for (size_t i = 0; i < countof(options); i++) {
        if (has_name(options[i].names, name) ||
            (negated && options[i].value == NULL && has_name(options[i].names, slice_from(name, 3))))
            return &options[i];
    }
    return NULL;
}

void tools_print_usage(void)
{
    puts("Commands (midge COMMAND --help describes each):");
    for (size_t i = 0; i < countof(commands); i++)
        printf("    %-32.*s %.*s\n", (int)strcspn(commands[i].names, " "), commands[i].names,
               (int)strcspn(commands[i].summary, ".\n"), commands[i].summary);
    puts("\nmidge --advice is like -t, and also lists what else can be hardened.\n");
}

/* Returns an option without its dashes and its value, or an empty slice for any other argument. */
static slice name_of(const char *arg)
{
    const char *name = arg + strspn(arg, "-");
    return name == arg || name > arg + 2 ? SLICE_EMPTY : slice_make(name, strcspn(name, "="));
}

static const char *tool_of(const char *word)
{
    for (size_t i = 0; i < countof(commands); i++) {
        if (has_name(commands[i].names, slice_str(word)))
            return commands[i].tool;
    }
    return NULL;
}

int tools_connection_option(int argc, char **argv)
{
    slice name = name_of(argv[0]);
    bool has_value = strchr(argv[0], '=') != NULL;
    if (slice_eq_str(name, "s")) /* The server's own -s needs no value, so another flag may follow it. */
        return has_value ? 1 : argc > 1 && argv[1][0] != '-' ? 2 : 0;
    const struct option_row *option = option_of(name);
    if (option != NULL && option->value != NULL)
        return has_value || argc == 1 ? 1 : 2;
    return option != NULL || (strncmp(argv[0], "-s", 2) == 0 && !flags_has(name)) ? 1 : 0;
}

/* Returns whether this connection option, which takes up `used` arguments, cannot be one of the server's
 * flags. */
static bool is_only_for_clients(char **option, int used)
{
    slice name = name_of(option[0]);
    if (slice_eq_str(name, "s"))
        return used == 2 && flags_action_of_word(slice_str(option[1])) == FLAGS_BAD;
    return option_of(name) != NULL && !flags_has(name);
}

struct front {
    int end;         /* the position of the first argument that is no connection option or request for help */
    int help;        /* the position of the word `help`, or 0 */
    bool for_client; /* One of the options is valid only for client commands. */
};

static struct front scan_leading_options(int argc, char **argv)
{
    struct front f = {.end = 1};
    while (f.end < argc) {
        int used = tools_connection_option(argc - f.end, argv + f.end);
        if (used == 0 && !has_name("help --help -h --", slice_str(argv[f.end])))
            break;
        f.for_client |= used > 0 && is_only_for_clients(argv + f.end, used);
        f.help = strcmp(argv[f.end], "help") == 0 ? f.end : f.help;
        f.end += used > 0 ? used : 1;
    }
    return f;
}

const char *tools_select(int argc, char **argv)
{
    const struct front f = scan_leading_options(argc, argv);
    const char *tool = f.end < argc ? tool_of(argv[f.end]) : NULL;
    return tool != NULL ? tool : f.for_client ? "cli" : NULL;
}

void tools_put_command_first(int argc, char **argv)
{
    static char help[] = "--help";
    const struct front f = scan_leading_options(argc, argv);
    if (f.end == argc || tool_of(argv[f.end]) == NULL)
        return;
    char *command = argv[f.end];
    if (f.help != 0)
        argv[f.help] = help;
    memmove(argv + 2, argv + 1, (size_t)(f.end - 1) * sizeof *argv);
    argv[1] = command;
}

slice tools_nearest(slice word)
{
    struct spelling s = spelling_of(word);
    s.slips += word.len == 3; /* Allow one more typing error in a word of three letters, such as "pbu". */
    for (size_t i = 0; i < countof(commands); i++) {
        if (has_name(commands[i].names, word))
            return word;
        for (const char *names = commands[i].names; *names != '\0';) {
            bool is_main = names == commands[i].names;
            slice name = take_name(&names);
            /* Too many words resemble a short name, as "stop" does "top". */
            if (name.len > 3 || (is_main && (word.len <= 3 || word.ptr[0] == name.ptr[0])))
                spelling_offer(&s, name);
        }
    }
    return s.nearest;
}
