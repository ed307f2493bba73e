/* claims_i.h: what claims.c (requests), claims_update.c (what they do, in a job) and claims_lookup.c (asking
 * others) share. */
#ifndef SERVER_CLAIMS_I_H
#define SERVER_CLAIMS_I_H

#include "server/operator/claims.h"
#include "server/operator/tenant_set.h"

enum claims_tag {
    CLAIMS_UPDATE,     /* of the account that the subject names */
    CLAIMS_UPDATE_ANY, /* of any */
    CLAIMS_DELETE,
    CLAIMS_LIST,
    CLAIMS_LOOKUP,
    CLAIMS_PACK,
    CLAIMS_ANSWER, /* to a question of this server */
    CLAIMS_SUBS,
};
enum { CLAIMS_INBOX_MAX = 48 };

struct claims {
    struct letterbox box; /* first */
    struct tenant_source source;
    struct client_host *host;
    struct server_info *info;
    struct tenants *tenants;
    struct net_loop *loop;
    struct delivery *delivery;
    struct account *account; /* the system account, a reference; NULL: not started */
    struct sub *subs[CLAIMS_SUBS + 1];
    struct opt_resolver resolver; /* numbers and kind only */
    bool running;                 /* in operator mode, between claims_start and claims_stop */
    struct net_task reload;
    _Atomic bool reload_posted;
    struct net_timer sync, expiry;
    struct claims_lookup *lookups;
    /* Requests to an account server, by account_wish.background: how many are under way, and which wait. */
    struct claims_queue {
        unsigned fetching;
        struct account_wish *first, **last;
    } queues[2];
    uint64_t next_lookup;
    char inbox[CLAIMS_INBOX_MAX]; /* "$SYS._INBOX.XXXXXXXX." */
};

/* A request on its way through a job. */
struct claims_call {
    struct tenant_task task; /* first */
    struct claims *claims;
    enum claims_tag tag;
    enum opt_resolver_kind resolver; /* the kind for which an answer was requested */
    slice account, data, reply;      /* in `bytes` */
    /* What came of it: a sentence and perhaps why it failed ... */
    bool told;
    char about[CODEC_NKEY_PUBLIC + 1];
    char message[256], error[TOKEN_ERROR_MAX];
    /* ... or texts, each behind its length. */
    struct codec_out texts;
    struct account_wish *wish; /* whose account it is; NULL: nobody waits */
    uint8_t bytes[];
};

/* NULL when out of memory. */
struct claims_call *claims_call_new(struct claims *c, enum claims_tag tag, slice account, slice data,
                                    slice reply);
/* [job] */
void claims_run(struct tenant_task *task, struct tenant_work *w);
void claims_put_text(struct claims_call *call, slice text);

/* [first loop] */
void claims_send(struct claims *c, slice subject, slice reply, slice data, uint32_t *taken);
void claims_look(struct tenant_source *s, struct account_wish *w);  /* asks other servers */
void claims_fetch(struct tenant_source *s, struct account_wish *w); /* asks an account server */
void claims_answered(struct claims *c, const struct letter *l);
void claims_drop_lookups(struct claims *c);

#endif
