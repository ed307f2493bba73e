/* event.h: publishes the server's own events, advisories and metrics as typed JSON messages. "[loop]"
 * means the loop that owns `d`; "online" means that it is an online epoch reader. */
#ifndef DELIVERY_EVENT_H
#define DELIVERY_EVENT_H

#include "base/time_text.h"
#include "delivery/delivery.h"
#include <midge/json.h>

enum { EVENT_ID_CHARS = 22 }; /* base 62 */

/* The id and timestamp of an event, shared by its copies when it is published more than once. */
struct event_head {
    char id[EVENT_ID_CHARS + 2], time_room[TIME_TEXT_MAX];
    slice time; /* in time_room */
};
/* [loop] Fills `head` with a random id and the current time. */
void event_head_make(struct delivery *d, struct event_head *head);
/* Writes the fields that start every typed event (type, id, timestamp) into the open object of `w`. */
void event_put_this_head(const struct event_head *head, struct codec_json_writer *w, const char *type);
/* [loop] Like event_put_this_head, with a new id and the current time. */
void event_put_head(struct delivery *d, struct codec_json_writer *w, const char *type);

/* [loop, online] Returns whether the subject may have subscribers; with gateways it always may. If not,
 * the caller can skip building the event. */
bool event_is_wanted(struct delivery *d, struct account *a, slice subject);

/* [loop, online] Publishes `json` in account `a`, also from within a delivery. Does nothing if writing
 * `json` failed. The caller keeps `json`. */
void event_send(struct delivery *d, struct account *a, slice subject, const struct codec_out *json);
/* [loop, online] Like event_send, with the header block `hdr`. */
void event_send_with(struct delivery *d, struct account *a, slice subject, slice hdr,
                     const struct codec_out *json);
/* [loop, online] Like event_send, for a request to the JetStream API that expects no reply. */
void event_send_request(struct delivery *d, struct account *a, slice subject, const struct codec_out *body);

#endif
