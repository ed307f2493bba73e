#include "store/source_table.h"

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
    struct position durable; /* as of the last durable message */
    bool found;              /* by the scan that is under way */
};

/* The position that an appended message has set. */
struct move {
    struct source *source;
    struct position to;
};

struct source_table {
    struct byte_buf moves; /* each struct move that is not durable yet, the oldest first */
    bool unsaved;          /* the file lacks a durable position */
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
    struct source_table *t = count > SOURCE_MAX ? NULL : calloc(1, sizeof *t);
    if (t == NULL)
        return NULL;
    t->all = calloc(count > 0 ? count : 1, sizeof t->all[0]);
    t->sorted = calloc(count > 0 ? count : 1, sizeof(struct source *));
    bool allocated = t->all != NULL && t->sorted != NULL;
    for (; allocated && t->count < count; t->count++) {
        struct source *s = &t->all[t->count];
        s->name = malloc(names[t->count].len + 1);
        if (s->name == NULL)
            break;
        s->name_len = names[t->count].len;
        memcpy(s->name, slice_ptr(names[t->count]), s->name_len);
        s->key = key_of(name_of(s));
        t->sorted[t->count] = s;
    }
    if (!allocated || t->count < count) {
        source_table_free(t);
        return NULL;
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
    buf_free(&t->moves);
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
static void move_to(struct source_table *t, struct source *s, struct position to, bool durable)
{
    t->found += !s->found;
    s->found = true;
    if (to.as_of >= s->now.as_of)
        s->now = to;
    if (!durable) {
        const struct move m = {s, to};
        buf_bytes(&t->moves, &m, sizeof m);
    } else if (to.as_of >= s->durable.as_of) {
        s->durable = to;
        t->unsaved = true;
    }
}

static struct move move_at(const struct source_table *t, size_t offset)
{
    struct move m;
    memcpy(&m, t->moves.ptr + offset, sizeof m);
    return m;
}

static bool take_header(struct source_table *t, slice value, uint64_t as_of, bool durable)
{
    uint64_t seq;
    slice stream = take_word(&value), number = take_word(&value), filter = take_word(&value),
          transform = take_word(&value);
    (void)take_word(&value); /* the subject at the origin */
    slice identity = take_word(&value);
    if (!parse_seq(number, &seq))
        return false;
    const struct source_key key = {{stream, filter, transform, SLICE_EMPTY}};
    size_t i = lower_bound(t, &key);
    if (!has_key(t, i, &key))
        return false;
    move_to(t, t->sorted[i], position_of(seq, identity, as_of), durable);
    return true;
}

bool source_table_stored(struct source_table *t, slice value, uint64_t as_of)
{
    return take_header(t, value, as_of, true);
}

void source_table_appended(struct source_table *t, slice value, uint64_t as_of)
{
    (void)take_header(t, value, as_of, false); /* A redriven message names no source. */
}

/* After an allocation failure a durable position stays behind, which at worst repeats messages. */
void source_table_settle(struct source_table *t, uint64_t durable)
{
    size_t at = 0;
    for (; at < t->moves.len; at += sizeof(struct move)) {
        const struct move m = move_at(t, at);
        if (m.to.as_of > durable)
            break;
        move_to(t, m.source, m.to, true);
    }
    t->moves.len -= at;
    if (t->moves.len == 0)
        buf_free(&t->moves);
    else if (at > 0)
        memmove(t->moves.ptr, t->moves.ptr + at, t->moves.len);
}

bool source_table_rewind(struct source_table *t, uint64_t last)
{
    bool known = source_table_is_complete(t) && !t->moves.failed;
    source_table_settle(t, last);
    buf_free(&t->moves);
    for (size_t i = 0; i < t->count; i++) {
        t->all[i].now = t->all[i].durable;
        known &= t->all[i].now.as_of <= last;
    }
    return known;
}

bool source_table_take_unsaved(struct source_table *t)
{
    bool unsaved = t->unsaved;
    t->unsaved = false;
    return unsaved;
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

void source_table_restore(struct source_table *t, slice name, uint64_t seq, slice identity, uint64_t as_of)
{
    struct source *s = find(t, name);
    if (s != NULL)
        move_to(t, s, position_of(seq, identity, as_of), true);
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

static const struct position *position_at(const struct source *s, uint64_t last)
{
    return s->now.as_of <= last ? &s->now : &s->durable;
}

bool source_table_encode(const struct source_table *t, uint64_t last, struct byte_buf *out)
{
    uint64_t count = 0;
    for (size_t i = 0; i < t->count; i++)
        count += position_at(&t->all[i], last)->seq > 0;
    if (count == 0)
        return false;
    side_put_head(out, count, last + 1);
    for (size_t i = 0; i < t->count; i++) {
        const struct position *s = position_at(&t->all[i], last);
        struct source_entry e = {name_of(&t->all[i]), s->seq, slice_make(s->identity, s->identity_len)};
        if (s->seq > 0)
            side_put_source(out, &e);
    }
    return true;
}

static void forget(struct source_table *t)
{
    for (size_t i = 0; i < t->count; i++)
        t->all[i].now = t->all[i].durable = (struct position){0};
    t->unsaved = true;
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
            move_to(t, s, position_of(e.seq, e.identity, r.stamp > 0 ? r.stamp - 1 : 0), true);
    }
    t->unsaved = false;
    if (f == SIDE_END)
        return SIDE_GOOD;
    forget(t);
    *stamp = 0;
    return f;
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

void source_table_keep(struct source_table *t, struct store *s, const struct source_table *old)
{
    bool complete = source_table_is_complete(old);
    source_table_begin(t, s, SLICE_EMPTY);
    for (size_t i = 0; i < t->count; i++) {
        const struct source *was = find(old, name_of(&t->all[i]));
        if (was != NULL && (was->found || complete))
            move_to(t, &t->all[i], was->durable, true);
    }
    for (size_t at = 0; at < old->moves.len; at += sizeof(struct move)) {
        const struct move m = move_at(old, at);
        struct source *same = find(t, name_of(m.source));
        if (same != NULL)
            move_to(t, same, m.to, false);
    }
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
