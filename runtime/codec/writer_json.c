/* writer_json.c: the writers that need JSON. A program that does not call them links no JSON code. */
#include "codec/utf8.h"
#include "codec/writer_private.h"
#include <midge/connect.h>

enum codec_refusal codec_write_connect(struct codec_out *out, const struct codec_login *login)
{
    static const struct codec_login anonymous = {.no_echo = false};
    if (login == NULL)
        login = &anonymous;
    /* JSON would carry replacement characters instead of the invalid bytes. */
    if (!utf8_valid(login->name) || !utf8_valid(login->user) || !utf8_valid(login->password) ||
        !utf8_valid(login->token))
        return CODEC_REFUSED_STRING;
    const struct codec_connect options = {.echo = !login->no_echo,
                                          .name = login->name,
                                          .user = login->user,
                                          .pass = login->password,
                                          .auth_token = login->token,
                                          .lang = SLICE_LIT("C"),
                                          .version = SLICE_LIT(CODEC_VERSION),
                                          .protocol = 1,
                                          .headers = true,
                                          .no_responders = true};
    size_t start = out->len;
    codec_connect_write(out, &options);
    return writer_finish(out, start, CODEC_ACCEPTED);
}

static bool is_one_value(struct codec_json *parser, slice text)
{
    struct codec_json_token token;
    codec_json_init(parser, text);
    enum codec_json_event first = codec_json_next(parser, &token);
    return first != CODEC_JSON_BAD && codec_json_skip(parser, first, &token, NULL) &&
           codec_json_next(parser, &token) == CODEC_JSON_END;
}

enum codec_refusal codec_write_json_member(struct codec_out *out, slice object, slice key, slice value)
{
    struct codec_json parser;
    struct codec_json_token name, token;
    if (!utf8_valid(key))
        return CODEC_REFUSED_STRING;
    if (!is_one_value(&parser, object) || (value.len > 0 && !is_one_value(&parser, value)))
        return CODEC_REFUSED_JSON;
    codec_json_init(&parser, object);
    if (codec_json_next(&parser, &token) != CODEC_JSON_OBJECT)
        return CODEC_REFUSED_JSON;
    size_t start = out->len;
    slice separator = SLICE_EMPTY, text;
    codec_out_byte(out, '{');
    while (codec_json_next(&parser, &name) == CODEC_JSON_KEY) {
        enum codec_json_event first = codec_json_next(&parser, &token);
        if (!codec_json_skip(&parser, first, &token, &text) || codec_json_key_is(&name, key))
            continue;
        codec_out_put(out, separator);
        codec_out_put(out, name.text);
        codec_out_byte(out, ':');
        codec_out_put(out, text);
        separator = SLICE_LIT(",");
    }
    if (value.len > 0) {
        struct codec_json_writer writer = codec_json_writer_on(out);
        codec_out_put(out, separator);
        codec_json_key(&writer, key);
        codec_out_put(out, value);
    }
    codec_out_byte(out, '}');
    return writer_finish(out, start, CODEC_ACCEPTED);
}
