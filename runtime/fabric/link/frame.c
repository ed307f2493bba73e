#include "fabric/link/frame.h"

#include "delivery/stamp.h"
#include "base/must.h"
#include "delivery/mapped_reply.h"
#include "delivery/peers.h"
#include "delivery/targets.h"

#include <stdlib.h>

/* ---- to a peer ---- */

/* Returns the pseudo queue groups and the real ones, separated by spaces. The caller frees the text. */
static char *join_queue_groups(struct frame_marks marks, const slice *names, size_t count, size_t *len)
{
    const size_t referred = marks.referral != NULL ? marks.referral->len : 0;
    size_t need = marks.first.len + 1 + referred + 1 + sizeof PEERS_UNREQUESTED + PEERS_NUMBER_TEXT;
    char number[PEERS_NUMBER_TEXT];
    for (size_t i = 0; i < count; i++)
        need += names[i].len + 1;
    char *text = must_malloc(need);
    memcpy(text, slice_ptr(marks.first), marks.first.len);
    *len = marks.first.len;
    if (referred > 0) {
        if (*len > 0)
            text[(*len)++] = ' ';
        memcpy(text + *len, marks.referral->names, referred);
        *len += referred;
    }
    for (size_t i = !marks.unrequested; i <= count + (marks.number != 0); i++) {
        const slice name = i == 0       ? SLICE_LIT(PEERS_UNREQUESTED)
                           : i <= count ? names[i - 1]
                                        : peers_encode_message_number(marks.number, number);
        if (*len > 0)
            text[(*len)++] = ' ';
        memcpy(text + *len, name.ptr, name.len);
        *len += name.len;
    }
    return text;
}

static bool has_other_subject(const struct message *m)
{
    return m->shown.len > 0 && !slice_eq(m->shown, m->subject);
}

enum { ASCII_SUBSTITUTE = 0x1a };

/* Returns the frame's reply subject. For a consumer's delivery it appends "@" and the subject that clients
 * see. That text is allocated, and the caller frees `*made`. */
static slice reply_for(const struct message *m, char **made)
{
    slice reply = m->mapped_reply.len > 0 ? m->mapped_reply : m->reply;
    *made = NULL;
    if (!has_other_subject(m))
        return reply;
    char *text = *made = must_malloc(reply.len + 1 + m->shown.len);
    if (reply.len > 0)
        memcpy(text, reply.ptr, reply.len);
    text[reply.len] = '@';
    char *shown = memcpy(text + reply.len + 1, m->shown.ptr, m->shown.len), *end = shown + m->shown.len;
    /* No line can carry a carriage return, and the consumer would offer this message for ever. Omitting the
     * byte could give a subject that the publisher may not use. */
    while ((shown = memchr(shown, '\r', (size_t)(end - shown))) != NULL)
        *shown = ASCII_SUBSTITUTE;
    return slice_make(text, reply.len + 1 + m->shown.len);
}

void frame_fill(struct codec_fabric_event *e, struct frame_texts *texts, const struct delivery_frame *to,
                struct frame_marks marks, const struct message *m)
{
    size_t len = 0, count = to->group_count + (marks.first.len > 0) + marks.unrequested +
                            (marks.number != 0) + (marks.referral != NULL ? marks.referral->count : 0);
    slice reply = reply_for(m, &texts->reply);
    texts->queues = count == 0 ? NULL : join_queue_groups(marks, to->groups, to->group_count, &len);
    e->kind = CODEC_FABRIC_MSG;
    e->msg.subject = m->subject;
    e->msg.reply = reply;
    e->msg.queues = slice_make(texts->queues, len);
    e->msg.queue_count = count;
    e->msg.size = (uint32_t)message_size(m);
    e->msg.hdr_size = (uint32_t)m->hdr.len;
}

void frame_texts_free(struct frame_texts *texts)
{
    free(texts->queues);
    free(texts->reply);
}

struct message *frame_strip_stamp_if_too_large(const struct link *l, struct message *m, size_t limit,
                                               struct stamped *room)
{
    struct message *fitted = stamp_strip_if_too_large(m, limit, room);
    if (fitted != m)
        log_limited_key(l->params->log, LOG_WRN, SLICE_LIT("stamp payload"),
                        "A message goes to a Go server without its " STAMP_HEADER
                        " header, with which it would exceed the max_payload of %zu",
                        limit);
    return fitted;
}

/* ---- from a peer ---- */

/* Splits a reply of the form "<ack reply>@<subject>" into the ack reply and the subject that clients see. */
static void split_reply(struct message *m)
{
    size_t dots = 0;
    if (!slice_starts(m->reply, SLICE_LIT("$JS.ACK.")))
        return;
    for (size_t i = 0; i < m->reply.len; i++) {
        dots += m->reply.ptr[i] == '.';
        if (dots >= 8 && m->reply.ptr[i] == '@') {
            m->shown = slice_from(m->reply, i + 1);
            m->reply.len = i;
            return;
        }
    }
}

void frame_read(struct frame_message *f, struct origin *from, const struct codec_fabric_msg *in,
                slice payload, struct body *body)
{
    slice rest = in->queues;
    size_t room = countof(f->here);
    slice *groups = in->queue_count <= room ? f->here : must_malloc(in->queue_count * sizeof *groups);
    from->groups = groups;
    from->group_count = 0;
    for (size_t i = 0; i < in->queue_count && codec_fabric_queue_next(&rest, &groups[from->group_count]);
         i++) {
        if (slice_eq(groups[from->group_count], SLICE_LIT(PEERS_UNREQUESTED)))
            from->unrequested = true;
        else
            from->group_count++;
    }
    f->message = (struct message){.subject = in->subject,
                                  .reply = in->reply,
                                  .hdr = slice_first(payload, in->hdr_size),
                                  .data = slice_from(payload, in->hdr_size),
                                  .body = body};
    message_sizes(&f->message, &f->sizes);
    bool far = is_mapped_reply(in->reply);
    if (far)
        f->message.reply = slice_from(in->reply, MAPPED_REPLY_LEN);
    from->unrequested |= slice_starts(f->message.reply, SLICE_LIT("$JS.ACK."));
    split_reply(&f->message);
    if (far)
        f->message.mapped_reply = slice_first(in->reply, MAPPED_REPLY_LEN + f->message.reply.len);
    if (mqtt_copy_is_announced(f->message.hdr))
        mqtt_hooks.delivery.receive(from, &f->message, &f->capture);
}

void frame_read_free(struct frame_message *f, struct origin *from)
{
    if (from->groups != f->here)
        free((void *)(uintptr_t)from->groups);
}
