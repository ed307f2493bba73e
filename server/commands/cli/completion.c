/* midge completion: prints the shells' scripts (cmake/package/), and the candidate words that those scripts
 * request. */
#include "base/array.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/bucket.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/settings.h"
#include "server/commands/cli/table.h"

#include <stdio.h>
#include <stdlib.h>

#define NO_FILES "-"

/* Mentioning __TIME__ here disables ccache's direct mode, which would miss changes of an #embed file. */
static const uint8_t bash_script[] = {
#embed "../../../cmake/package/midge.bash"
};
static const uint8_t zsh_script[] = {
#embed "../../../cmake/package/_midge"
};
static const uint8_t fish_script[] = {
#embed "../../../cmake/package/midge.fish"
};

static void run_bash(void)
{
    fwrite(bash_script, 1, sizeof bash_script, stdout);
}

static void run_zsh(void)
{
    fwrite(zsh_script, 1, sizeof zsh_script, stdout);
}

static void run_fish(void)
{
    fwrite(fish_script, 1, sizeof fish_script, stdout);
}

static const struct flag *flag_of(const struct command *c, const char *word)
{
    const struct flag *tables[] = {c->flags, c->more_flags, connection_flags};
    for (size_t t = 0; t < countof(tables); t++) {
        for (const struct flag *f = tables[t]; f != NULL && f->names != NULL; f++) {
            if (names_have(f->names, slice_str(word + strspn(word, "-"))))
                return f;
        }
    }
    return NULL;
}

static const struct command *subcommand_of(const struct command *c, const char *word)
{
    for (c = c->commands; c->names != NULL; c++) {
        if (names_have(c->names, slice_str(word)))
            return c;
    }
    return NULL;
}

static void print_values(const struct flag *f)
{
    if (f->kind == FLAG_CHOICE) {
        for (slice rest = slice_str(f->value); rest.len > 0;)
            puts(cli_str(cli_split(&rest, '|')));
    } else if (strcmp(f->names, "context") == 0) {
        context_print_names();
    }
}

/* Returns the prefix of the streams that a command's operand names, or NULL if it names none. */
static const char *stream_prefix_of(const struct command *group, const struct command *c, size_t given)
{
    slice rest = slice_str(c->operands), word = cli_split(&rest, ' ');
    if (given > 0 || c->commands != NULL)
        return NULL;
    if (names_have("BUCKET [BUCKET]", word))
        return names_have(group->names, SLICE_LIT("kv")) ? KV_PREFIX : OBJECT_PREFIX;
    return names_have("STREAM [STREAM]", word) ? "" : NULL;
}

/* Prints the names of the streams with this prefix, or of the consumers of `stream`. The line NO_FILES tells
 * the shell not to complete file names. The names come from the server of the environment variables or the
 * selected context, so none are printed if the command line may choose another server. */
static void print_names(const char *prefix, const char *stream, bool line_connects)
{
    puts(NO_FILES);
    if (line_connects || setenv("NATS_TIMEOUT", "1s", 1) != 0 || connection_try(true) != NULL)
        return;
    slice reply = api_optional(
        api_subject(stream != NULL ? cli_format("CONSUMER.NAMES.%s", stream) : SLICE_LIT("STREAM.NAMES")),
        SLICE_EMPTY);
    for (struct json_walk w = json_walk_of(json_get(reply, stream != NULL ? "consumers" : "streams"));
         json_next(&w);) {
        slice name = json_get_text(w.value, "");
        if (slice_starts(name, slice_str(prefix)) &&
            bucket_name_is_valid(cli_str(name))) /* Names with other characters would need shell quoting. */
            output_line("%.*s", CLI_S(slice_from(name, strlen(prefix))));
    }
}

static void run_next(void)
{
    const struct command *top = arguments_top(), *c = top, *group = top;
    const char *first = NULL; /* The first operand. */
    size_t given = 0;
    bool line_connects = false;
    const struct flag *open = NULL; /* the flag whose value comes next */
    for (size_t i = 0; i < operand_count() && c != NULL; i++) {
        const char *word = operand(i);
        if (open != NULL) {
            /* bash passes the equals sign as a word of its own. */
            open = strcmp(word, "=") == 0 ? open : NULL;
        } else if (word[0] == '-') {
            const struct flag *f = flag_of(c, word);
            open = f != NULL && f->value != NULL ? f : NULL;
            line_connects = line_connects || f == NULL || flag_of(top, word) == f;
            c = f == NULL && c == top && strchr(word, '=') == NULL ? NULL : c;
        } else if (c->commands != NULL && strcmp(word, "help") != 0) {
            group = c;
            c = subcommand_of(c, word);
        } else if (c->commands == NULL && given++ == 0) {
            first = word;
        }
    }
    if (c == NULL) /* The line is for the server or another tool. */
        exit(CLI_NOT_FOUND);
    if (open != NULL) {
        print_values(open);
        return;
    }
    arguments_print_words(c, c->more_flags == no_connection ? NULL : connection_flags);
    const char *prefix = stream_prefix_of(group, c, given);
    if (prefix != NULL)
        print_names(prefix, NULL, line_connects);
    else if (given == 1 && strstr(c->operands, "CONSUMER") != NULL && name_is_token(first))
        print_names("", first, line_connects);
#define NAME(name, summary) name "\n"
    if (c == top)
        fputs(OTHER_TOOLS(NAME), stdout);
}

const struct command completion_commands[] = {
    {"bash", "", run_bash, NULL, no_connection, "Use it with: source <(midge completion bash)", NULL},
    {"zsh", "", run_zsh, NULL, no_connection, "Use it with: source <(midge completion zsh)", NULL},
    {"fish", "", run_fish, NULL, no_connection, "Use it with: midge completion fish | source", NULL},
    {"next", "[WORD...]", run_next, NULL, no_connection,
     "Print what may follow these words. The scripts call it.", NULL},
    COMMANDS_END,
};
