/* server_info.h: writes the `server` object that identifies this server in its responses and events in the
 * system account (docs/spec/monitoring-events.md, 18.2). The server owns one struct, which outlives the
 * loops. */
#ifndef SERVER_SERVER_INFO_H
#define SERVER_SERVER_INFO_H

#include "client/host.h"
#include "server/process/identity.h"
#include <midge/json.h>

struct server_info {
    struct client_host *host;
    const struct server_identity *identity;
    _Atomic uint64_t seq; /* the sequence number that was written last */
    /* The SHUTDOWN event is published. A later STATSZ or CONNS event would make the other servers count this
     * one as online, with its connections, until its silence has lasted for minutes. */
    _Atomic bool ended;
};

/* [any, online] Writes the object, with the next sequence number and the current time. */
void server_info_write(struct server_info *s, struct codec_json_writer *w);
/* [any, online] Writes it as the member `server` of an open object. */
void server_info_put(struct server_info *s, struct codec_json_writer *w);

#endif
