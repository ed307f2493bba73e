#include "identity/restrictions.h"

#include "base/array.h"
#include "base/timestamp.h"
#include "base/zone.h"

#include <arpa/inet.h>

enum { DAY = 24 * 60 * 60 };

/* ---- networks ---- */

static bool read_address(const char *text, struct cidr_block *net)
{
    memset(net->address, 0, sizeof net->address);
    net->v4 = inet_pton(AF_INET, text, net->address + 12) == 1;
    if (net->v4)
        net->address[10] = net->address[11] = 0xff;
    return net->v4 || inet_pton(AF_INET6, text, net->address) == 1;
}

/* An IPv4 address that is written as IPv6 counts as IPv4, in a client's address and in a network. */
static bool is_mapped(const struct cidr_block *net)
{
    static const uint8_t prefix[12] = {[10] = 0xff, [11] = 0xff};
    return memcmp(net->address, prefix, sizeof prefix) == 0;
}

bool cidr_block_parse(slice cidr, struct cidr_block *net)
{
    char text[64];
    unsigned long bits = 0;
    if (cidr.len >= sizeof text)
        return false;
    memcpy(text, slice_ptr(cidr), cidr.len);
    text[cidr.len] = '\0';
    char *slash = strchr(text, '/');
    if (slash == NULL || slash[1] == '\0' || strlen(slash + 1) > 3)
        return false;
    for (const char *p = slash + 1; *p != '\0'; p++) {
        if (*p < '0' || *p > '9')
            return false;
        bits = bits * 10 + (unsigned long)(*p - '0');
    }
    *slash = '\0';
    if (!read_address(text, net) || bits > (net->v4 ? 32 : 128))
        return false;
    net->bits = (unsigned)bits + (net->v4 ? 96 : 0);
    net->v4 = net->bits >= 96 && is_mapped(net);
    return true;
}

static bool contains(const struct cidr_block *net, const struct cidr_block *address)
{
    unsigned whole = net->bits / 8, rest = net->bits % 8;
    if (net->v4 != is_mapped(address) || memcmp(net->address, address->address, whole) != 0)
        return false;
    return rest == 0 || ((net->address[whole] ^ address->address[whole]) >> (8 - rest)) == 0;
}

bool restriction_allows_address(const struct codec_json_strings *cidrs, const char *address)
{
    struct cidr_block from, net;
    if (cidrs->count == 0)
        return true;
    if (!read_address(address, &from))
        return false;
    for (size_t i = 0; i < cidrs->count; i++) {
        if (cidr_block_parse(cidrs->items[i], &net) && contains(&net, &from))
            return true;
    }
    return false;
}

bool restriction_is_private_address(const char *address)
{
    static const char *const networks[] = {"127.0.0.0/8",    "10.0.0.0/8",    "172.16.0.0/12",
                                           "192.168.0.0/16", "100.64.0.0/10", "169.254.0.0/16",
                                           "::1/128",        "fc00::/7",      "fe80::/10"};
    for (size_t i = 0; i < countof(networks); i++) {
        slice network = slice_str(networks[i]);
        if (restriction_allows_address(&(struct codec_json_strings){&network, 1}, address))
            return true;
    }
    return false;
}

/* ---- hours ---- */

/* Returns the seconds from `now`, a second of the day, until the window ends. Returns 0 outside the
 * window. */
static int64_t time_left(const struct claim_window *w, int64_t now)
{
    int start, end;
    if (!timestamp_read_time_of_day(w->start, &start) || !timestamp_read_time_of_day(w->end, &end))
        return 0;
    if (start <= end)
        return now >= start && now < end ? end - now : 0;
    return now < end ? end - now : now >= start ? end + DAY - now : 0;
}

bool restriction_allows_time(const struct claim_user_limits *l, int64_t now, int64_t *left)
{
    const struct claim_window *w = l->windows.items;
    *left = 0;
    if (l->windows.count == 0)
        return true;
    struct zone *zone = zone_load(l->windows_zone);
    if (zone == NULL)
        return false;
    int64_t second = (now + zone_offset(zone, now)) % DAY;
    zone_free(zone);
    for (size_t i = 0; i < l->windows.count; i++) {
        int64_t more = time_left(&w[i], second);
        *left = more > *left ? more : *left;
    }
    return *left > 0;
}
