#include "delivery/message.h"

#include "codec/bytes.h"
#include "codec/sink.h"
#include "delivery/train.h"

/* Payloads of this size or more are shared between outboxes. Smaller ones are copied. */
#define SHARE_MIN 16384
_Static_assert(TRAIN_BYTES_MAX <= SHARE_MIN, "no message of a train gets a body");

static inline uint8_t *put(uint8_t *p, slice s)
{
    bytes_copy(p, s.ptr, s.len);
    return p + s.len;
}

static inline slice number(size_t n, char buf[11])
{
    return sink_digits_in((uint8_t *)buf, 11, (uint32_t)n); /* No message has 4 GiB. */
}

void message_sizes(struct message *m, struct message_sizes *room)
{
    m->hdr_text = m->hdr.len > 0 ? number(m->hdr.len, room->text[0]) : SLICE_EMPTY;
    m->size_text = number(message_size(m), room->text[1]);
}

static struct body *make_body(struct message *m)
{
    struct body *b = body_new(message_size(m) + 2);
    if (b == NULL)
        return NULL;
    uint8_t *p = b->bytes;
    if (m->hdr.len > 0)
        p = put(p, m->hdr);
    uint8_t *data = p;
    if (m->data.len > 0)
        p = put(p, m->data);
    put(p, SLICE_LIT("\r\n"));
    m->hdr.ptr = b->bytes;
    m->data.ptr = data;
    return m->body = b;
}

static inline struct body *share(struct message *m)
{
    return m->body != NULL || message_size(m) < SHARE_MIN ? m->body : make_body(m);
}

struct body *message_share(struct message *m)
{
    return share(m);
}

/* Writes the MSG or HMSG line with its CRLF, and returns its end. `p` must have line_room bytes. */
static uint8_t *put_line(uint8_t *p, const struct message *m, slice sid, bool hmsg)
{
    char text[11];
    p = put(p, hmsg ? SLICE_LIT("HMSG ") : SLICE_LIT("MSG "));
    p = put(p, message_shown(m));
    *p++ = ' ';
    p = put(p, sid);
    *p++ = ' ';
    if (m->reply.len > 0) {
        p = put(p, m->reply);
        *p++ = ' ';
    }
    if (hmsg) {
        p = put(p, m->hdr_text);
        *p++ = ' ';
        p = put(p, m->size_text);
    } else {
        p = put(p, m->hdr.len == 0 ? m->size_text : number(m->data.len, text));
    }
    *p++ = '\r';
    *p++ = '\n';
    return p;
}

/* Returns an upper bound for the length of this message's line. */
static size_t line_room(const struct message *m, slice sid)
{
    return 5 + message_shown(m).len + 1 + sid.len + 1 + m->reply.len + 1 + m->hdr_text.len + 1 +
           m->size_text.len + 2;
}

static __attribute__((noinline)) void frame_general(struct message *m, slice sid, bool hmsg,
                                                    struct outbox *to, struct touched *t)
{
    struct body *shared = share(m);
    size_t size = m->data.len + (hmsg ? m->hdr.len : 0);
    uint8_t *at = outbox_room(to, line_room(m, sid) + (shared != NULL ? 0 : size + 2));
    if (at == NULL) {
        outbox_touch(to, t); /* The outbox's loop must notice the allocation failure. */
        return;
    }
    uint8_t *end = put_line(at, m, sid, hmsg);
    if (shared == NULL) {
        if (hmsg)
            end = put(end, m->hdr);
        if (m->data.len > 0)
            end = put(end, m->data);
        *end++ = '\r';
        *end++ = '\n';
    }
    outbox_put(to, (size_t)(end - at), t);
    if (shared != NULL)
        outbox_put_body(to, shared, hmsg ? m->hdr.ptr : m->data.ptr, size + 2, t);
    to->msgs++;
    to->bytes += size;
}

/* Like put, optimized for texts that mostly have one to three characters. */
static inline uint8_t *put_short(uint8_t *p, slice s)
{
    if (s.len > 3)
        return put(p, s);
    if (s.len > 0) {
        p[s.len / 2] = s.ptr[s.len / 2];
        p[s.len - 1] = s.ptr[s.len - 1];
        p[0] = s.ptr[0];
    }
    return p + s.len;
}

/* Writes the frame of a small message, as most are. `before` has the headers if they are not part of the
 * item's payload. */
static inline __attribute__((always_inline)) void frame_small(const struct train_item *m, slice before,
                                                              slice sid, bool hmsg, struct outbox *to,
                                                              struct touched *t)
{
    static const uint8_t verb[] = {'M', 'S', 'G', ' '};
    size_t room = sizeof "HMSG     \r\n\r\n" + m->subject.len + sid.len + m->reply.len +
                  (hmsg ? m->hdr_text.len : 0) + m->size_text.len + before.len + m->payload.len;
    uint8_t *at = outbox_room(to, room), *p = at;
    if (at == NULL) {
        outbox_touch(to, t); /* The outbox's loop must notice the allocation failure. */
        return;
    }
    if (hmsg)
        *p++ = 'H';
    memcpy(p, verb, sizeof verb);
    p = put(p + sizeof verb, m->subject);
    *p++ = ' ';
    p = put_short(p, sid);
    *p++ = ' ';
    if (m->reply.len > 0) {
        p = put(p, m->reply);
        *p++ = ' ';
    }
    if (hmsg) {
        p = put_short(p, m->hdr_text);
        *p++ = ' ';
    }
    p = put_short(p, m->size_text);
    *p++ = '\r';
    *p++ = '\n';
    p = put(put(p, before), m->payload);
    *p++ = '\r';
    *p++ = '\n';
    outbox_put(to, (size_t)(p - at), t);
    to->msgs++;
    to->bytes += before.len + m->payload.len;
}

static __attribute__((noinline)) void frame_with_headers(struct message *m, slice sid, bool hmsg,
                                                         struct outbox *to, struct touched *t)
{
    if (!hmsg || m->body != NULL || message_size(m) >= SHARE_MIN) {
        frame_general(m, sid, hmsg, to, t);
        return;
    }
    const struct train_item item = {.subject = message_shown(m),
                                    .reply = m->reply,
                                    .payload = m->data,
                                    .size_text = m->size_text,
                                    .hdr_text = m->hdr_text};
    frame_small(&item, m->hdr, sid, true, to, t);
}

void message_frame(struct message *m, slice sid, bool hmsg, struct outbox *to, struct touched *t)
{
    if (m->hdr.len > 0) {
        frame_with_headers(m, sid, hmsg, to, t);
    } else if (m->body != NULL || m->data.len >= SHARE_MIN || hmsg) {
        frame_general(m, sid, hmsg, to, t);
    } else {
        const struct train_item item = {
            .subject = message_shown(m), .reply = m->reply, .payload = m->data, .size_text = m->size_text};
        frame_small(&item, SLICE_EMPTY, sid, false, to, t);
    }
}

void message_write_train_to_outbox(struct message_train train, slice sid, bool headers, struct outbox *to,
                                   struct touched *t)
{
    for (size_t i = 0; i < train.count && to->state == OUTBOX_OPEN; i++) {
        /* A local copy lets the compiler assume that writing the frame does not change the item. */
        const struct train_item item = train.items[i];
        if (item.hdr_size == 0) {
            frame_small(&item, SLICE_EMPTY, sid, false, to, t);
        } else if (headers) {
            frame_small(&item, SLICE_EMPTY, sid, true, to, t);
        } else {
            struct message m = message_train_at(train, i);
            frame_general(&m, sid, false, to, t);
        }
    }
}
