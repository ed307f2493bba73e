/* login_record.h: a client's login as JSON, for a publish after its connection has ended, such as a will.
 *
 * The record outlasts the process, and other users may read it. So it has no JWT, and nothing against which a
 * password can be guessed. A check applies the changes that would have closed the connection, except the
 * passing of time: an expiry ends a connection, and that is what a will reports.
 *
 * A leaf node that shares its hub's store has users of its own. So a record names its *site*: the cluster or
 * server if that dials leaf connections (`is_leaf`), and otherwise nothing. Another site need not know the
 * user.
 *
 * The functions run on a loop that is online. A record has less than 1 KiB. */
#ifndef CLIENT_LOGIN_RECORD_H
#define CLIENT_LOGIN_RECORD_H

#include "client/client_protocol.h"

/* Appends the record of an MQTT client. *configured is set if its name is one of the configuration's `users`.
 * Returns false on allocation failure. */
bool login_record_write(const struct client *c, bool is_leaf, struct codec_out *out, bool *configured);

/* Sets *user to a digest of the client's verified identity, or 0 if it has no name, and *reader to a digest
 * of its subscribe permissions. Returns false on allocation failure. */
bool login_record_digest_user_and_permissions(const struct client *c, uint64_t *user, uint64_t *reader);

struct login_record_check {
    struct client_host *host;
    const struct account *account; /* The account in which the message is to be published. */
    slice subject;
    slice record; /* untrusted; may be empty */
    slice user;
    bool configured, is_leaf;
    bool incomplete; /* output: the login was at another site, and this server cannot check it */
};

/* Returns why the user may no longer publish to the subject, as a static text, or NULL. If the user logged in
 * at this site (see above) but the server cannot check the login, it refuses. The exception is a password
 * login that an earlier release has recorded, if that user still exists. */
const char *login_record_refusal(struct login_record_check *c);
/* Returns true while the record's JWT account is being loaded. Call it again after ACCOUNTS_RETRY_NS. */
bool login_record_is_account_loading(struct client_host *h, slice record);

/* [any] Derives a key for the digests of plaintext passwords from a volume ID, in about 2 ms. `is_own` says
 * whether the volume is this server's. Volume IDs survive a restart, and the servers of a cluster know each
 * other's. Beyond LOGIN_SECRETS_MAX keys, the oldest key of another server is dropped. */
void login_record_add_digest_key(struct client_host *h, slice id, bool is_own);

#endif
