#include "net/pem.h"

#include <limits.h>

/* The BIO erases its memory when it is freed, because the text may be a private key. */
BIO *pem_of_text(slice text)
{
    BIO *out = text.len < INT_MAX ? BIO_new(BIO_s_secmem()) : NULL;
    while (out != NULL && text.len > 0) {
        const uint8_t *end = memchr(text.ptr, '\n', text.len);
        slice line = slice_first(text, end == NULL ? text.len : (size_t)(end - text.ptr) + 1);
        size_t blanks = 0;
        while (blanks < line.len && line.ptr[blanks] <= ' ')
            blanks++;
        if (blanks < line.len && BIO_write(out, line.ptr, (int)line.len) != (int)line.len) {
            BIO_free(out);
            return NULL;
        }
        text = slice_from(text, line.len);
    }
    if (out != NULL)
        BIO_set_mem_eof_return(out, 0);
    return out;
}

BIO *pem_of_file(const char *path)
{
    BIO *in = BIO_new_file(path, "rb"), *all = in == NULL ? NULL : BIO_new(BIO_s_secmem()), *out = NULL;
    char block[4096], *bytes;
    bool ok = all != NULL;
    for (int n, total = 0; ok && (n = BIO_read(in, block, sizeof block)) > 0; total += n)
        ok = total <= PEM_FILE_MAX - n && BIO_write(all, block, n) == n;
    if (ok) {
        long len = BIO_get_mem_data(all, &bytes);
        out = pem_of_text(slice_make(bytes, (size_t)len));
    }
    BIO_free(all);
    BIO_free(in);
    return out;
}
