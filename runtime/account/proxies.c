#include "account/proxies.h"

#include "base/must.h"
#include "identity/nkey.h"
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

struct proxy_key {
    struct nkey_public key;
    char text[PROXY_KEY_TEXT]; /* the key's ID; empty if its algorithm is not allowed */
};

struct proxies {
    atomic_uint refs;
    size_t count;
    struct proxy_key keys[];
};

struct proxies *proxies_new(const slice *keys, size_t count, unsigned refused)
{
    struct proxies *p = must_calloc(1, sizeof *p + count * sizeof p->keys[0]);
    atomic_init(&p->refs, 1);
    for (size_t i = 0; i < count; i++) {
        struct proxy_key *k = &p->keys[p->count];
        char room[NKEY_ID_MAX];
        if (!nkey_read_public(keys[i], &k->key))
            continue;
        const slice id = nkey_id(keys[i], room);
        if ((refused & 1u << k->key.alg) == 0 && id.len < sizeof k->text)
            memcpy(k->text, id.ptr, id.len);
        p->count++;
    }
    return p;
}

struct proxies *proxies_ref(struct proxies *p)
{
    atomic_fetch_add(&p->refs, 1);
    return p;
}

void proxies_unref(struct proxies *p)
{
    if (p != NULL && atomic_fetch_sub(&p->refs, 1) == 1)
        free(p);
}

size_t proxies_count(const struct proxies *p)
{
    return p->count;
}

bool proxies_has(const struct proxies *p, const char *key)
{
    for (size_t i = 0; i < p->count; i++) {
        if (strcmp(p->keys[i].text, key) == 0)
            return true;
    }
    return false;
}

const char *proxies_signer(const struct proxies *p, slice message, slice sig)
{
    for (size_t i = 0; i < p->count; i++) {
        if (p->keys[i].text[0] != '\0' && nkey_verify_raw(&p->keys[i].key, NKEY_FOR_PROXY, message, sig))
            return p->keys[i].text;
    }
    return NULL;
}
