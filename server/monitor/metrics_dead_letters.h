/* metrics_dead_letters.h: counts the dead letters that streams hold, for /metrics.
 *
 * The API loop finds the subjects. After that they are constant, and any loop may read them. */
#ifndef SERVER_MONITOR_METRICS_DEAD_LETTERS_H
#define SERVER_MONITOR_METRICS_DEAD_LETTERS_H

#include "jetstream/node/view_figures.h"

/* A zeroed struct is empty. */
struct dead_letter_subjects {
    struct arena *arena;
    struct js_dead_letter_view *views; /* sorted by account and stream, without duplicates */
    slice *patterns;                   /* The patterns of `views`, in the form that a store's filter needs. */
    size_t count, room;
};

/* [API loop] It finds none if memory runs out. */
void metrics_dead_letters_find(struct dead_letter_subjects *, const struct js_node *);
/* [the stream's loop] Returns NAN if no consumer's dead letters go to the stream. */
double metrics_dead_letters_count(const struct dead_letter_subjects *, struct hosted_stream *,
                                  const struct js_stream_figures *);
void metrics_dead_letters_forget(struct dead_letter_subjects *);

#endif
