/* jetstream.h: builds JetStream from the options, and applies reloads to it. The control thread calls
 * jetstream_open and jetstream_reload; the other functions may run on any thread that may use their arena or
 * options. */
#ifndef SERVER_JETSTREAM_H
#define SERVER_JETSTREAM_H

#include "base/arena.h"
#include "client/host.h"
#include "jetstream/node/node.h"
#include "server/config/options.h"

enum { JETSTREAM_ERROR_MAX = JS_NODE_ERROR_MAX + 64 };

/* Creates JetStream on the worker loops of the host; the caller starts and frees it. The strings of the
 * options must outlive it. `connected` must return whether another server is connected, and
 * `identified` gets the cluster ID. `recall_finding` is that of js_node_options. Blocks on the disk. Returns
 * NULL with a message in `err` on failure. */
struct js_node *jetstream_open(const struct options *o, struct client_host *h, bool (*connected)(void *ctx),
                               void (*identified)(void *ctx, uint64_t id, uint64_t members),
                               bool (*recall_finding)(void *ctx, const struct finding *, int64_t *age),
                               void *ctx, char err[JETSTREAM_ERROR_MAX]);

/* Returns whether a leaf remote binds the system account and lets Raft traffic pass, so that this server may
 * extend its hub's JetStream cluster. */
bool jetstream_has_hub(const struct options *o);
/* Returns whether JetStream is clustered, so that an account's streams may be on other servers. */
bool jetstream_is_clustered(const struct options *o);

/* Applies the reloaded limits, and turns JetStream on or off. Logs what it cannot apply. */
void jetstream_reload(struct js_node *n, const struct options *o, struct log *log);

/* Appends the subject mappings of JetStream domains to the accounts in `config`: from $JS.<domain>.API for
 * this server's domain, and to it for default_js_domain. Configured mappings take precedence. The additions
 * live in the arena. Returns false on allocation failure. */
bool jetstream_map_domain(const struct options *o, struct accounts_config *config, struct arena *arena);

#endif
