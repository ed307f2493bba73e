/* options_listener.h: what the websocket and mqtt blocks have in common. Private to options_*.c. */
#ifndef SERVER_OPTIONS_LISTENER_H
#define SERVER_OPTIONS_LISTENER_H

#include "server/config/options_read.h"

/* Setters for a block whose struct begins with a struct opt_listener. */
bool opt_set_listen(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_set_tls(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_set_login(struct opt_reader *r, void *into, const struct cfg_entry *e);

/* The block NAME, which must be a map. */
void opt_read_named(struct opt_reader *r, const char *name, const struct opt_block *block, void *into,
                    const struct cfg_value *v);

/* The checks of its logins, for options_check: NULL, or the text of the first that fails. */
const char *opt_check_login(const struct options *o, const struct opt_listener *l, const char *name);

/* options_websocket.c, options_mqtt.c: `into` is struct options */
bool opt_read_websocket(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_read_mqtt(struct opt_reader *r, void *into, const struct cfg_entry *e);
const char *opt_check_websocket(const struct options *o);
const char *opt_check_mqtt(const struct options *o);
/* What a reload may not change, as text without secrets; a port of -1 is the bound one. */
slice opt_listener_text(const struct opt_listener *l, int port, struct arena *arena);
slice opt_websocket_text(const struct options *o, int port, struct arena *arena);
slice opt_mqtt_text(const struct options *o, int port, struct arena *arena);
bool opt_same_secrets(const struct opt_listener *a, const struct opt_listener *b);

/* opts_check.c */
const char *opt_check_no_auth_user(const struct options *o, slice name);

#endif
