/* embed_private.h: an embedded server, shared by embed_api.c (the host's threads) and embed_control.c (the
 * control thread).
 *
 * Each start creates a control thread, which plays the part of the program's main thread: it creates, reloads
 * and frees the server. It blocks all signals, and every thread of the server inherits that. A write to a
 * closed pipe or beyond RLIMIT_FSIZE therefore fails with an error instead of ending the process.
 *
 * One mutex guards the struct, and one condition variable announces every change. No thread logs while it
 * holds the mutex, because the log callback may take it.
 *
 * Tests: test_embed, embed_installed */
#ifndef SERVER_EMBED_PRIVATE_H
#define SERVER_EMBED_PRIVATE_H

#include "server/server.h"

#include <midge.h>
#include <pthread.h>
#include <sys/types.h>

enum { EMBED_LOOPS_MAX = 16 };

enum embed_phase {
    EMBED_IDLE,     /* No control thread exists. */
    EMBED_CREATING, /* The control thread reads the configuration and creates the server. */
    EMBED_STARTING, /* The server recovers its streams and opens its ports. */
    EMBED_READY,
    EMBED_CLOSING, /* The server has ended, and the control thread frees it. */
    EMBED_EXITED,  /* The control thread has to be joined. */
};

/* Work that the control thread does while the server is ready. */
struct embed_request {
    struct embed_request *next;
    enum { EMBED_RELOAD, EMBED_LAME_DUCK } kind;
    const char *config; /* The new configuration text of a reload, or NULL for the current text. */
    enum midge_status status;
    struct midge_error error;
    bool complete;
    /* The callback that replies to a request from the system account. Such a request is malloc'ed, and the
     * control thread frees it. NULL if a thread of the host waits for the request. */
    void (*reply)(void *arg, const char *error);
    void *reply_arg;
};

struct midge_server {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    /* The process in which the control thread exists, or 0 while the server is idle. */
    _Atomic pid_t process;
    /* The link in the list of started servers, guarded by the lock of embed_exit.c. */
    struct midge_server *next_started;

    /* The settings change only while the server is idle. */
    midge_log_fn *log_fn;
    void *log_user;
    unsigned loops;
    bool no_listen;
    char *config_path; /* NULL: the default */

    enum embed_phase phase;
    uint64_t run; /* The number of starts so far, which identifies the current run. */
    pthread_t control;
    char *config;        /* The configuration text. The control thread owns it while that thread exists. */
    struct server *core; /* valid while STARTING or READY */
    struct embed_request *requests;
    bool created; /* server_new has succeeded in this run */
    bool stop_wanted;
    enum midge_status outcome; /* Why the last run ended: MIDGE_OK after a clean shutdown. */
    struct midge_error reason;
};

/* Writes the text into `error`, which may be NULL, and returns `status`. */
enum midge_status embed_fail(struct midge_error *error, enum midge_status status, const char *text);
/* [locked] Appends a request, and wakes the control thread. */
void embed_enqueue(struct midge_server *s, struct embed_request *request);
/* The control thread. Its argument is the server, in the phase EMBED_CREATING. */
void *embed_control(void *server);

/* embed_exit.c: from embed_exit_watch until embed_exit_forget, an exit of the host stops the server. The
 * caller must not hold the server's lock. */
void embed_exit_watch(struct midge_server *s);
void embed_exit_forget(struct midge_server *s);

#endif
