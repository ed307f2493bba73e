/* midge.h: libmidge, a NATS server inside your own process.
 *
 *     struct midge_error error;
 *     midge_server *server = midge_server_new();
 *     if (server == NULL || midge_server_start(server, "jetstream { store_dir: data }", &error) != MIDGE_OK
 * || midge_server_wait_ready(server, -1, &error) != MIDGE_OK)
 *         ...
 *     midge_server_free(server);
 *
 * Threads. A server runs on threads of its own, which block all signals and end when it stops. A process may
 * have any number of servers. Any thread may call any function, also concurrently, except that nothing may
 * overlap midge_server_free of the same server. In a child of fork(), a server that was running
 * answers MIDGE_MISUSE, except that midge_server_port returns 0 and midge_server_free does nothing.
 *
 * The process. The library installs no signal handler, never calls exit(), writes nothing to stdout or
 * stderr, and leaves the allocator, the resource limits, the umask and the working directory alone. But if a
 * small allocation fails, it logs one fatal line, writes that to stderr too, and calls abort().
 *
 * Errors. A function that takes a `struct midge_error *` fills it unless it returns MIDGE_OK. The pointer may
 * be NULL.
 *
 * The manual is embedding.md. */
#ifndef MIDGE_H
#define MIDGE_H

#include <stdbool.h>
#include <stddef.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef struct midge_server midge_server;

enum midge_status {
    MIDGE_OK = 0,
    MIDGE_BAD_CONFIG = 1, /* The configuration was refused, and nothing has changed. */
    MIDGE_FAILED = 2,     /* The system refused: a port is taken, a store is locked, memory has run out. */
    MIDGE_TIMEOUT = 3,    /* The wait has ended, and the server goes on. */
    MIDGE_STOPPED = 4,    /* The server is not running, or is shutting down. */
    MIDGE_MISUSE = 5      /* An argument is invalid, or the call is not allowed in this state or thread. */
};

struct midge_error {
    char text[1024]; /* NUL-terminated, and cut if it is longer. Several errors stand on a line each. */
};

enum midge_log_level {
    MIDGE_LOG_FATAL = 0, /* The server stops after this line. The process goes on. */
    MIDGE_LOG_ERROR = 1,
    MIDGE_LOG_WARNING = 2,
    MIDGE_LOG_INFO = 3,
    MIDGE_LOG_DEBUG = 4, /* with "debug: true" in the configuration */
    MIDGE_LOG_TRACE = 5  /* with "trace: true" */
};

/* Receives one line of the log: `len` bytes without time, level, line feed or terminating NUL, valid during
 * the call. The server's threads call it, one at a time, and wait for it. It must not wait for the server:
 * the functions below that would do so return MIDGE_MISUSE. */
typedef void midge_log_fn(void *user, enum midge_log_level level, const char *text, size_t len);

/* Returns the release of the library, such as "0.2.0". */
const char *midge_version(void);

/* Returns a server that is not running, or NULL when memory has run out. */
midge_server *midge_server_new(void);
/* Stops the server if it runs, and frees it. Accepts NULL. Must not be called from a log callback. */
void midge_server_free(midge_server *server);

/* ---- Settings. Each returns MIDGE_MISUSE while the server runs, and holds for all later starts. ---- */

/* Sends the log to `fn`; NULL is the default and discards it. A log file or syslog that the configuration
 * names is written in either case. */
enum midge_status midge_server_set_log(midge_server *server, midge_log_fn *fn, void *user);
/* Sets the number of event loops, from 1 to 16. The default, 0, is one for each usable processor. */
enum midge_status midge_server_set_loops(midge_server *server, unsigned count);
/* With false the server opens no TCP port for clients, and midge_server_connect is the only way in. The ports
 * for routes, leaf nodes, MQTT, WebSocket and monitoring still follow the configuration. */
enum midge_status midge_server_set_listen(midge_server *server, bool enabled);
/* Gives the configuration text a path, which is copied. Errors name it, and `include` is relative to its
 * directory. The file is not read and need not exist. The default is "embedded.conf". */
enum midge_status midge_server_set_config_path(midge_server *server, const char *path);

/* ---- Running. A negative timeout means none. ---- */

/* Checks the text of a configuration file, which is copied, and begins to start the server. Returns when the
 * store is locked; recovering streams and opening ports go on in the background. A server that has stopped
 * may be started again. */
enum midge_status midge_server_start(midge_server *server, const char *config, struct midge_error *error);
/* Waits until clients are served. Returns MIDGE_FAILED with the reason when the start has failed, and the
 * server has then stopped. */
enum midge_status midge_server_wait_ready(midge_server *server, int timeout_ms, struct midge_error *error);
/* Returns the TCP port for clients, which "port: -1" leaves to the system. Returns 0 unless the server is
 * ready and listens. */
int midge_server_port(midge_server *server);

/* Waits until the server is ready, and opens a client connection that needs no TCP port. *fd becomes a
 * blocking, close-on-exec Unix stream socket, or -1. The caller speaks the NATS protocol on it, without TLS,
 * and closes it. Authentication and limits apply as to any client. Write with MSG_NOSIGNAL. */
enum midge_status midge_server_connect(midge_server *server, int *fd, struct midge_error *error);

/* Waits until the server is ready, and applies a new configuration text as SIGHUP does in the program.
 * Returns when it is in effect. NULL means the current text, whose includes and certificates are read again.
 */
enum midge_status midge_server_reload(midge_server *server, const char *config, struct midge_error *error);

/* Waits until the server is ready, and enters lame duck mode: the server hands over its leaderships, closes
 * its clients gradually and then stops by itself. Does not wait for that. */
enum midge_status midge_server_lame_duck(midge_server *server, struct midge_error *error);
/* Waits until the server has stopped and released its ports, files and threads. Returns MIDGE_FAILED with the
 * reason if an error stopped it. */
enum midge_status midge_server_wait_stopped(midge_server *server, int timeout_ms, struct midge_error *error);
/* Shuts the server down cleanly, and waits as midge_server_wait_stopped does. Returns MIDGE_OK also when the
 * server was not running. The log callback is not called afterwards. */
enum midge_status midge_server_stop(midge_server *server);

#ifdef __cplusplus
}
#endif

#endif
