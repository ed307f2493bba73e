#include "server/commands/cli/help.h"

#include "base/array.h"
#include "server/commands/cli/man_notes.h"

enum { HELP_COLUMN = 30 };

/* Returns "-f, --force" or "--size SIZE". */
static slice flag_synopsis(const struct flag *f)
{
    slice rest = slice_str(f->names), name = cli_split(&rest, ' '), alias = cli_split(&rest, ' ');
    return cli_format("%s--%.*s%s%s", alias.len == 1 ? cli_str(cli_format("-%c, ", alias.ptr[0])) : "",
                      CLI_S(name), f->value != NULL ? " " : "", f->value != NULL ? f->value : "");
}

static const char *aliases_of(const struct command *c)
{
    const char *blank = strchr(c->names, ' ');
    return blank != NULL ? blank + 1 : NULL;
}

static void print_flags(FILE *to, const struct flag *f)
{
    for (; f != NULL && f->names != NULL; f++) {
        if (f->help == NULL)
            continue;
        slice text = flag_synopsis(f);
        int n = fprintf(to, "  %s%.*s ", text.ptr[1] == '-' ? "    " : "", CLI_S(text));
        fprintf(to, "%s%*s%s\n", n >= HELP_COLUMN ? "\n" : "",
                n >= HELP_COLUMN ? HELP_COLUMN : HELP_COLUMN - n, "", f->help);
    }
}

void help_print(FILE *to, const char *path, const struct command *c, const struct flag *common)
{
    const char *operands = c->commands == NULL ? c->operands : c->run != NULL ? "[COMMAND]" : "COMMAND";
    fprintf(to, "usage: %s %s%s[options]\n\n%s\n", path, operands, operands[0] != '\0' ? " " : "",
            c->summary);
    if (aliases_of(c) != NULL)
        fprintf(to, "Aliases: %s\n", aliases_of(c));
    fputc('\n', to);
    for (const struct command *sub = c->commands; sub != NULL && sub->names != NULL; sub++)
        fprintf(to, "  %-34s %.*s\n",
                cli_str(cli_format("%.*s %s", CLI_S(main_name(sub->names)), sub->operands)),
                (int)strcspn(sub->summary, "\n"), sub->summary);
    if (c->run == NULL)
        return;
    if (c->commands != NULL)
        fputc('\n', to);
    print_flags(to, c->flags);
    print_flags(to, c->more_flags);
    if (c->more_flags != no_connection) {
        fputs("\nConnection:\n", to);
        print_flags(to, common);
    }
}

/* ---- the man page ---- */

/* Prints a line of text that roff must not interpret. */
static void roff_line(const char *macro, slice text)
{
    fputs(macro, stdout);
    for (size_t i = 0; i < text.len; i++) {
        char c = (char)text.ptr[i];
        if ((i == 0 || text.ptr[i - 1] == '\n') && (c == '.' || c == '\''))
            fputs("\\&", stdout);
        if (c == '-' || c == '\\')
            fputs(c == '-' ? "\\-" : "\\e", stdout);
        else
            putchar(c);
    }
    putchar('\n');
}

static void man_flags(const struct flag *f)
{
    for (; f != NULL && f->names != NULL; f++) {
        if (f->help != NULL) {
            roff_line(".TP\n.B ", flag_synopsis(f));
            roff_line("", slice_str(f->help));
        }
    }
}

/* Prints a table of flags. A long table that several commands share is printed only with the first of them.
 * Returns that command's path, or NULL if this call has printed the table. `named` is the result for the
 * command's other table. */
static const char *man_table(const struct flag *table, const char *path, const char *named)
{
    enum { SHARED_MIN = 6 };
    static struct printed {
        struct printed *next;
        const struct flag *table;
        const char *path;
    } *all;
    size_t count = 0;
    while (table != NULL && table[count].names != NULL)
        count++;
    for (const struct printed *p = all; p != NULL && count >= SHARED_MIN; p = p->next) {
        if (p->table == table) {
            if (p->path != named)
                roff_line(".PP\n", cli_format("It shares options with `%s`.", p->path));
            return p->path;
        }
    }
    struct printed *p = cli_alloc(sizeof *p);
    *p = (struct printed){all, table, path};
    all = p;
    man_flags(table);
    return NULL;
}

static void man_commands(const struct command *c, const char *parent)
{
    for (; c != NULL && c->names != NULL; c++) {
        const char *path = cli_str(cli_format("%s %.*s", parent, CLI_S(main_name(c->names))));
        roff_line(".SS ", cli_format("%s%s%s", path, c->operands[0] != '\0' ? " " : "", c->operands));
        roff_line("", slice_str(c->summary));
        if (aliases_of(c) != NULL)
            roff_line("Aliases: ", slice_str(aliases_of(c)));
        man_table(c->more_flags, path, man_table(c->flags, path, NULL));
        man_commands(c->commands, path);
    }
}

void help_print_man_page(const struct command *top, const struct flag *common)
{
    puts(".\\\" `midge-cli --help-man` prints this page from the table of commands.\n"
         ".TH MIDGE-CLI 1 \"\" midge \"User Commands\"\n"
         ".SH NAME\nmidge-cli \\- the client commands of midge\n"
         ".SH SYNOPSIS\n.B midge\n.I command\n.RI [ subcommand ]\n.RI [ operands ]\n.RI [ options ]\n"
         ".SH DESCRIPTION\n"
         "Talks to a NATS server. Commands and options have the names of the\n.B nats\ntool.\n"
         "A command that destroys data asks first; without a terminal it needs\n.BR \\-\\-force .\n"
         ".SH CONNECTION OPTIONS\n"
         "They may also precede the command. An option wins over its variable, and that over the context.");
    man_flags(common);
    puts(".SH COMMANDS");
    man_commands(top->commands, top->names);
    puts(".SH NOTES");
    for (size_t i = 0; i < countof(man_notes); i++) {
        if (man_notes[i].title != NULL)
            roff_line(".SS ", slice_str(man_notes[i].title));
        else
            puts(".PP");
        roff_line("", slice_str(man_notes[i].text));
    }
    puts(".SH FILES\n.TP\n.I ~/.config/nats/context/\nthe contexts, which the\n.B nats\ntool shares\n"
         ".SH EXIT STATUS\n"
         "0 for success; 1 if the server refused or a file could not be used; 2 for a wrong command line;\n"
         "3 without a connection or after a refused login; 4 if the named item does not exist;\n"
         "5 without a reply; 6 if\n.B apply \\-\\-check\nfinds a change to make.\n"
         ".SH SEE ALSO\n.BR midge (1),\n.BR midge\\-creds (1),\n.BR midge\\-store (1)");
}
