/* test_paho.c: midge as Eclipse Paho, the C client of MQTT, sees it: in 3.1.1 and 5, over TCP, TLS and
 * WebSocket. The Go server speaks 3.1.1 alone.
 *
 * covers: MQ-25 MQ-121 MQ-148 MQ-155 MQ-187 */
#include "peer.h"
#include "unit.h"

#include <MQTTClient.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define WAIT_MS 10000
#define SKIPPED 77

static struct peer peer;

/* ---- the server ---- */

/* Waits for this text in the log, and returns the port after it; 0 if it does not come. */
static int port_after(const char *text)
{
    static char log[1 << 16];
    for (int i = 0; i < 1000; i++, usleep(10000)) {
        FILE *f = fopen(peer.log, "r");
        if (f == NULL)
            return 0;
        log[fread(log, 1, sizeof log - 1, f)] = '\0';
        fclose(f);
        const char *at = strstr(log, text);
        if (at != NULL && strchr(at, '\n') != NULL)
            return atoi(at + strlen(text));
    }
    return 0;
}

static bool start(bool tls)
{
    char config[1400], cert[256], key[256], block[600] = "";
    if (tls)
        snprintf(block, sizeof block, "tls { cert_file: \"%s\", key_file: \"%s\" }",
                 peer_cert("server.pem", cert, sizeof cert), peer_cert("server-key.pem", key, sizeof key));
    snprintf(config, sizeof config,
             "server_name: paho\njetstream: enabled\nmqtt { listen: \"127.0.0.1:-1\", %s }\n"
             "websocket { listen: \"127.0.0.1:-1\", %s }\n",
             block, tls ? block : "no_tls: true");
    bool started = peer_start(&peer, config);
    if (!tls)
        peer_expect(&peer, "Websocket not configured with TLS");
    return started;
}

/* ---- a client of either version ---- */

struct device {
    MQTTClient client;
    int version;
};

static bool connect_device(struct device *d, const char *uri, const char *id, int version)
{
    MQTTClient_createOptions create = MQTTClient_createOptions_initializer;
    MQTTClient_connectOptions v3 = MQTTClient_connectOptions_initializer;
    MQTTClient_connectOptions v5 = MQTTClient_connectOptions_initializer5;
    MQTTClient_connectOptions *options = version == 5 ? &v5 : &v3;
    MQTTClient_SSLOptions ssl = MQTTClient_SSLOptions_initializer;
    char ca[256];
    create.MQTTVersion = version == 5 ? MQTTVERSION_5 : MQTTVERSION_3_1_1;
    *d = (struct device){.version = version};
    if (MQTTClient_createWithOptions(&d->client, uri, id, MQTTCLIENT_PERSISTENCE_NONE, NULL, &create) != 0)
        return false;
    v3.MQTTVersion = MQTTVERSION_3_1_1;
    ssl.trustStore = peer_cert("ca.pem", ca, sizeof ca);
    ssl.verify = 1;
    options->ssl = strncmp(uri, "ssl", 3) == 0 || strncmp(uri, "wss", 3) == 0 ? &ssl : NULL;
    if (version != 5)
        return MQTTClient_connect(d->client, options) == MQTTCLIENT_SUCCESS;
    MQTTResponse answer = MQTTClient_connect5(d->client, options, NULL, NULL);
    bool ok = answer.reasonCode == MQTTREASONCODE_SUCCESS;
    MQTTResponse_free(answer);
    return ok;
}

/* The QoS that was granted, or an error. */
static int subscribe(struct device *d, const char *topic, int qos)
{
    if (d->version != 5)
        return MQTTClient_subscribe(d->client, topic, qos) == MQTTCLIENT_SUCCESS ? qos : -1;
    MQTTResponse answer = MQTTClient_subscribe5(d->client, topic, qos, NULL, NULL);
    int granted = (int)answer.reasonCode;
    MQTTResponse_free(answer);
    return granted;
}

static bool publish(struct device *d, const char *topic, const char *text, int qos, int retained)
{
    MQTTClient_deliveryToken token = 0;
    int length = (int)strlen(text), rc;
    if (d->version == 5) {
        MQTTResponse answer =
            MQTTClient_publish5(d->client, topic, length, text, qos, retained, NULL, &token);
        rc = (int)answer.reasonCode;
        MQTTResponse_free(answer);
    } else {
        rc = MQTTClient_publish(d->client, topic, length, text, qos, retained, &token);
    }
    return rc == 0 && (qos == 0 || MQTTClient_waitForCompletion(d->client, token, WAIT_MS) == 0);
}

/* The next message is this one. */
static bool receives(struct device *d, const char *topic, const char *text, int qos)
{
    char *from = NULL;
    int length = 0;
    MQTTClient_message *m = NULL;
    int rc = MQTTClient_receive(d->client, &from, &length, &m, WAIT_MS);
    bool ok = rc == MQTTCLIENT_SUCCESS && m != NULL && strcmp(from, topic) == 0 && m->qos == qos &&
              (size_t)m->payloadlen == strlen(text) && memcmp(m->payload, text, strlen(text)) == 0;
    if (m != NULL) {
        MQTTClient_freeMessage(&m);
        MQTTClient_free(from);
    }
    return ok;
}

static void end(struct device *d)
{
    if (d->version == 5)
        MQTTClient_disconnect5(d->client, WAIT_MS, MQTTREASONCODE_SUCCESS, NULL);
    else
        MQTTClient_disconnect(d->client, WAIT_MS);
    MQTTClient_destroy(&d->client);
}

/* ---- tests ---- */

static void keep(struct device *a, struct device *b)
{
    CU_ASSERT(publish(b, "kept/x", "still here", 1, 1));
    CU_ASSERT_EQUAL(subscribe(a, "kept/#", 1), 1);
    CU_ASSERT(receives(a, "kept/x", "still here", 1));
    CU_ASSERT(publish(b, "kept/x", "", 1, 1));
}

/* Paho 1.3 has one place for the WebSocket frame that it reads, for all its connections: what is left of one,
 * or comes on two at once, goes to the wrong one or is waited for without end (paho.mqtt.c#721; seen with the
 * Go server, which sends a kept message in one frame with its SUBACK). So over WebSocket only one of them
 * hears anything at a time; mqtt.mjs has the rest of it. */
static void talk(const char *uri, int version)
{
    struct device a, b;
    char topic[32];
    bool websocket = strncmp(uri, "ws", 2) == 0;
    CU_ASSERT_FATAL(connect_device(&a, uri, "a", version));
    CU_ASSERT_FATAL(connect_device(&b, uri, "b", version));
    for (int qos = 0; qos <= 2; qos++) {
        bool heard = qos == 0 || !websocket;
        snprintf(topic, sizeof topic, "room/%d/temp", qos);
        CU_ASSERT_EQUAL(subscribe(&a, heard ? topic : "elsewhere", qos), qos);
        CU_ASSERT(publish(&b, topic, "21.5", qos, 0));
        CU_ASSERT(!heard || receives(&a, topic, "21.5", qos));
    }
    if (!websocket)
        keep(&a, &b);
    end(&b);
    end(&a);
}

static void everywhere(bool tls)
{
    char uri[64];
    CU_ASSERT_FATAL(start(tls));
    int mqtt = port_after(tls ? "MQTT clients on tls://127.0.0.1:" : "MQTT clients on mqtt://127.0.0.1:");
    int websocket =
        port_after(tls ? "websocket clients on wss://127.0.0.1:" : "websocket clients on ws://127.0.0.1:");
    CU_ASSERT_FATAL(mqtt != 0 && websocket != 0);
    bool is_go = strstr(getenv("SERVER_UNDER_TEST"), "nats-server") != NULL;
    for (int version = 4; version <= (is_go ? 4 : 5); version++) {
        snprintf(uri, sizeof uri, "%s://127.0.0.1:%d", tls ? "ssl" : "tcp", mqtt);
        talk(uri, version);
        snprintf(uri, sizeof uri, "%s://127.0.0.1:%d/mqtt", tls ? "wss" : "ws", websocket);
        talk(uri, version);
    }
    CU_ASSERT(peer_stop_quiet(&peer));
}

static void test_plain(void)
{
    everywhere(false);
}

static void test_tls(void)
{
    everywhere(true);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_plain),
    UNIT_TEST(test_tls),
};

int main(int argc, char **argv)
{
    const char *server = getenv("SERVER_UNDER_TEST");
    if (server == NULL || access(server, X_OK) != 0) {
        printf("SKIP test_paho: SERVER_UNDER_TEST names no program (%s)\n",
               server == NULL ? "unset" : server);
        return SKIPPED;
    }
    MQTTClient_init_options options = MQTTClient_init_options_initializer;
    options.do_openssl_init = 1;
    MQTTClient_global_init(&options);
    return unit_run("paho", tests, sizeof tests / sizeof tests[0], argc, argv);
}
