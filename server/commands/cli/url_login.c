#include "server/commands/cli/url_login.h"

#include "base/url.h"

static slice decoded(slice text)
{
    uint8_t *out = cli_alloc(text.len);
    size_t len;
    return url_unescape(text, false, out, &len) ? slice_make(out, len) : text;
}

struct url_login url_login_first(slice urls)
{
    while (urls.len > 0) {
        const struct url url = url_read(cli_split(&urls, ','), URL_SERVER);
        if (url.user.len > 0)
            return (struct url_login){decoded(url.user), decoded(url.password)};
    }
    return (struct url_login){SLICE_EMPTY, SLICE_EMPTY};
}

slice url_login_remove(slice urls, bool keeps_users)
{
    struct codec_out out = cli_buffer();
    while (urls.len > 0) {
        slice text = cli_split(&urls, ',');
        const struct url url = url_read(text, URL_SERVER);
        if (url.user.len > 0) {
            size_t start = (size_t)(url.login.ptr - text.ptr);
            codec_out_put(&out, slice_first(text, start + (keeps_users ? url.user.len : 0)));
            text = slice_from(text, start + url.login.len + (keeps_users ? 0 : strlen("@")));
        }
        codec_out_put(&out, text);
        if (urls.len > 0)
            codec_out_byte(&out, ',');
    }
    return codec_out_slice(&out);
}
