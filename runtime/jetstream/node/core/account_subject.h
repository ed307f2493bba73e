/* account_subject.h: writes the subjects between JetStream servers that name an account. Any thread may use
 * it. accounts_name_in_subject reads the name back. */
#ifndef JETSTREAM_NODE_CORE_ACCOUNT_SUBJECT_H
#define JETSTREAM_NODE_CORE_ACCOUNT_SUBJECT_H

#include "base/name_escape.h"
#include "jetstream/config/document.h"

/* Returns the subject `prefix` + `account` + "." + `token`. The caller frees `ptr`. */
static inline struct codec_out js_account_subject(const char *prefix, slice account, slice token)
{
    struct codec_out out = MUST_OUT;
    codec_out_put(&out, slice_str(prefix));
    /* The name PING is not escaped: it has no special meaning in these subjects, and the Go server expects it
     * as it is. */
    if (slice_eq_str(account, "PING"))
        codec_out_put(&out, account);
    else
        name_put(&out, account, NAME_IN_SUBJECT);
    codec_out_put(&out, SLICE_LIT("."));
    codec_out_put(&out, token);
    return out;
}

#endif
