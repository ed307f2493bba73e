/* meta_file.h: the metadata of a stream or consumer: meta.inf (a JSON document), meta.sum, and meta.key.
 *
 * The document is opaque here. Encrypted when a meta.key stands beside it. An update replaces meta.inf and
 * meta.sum as one (files_replace_set), so that a crash between them loses nothing. All calls block, and any
 * thread may make them. The API loop reads the metadata of streams that a shard is opening, so reads and
 * writes of one directory exclude each other: a reader would take an unfinished replacement for the remains
 * of a crash, and remove it. */
#ifndef STORE_META_FILE_H
#define STORE_META_FILE_H

#include "store/format/hash.h"
#include "store/keyring.h"
#include "store/files.h"
#include "store/storage_edit.h"

/* The most that a request may make of a configuration's JSON. With the other members of the document and its
 * encryption, that is below the 16 MiB that every release reads. */
#define META_CONFIG_MAX ((16u << 20) - (64u << 10))
/* The most that is read. The Go server and midge up to 0.5.0 have written six times max_payload. */
#define META_FILE_MAX (1u << 30)

/* What can be wrong, in the order in which it is looked for. */
enum meta_fault {
    META_GOOD,
    META_MISSING,     /* no meta.inf */
    META_UNREADABLE,  /* meta.inf cannot be read: fault_rc says why */
    META_SUM_MISSING, /* no meta.sum */
    META_SUM_UNREADABLE,
    META_SUM_DIFFERS,   /* file_sum and real_sum say how */
    META_KEY_LENGTH,    /* meta.key is shorter than any key file: key_len */
    META_NO_KEY,        /* encrypted, and no key configured */
    META_WRONG_KEY,     /* no key opens meta.key */
    META_UNDECRYPTABLE, /* meta.key opens, but meta.inf does not */
};

struct meta_file {
    struct byte_buf json; /* the document: free with meta_free */
    bool encrypted;
    bool foreign;         /* opened by another than the current key and cipher: to be converted */
    struct crypt_key key; /* when encrypted */
    enum store_rc fault_rc;
    char file_sum[64];
    char real_sum[17];
    size_t key_len;
};

/* Reads meta.inf. `sum_key` is the key of the hash in meta.sum, which must exist but is verified only with
 * `check_sum`. `context` is the context for decrypting meta.key. First completes an update that a crash of
 * midge or the Go server has interrupted. */
enum meta_fault meta_read(struct disk *, const char *dir, const struct hash_key *sum_key, bool check_sum,
                          const struct store_keys *, slice context, struct meta_file *);
/* Returns true, and empties `json`, if the document is damaged but its key is right. A caller that knows the
 * document may then write it again. */
bool meta_lacks_only_document(enum meta_fault, struct meta_file *);
void meta_free(struct meta_file *);
/* Declares a struct meta_file variable that is freed at the end of its scope. */
#define SCOPED_META [[gnu::cleanup(meta_free)]] struct meta_file

/* Write the document, sealed under `key` when that is not NULL. */
enum store_rc meta_write(struct disk *, const char *dir, const struct hash_key *sum_key,
                         const struct crypt_key *key, random_fn, void *random_ctx, slice json);
/* Adds the edits that write the document through the journal. */
void meta_add_edits(struct storage_edits *, const char *dir, const struct hash_key *sum_key,
                    const struct crypt_key *key, random_fn, void *random_ctx, slice json);
/* A new key (returned in *key) and the document sealed under it: meta.inf, meta.sum and meta.key as one, and
 * with them the consumer's o.dat when `state` (its plain bytes) is given. */
enum store_rc meta_write_keyed(struct disk *, const char *dir, const struct hash_key *sum_key,
                               const struct store_keys *, slice context, random_fn, void *random_ctx,
                               slice json, const slice *state, struct crypt_key *key);

/* Removes the document for good, with its unfinished replacements: without it nothing else in the directory
 * counts. It may be absent. */
enum store_rc meta_remove(struct disk *, const char *dir);

#endif
