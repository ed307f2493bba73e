/* jetstream.h: JetStream as the options want it. */
#ifndef SERVER_JETSTREAM_H
#define SERVER_JETSTREAM_H

#include "base/arena.h"
#include "client/host.h"
#include "jetstream/node/node.h"
#include "server/config/options.h"

enum { JETSTREAM_ERROR_MAX = 512 };

/* The options' texts must outlive the node. `connected` tells whether there is a way to another server. NULL
 * with a sentence in err. JetStream runs on the workers of the host's loops. Blocks on the disk. */
struct js_node *jetstream_open(const struct options *o, struct client_host *h, bool (*connected)(void *ctx),
                               void *ctx, char err[JETSTREAM_ERROR_MAX]);

/* Does a remote bind the system account, over which this server may become one of its hub's cluster? */
bool jetstream_has_hub(const struct options *o);
/* Streams of accounts may live on other servers, too. */
bool jetstream_is_shared(const struct options *o);

/* What a reload has made of the options. */
void jetstream_reload(struct js_node *n, const struct options *o, struct log *log);

/* With a domain D, accounts that have JetStream reach it under $JS.D.API, too: mappings behind those that the
 * file has. What is made lives in the arena. false when out of memory. */
bool jetstream_map_domain(const struct options *o, struct accounts_config *config, struct arena *arena);
/* NULL, or what the Go server finds wrong with default_js_domain at the start. */
const char *opt_check_default_domains(const struct options *o);

#endif
