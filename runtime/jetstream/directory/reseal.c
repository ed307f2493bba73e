#include "jetstream/directory/reseal.h"

#include "base/sync_exemption.h"
#include "store/notes_reseal.h"

#include <stdio.h>

struct resealing {
    const struct store_root *root;
    slice from, to; /* The accounts for which the keys were sealed, and are to be sealed. */
};

/* Re-encrypts a key file, because the key that encrypts it depends on the account's name. The nonce stays,
 * because a block's cipher uses it. If the old account's key does not open the file, an earlier attempt has
 * re-encrypted it or it is damaged. */
static enum store_rc reencrypt_key_file(const struct resealing *p, const char *dir, const char *file,
                                        const char *context)
{
    const struct store_root *r = p->root;
    char path[DISK_PATH_MAX];
    uint8_t kek[32], sealed[CRYPT_KEY_FILE_MAX];
    struct store_keys keys = r->keys;
    SCOPED_BUF bytes = {0};
    struct crypt_key key;
    bool foreign;
    keys.info = p->from;
    enum store_rc rc =
        files_path(path, dir, file) ? files_read(r->disk, path, CRYPT_KEY_FILE_MAX, &bytes) : STORE_INVALID;
    if (rc == STORE_OK)
        rc = keyring_open(&keys, slice_str(context), buf_view(&bytes), &key, &foreign);
    if (rc == STORE_OK) {
        bool is_current = !foreign && slice_eq(p->from, p->to);
        crypt_kek(keys.key, p->to, slice_str(context), kek);
        if (!is_current)
            rc = crypt_key_seal(&key, kek, sealed)
                     ? files_write(r->disk, path, slice_make(sealed, crypt_key_file_size(key.cipher)), dir)
                     : STORE_NO_MEMORY;
        crypt_forget(&key);
        explicit_bzero(kek, sizeof kek);
    }
    return files_trouble(rc) ? rc : STORE_OK;
}

/* Seals the keys of the blocks in `dir`/msgs, or of the consumers in `dir`/obs. */
static enum store_rc reseal_below(const struct resealing *p, const char *dir, const char *child, slice stream)
{
    char parent[DISK_PATH_MAX], path[DISK_PATH_MAX], context[2 * JS_NAME_MAX + 2];
    SCOPED_FILES list = {0};
    enum store_rc rc =
        files_path(parent, dir, child) ? files_list_dir(p->root->disk, parent, &list) : STORE_INVALID;
    for (size_t i = 0; rc == STORE_OK && i < list.count; i++) {
        const char *name = list.names[i];
        char *end;
        unsigned long block = strtoul(name, &end, 10);
        if (list.is_dir[i] && files_path(path, parent, name)) {
            snprintf(context, sizeof context, "%.*s.%s", ROOT_TEXT(stream), name);
            rc = reencrypt_key_file(p, path, "meta.key", context);
        } else if (strncmp(end, ".key", 4) == 0) {
            snprintf(context, sizeof context, "%.*s:%lu", ROOT_TEXT(stream), block);
            rc = reencrypt_key_file(p, parent, name, context);
        }
    }
    return rc == STORE_NOT_FOUND ? STORE_OK : rc;
}

/* The stream's own key goes first, so that no server opens a stream that is half moved to another account. */
enum store_rc reseal_stream(const struct store_root *r, const struct asset_name *name, slice account)
{
    const struct resealing *p = &(struct resealing){r, name->account, account};
    slice stream = name->stream;
    char context[JS_NAME_MAX + 1], dir[DISK_PATH_MAX];
    if (r->keys.key.len == 0)
        return STORE_OK;
    if (!root_asset_path(r, name, dir))
        return STORE_INVALID;
    snprintf(context, sizeof context, "%.*s", ROOT_TEXT(stream));
    enum store_rc rc = reencrypt_key_file(p, dir, "meta.key", context);
    if (rc == STORE_OK)
        rc = reseal_below(p, dir, "msgs", stream);
    struct store_keys keys = p->root->keys;
    keys.info = p->from;
    if (rc == STORE_OK)
        rc = store_notes_reseal(p->root->disk, dir, &keys, p->to);
    return rc == STORE_OK ? reseal_below(p, dir, "obs", stream) : rc;
}

enum store_rc reseal_item(const struct store_root *r, const struct set_aside_item *item)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    char dir[DISK_PATH_MAX];
    struct store_root inner;
    if (r->keys.prev_key.len == 0 || item->stream.len == 0)
        return STORE_OK;
    enum store_rc rc =
        set_aside_root(r, item, dir, &inner)
            ? reseal_stream(&inner, &(struct asset_name){.account = item->account, .stream = item->stream},
                            item->account)
            : STORE_INVALID;
    /* NOT_FOUND means that the item's content was discarded or restored. */
    return rc == STORE_NOT_FOUND ? STORE_OK : rc;
}

void reseal_item_or_log(const struct store_root *r, const struct set_aside_item *item, struct log *log)
{
    enum store_rc rc = reseal_item(r, item);
    if (rc != STORE_OK)
        log_err(
            log,
            "JetStream could not change the key of the set-aside item %.*s, which still needs prev_key: %s",
            ROOT_TEXT(item->id), store_rc_text(rc));
}
