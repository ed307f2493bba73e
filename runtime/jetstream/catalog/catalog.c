/* The catalog's lifecycle and its accounts. */
#include "jetstream/catalog/catalog_private.h"
#include "base/hash.h"
#include "base/letter_case.h"
#include "base/must.h"
#include "jetstream/catalog/captures.h"
#include <assert.h>
#include <stdlib.h>

struct catalog *js_meta_new(const struct catalog_options *options)
{
    assert(options->has_interest != NULL);
    struct catalog *m = must_calloc(1, sizeof(*m));
    m->options = *options;
    pthread_mutex_init(&m->lock, NULL);
    return m;
}

void js_meta_limit(struct catalog *m, const struct js_server_limits *limits, int64_t max_memory,
                   int64_t max_storage)
{
    m->options.limits = *limits;
    m->options.max_memory = max_memory;
    m->options.max_storage = max_storage;
}

static void account_free(struct catalog_account *a)
{
    a->subject_owners.count = 0; /* Otherwise catalog_stream_drop would scan the index for each stream. */
    while (a->streams.count > 0)
        catalog_stream_drop(stream_at(a, a->streams.count - 1));
    free(a->streams.items);
    free(a->subject_owners.items);
    free(a);
}

void js_meta_free(struct catalog *m)
{
    if (m == NULL)
        return;
    for (size_t i = 0; i < m->accounts.count; i++)
        account_free(m->accounts.items[i].value);
    free(m->accounts.items);
    pthread_mutex_destroy(&m->lock);
    free(m);
}

struct catalog_account *catalog_find_account(const struct catalog *m, slice name)
{
    return names_get(&m->accounts, name);
}

void catalog_upsert_account(struct catalog *m, slice name, const struct catalog_limits *limits)
{
    struct catalog_account *a = catalog_find_account(m, name);
    if (a == NULL) {
        a = must_calloc(1, sizeof(*a) + name.len);
        a->meta = m;
        a->name = slice_make(memcpy(a + 1, slice_ptr(name), name.len), name.len);
        pthread_mutex_lock(&m->lock);
        names_put(&m->accounts, a->name, a);
        pthread_mutex_unlock(&m->lock);
    }
    a->limits = *limits;
}

void catalog_account_drop(struct catalog *m, slice name)
{
    pthread_mutex_lock(&m->lock);
    struct catalog_account *a = names_take(&m->accounts, name);
    pthread_mutex_unlock(&m->lock);
    if (a != NULL)
        account_free(a);
}

uint32_t catalog_find_capturing_stream(struct catalog *m, slice account, slice subject, bool *has_account)
{
    pthread_mutex_lock(&m->lock);
    const struct catalog_account *a = catalog_find_account(m, account);
    const bool may_be_owned = a != NULL && subject_owners_may_match(&a->subject_owners, subject);
    const struct catalog_stream *s =
        may_be_owned ? subject_owners_find(&a->subject_owners, subject, false) : NULL;
    const uint32_t captor = s == NULL || s->config.no_ack ? 0 : (uint32_t)hash_bytes(s->name, 0) | 1;
    pthread_mutex_unlock(&m->lock);
    *has_account = a != NULL;
    return captor;
}

bool catalog_has_capturing_streams(struct catalog *m, slice account)
{
    bool found = false;
    pthread_mutex_lock(&m->lock);
    const struct catalog_account *a = catalog_find_account(m, account);
    for (size_t i = 0; a != NULL && !found && i < a->subject_owners.count; i++) {
        const struct owned_subject *s = &a->subject_owners.items[i];
        found = s->subject.ptr[0] != '$' && !((const struct catalog_stream *)s->owner)->config.no_ack;
    }
    pthread_mutex_unlock(&m->lock);
    return found;
}

bool catalog_would_capture_replies(struct catalog *m, slice account, slice pattern)
{
    pthread_mutex_lock(&m->lock);
    const struct catalog_account *a = catalog_find_account(m, account);
    const struct catalog_stream *s =
        a == NULL ? NULL
                  : subject_owners_find(&a->subject_owners, pattern, slice_starts(pattern, SLICE_LIT("_")));
    bool stores = s != NULL && !slice_eq_str(s->config.subjects.items[0], ">");
    pthread_mutex_unlock(&m->lock);
    return stores;
}

bool catalog_stores_subject(struct catalog *m, slice account, slice subject)
{
    pthread_mutex_lock(&m->lock);
    const struct catalog_account *a = catalog_find_account(m, account);
    const bool stores = a != NULL && subject_owners_find(&a->subject_owners, subject, false) != NULL;
    pthread_mutex_unlock(&m->lock);
    return stores;
}

void catalog_adjust_unopened_count(struct catalog *m, bool is_unrecovered)
{
    if (is_unrecovered)
        atomic_fetch_add(&m->unrecovered, 1);
    else
        atomic_fetch_sub(&m->unrecovered, 1);
}

bool catalog_has_unopened_streams(struct catalog *m)
{
    return atomic_load(&m->unrecovered) > 0;
}

bool catalog_has_account(struct catalog *m, slice account)
{
    pthread_mutex_lock(&m->lock);
    bool has = catalog_find_account(m, account) != NULL;
    pthread_mutex_unlock(&m->lock);
    return has;
}

struct catalog_stream *catalog_find_stream(const struct catalog *m, slice account, slice stream)
{
    const struct catalog_account *a = catalog_find_account(m, account);
    return a == NULL ? NULL : catalog_stream(a, stream);
}

bool catalog_copy_stream(struct catalog *m, slice account, slice stream, struct stream_config *out)
{
    *out = (struct stream_config){0};
    pthread_mutex_lock(&m->lock);
    const struct catalog_stream *s = catalog_find_stream(m, account, stream);
    bool copied = s != NULL && stream_config_copy(out, &s->config);
    pthread_mutex_unlock(&m->lock);
    return copied;
}

bool catalog_copy_consumer(struct catalog *m, slice account, slice stream, slice consumer,
                           struct consumer_config *out)
{
    *out = (struct consumer_config){0};
    pthread_mutex_lock(&m->lock);
    const struct catalog_stream *s = catalog_find_stream(m, account, stream);
    const struct catalog_consumer *c = s == NULL ? NULL : catalog_consumer(s, consumer);
    if (c != NULL && !consumer_config_copy(out, &c->config))
        *out = (struct consumer_config){0};
    pthread_mutex_unlock(&m->lock);
    return c != NULL;
}

bool catalog_does_stream_remove_on_ack(struct catalog *m, slice account, slice stream)
{
    pthread_mutex_lock(&m->lock);
    const struct catalog_stream *s = catalog_find_stream(m, account, stream);
    const bool removes = s != NULL && s->config.retention != RETENTION_LIMITS;
    pthread_mutex_unlock(&m->lock);
    return removes;
}

bool catalog_check_name_case(const struct catalog *m, const struct names *siblings, slice name,
                             enum js_error error, struct js_failure *f)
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
