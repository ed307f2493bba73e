/* refusal.h: tells an operator which file the server may not use, who owns it, and what helps.
 *
 * Errors travel as numbers, and the code that reports one knows only the store or the stream. So the POSIX
 * disk notes the path of each thread's last refused call here. Any thread may call the functions, and sees
 * only its own note. */
#ifndef BASE_REFUSAL_H
#define BASE_REFUSAL_H

#include <errno.h>
#include <stdbool.h>
#include <stddef.h>

/* Returns whether a -errno says that a file's owner, mode or mount forbids the call. Only an operator can
 * change those. */
static inline bool refusal_is_errno(int rc)
{
    return rc == -EACCES || rc == -EPERM || rc == -EROFS;
}

/* If `rc` is EACCES, EPERM or EROFS (negated), stores it and the path in a thread-local variable for
 * refusal_explain. Returns `rc`. */
int refusal_note(int rc, const char *path);

/* If the message in `text` contains the error text of the failure that refusal_note last stored on this
 * thread, appends sentences that name the file, its owner and the remedy, as far as they fit into `size`
 * bytes. Clears the stored failure. Reads the file system. */
void refusal_explain(char *text, size_t size);

#endif
