/* The Nats-Request-Info header, which names the requester to the exporter of a service. JetStream and the
 * system services act on it, so a request never crosses an import with a header that its publisher wrote. */
#include "delivery/import_private.h"
#include "base/header_lines.h"
#include "delivery/targets.h"

#include <midge/headers.h>
#include <string.h>

void import_describe_client(const struct delivery *d, const struct origin_client *c, bool detailed,
                            struct client_info *out)
{
    struct client_info all = {.rtt = 0};
    c->tell(c, &all);
    if (!detailed) {
        *out = (struct client_info){.account = all.account, .rtt = all.rtt};
        return;
    }
    *out = all;
    if (all.start.len > 0) /* `start` may point into the local struct's start_text. */
        out->start = slice_make(out->start_text, all.start.len);
    out->server = d->host->imports->server_name;
}

static bool is_leaf(const struct origin *from)
{
    return from->from == FROM_LEAF || from->from == FROM_SPOKE;
}

slice import_checked(const struct origin *from, const struct message *m)
{
    slice value;
    bool direct = !from->imported && (from->from == FROM_CLIENT || is_leaf(from));
    return direct && codec_headers_get_unchecked(m->hdr, SLICE_LIT(CLIENT_INFO_CHECKED), &value)
               ? value
               : SLICE_EMPTY;
}

/* Describes the publisher. A message that the server publishes for a user (a republished copy, a consumer's
 * delivery, a will) has no client and is attributed to the account that it was published in. */
static void describe_publisher(const struct delivery *d, const struct origin *from,
                               const struct service_import *im, bool detailed, struct client_info *info)
{
    if (from->client != NULL)
        import_describe_client(d, from->client, detailed, info);
    else
        *info = (struct client_info){.account = im->importer->account->name,
                                     .server = detailed ? d->host->imports->server_name : SLICE_EMPTY};
}

/* Returns whether the responder needs the requestor's original reply subject. A fast batch encodes its
 * position there, and a remote consumer uses it to notice that a pulling client has left. */
static bool must_pass_client_reply_subject(const struct service_import *im, const struct message *m)
{
    static const char pull[] = ".CONSUMER.MSG.NEXT.";
    const slice ack = SLICE_LIT("$JS.ACK.");
    if (targets_ack_is_pull(m->data) && (slice_starts(m->subject, ack) || slice_starts(im->subject, ack)))
        return true;
    return (m->reply.len >= 4 && slice_eq_str(slice_from(m->reply, m->reply.len - 4), ".$FI")) ||
           import_is_pull(m->subject) ||
           (im->subject.len >= sizeof pull &&
            memmem(im->subject.ptr, im->subject.len, pull, sizeof pull - 1) != NULL);
}

/* Builds the client info for the request. In a chain of imports, the first import's header is kept, except
 * that a leaf connection is always described itself. */
static void build_request_info(const struct delivery *d, const struct origin *from,
                               const struct service_import *im, const struct message *m,
                               struct client_info *info, uint8_t room[CLIENT_INFO_ROOM])
{
    const struct service_import *before = from->imported ? import_before(d) : NULL;
    bool shared = before != NULL ? before->share : im->share;
    bool known = before != NULL && client_info_read(m->hdr, info, room);
    slice reply = known ? info->reply : SLICE_EMPTY;
    if (!known || is_leaf(from)) {
        describe_publisher(d, from, im, shared, info);
        info->reply = reply;
        if (reply.len == 0 && must_pass_client_reply_subject(im, m))
            info->reply = m->reply;
    }
    info->checked = im->exporter->account->system ? import_checked(from, m) : SLICE_EMPTY;
    info->joining = im->exporter->account->system && atomic_load(&d->host->js_joining);
    if (before != NULL)
        info->service = im->importer->name;
    if (!shared && (im->exporter->account->system || (known && im->share))) {
        struct client_info all = {.rtt = 0};
        if (from->client != NULL)
            from->client->tell(from->client, &all);
        info->server = d->host->imports->server_name;
        info->cluster = all.cluster;
    }
}

/* Returns whether the line has a header that needs permission, but follows a bare LF, so that the permission
 * checks have read it as part of the previous value. `line` must not be the block's first. */
static bool is_target_header_after_bare_lf(slice block, slice line)
{
    return header_line_follows_bare_lf(block, line) &&
           targets_are_in_headers(slice_make(line.ptr - 1, line.len + 1));
}

/* Copies the block without its empty line, any Nats-Request-Info line, and any response topic, which would
 * name a subject of the exporter's account. Every line that is copied
 * ends in CR LF whatever the publisher sent, so that the header appended next starts a line of its own. */
static void put_other_headers(struct codec_out *out, slice block)
{
    const slice whole = block;
    slice version = header_lines_next(&block);
    codec_out_put(out, slice_starts(version, SLICE_LIT("NATS/1.0")) ? version : SLICE_LIT("NATS/1.0"));
    codec_out_put(out, SLICE_LIT("\r\n"));
    while (block.len > 0) {
        slice line = header_lines_next(&block);
        if (line.len == 0 || slice_starts(line, SLICE_LIT(CLIENT_INFO_HEADER ":")) ||
            slice_starts(line, SLICE_LIT(TARGETS_RESPONSE_TOPIC ":")) ||
            is_target_header_after_bare_lf(whole, line))
            continue;
        codec_out_put(out, line);
        codec_out_put(out, SLICE_LIT("\r\n"));
    }
}

slice import_info(struct delivery *d, const struct origin *from, const struct service_import *im,
                  const struct message *m, struct codec_out *out)
{
    struct client_info info;
    uint8_t room[CLIENT_INFO_ROOM];
    build_request_info(d, from, im, m, &info, room);
    out->len = 0;
    put_other_headers(out, m->hdr);
    codec_out_put(out, SLICE_LIT(CLIENT_INFO_HEADER ": "));
    struct codec_json_writer w = codec_json_writer_on(out);
    codec_json_write(&w, &client_info_table, &info);
    codec_out_put(out, SLICE_LIT("\r\n\r\n"));
    return codec_out_ok(out) ? codec_out_slice(out) : SLICE_EMPTY;
}
