#include "server/oidc/saved_keys.h"

#include "base/arena.h"
#include "base/array.h"
#include "base/config_tree.h"
#include "base/make_path.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define FORMAT "midge-oidc-keys 1 "

enum {
    LINE_BYTES = 64,
    CLOCK_SLACK = 300, /* seconds by which the clock may have been set back since the fetch */
};

/* Builds the path of the issuer's file, whose name is a digest of all settings that determine the source of
 * the keys. Returns false if the path is too long. */
static bool path_of(slice directory, const struct oidc_issuer *issuer, char path[PATH_MAX])
{
    const struct oidc_origin *o = &issuer->keys;
    const slice parts[] = {issuer->name, o->url, o->url.len > 0 ? SLICE_EMPTY : issuer->discovery_url,
                           o->ca_file, o->token_file};
    uint8_t digest[crypto_hash_sha256_BYTES];
    char name[2 * sizeof digest + 1];
    crypto_hash_sha256_state h;
    crypto_hash_sha256_init(&h);
    for (size_t i = 0; i < countof(parts); i++) {
        crypto_hash_sha256_update(&h, slice_ptr(parts[i]), parts[i].len);
        crypto_hash_sha256_update(&h, (const uint8_t *)"", 1);
    }
    crypto_hash_sha256_final(&h, digest);
    sodium_bin2hex(name, sizeof name, digest, sizeof digest);
    return snprintf(path, PATH_MAX, "%s/%s.keys", (const char *)directory.ptr, name) < PATH_MAX;
}

/* Writes a new file whose name is made from the template `path`. Returns 0 or -errno. */
static int write_file(char *path, slice text, int64_t now)
{
    int fd = mkstemp(path);
    FILE *f = fd < 0 ? NULL : fdopen(fd, "w");
    bool ok = f != NULL && fprintf(f, FORMAT "%" PRId64 "\n", now) > 0 &&
              fwrite(slice_ptr(text), 1, text.len, f) == text.len;
    int rc = ok ? 0 : -errno;
    if (fd >= 0 && (f != NULL ? fclose(f) : close(fd)) != 0 && ok)
        rc = -errno;
    return rc;
}

/* There is no fsync: a power cut leaves the earlier file, which is too old within a day, or a damaged one. */
int oidc_save_keys(slice directory, const struct oidc_issuer *issuer, const struct oidc_keys *keys,
                   int64_t now)
{
    char path[PATH_MAX], fresh[PATH_MAX + sizeof ".XXXXXX"];
    if (!path_of(directory, issuer, path))
        return -ENAMETOOLONG;
    snprintf(fresh, sizeof fresh, "%s.XXXXXX", path);
    int rc =
        make_path((const char *)directory.ptr, 0700) ? write_file(fresh, oidc_keys_text(keys), now) : -errno;
    if (rc == 0 && rename(fresh, path) != 0)
        rc = -errno;
    if (rc != 0) {
        (void)unlink(fresh);
        (void)unlink(path);
    }
    return rc;
}

struct oidc_keys *oidc_load_keys(slice directory, const struct oidc_issuer *issuer, int64_t now,
                                 int64_t *until)
{
    char path[PATH_MAX], *end;
    struct arena *arena = arena_new(0);
    struct oidc_keys *keys = NULL;
    const char *why;
    slice text;
    bool opened;
    if (path_of(directory, issuer, path) &&
        cfg_source_system.read(cfg_source_system.ctx, path, OIDC_KEY_SET_MAX + LINE_BYTES, arena, &text,
                               &opened) >= 0 &&
        slice_starts(text, SLICE_LIT(FORMAT))) {
        int64_t fetched = strtoll((const char *)text.ptr + strlen(FORMAT), &end, 10);
        if (*end == '\n' && fetched <= now + CLOCK_SLACK && fetched > now - OIDC_SAVED_SECONDS) {
            *until = fetched + OIDC_SAVED_SECONDS;
            keys = oidc_keys_read(slice_from(text, (size_t)(end + 1 - (const char *)text.ptr)), INT64_MIN + 1,
                                  &why);
        }
    }
    arena_free(arena);
    return keys;
}
