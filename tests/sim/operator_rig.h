/* operator_rig.h: three simulated machines whose configurations and stores an operator changes.
 *
 * It extends cluster_rig.h, whose requests work here: user "a" belongs to the application's account, and user
 * "s" to the system account. All servers are stopped at first. Single-threaded. */
#ifndef SIM_OPERATOR_RIG_H
#define SIM_OPERATOR_RIG_H

#include "jetstream/directory/changes.h"
#include "sim/cluster_rig.h"

#define OPERATOR_DIR     "/data/jetstream"
#define OPERATOR_FOREIGN "of-staging"

enum { OPERATOR_SERVERS = 3 };

struct operator_config {
    char name[16];
    const char *cluster;                  /* NULL: a single server */
    const char *system_account, *account; /* the latter may be "$G" */
    bool without_first;       /* the routes omit the first machine, so the other two can found the cluster */
    const char *domain, *key; /* NULL: none */
    char confirm_change[96];
};

struct operator_rig {
    struct cluster_rig rig;
    struct operator_config configs[OPERATOR_SERVERS]; /* s1 to s3 in cluster c, with the accounts SYS and A */
    struct sim_server *spares[OPERATOR_SERVERS];      /* stopped machines that hold the volumes not in use */
    char refusal[SIM_REFUSAL_MAX];                    /* of the last start or change that failed */
};

void operator_open(struct operator_rig *, uint64_t seed, FILE *log);
/* Starts a stopped server with that configuration, or with its own for NULL. Returns false if it refuses. */
bool operator_start(struct operator_rig *, unsigned server, const struct operator_config *);
/* Starts it as an operator does who can only edit the configuration: after a refusal, with the first or last
 * words that this offers. They stay in the configuration. */
bool operator_start_as_advised(struct operator_rig *, unsigned server, bool last);
/* Ends a server. Its disk can be read afterwards. */
void operator_end(struct operator_rig *, unsigned server, enum sim_end);
/* Waits until the server passes its health check. */
bool operator_await_health(struct operator_rig *, unsigned server);
/* Returns whether the start is refused and has changed no file. */
bool operator_is_refused(struct operator_rig *, unsigned server, const struct operator_config *);

/* Runs another installation with the same names, and leaves its volumes as the spare ones. Its meta group has
 * at least that term. It has the streams S, ONE and THREE, with a consumer c and the message OPERATOR_FOREIGN
 * each. All servers must be stopped. */
bool operator_make_foreign_volumes(struct operator_rig *, unsigned term);
/* Exchanges a stopped server's volume for its spare one. */
void operator_swap_volume(struct operator_rig *, unsigned server);
/* Waits until the server's health check reports that the store is another cluster's. */
bool operator_await_kept_out(struct operator_rig *, unsigned server);

/* Runs a change on a stopped server's store. With `cut` above 0 the power fails in that call to the disk, and
 * the change is run again. */
typedef bool operator_change_fn(struct store_change *, const void *arg);
bool operator_change(struct operator_rig *, unsigned server, operator_change_fn *, const void *arg,
                     uint64_t cut);
operator_change_fn operator_rename;         /* the argument is the new name */
operator_change_fn operator_system_account; /* the new account */
operator_change_fn operator_move_to_b;      /* moves account A to B */
operator_change_fn operator_make_single;
operator_change_fn operator_restore_all;

struct disk *operator_disk(struct operator_rig *, unsigned server);
/* Returns the number of items that the server has set aside. */
size_t operator_items(struct operator_rig *, unsigned server);
/* Returns whether a file below the directory contains the text. */
bool operator_disk_has(struct operator_rig *, unsigned server, const char *dir, const char *text);

#endif
