/* restrictions.h: checks a user's connection restrictions: source networks and daily time windows.
 *
 * The functions may run on any thread. They are pure except restriction_allows_time, which reads a file of
 * the system's time zone database. See docs/spec/accounts-auth.md, 6.8 and 6.9. */
#ifndef IDENTITY_RESTRICTIONS_H
#define IDENTITY_RESTRICTIONS_H

#include "identity/claims.h"

/* ---- networks ---- */

struct cidr_block {
    uint8_t address[16]; /* IPv4 is stored as an IPv4-mapped IPv6 address */
    unsigned bits;       /* prefix length within these 16 bytes */
    bool v4;
};

/* Parses a CIDR block such as "10.0.0.0/8". Returns false if it is invalid. */
bool cidr_block_parse(slice cidr, struct cidr_block *net);
/* Returns whether the textual IP `address` is in one of the CIDR blocks. An empty list allows every
 * address. */
bool restriction_allows_address(const struct codec_json_strings *cidrs, const char *address);
/* Returns whether the textual IP `address` is a loopback, link-local, private or carrier-grade NAT one. */
bool restriction_is_private_address(const char *address);

/* ---- hours ---- */

/* Returns whether the time windows allow a connection at `now` (Unix seconds). If so, `*left` is the
 * number of seconds until the window ends, or 0 if there are no windows. An unknown time zone allows none. */
bool restriction_allows_time(const struct claim_user_limits *l, int64_t now, int64_t *left);

#endif
