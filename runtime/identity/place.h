/* place.h: checks a user's connection restrictions: source networks and daily time windows.
 *
 * The functions may run on any thread. They are pure except place_is_hour, which reads a file of the
 * system's time zone database. See docs/spec/accounts-auth.md, 6.8 and 6.9. */
#ifndef IDENTITY_PLACE_H
#define IDENTITY_PLACE_H

#include "identity/claims.h"

/* ---- networks ---- */

struct place_net {
    uint8_t address[16]; /* IPv4 is stored as an IPv4-mapped IPv6 address */
    unsigned bits;       /* prefix length within these 16 bytes */
    bool v4;
};

/* Parses a CIDR block such as "10.0.0.0/8". Returns false if it is invalid. */
bool place_net_read(slice cidr, struct place_net *net);
/* Returns whether the textual IP `address` is in one of the CIDR blocks. An empty list allows every
 * address. */
bool place_is_source(const struct codec_json_strings *cidrs, const char *address);

/* ---- hours ---- */

/* Parses "HH:MM:SS" into seconds since midnight. Returns false if it is invalid. */
bool place_clock(slice text, int *seconds);

/* Returns whether the time windows allow a connection at `now` (Unix seconds). If so, `*left` is the
 * number of seconds until the window ends, or 0 if there are no windows. An unknown time zone allows none. */
bool place_is_hour(const struct claim_user_limits *l, int64_t now, int64_t *left);

#endif
