/* Compressed WebSocket output: every connection gets its own bytes, and a payload that many connections
 * receive is compressed once. */
#include "unit.h"
#include "websocket/layer_private.h"

#include <stdlib.h>

enum { TEXT_MAX = 3 * WEBSOCKET_COMPRESS_MAX };

static struct websocket_loop *loop;
static uint8_t text[TEXT_MAX];

/* Appends the content of one compressed message to `out`, and returns its length. */
static size_t inflate_message(const uint8_t *payload, size_t len, uint8_t *out, size_t room)
{
    static uint8_t in[TEXT_MAX];
    z_stream z = {.next_in = in, .avail_in = (uInt)len + 4, .next_out = out, .avail_out = (uInt)room};
    memcpy(in, payload, len);
    memcpy(in + len, "\0\0\xff\xff", 4);
    CU_ASSERT_EQUAL_FATAL(inflateInit2(&z, -15), Z_OK);
    CU_ASSERT_EQUAL(inflate(&z, Z_SYNC_FLUSH), Z_OK);
    CU_ASSERT_EQUAL(z.avail_in, 0);
    inflateEnd(&z);
    return room - z.avail_out;
}

/* Sends the first `len` bytes of `text` on a new connection, and checks what its peer would read. Returns
 * whether zlib compressed anything for it. */
static bool send_text(size_t len)
{
    static uint8_t received[TEXT_MAX + 1];
    static struct net_conn conn;
    size_t received_len = 0;
    struct net_layer *layer = websocket_new(loop, &(struct websocket_params){.compress = true});
    struct chunk *list = malloc(sizeof *list + len);
    CU_ASSERT_FATAL(layer != NULL && list != NULL);
    *list = (struct chunk){.ptr = list->data, .len = (uint32_t)len};
    memcpy(list->data, text, len);
    loop->deflate.total_in = 0;
    CU_ASSERT_FATAL(websocket_wrap(layer, &conn, &list));
    while (list != NULL) {
        struct chunk *frame = list;
        size_t head = frame->ptr[1] == 126 ? 4 : 2;
        CU_ASSERT_EQUAL(frame->ptr[0], 0xc2); /* final, compressed, binary */
        CU_ASSERT_EQUAL(frame->len - head, head == 2 ? frame->ptr[1] : frame->ptr[2] * 256u + frame->ptr[3]);
        received_len += inflate_message(frame->ptr + head, frame->len - head, received + received_len,
                                        sizeof received - received_len);
        list = frame->next;
        chunk_free(frame);
    }
    CU_ASSERT(slice_eq(slice_make(received, received_len), slice_make(text, len)));
    layer->ops->free(layer);
    return loop->deflate.total_in > 0;
}

static bool send_message(unsigned sid, int size, unsigned number)
{
    int len = snprintf((char *)text, sizeof text, "MSG news %u %d\r\n%0*u\r\n", sid, size, size, number);
    return send_text((size_t)len);
}

static void test_a_fan_out_compresses_once(void)
{
    loop = websocket_loop_new();
    CU_ASSERT_PTR_NOT_NULL_FATAL(loop);
    for (unsigned message = 0; message < 3; message++) {
        unsigned runs = 0;
        for (unsigned sid = 1; sid <= 200; sid++)
            runs += send_message(sid, 1000, message);
        CU_ASSERT_EQUAL(runs, 1);
    }
    /* A short message is compressed together with its line. */
    CU_ASSERT(send_message(1, 100, 0));
    CU_ASSERT(!send_message(1, 100, 0));
    CU_ASSERT(send_message(2, 100, 0));
    websocket_loop_free(loop);
}

static void test_a_burst_of_several_messages_is_compressed_once(void)
{
    loop = websocket_loop_new();
    CU_ASSERT_PTR_NOT_NULL_FATAL(loop);
    for (size_t i = 0; i < TEXT_MAX; i++)
        text[i] = (uint8_t)('a' + i / 1000 % 26);
    CU_ASSERT(send_text(TEXT_MAX));
    CU_ASSERT(!send_text(TEXT_MAX));
    text[WEBSOCKET_COMPRESS_MAX + 1] = '!';
    CU_ASSERT(send_text(TEXT_MAX));
    websocket_loop_free(loop);
}

static void test_any_bytes_arrive(void)
{
    static const size_t lengths[] = {65, 256, 257, 510, 511, 512, 32767, 32768, 32769, TEXT_MAX - 1000};
    static const size_t line_ends[] = {0, 1, 253, 254, 255, 256, TEXT_MAX - 1};
    uint32_t random = 1;
    loop = websocket_loop_new();
    CU_ASSERT_PTR_NOT_NULL_FATAL(loop);
    for (size_t i = 0; i < TEXT_MAX; i++) {
        random = random * 1664525 + 1013904223;
        text[i] = random >> 24 == '\n' ? 0 : (uint8_t)(random >> 24);
    }
    for (size_t e = 0; e < sizeof line_ends / sizeof line_ends[0]; e++) {
        text[line_ends[e]] = '\n';
        for (size_t l = 0; l < sizeof lengths / sizeof lengths[0]; l++) {
            send_text(lengths[l]);
            send_text(lengths[l]);
        }
        text[line_ends[e]] = 0;
    }
    websocket_loop_free(loop);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_a_fan_out_compresses_once),
    UNIT_TEST(test_a_burst_of_several_messages_is_compressed_once),
    UNIT_TEST(test_any_bytes_arrive),
};
UNIT_MAIN("websocket frames", tests)
