#include "raft/sealed_snapshot.h"

#include "store/format/stream_state.h"

#include <errno.h>

#define SEALED SLICE_LIT("$sealed")

struct rewrite {
    const struct raft_log_keyring *keys;
    slice state;
    size_t copied; /* the bytes of `state` that have been written to `out` */
    struct byte_buf *out;
    bool is_outdated;
};

static bool is_midge_metadata_name(slice name)
{
    return slice_eq_str(name, "$midge") || slice_eq_str(name, "$midge.facts") ||
           slice_eq_str(name, "$midge.tier");
}

/* Writes the state to r->out up to the source entry `name`, which points into it, and then the new entry. */
static void replace_source_entry(struct rewrite *r, slice name, slice identity, slice prefix, slice new_name,
                                 uint64_t seq, const struct byte_buf *new_identity)
{
    const size_t at = (size_t)(name.ptr - r->state.ptr) - 1;
    buf_slice(r->out, slice_make(r->state.ptr + r->copied, at - r->copied));
    buf_uv(r->out, prefix.len + new_name.len);
    buf_slice(r->out, prefix);
    buf_slice(r->out, new_name);
    buf_uv(r->out, seq);
    buf_uv(r->out, new_identity->len);
    buf_slice(r->out, buf_view(new_identity));
    r->copied = (size_t)(identity.ptr - r->state.ptr) + identity.len;
}

static void encrypt_metadata_entry(void *rewrite, slice name, uint64_t seq, slice identity)
{
    struct rewrite *r = rewrite;
    SCOPED_BUF sealed = {0};
    if (!is_midge_metadata_name(name) || identity.len == 0)
        return;
    r->out->failed |= !raft_log_keyring_encrypt(r->keys, identity, &sealed);
    replace_source_entry(r, name, identity, SEALED, name, seq, &sealed);
}

static void decrypt_metadata_entry(void *rewrite, slice name, uint64_t seq, slice identity)
{
    struct rewrite *r = rewrite;
    SCOPED_BUF plain = {0};
    bool has_old_key = false;
    if (slice_starts(name, SEALED) && is_midge_metadata_name(slice_from(name, SEALED.len)) &&
        raft_log_keyring_decrypt(r->keys, identity, &plain, &has_old_key))
        replace_source_entry(r, name, identity, SLICE_EMPTY, slice_from(name, SEALED.len), seq, &plain);
    r->is_outdated |= has_old_key || (is_midge_metadata_name(name) && identity.len > 0);
    r->out->failed |= plain.failed;
}

static int rewrite_metadata_entries(struct rewrite *r, stream_state_source_fn fn)
{
    struct stream_state_head head;
    slice blocks;
    if (stream_state_get_head(r->state, &head, &blocks, NULL, NULL))
        (void)stream_state_get_head(r->state, &head, &blocks, fn, r); /* These bytes were just parsed. */
    if (r->copied > 0)
        buf_slice(r->out, slice_from(r->state, r->copied));
    return r->out->failed ? -ENOMEM : 0;
}

int raft_snapshot_encrypt(const struct raft_log_keyring *keys, slice state, struct byte_buf *out)
{
    return rewrite_metadata_entries(&(struct rewrite){.keys = keys, .state = state, .out = out},
                                    encrypt_metadata_entry);
}

int raft_snapshot_decrypt(const struct raft_log_keyring *keys, slice state, struct byte_buf *out,
                          bool *is_outdated)
{
    struct rewrite r = {.keys = keys, .state = state, .out = out};
    const int rc = rewrite_metadata_entries(&r, decrypt_metadata_entry);
    *is_outdated = r.is_outdated;
    return rc;
}
