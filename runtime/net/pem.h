/* pem.h: PEM text as Go reads it. OpenSSL takes an empty line in a block for the end of its headers, and Go
 * skips it, so these functions leave empty lines out.
 *
 * Both return a memory BIO that the caller frees, or NULL with the reason in OpenSSL's error queue. Any
 * thread may call them. */
#ifndef NET_PEM_H
#define NET_PEM_H

#include <midge/slice.h>
#include <openssl/bio.h>

enum { PEM_FILE_MAX = 16 << 20 };

BIO *pem_of_text(slice text);
/* Blocks on the disk. A file of more than PEM_FILE_MAX bytes is an error. */
BIO *pem_of_file(const char *path);

#endif
