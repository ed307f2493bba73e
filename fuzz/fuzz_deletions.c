/* The file in which release 0.7.0 recorded deleted accounts. A resolver opens any such file, and converts it
 * once. */
#include "server/operator/resolver.h"
#include "store_fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char err[RESOLVER_ERROR_MAX];
    struct store_fuzz f;
    struct disk_stat st;
    const struct opt_operator options = {
        .resolver = {.kind = OPT_RESOLVER_FULL, .dir = SLICE_LIT(STORE_FUZZ_DIR "/msgs")}};
    struct trust *trust = trust_new(&(struct trust_config){}, err);
    store_fuzz_start(&f);
    store_fuzz_put(&f, "deletions", slice_make(data, size));
    struct resolver *r = resolver_open(&options, trust, f.host.disk, 0, err);
    fuzz_check(r != NULL && disk_stat(f.host.disk, STORE_FUZZ_DIR "/msgs/deletions", &st) < 0);
    resolver_close(r);
    trust_unref(trust);
    store_fuzz_stop(&f);
    return 0;
}
