/* get_request.h: the body of a direct get or STREAM.MSG.GET. Each handler checks which fields it allows. */
#ifndef JETSTREAM_CONFIG_GET_REQUEST_H
#define JETSTREAM_CONFIG_GET_REQUEST_H

#include "jetstream/config/fields.h"

struct get_request {
    void *memory;
    uint64_t seq;
    slice last_by_subj;
    slice next_by_subj;
    int64_t batch;
    int64_t max_bytes;
    struct js_time start_time;
    struct codec_json_strings multi_last;
    uint64_t up_to_seq;
    struct js_time up_to_time;
    bool no_hdr;
    bool has_start_time;
    bool has_up_to_time;
};

extern const struct codec_json_table get_request_table;

#endif
