#include "delivery/rehearsal.h"

#include "account/permissions.h"
#include "base/hash.h"
#include "base/log.h"

#define FORMAT "%s - User \"%.*s\" - The default rules would refuse %s"

enum { PROBES = 16 };

void rehearsal_log_violation(struct delivery_host *h, const struct rehearsal_finding *f)
{
    /* The hash includes the start of the permissions' JSON, so changed permissions usually get a new log
     * line. */
    const slice lists = permissions_json(f->permissions), user = slice_first(f->user, 128),
                parts[] = {f->account->name, slice_first(lists, 256), f->user, f->key, slice_str(f->rule)};
    uint64_t hash = lists.len;
    for (size_t i = 0; i < countof(parts); i++)
        hash = hash_bytes(parts[i], hash);
    const uint32_t mark = (uint32_t)(hash >> 32) | 1;
    atomic_fetch_add_explicit(&h->rehearsed, 1, memory_order_relaxed);
    for (size_t i = 0; i < PROBES; i++) {
        uint32_t found = 0;
        if (atomic_compare_exchange_strong(&h->findings[(hash + i) % DELIVERY_FINDINGS], &found, mark)) {
            log_wrn(h->log, FORMAT, f->label, LOG_SLICE(user), f->refusal);
            return;
        }
        if (found == mark)
            return;
    }
    log_limited_key(h->log, LOG_WRN, SLICE_LIT("rehearsal"), FORMAT, f->label, LOG_SLICE(user), f->refusal);
}
