/* MQTT 5 enhanced authentication, mapped to the NKey login of NATS, in which the client signs a nonce.
 *
 *     client  CONNECT  method "nkey", data: the user's public key or JWT
 *     server  AUTH 18  method "nkey", data: a nonce
 *     client  AUTH 18  method "nkey", data: the nonce's signature, as CONNECT of NATS has it in `sig`
 *
 * Such a client may reauthenticate with AUTH 19 in place of CONNECT, for example with a JWT that expires
 * later. AUTH 0 confirms the success. Until then the client keeps its previous identity. */

#include "mqtt/connection/connection_private.h"

#include "base/must.h"
#include "codec/bytes.h"
#include <stdlib.h>

/* The options of a CONNECT, kept until the client has sent its signature. */
struct mqtt_auth_exchange {
    struct codec_connect said; /* Its strings point into `bytes`. */
    uint8_t bytes[];
};

/* Allocates an exchange with a copy of the options. `who` is a public key or a JWT. */
static struct mqtt_auth_exchange *new_exchange(const struct codec_connect *said, slice who)
{
    struct mqtt_auth_exchange *p = must_malloc(sizeof *p + said->name.len + who.len);
    uint8_t *at = p->bytes;
    p->said = *said;
    p->said.name = bytes_keep(&at, said->name);
    p->said.user = p->said.pass = p->said.auth_token = p->said.jwt = p->said.nkey = SLICE_EMPTY;
    bool is_token = who.len > 0 && memchr(who.ptr, '.', who.len) != NULL;
    *(is_token ? &p->said.jwt : &p->said.nkey) = bytes_keep(&at, who);
    return p;
}

static void send_auth(struct client *c, uint8_t reason, slice text)
{
    const struct codec_mqtt_property method = {.id = CODEC_MQTT_AUTH_METHOD,
                                               .value = CODEC_MQTT_STRING,
                                               .text = SLICE_LIT(MQTT_AUTH_METHOD)},
                                     data = {.id = CODEC_MQTT_AUTH_DATA,
                                             .value = CODEC_MQTT_BINARY,
                                             .text = text};
    uint8_t properties[64], packet[80];
    size_t n = codec_mqtt_property_encode(&method, properties, sizeof properties);
    if (text.len > 0)
        n += codec_mqtt_property_encode(&data, properties + n, sizeof properties - n);
    const struct codec_mqtt_event ev = {
        .type = CODEC_MQTT_AUTH,
        .version = 5,
        .reason = {.reason = reason, .properties = slice_make(properties, n)}};
    mqtt_send(c, packet, codec_mqtt_encode(&ev, packet, sizeof packet));
}

/* Sends the nonce, which the client must sign with the key or JWT that the properties name. */
static void send_challenge(struct client *c, slice properties, const struct codec_connect *said)
{
    struct mqtt *m = mqtt_of(c);
    struct codec_mqtt_property who;
    if (!mqtt_property_find(properties, CODEC_MQTT_AUTH_DATA, &who))
        who.text = SLICE_EMPTY;
    m->exchange = new_exchange(said, who.text);
    send_auth(c, MQTT_CONTINUE_AUTH, slice_str(c->nonce));
}

bool mqtt_auth_begin(struct client *c, const struct codec_mqtt_connect *p, const struct codec_connect *said)
{
    struct codec_mqtt_property method;
    if (p->level != 5 || !mqtt_property_find(p->properties, CODEC_MQTT_AUTH_METHOD, &method))
        return false;
    client_make_nonce(c);
    if (!slice_eq_str(method.text, MQTT_AUTH_METHOD) || c->nonce[0] == '\0') {
        mqtt_send_connack(c, false, MQTT_BAD_AUTH_METHOD);
        mqtt_fail(c, "this authentication method is not configured");
        return true;
    }
    send_challenge(c, p->properties, said);
    return true;
}

/* Starts a reauthentication with the options of the previous login. Returns false if the packet is no valid
 * request for one. */
static bool begin_reauthentication(struct client *c, const struct codec_mqtt_reason *p)
{
    const struct mqtt *m = mqtt_of(c);
    if (p->reason != MQTT_REAUTHENTICATE || !m->enhanced_auth || m->session == NULL || m->exchange != NULL)
        return false;
    const struct codec_connect said = client_options_so_far(c);
    client_make_nonce(c);
    send_challenge(c, p->properties, &said);
    return true;
}

void mqtt_on_auth(struct client *c, const struct codec_mqtt_reason *p)
{
    struct mqtt *m = mqtt_of(c);
    struct codec_mqtt_property method, data;
    bool ours = mqtt_property_find(p->properties, CODEC_MQTT_AUTH_METHOD, &method) &&
                slice_eq_str(method.text, MQTT_AUTH_METHOD);
    if (ours && begin_reauthentication(c, p))
        return;
    if (m->exchange == NULL || p->reason != MQTT_CONTINUE_AUTH || !ours) {
        if (!m->greeted)
            mqtt_send_connack(c, false, MQTT_PROTOCOL_ERROR);
        mqtt_fail_for(c, MQTT_PROTOCOL_ERROR, "unexpected AUTH packet");
        return;
    }
    struct mqtt_auth_exchange *exchange = m->exchange;
    m->exchange = NULL;
    exchange->said.sig =
        mqtt_property_find(p->properties, CODEC_MQTT_AUTH_DATA, &data) ? data.text : SLICE_EMPTY;
    m->enhanced_auth = true;
    if (m->session != NULL)
        client_login_again(c, &exchange->said);
    else
        client_login(c, &exchange->said);
    free(exchange);
}

void mqtt_send_reauthenticated(struct client *c)
{
    send_auth(c, MQTT_OK, SLICE_EMPTY);
}

void mqtt_auth_free(struct client *c)
{
    free(mqtt_of(c)->exchange);
    mqtt_of(c)->exchange = NULL;
}
