/* client_info.h: who a client is, as the server tells it to others: in the header Nats-Request-Info of
 * requests that cross accounts, in service latency metrics, in events and advisories.
 *
 * Strings belong to whoever filled them in. */
#ifndef DELIVERY_CLIENT_INFO_H
#define DELIVERY_CLIENT_INFO_H

#include "base/time_text.h"
#include <midge/json.h>

#define CLIENT_INFO_HEADER  "Nats-Request-Info"
#define CLIENT_INFO_CHECKED "Midge-Checked" /* a header that delivery_host.screen writes */

struct client_info {
    slice start; /* RFC 3339 */
    slice host;
    uint64_t id;
    slice account, service, user, name, lang, version;
    int64_t rtt; /* ns */
    slice server, cluster;
    struct codec_json_strings alternates;
    slice stop;
    slice jwt, issuer_key, name_tag;
    struct codec_json_strings tags;
    slice kind, client_type, client_id, nonce, reply;
    slice checked;     /* CLIENT_INFO_CHECKED of a JetStream request, as it entered this server */
    slice permissions; /* JSON of what it may do, or empty; not among the members */
    int64_t stays;     /* ns until its login runs out, 0: it does not; the same */
    char start_text[TIME_TEXT_MAX]; /* where `start` may stand */
};

/* Members that are empty are left out. */
extern const struct codec_json_table client_info_table;

/* What the header of a request that came through an import says; strings lie in `room` or in the header.
 * false: there is none, or it makes no sense. */
enum { CLIENT_INFO_ROOM = 8192 };
bool client_info_read(slice hdr, struct client_info *info, uint8_t room[CLIENT_INFO_ROOM]);

#endif
