#include "jetstream/node/clustered/clustered_sizes.h"

#include "base/must.h"
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/hosted/hosted_stream.h"

#define WHAT "STREAM.SIZES"

enum { REPEAT_ROUNDS = 20, SIZES_MAX = 100000, ENTRY_BYTES = 16, REPORT_BYTES_MAX = 32 << 10 };

struct stream_size {
    uint64_t stream; /* Its bytes are the key in js_clustered.sizes. */
    uint64_t bytes;
    unsigned rounds; /* since its last report */
};

static slice key_of(const uint64_t *stream)
{
    return slice_make(stream, sizeof *stream);
}

uint64_t js_sizes_get(void *clustered, uint64_t stream)
{
    const struct stream_size *s = names_get(&((struct js_clustered *)clustered)->sizes, key_of(&stream));
    return s == NULL ? 0 : s->bytes;
}

void js_sizes_note(struct js_clustered *c, uint64_t stream, uint64_t bytes)
{
    struct stream_size *s = names_get(&c->sizes, key_of(&stream));
    if (bytes == 0) {
        free(names_take(&c->sizes, key_of(&stream)));
        return;
    }
    if (s == NULL && c->sizes.count < SIZES_MAX) {
        s = must_malloc(sizeof *s);
        s->stream = stream;
        names_put(&c->sizes, key_of(&s->stream), s);
    }
    if (s != NULL)
        *s = (struct stream_size){.stream = stream, .bytes = bytes};
}

bool js_sizes_receive(struct js_clustered *c, slice what, slice body)
{
    if (!slice_eq_str(what, WHAT))
        return false;
    for (struct byte_reader in = byte_reader_of(body); reader_left(&in) >= ENTRY_BYTES;) {
        uint64_t stream = take_u64(&in);
        js_sizes_note(c, stream, take_u64(&in));
    }
    return true;
}

static int64_t smallest_limit(const struct js_peers *peers)
{
    int64_t least = INT64_MAX;
    for (const struct js_peer *p = peers->list; p < peers->list + peers->count; p++) {
        least = p->max_memory > 0 && p->max_memory < least ? p->max_memory : least;
        least = p->max_storage > 0 && p->max_storage < least ? p->max_storage : least;
    }
    return least;
}

/* Appends the stream's size to the report if it is due. A stream below `large` bytes has the size 0. */
static void add_if_due(struct js_clustered *c, struct hosted_stream *h, int64_t large,
                       struct byte_buf *report)
{
    int64_t held = atomic_load(&h->quota.bytes);
    const int64_t quota = atomic_load(&h->js_account->usage.least_limit);
    large = quota > 0 && quota / 100 < large ? quota / 100 : large;
    uint64_t bytes = held < large ? 0 : (uint64_t)held;
    if (!hosted_stream_leads(h) || (bytes == 0 && c->sizes.count == 0))
        return;
    uint64_t stream = js_stream_key(h->account->name, slice_str(h->name));
    const struct stream_size *known = names_get(&c->sizes, key_of(&stream));
    if (known == NULL ? bytes == 0
                      : known->rounds < REPEAT_ROUNDS && bytes >= known->bytes - known->bytes / 32 &&
                            bytes <= known->bytes + known->bytes / 32)
        return;
    js_sizes_note(c, stream, bytes);
    buf_u64(report, stream);
    buf_u64(report, bytes);
}

static void publish(struct js_clustered *c, struct byte_buf *report)
{
    if (report->len > 0 && !report->failed)
        js_clustered_publish(c, SLICE_LIT("$SYS.JSC." WHAT), SLICE_EMPTY, buf_view(report));
    buf_free(report);
}

void js_sizes_report_stream_if_due(struct js_clustered *c, struct hosted_stream *h)
{
    struct byte_buf report = {0};
    add_if_due(c, h, smallest_limit(js_cluster_peers(c->node->cluster)) / 100, &report);
    publish(c, &report);
}

/* Returns the stream's bytes: the local size on its leader, else the larger of local and reported size. */
static uint64_t stream_size_in_bytes(struct js_clustered *c, const struct js_account *a, slice stream)
{
    struct hosted_stream *h = names_get(&a->streams, stream);
    const uint64_t reported = js_sizes_get(c, js_stream_key(a->account->name, stream)),
                   here = h == NULL ? 0 : (uint64_t)atomic_load(&h->quota.bytes);
    return h != NULL && (hosted_stream_leads(h) || here > reported) ? here : reported;
}

bool js_sizes_fits_quota_after_scaling(struct js_clustered *c, const struct catalog_stream *s,
                                       const struct stream_config *next)
{
    const struct js_account *a = js_account_find(c->node, s->account->name);
    const unsigned from = usage_tier(s->config.num_replicas), to = usage_tier(next->num_replicas);
    if (a == NULL || from == to)
        return true;
    /* Sum size times replicas over all streams, because new replicas may not have reported usage yet. */
    uint64_t assigned = 0, bytes = stream_size_in_bytes(c, a, s->name);
    for (size_t i = 0; i < s->account->streams.count; i++) {
        const struct catalog_stream *other = s->account->streams.items[i].value;
        const unsigned replicas = usage_tier(other->config.num_replicas);
        const uint64_t size =
            other->config.storage == next->storage && (!s->account->limits.tiered || replicas == to)
                ? stream_size_in_bytes(c, a, other->name)
                : 0;
        for (unsigned r = 0; r < replicas; r++)
            assigned = usage_sum(assigned, size);
    }
    if (next->max_bytes > 0 && (uint64_t)next->max_bytes < bytes)
        bytes = (uint64_t)next->max_bytes;
    return account_usage_allows_replica_change(&a->usage, from, to, next->storage, bytes, assigned);
}

void js_sizes_round(struct js_clustered *c)
{
    int64_t large = smallest_limit(js_cluster_peers(c->node->cluster)) / 100;
    struct byte_buf report = {0};
    for (size_t i = c->sizes.count; i-- > 0;) {
        struct stream_size *s = c->sizes.items[i].value;
        if (++s->rounds > 2 * REPEAT_ROUNDS)
            js_sizes_note(c, s->stream, 0);
    }
    for (const struct js_account *a = c->node->accounts; a != NULL; a = a->next) {
        for (size_t i = 0; i < a->streams.count && report.len < REPORT_BYTES_MAX;
             i++) /* The next round has the rest. */
            add_if_due(c, a->streams.items[i].value, large, &report);
    }
    publish(c, &report);
}

void js_sizes_free(struct js_clustered *c)
{
    for (size_t i = 0; i < c->sizes.count; i++)
        free(c->sizes.items[i].value);
    free(c->sizes.items);
}
