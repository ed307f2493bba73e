/* interrupt.h: lets a command remove what it has half made, after a failure or a signal such as Ctrl-C. */
#ifndef SERVER_CLI_INTERRUPT_H
#define SERVER_CLI_INTERRUPT_H

/* Sets the function that runs once before a failure ends the process, or NULL. While one is set, SIGINT,
 * SIGTERM, SIGHUP and SIGPIPE only take effect in interrupt_check. A repeated signal does not cut the
 * function short, because timeout(1) sends two; each of its requests has a timeout. */
void interrupt_undo_with(void (*undo)(void));
/* If a signal has arrived, runs the undo function and ends the process with that signal. */
void interrupt_check(void);
bool interrupt_was_caused_by_signal(void);
/* Runs the undo function, if one is set. cli_fail calls this. */
void interrupt_undo(void);
/* Flushes stdout between steps that must not be left half done. From now on a closed pipe or terminal does
 * not end the process. The next output_flush reports the error, at the latest when the command ends. */
void interrupt_flush_output(void);

#endif
