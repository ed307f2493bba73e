#include "store/meta_file.h"

#include "base/array.h"
#include "store/path_lock.h"

#include <errno.h>

static const char *const update_set[] = {"meta.key", "meta.inf",
                                         "meta.sum"}; /* The Go server may leave a meta.key.new too. */
static const char *const convert_set[] = {"meta.inf", "meta.sum", "o.dat", "meta.key"};
#define UPDATE_SUFFIX  ".new"
#define CONVERT_SUFFIX ".conv"

static enum store_rc read_named(struct disk *d, const char *dir, const char *name, struct byte_buf *out)
{
    char path[DISK_PATH_MAX];
    return files_path(path, dir, name) ? files_read(d, path, META_FILE_MAX, out) : STORE_INVALID;
}

static enum meta_fault check_sum_file(struct disk *d, const char *dir, const struct hash_key *key, bool check,
                                      slice inf, struct meta_file *m)
{
    SCOPED_BUF sum = {0};
    enum meta_fault fault = META_GOOD;
    enum store_rc rc = read_named(d, dir, "meta.sum", &sum);
    if (rc != STORE_OK) {
        m->fault_rc = rc;
        fault = rc == STORE_NOT_FOUND ? META_SUM_MISSING : META_SUM_UNREADABLE;
    } else {
        hash_hex(key, inf, m->real_sum);
        size_t n = sum.len < sizeof m->file_sum - 1 ? sum.len : sizeof m->file_sum - 1;
        if (n > 0)
            memcpy(m->file_sum, sum.ptr, n);
        m->file_sum[n] = 0;
        if (check && (sum.len != 16 || memcmp(sum.ptr, m->real_sum, 16) != 0))
            fault = META_SUM_DIFFERS;
    }
    return fault;
}

/* Returns STORE_OK if meta.sum is the file's checksum, STORE_NOT_FOUND if it is not, or a read error. */
static enum store_rc check_file_against_meta_sum(struct disk *d, const char *dir, const struct hash_key *key,
                                                 const char *name)
{
    SCOPED_BUF inf = {0};
    struct meta_file m = {.fault_rc = STORE_NOT_FOUND};
    enum store_rc rc = read_named(d, dir, name, &inf);
    if (rc == STORE_OK && check_sum_file(d, dir, key, true, buf_view(&inf), &m) != META_GOOD)
        rc = m.fault_rc;
    return rc;
}

/* Completes a configuration update that the Go server was making when it crashed. The Go server writes
 * meta.inf.new and perhaps meta.key.new, commits them by writing meta.sum, and then renames them. */
static enum store_rc finish_interrupted_go_meta_update(struct disk *d, const char *dir,
                                                       const struct hash_key *key)
{
    enum store_rc rc = check_file_against_meta_sum(d, dir, key, "meta.inf" UPDATE_SUFFIX);
    if (rc != STORE_OK)
        return rc == STORE_NOT_FOUND ? STORE_OK : rc;
    rc = check_file_against_meta_sum(
        d, dir, key, "meta.inf"); /* If meta.inf matches too, keep it: meta.inf.new may not be durable. */
    return rc == STORE_NOT_FOUND ? files_finish_set(d, dir, UPDATE_SUFFIX, update_set, 2) : rc;
}

/* With a meta.key: its key into m->key. */
static enum meta_fault open_key(struct disk *d, const char *dir, const struct store_keys *keys, slice context,
                                struct meta_file *m)
{
    SCOPED_BUF file = {0};
    enum meta_fault fault = META_GOOD;
    enum store_rc rc = read_named(d, dir, "meta.key", &file);
    if (rc == STORE_OK) {
        m->encrypted = true;
        m->key_len = file.len;
        rc = file.len < CRYPT_KEY_FILE_MIN
                 ? STORE_INVALID
                 : keyring_open(keys, context, buf_view(&file), &m->key, &m->foreign);
        fault = rc == STORE_OK          ? META_GOOD
                : rc == STORE_INVALID   ? META_KEY_LENGTH
                : rc == STORE_NO_KEY    ? META_NO_KEY
                : rc == STORE_NO_MEMORY ? META_UNREADABLE
                                        : META_WRONG_KEY;
    } else if (rc != STORE_NOT_FOUND) {
        fault = META_UNREADABLE;
    }
    m->fault_rc = rc;
    return fault;
}

static enum meta_fault decrypt(struct meta_file *m, struct byte_buf *inf)
{
    if (!m->encrypted) {
        m->json = *inf;
        *inf = (struct byte_buf){0};
        return META_GOOD;
    }
    if (crypt_open(&m->key, buf_view(inf), &m->json))
        return META_GOOD;
    if (!m->json.failed)
        return META_UNDECRYPTABLE;
    m->fault_rc = STORE_NO_MEMORY;
    return META_UNREADABLE;
}

enum meta_fault meta_read(struct disk *d, const char *dir, const struct hash_key *sum_key, bool check_sum,
                          const struct store_keys *keys, slice context, struct meta_file *m)
{
    *m = (struct meta_file){0};
    SCOPED_BUF inf = {0};
    enum meta_fault fault = META_GOOD;
    struct path_lock lock;
    path_lock(&lock, dir);
    m->fault_rc = files_finish_set(d, dir, CONVERT_SUFFIX, convert_set, 4);
    if (m->fault_rc == STORE_OK)
        m->fault_rc = finish_interrupted_go_meta_update(d, dir, sum_key);
    if (m->fault_rc == STORE_OK)
        m->fault_rc = files_finish_set(d, dir, UPDATE_SUFFIX, update_set, 3);
    if (m->fault_rc == STORE_OK)
        m->fault_rc = read_named(d, dir, "meta.inf", &inf);
    if (m->fault_rc != STORE_OK)
        fault = m->fault_rc == STORE_NOT_FOUND ? META_MISSING : META_UNREADABLE;
    if (fault == META_GOOD)
        fault = check_sum_file(d, dir, sum_key, check_sum, buf_view(&inf), m);
    if (fault == META_GOOD)
        fault = open_key(d, dir, keys, context, m);
    path_unlock(&lock);
    if (fault == META_GOOD)
        fault = decrypt(m, &inf);
    return fault;
}

bool meta_lacks_only_document(enum meta_fault fault, struct meta_file *m)
{
    if (fault != META_UNDECRYPTABLE)
        return false;
    buf_free(&m->json);
    return true;
}

void meta_free(struct meta_file *m)
{
    buf_free(&m->json);
    crypt_forget(&m->key);
    *m = (struct meta_file){0};
}

/* The bytes of meta.inf for a document. */
static bool inner_form(const struct crypt_key *key, random_fn random, void *random_ctx, slice json,
                       struct byte_buf *out)
{
    uint8_t nonce[CRYPT_NONCE_MAX];
    if (key == NULL) {
        buf_slice(out, json);
        return !out->failed;
    }
    random(random_ctx, nonce, crypt_nonce_size(key->cipher));
    return crypt_seal(key, nonce, json, out);
}

/* No document is there, nor one on its way: nothing has to be replaced as one. */
static bool is_new(struct disk *d, const char *dir)
{
    static const char *const names[] = {"meta.inf", "meta.sum", "meta.sum" UPDATE_SUFFIX,
                                        "meta.key" CONVERT_SUFFIX};
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    for (size_t i = 0; i < countof(names); i++) {
        if (!files_path(path, dir, names[i]) || disk_stat(d, path, &st) != -ENOENT)
            return false;
    }
    return true;
}

enum store_rc meta_write(struct disk *d, const char *dir, const struct hash_key *sum_key,
                         const struct crypt_key *key, random_fn random, void *random_ctx, slice json)
{
    SCOPED_BUF inf = {0};
    char sum[16];
    enum store_rc rc = STORE_NO_MEMORY;
    if (inner_form(key, random, random_ctx, json, &inf)) {
        hash_hex(sum_key, buf_view(&inf), sum);
        struct files_entry set[] = {{"meta.inf", buf_view(&inf)}, {"meta.sum", slice_make(sum, sizeof sum)}};
        struct files_entry first[] = {set[1], set[0]};
        struct path_lock lock;
        path_lock(&lock, dir);
        rc = is_new(d, dir) ? files_create_set(d, dir, first, 2)
                            : files_replace_set(d, dir, UPDATE_SUFFIX, set, 2);
        path_unlock(&lock);
    }
    return rc;
}

void meta_add_edits(struct storage_edits *edits, const char *dir, const struct hash_key *sum_key,
                    const struct crypt_key *key, random_fn random, void *random_ctx, slice json)
{
    SCOPED_BUF inf = {0};
    char sum[16];
    if (inner_form(key, random, random_ctx, json, &inf)) {
        hash_hex(sum_key, buf_view(&inf), sum);
        storage_edits_add(edits, JOURNAL_PUT, dir, "meta.sum", 0, slice_make(sum, sizeof sum));
        storage_edits_add(edits, JOURNAL_PUT, dir, "meta.inf", 0, buf_view(&inf));
    } else {
        edits->error = -ENOMEM;
    }
}

enum store_rc meta_write_keyed(struct disk *d, const char *dir, const struct hash_key *sum_key,
                               const struct store_keys *keys, slice context, random_fn random,
                               void *random_ctx, slice json, const slice *state, struct crypt_key *key)
{
    SCOPED_BUF inf = {0}, dat = {0};
    char sum[16];
    uint8_t file[CRYPT_KEY_FILE_MAX];
    enum store_rc rc = STORE_NO_MEMORY;
    if (keyring_make(keys, context, random, random_ctx, key, file) &&
        inner_form(key, random, random_ctx, json, &inf) &&
        (state == NULL || inner_form(key, random, random_ctx, *state, &dat))) {
        hash_hex(sum_key, buf_view(&inf), sum);
        struct files_entry set[4] = {{"meta.inf", buf_view(&inf)}, {"meta.sum", slice_make(sum, sizeof sum)}};
        size_t n = 2;
        if (state != NULL)
            set[n++] = (struct files_entry){"o.dat", buf_view(&dat)};
        set[n++] = (struct files_entry){"meta.key", slice_make(file, crypt_key_file_size(key->cipher))};
        struct path_lock lock;
        path_lock(&lock, dir);
        rc = files_replace_set(d, dir, CONVERT_SUFFIX, set, n);
        path_unlock(&lock);
    }
    return rc;
}

enum store_rc meta_remove(struct disk *d, const char *dir)
{
    /* The marks of replacements first: they are what would bring it back. */
    static const char *const names[] = {"meta.sum" UPDATE_SUFFIX, "meta.key" CONVERT_SUFFIX, "meta.inf"};
    char path[DISK_PATH_MAX];
    for (size_t i = 0; i < countof(names); i++) {
        if (!files_path(path, dir, names[i]))
            return STORE_INVALID;
        int rc = disk_unlink(d, path);
        if (rc < 0 && rc != -ENOENT)
            return files_rc(rc);
        if (i > 0 && (rc = disk_sync_dir(d, dir)) < 0 && rc != -ENOENT)
            return files_rc(rc);
    }
    return STORE_OK;
}
