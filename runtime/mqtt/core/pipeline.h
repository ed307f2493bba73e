/* pipeline.h: the messages that one publisher has in flight to a stream, which must store them in order.
 *
 * The owner sends each message at once. After a transient error or a timeout it resends only the oldest
 * message, and resends the others once that is stored. Messages leave a pipeline only from its front, so
 * their outcomes are reported in order. The owners, session/writer.c and publish/capture.c, decide how a
 * message is sent, and when to give up.
 *
 * Owner thread: `loop`. A pipeline exists only while it has a message. */
#ifndef MQTT_CORE_PIPELINE_H
#define MQTT_CORE_PIPELINE_H

#include "base/list.h"
#include "mqtt/core/core.h"
#include "mqtt/format/message.h"

/* The timeout for a stream's reply. */
#define MQTT_SILENCE (2 * NS_PER_SECOND)

/* A message in a pipeline. The owner allocates a struct that has this as its first member. */
struct mqtt_piped {
    struct mqtt_piped *next;
    /* The request in flight. It is NULL once the outcome is known, and while the message awaits a retry. */
    struct mqtt_pending_request *call;
    struct mqtt_message *message; /* a reference */
    size_t size;                  /* the memory that the message and its owner's struct use, in bytes */
    uint32_t number; /* The publisher's sequence number, by which the stream detects gaps and retries. */
    bool has_ended;
};

struct mqtt_pipeline {
    struct mqtt_account *account;
    struct net_loop *loop;
    struct mqtt_piped *first, *last;
    struct mqtt_pending_request *pause; /* the timer for the owner's next step, or NULL */
    /* When the first message reached the front of the pipeline, and when it was last sent. */
    int64_t progress_at, tried_at;
};

/* Returns an empty pipeline. If *publisher is 0, sets it to a random ID. */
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
static inline int64_t mqtt_pipeline_head_age(const struct mqtt_pipeline *p)
{
    return p->loop->now - p->progress_at;
}

/* Returns whether the first message has had no reply for `silence` ns, plus the time to transmit it. */
static inline bool mqtt_pipeline_is_overdue(const struct mqtt_pipeline *p, int64_t silence)
{
    enum { NS_PER_BYTE = 6000 };
    return p->loop->now - p->tried_at >= silence + (int64_t)p->first->size * NS_PER_BYTE;
}

/* Restarts the pipeline's timer, which calls `fn` with the pipeline after `delay`. Returns false on
 * allocation failure or after the loop has stopped. */
static inline bool mqtt_pipeline_pause(struct mqtt_pipeline *p, int64_t delay, mqtt_reply_fn *fn)
{
    mqtt_cancel(&p->pause);
    return mqtt_pause(p->account, p->loop, delay, fn, p, &p->pause);
}

#endif
