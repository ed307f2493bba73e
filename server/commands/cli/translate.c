#include "server/commands/cli/translate.h"

#include "server/commands/cli/arguments.h"
#include "server/commands/cli/files.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

enum { OUTPUT_MAX = 256 << 20, READ_SIZE = 64 << 10, NOT_RUN = 127 };

static bool has_failed;

/* Returns the shell script, with {{Subject}} replaced by a quoted $1. Any publisher chooses the subject, so
 * the shell gets it as a parameter and never as code. */
static const char *script_of(slice command)
{
    const slice mark = SLICE_LIT("{{Subject}}");
    struct codec_out out = cli_buffer();
    for (uint8_t quote = 0; command.len > 0;) {
        uint8_t c = command.ptr[0];
        bool is_mark = slice_starts(command, mark);
        size_t taken = is_mark ? mark.len : c == '\\' && quote != '\'' && command.len > 1 ? 2 : 1;
        codec_out_put(&out, !is_mark ? slice_first(command, taken)
                                     : slice_str(quote == '\''  ? "'\"$1\"'"
                                                 : quote == '"' ? "${1}"
                                                                : "\"$1\""));
        if ((c == '\'' || c == '"') && (quote == 0 || quote == c))
            quote = quote == 0 ? c : 0;
        command = slice_from(command, taken);
    }
    return cli_str(codec_out_slice(&out));
}

/* Writes the payload while it reads the output, because either pipe can fill. Closes both. Returns false if
 * the output is too long or cannot be read. */
static bool pump_pipes(int to, int from, slice payload, struct codec_out *output)
{
    static uint8_t bytes[READ_SIZE];
    struct pollfd ends[] = {{.fd = from, .events = POLLIN}, {.fd = to, .events = POLLOUT}};
    ssize_t got = 1;
    while (got != 0 && output->len <= OUTPUT_MAX) {
        if (payload.len == 0 && ends[1].fd >= 0) {
            close(to);
            ends[1].fd = -1;
        }
        if (poll(ends, 2, -1) < 0 && errno != EINTR)
            break;
        if (ends[1].fd >= 0 && ends[1].revents != 0) {
            ssize_t put = write(to, payload.ptr, payload.len);
            payload = put >= 0                            ? slice_from(payload, (size_t)put)
                      : errno == EAGAIN || errno == EINTR ? payload
                                                          : SLICE_EMPTY;
        }
        if (ends[0].revents != 0 && (got = read(from, bytes, sizeof bytes)) < 0 && errno != EINTR)
            break;
        if (ends[0].revents != 0 && got > 0)
            codec_out_put(output, slice_make(bytes, (size_t)got));
    }
    if (ends[1].fd >= 0)
        close(to);
    close(from);
    return got == 0;
}

slice translate(slice subject, slice payload)
{
    if (!flag_given("translate"))
        return payload;
    const char *script = script_of(slice_str(flag_text("translate"))), *name = cli_str(subject);
    struct codec_out output = cli_buffer();
    int in[2] = {-1, -1}, out[2] = {-1, -1}, status = -1;
    fflush(stdout);
    path_check(pipe2(in, O_CLOEXEC) == 0 && pipe2(out, O_CLOEXEC) == 0 &&
                   fcntl(in[1], F_SETFL, O_NONBLOCK) == 0,
               "run", script);
    pid_t child = fork();
    path_check(child >= 0, "run", script);
    if (child == 0) {
        if (dup2(in[0], STDIN_FILENO) >= 0 && dup2(out[1], STDOUT_FILENO) >= 0 &&
            fcntl(STDIN_FILENO, F_SETFD, 0) == 0)
            execl("/bin/sh", "sh", "-c", script, "sh", name, (char *)NULL);
        _exit(NOT_RUN);
    }
    close(in[0]);
    close(out[1]);
    struct sigaction before,
        ignore = {.sa_handler = SIG_IGN}; /* The command need not read all of its input. */
    sigaction(SIGPIPE, &ignore, &before);
    bool complete = pump_pipes(in[1], out[0], payload, &output);
    sigaction(SIGPIPE, &before, NULL);
    while (waitpid(child, &status, 0) < 0 && errno == EINTR) {
    }
    if (complete && status == 0)
        return codec_out_slice(&output);
    has_failed = true;
    cli_note("warning: --translate has failed for a message of %s", name);
    return payload;
}

bool translate_has_failed(void)
{
    return has_failed;
}
