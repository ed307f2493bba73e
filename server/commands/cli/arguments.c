#include "server/commands/cli/arguments.h"

#include "base/spelling.h"
#include "server/commands/cli/help.h"
#include "server/commands/cli/json.h"

#include <errno.h>
#include <midge/duration.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

enum { TABLES = 3 };

const struct flag no_connection[] = {FLAGS_END}, saves_connection[] = {FLAGS_END};

struct given {
    const struct flag *flag;
    const char *text;
    int64_t number; /* The parsed value. A switch has 1 or 0. */
};

static struct {
    const struct command *top, *command;
    const char *path; /* "midge stream add" */
    const struct flag *tables[TABLES];
    struct given *given;
    size_t given_count;
    const char **operands;
    size_t operand_count;
} line;

/* ---- names ---- */

slice main_name(const char *names)
{
    slice rest = slice_str(names);
    return cli_split(&rest, ' ');
}

static bool has_word(const char *words, char separator, slice word)
{
    for (slice rest = slice_str(words); rest.len > 0;) {
        if (slice_eq(cli_split(&rest, separator), word))
            return true;
    }
    return false;
}

bool names_have(const char *names, slice word)
{
    return has_word(names, ' ', word);
}

static const char *spelling_hint(const struct spelling *s, const char *prefix)
{
    return s->nearest.len == 0 ? ""
                               : cli_str(cli_format(" (did you mean %s%.*s?)", prefix, CLI_S(s->nearest)));
}

static bool is_switch(const struct flag *f)
{
    return f->kind == FLAG_SWITCH || f->kind == FLAG_DENIAL;
}

static const struct flag *find_flag(slice name, struct spelling *near)
{
    for (size_t t = 0; t < TABLES; t++) {
        for (const struct flag *f = line.tables[t]; f != NULL && f->names != NULL; f++) {
            if (has_word(f->names, ' ', name))
                return f;
            spelling_offer(near, main_name(f->names));
        }
    }
    return NULL;
}

/* ---- values ---- */

bool duration_read(slice text, int64_t *ns)
{
    static const char units[] = "dwMy";
    static const int days[] = {1, 7, 30, 365};
    const char *at = cli_str(text), *unit;
    double total = 0;
    int64_t rest = 0;
    for (char *end; *at >= '0' && *at <= '9'; at = end + 1) {
        double n = strtod(at, &end);
        if (*end == '\0' || (unit = strchr(units, *end)) == NULL)
            break;
        total += n * days[unit - units] * 86400 * (double)NS_PER_SECOND;
    }
    if ((*at != '\0' || text.len == 0) &&
        codec_duration_read(slice_str(at), &rest, NULL) != CODEC_DURATION_OK)
        return false;
    if (rest < 0 || total + (double)rest >= (double)(INT64_MAX / 2))
        return false;
    *ns = (int64_t)total + rest;
    return true;
}

bool size_read(const char *text, int64_t *bytes)
{
    char *end;
    int64_t unit = 1;
    if (*text < '0' || *text > '9')
        return false;
    double n = strtod(text, &end);
    if (codec_size_read(slice_str(text), bytes))
        return true;
    end += *end == ' ';
    if (strcasecmp(end, "b") != 0 && (*end == '\0' || !codec_size_read(cli_format("1%s", end), &unit)))
        return false;
    *bytes = n * (double)unit < (double)(INT64_MAX / 2) ? (int64_t)(n * (double)unit) : -1;
    return *bytes >= 0;
}

static bool number_read(const char *text, int64_t *n)
{
    char *end;
    errno = 0;
    *n = strtoll(text, &end, 10);
    return *text != '\0' && *end == '\0' && errno == 0 && *n >= -1;
}

/* Parses the flag's value. Returns NULL if it is valid, and otherwise a description of the expected value. */
static const char *check_value(struct given *g)
{
    const struct flag *f = g->flag;
    bool unlimited = strcmp(g->text, "-1") == 0;
    slice rest = slice_str(g->text);
    g->number = f->kind == FLAG_DURATION ? 0 : -1;
    switch (f->kind) {
    case FLAG_SWITCH:
    case FLAG_DENIAL:
        g->number = strcmp(g->text, "true") == 0;
        return g->number != 0 || strcmp(g->text, "false") == 0 ? NULL : "true or false";
    case FLAG_NUMBER:
        return number_read(g->text, &g->number) ? NULL : "a whole number";
    case FLAG_SIZE:
        return unlimited || size_read(g->text, &g->number) ? NULL : "a size such as 512KB or 1.5GB";
    case FLAG_DURATION:
        return unlimited || duration_read(rest, &g->number) ? NULL : "a duration such as 30s, 1h30m or 7d";
    case FLAG_DURATIONS:
        if (has_word("linear none", ' ', rest)) /* The command itself replaces these two words. */
            return NULL;
        while (rest.len > 0) {
            if (!duration_read(cli_split(&rest, ','), &g->number))
                return "durations such as 1s,10s,1m";
        }
        return NULL;
    case FLAG_PAIRS:
        return g->text[0] != '=' && strchr(g->text, '=') != NULL ? NULL : "KEY=VALUE";
    case FLAG_CHOICE:
        /* The `nats` tool accepts these abbreviations. */
        if (strcmp(g->text, "work") == 0 || strcmp(g->text, "workq") == 0)
            g->text = "workqueue";
        if (strcmp(f->value, "file|memory") == 0 && names_have("f m", rest))
            g->text = g->text[0] == 'f' ? "file" : "memory";
        return has_word(f->value, '|', slice_str(g->text)) ? NULL : f->value;
    case FLAG_TEXT:
    case FLAG_LIST:
        break;
    }
    return NULL;
}

/* ---- completion ---- */

const struct command *arguments_top(void)
{
    return line.top;
}

void arguments_print_words(const struct command *c, const struct flag *common)
{
    const struct flag *tables[TABLES] = {c->flags, c->more_flags, common};
    for (const struct command *sub = c->commands; sub != NULL && sub->names != NULL; sub++)
        printf("%.*s\n", CLI_S(main_name(sub->names)));
    for (size_t t = 0; t < TABLES; t++) {
        for (const struct flag *f = tables[t]; f != NULL && f->names != NULL; f++) {
            if (f->help != NULL)
                printf("--%.*s\n", CLI_S(main_name(f->names)));
        }
    }
}

/* ---- parsing ---- */

static void enter_subcommand(const char *word)
{
    struct spelling near = spelling_of(slice_str(word));
    const struct command *c = line.command->commands;
    for (; c->names != NULL && !has_word(c->names, ' ', slice_str(word)); c++)
        spelling_offer(&near, main_name(c->names));
    if (c->names == NULL)
        cli_fail(CLI_USAGE, "`%s` has no command \"%s\"%s", line.path, word, spelling_hint(&near, ""));
    line.command = c;
    line.path = cli_str(cli_format("%s %.*s", line.path, CLI_S(main_name(c->names))));
    line.tables[0] = c->flags;
    line.tables[1] = c->more_flags;
}

/* Returns whether the argument is a long flag with one dash, as the server's flags may be written. */
static bool has_one_dash(const char *arg)
{
    slice name = slice_make(arg + 1, strcspn(arg + 1, "="));
    struct spelling unused = spelling_of(name);
    return name.len > 1 && (find_flag(name, &unused) != NULL || slice_starts(name, SLICE_LIT("no-")));
}

/* Takes the switches at the start of a group such as -Jq, and returns the rest as a short flag. */
static const char *parse_grouped_switches(const char *arg)
{
    const char *rest = arg + 1;
    for (; rest[1] != '\0' && rest[1] != '='; rest++) {
        struct spelling unused = spelling_of(SLICE_EMPTY);
        const struct flag *f = find_flag(slice_make(rest, 1), &unused);
        if (f == NULL || !is_switch(f))
            break;
        line.given[line.given_count++] = (struct given){f, "true", 1};
    }
    return cli_str(cli_format("-%s", rest));
}

/* Takes the flag at args[0]. Returns the number of arguments that it has used. */
static int parse_flag(char **args)
{
    bool has_two_dashes = args[0][1] == '-', is_long = has_two_dashes || has_one_dash(args[0]);
    const char *text = is_long ? args[0] + (has_two_dashes ? 2 : 1) : parse_grouped_switches(args[0]) + 1;
    const char *equals = is_long ? strchr(text, '=') : NULL;
    slice name = slice_make(text, !is_long ? 1 : equals != NULL ? (size_t)(equals - text) : strlen(text));
    struct spelling near = spelling_of(is_long ? name : slice_str(text));
    struct given g = {.flag = find_flag(name, &near)};
    g.text = equals != NULL ? equals + 1 : !is_long && text[1] != '\0' ? text + 1 + (text[1] == '=') : NULL;
    if (g.flag == NULL && g.text == NULL && slice_starts(name, SLICE_LIT("no-"))) {
        g.flag = find_flag(slice_from(name, 3), &near);
        g.flag = g.flag != NULL && is_switch(g.flag) ? g.flag : NULL;
        g.text = "false";
    }
    if (g.flag == NULL)
        cli_fail(CLI_USAGE, "`%s` has no option %s%.*s%s", line.path, is_long ? "--" : "-", CLI_S(name),
                 spelling_hint(&near, "--"));
    int used = g.text == NULL && !is_switch(g.flag) ? 2 : 1;
    g.text = g.text != NULL ? g.text : used == 2 ? args[1] : "true";
    if (g.text == NULL)
        cli_fail(CLI_USAGE, "%s needs a value", args[0]);
    const char *wanted = check_value(&g);
    if (wanted != NULL)
        cli_fail(CLI_USAGE, "--%.*s takes %s, not \"%s\"", CLI_S(main_name(g.flag->names)), wanted, g.text);
    line.given[line.given_count++] = g;
    return used;
}

static void check_operands(void)
{
    const char *usage = line.command->operands;
    size_t least = 0, most = 0;
    for (slice rest = slice_str(usage); rest.len > 0; most++)
        least += cli_split(&rest, ' ').ptr[0] != '[';
    if (line.operand_count < least)
        cli_fail(CLI_USAGE, "usage: %s %s", line.path, usage);
    if (line.operand_count > most && strstr(usage, "...") == NULL)
        cli_fail(CLI_USAGE, "unexpected \"%s\"; usage: %s %s", line.operands[most], line.path, usage);
}

const struct command *arguments_parse(int argc, char **argv, const struct command *top,
                                      const struct flag *common)
{
    bool help = false, complete = false, man = false, flags_ended = false;
    memset(&line, 0, sizeof line);
    line.top = line.command = top;
    line.path = top->names;
    line.tables[0] = top->flags;
    line.tables[TABLES - 1] = common;
    size_t letters = 0; /* An upper bound on the number of flags, because each letter may be a switch. */
    for (int i = 0; i < argc; i++)
        letters += argv[i][0] == '-' ? strcspn(argv[i], "=") : 0;
    line.given = cli_alloc(letters * sizeof *line.given);
    line.operands = cli_alloc((size_t)argc * sizeof *line.operands);
    for (int i = 0; i < argc; i++) {
        const char *a = argv[i];
        bool is_flag = !flags_ended && a[0] == '-' && a[1] != '\0' && (a[1] < '0' || a[1] > '9');
        if (is_flag && strcmp(a, "--") == 0)
            flags_ended = true;
        else if (is_flag && strcmp(a, "--complete") == 0)
            complete = true;
        else if (is_flag && strcmp(a, "--help-man") == 0)
            man = true;
        else if (is_flag ? strcmp(a, "--help") == 0 || strcmp(a, "-h") == 0
                         : line.command->commands != NULL && strcmp(a, "help") == 0)
            help = true;
        else if (is_flag)
            i += parse_flag(argv + i) - 1;
        else if (line.command->commands != NULL)
            enter_subcommand(a);
        else if (i > 0 && !flags_ended && help &&
                 strcmp(argv[i - 1], "-h") == 0) /* The user may have meant -h as a host or header option. */
            cli_fail(CLI_USAGE, "-h asks for help, and takes no value such as \"%s\"", a);
        else
            line.operands[line.operand_count++] = a;
    }
    bool asked = complete || help || man;
    if (complete)
        arguments_print_words(line.command, common);
    else if (man)
        help_print_man_page(top, common);
    else if (help || line.command->run == NULL)
        help_print(help ? stdout : stderr, line.path, line.command, common);
    if (asked || line.command->run == NULL)
        exit(asked ? 0 : CLI_USAGE);
    check_operands();
    return line.command;
}

/* ---- the parsed operands and flags ---- */

size_t operand_count(void)
{
    return line.operand_count;
}

/* The array has room for one more operand, because it was sized for all arguments, including the command's
 * name. */
void operand_add(const char *text)
{
    line.operands[line.operand_count++] = text;
}

const char *operand(size_t i)
{
    return i < line.operand_count ? line.operands[i] : NULL;
}

bool name_is_token(const char *name)
{
    return name[0] != '\0' && strpbrk(name, " \t\r\n\f.*>/\\") == NULL;
}

const char *operand_name(size_t i, const char *what)
{
    const char *name = operand(i);
    if (name != NULL && !name_is_token(name))
        cli_fail(CLI_USAGE,
                 "\"%s\" is not a valid %s name: it must not be empty or contain blanks or . * > / \\", name,
                 what);
    return name;
}

int64_t operand_number(size_t i, const char *what)
{
    int64_t n;
    if (!number_read(operand(i), &n) || n <= 0)
        cli_fail(CLI_USAGE, "%s must be a number above 0, not \"%s\"", what, operand(i));
    return n;
}

static const struct given *last_given(const char *name)
{
    for (size_t i = line.given_count; i-- > 0;) {
        if (slice_eq_str(main_name(line.given[i].flag->names), name))
            return &line.given[i];
    }
    return NULL;
}

bool flag_given(const char *name)
{
    return last_given(name) != NULL;
}

bool flag_on(const char *name)
{
    return flag_number(name, 0) != 0;
}

const char *flag_text(const char *name)
{
    const struct given *g = last_given(name);
    return g == NULL ? NULL : g->text;
}

int64_t flag_number(const char *name, int64_t otherwise)
{
    const struct given *g = last_given(name);
    return g == NULL ? otherwise : g->number;
}

const char *flag_text_at(const char *name, size_t i)
{
    for (size_t k = 0; k < line.given_count; k++) {
        if (slice_eq_str(main_name(line.given[k].flag->names), name) && i-- == 0)
            return line.given[k].text;
    }
    return NULL;
}

const char *flag_only_text(const char *name)
{
    if (flag_text_at(name, 1) != NULL)
        cli_fail(CLI_USAGE, "--%s may be given only once", name);
    return flag_text(name);
}

/* Returns the values of all occurrences of a list flag as an array. */
static slice list_of(const struct flag *f)
{
    struct json_list array = json_list_new();
    const char *text;
    for (size_t i = 0; (text = flag_text_at(cli_str(main_name(f->names)), i)) != NULL; i++) {
        for (slice rest = slice_str(text); rest.len > 0;) {
            for (slice words = cli_split(&rest, ','); words.len > 0;) {
                slice word = cli_split(&words, ' ');
                int64_t ns = 0;
                if (word.len > 0)
                    json_list_add(&array, f->kind == FLAG_DURATIONS && duration_read(word, &ns)
                                              ? json_of_int(ns)
                                              : json_of_text(word));
            }
        }
    }
    return json_list_end(&array);
}

static slice value_of(const struct given *g, slice before)
{
    slice text = slice_str(g->text);
    switch (g->flag->kind) {
    case FLAG_SWITCH:
    case FLAG_DENIAL:
        return slice_str((g->number != 0) == (g->flag->kind == FLAG_SWITCH) ? "true" : "false");
    case FLAG_NUMBER:
    case FLAG_SIZE:
    case FLAG_DURATION:
        return json_of_int(g->number);
    case FLAG_LIST:
    case FLAG_DURATIONS:
        return list_of(g->flag);
    case FLAG_PAIRS: {
        slice key = cli_split(&text, '=');
        return json_set_key(before, key, text.len == 0 ? SLICE_EMPTY : json_of_text(text));
    }
    case FLAG_TEXT:
    case FLAG_CHOICE:
        break;
    }
    return json_of_text(text);
}

slice flags_apply(slice object)
{
    for (size_t i = 0; i < line.given_count; i++) {
        const struct given *g = &line.given[i];
        const char *member = g->flag->member;
        if (member != NULL) /* an empty text removes its member */
            object = json_set(object, member,
                              g->flag->kind == FLAG_TEXT && g->text[0] == '\0'
                                  ? SLICE_EMPTY
                                  : value_of(g, json_get(object, member)));
    }
    return object;
}
