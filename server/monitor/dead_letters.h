/* dead_letters.h: counts the dead letters that streams hold, for /metrics and for the dashboard.
 *
 * The API loop lists the consumers' dead letter subjects. The list is then constant, so any loop may read it.
 */
#ifndef SERVER_MONITOR_METRICS_DEAD_LETTERS_H
#define SERVER_MONITOR_METRICS_DEAD_LETTERS_H

#include "jetstream/node/view_figures.h"

/* The consumers' dead-letter subjects, with the streams that store them. A zeroed struct is an empty list. */
struct dead_letter_subjects {
    struct arena *arena;
    struct js_dead_letter_view *views; /* sorted by account and stream */
    slice *patterns;                   /* The patterns of `views`, in the form that a store's filter needs. */
    size_t count, room;
};

/* [API loop] Lists the streams that store dead letters, with one entry for each consumer if `by_consumer` is
 * set, and otherwise for each subject. The list is empty on allocation failure. */
void dead_letter_subjects_find(struct dead_letter_subjects *, const struct js_node *, bool by_consumer);
/* [the stream's loop] Writes the JSON member `midge_dead_letters`: each consumer's number of dead letters in
 * this stream. The list must have been made with `by_consumer`. */
void dead_letter_write_consumer_counts(const struct dead_letter_subjects *, const struct js_node *,
                                       struct hosted_stream *, struct codec_json_writer *);
/* [the stream's loop] Returns the number of dead letters in the stream, or NAN if it is no consumer's dead
 * letter stream. The list must have been made without `by_consumer`. */
double dead_letter_count_in_stream(const struct dead_letter_subjects *, struct hosted_stream *,
                                   const struct js_stream_figures *);
void dead_letter_subjects_free(struct dead_letter_subjects *);

#endif
