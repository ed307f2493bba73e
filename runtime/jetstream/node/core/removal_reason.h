/* removal_reason.h: the reasons for removing the files of a stream or consumer. The reason decides whether
 * they are deleted or set aside. Any thread may call the functions. */
#ifndef JETSTREAM_NODE_REMOVAL_REASON_H
#define JETSTREAM_NODE_REMOVAL_REASON_H

#include <stdbool.h>

enum js_removal_reason {
    /* These reasons delete the files. */
    JS_REMOVAL_REQUESTED,  /* a scale-down, a move, or a consumer's delete */
    JS_REMOVAL_DELETED,    /* a delete or an account purge, which also empties the tier */
    JS_REMOVAL_INACTIVE,   /* a consumer has reached its inactive_threshold */
    JS_REMOVAL_LEFT_GROUP, /* this server is no longer a member of the Raft group */
    /* These reasons set the files aside. */
    JS_REMOVAL_UNASSIGNED,     /* the cluster does not know the asset, and no delete of it is known */
    JS_REMOVAL_ELSEWHERE,      /* other servers run the stream, and this one has not handed it over */
    JS_REMOVAL_OTHER_VOLUME,   /* the stream was removed while this server ran without this copy */
    JS_REMOVAL_OTHER_HISTORY,  /* a quorum that was rolled back or cloned has deleted the stream */
    JS_REMOVAL_NAME_TAKEN,     /* the cluster has another asset of that name */
    JS_REMOVAL_SUBJECTS_TAKEN, /* the cluster has another stream with its subjects */
    JS_REMOVAL_FORMER_REPLICA, /* the stream is one of several copies, and perhaps not the latest */
    JS_REMOVAL_RESTORED_OVER,  /* the stream could not be recovered, and a restore takes its name */
    JS_REMOVAL_UNIDENTIFIED,   /* the stream waits for adoption, and its meta.inf is damaged */
    /* A replica does not match its log, and is fetched again. Its consumers stay in their place. */
    JS_REMOVAL_DIVERGED,
    /* Like JS_REMOVAL_DIVERGED, but the messages that are set aside are never discarded automatically,
     * because they may be the only copy of acknowledged messages. */
    JS_REMOVAL_ROLLED_BACK,
};

static inline bool js_removal_deletes(enum js_removal_reason why)
{
    return why < JS_REMOVAL_UNASSIGNED;
}
/* Returns the keyword that stands for the reason in the note of an item that is set aside. */
const char *js_removal_word(enum js_removal_reason);
/* Returns the clause that follows "because" in the log. */
const char *js_removal_text(enum js_removal_reason);

#endif
