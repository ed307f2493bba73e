/* server_info.h: which server speaks. The first member of what it answers and tells in the system account
 * (docs/spec/monitoring-events.md, 18.2). */
#ifndef SERVER_SERVER_INFO_H
#define SERVER_SERVER_INFO_H

#include "client/host.h"
#include "server/process/identity.h"
#include <midge/json.h>

struct server_info {
    struct client_host *host;
    const struct server_identity *identity;
    _Atomic uint64_t seq; /* of the last message that had it */
};

/* [any, online] The object alone, with the next sequence number. */
void server_info_write(struct server_info *s, struct codec_json_writer *w);
/* The same as the member `server`. */
void server_info_put(struct server_info *s, struct codec_json_writer *w);

#endif
