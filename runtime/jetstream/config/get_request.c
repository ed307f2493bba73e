#include "jetstream/config/get_request.h"

static const struct codec_json_field rows[] = {
    FIELD(struct get_request, seq, CODEC_JSON_T_UINT, OMIT),
    FIELD(struct get_request, last_by_subj, CODEC_JSON_T_STRING, OMIT),
    FIELD(struct get_request, next_by_subj, CODEC_JSON_T_STRING, OMIT),
    FIELD(struct get_request, batch, CODEC_JSON_T_INT, OMIT),
    FIELD(struct get_request, max_bytes, CODEC_JSON_T_INT, OMIT),
    FIELD_TIME(struct get_request, start_time),
    FIELD(struct get_request, multi_last, CODEC_JSON_T_STRINGS, OMIT),
    FIELD(struct get_request, up_to_seq, CODEC_JSON_T_UINT, OMIT),
    FIELD_TIME(struct get_request, up_to_time),
    FIELD(struct get_request, no_hdr, CODEC_JSON_T_BOOL, OMIT),
};
const struct codec_json_table get_request_table =
    CODEC_JSON_TABLE("server.JSApiMsgGetRequest", struct get_request, rows);
