#include "witness.h"

#include "fuzz.h"
#include "script.h"
#include "sim/sim_bytes.h"

#include <inttypes.h>
#include <midge/base64.h>
#include <midge/client.h>

#define MS  INT64_C(1000000)
#define ACK "\n{\"stream\":\"K\",\"seq\":"

enum { TIMEOUT_S = 90 };

void witness_disconnect(struct witness *w)
{
    if (w->client == NULL)
        return;
    for (const char *at = sim_client_text(w->client); (at = strstr(at, "\nMSG _K.")) != NULL; at++) {
        char *end;
        unsigned long n = strtoul(at + strlen("\nMSG _K."), &end, 10);
        const char *body = strchrnul(end, '\n');
        if (n >= w->count || strncmp(body, ACK, strlen(ACK)) != 0)
            continue;
        uint64_t seq = strtoull(body + strlen(ACK), &end, 10);
        if (*end == '}' ||
            (slice_starts(slice_str(end), SLICE_LIT(",\"batch\"")) && !w->messages[n].is_marker))
            w->messages[n].seq = seq;
    }
    sim_client_close(w->client);
    w->client = NULL;
}

static struct sim_client *client_of(struct witness *w)
{
    if (w->client != NULL && sim_client_is_closed(w->client))
        witness_disconnect(w);
    if (w->client == NULL) {
        w->client = sim_peer_new(w->server, 4222);
        sim_client_send(w->client,
                        "CONNECT {%s,\"verbose\":false,\"headers\":true}\r\nSUB _K.* 1\r\nSUB _A.* 2\r\n",
                        w->login);
    }
    return w->client;
}

/* Repeats the request, with growing pauses, until a reply contains the text. */
static void require(struct witness *w, const char *subject, const char *body, const char *wanted)
{
    for (int64_t pause = 10 * MS; pause < TIMEOUT_S * 1000 * MS; pause *= 2) {
        if (sim_client_ask(client_of(w), subject, body, wanted, 0, pause) >= 0)
            return;
    }
    fprintf(stderr, "witness: no reply to %s %s has %s\n", subject, body, wanted);
    abort();
}

void witness_publish(struct witness *w, slice text)
{
    struct byte_buf step = {0}, bytes = {0};
    struct codec_client parser;
    struct codec_client_event e;
    char line[64];
    fuzz_check(w->count < WITNESS_MESSAGES_MAX);
    snprintf(line, sizeof line, "%sPUB k.%u _K.%u\n", slice_starts(text, SLICE_LIT("NATS/")) ? "H" : "",
             w->count, w->count);
    buf_slice(&step, slice_str(line));
    buf_slice(&step, text);
    script_message(buf_view(&step), &(struct script_values){.server_id = ""}, &bytes);
    slice in = buf_view(&bytes);
    codec_client_init(&parser);
    if (codec_client_next(&parser, &in, &e) == CODEC_EVENT) {
        sim_client_put(client_of(w), buf_view(&bytes));
        w->messages[w->count].is_marker = memmem(bytes.ptr, bytes.len, "eob", 3) != NULL;
        buf_slice(&w->messages[w->count++].data, slice_from(e.pub.payload, e.pub.hdr_size));
    }
    buf_free(&step);
    buf_free(&bytes);
}

void witness_begin(struct witness *w, unsigned replicas, bool tiered)
{
    char config[300];
    snprintf(
        config, sizeof config,
        "{\"name\":\"K\",\"subjects\":[\"k.*\"],\"num_replicas\":%u,\"allow_atomic\":true,\"metadata\":{%s}}",
        replicas, tiered ? "\"midge.tier.local_bytes\":\"0\",\"midge.tier.upload_interval\":\"1s\"" : "");
    require(w, "$JS.API.STREAM.CREATE.K", config, "\"created\"");
    witness_disconnect(w);
    witness_publish(w, SLICE_LIT("first"));
    sim_server_run(w->server, 100 * MS);
    witness_disconnect(w);
    fuzz_check(w->messages[0].seq == 1); /* This also shows that acknowledgements are recognised. */
}

static void verify_message(struct witness *w, unsigned n)
{
    char request[64], place[64];
    slice data = buf_view(&w->messages[n].data);
    struct byte_buf member = {0};
    snprintf(request, sizeof request, "{\"seq\":%" PRIu64 "}", w->messages[n].seq);
    snprintf(place, sizeof place, "\"subject\":\"k.%u\",\"seq\":%" PRIu64 ",", n, w->messages[n].seq);
    require(w, "$JS.API.STREAM.MSG.GET.K", request, place);
    if (data.len == 0)
        return;
    size_t size = codec_base64_size(data.len, CODEC_BASE64_STD);
    buf_slice(&member, SLICE_LIT("\"data\":\""));
    codec_base64_encode(data, CODEC_BASE64_STD, buf_room(&member, size));
    member.len += size;
    buf_bytes(&member, "\"", sizeof "\"");
    require(w, "$JS.API.STREAM.MSG.GET.K", request, (const char *)member.ptr);
    buf_free(&member);
}

void witness_verify(struct witness *w)
{
    witness_disconnect(w);
    for (unsigned n = 0; n < w->count; n++) {
        if (w->messages[n].seq != 0)
            verify_message(w, n);
    }
    require(w, "k.last", "", ACK);
}

void witness_free(struct witness *w)
{
    for (unsigned n = 0; n < w->count; n++)
        buf_free(&w->messages[n].data);
}
