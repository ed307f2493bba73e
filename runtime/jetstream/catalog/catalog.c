/* The catalog's lifecycle and its accounts. */
#include "jetstream/catalog/catalog_private.h"
#include "base/hash.h"
#include "base/letter_case.h"
#include "jetstream/catalog/captures.h"
#include <assert.h>
#include <stdlib.h>

struct meta *js_meta_new(const struct meta_options *options)
{
    assert(options->has_interest != NULL);
    struct meta *m = calloc(1, sizeof(*m));
    if (m == NULL)
        return NULL;
    m->options = *options;
    pthread_mutex_init(&m->lock, NULL);
    return m;
}

void js_meta_limit(struct meta *m, const struct js_server_limits *limits, int64_t max_memory,
                   int64_t max_storage)
{
    m->options.limits = *limits;
    m->options.max_memory = max_memory;
    m->options.max_storage = max_storage;
}

static void account_free(struct meta_account *a)
{
    while (a->streams.count > 0)
        meta_stream_drop(stream_at(a, a->streams.count - 1));
    free(a->streams.items);
    free(a->subject_owners.items);
    free(a);
}

void js_meta_free(struct meta *m)
{
    if (m == NULL)
        return;
    for (size_t i = 0; i < m->accounts.count; i++)
        account_free(m->accounts.items[i].value);
    free(m->accounts.items);
    pthread_mutex_destroy(&m->lock);
    free(m);
}

struct meta_account *meta_account(const struct meta *m, slice name)
{
    return names_get(&m->accounts, name);
}

bool meta_account_set(struct meta *m, slice name, const struct meta_limits *limits)
{
    struct meta_account *a = meta_account(m, name);
    if (a == NULL) {
        a = calloc(1, sizeof(*a) + name.len);
        if (a == NULL)
            return false;
        a->meta = m;
        a->name = slice_make(memcpy(a + 1, slice_ptr(name), name.len), name.len);
        pthread_mutex_lock(&m->lock);
        bool added = names_put(&m->accounts, a->name, a);
        pthread_mutex_unlock(&m->lock);
        if (!added) {
            free(a);
            return false;
        }
    }
    a->limits = *limits;
    return true;
}

void meta_account_drop(struct meta *m, slice name)
{
    pthread_mutex_lock(&m->lock);
    struct meta_account *a = names_take(&m->accounts, name);
    pthread_mutex_unlock(&m->lock);
    if (a != NULL)
        account_free(a);
}

uint32_t meta_find_captor(struct meta *m, slice account, slice subject, bool *has_account)
{
    pthread_mutex_lock(&m->lock);
    const struct meta_account *a = meta_account(m, account);
    const bool may_be_owned = a != NULL && subject_owners_may_match(&a->subject_owners, subject);
    const struct meta_stream *s =
        may_be_owned ? subject_owners_find(&a->subject_owners, subject, false) : NULL;
    const uint32_t captor = s == NULL || s->config.no_ack ? 0 : (uint32_t)hash_bytes(s->name, 0) | 1;
    pthread_mutex_unlock(&m->lock);
    *has_account = a != NULL;
    return captor;
}

bool meta_has_captors(struct meta *m, slice account)
{
    bool found = false;
    pthread_mutex_lock(&m->lock);
    const struct meta_account *a = meta_account(m, account);
    for (size_t i = 0; a != NULL && !found && i < a->subject_owners.count; i++) {
        const struct owned_subject *s = &a->subject_owners.items[i];
        found = s->subject.ptr[0] != '$' && !((const struct meta_stream *)s->owner)->config.no_ack;
    }
    pthread_mutex_unlock(&m->lock);
    return found;
}

bool meta_stores_replies(struct meta *m, slice account, slice pattern)
{
    pthread_mutex_lock(&m->lock);
    const struct meta_account *a = meta_account(m, account);
    const struct meta_stream *s =
        a == NULL ? NULL
                  : subject_owners_find(&a->subject_owners, pattern, slice_starts(pattern, SLICE_LIT("_")));
    bool stores = s != NULL && !slice_eq_str(s->config.subjects.items[0], ">");
    pthread_mutex_unlock(&m->lock);
    return stores;
}

bool meta_has_account(struct meta *m, slice account)
{
    pthread_mutex_lock(&m->lock);
    bool has = meta_account(m, account) != NULL;
    pthread_mutex_unlock(&m->lock);
    return has;
}

static const struct meta_stream *find_stream(const struct meta *m, slice account, slice stream)
{
    const struct meta_account *a = meta_account(m, account);
    return a == NULL ? NULL : meta_stream(a, stream);
}

bool meta_copy_stream(struct meta *m, slice account, slice stream, struct stream_config *out)
{
    *out = (struct stream_config){0};
    pthread_mutex_lock(&m->lock);
    const struct meta_stream *s = find_stream(m, account, stream);
    bool copied = s != NULL && stream_config_copy(out, &s->config);
    pthread_mutex_unlock(&m->lock);
    return copied;
}

bool meta_delivers_to(struct meta *m, slice account, slice stream, slice consumer, slice subject)
{
    pthread_mutex_lock(&m->lock);
    const struct meta_stream *s = find_stream(m, account, stream);
    const struct meta_consumer *c = s == NULL ? NULL : meta_consumer(s, consumer);
    bool delivers = c != NULL && slice_eq(c->config.deliver_subject, subject);
    pthread_mutex_unlock(&m->lock);
    return delivers;
}

bool meta_check_twins(const struct meta *m, const struct names *siblings, slice name, enum js_error error,
                      struct js_failure *f)
{
    for (size_t i = 0; m->options.ignores_case && i < siblings->count; i++) {
        const slice other = siblings->items[i].name;
        if (text_equal_lower(other, name))
            return js_fail_text(f, error,
                                "name differs from \"%.*s\" only in case, which the file system ignores",
                                (int)other.len, (const char *)other.ptr);
    }
    return true;
}
