#include "base/text_file.h"

#include "base/arena.h"
#include <errno.h>
#include <limits.h>
#include <openssl/pkcs12.h>
#include <unistd.h>

enum order { BIG, LITTLE };

/* Uses OpenSSL's UTF-16 converter for PKCS #12, because iconv loads modules, which a static program cannot
 * do. That converter needs big-endian input with a final NUL. It guesses on invalid input instead of failing,
 * so the result is accepted only if it converts back to the input. */
static int decode_utf16(slice in, enum order order, struct arena *arena, slice *out)
{
    if (in.len % 2 != 0)
        return -EILSEQ;
    uint8_t *units = in.len < INT_MAX / 2 ? OPENSSL_zalloc(in.len + 2) : NULL;
    if (units == NULL)
        return -ENOMEM;
    if (order == LITTLE)
        swab(in.ptr, units, (ssize_t)in.len);
    else
        memcpy(units, in.ptr, in.len);
    int size = (int)in.len + 2, back_size = 0;
    char *text = OPENSSL_uni2utf8(units, size);
    uint8_t *back = text == NULL ? NULL : OPENSSL_utf82uni(text, -1, NULL, &back_size);
    int rc = back == NULL ? -ENOMEM : back_size == size && memcmp(back, units, in.len) == 0 ? 0 : -EILSEQ;
    if (rc == 0) {
        *out = arena_copy(arena, slice_str(text));
        rc = out->ptr != NULL ? 0 : -ENOMEM;
    }
    OPENSSL_free(back);
    OPENSSL_free(text);
    OPENSSL_free(units);
    return rc;
}

int text_file_decode(slice raw, struct arena *arena, slice *out)
{
    *out = raw;
    if (slice_starts(raw, SLICE_LIT("\xef\xbb\xbf")))
        *out = slice_from(raw, 3);
    else if (slice_starts(raw, SLICE_LIT("\xff\xfe")))
        return decode_utf16(slice_from(raw, 2), LITTLE, arena, out);
    else if (slice_starts(raw, SLICE_LIT("\xfe\xff")))
        return decode_utf16(slice_from(raw, 2), BIG, arena, out);
    return 0;
}
