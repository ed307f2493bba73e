#include "identity/trust_count.h"

#include "base/must.h"
#include "identity/check.h"
#include <stdio.h>
#include <stdlib.h>

struct trusted_key {
    char text[CODEC_NKEY_PUBLIC];
    bool strict;
};

struct trust {
    _Atomic int64_t refs;
    struct trusted_key *keys;
    size_t key_count;
    char (*pinned)[CODEC_NKEY_PUBLIC];
    size_t pinned_count;
    bool has_pinned_list;
    _Atomic uint64_t refusals;
    struct jwt *sentinel;
    char *sentinel_text;
};

static void add_key(struct trust *t, slice key, bool strict)
{
    if (key.len != CODEC_NKEY_PUBLIC)
        return; /* A key of another length cannot verify any JWT. */
    memcpy(t->keys[t->key_count].text, key.ptr, key.len);
    t->keys[t->key_count++].strict = strict;
}

static void add_pinned(struct trust *t, slice account)
{
    if (account.len == CODEC_NKEY_PUBLIC)
        memcpy(t->pinned[t->pinned_count++], account.ptr, account.len);
}

static size_t count_keys(const struct trust_config *cfg)
{
    size_t n = cfg->key_count;
    for (size_t i = 0; i < cfg->operator_count; i++)
        n += 1 + cfg->operators[i]->operator.signing_keys.count;
    return n;
}

/* Adds the operator's keys. The identity key of a strict operator is left out, because it may not sign
 * accounts. */
static void add_operator(struct trust *t, const struct jwt *o)
{
    if (!o->operator.strict)
        add_key(t, o->subject, false);
    for (size_t i = 0; i < o->operator.signing_keys.count; i++)
        add_key(t, o->operator.signing_keys.items[i], o->operator.strict);
}

struct trust *trust_new(const struct trust_config *cfg, char err[JWT_ERROR_MAX])
{
    struct trust *t = must_calloc(1, sizeof *t);
    snprintf(err, JWT_ERROR_MAX, "out of memory");
    atomic_init(&t->refs, 1);
    t->keys = calloc(count_keys(cfg) + 1, sizeof *t->keys);
    t->pinned = calloc(cfg->pinned_count + 1, sizeof *t->pinned);
    if (t->keys == NULL || t->pinned == NULL) {
        trust_unref(t);
        return NULL;
    }
    for (size_t i = 0; i < cfg->operator_count; i++)
        add_operator(t, cfg->operators[i]);
    for (size_t i = 0; i < cfg->key_count; i++)
        add_key(t, cfg->keys[i], false);
    for (size_t i = 0; i < cfg->pinned_count; i++)
        add_pinned(t, cfg->pinned[i]);
    t->has_pinned_list = cfg->pinned != NULL;
    if (t->has_pinned_list)
        add_pinned(t, cfg->system_account);
    t->sentinel_text = strndup((const char *)slice_ptr(cfg->sentinel), cfg->sentinel.len);
    t->sentinel = cfg->sentinel.len == 0 ? NULL : jwt_read_kind(cfg->sentinel, JWT_USER, err);
    if (t->sentinel_text == NULL || (cfg->sentinel.len > 0 && t->sentinel == NULL)) {
        trust_unref(t);
        return NULL;
    }
    return t;
}

struct trust *trust_ref(struct trust *t)
{
    atomic_fetch_add_explicit(&t->refs, 1, memory_order_relaxed);
    return t;
}

void trust_unref(struct trust *t)
{
    if (t == NULL || atomic_fetch_sub(&t->refs, 1) != 1)
        return;
    jwt_unref(t->sentinel);
    free(t->sentinel_text);
    free(t->keys);
    free(t->pinned);
    free(t);
}

static const struct trusted_key *find(const struct trust *t, slice key)
{
    for (size_t i = 0; key.len == CODEC_NKEY_PUBLIC && i < t->key_count; i++) {
        if (memcmp(t->keys[i].text, key.ptr, key.len) == 0)
            return &t->keys[i];
    }
    return NULL;
}

bool trust_has(const struct trust *t, slice key)
{
    return find(t, key) != NULL;
}

bool trust_is_strict(const struct trust *t, slice key)
{
    const struct trusted_key *k = find(t, key);
    return k != NULL && k->strict;
}

bool trust_admits(const struct trust *t, slice account)
{
    for (size_t i = 0; account.len == CODEC_NKEY_PUBLIC && i < t->pinned_count; i++) {
        if (memcmp(t->pinned[i], account.ptr, account.len) == 0)
            return true;
    }
    return !t->has_pinned_list;
}

void trust_count_refusals(struct trust *t, uint64_t more)
{
    atomic_fetch_add_explicit(&t->refusals, more, memory_order_relaxed);
}

uint64_t trust_refusals(const struct trust *t)
{
    return t == NULL ? 0 : atomic_load_explicit(&t->refusals, memory_order_relaxed);
}

struct jwt *trust_sentinel(const struct trust *t)
{
    return t->sentinel;
}

slice trust_sentinel_text(const struct trust *t)
{
    return slice_str(t->sentinel_text);
}

const char *trust_account_fault(const struct trust *t, const struct jwt *account, int64_t now)
{
    struct check c = {0};
    if (!trust_has(t, account->issuer))
        return "it is not signed by a trusted operator";
    check_jwt(&c, account);
    if (c.blocking > 0)
        return "its claims are not valid";
    return jwt_time_fault(account, now);
}
