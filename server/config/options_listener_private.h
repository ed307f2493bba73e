/* options_listener_private.h: reads, validates and compares the websocket and mqtt blocks. Private to this
 * directory.
 *
 * The functions run on the thread that loads the options. A check returns NULL, or the text of the first
 * error, which lives as long as the options. */
#ifndef SERVER_OPTIONS_LISTENER_PRIVATE_H
#define SERVER_OPTIONS_LISTENER_PRIVATE_H

#include "server/config/options_read_private.h"

/* The opt_setters of `listen`, `tls` and `authorization`. `into` must begin with a struct opt_listener. */
bool opt_set_listen(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_set_tls(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_set_login(struct opt_reader *r, void *into, const struct cfg_entry *e);

/* Reads the map `v` into `into` by the rows of `block`. Reports an error about `name` if `v` is no map. */
void opt_read_named(struct opt_reader *r, const char *name, const struct opt_block *block, void *into,
                    const struct cfg_value *v);

/* Checks the authentication settings of a listener against the server's users. `name` is that of its
 * block. */
const char *opt_check_login(const struct options *o, const struct opt_listener *l, const char *name);

/* options_websocket.c, options_mqtt.c: the opt_setters of the top-level keys. `into` is the struct
 * options. */
bool opt_read_websocket(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_read_mqtt(struct opt_reader *r, void *into, const struct cfg_entry *e);
/* These functions validate the websocket and the mqtt block. A listener is checked only if it has a port. */
const char *opt_check_websocket(const struct options *o);
const char *opt_check_mqtt(const struct options *o);
/* These format the settings that a reload cannot change, without secrets, for comparison and for the error.
 * `port` is the bound port, which replaces a configured -1. The result lives in the arena. */
slice opt_listener_text(const struct opt_listener *l, int port, struct arena *arena);
slice opt_websocket_text(const struct options *o, int port, struct arena *arena);
slice opt_mqtt_text(const struct options *o, int port, struct arena *arena);
/* Returns whether both listeners have the same password and token. */
bool opt_same_secrets(const struct opt_listener *a, const struct opt_listener *b);

/* opts_check.c: checks that `name` is empty or a configured user. */
const char *opt_check_no_auth_user(const struct options *o, slice name);

#endif
