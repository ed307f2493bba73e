#include "simulations/common/replica_read.h"

#include "store/file_store.h"
#include "store/storage.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static uint64_t add(uint64_t hash, slice text)
{
    for (size_t i = 0; i < text.len; i++)
        hash = (hash ^ text.ptr[i]) * UINT64_C(0x100000001b3);
    return (hash ^ text.len) * UINT64_C(0x100000001b3);
}

static long read_all(struct store *store, struct replica_message *out, size_t max, uint64_t *first,
                     uint64_t *last)
{
    struct store_state st;
    struct store_msg m;
    long count = 0;
    store_state(store, &st);
    *first = st.first;
    *last = st.last;
    for (uint64_t seq = st.first; seq != 0 && seq <= st.last; seq++) {
        enum store_rc rc = store_load(store, seq, &m);
        if (rc == STORE_NOT_FOUND)
            continue;
        if (rc != STORE_OK || (size_t)count == max)
            abort();
        struct replica_message *r = &out[count++];
        *r = (struct replica_message){.seq = seq, .ts = m.ts};
        r->hash = add(add(add(UINT64_C(0xcbf29ce484222325), m.subject), m.hdr), m.data);
        snprintf(r->start, sizeof r->start, "%.*s", (int)(m.data.len < 15 ? m.data.len : 15),
                 slice_ptr(m.data));
    }
    return count;
}

long replica_read(struct sim_disk *d, struct sched *s, const char *stream, struct replica_message *out,
                  size_t max, uint64_t *first, uint64_t *last)
{
    char dir[128];
    struct storage *storage;
    struct store *store;
    const struct storage_options so = {
        .disk = sim_disk_base(d), .dir = "/data/jetstream", .journal_bytes = 1 << 20};
    long count = -1;
    struct disk_stat there;
    snprintf(dir, sizeof dir, "%s/$G/streams/%s", so.dir, stream);
    if (disk_stat(so.disk, dir, &there) != 0 || storage_open(&so, &storage) != 0)
        return -1;
    const struct store_host host = {.disk = so.disk,
                                    .port = storage_port_new(storage, NULL, NULL),
                                    .cache = store_cache_new(1 << 20),
                                    .random = sched_bytes,
                                    .random_ctx = s};
    const struct file_store_options f = {.host = &host,
                                         .dir = dir,
                                         .name = slice_str(stream),
                                         .block_size = 1 << 20,
                                         .track_subjects = true,
                                         .now = SIM_EPOCH_NS + sched_now(s)};
    if (file_store_open(&f, &store) == STORE_OK) {
        count = read_all(store, out, max, first, last);
        (void)store_close(store, SIM_EPOCH_NS + sched_now(s));
    }
    storage_port_free(host.port);
    store_cache_free(host.cache);
    storage_close(storage);
    return count;
}
