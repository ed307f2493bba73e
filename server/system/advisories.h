/* advisories.h: events about clients: that they come, go, and are refused.
 *
 * On `$SYS.ACCOUNT.<account>.CONNECT` and `.DISCONNECT` and `$SYS.SERVER.<id>.CLIENT.AUTH.ERR` of the system
 * account; who is refused is told of inside its account, too (docs/spec/accounts-auth.md, section 25). Each
 * is made on the client's loop, and only when somebody listens. */
#ifndef SERVER_ADVISORIES_H
#define SERVER_ADVISORIES_H

#include "server/system/server_info.h"

/* Before the loops start: from here on the host's clients report. */
void advisories_open(struct server_info *server);

#endif
