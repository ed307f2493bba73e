/* midge consumer work: runs a program for each message of a consumer (docs/commands.md).
 *
 * The program's arguments come only from the command line. The message reaches it through its standard input
 * and environment variables, and never through a shell. */
#include "base/array.h"
#include "server/commands/cli/backoff.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/files.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/message_json.h"
#include "server/commands/cli/pulls.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    EXIT_GIVE_UP = 65,       /* With this exit code (EX_DATAERR) the program gives up on its message. */
    VARIABLE_MAX = 64 << 10, /* the most bytes of an environment variable; the kernel's limit is twice this */
    ACK_ATTEMPTS = 5,
    TAIL_MAX = 400, /* the last bytes of the program's stderr that a dead letter keeps */
};
#define POLL_MIN (NS_PER_SECOND / 2000)
#define POLL_MAX (NS_PER_SECOND / 20)

const struct flag work_flags[] = {
    {"count", FLAG_NUMBER, "N", NULL, "exit after N messages"},
    {"idle", FLAG_DURATION, "DURATION", NULL, "exit after this time without a message"},
    {"max-time", FLAG_DURATION, "DURATION", NULL,
     "kill the program after this time, which counts as a failure"},
    {"delay", FLAG_DURATION, "DURATION", NULL, "the wait after a failure (the consumer's backoff, or 1s)"},
    FLAG_GROUP,
    FLAGS_END,
};

static pid_t running; /* the program, which leads a process group of its own; 0: none */

static void kill_program(void)
{
    if (running > 0)
        kill(-running, SIGKILL);
}

/* The program's stderr goes through a pipe, so that its last bytes can be put into a dead letter. One pipe
 * serves all messages, because a child of an earlier program may still write to it. */
static struct {
    int pipe[2];
    char tail[TAIL_MAX];
    size_t len;
} errors;

/* Copies what the pipe holds to this command's error output, and returns whether it held anything. */
static bool copy_program_stderr(void)
{
    char chunk[64 << 10];
    const ssize_t got = read(errors.pipe[0], chunk, sizeof chunk);
    if (got <= 0)
        return false;
    (void)fwrite(chunk, 1, (size_t)got, stderr); /* A closed stderr must not fail the message. */
    const size_t added = (size_t)got < TAIL_MAX ? (size_t)got : TAIL_MAX;
    const size_t kept = errors.len < TAIL_MAX - added ? errors.len : TAIL_MAX - added;
    memmove(errors.tail, errors.tail + errors.len - kept, kept);
    memcpy(errors.tail + kept, chunk + got - added, added);
    errors.len = kept + added;
    return true;
}

/* Returns the end of the program's error output as one line, which begins with a whole UTF-8 character. */
static slice get_stderr_tail(void)
{
    size_t from = 0, to = errors.len;
    for (size_t i = 0; i < to; i++)
        errors.tail[i] = iscntrl((unsigned char)errors.tail[i]) ? (char)' ' : errors.tail[i];
    while (from < to && (errors.tail[from] == ' ' || (errors.tail[from] & 0xc0) == 0x80))
        from++;
    while (from < to && errors.tail[to - 1] == ' ')
        to--;
    return slice_make(errors.tail + from, to - from);
}

static char *writable(slice text)
{
    return memcpy(cli_alloc(text.len + 1), slice_ptr(text), text.len);
}

/* Unlike a pipe, a memory file need not be refilled while the program runs. */
static int open_payload_as_memory_file(slice payload)
{
    const int fd = memfd_create("payload", MFD_CLOEXEC);
    path_check(fd >= 0, "create", "the program's input");
    for (size_t at = 0; at < payload.len;) {
        const ssize_t put = pwrite(fd, payload.ptr + at, payload.len - at, (off_t)at);
        path_check(put > 0, "write", "the program's input");
        at += (size_t)put;
    }
    return fd;
}

/* Returns the environment plus the message's variables. setenv is not used, because it leaks memory. */
static char **make_environment(const struct nats_message *m, const struct codec_ack_reply *place)
{
    const struct {
        const char *name;
        slice value;
    } own[] = {{"MIDGE_JOB_SUBJECT", m->subject},
               {"MIDGE_JOB_SEQUENCE", json_of_int((int64_t)place->stream_seq)},
               {"MIDGE_JOB_DELIVERIES", json_of_int((int64_t)place->delivered)},
               {"MIDGE_JOB_HEADERS", json_get(message_format_json(m, SLICE_EMPTY, NULL), "headers")}};
    size_t count = 0, n = 0;
    while (environ[count] != NULL)
        count++;
    char **all = cli_alloc((count + countof(own) + 1) * sizeof *all);
    for (size_t i = 0; i < count; i++) {
        if (!slice_starts(slice_str(environ[i]), SLICE_LIT("MIDGE_JOB_")))
            all[n++] = environ[i];
    }
    for (size_t i = 0; i < countof(own); i++) {
        if (own[i].value.len > 0 && own[i].value.len <= VARIABLE_MAX)
            all[n++] = writable(cli_format("%s=%.*s", own[i].name, CLI_S(own[i].value)));
    }
    return all;
}

/* Starts the program, and returns 0 or the errno. */
static int start_program(const struct nats_message *m, const struct codec_ack_reply *place)
{
    char **argv = cli_alloc(operand_count() * sizeof *argv);
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    const int input = open_payload_as_memory_file(m->payload);
    for (size_t i = 2; i < operand_count(); i++)
        argv[i - 2] = writable(slice_str(operand(i)));
    path_check(posix_spawn_file_actions_init(&actions) == 0 && posix_spawnattr_init(&attributes) == 0 &&
                   posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO) == 0 &&
                   posix_spawn_file_actions_adddup2(&actions, errors.pipe[1], STDERR_FILENO) == 0 &&
                   posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETPGROUP) == 0,
               "run", argv[0]);
    const int error =
        posix_spawnp(&running, argv[0], &actions, &attributes, argv, make_environment(m, place));
    posix_spawn_file_actions_destroy(&actions);
    posix_spawnattr_destroy(&attributes);
    close(input);
    return error;
}

/* Returns the consumer's `backoff` entry for this delivery, which acts as its ack wait, or 0. */
static int64_t ack_wait_from_backoff(slice config, uint64_t delivery)
{
    int64_t wait = 0;
    for (struct json_walk w = json_walk_of(json_get(config, "backoff")); delivery > 0 && json_next(&w);
         delivery--)
        wait = json_get_int(w.value, "");
    return wait;
}

/* Waits for the program, and sends in-progress acks meanwhile. Returns its wait status. */
static int wait_for_child_process(const struct nats_message *m, int64_t ack_wait)
{
    const int64_t began = cli_now(), most = flag_number("max-time", 0);
    int status = 0;
    for (int64_t pause = POLL_MIN, reported = began;; pause = 2 * pause < POLL_MAX ? 2 * pause : POLL_MAX) {
        const pid_t ended = waitpid(running, &status, WNOHANG);
        path_check(ended >= 0, "wait for", operand(2));
        const bool has_written = copy_program_stderr(); /* One read empties the pipe. */
        if (ended > 0)
            break;
        pause = has_written ? POLL_MIN : pause;
        struct arena *outer = cli_scope_begin();
        if (most > 0 && cli_now() - began > most)
            kill_program();
        if (cli_now() - reported >= ack_wait / 3) {
            connection_publish(m->reply, SLICE_EMPTY, SLICE_EMPTY, SLICE_LIT("+WPI"));
            reported = cli_now();
        }
        connection_sleep(pause);
        cli_scope_end(outer);
    }
    running = 0;
    return status;
}

static slice make_nak_body(slice config, uint64_t delivery)
{
    if (backoff_get_setting(config).len > 0 && !flag_given("delay"))
        return SLICE_LIT("-NAK");
    const int64_t planned = ack_wait_from_backoff(config, delivery);
    return cli_format("-NAK {\"delay\":%lld}",
                      (long long)flag_number("delay", planned > 0 ? planned : NS_PER_SECOND));
}

static void ack_job_by_exit_status(const struct nats_message *m, const struct codec_ack_reply *place,
                                   slice config, int status)
{
    const bool gives_up = WIFEXITED(status) && WEXITSTATUS(status) == EXIT_GIVE_UP;
    const slice why = WIFEXITED(status) ? cli_format("exit code %d", WEXITSTATUS(status))
                                        : cli_format("signal %d", WTERMSIG(status));
    const slice tail = get_stderr_tail(),
                reason = tail.len > 0 ? cli_format("%.*s: %.*s", CLI_S(why), CLI_S(tail)) : why;
    const slice ack = status == 0 ? SLICE_LIT("+ACK")
                      : gives_up  ? cli_format("+TERM %.*s", CLI_S(reason))
                                  : make_nak_body(config, place->delivered);
    const bool may_become_letter =
        status != 0 && !gives_up &&
        json_get_key(json_get(config, "metadata"), SLICE_LIT("midge.dead_letter")).len > 0;
    const slice headers =
        may_become_letter ? cli_format("NATS/1.0\r\nMidge-Reason: %.*s\r\n\r\n", CLI_S(reason)) : SLICE_EMPTY;
    int attempts = 1;
    if (status != 0)
        cli_note("message %llu %s in delivery %llu: %.*s", (unsigned long long)place->stream_seq,
                 gives_up ? "is given up" : "has failed", (unsigned long long)place->delivered, CLI_S(why));
    for (; !puller_ack(m, headers, ack); attempts++) {
        if (attempts == ACK_ATTEMPTS) {
            cli_note("warning: the ack of message %llu was not confirmed, so it may be delivered again",
                     (unsigned long long)place->stream_seq);
            return;
        }
        connection_sleep(NS_PER_SECOND);
    }
}

/* A signal takes effect only after the program has ended, so that stopping this command fails no message. */
static void run_job(const struct nats_message *m, slice config)
{
    struct codec_ack_reply place = {.delivered = 0};
    codec_ack_reply_read(m->reply, &place);
    const int64_t planned = ack_wait_from_backoff(config, place.delivered);
    puller_set_undo_hook(kill_program);
    copy_program_stderr();
    errors.len = 0;
    const int error = start_program(m, &place);
    if (error != 0) {
        running = 0;
        /* If the NAK is lost, the message is redelivered after the ack wait. */
        (void)puller_ack(m, SLICE_EMPTY, SLICE_LIT("-NAK {\"delay\":0}"));
        errno = error;
        path_fail_with_errno("run", operand(2));
    }
    ack_job_by_exit_status(
        m, &place, config,
        wait_for_child_process(m, planned > 0 ? planned : json_get_int(config, "ack_wait")));
    puller_set_undo_hook(NULL);
}

/* Fails unless the program exists, so that a typo does not use up a delivery. */
static void check_program_exists(const char *name)
{
    const char *path = getenv("PATH");
    bool exists = strchr(name, '/') != NULL ? access(name, X_OK) == 0 : path == NULL;
    for (slice rest = slice_str(strchr(name, '/') == NULL ? path : ""); !exists && rest.len > 0;) {
        const slice directory = cli_split(&rest, ':');
        exists = access(cli_str(cli_format("%.*s%s%s", CLI_S(directory), directory.len > 0 ? "/" : "", name)),
                        X_OK) == 0;
    }
    path_check(exists, "run", name);
}

void run_work(void)
{
    const int64_t count = flag_number("count", 0), idle = flag_number("idle", 0);
    check_program_exists(operand(2));
    path_check(pipe2(errors.pipe, O_CLOEXEC) == 0 && fcntl(errors.pipe[0], F_SETFL, O_NONBLOCK) == 0,
               "create", "a pipe");
    struct puller puller = puller_open_for_consumer();
    if (!slice_eq_str(json_get_text(puller.config, "ack_policy"), "explicit") ||
        json_get(puller.config, "deliver_subject").len > 0)
        cli_fail(CLI_FAILED, "%.*s must be a pull consumer with the ack policy explicit",
                 CLI_S(consumer_label()));
    puller.wait = idle > 0 && idle < puller.wait ? idle : puller.wait;
    connection_enable_reconnect();
    for (int64_t done = 0, busy_at = cli_now();
         (count <= 0 || done < count) && (idle <= 0 || cli_now() - busy_at < idle);) {
        struct arena *outer = cli_scope_begin();
        struct nats_message m;
        if (puller_next(&puller, &m)) {
            run_job(&m, puller.config);
            busy_at = cli_now();
            done++;
        }
        cli_scope_end(outer);
    }
    puller_close();
}
