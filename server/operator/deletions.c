#include "server/operator/deletions.h"

#include <stdio.h>
#include <stdlib.h>

/* Both numbers of a record have at most 18 digits. */
#define NUMBER_MAX INT64_C(999999999999999999)

void deletions_free(struct deletions *d)
{
    for (size_t i = 0; i < d->count; i++)
        jwt_text_unref(d->list[i].request);
    free(d->list);
    *d = (struct deletions){0};
}

/* ---- records ---- */

static struct deletion *find(const struct deletions *d, slice account)
{
    for (size_t i = 0; account.len == CODEC_NKEY_PUBLIC && i < d->count; i++) {
        if (memcmp(d->list[i].account, account.ptr, CODEC_NKEY_PUBLIC) == 0)
            return &d->list[i];
    }
    return NULL;
}

static bool is_deleted(const struct deletion *e)
{
    return e != NULL && e->serial % 2 == 1;
}

bool deletions_cover(const struct deletions *d, slice account, int64_t issued)
{
    const struct deletion *e = find(d, account);
    return is_deleted(e) && issued <= e->cutoff;
}

/* Appends a record and drops `old`, which may be NULL. Appending keeps the records of a request together. */
static bool replace(struct deletions *d, struct deletion *old, const struct deletion *e)
{
    if (old == NULL && d->count == DELETIONS_MAX)
        old = &d->list[0];
    if (old == NULL && (d->list == NULL || d->count == d->room)) {
        size_t room = d->room == 0 ? 16 : 2 * d->room;
        struct deletion *list = realloc(d->list, room * sizeof *list);
        if (list == NULL)
            return false;
        d->list = list;
        d->room = room;
    }
    jwt_text_ref(e->request);
    if (old != NULL) {
        jwt_text_unref(old->request);
        d->count--;
        memmove(old, old + 1, (size_t)(d->list + d->count - old) * sizeof *old);
    }
    d->list[d->count++] = *e;
    d->dirty = true;
    return true;
}

bool deletions_add(struct deletions *d, slice account, int64_t cutoff, struct jwt_text *request)
{
    struct deletion *old = find(d, account);
    struct deletion e = {.cutoff = cutoff < 0 ? 0 : cutoff, .serial = 1, .request = request};
    e.cutoff = e.cutoff > NUMBER_MAX ? NUMBER_MAX : e.cutoff;
    memcpy(e.account, account.ptr, CODEC_NKEY_PUBLIC);
    if (old != NULL) {
        e.serial = old->serial | 1;
        e.cutoff = old->cutoff > e.cutoff ? old->cutoff : e.cutoff;
    }
    return replace(d, old, &e);
}

void deletions_restore(struct deletions *d, slice account)
{
    struct deletion *e = find(d, account);
    if (!is_deleted(e))
        return;
    e->serial += e->serial < NUMBER_MAX ? 1 : -1;
    d->dirty = true;
}

bool deletions_merge(struct deletions *d, const struct deletion *e)
{
    struct deletion *old = find(d, slice_make(e->account, sizeof e->account));
    bool wins = old == NULL || (e->cutoff != old->cutoff ? e->cutoff > old->cutoff : e->serial > old->serial);
    return wins && replace(d, old, e);
}

/* ---- text ---- */

enum { RECORD_MAX = CODEC_NKEY_PUBLIC + 48 };

static slice record_text(const struct deletion *e, char text[RECORD_MAX])
{
    snprintf(text, RECORD_MAX, " %.*s:%lld:%lld", CODEC_NKEY_PUBLIC, e->account, (long long)e->cutoff,
             (long long)e->serial);
    return slice_str(text);
}

void deletions_write_line(const struct deletions *d, size_t *at, struct codec_out *out)
{
    char text[RECORD_MAX];
    const struct jwt_text *request = d->list[*at].request;
    codec_out_put(out, slice_make(request->bytes, request->len));
    for (; *at < d->count && d->list[*at].request == request; ++*at)
        codec_out_put(out, record_text(&d->list[*at], text));
}

/* Removes the text up to the separator, and the separator, from the front of *rest. */
static slice take_until(slice *rest, uint8_t separator)
{
    const uint8_t *end = rest->len == 0 ? NULL : memchr(rest->ptr, separator, rest->len);
    slice first = end == NULL ? *rest : slice_first(*rest, (size_t)(end - rest->ptr));
    *rest = end == NULL ? SLICE_EMPTY : slice_from(*rest, first.len + 1);
    return first;
}

static bool read_number(slice text, int64_t *n)
{
    *n = 0;
    if (text.len == 0 || text.len > 18)
        return false;
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] < '0' || text.ptr[i] > '9')
            return false;
        *n = *n * 10 + (text.ptr[i] - '0');
    }
    return true;
}

slice deletions_read_request(slice *line)
{
    return take_until(line, ' ');
}

bool deletions_read_record(slice *line, struct deletion *e)
{
    slice record = take_until(line, ' '), account = take_until(&record, ':'),
          cutoff = take_until(&record, ':');
    if (account.len != CODEC_NKEY_PUBLIC || !codec_nkey_is(account, CODEC_NKEY_ACCOUNT))
        return false;
    memcpy(e->account, account.ptr, account.len);
    return read_number(cutoff, &e->cutoff) && read_number(record, &e->serial);
}

/* The sum of FNV-1a hashes is the same on every machine and in every order. */
uint64_t deletions_hash(const struct deletions *d)
{
    char buffer[RECORD_MAX];
    uint64_t sum = 0;
    for (size_t i = 0; i < d->count; i++) {
        slice text = record_text(&d->list[i], buffer);
        uint64_t hash = UINT64_C(0xcbf29ce484222325);
        for (size_t k = 0; k < text.len; k++)
            hash = (hash ^ text.ptr[k]) * UINT64_C(0x100000001b3);
        sum += hash ^ (hash >> 29);
    }
    return sum;
}
