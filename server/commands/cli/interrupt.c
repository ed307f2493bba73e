#include "server/commands/cli/interrupt.h"

#include "base/array.h"
#include "server/commands/cli/output.h"

#include <signal.h>

static void (*pending_undo)(void);
static bool is_undoing, is_signal;
static volatile sig_atomic_t caught;

static void on_signal(int number)
{
    caught = number;
}

void interrupt_undo_with(void (*undo)(void))
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP, SIGPIPE};
    pending_undo = undo;
    for (size_t i = 0; i < countof(numbers); i++) {
        struct sigaction before, now = {.sa_handler = undo != NULL ? on_signal : SIG_DFL};
        /* A signal that is ignored, as under nohup, stays ignored. */
        if (sigaction(numbers[i], NULL, &before) == 0 && before.sa_handler != SIG_IGN)
            sigaction(numbers[i], &now, NULL);
    }
    if (undo == NULL)
        interrupt_check();
}

void interrupt_undo(void)
{
    void (*undo)(void) = pending_undo;
    pending_undo = NULL;
    if (undo == NULL)
        return;
    is_undoing = true;
    undo();
    is_undoing = false;
}

bool interrupt_was_caused_by_signal(void)
{
    return is_signal;
}

void interrupt_flush_output(void)
{
    signal(SIGPIPE, SIG_IGN);
    fflush(stdout);
}

void interrupt_check(void)
{
    int number = caught;
    if (number == 0 || is_undoing)
        return;
    caught = 0;
    is_signal = true;
    output_progress_end();
    interrupt_undo();
    fflush(stdout);
    signal(number, SIG_DFL);
    raise(number);
}
