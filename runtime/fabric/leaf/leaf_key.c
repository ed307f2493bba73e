/* Reads the nkey or credentials file with which this server logs in to a hub, and signs the hub's nonce:
 * docs/spec/fabric.md 5.3. */
#include "fabric/leaf/leaf_private.h"

#include "base/container_of.h"
#include "base/errtext.h"
#include "base/must.h"
#include "identity/nkey.h"
#include "identity/jwt.h"

#include <errno.h>
#include <midge/base64.h>
#include <stdio.h>
#include <stdlib.h>

#define FILE_MAX 65536 /* bytes of a credentials file */

/* Reads the credentials file into the dial. Returns NULL, or an error text in the Go server's words. */
static const char *read_file(struct leaf_dial *d, const char *path)
{
    FILE *f = fopen(path, "rb");
    size_t n = f == NULL ? 0 : fread(d->creds, 1, FILE_MAX, f);
    int err = f == NULL || ferror(f) ? errno : 0;
    if (f != NULL)
        fclose(f);
    if (err != 0) {
        char text[ERRTEXT_MAX];
        snprintf(d->creds_error, sizeof d->creds_error, "open %s: %s", path, errtext(err, text));
        return d->creds_error;
    }
    d->jwt = jwt_in_file(slice_make(d->creds, n), &d->seed);
    return d->jwt.len == 0 || d->seed.len == 0 ? "Credentials file malformed" : NULL;
}

void leaf_read_key(struct dial *dial)
{
    struct leaf_dial *d = CONTAINER_OF(dial, struct leaf_dial, dial);
    const struct leaf_remote *remote = &d->remote;
    d->jwt = SLICE_EMPTY;
    d->seed = remote->seed;
    d->key_error = NULL;
    if (remote->creds.len == 0)
        return;
    if (d->creds == NULL)
        d->creds = must_malloc(FILE_MAX);
    d->key_error = read_file(d, (const char *)remote->creds.ptr);
}

void leaf_forget_key(struct leaf_dial *d)
{
    if (d->creds != NULL)
        explicit_bzero(d->creds, FILE_MAX);
    free(d->creds);
    d->creds = NULL;
}

const char *leaf_sign(const struct leaf *f, struct leaf_signature *s)
{
    const struct leaf_dial *d = (const struct leaf_dial *)f->link.dial;
    struct nkey_seed seed;
    uint8_t room[NKEY_SIG_MAX];
    *s = (struct leaf_signature){.jwt = d->jwt};
    if (d->key_error != NULL || d->seed.len == 0)
        return d->key_error;
    if (!nkey_read_seed(d->seed, &seed))
        return d->jwt.len > 0 ? "Credentials file has malformed seed" : "Remote nkey has malformed seed";
    const enum nkey_alg alg = seed.alg;
    const slice key = nkey_public_text_of_seed(&seed, s->text),
                sig =
                    nkey_sign_for_purpose(&seed, NKEY_FOR_LEAF, slice_make(f->nonce, sizeof f->nonce), room);
    explicit_bzero(&seed, sizeof seed);
    if (key.len == 0 || sig.len == 0)
        return nkey_why_unsupported(alg) != NULL ? nkey_why_unsupported(alg) : "Error signing the nonce";
    if (d->jwt.len == 0)
        s->nkey = key;
    s->sig = slice_make(s->sig_text, codec_base64_size(sig.len, CODEC_BASE64_URL_RAW));
    codec_base64_encode(sig, CODEC_BASE64_URL_RAW, s->sig_text);
    return NULL;
}
