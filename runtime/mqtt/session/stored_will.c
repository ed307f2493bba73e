/* Keeps a will in its session and record, and asks the server that stored it to check the will's user.
 *
 * The request $MQTT.JSA.<node>.PR.will has a byte that says whether the user is listed in the configuration,
 * the user and the subject with their lengths as varints, and the login. The reply has `success`, or an error
 * with the code 403. It is empty if the other server cannot check the login either, or is of an earlier
 * release. */
#include "client/login_record.h"
#include "base/must.h"
#include "codec/bytes.h"
#include "mqtt/core/clock.h"
#include "mqtt/session/session.h"
#include "store/format/bytes.h"

#include <midge/subject.h>
#include <stdio.h>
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
    copy->user = must_copy_as_string(slice_ptr(user), user.len);
    return copy;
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

/* ---- the check of the will's user ---- */

struct login_record_check mqtt_make_will_login_check(const struct mqtt_account *a, const struct mqtt_will *w)
{
    return (struct login_record_check){.host = a->host->clients,
                                       .account = a->account,
                                       .subject = w->subject,
                                       .record = w->login,
                                       .user = slice_str(w->user),
                                       .configured = w->configured,
                                       .is_leaf = mqtt_settings_now(a->host).hubs > 0};
}

static void on_checked(struct mqtt_session *s, void *, struct mqtt_js_response *answer)
{
    enum { FORBIDDEN = 403 };
    if (s->will != NULL && answer->has_error && answer->error.code == FORBIDDEN)
        s->will->site_verdict = MQTT_SITE_REFUSES;
    else if (s->will != NULL && answer->success)
        s->will->site_verdict = MQTT_SITE_ALLOWS;
}

void mqtt_request_will_login_check(struct mqtt_session *s)
{
    char subject[MQTT_NAME];
    SCOPED_BUF body = {0};
    snprintf(subject, sizeof subject, "$MQTT.JSA.%s.PR.will", s->lifecycle.origin);
    buf_u8(&body, s->will->configured);
    buf_uv(&body, strlen(s->will->user));
    buf_slice(&body, slice_str(s->will->user));
    buf_uv(&body, s->will->subject.len);
    buf_slice(&body, s->will->subject);
    buf_slice(&body, s->will->login);
    const struct mqtt_request q = {.kind = "HR",
                                   .subject = slice_str(subject),
                                   .body = buf_view(&body),
                                   .timeout = 2 * MQTT_HANDOVER_TIMEOUT};
    if (body.failed)
        s->abandoned = true; /* The login fails, and the record keeps the will. */
    else
        mqtt_session_request(s, &q, on_checked, NULL);
}

slice mqtt_serve_will_login_check(const struct mqtt_account *a, slice request)
{
    struct byte_reader r = byte_reader_of(request);
    struct login_record_check check = {
        .host = a->host->clients, .account = a->account, .is_leaf = mqtt_settings_now(a->host).hubs > 0};
    check.configured = take_u8(&r) != 0;
    check.user = take_bytes(&r, take_uv(&r));
    check.subject = take_bytes(&r, take_uv(&r));
    check.record = take_bytes(&r, reader_left(&r));
    if (r.bad || !codec_subject_is_valid(check.subject) ||
        login_record_is_account_loading(check.host, check.record))
        return SLICE_LIT("{}");
    if (login_record_refusal(&check) != NULL)
        return SLICE_LIT("{\"error\":{\"code\":403}}");
    return check.incomplete ? SLICE_LIT("{}") : SLICE_LIT("{\"success\":true}");
}
