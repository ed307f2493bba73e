/* arguments.h: the command line of the client commands, which tables of commands and flags describe.
 *
 * arguments_parse checks every value against its flag's kind before a command runs, so a mistake changes
 * nothing. The tables also give the help, the man page (help.h) and completion. Flags may stand anywhere,
 * as `--name value`, `--name=value` or `-n value`, and `--no-name` turns a switch off. One dash will do,
 * and short switches combine, as in -Jq. */
#ifndef SERVER_CLI_ARGUMENTS_H
#define SERVER_CLI_ARGUMENTS_H

#include "server/commands/cli/cli.h"

enum flag_kind {
    FLAG_SWITCH,
    FLAG_DENIAL, /* A switch that sets its JSON member to the opposite value. */
    FLAG_TEXT,
    FLAG_NUMBER,    /* a whole number, or -1 for "unlimited" */
    FLAG_SIZE,      /* bytes, such as 10MB, or -1 */
    FLAG_DURATION,  /* such as 1h30m or 7d */
    FLAG_DURATIONS, /* A comma-separated list of durations. */
    FLAG_LIST,      /* texts with commas or blanks between them; the flag may be repeated */
    FLAG_PAIRS,     /* KEY=VALUE; the flag may be repeated, and an empty value removes the key */
    FLAG_CHOICE,    /* one of the words of `value` */
};

struct flag {
    const char *names; /* the name and its aliases, with blanks between them; one letter is a short flag */
    enum flag_kind kind;
    /* The value's placeholder in the help. For FLAG_CHOICE, the allowed words separated by |. */
    const char *value;
    const char *member; /* the path in a request's JSON that flags_apply sets, or NULL */
    /* The help text. NULL hides a flag that is accepted only because the `nats` tool has it. */
    const char *help;
};

#define FLAG_FORCE {"force f", FLAG_SWITCH, NULL, NULL, "do not ask first"}
#define FLAG_JSON  {"json j", FLAG_SWITCH, NULL, NULL, "print JSON"}
#define FLAG_PROGRESS \
    {"progress", FLAG_SWITCH, NULL, NULL, "show progress on a terminal (on; --no-progress turns it off)"}
#define FLAGS_END {NULL, FLAG_SWITCH, NULL, NULL, NULL}

struct command {
    const char *names;    /* the name and its aliases */
    const char *operands; /* such as "STREAM [FILE]"; brackets mark optional ones, and ... repeats the last */
    void (*run)(void);
    const struct flag *flags, *more_flags; /* each ends with FLAGS_END; either may be NULL */
    const char *summary;                   /* Lists of commands show only its first line. */
    /* The subcommands, terminated by an entry whose `names` is NULL. If the command also has `run`, that runs
     * when no subcommand is named. */
    const struct command *commands;
};

/* As a command's `more_flags`, these tables mark that it reads no connection settings. With saves_connection
 * its help still shows the connection options. */
extern const struct flag no_connection[], saves_connection[];

/* Returns the first name in `names`, which has a name and its aliases, separated by blanks. */
slice main_name(const char *names);
bool names_have(const char *names, slice word);

/* Parses the command line and returns the command to run. If help or completions were requested, prints them
 * and exits. `argv` has no program name. `common` has the flags that every command takes. */
const struct command *arguments_parse(int argc, char **argv, const struct command *top,
                                      const struct flag *common);

const struct command *arguments_top(void);
/* Prints a command's subcommands and flags, one on each line. `common` may be NULL. */
void arguments_print_words(const struct command *, const struct flag *common);

size_t operand_count(void);
/* Appends an operand that the user has omitted. The text must stay valid until the process exits. */
void operand_add(const char *text);
const char *operand(size_t i); /* NULL if it was not given */
/* Returns whether a name may be one token of an API subject, and the name of a directory. */
bool name_is_token(const char *name);
/* Returns operand `i`, and fails if name_is_token rejects it. */
const char *operand_name(size_t i, const char *what);

/* Returns an operand that must be a number above 0. */
int64_t operand_number(size_t i, const char *what);

/* These functions look a flag up by its main name. The last occurrence on the command line counts. */
bool flag_given(const char *name);
bool flag_on(const char *name);
const char *flag_text(const char *name); /* NULL if it was not given */
int64_t flag_number(const char *name, int64_t otherwise);
/* Returns the value of the flag's i-th occurrence, or NULL. */
const char *flag_text_at(const char *name, size_t i);
/* Returns the same as flag_text, but fails if the flag was repeated. */
const char *flag_only_text(const char *name);

/* Returns a copy of the JSON object with the `member` of each flag that was given. */
slice flags_apply(slice object);

/* Reads a duration with the units of Go, and with d, w, M and y for 1, 7, 30 and 365 days. */
bool duration_read(slice text, int64_t *ns);
/* Reads a size as the configuration file writes it, and also with a fraction or the unit B. */
bool size_read(const char *text, int64_t *bytes);

#endif
