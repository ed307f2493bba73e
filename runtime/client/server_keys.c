#include "client/server_keys.h"

#include "base/must.h"
#include "identity/nkey.h"
#include <string.h>
#include <stdlib.h>

enum {
    X25519_AT = NKEY_ALGS
}; /* the X25519 key's index in client_host.keys; other keys are indexed by their nkey_alg */

static void free_key(struct server_key *k)
{
    if (k != NULL)
        explicit_bzero(&k->seed, sizeof k->seed);
    free(k);
}

static struct server_key *make_key(struct client_host *h, enum nkey_alg alg, bool is_curve)
{
    struct server_key *k = must_calloc(1, sizeof *k);
    const struct codec_info *info = &client_settings(h)->info;
    k->seed = (struct nkey_seed){.kind = is_curve ? CODEC_NKEY_CURVE : CODEC_NKEY_SERVER, .alg = alg};
    if (alg == NKEY_CLASSICAL) {
        const slice known = slice_first(is_curve ? info->xkey : info->server_id, NKEY_ID_MAX);
        memcpy(k->seed.secret, is_curve ? h->xseed : h->seed, CODEC_NKEY_KEY);
        k->public = slice_make(memcpy(k->public_room, known.ptr, known.len), known.len);
    } else {
        env_random(h->env, k->seed.secret, CODEC_NKEY_KEY);
        k->public = nkey_public_text_of_seed(&k->seed, k->public_room);
    }
    k->id = nkey_id(k->public, k->id_room);
    if (k->id.len > 0 && k->id.len <= NKEY_ID_MAX)
        return k;
    free_key(k);
    return NULL;
}

static const struct server_key *key_at(struct client_host *h, size_t at, enum nkey_alg alg, bool is_curve)
{
    struct server_key *k = atomic_load(&h->keys[at]), *first = NULL;
    if (k != NULL || (k = make_key(h, alg, is_curve)) == NULL)
        return k;
    if (!atomic_compare_exchange_strong(&h->keys[at], &first, k)) {
        free_key(k); /* Another loop has stored its key first. */
        return first;
    }
    if (!is_curve && alg != NKEY_CLASSICAL && h->key_made != NULL)
        h->key_made(h->key_made_ctx, alg);
    return k;
}

const struct server_key *server_key(struct client_host *h, enum nkey_alg alg)
{
    return key_at(h, alg, alg, false);
}

const struct server_key *server_xkey(struct client_host *h, enum nkey_alg alg)
{
    return key_at(h, alg == NKEY_X_WING ? NKEY_X_WING : X25519_AT, alg, true);
}

void server_keys_free(struct client_host *h)
{
    for (size_t i = 0; i <= X25519_AT; i++)
        free_key(atomic_exchange(&h->keys[i], NULL));
}
