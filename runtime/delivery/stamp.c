#include "delivery/stamp.h"

#include "base/letter_case.h"
#include "base/must.h"
#include "delivery/api_guard.h"
#include "account/reply_prefix.h"
#include "interest/subject_set.h"
#include "mqtt/hooks.h"

#include <midge/headers.h>
#include <midge/subject.h>
#include <stdlib.h>

/* ---- subjects ---- */

/* Returns whether this is a reply subject of the kind that gets, pulls, mirrors and sourcing streams use. */
static bool is_inbox(slice subject)
{
    return api_guard_is_inbox(subject) || slice_starts(subject, SLICE_LIT("_GR_.")) ||
           slice_starts(subject, SLICE_LIT("$JS.")) || slice_starts(subject, SLICE_LIT("$JSC."));
}

static bool matches_ignoring_case(const struct subject_set *set, slice subject)
{
    uint8_t room[256], *lower = subject.len <= sizeof room ? room : must_malloc(subject.len);
    memcpy(lower, subject.ptr, subject.len);
    text_to_lower(lower, subject.len);
    const bool matches = subject_set_ask(set, slice_make(lower, subject.len), SLICE_EMPTY).plain;
    if (lower != room)
        free(lower);
    return matches;
}

bool stamp_applies_to_subject(const struct share *s, slice subject)
{
    if (mqtt_topic_of_stored_subject(subject).len > 0)
        subject = mqtt_topic_of_stored_subject(subject);
    if (!stamp_is_enabled_for_account(s) || subject.len == 0 || is_inbox(subject) ||
        slice_starts(subject, SLICE_LIT("$SYS.")) || slice_starts(subject, SLICE_LIT("$MQTT.")) ||
        slice_starts(subject, SLICE_LIT("$NRG.")))
        return false;
    return s->stamps_any_case ? matches_ignoring_case(s->stamped, subject)
                              : subject_set_ask(s->stamped, subject, SLICE_EMPTY).plain;
}

/* ---- messages ---- */

static struct message *use_message_unchanged(struct message *m, struct stamped *room)
{
    room->hdr = (struct codec_out){.grow = array_grow_out};
    room->message.body = NULL;
    return m;
}

static struct message *copy_with_stamp(struct message *m, slice value, struct stamped *room)
{
    slice lines = m->hdr;
    use_message_unchanged(m, room);
    if (value.len == 0 && !stamp_is_in_headers(lines))
        return m;
    const slice status = stamp_next_header_line(&lines);
    codec_out_put(&room->hdr,
                  status.len == 0 || stamp_is_in_headers(status) ? SLICE_LIT("NATS/1.0") : status);
    codec_out_put(&room->hdr, SLICE_LIT("\r\n"));
    stamp_replace_in_headers(&room->hdr, lines, value);
    codec_headers_end(&room->hdr);
    if (!codec_out_ok(&room->hdr))
        return NULL;
    room->message = *m;
    room->message.hdr = codec_out_slice(&room->hdr);
    room->message.body = NULL; /* A shared body would have the old headers, so the copy gets none. */
    message_sizes(&room->message, &room->sizes);
    return &room->message;
}

struct message *stamp_strip(struct message *m, struct stamped *room)
{
    return copy_with_stamp(m, SLICE_EMPTY, room);
}

struct message *stamp_strip_if_too_large(struct message *m, size_t limit, struct stamped *room)
{
    struct message *plain = message_size(m) > limit ? stamp_strip(m, room) : use_message_unchanged(m, room);
    if (plain == NULL || plain == m)
        return m;
    if (slice_eq_str(plain->hdr, "NATS/1.0\r\n\r\n")) {
        plain->hdr = SLICE_EMPTY;
        message_sizes(plain, &room->sizes);
    }
    return message_size(plain) <= limit ? plain : m;
}

/* Also checks the stored subject of a consumer's delivery, because subscribers see that one. */
static bool has_stamped_subject(const struct share *s, const struct message *m)
{
    return stamp_applies_to_subject(s, m->subject) || stamp_applies_to_subject(s, m->shown);
}

struct message *stamp_client_message(const struct share *s, struct message *m, const char *value,
                                     struct stamped *room)
{
    return copy_with_stamp(m, value != NULL && has_stamped_subject(s, m) ? slice_str(value) : SLICE_EMPTY,
                           room);
}

struct message *stamp_leaf_message(const struct share *s, struct message *m, const char *value,
                                   struct stamped *room)
{
    slice stream;
    const bool is_stored = slice_starts(reply_prefix_strip(m->reply), SLICE_LIT("$JS.ACK.")) ||
                           codec_headers_get_unchecked(m->hdr, SLICE_LIT("Nats-Stream"), &stream);
    if (is_inbox(m->subject) && !is_stored)
        return stamp_strip(m, room);
    return is_inbox(m->subject) ? use_message_unchanged(m, room) : stamp_client_message(s, m, value, room);
}

struct message *stamp_on_import(const struct share *s, struct message *m, const struct share *from,
                                slice before, struct stamped *room)
{
    slice earlier;
    /* If the account `from` removes forged stamps, a stamp on an inbox message is genuine, and stays. */
    if (is_inbox(m->subject))
        return stamp_is_enabled_for_account(from) ? use_message_unchanged(m, room) : stamp_strip(m, room);
    if (from == NULL || !has_stamped_subject(s, m))
        return stamp_strip(m, room);
    SCOPED_OUT value = {.grow = array_grow_out};
    if ((stamp_applies_to_subject(from, before) ||
         (m->shown.len > 0 && stamp_applies_to_subject(from, m->shown))) &&
        codec_headers_get_unchecked(m->hdr, SLICE_LIT(STAMP_HEADER), &earlier) && earlier.len > 0 &&
        codec_headers_value_is_valid(earlier)) {
        codec_out_put(&value, earlier);
        codec_out_byte(&value, ' ');
    }
    codec_out_put(&value, SLICE_LIT("(account "));
    stamp_put_escaped_name(&value, from->name);
    codec_out_byte(&value, ')');
    use_message_unchanged(m, room);
    struct message *result = codec_out_ok(&value) ? copy_with_stamp(m, codec_out_slice(&value), room) : NULL;
    return result;
}

void stamp_free_message_copy(struct stamped *room)
{
    body_drop(room->message.body);
    free(room->hdr.ptr);
}
