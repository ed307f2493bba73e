/* question.h: asks the user before a command destroys something.
 *
 * --force skips the question. If an environment variable overrides part of the --context (settings.h), a user
 * on a terminal is asked anyway. If that variable names another server or user, the command fails even with
 * --force, because it would act on another account than the command line says. */
#ifndef SERVER_CLI_QUESTION_H
#define SERVER_CLI_QUESTION_H

#include <stdbool.h>

/* Returns whether question_confirm would return at once. */
bool question_is_skipped(void);
/* Returns whether the standard input is a terminal. */
bool question_has_terminal(void);
/* Returns if the question is skipped or the user agrees. Otherwise, and without a terminal, it fails. The
 * text continues "Really", and the question names the server and the account. */
__attribute__((format(printf, 1, 2))) void question_confirm(const char *fmt, ...);
/* Like question_confirm, for a change that involves no server. */
__attribute__((format(printf, 1, 2))) void question_confirm_local(const char *fmt, ...);

#endif
