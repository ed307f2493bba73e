/* The file in which a resolver records its deleted accounts. Servers exchange the same lines. A resolver
 * opens any such file, and has the same records after it has written and read them again. */
#include "delivery/delivery.h"
#include "server/operator/resolver.h"
#include "store_fuzz.h"

static struct resolver *open_with(struct store_fuzz *f, slice text)
{
    char err[RESOLVER_ERROR_MAX];
    const struct opt_operator options = {
        .resolver = {.kind = OPT_RESOLVER_FULL, .dir = SLICE_LIT(STORE_FUZZ_DIR "/msgs")}};
    store_fuzz_put(f, "deletions", text);
    struct resolver *r = resolver_open(&options, f->host.disk, 0, err);
    fuzz_check(r != NULL);
    return r;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct store_fuzz f;
    struct codec_out text = {.grow = delivery_text_grow};
    store_fuzz_start(&f);
    struct resolver *first = open_with(&f, slice_make(data, size));
    struct deletions *d = resolver_deletions(first);
    for (size_t i = 0; i < d->count; i += 2) {
        slice account = slice_make(d->list[i].account, CODEC_NKEY_PUBLIC);
        deletions_restore(d, account);
        fuzz_check(!deletions_cover(d, account, 0));
    }
    for (size_t at = 0; at < d->count; codec_out_byte(&text, '\n'))
        deletions_write_line(d, &at, &text);
    struct resolver *second = open_with(&f, codec_out_slice(&text));
    fuzz_check(deletions_hash(resolver_deletions(second)) == deletions_hash(d));
    resolver_close(first);
    resolver_close(second);
    free(text.ptr);
    store_fuzz_stop(&f);
    return 0;
}
