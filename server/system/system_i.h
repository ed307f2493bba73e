/* system_i.h: what the files of this folder share. Private to it.
 *
 *     system.c     life, subscriptions, and which request is whose
 *     question.c   requests that the views of monitoring answer
 *     control.c    RELOAD, KICK, LDM, the count of subscribers
 *     news.c       events about accounts and the server itself
 *     statsz.c     how the server is doing, now and then
 *     elsewhere.c  how many connections accounts have on other servers
 *     filter.c     is the request meant for this server? */
#ifndef SERVER_SYSTEM_SYSTEM_I_H
#define SERVER_SYSTEM_SYSTEM_I_H

#include "delivery/encoding.h"
#include "server/system/system.h"

enum { SYSTEM_SUBS = 9, SYSTEM_SUBJECT_MAX = 512 };

struct system {
    struct letterbox box; /* first: requests */
    struct system_config config;
    struct net_loop *loop;
    struct delivery *delivery;
    struct account *account; /* the system account, a reference; NULL: there is none */
    struct sub *subs[SYSTEM_SUBS];
    struct sub *replies;     /* to the monitor's requests; NULL: it sends none */
    uint64_t newest_account; /* the highest id that system_accounts_changed has seen */
    struct net_timer grace;  /* until accounts over their limits lose connections */
    struct net_timer statsz, connections;
    int64_t statsz_wait; /* ns until the next one */
    size_t next_account; /* whose number of connections is told next */
};

/* A request that is answered later. */
struct pending_answer {
    struct system *system;
    enum monitor_view view; /* of question.c */
    bool empty_too;         /* question.c: a list without entries is an answer */
    enum encoding encoding; /* that the requester accepts */
    slice headers;          /* of the packed text; constant */
    struct codec_out text;
    slice reply;
    uint8_t bytes[];
};
/* NULL: without memory, or without a reply subject; then nothing is done. */
struct pending_answer *pending_new(struct system *, const struct letter *);
void pending_free(struct pending_answer *);

/* [first loop] Publish in an account. */
void system_send(struct system *, struct delivery *, struct account *, slice subject, slice hdr, slice data);
bool system_interest(const struct system *, struct delivery *, const struct account *, slice subject);

/* `{"server":...` and then `data` as it stands, or an error: the answer to most requests. `null`: with
 * `"data":null` before the error. */
void system_answer(struct pending_answer *, slice data);
void system_answer_error(struct pending_answer *, int code, slice text);
void system_answer_error_null(struct pending_answer *, int code, slice text);
/* The same with neither. */
void system_answer_plain(struct pending_answer *);

/* filter.c: does the request's body name this server, or none? false: it names another one, or can not be
 * read; then *error has Go's words for it, with `type` as the name of what was expected. */
bool system_is_asked(struct system *, const char *type, slice body, char error[CODEC_JSON_ERROR_MAX]);

/* question.c: `account` is empty for requests about the server. false: nobody answers to that name. */
bool system_question(struct system *, const struct letter *, slice name, slice account);
bool system_is_question(slice name, bool about_account); /* [any] */

/* control.c */
bool system_control(struct system *, const struct letter *, slice name);
bool system_is_control(slice name); /* [any] */
void system_count_subscribers(struct system *, const struct letter *);

/* news.c: how many connections accounts have: asked for, and told while there are some */
void connections_begin(struct system *);
void system_connections(struct system *, const struct letter *, slice account);

/* elsewhere.c: other servers tell of their connections; one of them has left */
void elsewhere_told(struct system *, const struct letter *);
void elsewhere_left(struct system *, const struct letter *);
/* Forget those of whom nothing was heard for long. */
void elsewhere_tidy(struct system *, struct account *);

/* statsz.c */
void statsz_begin(struct system *);
void statsz_request(struct system *, const struct letter *);

#endif
