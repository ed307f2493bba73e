/* import_internal.h: what the files import_*.c share; nobody else includes it. */
#ifndef DELIVERY_IMPORT_INTERNAL_H
#define DELIVERY_IMPORT_INTERNAL_H

#include "account/answers.h"
#include "delivery/client_info.h"
#include "delivery/import.h"
#include "delivery/import_latency.h"

/* A flag of subscriptions of the kind DELIVERY_SERVICE_IMPORT: they take answers, and the target is the
 * account. Without it the target is a struct service_import. */
#define IMPORT_SUB_ANSWERS 0x20
/* ... they stand for a subject that is mapped to others, and take nothing: leaf nodes are to know of it. */
#define IMPORT_SUB_MAPPED 0x40

/* "_R_.AAAAAA." and what follows: the answer's id, and of measured requests ".HASH.T". */
enum {
    REPLY_PREFIX_LEN = 11,
    REPLY_LEN = REPLY_PREFIX_LEN + ANSWER_ID_CHARS,
    REPLY_MEASURED_LEN = REPLY_LEN + 1 + IMPORT_HASH_CHARS + 2,
};

/* The imports that the message in hand has come through, the latest first. */
struct import_step {
    const struct service_import *import; /* NULL: the way back of an answer */
    const struct share_export *export;   /* of that import, or of the one that was answered */
    const struct import_step *before;
};
static inline const struct service_import *import_before(const struct delivery *d)
{
    return d->steps == NULL ? NULL : d->steps->import;
}

/* import_info.c: the message's headers with exactly one Nats-Request-Info, the server's own. The result lies
 * in `out`; it is empty on allocation failure, and the request must then not cross. */
slice import_info(struct delivery *d, const struct origin *from, const struct service_import *im,
                  const struct message *m, struct codec_out *out);
/* What a client says of itself: all, or only its account and round-trip time. */
void import_tell(const struct delivery *d, const struct origin_client *c, bool detailed,
                 struct client_info *out);

/* import_answers.c */
/* An entry in the owner's table for the answers that the requestor wants at `reply`; its own subject is
 * written to `text`. Takes the latency over in any case. NULL when there can be no answer; else import_asked
 * or import_withdraw ends it. */
struct answer_request {
    struct account *owner, *requestor;
    slice reply;
    const struct share_export *export; /* that the request goes through */
    uint64_t generation;               /* of the table that this one belongs to */
    enum share_response response;
    int64_t threshold;
    struct latency *latency;
};
struct answer *import_expect(struct delivery *d, const struct answer_request *r,
                             char text[REPLY_MEASURED_LEN], slice *subject);
/* The request was published, and taken or not. */
void import_asked(struct delivery *d, struct account *owner, struct answer *a, bool taken);
/* No answer is to come, with import_settle's status. */
void import_withdraw(struct delivery *d, struct account *owner, struct answer *a, int status);
/* A message for the account's answer subscription. */
enum delivery_verdict import_answer(struct delivery *d, struct origin *from, struct account *owner,
                                    struct message *m);
/* Drop a list of entries that were taken out, and say that status of those that are measured (0: nothing). */
void import_settle(struct delivery *d, struct answer *list, int status);

/* import_table.c: what takes the account's answers. Made for its first request: peers hear of it before they
 * can get that one. It stays as long as the account. NULL: out of memory. */
const struct sub *imports_answers_sub(struct imports *im, struct account *a, struct epoch_reader *r);
/* ... there is an answer to wait for; somebody looks whether it is due. */
void imports_sweep_soon(struct imports *im, struct delivery *d);

/* From one account to another, one level deeper. */
struct crossing {
    struct account *to;
    const struct share *share;           /* of that account, for its mappings */
    const struct service_import *import; /* NULL: an answer */
    slice before;                        /* the subject until here */
};
/* import_service.c: publish it there; the number of takers. */
uint32_t import_cross(struct delivery *d, struct origin *from, const struct crossing *way, struct message *m);
/* ... when its subject is mapped ... */
uint32_t import_enter(struct delivery *d, struct origin *from, struct account *to, struct message *m);
/* import_trace.c: ... and it is traced. */
uint32_t import_enter_traced(struct delivery *d, struct origin *from, const struct crossing *way,
                             struct message *m);

#endif
