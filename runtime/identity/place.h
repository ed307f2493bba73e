/* place.h: when and from where somebody may connect: hours of the day in a time zone, and networks.
 *
 * Facts: docs/spec/accounts-auth.md, 6.8 and 6.9. Pure but for place_is_hour, which reads a file of the
 * system's zone database. */
#ifndef IDENTITY_PLACE_H
#define IDENTITY_PLACE_H

#include "identity/claims.h"

/* ---- networks ---- */

struct place_net {
    uint8_t address[16]; /* IPv4 in its IPv6 form */
    unsigned bits;       /* of these 16 bytes */
    bool v4;
};

/* "10.0.0.0/8"; false: it is none. */
bool place_net_read(slice cidr, struct place_net *net);
/* Is that address (as text) in one of them? An empty list has everybody. */
bool place_is_source(const struct codec_json_strings *cidrs, const char *address);

/* ---- hours ---- */

/* "HH:MM:SS" as seconds of the day. */
bool place_clock(slice text, int *seconds);

/* May somebody connect at `now` (Unix seconds)? Then *left is for how many seconds he may stay; 0: without
 * end. The zone is unknown: nobody may. */
bool place_is_hour(const struct claim_user_limits *l, int64_t now, int64_t *left);

#endif
