/* dead_letters.h: counts the dead letters that streams hold, for /metrics and for the dashboard.
 *
 * The API loop finds the subjects. After that they are constant, and any loop may read them. */
#ifndef SERVER_MONITOR_METRICS_DEAD_LETTERS_H
#define SERVER_MONITOR_METRICS_DEAD_LETTERS_H

#include "jetstream/node/view_figures.h"

/* A zeroed struct is empty. */
struct dead_letter_subjects {
    struct arena *arena;
    struct js_dead_letter_view *views; /* sorted by account and stream */
    slice *patterns;                   /* The patterns of `views`, in the form that a store's filter needs. */
    size_t count, room;
};

/* [API loop] Lists the streams that store dead letters: for each consumer if `by_consumer` is set, and else
 * for each subject. It finds none if memory runs out. */
void dead_letter_subjects_find(struct dead_letter_subjects *, const struct js_node *, bool by_consumer);
/* [the stream's loop] Writes the member `midge_dead_letters`, which counts the stream's dead letters for each
 * consumer that sends its own there. `by_consumer` must have been true. */
void dead_letter_write_consumer_counts(const struct dead_letter_subjects *, const struct js_node *,
                                       struct hosted_stream *, struct codec_json_writer *);
/* [the stream's loop] Returns the number of dead letters in the stream, or NAN if no consumer's go there.
 * `by_consumer` must have been false. */
double dead_letter_count_in_stream(const struct dead_letter_subjects *, struct hosted_stream *,
                                   const struct js_stream_figures *);
void dead_letter_subjects_free(struct dead_letter_subjects *);

#endif
