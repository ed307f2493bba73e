/* For a text remark, the seqmap entry has the text's address in `a` and its length in `b`. */
#include "store/consumer/remarks.h"

#include "base/array.h"
#include "base/must.h"

static bool is_text(enum remark_kind kind)
{
    return kind == REMARK_REASON || kind == REMARK_LETTERS;
}

static uint8_t *text_of(enum remark_kind kind, const struct seqmap_entry *e)
{
    return is_text(kind) ? (uint8_t *)(uintptr_t)e->a : NULL;
}

const struct seqmap *remarks_of(const struct remarks *t, enum remark_kind kind)
{
    static const struct seqmap none;
    return t->by_kind != NULL ? &t->by_kind[kind] : &none;
}

struct remark remarks_get(const struct remarks *t, enum remark_kind kind, uint64_t key)
{
    const struct seqmap_entry *e = t->by_kind != NULL ? seqmap_get(&t->by_kind[kind], key) : NULL;
    struct remark r = {.kind = kind, .key = key};
    if (e != NULL && is_text(kind)) {
        r.text = slice_make(text_of(kind, e), (size_t)e->b);
    } else if (e != NULL) {
        r.a = e->a;
        r.b = e->b;
    }
    return r;
}

static void remove_one(struct remarks *t, enum remark_kind kind, uint64_t key)
{
    const struct seqmap_entry *e = seqmap_get(remarks_of(t, kind), key);
    if (e == NULL)
        return;
    free(text_of(kind, e));
    seqmap_remove(&t->by_kind[kind], key);
}

enum store_rc remarks_set(struct remarks *t, const struct remark *r)
{
    if (r->kind < REMARK_QUEUED || r->kind >= REMARK_KINDS || r->key == 0 || r->key > STORE_SEQUENCE_MAX ||
        r->a > STORE_SEQUENCE_MAX + 1 || r->b < 0 || r->text.len > REMARK_TEXT_MAX)
        return STORE_INVALID;
    if (is_text(r->kind) ? r->text.len == 0 : r->a == 0) {
        remove_one(t, r->kind, r->key);
        return STORE_OK;
    }
    if (t->by_kind == NULL)
        t->by_kind = must_calloc(REMARK_KINDS, sizeof *t->by_kind);
    uint8_t *text = is_text(r->kind) ? malloc(r->text.len) : NULL;
    struct seqmap_entry *e =
        is_text(r->kind) && text == NULL ? NULL : seqmap_put(&t->by_kind[r->kind], r->key);
    if (e == NULL) {
        free(text);
        return STORE_NO_MEMORY;
    }
    free(text_of(r->kind, e));
    e->a = text != NULL ? (uintptr_t)memcpy(text, r->text.ptr, r->text.len) : r->a;
    e->b = text != NULL ? (int64_t)r->text.len : r->b;
    return STORE_OK;
}

void remarks_end(struct remarks *t, uint64_t first, uint64_t last, const struct seqmap *pending)
{
    const struct seqmap_entry *e;
    static const enum remark_kind kinds[] = {REMARK_QUEUED, REMARK_DELAYED, REMARK_REASON, REMARK_REDRIVEN,
                                             REMARK_WAITED, REMARK_UNSENT,  REMARK_GONE,   REMARK_KEY};
    for (size_t i = 0; t->by_kind != NULL && i < countof(kinds); i++) {
        enum remark_kind kind = kinds[i];
        for (uint64_t seq = first - 1;
             (e = seqmap_after(&t->by_kind[kind], seq)) != NULL && e->key <= last;) {
            seq = e->key;
            if (seqmap_get(pending, seq) == NULL)
                remove_one(t, kind, seq);
        }
    }
}

/* Advances *r, which starts zeroed, to the next remark. Returns false after the last. */
static bool next_remark(const struct remarks *t, struct remark *r)
{
    for (; t->by_kind != NULL && r->kind < REMARK_KINDS; r->kind++, r->key = 0) {
        const struct seqmap_entry *e = seqmap_after(&t->by_kind[r->kind], r->key);
        if (e != NULL) {
            *r = remarks_get(t, r->kind, e->key);
            return true;
        }
    }
    return false;
}

bool remarks_copy(struct remarks *to, const struct remarks *from)
{
    for (struct remark r = {0}; next_remark(from, &r);) {
        if (remarks_set(to, &r) != STORE_OK)
            return false;
    }
    return true;
}

void remarks_free(struct remarks *t)
{
    for (struct remark r = {0}; next_remark(t, &r);)
        remove_one(t, r.kind, r.key);
    for (size_t kind = 0; t->by_kind != NULL && kind < REMARK_KINDS; kind++)
        seqmap_free(&t->by_kind[kind]);
    free(t->by_kind);
    t->by_kind = NULL;
}

void remark_write(struct byte_buf *out, const struct remark *r)
{
    buf_u8(out, (uint8_t)r->kind);
    buf_uv(out, r->key);
    buf_uv(out, r->a);
    buf_sv(out, r->b);
    buf_counted(out, r->text);
}

struct remark remark_read(struct byte_reader *in)
{
    struct remark r = {.kind = (enum remark_kind)take_u8(in)};
    r.key = take_uv(in);
    r.a = take_uv(in);
    r.b = take_sv(in);
    r.text = take_counted(in);
    return r;
}

void remarks_write(const struct remarks *t, struct byte_buf *out)
{
    for (struct remark r = {0}; next_remark(t, &r);)
        remark_write(out, &r);
}

/* An invalid remark is skipped, because a later release may know more kinds. */
enum store_rc remarks_read(struct remarks *t, slice bytes)
{
    for (struct byte_reader in = byte_reader_of(bytes); reader_left(&in) > 0 && in.p[0] != 0;) {
        const struct remark r = remark_read(&in);
        if (in.bad)
            return STORE_BAD_STATE;
        if (r.key == 0)
            remarks_free(t);
        else if (remarks_set(t, &r) == STORE_NO_MEMORY)
            return STORE_NO_MEMORY;
    }
    return STORE_OK;
}
