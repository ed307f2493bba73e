/* client_info.h: the description of a client in the Nats-Request-Info header of requests that cross
 * accounts, in service latency metrics, and in events and advisories.
 *
 * The struct borrows its strings from the code that fills it. Any thread may use this module. */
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
    bool joining;      /* the JetStream request entered a server whose streams the cluster has yet to adopt */
    slice permissions; /* the client's permissions as JSON, or empty; not serialized */
    int64_t stays;     /* ns until the login expires, 0: never; not serialized */
    char start_text[TIME_TEXT_MAX]; /* optional storage for `start` */
};

/* The JSON form of the struct. Empty fields are omitted. */
extern const struct codec_json_table client_info_table;

/* client_info_read parses the Nats-Request-Info header in the header block `hdr`. The strings of `*info`
 * point into `room` or `hdr`. It returns false if the header is missing or invalid. If `room` is too small,
 * it omits the fields that only describe the client, such as its name and tags. */
enum { CLIENT_INFO_ROOM = 8192 };
bool client_info_read(slice hdr, struct client_info *info, uint8_t room[CLIENT_INFO_ROOM]);
/* Like client_info_read, for the header's value. A field that the JSON lacks keeps its value in `*info`. */
bool client_info_parse(slice json, struct client_info *info, uint8_t room[CLIENT_INFO_ROOM]);

#endif
