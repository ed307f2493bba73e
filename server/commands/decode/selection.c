/* selection.c: the filters of midge decode. */
#include "server/commands/decode/selection.h"
#include "base/address.h"
#include <arpa/inet.h>
#include <midge/subject.h>
#include <midge/topic.h>
#include <stdio.h>
#include <stdlib.h>

bool selection_add_subject(struct selection *s, const char *pattern)
{
    if (s->subject_count == SELECTION_MAX || !codec_subject_is_valid(slice_str(pattern)))
        return false;
    s->subjects[s->subject_count++] = slice_str(pattern);
    return true;
}

/* ---- connections ---- */

static bool is_number(const char *text)
{
    return text[0] != '\0' && text[strspn(text, "0123456789")] == '\0';
}

/* An end of a connection. An empty host and a port of -1 stand for any. */
struct place {
    char host[INET6_ADDRSTRLEN]; /* In canonical form, as inet_ntop writes it. */
    int64_t port;
};

static bool read_host(slice text, struct place *place)
{
    char copy[sizeof(place->host)];
    uint8_t bytes[16];
    if (text.len >= 2 && text.ptr[0] == '[' && text.ptr[text.len - 1] == ']')
        text = slice_make(text.ptr + 1, text.len - 2);
    if (text.len >= sizeof(copy))
        return false;
    snprintf(copy, sizeof(copy), "%.*s", (int)text.len, (const char *)slice_ptr(text));
    int family = strchr(copy, ':') != NULL ? AF_INET6 : AF_INET;
    return inet_pton(family, copy, bytes) == 1 &&
           inet_ntop(family, bytes, place->host, sizeof(place->host)) != NULL;
}

static bool read_endpoint(const char *text, struct place *place)
{
    *place = (struct place){.port = -1};
    if (read_host(slice_str(text), place))
        return true;
    const struct address parts = address_read(slice_str(text));
    return parts.has_port && address_read_port(parts.port, PORT_DIGITS, &place->port) &&
           (parts.host.len == 0 || read_host(parts.host, place));
}

static bool endpoint_matches(const char *end, const struct place *wanted)
{
    struct place place;
    return read_endpoint(end, &place) && (wanted->port < 0 || wanted->port == place.port) &&
           (wanted->host[0] == '\0' || strcmp(wanted->host, place.host) == 0);
}

bool selection_add_connection(struct selection *s, const char *connection)
{
    struct place place;
    if (s->connection_count == SELECTION_MAX || !(is_number(connection) || read_endpoint(connection, &place)))
        return false;
    s->connections[s->connection_count++] = connection;
    return true;
}

bool selection_has_connection(const struct selection *s, uint64_t number, const struct ends *ends)
{
    for (size_t i = 0; i < s->connection_count; i++) {
        const char *text = s->connections[i];
        struct place wanted;
        if (is_number(text)
                ? strtoull(text, NULL, 10) == number
                : ends != NULL && read_endpoint(text, &wanted) &&
                      (endpoint_matches(ends->dialer, &wanted) || endpoint_matches(ends->acceptor, &wanted)))
            return true;
    }
    return s->connection_count == 0;
}

/* ---- subjects ---- */

/* A subscription passes if some message could match both it and a pattern. */
static bool has_subject(const struct selection *s, slice subject, bool is_subscription)
{
    for (size_t i = 0; i < s->subject_count; i++) {
        if (is_subscription ? codec_subject_collide(s->subjects[i], subject)
                            : codec_subject_matches(s->subjects[i], subject))
            return true;
    }
    return false;
}

static bool has_topic(const struct selection *s, slice topic, bool is_filter)
{
    static uint8_t room[CODEC_SUBJECT_ROOM(UINT16_MAX)];
    struct codec_out subject = codec_out_on(room, sizeof(room));
    enum codec_refusal why =
        is_filter ? codec_topic_filter_to_subject(&subject, topic) : codec_topic_to_subject(&subject, topic);
    return why == CODEC_ACCEPTED && has_subject(s, codec_out_slice(&subject), is_filter);
}

static bool has_packet(const struct selection *s, const struct codec_mqtt_event *e)
{
    struct codec_mqtt_filter f;
    if (e->type == CODEC_MQTT_PUBLISH) /* The topic of an alias is unknown, and may be the wanted one. */
        return e->publish.topic.len == 0 || has_topic(s, e->publish.topic, false);
    if (e->type != CODEC_MQTT_SUBSCRIBE && e->type != CODEC_MQTT_UNSUBSCRIBE)
        return false;
    for (slice rest = e->filters.filters;
         codec_mqtt_filter_next(&rest, e->type == CODEC_MQTT_SUBSCRIBE, &f);) {
        if (has_topic(s, f.filter, true))
            return true;
    }
    return false;
}

bool selection_has_event(const struct selection *s, const struct codec_event *e)
{
    if (s->subject_count == 0)
        return true;
    switch (e->protocol) {
    case CODEC_NATS:
        if (e->direction == CODEC_FROM_ACCEPTOR)
            return (e->server.kind == CODEC_SERVER_MSG || e->server.kind == CODEC_SERVER_HMSG) &&
                   has_subject(s, e->server.msg.subject, false);
        if (e->client.kind == CODEC_CLIENT_SUB)
            return has_subject(s, e->client.sub.subject, true);
        return (e->client.kind == CODEC_CLIENT_PUB || e->client.kind == CODEC_CLIENT_HPUB) &&
               has_subject(s, e->client.pub.subject, false);
    case CODEC_NATS_ROUTE:
    case CODEC_NATS_GATEWAY:
    case CODEC_NATS_LEAF:
        if (e->fabric.kind == CODEC_FABRIC_MSG)
            return has_subject(s, e->fabric.msg.subject, false);
        return (e->fabric.kind == CODEC_FABRIC_SUB || e->fabric.kind == CODEC_FABRIC_UNSUB) &&
               has_subject(s, e->fabric.interest.subject, true);
    case CODEC_MQTT:
        return has_packet(s, &e->mqtt);
    default:
        return false;
    }
}
