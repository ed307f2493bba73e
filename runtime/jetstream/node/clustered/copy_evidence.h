/* copy_evidence.h: gathers the evidence that copy_verdict.h judges, from the table, the marks and the disk.
 *
 * The functions change nothing. What the disk cannot tell is unknown in their result.
 *
 * Owner thread: the API loop. The functions wait for the disk. */
#ifndef JETSTREAM_NODE_COPY_EVIDENCE_H
#define JETSTREAM_NODE_COPY_EVIDENCE_H

#include "jetstream/assignments/meta_engine.h"
#include "jetstream/node/clustered/copy_verdict.h"

struct js_clustered;

/* Returns whether the stream has a directory. */
enum copy_fact js_copy_find_directory(const struct js_clustered *, slice account, slice stream);

/* Describes a stream that is assigned to this server. It reads no meta.inf. */
struct copy_evidence js_copy_of_assignment(const struct js_clustered *, slice account,
                                           const struct stream_assignment *);
/* Describes the stream or consumer that a change of the table concerns. */
struct copy_evidence js_copy_of_change(const struct js_clustered *, const struct meta_change *);

/* The directory of a stream that is not hosted. */
struct stored_copy {
    struct asset_name name;
    /* The assignment that the table has just replaced or removed, or NULL. */
    const struct stream_assignment *old;
    /* If set, the consumers' files are not read, so `differs` in the evidence may be unknown. */
    bool skips_consumers;
    /* js_copy_of_directory sets these to the result of reading meta.inf, and the creation time in it. */
    enum store_rc rc;
    int64_t created;
};
/* Compares the directory with what the table has under its name. */
struct copy_evidence js_copy_of_directory(const struct js_clustered *, struct stored_copy *);

/* These describe a stored consumer that the table lacks, and a Raft log that no assignment has named. */
struct copy_evidence js_copy_of_stray_consumer(const struct js_clustered *, const struct asset_name *);
struct copy_evidence js_copy_of_stray_log(const struct js_clustered *);

/* Returns the verdict on an assigned stream that does not serve here, for the health check and the API. */
struct copy_verdict js_copy_status(const struct js_clustered *, slice account,
                                   const struct stream_assignment *);
/* Calls copy_explain with this server's names. */
const char *js_copy_explain(const struct js_clustered *, struct copy_verdict, char text[COPY_TEXT_MAX]);
/* Fills in the API's error for a stream that does not serve here. Only a stream that needs an operator gets
 * error 10194. Any other gets 10118, which clients retry, and the reason follows the usual text. */
void js_copy_fail(const struct js_clustered *, struct copy_verdict, struct js_failure *);

#endif
