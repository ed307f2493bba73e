/* pipeline.h: the messages that one publisher has in flight to a stream, which must store them in order.
 *
 * The owner sends each message at once. After a transient error or a missing reply it repeats only the first.
 * When that has been stored, it sends the others again. Messages leave a pipeline only from its front, so
 * their outcomes are reported in order. session/writer.c and publish/capture.c decide how a message is sent,
 * and when to give up.
 *
 * Owner thread: `loop`. A pipeline exists only while it has a message. */
#ifndef MQTT_CORE_PIPELINE_H
#define MQTT_CORE_PIPELINE_H

#include "base/list.h"
#include "mqtt/core/core.h"
#include "mqtt/format/message.h"

/* A reply that takes this long is missing. */
#define MQTT_SILENCE (2 * NS_PER_SECOND)

/* The first member of the owner's heap struct for a message in a pipeline. */
struct mqtt_piped {
    struct mqtt_piped *next;
    /* The request in flight, or NULL if the message has ended or waits for another attempt. */
    struct mqtt_pending_request *call;
    struct mqtt_message *message; /* a reference */
    size_t size;                  /* the bytes of memory that the owner holds for it */
    uint32_t number; /* The message's position, by which the stream's leader detects gaps and repeats. */
    bool has_ended;
};

struct mqtt_pipeline {
    struct mqtt_account *account;
    struct net_loop *loop;
    struct mqtt_piped *first, *last;
    struct mqtt_pending_request *pause; /* the wait before the owner's next step, or NULL */
    /* When the first message reached the head of the queue, and when it was last sent. */
    int64_t progress_at, tried_at;
};

/* Gives the publisher a random ID if it has none yet. */
static inline struct mqtt_pipeline mqtt_make_pipeline(struct mqtt_account *a, struct net_loop *l,
                                                      uint64_t *publisher)
{
    if (*publisher == 0)
        env_random(l->env, publisher, sizeof *publisher);
    return (struct mqtt_pipeline){.account = a, .loop = l, .progress_at = l->now, .tried_at = l->now};
}

/* The entry takes over the reference to `m`. `owner_size` is the size of the struct that embeds the entry. */
static inline struct mqtt_piped mqtt_make_pipeline_entry(struct mqtt_message *m, uint32_t number,
                                                         size_t owner_size)
{
    return (struct mqtt_piped){
        .message = m, .size = owner_size + m->subject.len + mqtt_message_size(m), .number = number};
}

/* Removes the first message, and cancels its request. The caller drops the message and frees the struct. */
static inline void mqtt_pipeline_pop(struct mqtt_pipeline *p)
{
    mqtt_cancel(&p->first->call);
    p->first = p->first->next;
    p->progress_at = p->tried_at = p->loop->now;
}

/* Returns for how many ns the first message has been at the front. */
static inline int64_t mqtt_pipeline_waited(const struct mqtt_pipeline *p)
{
    return p->loop->now - p->progress_at;
}

/* Returns whether the first message has had no reply for `silence` ns, plus the time to transmit it. */
static inline bool mqtt_pipeline_is_overdue(const struct mqtt_pipeline *p, int64_t silence)
{
    enum { NS_PER_BYTE = 6000 };
    return p->loop->now - p->tried_at >= silence + (int64_t)p->first->size * NS_PER_BYTE;
}

/* Replaces the pause by one that calls `fn` with the pipeline. Returns false like mqtt_pause. */
static inline bool mqtt_pipeline_pause(struct mqtt_pipeline *p, int64_t delay, mqtt_reply_fn *fn)
{
    mqtt_cancel(&p->pause);
    return mqtt_pause(p->account, p->loop, delay, fn, p, &p->pause);
}

#endif
