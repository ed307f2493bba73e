/* Publishes advisories about rejected certificates in the system account (docs/spec/monitoring-events.md,
 * section 20). */
#include "account/certmap.h"
#include "base/container_of.h"
#include "base/must.h"
#include "delivery/event.h"
#include "server/ocsp/ocsp_private.h"
#include <midge/base64.h>
#include <stdio.h>
#include <stdlib.h>

#define REJECT "io.nats.server.advisory.v1.ocsp_peer_reject"
#define LINK   "io.nats.server.advisory.v1.ocsp_peer_link_invalid"

/* An advisory that is posted from a job to the first loop, which publishes it. */
struct news {
    struct net_task task;
    struct ocsp *ocsp;
    /* The kind of the rejected connection, or NULL in an advisory about an invalid link of the chain. */
    const char *kind;
    X509 *peer, *link;
    char reason[];
};

static void put_certificate(struct codec_json_writer *w, const char *key, X509 *cert)
{
    char print[OCSP_KEY_CHARS + 1];
    uint8_t *der = NULL;
    char *subject = ocsp_subject(cert), *issuer = cert_name_text(X509_get_issuer_name(cert));
    int len = i2d_X509(cert, &der);
    codec_json_key(w, slice_str(key));
    codec_json_object(w);
    if (subject[0] != '\0')
        codec_json_put_string(w, "subject", slice_str(subject));
    if (issuer != NULL && issuer[0] != '\0')
        codec_json_put_string(w, "issuer", slice_str(issuer));
    if (ocsp_key(cert, print))
        codec_json_put_string(w, "fingerprint", slice_str(print));
    size_t n = codec_base64_size(len > 0 ? (size_t)len : 0, CODEC_BASE64_STD);
    uint8_t *text = must_malloc(n + 1);
    if (len > 0) {
        codec_base64_encode(slice_make(der, (size_t)len), CODEC_BASE64_STD, text);
        codec_json_put_string(w, "raw", slice_make(text, n));
    }
    codec_json_object_end(w);
    OPENSSL_free(der);
    free(text);
    free(subject);
    free(issuer);
}

static void put_advisory(const struct news *n, struct delivery *d, struct codec_out *out)
{
    struct codec_json_writer w = codec_json_writer_on(out);
    codec_json_object(&w);
    event_put_head(d, &w, n->kind != NULL ? REJECT : LINK);
    if (n->kind != NULL)
        codec_json_put_string(&w, "kind", slice_str(n->kind));
    else
        put_certificate(&w, "link", n->link);
    put_certificate(&w, "peer", n->peer);
    server_info_put(n->ocsp->config.info, &w);
    codec_json_put_string(&w, "reason", slice_str(n->reason));
    codec_json_object_end(&w);
}

static void publish_advisory(struct net_task *task, struct net_loop *l)
{
    struct news *n = CONTAINER_OF(task, struct news, task);
    struct server_info *info = n->ocsp->config.info;
    struct delivery *d = delivery_on(info->host->delivery, l);
    struct account *system = accounts_system(accounts_now(&info->host->accounts));
    char subject[128];
    snprintf(subject, sizeof subject, "$SYS.SERVER.%s.OCSP.PEER.%s", info->identity->id,
             n->kind != NULL ? "CONN.REJECT" : "LINK.INVALID");
    if (system != NULL && event_is_wanted(d, system, slice_str(subject))) {
        SCOPED_OUT json = MUST_OUT;
        put_advisory(n, d, &json);
        event_send(d, system, slice_str(subject), &json);
    }
    X509_free(n->peer);
    X509_free(n->link);
    free(n);
}

static void post_advisory(struct ocsp *o, const char *kind, X509 *peer, X509 *link, const char *reason)
{
    size_t len = strlen(reason) + 1;
    if (o->loop == NULL) /* The resolver's first request comes before the loops run. */
        return;
    struct news *n = must_malloc(sizeof *n + len);
    *n = (struct news){.task = {.fn = publish_advisory}, .ocsp = o, .kind = kind, .peer = peer, .link = link};
    memcpy(n->reason, reason, len);
    X509_up_ref(peer);
    if (link != NULL)
        X509_up_ref(link);
    net_post(o->loop, &n->task);
}

void ocsp_advise_reject(struct ocsp *o, const char *kind, X509 *peer, const char *reason)
{
    post_advisory(o, kind, peer, NULL, reason);
}

void ocsp_advise_invalid_link(struct ocsp *o, X509 *peer, X509 *link, const char *reason)
{
    post_advisory(o, NULL, peer, link, reason);
}
