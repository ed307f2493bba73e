/* problem_rows.h: the problems in a reply of /healthz, read into rows for /metrics and /clusterz.
 *
 * [job] A row points into its document and into the arena, as those of jsz_rows.h do. */
#ifndef SERVER_MONITOR_PROBLEM_ROWS_H
#define SERVER_MONITOR_PROBLEM_ROWS_H

#include <midge/json.h>

struct arena;

struct problem_item_row {
    slice account, account_name, stream, consumer, subject, detail;
};

struct reported_row {
    slice name, severity, text, advice; /* A later version may have names that this one does not know. */
    double count;
    /* The items are of type struct problem_item_row. There may be fewer than `count`. */
    struct codec_json_array items;
};

struct health_row {
    slice status, error;
    /* The raw JSON of midge_problems, or empty if the reply lacks that member. */
    slice listed;
    struct codec_json_array problems; /* The items are of type struct reported_row. */
};

/* Parses the reply of /healthz into the row. Returns false on allocation failure, or if the JSON has another
 * structure. */
bool problem_rows_read(struct arena *, slice healthz, struct health_row *);

#endif
