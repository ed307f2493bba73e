/* store_dir.h: prepares the directory <store_dir>/jetstream.
 *
 * Before version 2.2.3 the Go server could put accounts beside that directory. They are moved into it if it
 * is empty. js_node_new calls the functions, which wait for the disk, before any loop uses the node. */
#ifndef JETSTREAM_NODE_STORE_DIR_H
#define JETSTREAM_NODE_STORE_DIR_H

#include "jetstream/directory/owner.h"

struct js_node;

/* Creates the directory and locks it against other processes; js_writer_close releases the lock. Returns
 * false with a message in `err`. */
bool js_store_dir_open(struct js_node *, char err[OWNER_ERROR_MAX]);
/* Fills in the zeroed survey, which the caller frees, and checks that this server may use the store. Call it
 * before js_writer_open, so that a refused start changes no file. If it sets `before_replay`, call it again
 * afterwards, because the journal may have created or removed streams. Returns false with a message in `err`.
 */
bool js_store_dir_survey(struct js_node *, struct owner_survey *, char err[OWNER_ERROR_MAX]);
/* Records this server as the store's owner, after the storage and the shards were made. Returns false with a
 * message in `err`. */
bool js_store_dir_claim(struct js_node *, const struct owner_survey *, char err[OWNER_ERROR_MAX]);
/* [API loop] Records that the server's former name has no streams any more. */
enum store_rc js_store_dir_end_rename(struct js_node *);
/* Logs how long an fsync takes in the directory. Logs nothing if it cannot write a test file. */
void js_store_dir_log_fsync(const struct js_node *);

#endif
