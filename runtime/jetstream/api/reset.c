#include "jetstream/api/reset.h"
#include "jetstream/api/api_private.h"
#include "jetstream/config/fields.h"

struct reset_body {
    void *memory;
    uint64_t seq;
};

static const struct codec_json_field rows[] = {FIELD(struct reset_body, seq, CODEC_JSON_T_UINT, KEEP)};
static const struct codec_json_table table =
    CODEC_JSON_TABLE("server.JSApiConsumerResetRequest", struct reset_body, rows);

bool js_reset_read(slice body, uint64_t *seq, struct js_failure *f)
{
    struct reset_body b = {.seq = 0};
    bool ok = body.len == 0 || js_document_read(&table, &b, body, false, f);
    *seq = b.seq;
    js_document_free(&table, &b);
    return ok;
}

void js_reset_write(struct codec_out *out, const struct js_failure *failure,
                    const struct consumer_config *config, slice version, slice info, uint64_t seq)
{
    struct codec_json_writer w = codec_json_writer_on(out);
    codec_json_object(&w);
    reply_type(&w, "consumer_reset_response");
    if (failure != NULL) {
        codec_json_key(&w, SLICE_LIT("error"));
        js_failure_write(&w, failure);
    } else {
        reply_consumer_info(&w, config, version, info);
    }
    codec_json_put_uint(&w, "reset_seq", failure != NULL ? 0 : seq);
    codec_json_object_end(&w);
}
