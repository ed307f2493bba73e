/* Converts a session between its two forms: a consumer for each filter, and one queue.
 *
 * Both directions take the same steps, and the next login or reaper that loads the record continues an
 * interrupted run:
 *
 *   1. Read the positions of the present form.
 *   2. Save the record with the new form at those positions. It still names the old form as a leftover.
 *   3. Create the new form. The leftover has kept the messages until now.
 *   4. Delete the leftover, and save the record without it.
 *
 * A login that cannot create the consumers in step 3 converts the session back to its queue. */
#include "mqtt/session/queue_private.h"

static bool has_consumers(const struct mqtt_session *s)
{
    MQTT_EACH_FILTER(s, f)
    {
        if (f->group.len == 0 && (f->feeds[0] != NULL || f->feeds[1] != NULL))
            return true;
    }
    return s->pubrel != NULL || s->strays != NULL;
}

enum mqtt_form mqtt_session_form(const struct mqtt_session *s)
{
    bool consumers = has_consumers(s);
    if (s->queue_left || (s->reader != NULL && consumers))
        return MQTT_FORM_BOTH;
    return s->reader != NULL ? MQTT_FORM_QUEUE : consumers ? MQTT_FORM_CONSUMERS : MQTT_FORM_NONE;
}

bool mqtt_form_is_wanted(const struct mqtt_account *a, enum mqtt_form form)
{
    return form == MQTT_FORM_NONE || (form == MQTT_FORM_CONSUMERS && !a->host->converts_consumers) ||
           form == (mqtt_uses_queues(a) ? MQTT_FORM_QUEUE : MQTT_FORM_CONSUMERS);
}

/* Returns whether the session is to stay in this form (a queue, or consumers), so that no conversion is
 * needed. */
static bool is_final(const struct mqtt_session *s, enum mqtt_form form)
{
    return s->keeps_queue ? form == MQTT_FORM_QUEUE : mqtt_form_is_wanted(s->account, form);
}

/* ---- step 2. These return false on allocation failure. ---- */

static void switch_to_queue(struct mqtt_session *s)
{
    s->queued = true;
    mqtt_feed_new(s, MQTT_FEED_QUEUE, NULL, NULL);
    for (struct mqtt_entry *e = s->queue.publishes.first; e != NULL; e = e->next) {
        if (e->source.feed != NULL && !e->source.feed->shared)
            mqtt_entry_set_feed(s, e, s->reader);
    }
    MQTT_EACH_FILTER(s, f)
    {
        for (size_t part = 0; part < 2 && f->group.len == 0; part++) {
            struct mqtt_feed *old = f->feeds[part];
            if (old == NULL)
                continue;
            f->positions[part] = old->cursor > old->floor ? old->cursor : old->floor;
            if (old->maybe_sent > f->positions[part] && old->maybe_sent > s->reader->maybe_sent)
                s->reader->maybe_sent = old->maybe_sent;
            mqtt_feed_new(s, MQTT_FEED_STRAY, NULL, old->consumer);
            mqtt_feed_close(old);
        }
    }
    s->adopted = false;
}

/* A filter whose queue is gone, and whose position was never saved, starts at the end of the stream. */
static void switch_to_consumers(struct mqtt_session *s)
{
    bool is_exact = s->reader->state == MQTT_FEED_READY;
    mqtt_reader_leave(s);
    s->queued = false;
    s->queue_left = true;
    if (s->queue.releases.count > 0 && s->pubrel == NULL)
        mqtt_feed_new(s, MQTT_FEED_PUBREL, NULL, NULL);
    MQTT_EACH_FILTER(s, f)
    {
        mqtt_filter_adjust_feeds(s, f);
        for (size_t part = 0; part < mqtt_filter_parts(f); part++) {
            struct mqtt_feed *feed = f->feeds[part];
            feed->cursor = feed->accepted = mqtt_filter_position(s, f, part);
            feed->consumer->start = is_exact || feed->cursor > 0 ? mqtt_filter_floor(s, f, part) + 1 : 0;
        }
    }
    for (struct mqtt_entry *e = s->queue.publishes.first; e != NULL; e = e->next) {
        if (e->source.feed == s->reader)
            mqtt_entry_set_feed(s, e, e->filter != NULL ? e->filter->feeds[e->parent] : NULL);
    }
    mqtt_feed_close(s->reader);
}

/* ---- the steps ---- */

static void continue_conversion(struct mqtt_session *s);

static void save_and_continue(struct mqtt_session *s)
{
    mqtt_session_save(s, true);
    mqtt_session_then(s, continue_conversion);
}

/* Deletes the session's old form, which is its former consumers or its former queue. */
static void delete_leftover(struct mqtt_session *s)
{
    while (s->strays != NULL)
        mqtt_feed_delete(s->strays);
    if (s->queued && s->pubrel != NULL)
        mqtt_feed_delete(s->pubrel);
    for (const struct mqtt_entry *e = s->queue.releases.first; !s->queued && e != NULL; e = e->next)
        mqtt_queue_store_pubrel(s, e->id);
    mqtt_delete_left_queue(s);
}

static bool is_ready(const struct mqtt_session *s)
{
    if (s->queued)
        return s->reader->state == MQTT_FEED_READY;
    MQTT_EACH_FILTER(s, f)
    {
        for (size_t part = 0; part < mqtt_filter_parts(f); part++) {
            if (f->feeds[part] == NULL || f->feeds[part]->state != MQTT_FEED_READY)
                return false;
        }
    }
    return s->pubrel == NULL || s->pubrel->state == MQTT_FEED_READY;
}

static bool lacks_consumer(const struct mqtt_session *s)
{
    MQTT_EACH_FILTER(s, f)
    {
        for (size_t part = 0; part < mqtt_filter_parts(f); part++) {
            if (f->feeds[part] != NULL && f->feeds[part]->state == MQTT_FEED_CREATE)
                return true;
        }
    }
    return s->pubrel != NULL && s->pubrel->state == MQTT_FEED_CREATE;
}

static bool can_return_to_queue(const struct mqtt_session *s)
{
    return s->client != NULL && !s->abandoned && s->queue_left && !s->keeps_queue &&
           mqtt_link_is_known(s->account) && lacks_consumer(s);
}

static void return_to_queue(struct mqtt_session *s)
{
    client_log(s->client, LOG_WRN,
               "The session keeps its queue, because its consumers could not be created. Check "
               "max_consumers: a Go server would lose its messages");
    s->keeps_queue = true;
    s->queue_left = false;
    switch_to_queue(s);
    mqtt_session_then(s, save_and_continue);
}

/* Chooses the next step of the conversion. A Go server keeps open PUBRELs only in their consumer, so such a
 * session is not converted until its client has completed them. */
static void choose_conversion_step(struct mqtt_session *s)
{
    enum mqtt_form form = mqtt_session_form(s);
    bool queue_is_gone = s->queued && s->reader->state == MQTT_FEED_FAILED;
    bool has_pubrels = form == MQTT_FORM_CONSUMERS && s->pubrel != NULL && s->pubrel->backlog > 0;
    if (can_return_to_queue(s)) {
        return_to_queue(s);
    } else if (s->abandoned || (!queue_is_gone && !is_ready(s))) {
        s->abandoned |= form == MQTT_FORM_BOTH || s->client == NULL;
        s->converted(s);
    } else if (has_pubrels || (!queue_is_gone && is_final(s, form))) {
        s->converted(s);
    } else {
        if (form == MQTT_FORM_BOTH && !queue_is_gone)
            delete_leftover(s);
        else if (s->queued)
            switch_to_consumers(s);
        else
            switch_to_queue(s);
        mqtt_session_then(s, save_and_continue);
    }
}

static void sync_unless_shared(struct mqtt_feed *f)
{
    if (!f->shared)
        mqtt_feed_sync(f);
}

static void continue_conversion(struct mqtt_session *s)
{
    bool exists = s->lifecycle.form != MQTT_FORM_LOST;
    if (s->abandoned || (exists && is_final(s, mqtt_session_form(s)))) {
        s->converted(s);
        return;
    }
    if (mqtt_load_read_permissions(s)) {
        mqtt_session_then(s, continue_conversion);
        return;
    }
    mqtt_each_feed(s, sync_unless_shared);
    mqtt_session_then(s, choose_conversion_step);
}

void mqtt_session_prepare(struct mqtt_session *s)
{
    if (mqtt_session_form(s) == MQTT_FORM_NONE)
        s->queued = mqtt_uses_queues(s->account);
    s->adopted &= !s->queued;
    MQTT_EACH_FILTER(s, f)
    {
        mqtt_filter_adjust_feeds(s, f);
    }
}

void mqtt_session_convert(struct mqtt_session *s, mqtt_step *next)
{
    s->converted = next;
    continue_conversion(s);
}
