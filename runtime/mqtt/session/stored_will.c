/* The copy of a will that a session and its record keep. */
#include "codec/bytes.h"
#include "mqtt/session/session.h"

#include <stdlib.h>

enum {
    STORED_WILL_MAX = 1 << 18,
    RECORD_BYTES = 1024 /* The size of a record without its will and filters. */
};

struct mqtt_will *mqtt_will_copy(const struct mqtt_will *w, slice user)
{
    struct mqtt_will *copy =
        malloc(sizeof *w + w->subject.len + w->payload.len + w->properties.len + w->login.len);
    if (copy == NULL)
        return NULL;
    uint8_t *at = copy->bytes;
    *copy = *w;
    copy->subject = bytes_keep(&at, w->subject);
    copy->payload = bytes_keep(&at, w->payload);
    copy->properties = bytes_keep(&at, w->properties);
    copy->login = bytes_keep(&at, w->login);
    copy->user = strndup((const char *)slice_ptr(user), user.len);
    if (copy->user != NULL)
        return copy;
    free(copy);
    return NULL;
}

/* A user who may write records must not reach the server's own subjects through a stored will. Those subjects
 * begin with "$" and a capital letter. "$SYS/broker" is allowed, because a mosquitto bridge has its will
 * there. */
bool mqtt_will_is_storable(const struct mqtt_host *h, const struct mqtt_will *w)
{
    slice to = w->subject;
    size_t size = to.len + w->payload.len + w->properties.len;
    if (to.ptr[0] == '$' && (to.len < 2 || to.ptr[1] < 'a') && !slice_starts(to, SLICE_LIT("$SYS.broker.")))
        return false;
    /* With other servers the record must fit into max_payload. The filters may take two thirds of it, and
     * base64 makes the will longer. */
    return h == NULL ||
           (size <= STORED_WILL_MAX && (h->alone || 5 * (size + w->login.len) + RECORD_BYTES <=
                                                        (size_t)client_settings(h->clients)->max_payload));
}

void mqtt_will_free(struct mqtt_will *w)
{
    if (w != NULL)
        free(w->user);
    free(w);
}
