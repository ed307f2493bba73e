/* user_info.h: serves `$SYS.REQ.USER.INFO`, which returns the requesting user's name, account and
 * permissions.
 *
 * Every account imports it as a service of the system account (account/share.h). The reply is sent at once,
 * on the requestor's loop, so only the server that holds the connection replies.
 *
 * The body USER_INFO_WITH_PROBLEMS adds this server's problems for `midge health`. The problems come from the
 * last scan, and name streams and consumers, so only an unrestricted client gets them. With the body
 * USER_INFO_SCAN the server first scans, and then replies with an empty object. Only one such scan runs at a
 * time; meanwhile that request gets the ordinary reply.
 *
 * USER_INFO_OF_PEER, followed by a server's ID, requests that server's problems. Only the client's own server
 * knows its permissions, so it checks them, and publishes the request again with the reply subject and the
 * account. A client cannot forge that copy: it has no headers, and the import adds one to a client's
 * requests. */
#ifndef SERVER_USER_INFO_H
#define SERVER_USER_INFO_H

#include "delivery/delivery.h"
#include "server/config/server_info.h"

#define USER_INFO_WITH_PROBLEMS "{\"midge_problems\":true}"
#define USER_INFO_SCAN          "{\"midge_scan\":true}"
#define USER_INFO_OF_PEER       "midge_problems_of "

struct monitor;

struct user_info {
    struct delivery_service service; /* Must be the first member. */
    struct server_info *server;
    struct monitor *monitor; /* The owner sets it before the loops start. */
    _Atomic bool is_scanning;
};

/* [control thread] Initializes `u`, which must outlive the loops, and subscribes in the system account if
 * there is one. Returns false on allocation failure. */
bool user_info_open(struct user_info *u, struct server_info *server, struct epoch_reader *r);

#endif
