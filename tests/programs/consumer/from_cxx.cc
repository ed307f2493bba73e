// Uses the codec library's functions and macros from pedantic C++17. Prints "PUB a r 2 | 7 | S 12".
#include <cstdio>
#include <valarray>
using namespace std; // it has a `slice`, too

#ifdef SINGLE_FILE
#include "midge-codec.h"
#else
#include <midge/client.h>
#include <midge/jetstream.h>
#endif

struct point {
    int32_t x;
    codec_slice label;
    bool has_label;
};

static const codec_json_field point_fields[] = {
    CODEC_JSON_FIELD(point, x, "x", CODEC_JSON_T_INT, 0),
    CODEC_JSON_FIELD_HAS(point, label, has_label, "label", CODEC_JSON_T_STRING, CODEC_JSON_OMIT_EMPTY),
};
static const codec_json_table point_table = CODEC_JSON_TABLE("point", point, point_fields);

int main()
{
    codec_client parser;
    codec_client_event event;
    codec_slice in = SLICE_LIT("PUB a r 2\r\nhi\r\n");
    codec_client_init(&parser);
    if (codec_client_next(&parser, &in, &event) != CODEC_EVENT || !slice_eq(in, SLICE_EMPTY))
        return 1;

    point p{};
    codec_json_options options{};
    codec_json_error error;
    codec_js_pub_ack ack;
    if (!codec_json_read(&point_table, &p, SLICE_LIT("{\"x\":7}"), &options, &error) ||
        codec_js_pub_ack_read(SLICE_LIT("{\"stream\":\"S\",\"seq\":12}"), &ack, nullptr, nullptr) !=
            CODEC_JS_OK)
        return 1;
    printf("PUB %.*s | %d | %.*s %d\n", int(event.pub.line.len), event.pub.line.ptr, int(p.x),
           int(ack.stream.len), ack.stream.ptr, int(ack.seq));
}
