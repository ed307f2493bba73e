#include "jetstream/catalog/usage_report.h"

#include "store/format/bytes.h"

#include <assert.h>

/* The sizes of the head of a report with tiers, and of the head of each further tier. */
enum { HEAD = 44, RECORD = 24 };

/* Adds a record, which begins with the bytes in memory and in files. The Go server's counters are signed and
 * can be negative for a moment. */
static void add_record(struct usage_report *r, slice record, slice name)
{
    unsigned tier = name.len == 2 && name.ptr[0] == 'R' ? (unsigned)(name.ptr[1] - '0') : USAGE_ALL;
    for (unsigned kind = 0; kind < USAGE_KINDS; kind++) {
        uint64_t bytes = get_u64(record.ptr + (kind == STORE_MEMORY ? 0 : 8));
        if (bytes > INT64_MAX)
            continue;
        r->bytes[USAGE_ALL][kind] = usage_sum(r->bytes[USAGE_ALL][kind], bytes);
        if (tier != USAGE_ALL && tier < USAGE_TIERS)
            r->bytes[tier][kind] = bytes;
    }
}

bool usage_report_read(slice body, struct usage_report *r)
{
    if (body.len < USAGE_REPORT_MIN)
        return false;
    r->requests = get_u64(body.ptr + 16);
    r->errors = get_u64(body.ptr + 24);
    if (body.len < HEAD) {
        add_record(r, body, SLICE_EMPTY);
        return true;
    }
    size_t head = HEAD;
    for (uint64_t left = (uint64_t)get_u32(body.ptr + 32) + 1; left > 0; left--, head = RECORD) {
        if (body.len < head)
            return false;
        uint64_t name_len = get_u64(body.ptr + head - 8);
        if (name_len > body.len - head)
            return false;
        add_record(r, body, slice_make(body.ptr + head, (size_t)name_len));
        body = slice_from(body, head + (size_t)name_len);
    }
    return true;
}

static void put_bytes(uint8_t *record, const struct account_usage *u, unsigned tier)
{
    put_u64(record, account_usage_local(u, tier, STORE_MEMORY));
    put_u64(record + 8, account_usage_local(u, tier, STORE_FILE));
}

size_t usage_report_write(uint8_t body[USAGE_REPORT_MAX], const struct account_usage *u,
                          const struct catalog_account *m, bool all_tiers)
{
    static_assert(USAGE_REPORT_MAX == HEAD + JS_REPLICAS_MAX * (RECORD + 2), "the longest report fits");
    if (!m->limits.tiered)
        put_bytes(body, u, USAGE_ALL);
    put_u64(body + 16, m->requests);
    put_u64(body + 24, m->errors);
    if (!all_tiers)
        return HEAD;
    body[32] = JS_REPLICAS_MAX;
    uint8_t *record = body + HEAD;
    for (unsigned tier = 1; tier < USAGE_TIERS; tier++, record += RECORD + 2) {
        if (m->limits.tiered)
            put_bytes(record, u, tier);
        put_u64(record + 16, 2);
        record[RECORD] = 'R';
        record[RECORD + 1] = (uint8_t)('0' + tier);
    }
    return USAGE_REPORT_MAX;
}

void usage_report_add(struct usage_report *sum, const struct usage_report *r)
{
    for (unsigned tier = 0; tier < USAGE_TIERS; tier++) {
        for (unsigned kind = 0; kind < USAGE_KINDS; kind++)
            sum->bytes[tier][kind] = usage_sum(sum->bytes[tier][kind], r->bytes[tier][kind]);
    }
    sum->requests += r->requests;
    sum->errors += r->errors;
}

void usage_report_apply(struct account_usage *u, struct usage_report sum)
{
    for (unsigned tier = 0; tier < USAGE_TIERS; tier++) {
        for (unsigned kind = 0; kind < USAGE_KINDS; kind++)
            atomic_store_explicit(&u->remote[tier][kind], (int64_t)sum.bytes[tier][kind],
                                  memory_order_relaxed);
    }
}
