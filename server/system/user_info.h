/* user_info.h: `$SYS.REQ.USER.INFO`, by which a user learns who it is and what it may do.
 *
 * Every account has it as a service of the system account (account/share.h). It is answered on the spot, on
 * the loop of the connection that asks; so by the server that holds it, and by no other. */
#ifndef SERVER_USER_INFO_H
#define SERVER_USER_INFO_H

#include "delivery/delivery.h"
#include "server/system/server_info.h"

struct user_info {
    struct delivery_service service; /* first */
    struct server_info *server;
};

/* [control thread] Begin to answer in the system account, if there is one. false when out of memory. */
bool user_info_open(struct user_info *u, struct server_info *server, struct epoch_reader *r);

#endif
