#include "identity/trust_count.h"

#include "base/must.h"
#include "identity/check.h"
#include <stdio.h>
#include <stdlib.h>

struct trusted_key {
    char *text;
    char id[NKEY_ID_MAX + 1];
    bool strict;
    int64_t not_before, expires; /* the validity period of the key's operator */
};

struct trust {
    _Atomic int64_t refs;
    struct trusted_key *keys;
    size_t key_count;
    unsigned refused;
    char (*pinned)[NKEY_ID_MAX + 1];
    size_t pinned_count;
    bool has_pinned_list;
    _Atomic uint64_t refusals;
    struct jwt *sentinel;
    char *sentinel_text;
};

/* Adds a trusted key of the operator `o`, which may be NULL. If the operator requires signing keys
 * (`strict`), its identity key may not sign accounts, and is not added even if it is listed as a signing key.
 */
static void add_key(struct trust *t, slice key, const struct jwt *o)
{
    char room[NKEY_ID_MAX];
    const slice id = nkey_id(key, room);
    const bool strict = o != NULL && o->operator.strict;
    if (!nkey_is_id(id, CODEC_NKEY_OPERATOR) || (strict && slice_eq(id, o->subject)))
        return;
    struct trusted_key *k = &t->keys[t->key_count++];
    *k = (struct trusted_key){.text = must_calloc(1, key.len + 1),
                              .strict = strict,
                              .not_before = o != NULL ? o->not_before : 0,
                              .expires = o != NULL ? o->expires : 0};
    memcpy(k->text, key.ptr, key.len);
    memcpy(k->id, id.ptr, id.len);
}

static void add_pinned(struct trust *t, slice account)
{
    if (nkey_is_id(account, CODEC_NKEY_ACCOUNT))
        memcpy(t->pinned[t->pinned_count++], account.ptr, account.len);
}

static size_t count_keys(const struct trust_config *cfg)
{
    size_t n = cfg->key_count;
    for (size_t i = 0; i < cfg->operator_count; i++)
        n += 1 + cfg->operators[i]->operator.signing_keys.count;
    return n;
}

static void add_operator(struct trust *t, const struct jwt *o)
{
    add_key(t, o->key, o);
    for (size_t i = 0; i < o->operator.signing_keys.count; i++)
        add_key(t, o->operator.signing_keys.items[i], o);
}

struct trust *trust_new(const struct trust_config *cfg, char err[JWT_ERROR_MAX])
{
    struct trust *t = must_calloc(1, sizeof *t);
    atomic_init(&t->refs, 1);
    t->keys = must_calloc(count_keys(cfg) + 1, sizeof *t->keys);
    t->pinned = must_calloc(cfg->pinned_count + 1, sizeof *t->pinned);
    for (size_t i = 0; i < cfg->operator_count; i++)
        add_operator(t, cfg->operators[i]);
    for (size_t i = 0; i < cfg->key_count; i++)
        add_key(t, cfg->keys[i], NULL);
    t->refused = cfg->refused;
    for (size_t i = 0; i < cfg->pinned_count; i++)
        add_pinned(t, cfg->pinned[i]);
    t->has_pinned_list = cfg->pinned != NULL;
    if (t->has_pinned_list)
        add_pinned(t, cfg->system_account);
    t->sentinel_text = must_copy_as_string(cfg->sentinel.ptr, cfg->sentinel.len);
    t->sentinel = cfg->sentinel.len == 0 ? NULL : jwt_read_kind(cfg->sentinel, JWT_USER, err);
    if (cfg->sentinel.len > 0 && t->sentinel == NULL) {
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
    for (size_t i = 0; i < t->key_count; i++)
        free(t->keys[i].text);
    free(t->keys);
    free(t->pinned);
    free(t);
}

/* Several operators may share a key, so all are tried. If `now` is NULL, validity periods are ignored. */
static bool is_signed_by_trusted_key(const struct trust *t, const struct jwt *j, const int64_t *now)
{
    for (size_t i = 0; (j->algorithms & t->refused) == 0 && i < t->key_count; i++) {
        const struct trusted_key *k = &t->keys[i];
        if (slice_eq_str(j->issuer, k->id) &&
            (now == NULL || (k->not_before <= *now && (k->expires <= 0 || *now < k->expires))))
            return jwt_is_signed_by(j, slice_str(k->text));
    }
    return false;
}

bool trust_operator_has_signed(const struct trust *t, const struct jwt *signed_jwt)
{
    return is_signed_by_trusted_key(t, signed_jwt, NULL);
}

bool trust_valid_operator_has_signed(const struct trust *t, const struct jwt *signed_jwt, int64_t now)
{
    return is_signed_by_trusted_key(t, signed_jwt, &now);
}

static bool requires_signing_keys(const struct trust *t, const struct jwt *account)
{
    bool strict = account->account.strict;
    for (size_t i = 0; i < t->key_count; i++)
        strict |= t->keys[i].strict && slice_eq_str(account->issuer, t->keys[i].id);
    return strict;
}

bool trust_key_may_sign_users(const struct trust *t, const struct jwt *account, slice id,
                              const struct claim_signer **signer)
{
    *signer = jwt_find_signing_key(account, id);
    return slice_eq(id, account->key_id) ? !requires_signing_keys(t, account) : *signer != NULL;
}

bool trust_account_key_has_signed(const struct trust *t, const struct jwt *account, const struct jwt *child,
                                  const struct claim_signer **signer)
{
    return trust_key_may_sign_users(t, account, child->issuer, signer) &&
           (child->algorithms & t->refused) == 0 &&
           (*signer == NULL || !(*signer)->scoped || child->kind == JWT_USER) &&
           jwt_is_signed_by(child, *signer != NULL ? (*signer)->public_key : account->key);
}

bool trust_allows_account(const struct trust *t, slice account)
{
    for (size_t i = 0; i < t->pinned_count; i++) {
        if (slice_eq_str(account, t->pinned[i]))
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
    if (!trust_operator_has_signed(t, account))
        return "it is not signed by a trusted operator";
    check_jwt(&c, account);
    if (c.blocking > 0)
        return "its claims are not valid";
    return jwt_time_fault(account, now);
}
