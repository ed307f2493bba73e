/* The consumer's info document (jetstream-api.md 9.2). */
#include "jetstream/consumer/consumer_private.h"
#include "jetstream/consumer/figures.h"
#include "jetstream/consumer/problems.h"

static void put_position(struct codec_json_writer *w, const char *key, struct consumer_position p,
                         int64_t active)
{
    codec_json_key(w, slice_str(key));
    codec_json_object(w);
    codec_json_put_uint(w, "consumer_seq", p.consumer);
    codec_json_put_uint(w, "stream_seq", p.stream);
    if (active != STORE_TIME_NONE)
        js_time_put(w, "last_active", active);
    codec_json_object_end(w);
}

/* Writes priority_groups. Only the first of several groups is listed. */
static void put_group(struct codec_json_writer *w, const struct consumer *c)
{
    codec_json_key(w, SLICE_LIT("priority_groups"));
    codec_json_array(w);
    codec_json_object(w);
    codec_json_put_string(w, "group", c->config.priority_groups.items[0]);
    if (is_pinned(c))
        codec_json_put_string(w, "pinned_client_id", slice_make(c->pin, PIN_ID));
    js_time_put(w, "pinned_ts", c->pinned_at);
    codec_json_object_end(w);
    codec_json_array_end(w);
}

static void put_cluster(struct codec_json_writer *w, slice cluster)
{
    if (cluster.len == 0)
        return;
    codec_json_key(w, SLICE_LIT("cluster"));
    codec_json_raw(w, cluster);
}

/* Returns the ack floor that the info shows. A message that is parked for its key occupies a consumer
 * sequence, which holds the stored floor back by an amount that depends on timing. So an ordered consumer
 * shows the floor just below the oldest delivery that awaits an ack. */
static struct consumer_position shown_floor(const struct consumer_state *s, enum consumer_order_by order_by)
{
    if (order_by == ORDER_BY_NOTHING)
        return s->floor;
    uint64_t oldest = s->delivered.consumer + 1, left = consumer_state_unacked(s);
    for (const struct seqmap_entry *e = seqmap_after(&s->pending, 0); e != NULL && left > 0 && e->a < oldest;
         e = seqmap_after(&s->pending, e->key)) {
        if (consumer_is_mark(e->b))
            continue;
        uint64_t waited = remarks_get(&s->remarks, REMARK_WAITED, e->key).a,
                 first = waited > 0 ? waited : e->a;
        oldest = first < oldest ? first : oldest;
        left--;
    }
    return oldest > s->floor.consumer ? (struct consumer_position){oldest - 1, s->floor.stream} : s->floor;
}

/* Returns the delivered position, with the stream sequence advanced past the non-matching messages that the
 * consumer has skipped. The Go server's monitoring shows that position for a replicated consumer. */
static struct consumer_position passed_position(const struct consumer_state *s)
{
    uint64_t next = remarks_get(&s->remarks, REMARK_PASSED, REMARK_ONLY).a;
    return next > s->delivered.stream ? (struct consumer_position){s->delivered.consumer, next - 1}
                                      : s->delivered;
}

/* The result omits removed messages that stay pending only to block their ordering keys. */
static uint64_t num_ack_pending_for_info(const struct consumer_state *s)
{
    const uint64_t unacked = consumer_state_unacked(s), gone = remarks_of(&s->remarks, REMARK_GONE)->count;
    return unacked > gone ? unacked - gone : 0;
}

static struct consumer_figures current_figures(const struct consumer *c, bool monitors)
{
    const struct consumer_state *s = state_of(c);
    return (struct consumer_figures){.delivered = monitors && c->sink->decided != NULL ? passed_position(s)
                                                                                       : s->delivered,
                                     .floor = shown_floor(s, c->settings.order_by),
                                     .last_delivery = c->last_delivery,
                                     .last_ack = c->last_ack,
                                     .ack_pending = num_ack_pending_for_info(s),
                                     .redelivered = c->config.max_deliver == 1 ? 0 : s->redelivered.count,
                                     .waiting = (uint64_t)c->waiting.count,
                                     .pending = num_pending_at_most(c)};
}

struct consumer_figures consumer_follower_figures(const struct consumer_config *c,
                                                  const struct consumer_state *s)
{
    return (struct consumer_figures){.delivered = passed_position(s),
                                     .floor = shown_floor(s, consumer_settings_of(c).order_by),
                                     .last_delivery = STORE_TIME_NONE,
                                     .last_ack = STORE_TIME_NONE,
                                     .ack_pending = num_ack_pending_for_info(s),
                                     .redelivered = s->redelivered.count,
                                     .pending = s->waiting};
}

/* Writes the consumer's positions and its counts of outstanding messages and pull requests. */
static void put_progress(struct codec_json_writer *w, struct consumer_figures f)
{
    put_position(w, "delivered", f.delivered, f.last_delivery);
    put_position(w, "ack_floor", f.floor, f.last_ack);
    codec_json_put_uint(w, "num_ack_pending", f.ack_pending);
    codec_json_put_uint(w, "num_redelivered", f.redelivered);
    codec_json_put_uint(w, "num_waiting", f.waiting);
    codec_json_put_uint(w, "num_pending", f.pending);
}

static void refresh_consumer_for_info(struct consumer *c, int64_t now)
{
    catch_up(c, now);
    (void)waiting_sweep(c, false, now);
    (void)count_new(c); /* Monitoring does not wait, and then shows an upper bound. */
}

struct consumer_figures consumer_monitor_figures(struct consumer *c, int64_t now)
{
    refresh_consumer_for_info(c, now);
    struct consumer_figures f = current_figures(c, true);
    f.is_unread = awaits_reset(c) || is_unread(c, now);
    f.missed = consumer_missed_message_count(c);
    f.oldest_waiting = consumer_oldest_unacked_timestamp(c);
    return f;
}

static void put_midge_info(struct codec_json_writer *w, struct consumer *c, bool monitors)
{
    if (is_ordered(c))
        order_write(w, c, !monitors);
    if (c->settings.dead_letter.len > 0)
        dead_letters_write(w, c);
}

void consumer_write_midge_info(struct codec_json_writer *w, struct consumer *c)
{
    put_midge_info(w, c, true);
}

/* Writes the fields of put_progress as they were before the first delivery. */
static void put_beginning(struct codec_json_writer *w, const struct consumer *c)
{
    put_position(w, "delivered", c->begun, STORE_TIME_NONE);
    put_position(w, "ack_floor", c->begun, STORE_TIME_NONE);
    codec_json_put_uint(w, "num_ack_pending", 0);
    codec_json_put_uint(w, "num_redelivered", 0);
    codec_json_put_int(w, "num_waiting", 0);
    codec_json_put_uint(w, "num_pending", num_pending_at_most(c) + state_of(c)->delivered.consumer);
}

static void write_info_fields(struct codec_json_writer *w, struct consumer *c, slice cluster, int64_t now,
                              bool config, bool begins, bool monitors)
{
    refresh_consumer_for_info(c, now);
    codec_json_put_string(w, "stream_name", c->stream->config->name);
    codec_json_put_string(w, "name", name_of(c));
    js_time_put(w, "created", c->created);
    if (config) {
        codec_json_key(w, SLICE_LIT("config"));
        consumer_config_write(w, &c->config);
    }
    if (begins)
        put_beginning(w, c);
    else
        put_progress(w, current_figures(c, monitors));
    put_cluster(w, cluster);
    if (c->bound)
        codec_json_put_bool(w, "push_bound", true);
    if (consumer_paused(c, now)) {
        codec_json_put_bool(w, "paused", true);
        codec_json_put_int(w, "pause_remaining", paused_until(c) - wall_of(c, now));
    }
    js_time_put(w, "ts", wall_of(c, now));
    if (c->config.priority_groups.count > 0)
        put_group(w, c);
    put_midge_info(w, c, monitors);
    warnings_write(w, c);
}

void consumer_info_write(struct codec_json_writer *w, struct consumer *c, slice cluster, int64_t now)
{
    write_info_fields(w, c, cluster, now, true, false, false);
    if (c->config.sourcing && c->flow.replies > 0) /* Only source/rival.c reads this field. */
        codec_json_put_uint(w, "midge_replies", c->flow.replies);
    push_probe_if_consumer_is_in_use(c, now);
    c->is_new = false;
}

void consumer_create_info_write(struct codec_json_writer *w, struct consumer *c, slice cluster, int64_t now)
{
    write_info_fields(w, c, cluster, now, true, c->is_new, false);
    c->is_new = false;
}

void consumer_monitor_info_write(struct codec_json_writer *w, struct consumer *c, int64_t now, bool config)
{
    write_info_fields(w, c, SLICE_EMPTY, now, config, false, true);
}

void consumer_follower_info_write(struct codec_json_writer *w, slice stream, slice name, int64_t created,
                                  const struct consumer_config *c, const struct consumer_state *s,
                                  slice cluster, int64_t wall, bool config)
{
    codec_json_put_string(w, "stream_name", stream);
    codec_json_put_string(w, "name", name);
    js_time_put(w, "created", created);
    if (config) {
        codec_json_key(w, SLICE_LIT("config"));
        consumer_config_write(w, c);
    }
    put_progress(w, consumer_follower_figures(c, s));
    put_cluster(w, cluster);
    js_time_put(w, "ts", wall);
}
