/* import_private.h: declarations shared by the import_*.c files (see import.h). Private to this
 * directory. Functions that take `d` run on its loop. */
#ifndef DELIVERY_IMPORT_PRIVATE_H
#define DELIVERY_IMPORT_PRIVATE_H

#include "account/answers.h"
#include "delivery/client_info.h"
#include "delivery/import.h"
#include "delivery/import_latency.h"

/* A flag of DELIVERY_SERVICE_IMPORT subscriptions: this one receives responses, and its target is the
 * account. Without the flag the target is a struct service_import. */
#define IMPORT_SUB_ANSWERS 0x20
/* Another such flag: the subscription receives nothing, and exists so that a mapped subject is advertised
 * to leaf nodes. */
#define IMPORT_SUB_MAPPED 0x40

/* A reply subject is "_R_.AAAAAA.", the response id and, with latency tracking, ".HASH.T". */
enum {
    REPLY_PREFIX_LEN = 11,
    REPLY_LEN = REPLY_PREFIX_LEN + ANSWER_ID_CHARS,
    REPLY_MEASURED_LEN = REPLY_LEN + 1 + IMPORT_HASH_CHARS + 2,
};

/* The imports that the current message has passed, the latest first. */
struct import_step {
    const struct service_import *import; /* NULL: the step is a response */
    /* The export of that import or, for a response, of the request's import. */
    const struct share_export *export;
    const struct import_step *before;
};
static inline const struct service_import *import_before(const struct delivery *d)
{
    return d->steps == NULL ? NULL : d->steps->import;
}

/* import_info.c: writes the message's headers to `out` with exactly one Nats-Request-Info, the server's
 * own, and returns them. The result is empty on allocation failure, and the request must then not cross. */
slice import_info(struct delivery *d, const struct origin *from, const struct service_import *im,
                  const struct message *m, struct codec_out *out);
/* Describes a client in `*out`: fully if `detailed`, otherwise only its account and round-trip time. */
void import_describe_client(const struct delivery *d, const struct origin_client *c, bool detailed,
                            struct client_info *out);

/* import_answers.c */
void import_survey_requestor(struct delivery *d, const struct origin *from, struct account *owner,
                             slice subject, struct survey *s);
/* import_expect_response adds a pending response to the table of `owner`, for a requestor that waits on
 * `reply`. It writes the new reply subject to `text` and points `*subject` at it. It always takes ownership
 * of `latency`. It returns NULL if no response can be routed; otherwise the caller must call
 * import_request_sent or import_withdraw. */
struct answer_request {
    struct account *owner, *requestor;
    slice reply;
    const struct share_export *export; /* The export that the request goes through. */
    uint64_t generation;               /* of the accounts table that `export` belongs to */
    struct answer_grant grant;
    enum share_response response;
    int64_t threshold;
    struct latency *latency;
};
struct answer *import_expect_response(struct delivery *d, const struct answer_request *r,
                                      char text[REPLY_MEASURED_LEN], slice *subject);
/* Releases the caller's reference after the request was published. If no receiver has `taken` it,
 * withdraws the entry with status 503. */
void import_request_sent(struct delivery *d, struct account *owner, struct answer *a, bool taken);
/* Removes the entry and releases the caller's reference. `status` is as for import_release_entries. */
void import_withdraw(struct delivery *d, struct account *owner, struct answer *a, int status);
/* Passes a message on the account's response subscription to the requestor. A late or duplicate response
 * is dropped, and so is one whose import was withdrawn. Only a patient sender, such as a consumer, learns
 * that the requestor did not take it; for others the result is always DELIVERY_YES. */
enum delivery_verdict import_answer(struct delivery *d, struct origin *from, struct account *owner,
                                    struct message *m);
/* Releases a list of removed entries. Those with latency tracking publish a metric with `status`, unless
 * it is 0. */
void import_release_entries(struct delivery *d, struct answer *list, int status);
/* Returns whether a request on this subject is a pull request, under any API prefix. The grant of its entry
 * holds that subject instead of the import's. */
bool import_is_pull(slice subject);
/* If the removed entry is that of a pull request, cancels it at its consumer (base/pull_cancel.h). */
void import_cancel_pull(struct delivery *d, struct account *owner, const struct answer *a);
/* Removes and cancels the pull request that came through `im` with the reply subject `target`, if any. */
void import_forward_cancel(struct delivery *d, const struct service_import *im, slice target);

/* import_table.c: returns the account's subscription for responses to imported requests, which lives as long
 * as the account. It is created before the first request is sent, so that peers know of it in time. Returns
 * NULL if a subject is invalid. */
const struct sub *imports_answers_sub(struct imports *im, struct account *a, struct epoch_reader *r);
/* Starts the timer that expires pending responses, unless it is running. */
void imports_sweep_soon(struct imports *im, struct delivery *d);

/* The passage of a message into another account, as a nested publish. */
struct crossing {
    struct account *to;
    const struct share *share;           /* The target account's share, for its mappings. */
    const struct service_import *import; /* NULL: the message is a response */
    slice before;                        /* the subject before the import */
    const struct share *from;            /* the exports and imports of the account that the message leaves */
};
/* Applies the target account's mappings and publishes there. Returns the number of
 * receivers. */
uint32_t import_cross(struct delivery *d, struct origin *from, const struct crossing *way, struct message *m);
/* The second half of import_cross, after the subject has been mapped. */
uint32_t import_enter(struct delivery *d, struct origin *from, struct account *to, struct message *m);
/* import_trace.c: like import_enter, for a traced message. */
uint32_t import_enter_traced(struct delivery *d, struct origin *from, const struct crossing *way,
                             struct message *m);

#endif
