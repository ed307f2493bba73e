#include "server/operator/deletions.h"

#include "identity/nkey_text.h"

/* Removes the text up to the separator, and the separator, from the front of *rest. */
static slice take_until(slice *rest, uint8_t separator)
{
    const uint8_t *end = rest->len == 0 ? NULL : memchr(rest->ptr, separator, rest->len);
    slice first = end == NULL ? *rest : slice_first(*rest, (size_t)(end - rest->ptr));
    *rest = end == NULL ? SLICE_EMPTY : slice_from(*rest, first.len + 1);
    return first;
}

int deletions_read(slice text, deletions_fn fn, void *ctx)
{
    int rc = 0;
    while (rc == 0 && text.len > 0) {
        slice line = take_until(&text, '\n');
        const slice request = take_until(&line, ' ');
        while (rc == 0 && line.len > 0) {
            slice record = take_until(&line, ' ');
            const slice account = take_until(&record, ':');
            take_until(&record, ':');
            if (record.len > 0 && nkey_is_id(account, CODEC_NKEY_ACCOUNT))
                rc = fn(ctx, account, request, record.ptr[record.len - 1] % 2 == 0);
        }
    }
    return rc;
}
