/* The client commands against a scripted server. The linker replaces their sockets, clock and exit, so
 * nothing is dialled.
 *
 * The first byte of the input is the letter of one of the `command_lines`, and the rest of its line names the
 * servers. Each step starts with "\n@" and is the result of one read: "@ TEXT" is a text and "@:TEXT" a
 * message, as in script.h, and "@{...}" is the reply to the last request. ~R is that request's inbox. */
#include "fuzz.h"
#include "script.h"
#include "server/commands/cli/commands.h"

/* A process has one connection, whose private state each input must reset. */
#include "server/commands/cli/connection.c"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <unistd.h>

enum { WORDS_MAX = 8, DEPTH_MAX = 8 };

static const char *const command_lines[] = {"sub s",
                                            "request s x",
                                            "reply s x",
                                            "stream ls",
                                            "stream info S",
                                            "stream info S --json",
                                            "stream view S",
                                            "stream get S 1",
                                            "stream edit S --max-msgs 1 --force",
                                            "consumer ls S",
                                            "consumer info S C",
                                            "consumer next S C",
                                            "consumer redrive S C",
                                            "kv ls",
                                            "kv get B k",
                                            "kv watch B",
                                            "cluster info",
                                            "cluster step-down S",
                                            "mqtt ls",
                                            "mqtt rm id --force"};

static const struct command commands[] = {
    {"sub", "SUBJECT", run_sub, sub_flags, NULL, "", NULL},
    {"request", "SUBJECT BODY", run_request, request_flags, NULL, "", NULL},
    {"reply", "SUBJECT BODY", run_reply, reply_flags, NULL, "", NULL},
    {"stream", "", NULL, NULL, NULL, "", stream_commands},
    {"consumer", "", NULL, NULL, NULL, "", consumer_commands},
    {"kv", "", NULL, NULL, NULL, "", kv_commands},
    {"cluster", "", NULL, NULL, NULL, "", cluster_commands},
    {"mqtt", "", NULL, NULL, NULL, "", mqtt_commands},
    COMMANDS_END,
};

static struct {
    jmp_buf exit;
    bool parsed; /* the command line was accepted */
    struct settings settings;
    slice steps;
    int64_t now;
    struct arena *scopes[DEPTH_MAX];
    size_t depth;
} run;

static slice take_step(void)
{
    const uint8_t *end = memmem(run.steps.ptr, run.steps.len, "\n@", 2);
    slice step = slice_first(run.steps, end == NULL ? run.steps.len : (size_t)(end - run.steps.ptr));
    run.steps = slice_from(run.steps, step.len + 2);
    return step;
}

#define WRAPPED(name) extern __typeof__(name) __wrap_##name, __real_##name
WRAPPED(settings_get);
WRAPPED(cli_now);
WRAPPED(cli_sleep);
WRAPPED(cli_fail);
WRAPPED(cli_note);
WRAPPED(cli_scope_begin);
WRAPPED(cli_scope_end);
WRAPPED(cli_socket_connect);
WRAPPED(cli_socket_start_tls);
WRAPPED(cli_socket_write);
WRAPPED(cli_socket_read);

const struct settings *__wrap_settings_get(void)
{
    return &run.settings;
}

int64_t __wrap_cli_now(void)
{
    return run.now;
}

void __wrap_cli_sleep(int64_t ns)
{
    run.now += ns;
}

void __wrap_cli_fail(enum cli_exit code, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    vfprintf(run.parsed ? stdout : stderr, fmt, args);
    va_end(args);
    fuzz_check(code != 0 && run.parsed);
    longjmp(run.exit, 1);
}

void __wrap_cli_note(const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    vprintf(fmt, args);
    va_end(args);
}

struct arena *__wrap_cli_scope_begin(void)
{
    return run.scopes[run.depth++] = __real_cli_scope_begin();
}

void __wrap_cli_scope_end(struct arena *outer)
{
    run.depth--;
    __real_cli_scope_end(outer);
}

bool __wrap_cli_socket_connect(struct cli_socket *s, struct env *env, int64_t deadline, const char *host,
                               uint16_t port)
{
    fuzz_check(host[0] != '\0' && strpbrk(host, "@/ ") == NULL && port != 0);
    *s = (struct cli_socket){.env = env, .deadline = deadline, .fd = -1};
    return true;
}

bool __wrap_cli_socket_start_tls(struct cli_socket *s, struct net_tls_context *ctx, const char *host)
{
    return s != NULL && ctx != NULL && host != NULL;
}

/* Whatever the server has sent, the command writes valid protocol. */
bool __wrap_cli_socket_write(struct cli_socket *s, slice bytes)
{
    struct codec_client parser;
    struct codec_client_event event;
    (void)s;
    codec_client_init(&parser);
    while (bytes.len > 0)
        fuzz_check(codec_client_next(&parser, &bytes, &event) == CODEC_EVENT);
    return true;
}

/* An empty step is a timeout. The end of the script interrupts the command. */
ssize_t __wrap_cli_socket_read(struct cli_socket *s, void *buf, size_t size)
{
    struct script_values values = {.server_id = ""};
    struct byte_buf bytes = {0};
    if (run.steps.len == 0)
        longjmp(run.exit, 1);
    slice step = take_step();
    if (step.len == 0) {
        run.now = s->deadline;
        return -1;
    }
    snprintf(values.reply, sizeof values.reply, "%s.%llu", nc.inbox != NULL ? nc.inbox : "none", nc.inboxes);
    if (step.ptr[0] == '{')
        script_message(cli_format("MSG ~R 1\n%.*s", CLI_S(step)), &values, &bytes);
    else if (step.ptr[0] == ':')
        script_message(slice_from(step, 1), &values, &bytes);
    else
        script_expand(slice_from(step, 1), false, &values, &bytes);
    slice given = slice_first(buf_view(&bytes), size);
    memcpy(buf, slice_ptr(given), given.len);
    buf_free(&bytes);
    return (ssize_t)given.len;
}

static void run_command(slice line)
{
    static const struct command top = {"midge", "", NULL, NULL, NULL, "", commands};
    char *argv[WORDS_MAX + 1] = {NULL};
    int argc = 0;
    cli_scope_begin();
    run.settings = (struct settings){.urls = cli_str(take_step()),
                                     .name = "midge",
                                     .inbox_prefix = "_I",
                                     .api_prefix = "$JS.API",
                                     .timeout = 5 * NS_PER_SECOND};
    while (line.len > 0)
        argv[argc++] = (char *)(uintptr_t)cli_str(cli_split(&line, ' '));
    const struct command *c = arguments_parse(argc, argv, &top, connection_flags);
    run.parsed = true;
    c->run();
}

static void reset(void)
{
    for (struct nats_message m; nc.kept != NULL;)
        connection_next(&m, 0);
    for (size_t i = 0; i <= SUBS_MAX; i++) {
        free(nc.subs[i].subject);
        free(nc.subs[i].queue);
    }
    free(nc.in.ptr);
    free(nc.out.ptr);
    free(nc.info_strings);
    free(nc.inbox);
    memset(&nc, 0, sizeof nc);
    while (run.depth > 0)
        cli_scope_end(run.scopes[run.depth - 1]);
    memset(&run, 0, sizeof run);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    int shown = dup(STDOUT_FILENO), hidden = open("/dev/null", O_WRONLY | O_CLOEXEC);
    fuzz_check(getenv("LOG") != NULL || dup2(hidden, STDOUT_FILENO) >= 0);
    run.steps = slice_make(data + 1, size - 1);
    if (setjmp(run.exit) == 0)
        run_command(slice_str(
            command_lines[(uint8_t)(data[0] - 'a') % (sizeof command_lines / sizeof command_lines[0])]));
    reset();
    fuzz_check(fflush(stdout) == 0 && dup2(shown, STDOUT_FILENO) >= 0 && close(shown) == 0 &&
               close(hidden) == 0);
    return 0;
}
