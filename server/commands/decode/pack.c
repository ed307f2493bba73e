#include "server/commands/decode/pack.h"

#include "codec/utf8.h"

#include <msgpack.h>

/* The write callback of the packer. It never fails, because the codec_out itself records an overflow. */
static int append(void *out, const char *bytes, size_t len)
{
    codec_out_put(out, slice_make(bytes, len));
    return 0;
}

static msgpack_packer packer_on(struct codec_out *out)
{
    msgpack_packer packer;
    msgpack_packer_init(&packer, out, append);
    return packer;
}

/* msgpack-c would silently cut a longer length to 32 bits. */
static bool fits(uint64_t length)
{
    return length <= UINT32_MAX;
}

static bool pack_bytes(msgpack_packer *p, slice bytes)
{
    return fits(bytes.len) && msgpack_pack_bin_with_body(p, bytes.ptr, bytes.len) == 0;
}

static bool pack_text(msgpack_packer *p, slice text)
{
    if (!fits(text.len) || !utf8_valid(text))
        return pack_bytes(p, text);
    return msgpack_pack_str_with_body(p, text.ptr, text.len) == 0;
}

/* `levels` is the number of containers that may still be opened, and bounds the recursion. */
static bool pack_tree(msgpack_packer *p, const struct codec_value *v, unsigned levels)
{
    bool ok;
    switch (v->type) {
    case CODEC_VALUE_NULL:
        return msgpack_pack_nil(p) == 0;
    case CODEC_VALUE_BOOL:
        return (v->boolean ? msgpack_pack_true(p) : msgpack_pack_false(p)) == 0;
    case CODEC_VALUE_INT:
        return msgpack_pack_int64(p, v->integer) == 0;
    case CODEC_VALUE_UINT:
        return msgpack_pack_uint64(p, v->number) == 0;
    case CODEC_VALUE_TEXT:
    case CODEC_VALUE_JSON:
        return pack_text(p, v->text);
    case CODEC_VALUE_BYTES:
        return pack_bytes(p, v->text);
    case CODEC_VALUE_ARRAY:
        ok = levels > 0 && fits(v->array.count) && msgpack_pack_array(p, v->array.count) == 0;
        for (size_t i = 0; ok && i < v->array.count; i++)
            ok = pack_tree(p, &v->array.items[i], levels - 1);
        return ok;
    case CODEC_VALUE_OBJECT:
        ok = levels > 0 && fits(v->object.count) && msgpack_pack_map(p, v->object.count) == 0;
        for (size_t i = 0; ok && i < v->object.count; i++)
            ok = pack_text(p, v->object.items[i].key) && pack_tree(p, &v->object.items[i].value, levels - 1);
        return ok;
    }
    return false;
}

bool pack_value(struct codec_out *out, const struct codec_value *value)
{
    msgpack_packer p = packer_on(out);
    return pack_tree(&p, value, CODEC_VALUE_DEPTH);
}

void pack_capture_header(struct codec_out *out, const struct codec_capture_header *header)
{
    msgpack_packer p = packer_on(out);
    msgpack_pack_map(&p, 4);
    pack_text(&p, SLICE_LIT("capture"));
    pack_text(&p, SLICE_LIT("midge"));
    pack_text(&p, SLICE_LIT("version"));
    msgpack_pack_uint64(&p, 1);
    pack_text(&p, SLICE_LIT("protocol"));
    pack_text(&p, slice_str(codec_protocol_name(header->protocol)));
    pack_text(&p, SLICE_LIT("started"));
    msgpack_pack_uint64(&p, header->started);
}

void pack_capture_record(struct codec_out *out, const struct codec_capture_record *record)
{
    msgpack_packer p = packer_on(out);
    slice left = record->bytes;
    do {
        slice bytes = slice_first(left, CODEC_CAPTURE_BYTES_MAX);
        msgpack_pack_array(&p, 4);
        msgpack_pack_uint64(&p, record->time);
        msgpack_pack_uint64(&p, record->connection);
        msgpack_pack_uint64(&p, record->direction == CODEC_FROM_DIALER ? 0 : 1);
        pack_bytes(&p, bytes);
        left = slice_from(left, bytes.len);
    } while (left.len > 0);
}
