/* index_seal.h: encrypts the index files of an encrypted stream: thw.db, sched.db, sources.db and ids.db.
 *
 * Such a file is INDEX_SEAL_MAGIC, a nonce, and the content encrypted with XChaCha20-Poly1305. Its key
 * derives only from the server's key, so the stream can change accounts. A reader that does not know the
 * format finds an unknown version, and rebuilds the index from the messages.
 *
 * The functions keep no state, and may run on any thread. They work in place. An allocation failure sets
 * `failed` in the buffer. */
#ifndef STORE_INDEX_SEAL_H
#define STORE_INDEX_SEAL_H

#include "store/file_store.h"
#include "store/format/bytes.h"

#define INDEX_SEAL_MAGIC "\xffMIDGE-SEALED-1"

/* Encrypts the bytes in place, unless there is no key or they are empty. */
void index_file_encrypt(const struct store_keys *, const struct store_host *, struct byte_buf *bytes);
/* Decrypts the bytes with the current or the previous key. Unencrypted bytes stay unchanged. Returns false,
 * and empties the buffer, if the bytes are damaged or neither key fits. */
bool index_file_decrypt(const struct store_keys *, struct byte_buf *bytes);

#endif
