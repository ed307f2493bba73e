/* Builds and encodes summaries (summary.h).
 *
 * A store calls summary_add for every append, so the builder allocates nothing for each subject: subjects and
 * messages lie in arrays, and refer to each other by index. */
#include "store/format/summary_private.h"

#include "base/hash.h"
#include "base/must.h"

struct message {
    uint32_t seq; /* The sequence minus totals.first. */
    uint32_t size;
    uint32_t next; /* The index of the next message with the same subject, or 0. */
    uint32_t subject;
};

struct subject {
    uint32_t hash;
    uint32_t at, len; /* The position of the subject's text in `names`. */
    uint32_t first, last;
};

struct list {
    struct byte_buf bytes;
    uint64_t a, distance; /* The previous pair's first number, and the distance to its second. */
};

struct summary_builder {
    struct summary_totals totals;
    struct byte_buf messages, subjects, names;
    uint32_t subject_count;
    uint32_t *slots; /* A hash table with open addressing. Each used slot has a subject's number plus 1. */
    uint32_t slot_count;
    uint32_t hashed; /* so many subjects are in `slots` */
    uint64_t seed;
    struct list lists[SUMMARY_LISTS];
    uint64_t last_msg;
    int64_t last_msg_ts;
    uint64_t range_first, range_end; /* adjacent tombstones that are not in their list yet */
};

static struct message *messages_of(const struct summary_builder *b)
{
    return (void *)b->messages.ptr;
}

static struct subject *subjects_of(const struct summary_builder *b)
{
    return (void *)b->subjects.ptr;
}

static slice name_of(const struct summary_builder *b, const struct subject *s)
{
    return slice_make(b->names.ptr + s->at, s->len);
}

struct summary_builder *summary_builder_new(uint64_t seed)
{
    struct summary_builder *b = must_calloc(1, sizeof *b);
    b->seed = seed;
    return b;
}

void summary_builder_free(struct summary_builder *b)
{
    if (b == NULL)
        return;
    for (size_t i = 0; i < SUMMARY_LISTS; i++)
        buf_free(&b->lists[i].bytes);
    buf_free(&b->messages);
    buf_free(&b->subjects);
    buf_free(&b->names);
    free(b->slots);
    free(b);
}

size_t summary_builder_memory(const struct summary_builder *b)
{
    size_t bytes = b->messages.cap + b->subjects.cap + b->names.cap + b->slot_count * sizeof b->slots[0];
    for (size_t i = 0; i < SUMMARY_LISTS; i++)
        bytes += b->lists[i].bytes.cap;
    return sizeof *b + bytes;
}

/* ---- adding ---- */

void summary_add_pair(struct summary_builder *builder, enum summary_list list, uint64_t a, uint64_t b)
{
    struct list *l = &builder->lists[list];
    buf_sv(&l->bytes, (int64_t)(a - l->a));
    buf_sv(&l->bytes, (int64_t)(b - a - l->distance));
    l->a = a;
    l->distance = b - a;
}

static void put_slot(struct summary_builder *b, uint32_t number)
{
    uint32_t at = subjects_of(b)[number].hash;
    while (b->slots[at & (b->slot_count - 1)] != 0)
        at++;
    b->slots[at & (b->slot_count - 1)] = number + 1;
}

static bool grow_slots(struct summary_builder *b)
{
    uint32_t count = 64;
    while (count <= 2 * b->subject_count)
        count *= 4;
    uint32_t *slots = calloc(count, sizeof *slots);
    if (slots == NULL)
        return false;
    free(b->slots);
    b->slots = slots;
    b->slot_count = count;
    for (uint32_t i = 0; i < b->hashed; i++)
        put_slot(b, i);
    return true;
}

/* Sets *number if the builder has the subject. Subjects enter the hash table only here, so a caller whose
 * notes always suffice never pays for it. Returns false on allocation failure. */
__attribute__((noinline)) static bool look_up(struct summary_builder *b, slice name, uint32_t *number)
{
    if (2 * b->subject_count >= b->slot_count && !grow_slots(b))
        return false;
    for (; b->hashed < b->subject_count; b->hashed++) {
        struct subject *s = &subjects_of(b)[b->hashed];
        s->hash = (uint32_t)hash_bytes(name_of(b, s), b->seed);
        put_slot(b, b->hashed);
    }
    uint32_t hash = (uint32_t)hash_bytes(name, b->seed), slot;
    for (uint32_t at = hash; (slot = b->slots[at & (b->slot_count - 1)]) != 0; at++) {
        const struct subject *s = &subjects_of(b)[slot - 1];
        if (s->hash == hash && slice_eq(name_of(b, s), name)) {
            *number = slot - 1;
            break;
        }
    }
    return true;
}

__attribute__((noinline)) static bool add_subject(struct summary_builder *b, slice name, uint32_t first)
{
    const struct subject s = {0, (uint32_t)b->names.len, (uint32_t)name.len, first, first};
    buf_bytes(&b->subjects, &s, sizeof s);
    buf_slice(&b->names, name);
    b->subject_count++;
    return !b->subjects.failed && !b->names.failed;
}

/* Appends the newest message to the chain of its subject. */
static bool link_message(struct summary_builder *b, const struct record *r, struct summary_notes notes,
                         uint32_t *number)
{
    struct message *all = messages_of(b);
    uint32_t index = (uint32_t)b->totals.msgs++;
    /* The previous message is this far back in `all` too, unless sequences were skipped since. */
    uint64_t back = r->seq - notes.previous;
    *number = b->subject_count;
    if (back <= index && all[index - back].seq == all[index].seq - back)
        *number = all[index - back].subject;
    else if (!notes.is_new && !look_up(b, r->subject, number))
        return false;
    all[index].subject = *number;
    if (*number == b->subject_count)
        return add_subject(b, r->subject, index);
    struct subject *s = &subjects_of(b)[*number];
    all[s->last].next = index;
    s->last = index;
    return true;
}

static bool add_message(struct summary_builder *b, const struct record *r, struct summary_notes notes,
                        uint32_t *number)
{
    struct summary_totals *t = &b->totals;
    if (t->msgs == 0) {
        t->first = r->seq;
        t->first_ts = b->last_msg_ts = r->ts;
    } else if (r->seq != b->last_msg + 1) {
        summary_add_pair(b, SUMMARY_GAPS, b->last_msg + 1, r->seq - 1);
    }
    if (r->seq <= t->last || r->seq - t->first >= SUMMARY_SPAN_MAX ||
        buf_room(&b->messages, sizeof(struct message)) == NULL)
        return false;
    b->messages.len += sizeof(struct message);
    messages_of(b)[t->msgs] = (struct message){.seq = (uint32_t)(r->seq - t->first), .size = r->size};
    t->backsteps += r->ts < b->last_msg_ts;
    t->last = b->last_msg = r->seq;
    t->last_ts = b->last_msg_ts = r->ts;
    t->bytes += r->size;
    t->ttls += notes.has_ttl;
    t->schedules += notes.has_schedule;
    if (notes.expires != 0)
        summary_add_pair(b, SUMMARY_EXPIRIES, r->seq, (uint64_t)notes.expires);
    return link_message(b, r, notes, number);
}

static void end_tombstone_range(struct summary_builder *b)
{
    if (b->range_end > b->range_first)
        summary_add_pair(b, SUMMARY_TOMBSTONES, b->range_first, b->range_end - 1);
}

__attribute__((noinline)) static void add_tombstone(struct summary_builder *b, const struct record *r,
                                                    bool is_floor)
{
    struct summary_totals *t = &b->totals;
    int64_t ts = is_floor ? RECORD_TIME_NONE : r->ts;
    if (r->seq > t->tomb_top || (r->seq == t->tomb_top && ts > t->tomb_top_ts)) {
        t->tomb_top = r->seq;
        t->tomb_top_ts = ts;
    }
    if ((t->msgs == 0 || r->seq < t->first || is_floor) && r->seq > t->tomb_max)
        t->tomb_max = r->seq;
    if (is_floor && r->seq > t->floor)
        t->floor = r->seq;
    if (r->seq != b->range_end) {
        end_tombstone_range(b);
        b->range_first = r->seq;
    }
    b->range_end = r->seq + 1;
}

bool summary_add(struct summary_builder *b, const struct record *r, struct summary_notes notes,
                 uint32_t *number)
{
    struct summary_totals *t = &b->totals;
    t->raw += r->size;
    if (r->kind == RECORD_MESSAGE)
        return add_message(b, r, notes, number);
    if (r->kind == RECORD_TOMBSTONE) {
        add_tombstone(b, r, notes.is_floor);
    } else if (r->seq > t->last) {
        t->last = r->seq;
        t->last_ts = r->ts != 0 ? r->ts : t->last_ts; /* An erased record has lost its time. */
    }
    return true;
}

/* ---- sorting ---- */

struct sort_item {
    const uint8_t *name;
    uint32_t len;
    uint32_t first; /* The index of the subject's first message. */
};

static slice item_name(const struct sort_item *item)
{
    return slice_make(item->name, item->len);
}

static size_t shared_length(slice a, slice b)
{
    size_t n = 0, most = a.len < b.len ? a.len : b.len;
    while (n + 8 <= most && hash_load64(a.ptr + n) == hash_load64(b.ptr + n))
        n += 8;
    while (n < most && a.ptr[n] == b.ptr[n])
        n++;
    return n;
}

static int by_name(const void *a, const void *b)
{
    return slice_cmp(item_name(a), item_name(b));
}

static unsigned bucket_of(const struct sort_item *item, size_t at)
{
    return at < item->len ? item->name[at] + 1u : 0;
}

static void sort_by_insertion(struct sort_item *items, size_t count)
{
    for (size_t i = 1, k; i < count; i++) {
        const struct sort_item item = items[i];
        for (k = i; k > 0 && by_name(&items[k - 1], &item) > 0; k--)
            items[k] = items[k - 1];
        items[k] = item;
    }
}

/* Sorts distinct names that agree before `at`. A radix sort takes a fraction of the instructions of qsort,
 * which would add a tenth to the cost of a put into a bucket. */
static void sort_names(struct sort_item *items, struct sort_item *spare, size_t count, size_t at,
                       unsigned depth)
{
    enum { FEW = 16, BUCKETS = 257, DEPTH_MAX = 12 };
    if (count <= FEW) {
        sort_by_insertion(items, count);
        return;
    }
    if (depth == DEPTH_MAX) {
        qsort(items, count, sizeof *items, by_name);
        return;
    }
    slice common = slice_from(item_name(items), at);
    for (size_t i = count - 1; i > 0 && common.len > 0; i--)
        common.len = shared_length(common, slice_from(item_name(&items[i]), at));
    at += common.len;
    uint32_t ends[BUCKETS + 1] = {0};
    unsigned low = BUCKETS, high = 0;
    for (size_t i = 0; i < count; i++) {
        unsigned bucket = bucket_of(&items[i], at);
        ends[bucket + 1]++;
        low = bucket < low ? bucket : low;
        high = bucket > high ? bucket : high;
    }
    for (unsigned k = low; k < high; k++)
        ends[k + 1] += ends[k];
    for (size_t i = 0; i < count; i++)
        spare[ends[bucket_of(&items[i], at)]++] = items[i];
    memcpy(items, spare, count * sizeof *items);
    for (uint32_t k = low, start = 0; k <= high; start = ends[k++]) {
        if (ends[k] - start > 1)
            sort_names(items + start, spare, ends[k] - start, at + 1, depth + 1);
    }
}

/* ---- encoding ---- */

struct encoder {
    struct byte_buf body;      /* the sections after the head, with room for their checksums */
    struct byte_buf directory; /* The part of the head that describes those sections. */
    struct byte_buf sizes;     /* The size of each section, as a u32. */
    size_t start;              /* The offset of the current section in `body`. */
    size_t pages;
    slice key, previous; /* the first and the latest subject of the present page */
};

static void end_section(struct encoder *e)
{
    if (e->body.len > e->start)
        buf_u64(&e->body, 0);
    buf_uv(&e->directory, e->body.len - e->start);
    buf_u32(&e->sizes, (uint32_t)(e->body.len - e->start));
    e->start = e->body.len;
}

static void end_page(struct encoder *e)
{
    size_t len = e->key.len < SUMMARY_KEY_MAX ? e->key.len : SUMMARY_KEY_MAX;
    end_section(e);
    buf_u8(&e->directory, (uint8_t)len);
    buf_bytes(&e->directory, e->key.ptr, len);
    e->previous = SLICE_EMPTY;
    e->pages++;
}

/* Writes an entry that starts with the message `first`. Returns the subject's next message, or 0. */
static uint32_t put_entry(struct encoder *e, slice name, const struct message *all, uint32_t first)
{
    enum { NUMBERS = 7 };
    uint8_t records[SUMMARY_ENTRY_RECORDS * 2 * UV_MAX_BYTES];
    const struct message *m = &all[first];
    size_t count = 1, len = 0, shared = shared_length(e->previous, name);
    for (; m->next != 0 && count < SUMMARY_ENTRY_RECORDS; m = &all[m->next], count++) {
        const struct message *next = &all[m->next];
        len += put_uv(records + len, (uint64_t)(next->seq - m->seq) << 1 | (next->size != m->size));
        len += next->size != m->size ? put_uv(records + len, next->size) : 0;
    }
    uint8_t *p = buf_room(&e->body, name.len + len + (size_t)NUMBERS * UV_MAX_BYTES);
    if (p == NULL)
        return 0;
    e->key = e->body.len == e->start ? name : e->key;
    e->previous = name;
    p += put_uv(p, shared);
    p += put_uv(p, name.len - shared);
    memcpy(p, name.ptr + shared, name.len - shared);
    p += name.len - shared;
    p += put_uv(p, count);
    p += put_uv(p, all[first].seq);
    p += put_uv(p, all[first].size);
    if (count > 1) {
        p += put_uv(p, m->seq - all[first].seq);
        p += put_uv(p, len);
        memcpy(p, records, len);
    }
    e->body.len = (size_t)(p - e->body.ptr) + len;
    return m->next;
}

static bool put_pages(struct encoder *e, struct summary_builder *b, size_t page_size)
{
    size_t count = b->subject_count;
    struct sort_item *items = malloc(2 * count * sizeof *items);
    if (items == NULL)
        return false;
    for (size_t i = 0; i < count; i++) {
        const struct subject *s = &subjects_of(b)[i];
        items[i] = (struct sort_item){b->names.ptr + s->at, s->len, s->first};
    }
    sort_names(items, items + count, count, 0, 0);
    for (size_t i = 0; i < count; i++) {
        uint32_t next = items[i].first;
        do {
            if (e->body.len - e->start > page_size)
                end_page(e);
            next = put_entry(e, item_name(&items[i]), messages_of(b), next);
            b->totals.entries++;
        } while (next != 0);
    }
    end_page(e);
    free(items);
    return true;
}

static bool put_body(struct encoder *e, struct summary_builder *b, size_t page_size)
{
    end_tombstone_range(b);
    if (b->last_msg < b->totals.last)
        summary_add_pair(b, SUMMARY_GAPS, b->last_msg + 1, b->totals.last);
    for (size_t i = 0; i < SUMMARY_LISTS; i++) {
        if (b->lists[i].bytes.failed)
            return false;
        buf_slice(&e->body, buf_view(&b->lists[i].bytes));
        end_section(e);
    }
    return put_pages(e, b, page_size) && !e->body.failed && !e->directory.failed && !e->sizes.failed;
}

/* Fills in the checksum of the section at `at`, and returns the section's end. */
static size_t put_checksum(const struct summary_keys *salted, uint8_t *file, size_t at, size_t size)
{
    if (size > 0)
        put_u64(file + at + size - STORE_SUM_SIZE,
                summary_checksum(salted, at, slice_make(file + at, size - STORE_SUM_SIZE)));
    return at + size;
}

static bool put_file(const struct encoder *e, const struct summary_numbers *numbers,
                     const struct summary_keys *salted, struct byte_buf *out)
{
    buf_slice(out, SLICE_LIT(SUMMARY_MAGIC));
    buf_u32(out, 0);
    buf_bytes(out, salted->crypt.nonce, SUMMARY_SALT_SIZE);
    buf_u64(out, 0);
    buf_uv(out, e->pages);
    for (size_t i = 0; i < SUMMARY_NUMBERS; i++)
        buf_uv(out, *numbers->at[i]);
    buf_slice(out, buf_view(&e->directory));
    buf_u64(out, 0);
    size_t head_size = out->len - SUMMARY_PREFIX_SIZE;
    buf_slice(out, buf_view(&e->body));
    if (out->failed)
        return false;
    put_u32(out->ptr + SUMMARY_HEAD_SIZE_AT, (uint32_t)head_size);
    size_t at = put_checksum(salted, out->ptr, SUMMARY_PREFIX_SIZE, head_size);
    for (struct byte_reader r = byte_reader_of(buf_view(&e->sizes)); reader_left(&r) > 0;)
        at = put_checksum(salted, out->ptr, at, take_u32(&r));
    uint8_t *secret = out->ptr + SUMMARY_PREFIX_SIZE;
    return !salted->encrypted ||
           crypt_block(&salted->crypt, SUMMARY_PREFIX_SIZE, secret, secret, out->len - SUMMARY_PREFIX_SIZE);
}

enum store_rc summary_encode(struct summary_builder *b, const struct summary_origin *origin,
                             const struct summary_keys *keys, const uint8_t salt[SUMMARY_SALT_SIZE],
                             size_t page_size, struct byte_buf *out)
{
    struct summary_totals *t = &b->totals;
    if (b->subject_count == 0 || t->last - t->first >= SUMMARY_SPAN_MAX || t->raw > UINT32_MAX)
        return STORE_INVALID;
    t->top = t->last > t->tomb_top ? t->last : t->tomb_top;
    struct summary_origin own = *origin;
    const struct summary_numbers numbers = summary_numbers_of(&own, t);
    struct summary_keys salted = summary_salted(keys, salt);
    struct encoder e = {0};
    bool done = put_body(&e, b, page_size) && put_file(&e, &numbers, &salted, out);
    crypt_forget(&salted.crypt);
    buf_free(&e.body);
    buf_free(&e.directory);
    buf_free(&e.sizes);
    return !done ? STORE_NO_MEMORY : out->len > SUMMARY_SIZE_MAX ? STORE_TOO_LARGE : STORE_OK;
}
