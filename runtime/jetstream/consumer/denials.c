#include "jetstream/consumer/denials.h"

#include "jetstream/consumer/unfinished.h"

#include <midge/headers.h>

enum { ENTRIES_MAX = 512 }; /* Deny entries take at least 2 bytes each, and a server sends at most 1,000. */

static struct permissions *compile(const struct permission_entry *entries, size_t count)
{
    return permissions_new(&(struct permissions_config){.subscribe.deny = {entries, count}}, NULL);
}

struct permissions *denials_parse_from_headers(slice hdr)
{
    struct permission_entry entries[ENTRIES_MAX];
    size_t count = 0;
    for (slice value; count < ENTRIES_MAX &&
                      codec_headers_get_unchecked(hdr, SLICE_LIT(UNFINISHED_DENIED_HEADER), &value);) {
        entries[count++] = (struct permission_entry){.subject = value};
        hdr = slice_from(hdr, (size_t)(value.ptr - slice_ptr(hdr)) + value.len);
    }
    if (count == 0)
        return NULL;
    struct permissions *p = count < ENTRIES_MAX ? compile(entries, count) : NULL;
    return p != NULL ? p : compile(&(struct permission_entry){.subject = SLICE_LIT(">")}, 1);
}
