/* advisories.h: publishes the events about clients that connect, disconnect or fail to authenticate.
 *
 * The subjects are `$SYS.ACCOUNT.<account>.CONNECT`, `.DISCONNECT` and `$SYS.SERVER.<id>.CLIENT.AUTH.ERR` in
 * the system account. An authentication failure is also published in the client's account
 * (docs/spec/accounts-auth.md, section 25). An event is built on the client's loop, and only if it may have
 * subscribers. */
#ifndef SERVER_ADVISORIES_H
#define SERVER_ADVISORIES_H

#include "server/config/server_info.h"

/* Installs the reporting callback in server->host. Call it before the loops start; `server` must outlive
 * them. */
void advisories_open(struct server_info *server);

#endif
