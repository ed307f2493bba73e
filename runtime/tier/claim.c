#include "tier/claim.h"

#include "base/crc32c.h"
#include "tier/service_private.h"

#include <inttypes.h>
#include <stdio.h>

/* A link or an N.owner marker holds two numbers and their checksum. In memory the numbers are kept in a
 * tier_object. */
enum { MARKER_BODY = 16, MARKER_SIZE = MARKER_BODY + 4 };

/* Reads a marker into *out, whose version is 0 if the marker does not exist. */
static bool read_marker(struct tier_service *s, const char *key, struct tier_object *out,
                        struct bucket_error *e)
{
    SCOPED_BUF bytes = {0};
    bool found, ok = service_peek(s, key, MARKER_SIZE, &found, &bytes, e);
    *out = (struct tier_object){.is_checkpoint = true};
    if (ok && bytes.len == MARKER_SIZE &&
        get_u32(bytes.ptr + MARKER_BODY) == crc32c(slice_make(bytes.ptr, MARKER_BODY)))
        *out = (struct tier_object){get_u64(bytes.ptr), get_u64(bytes.ptr + 8), true};
    else if (ok && slice_eq_str(buf_view(&bytes), CLAIM_ANONYMOUS))
        out->version = 1;
    else if (ok && found)
        ok = bucket_fail(e, "%s is damaged", key);
    return ok;
}

/* Creates the marker unless it exists, and replaces *value by what it holds. The first read narrows the race
 * in a store without conditional writes. */
static bool create_or_read_marker(struct tier_service *s, const char *key, struct tier_object *value,
                                  struct bucket_error *e)
{
    uint8_t bytes[MARKER_SIZE];
    put_u64(bytes, value->version);
    put_u64(bytes + 8, value->nonce);
    put_u32(bytes + MARKER_BODY, crc32c(slice_make(bytes, MARKER_BODY)));
    if (!read_marker(s, key, value, e))
        return false;
    return value->version != 0 ||
           (service_create(s, key, slice_make(bytes, sizeof bytes), e) && read_marker(s, key, value, e) &&
            (value->version != 0 || bucket_fail(e, "%s was not stored", key)));
}

struct tier_claim claim_of(const struct manifest *m)
{
    struct tier_claim c = {.recoveries = m->recoveries, .owner = m->owner, .tip = m->checkpoint};
    memcpy(c.prefix, m->prefix, sizeof c.prefix);
    buf_u64(&c.own, m->checkpoint.nonce);
    if (m->pending.is_checkpoint)
        buf_u64(&c.own, m->pending.nonce);
    for (size_t i = 0; i < m->garbage_count; i++) {
        if (m->garbage[i].object.is_checkpoint && m->garbage[i].object.version > m->checkpoint.version)
            buf_u64(&c.own, m->garbage[i].object.nonce);
    }
    return c;
}

static bool is_own_checkpoint(const struct tier_claim *c, struct tier_object o)
{
    for (struct byte_reader r = byte_reader_of(buf_view(&c->own)); reader_left(&r) > 0;) {
        if (take_u64(&r) == o.nonce)
            return true;
    }
    return false;
}

static enum claim_verdict fail_as_overtaken(const char *key, struct bucket_error *e)
{
    bucket_fail(
        e,
        "it is read-only, because another copy has written a newer checkpoint; recover that, or " CLAIM_REMEDY
        " (%s)",
        key);
    return CLAIM_OVERTAKEN;
}

/* Checks that the claim's checkpoint exists. A recovered stream that has no checkpoint yet checks its N.owner
 * marker instead. */
static enum claim_verdict find_tip(struct tier_service *s, const struct tier_claim *c, struct bucket_error *e)
{
    char key[BUCKET_KEY_MAX];
    bool found = true;
    if (c->tip.version != 0)
        tier_key(c->prefix, c->tip, key);
    else
        tier_owner_key(c->prefix, c->recoveries, key);
    if ((c->tip.version != 0 || c->recoveries > 0) && !service_find(s, key, &found, e))
        return CLAIM_UNKNOWN;
    if (found)
        return CLAIM_HOLDS;
    bucket_fail(
        e,
        "it is read-only, because its last checkpoint is missing: the tier is not mounted or not shared, or "
        "this store is an old copy; otherwise run `midge tier take-over` (%s)",
        key);
    return CLAIM_MISSING;
}

static void link_key(const struct tier_claim *c, struct tier_object o, char key[BUCKET_KEY_MAX])
{
    tier_marker_key(c->prefix, o.version != 0 ? o : tier_root(c->owner), CLAIM_NEXT, key);
}

/* Advances *at to the last checkpoint of its chain. */
static enum claim_verdict follow_links(struct tier_service *s, const struct tier_claim *c,
                                       struct tier_object *at, struct bucket_error *e)
{
    char key[BUCKET_KEY_MAX];
    for (struct tier_object next;; *at = next) {
        link_key(c, *at, key);
        if (!read_marker(s, key, &next, e))
            return CLAIM_UNKNOWN;
        if (next.version == 0)
            return CLAIM_HOLDS;
        if (next.version <= at->version || !is_own_checkpoint(c, next))
            return fail_as_overtaken(key, e);
    }
}

/* A checkpoint is deleted before its link, so the link is read first. */
enum claim_verdict claim_prove(struct tier_service *s, struct tier_claim *c, struct bucket_error *e)
{
    char key[BUCKET_KEY_MAX];
    bool found = false;
    tier_owner_key(c->prefix, c->recoveries + 1, key);
    if (c->own.failed)
        bucket_fail(e, "%s", store_rc_text(STORE_NO_MEMORY));
    if (c->own.failed || !service_find(s, key, &found, e))
        return CLAIM_UNKNOWN;
    if (found) {
        bucket_fail(e,
                    "it is read-only, because a recovered stream has taken over its objects; " CLAIM_REMEDY
                    " (%s)",
                    key);
        return CLAIM_SUCCEEDED;
    }
    enum claim_verdict v = c->parent.version != 0 ? follow_links(s, c, &c->parent, e) : CLAIM_HOLDS;
    if (v == CLAIM_HOLDS && (c->parent.version == 0 || !tier_object_eq(c->parent, c->tip)))
        v = follow_links(s, c, &c->tip, e);
    return v == CLAIM_HOLDS ? find_tip(s, c, e) : v;
}

bool claim_find_later_checkpoint(struct tier_service *s, struct tier_claim *c, enum claim_verdict v,
                                 bool *is_outdated, struct bucket_error *e)
{
    char key[BUCKET_KEY_MAX];
    bool is_right_bucket = v == CLAIM_SUCCEEDED;
    if (v == CLAIM_SUCCEEDED && (v = follow_links(s, c, &c->tip, e)) == CLAIM_HOLDS)
        v = find_tip(s, c, e);
    /* The bucket keeps the link to the stream's first checkpoint as long as that history exists. If it has
     * that link, a missing checkpoint means an outdated store, and not a misconfigured bucket. */
    link_key(c, (struct tier_object){0}, key);
    if (v == CLAIM_UNKNOWN ||
        (v == CLAIM_MISSING && !is_right_bucket && !service_find(s, key, &is_right_bucket, e)))
        return false;
    *is_outdated = v == CLAIM_OVERTAKEN || (v == CLAIM_MISSING && is_right_bucket);
    return true;
}

bool claim_find_marker(struct tier_service *s, const struct tier_claim *c, const char *suffix, bool *found,
                       struct bucket_error *e)
{
    char key[BUCKET_KEY_MAX];
    tier_marker_key(c->prefix, c->tip, suffix, key);
    return service_find(s, key, found, e);
}

enum claim_verdict claim_link(struct tier_service *s, const struct tier_claim *c,
                              struct tier_object checkpoint, struct bucket_error *e)
{
    char key[BUCKET_KEY_MAX];
    struct tier_object next = checkpoint;
    if (tier_object_eq(c->tip, checkpoint))
        return CLAIM_HOLDS;
    link_key(c, c->tip, key);
    if (!create_or_read_marker(s, key, &next, e))
        return CLAIM_UNKNOWN;
    /* Since the proof, another instance of the stream may have linked the tip, and deleted the tip and its
     * link. */
    return tier_object_eq(next, checkpoint) ? find_tip(s, c, e) : fail_as_overtaken(key, e);
}

void claim_key(const struct tier_claim *c, const char *suffix, char out[BUCKET_KEY_MAX])
{
    snprintf(out, BUCKET_KEY_MAX, "%s/%016" PRIx64 "%s", c->prefix, c->owner, suffix);
}

bool claim_find_dispute(struct tier_service *s, const struct tier_claim *c, bool *found,
                        struct bucket_error *e)
{
    char key[BUCKET_KEY_MAX];
    claim_key(c, CLAIM_DISPUTED, key);
    return service_find(s, key, found, e);
}

bool claim_is_undisputed(struct tier_service *s, const struct tier_claim *c, struct bucket_error *e)
{
    bool found;
    return claim_find_dispute(s, c, &found, e) && (!found || bucket_fail(e, CLAIM_DISPUTE_TEXT));
}

/* A proof looks only at the number after its own, so the lower numbers must have no gap. */
bool claim_seize(struct tier_service *s, struct tier_claim *c, struct bucket_error *e)
{
    char key[BUCKET_KEY_MAX];
    for (uint32_t n = 1; n <= TIER_RECOVERIES_MAX; n++) {
        struct tier_object marker = {.version = n, .nonce = c->owner};
        bool has_successor = true;
        tier_owner_key(c->prefix, n, key);
        if (!create_or_read_marker(s, key, &marker, e))
            return false;
        tier_owner_key(c->prefix, n + 1, key);
        if (n > c->recoveries && marker.nonce == c->owner && !service_find(s, key, &has_successor, e))
            return false;
        if (!has_successor) {
            c->recoveries = n;
            return true;
        }
    }
    return bucket_fail(e, "the stream has been recovered too often");
}

bool claim_yield(struct tier_service *s, const struct tier_claim *c, struct bucket_error *e)
{
    char key[BUCKET_KEY_MAX];
    struct tier_object marker;
    tier_owner_key(c->prefix, c->recoveries, key);
    return read_marker(s, key, &marker, e) &&
           (marker.version == 0 || marker.nonce != c->owner || service_remove(s, key, e));
}

bool claim_remove(struct tier_service *s, const char *prefix, struct tier_object o, struct bucket_error *e)
{
    char key[BUCKET_KEY_MAX], link[BUCKET_KEY_MAX];
    tier_key(prefix, o, key);
    tier_marker_key(prefix, o, CLAIM_NEXT, link);
    return service_remove(s, key, e) && (!o.is_checkpoint || service_remove(s, link, e));
}
