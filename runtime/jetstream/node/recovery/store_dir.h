/* store_dir.h: prepares the directory <store_dir>/jetstream.
 *
 * Before version 2.2.3 the Go server could put accounts beside that directory. They are moved into it if it
 * is empty. js_node_new calls both functions, which wait for the disk, before any loop uses the node. */
#ifndef JETSTREAM_NODE_STORE_DIR_H
#define JETSTREAM_NODE_STORE_DIR_H

#include <stdbool.h>

struct js_node;

/* Creates the directory and locks it against other processes; js_writer_close releases the lock. Returns
 * false with a message in `err`. */
bool js_store_dir_open(struct js_node *, char err[256]);
/* Logs how long an fsync takes in the directory. Logs nothing if it cannot write a test file. */
void js_store_dir_log_fsync(const struct js_node *);

#endif
