#include "store/source_table.h"

#include "base/must.h"
#include "store/msg_ttl.h"

#include <stdlib.h>

#define IDENTITY_MAX 64u

/* A name in parts: the stream, the filter, the transform, and whatever follows them. */
struct source_key {
    slice part[4];
};

struct position {
    uint64_t seq;
    uint64_t as_of; /* the sequence of this stream at which the position held */
    uint8_t identity[IDENTITY_MAX];
    size_t identity_len;
};

struct source {
    uint8_t *name;
    size_t name_len;
    struct source_key key;
    struct position now;
    bool found; /* by the scan that is under way */
};

struct source_table {
    size_t count;
    struct source *all;
    struct source **sorted; /* by key; every stored message looks for its source */
    size_t found;           /* sources whose `found` is set */
    uint64_t at;            /* the scan goes on with this sequence, downwards */
    uint64_t stamp;         /* and ends before this one */
};

static slice name_of(const struct source *s)
{
    return slice_make(s->name, s->name_len);
}

static slice take_word(slice *rest)
{
    const uint8_t *end = rest->len == 0 ? NULL : memchr(rest->ptr, ' ', rest->len);
    slice word = end == NULL ? *rest : slice_first(*rest, (size_t)(end - rest->ptr));
    *rest = slice_from(*rest, end == NULL ? rest->len : word.len + 1);
    return word;
}

static struct source_key key_of(slice name)
{
    struct source_key key;
    for (size_t i = 0; i < 3; i++)
        key.part[i] = take_word(&name);
    key.part[3] = name;
    return key;
}

static int compare_keys(const struct source_key *a, const struct source_key *b)
{
    int order = 0;
    for (size_t i = 0; order == 0 && i < 4; i++)
        order = slice_cmp(a->part[i], b->part[i]);
    return order;
}

/* Sources with the same key stay in the order of the configuration. */
static int compare_sources(const void *a, const void *b)
{
    const struct source *x = *(struct source *const *)a, *y = *(struct source *const *)b;
    int order = compare_keys(&x->key, &y->key);
    return order != 0 ? order : (x > y) - (x < y);
}

/* Returns the index in `sorted` of the first source whose key is not below `key`. */
static size_t lower_bound(const struct source_table *t, const struct source_key *key)
{
    size_t low = 0, high = t->count;
    while (low < high) {
        size_t mid = low + (high - low) / 2;
        if (compare_keys(&t->sorted[mid]->key, key) < 0)
            low = mid + 1;
        else
            high = mid;
    }
    return low;
}

static bool has_key(const struct source_table *t, size_t i, const struct source_key *key)
{
    return i < t->count && compare_keys(&t->sorted[i]->key, key) == 0;
}

struct source_table *source_table_new(const slice *names, size_t count)
{
    if (count > SOURCE_MAX)
        return NULL;
    struct source_table *t = must_calloc(1, sizeof *t);
    t->all = must_calloc(count, sizeof t->all[0]);
    t->sorted = must_calloc(count, sizeof(struct source *));
    for (; t->count < count; t->count++) {
        struct source *s = &t->all[t->count];
        s->name = (uint8_t *)must_copy_as_string(names[t->count].ptr, names[t->count].len);
        s->name_len = names[t->count].len;
        s->key = key_of(name_of(s));
        t->sorted[t->count] = s;
    }
    qsort(t->sorted, count, sizeof(struct source *), compare_sources);
    return t;
}

void source_table_free(struct source_table *t)
{
    if (t == NULL)
        return;
    for (size_t i = 0; t->all != NULL && i < t->count; i++)
        free(t->all[i].name);
    free(t->all);
    free(t->sorted);
    free(t);
}

/* ---- positions ---- */

static bool parse_seq(slice s, uint64_t *out)
{
    *out = 0;
    for (size_t i = 0; i < s.len; i++) {
        unsigned digit = (unsigned)s.ptr[i] - '0';
        if (digit > 9 || *out > (UINT64_MAX - digit) / 10)
            return false;
        *out = *out * 10 + digit;
    }
    return s.len > 0;
}

static struct position position_of(uint64_t seq, slice identity, uint64_t as_of)
{
    struct position p = {
        .seq = seq, .as_of = as_of, .identity_len = identity.len <= IDENTITY_MAX ? identity.len : 0};
    memcpy(p.identity, slice_ptr(identity), p.identity_len);
    return p;
}

/* The newest message decides, even with a lower position: its origin has then begun again. */
static void move_to(struct source_table *t, struct source *s, struct position to)
{
    t->found += !s->found;
    s->found = true;
    if (to.as_of >= s->now.as_of)
        s->now = to;
}

bool source_header_read(slice value, struct source_header *h)
{
    h->stream = take_word(&value);
    if (!parse_seq(take_word(&value), &h->seq))
        return false;
    h->filter = take_word(&value);
    h->transform = take_word(&value);
    h->subject = take_word(&value);
    h->identity = take_word(&value);
    return true;
}

void source_header_name(const struct source_header *h, struct codec_out *out)
{
    codec_out_put(out, h->stream);
    codec_out_byte(out, ' ');
    codec_out_put(out, h->filter);
    codec_out_byte(out, ' ');
    codec_out_put(out, h->transform);
}

bool source_table_stored(struct source_table *t, slice value, uint64_t as_of)
{
    struct source_header h;
    if (!source_header_read(value, &h))
        return false;
    const struct source_key key = {{h.stream, h.filter, h.transform, SLICE_EMPTY}};
    size_t i = lower_bound(t, &key);
    if (!has_key(t, i, &key))
        return false;
    move_to(t, t->sorted[i], position_of(h.seq, h.identity, as_of));
    return true;
}

static struct source *find(const struct source_table *t, slice name)
{
    const struct source_key key = key_of(name);
    for (size_t i = lower_bound(t, &key); has_key(t, i, &key); i++) {
        if (slice_eq(name_of(t->sorted[i]), name))
            return t->sorted[i];
    }
    return NULL;
}

void source_table_skip(struct source_table *t, slice name)
{
    struct source *s = find(t, name);
    if (s != NULL)
        move_to(t, s, s->now);
}

void source_table_stop_at(struct source_table *t, uint64_t first)
{
    t->stamp = first > t->stamp ? first : t->stamp;
}

uint64_t source_table_as_of(const struct source_table *t, slice name)
{
    const struct source *s = find(t, name);
    return s != NULL ? s->now.as_of : 0;
}

bool source_table_find(const struct source_table *t, slice name, uint64_t *seq, slice *identity)
{
    const struct source *s = find(t, name);
    if (s == NULL)
        return false;
    *seq = s->now.seq;
    *identity = slice_make(s->now.identity, s->now.identity_len);
    return true;
}

/* ---- the file ---- */

static void forget(struct source_table *t)
{
    for (size_t i = 0; i < t->count; i++)
        t->all[i].now = (struct position){0};
}

/* Nothing in a damaged file is believed. */
static enum side_fault decode(struct source_table *t, slice file, uint64_t *stamp)
{
    struct side_reader r;
    struct source_entry e;
    enum side_fault f = side_open(&r, file);
    *stamp = r.stamp;
    while (f == SIDE_GOOD && (f = side_get_source(&r, &e)) == SIDE_GOOD) {
        struct source *s = find(t, e.name);
        if (s != NULL)
            move_to(t, s, position_of(e.seq, e.identity, r.stamp > 0 ? r.stamp - 1 : 0));
    }
    if (f == SIDE_END)
        return SIDE_GOOD;
    forget(t);
    *stamp = 0;
    return f;
}

bool source_table_is_before(const struct source_table *t, uint64_t seq)
{
    return t->at < seq;
}

bool source_table_is_complete(const struct source_table *t)
{
    return t->at == 0 || t->at < t->stamp || t->found == t->count;
}

enum side_fault source_table_begin(struct source_table *t, struct store *s, slice file)
{
    struct store_state st;
    store_state(s, &st);
    t->stamp = 0;
    enum side_fault fault = file.len > 0 ? decode(t, file, &t->stamp) : SIDE_GOOD;
    if (t->stamp > st.last + 1) { /* it tells of messages that a crash has taken */
        forget(t);
        t->stamp = 0;
    }
    t->at = st.last;
    t->found = 0;
    for (size_t i = 0; i < t->count; i++)
        t->all[i].found = false;
    return fault;
}

/* A source's messages come in its order: the first that is met from the end is its last. */
enum store_rc source_table_piece(struct source_table *t, struct store *s, size_t budget, uint64_t *looked_at)
{
    struct store_msg m;
    enum store_rc rc = STORE_OK;
    *looked_at = 0;
    while (rc == STORE_OK && !source_table_is_complete(t)) {
        if (*looked_at == budget)
            return STORE_MORE;
        rc = store_prev(s, STORE_ALL, t->at, &m, NULL);
        if (rc == STORE_EOF || (rc == STORE_OK && m.seq < t->stamp))
            t->at = 0;
        if (rc != STORE_OK || t->at == 0)
            break;
        ++*looked_at;
        t->at = m.seq - 1;
        slice value = msg_header(m.hdr, SLICE_LIT("Nats-Stream-Source"));
        if (value.len > 0)
            (void)source_table_stored(t, value,
                                      m.seq); /* of a source no longer configured: nothing to note */
    }
    return rc == STORE_EOF ? STORE_OK : rc;
}

enum store_rc source_table_recover(struct source_table *t, struct store *s, slice file, uint64_t *looked_at,
                                   enum side_fault *fault)
{
    *fault = source_table_begin(t, s, file);
    return source_table_piece(t, s, SIZE_MAX, looked_at);
}
