/* cli.h: what all client commands (`midge pub`, `midge stream`, ...) share: failure, memory, time and files.
 *
 * The program has one thread. No function of this directory returns an error that it can explain: it calls
 * cli_fail, which prints one line and ends the process. Memory comes from an arena and lives until the
 * process exits, or until the enclosing scope ends.
 *
 * Tests: commands, commands_everyday, commands_risks, client_js_commands */
#ifndef SERVER_CLI_CLI_H
#define SERVER_CLI_CLI_H

#include "base/duration.h"

#include <midge/memory.h>

#define CLI_NEVER INT64_MAX /* as a deadline */

/* For "%.*s". */
#define CLI_S(s) (int)(s).len, (const char *)slice_ptr(s)

/* The exit codes, as docs/commands.md promises them. */
enum cli_exit {
    CLI_FAILED = 1,      /* the server refused, or a file could not be used */
    CLI_USAGE = 2,       /* the command line is wrong */
    CLI_UNREACHABLE = 3, /* no connection, or a refused login */
    CLI_NOT_FOUND = 4,   /* no such stream, consumer, bucket, key or session */
    CLI_NO_REPLY = 5,    /* a timeout, or no responders */
    CLI_DIFFERS = 6,     /* `apply --check` has found that a change is needed */
};

/* Prints the message to stderr as one line, with control characters escaped, and exits. */
__attribute__((noreturn, format(printf, 2, 3))) void cli_fail(enum cli_exit code, const char *fmt, ...);
/* Appends a static text to the message of any later failure, or nothing for NULL. Returns the text that it
 * replaces. */
const char *cli_add_to_failure(const char *text);
/* Prints a line as cli_fail does, without exiting. */
__attribute__((format(printf, 1, 2))) void cli_note(const char *fmt, ...);

/* Returns zeroed memory. */
void *cli_alloc(size_t size);
/* Both return a text that is followed by a NUL. */
slice cli_copy(slice s);
__attribute__((format(printf, 1, 2))) slice cli_format(const char *fmt, ...);
static inline const char *cli_str(slice s)
{
    return (const char *)cli_copy(s).ptr;
}
/* Returns letters and digits that cannot be guessed. */
slice cli_random_text(size_t len);
/* Returns an empty buffer that grows in the current scope. */
struct codec_out cli_buffer(void);

/* A loop that may run for long frees each round's memory with a scope. Scopes nest. */
struct arena;
struct arena *cli_scope_begin(void);
void cli_scope_end(struct arena *outer);

struct env *cli_env(void);
int64_t cli_now(void); /* monotonic ns */
void cli_sleep(int64_t ns);

/* Returns the contents of a file of at most `most` bytes. The path "-" means the standard input. */
slice cli_read_file(const char *path, size_t most);
/* Removes the text up to the first `separator` from *rest and returns it, without surrounding white space. */
slice cli_split(slice *rest, char separator);

#endif
