/* urls.h: the cluster's name and the client addresses that INFO advertises (connect_urls). WebSocket clients
 * get the addresses of the WebSocket ports, and other clients those of the client ports.
 *
 * This server's own addresses come first; a notice of lame duck mode leaves them out. No addresses are
 * advertised until another server has become known. A set is immutable and replaced as a whole. */
#ifndef CLIENT_URLS_H
#define CLIENT_URLS_H

#include "base/epoch.h"
#include <midge/info.h>

struct client_host;

/* Addresses of one or more servers. */
struct client_places {
    struct codec_json_strings plain, websocket;
};

struct client_urls {
    struct epoch_node dead;
    slice cluster;
    struct client_url_list {
        size_t own, count; /* the first `own` of `count` are this server's */
        slice *items;
    } plain, websocket;
    slice items[];
};

/* [any, online] Replaces the advertised addresses. If they have changed, clients that support asynchronous
 * INFO get one at once. */
void client_set_urls(struct client_host *h, struct epoch_reader *r, slice cluster,
                     const struct client_places *own, const struct client_places *others);
/* [online] Sets the cluster name, connect_urls and ws_connect_urls of an INFO. */
void client_urls_fill(const struct client_host *h, bool lame_duck, struct codec_info *info);
/* Frees the addresses. Call it after the loops have ended. */
void client_free_urls(struct client_host *h);

#endif
