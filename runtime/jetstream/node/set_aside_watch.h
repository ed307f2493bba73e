/* set_aside_watch.h: keeps track of what is set aside in the store (set_aside.h), so that it fills no disk
 * unnoticed.
 *
 * The totals are logged at the start and once a day, and monitoring reads them (js_view_set_aside). While
 * there are items, the watch looks every ten seconds whether `midge store discard` has removed one.
 *
 * Owner thread: the API loop, unless a function names another. The functions wait for the disk. */
#ifndef JETSTREAM_NODE_SET_ASIDE_WATCH_H
#define JETSTREAM_NODE_SET_ASIDE_WATCH_H

#include "jetstream/directory/set_aside.h"

struct js_node;

/* [js_node_new] Lists the items and logs their totals. Returns false on allocation failure. */
bool js_set_aside_open(struct js_node *);
/* Start and stop the timer, with the API loop. */
void js_set_aside_start(struct js_node *);
void js_set_aside_stop(struct js_node *);
/* [after the loops have ended] Frees the watch, if there is one. */
void js_set_aside_free(struct js_node *);

/* [any worker] Has the items listed again soon. */
void js_set_aside_changed(struct js_node *);
/* Returns the items as they were last listed. The list is valid until the end of the turn. */
const struct set_aside_list *js_set_aside_items(const struct js_node *);
/* Discards the items of an account that is purged. */
enum store_rc js_set_aside_purge(struct js_node *, slice account);

#endif
