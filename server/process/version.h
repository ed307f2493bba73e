/* version.h: midge's own release and commit.
 *
 * Clients and peers see OPTIONS_VERSION, the release of the Go server that midge is compatible with.
 * Operators also see these two: in --version, in the start-up log, in /varz and on the dashboard.
 *
 * Any thread may call the functions. They cannot fail, and return constants. */
#ifndef SERVER_VERSION_H
#define SERVER_VERSION_H

/* Returns the release, such as "0.1.0". */
const char *version_release(void);

/* Returns the abbreviated commit, followed by "-dirty" if the source had uncommitted changes, or "unknown".
 */
const char *version_commit(void);

#endif
