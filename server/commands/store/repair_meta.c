#include "server/commands/store/repair_meta.h"

#include <midge/json.h>

enum { META_MAX = 64 << 20 };

bool repair_encrypted_sum(struct tree *t, const struct tree_stream *s)
{
    char path[DISK_PATH_MAX], sum[16];
    struct disk_stat st;
    SCOPED_BUF inf = {0};
    const struct hash_key key = hash_key_of(slice_str(s->name));
    bool ok = files_path(path, s->dir, "meta.key") && disk_stat(t->disk, path, &st) == 0 &&
              files_path(path, s->dir, "meta.inf") && files_read(t->disk, path, META_MAX, &inf) == STORE_OK &&
              files_path(path, s->dir, "meta.sum");
    if (ok) {
        hash_hex(&key, buf_view(&inf), sum);
        ok = files_write(t->disk, path, slice_make(sum, sizeof sum), s->dir) == STORE_OK;
    }
    return ok;
}

/* Returns the value that lifts the limit with this quoted key, or NULL for any other key. */
static const char *no_limit(slice key)
{
    if (slice_eq_str(key, "\"max_age\""))
        return "0";
    return slice_eq_str(key, "\"max_msgs\"") || slice_eq_str(key, "\"max_bytes\"") ||
                   slice_eq_str(key, "\"max_msgs_per_subject\"")
               ? "-1"
               : NULL;
}

bool repair_lift_limits(struct byte_buf *json, struct byte_buf *lifted)
{
    struct byte_buf out = {0};
    struct codec_json parser;
    struct codec_json_token key, token;
    slice rest = buf_view(json), value;
    codec_json_init(&parser, rest);
    codec_json_next(&parser, &token);
    while (codec_json_next(&parser, &key) == CODEC_JSON_KEY &&
           codec_json_skip(&parser, codec_json_next(&parser, &token), &token, &value)) {
        const char *none = no_limit(key.text);
        if (none == NULL || slice_eq_str(value, "0") || slice_eq_str(value, "-1"))
            continue;
        size_t before = (size_t)(value.ptr - rest.ptr);
        buf_slice(&out, slice_first(rest, before));
        buf_slice(&out, slice_str(none));
        rest = slice_from(rest, before + value.len);
        buf_slice(lifted, slice_str(lifted->len > 0 ? ", " : ""));
        buf_slice(lifted, slice_make(key.text.ptr + 1, key.text.len - 2));
        buf_u8(lifted, ' ');
        buf_slice(lifted, value);
    }
    buf_slice(&out, rest);
    buf_free(json);
    *json = out;
    return !out.failed && !lifted->failed;
}
