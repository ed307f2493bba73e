/* What a sender writes to the port that publishes POST requests, in two pieces, on a simulated server. A
 * subscriber must get no credentials and no header that is not configured, and every message names the one
 * user who may publish it. The same bytes also stand in for the header block of a publisher that forges a
 * stamp. */
#include "delivery/stamp.h"
#include "fuzz.h"
#include "sim/sim_conn.h"
#include "sim/sim_http.h"

#include <midge/headers.h>

#define CONFIG                                                                            \
    "listen: \"10.0.0.1:4222\"\nmax_payload: 2000\nstamp_publisher: \"a.>\"\n"            \
    "jetstream { store_dir: \"/data\", max_mem: 1M, max_file: 1M }\n"                     \
    "websocket { listen: \"10.0.0.1:8080\", no_tls: true, http_publish: true\n"           \
    "http_publish_headers: [X, Y-], http_publish_id_headers: [D] }\n"                     \
    "authorization { users: [{user: s, password: s, permissions { publish: \"$JS.>\" }}," \
    "{user: u, password: p, permissions { publish: \"a.>\" }}] }"
#define SECOND INT64_C(1000000000)

static void check_message(const struct sim_msg *m)
{
    struct codec_headers parser = {};
    struct codec_headers_event e;
    slice rest = slice_str(m->headers), value;
    fuzz_check(codec_headers_block_is_valid(rest));
    fuzz_check(codec_headers_get(rest, SLICE_LIT(STAMP_HEADER), &value) && slice_eq_str(value, "u"));
    while (codec_headers_next(&parser, &rest, &e) == CODEC_EVENT)
        fuzz_check(e.kind != CODEC_HEADERS_FIELD || slice_eq_str(e.name, "X") ||
                   slice_starts(e.name, SLICE_LIT("Y-")) || slice_starts(e.name, SLICE_LIT("ce-")) ||
                   slice_eq_str(e.name, "Content-Type") || slice_eq_str(e.name, "Nats-Msg-Id") ||
                   slice_eq_str(e.name, STAMP_HEADER));
}

static void check_removal(slice block)
{
    struct stamped room;
    struct message m = {.hdr = block};
    const struct message *plain = stamp_strip(&m, &room);
    fuzz_check(plain != NULL && !stamp_is_in_headers(plain->hdr));
    stamp_free_message_copy(&room);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const slice in = slice_from(slice_make(data, size), size > 0);
    const slice first = slice_first(in, size > 0 ? data[0] : 0);
    struct sim_conn admin = {};
    check_removal(in);
    struct sim_server *s = sim_server_with_disk(1, 1, CONFIG);
    sim_conn_open(&admin, s, true);
    json_free(sim_conn_api(&admin, "STREAM.CREATE.a",
                           "{\"name\":\"a\",\"subjects\":[\"a.s\"],\"storage\":\"memory\"}"));
    const unsigned inbox = sim_conn_subscribe(&admin, "a.>");
    struct sim_client *c = sim_peer_new(s, SIM_HTTP_PORT);
    sim_server_run(s, SECOND / 10);
    /* The input begins on a connection that is logged in, and so cannot turn into a WebSocket at once. */
    sim_http_send(c, "/a.s", "Authorization: Basic dTpw\r\n", "");
    fuzz_check(sim_http_response(s, c).status == 200);
    sim_client_put(c, first);
    sim_server_run(s, SECOND / 10);
    sim_client_put(c, slice_from(in, first.len));
    sim_server_run(s, 10 * SECOND);
    const slice out = sim_client_received(c);
    const bool is_upgraded =
        out.len > 0 && memmem(out.ptr, out.len, "HTTP/1.1 101", strlen("HTTP/1.1 101")) != NULL;
    for (struct sim_msg *m; (m = sim_conn_take(&admin, inbox, 0)) != NULL; free(m)) {
        if (!is_upgraded)
            check_message(m);
    }
    fuzz_check(sim_http_post(s, "/a.s", "Authorization: Basic dTpw\r\n", "").status == 200 || is_upgraded);
    sim_conn_close(&admin);
    sim_server_free(s);
    return 0;
}
