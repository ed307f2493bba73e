/* Finds the filters of a session that match a message, so that those without a subscription identifier share
 * one packet. Publishers call this on their own loops, so the connection's outbox lock guards
 * `session.matcher` and the filter members that they read. */
#include "mqtt/session/session.h"

#include "base/list.h"
#include "jetstream/consumer/filter_index.h"
#include <midge/headers.h>
#include <midge/subject.h>

enum { FEW_FILTERS = 16 }; /* Up to this many are tried one by one. */

/* ---- the set ---- */

static void lock(struct mqtt_session *s)
{
    if (s->client != NULL)
        outbox_lock(&s->client->conn.out);
}

static void unlock(struct mqtt_session *s)
{
    if (s->client != NULL)
        outbox_unlock(&s->client->conn.out);
}

static void add_to_index(struct mqtt_matcher *m, struct mqtt_filter *f)
{
    slice parent = mqtt_parent_of(f->subject);
    if (m->index == NULL)
        return;
    filter_index_add(m->index, f->subject, f);
    if (parent.len > 0)
        filter_index_add(m->index, parent, f);
}

void mqtt_match_add(struct mqtt_session *s, struct mqtt_filter *f)
{
    struct mqtt_matcher *m = &s->matcher;
    if (f->group.len > 0 || !codec_subject_is_subscription(f->subject))
        return;
    lock(s);
    DLIST_PUSH(&m->first, f, next_matched, matched_at);
    f->serial = ++m->serial;
    add_to_index(m, f);
    if (++m->count > FEW_FILTERS && m->index == NULL) {
        m->index = filter_index_new(s->account->host->seed);
        for (struct mqtt_filter *each = m->first; each != NULL; each = each->next_matched)
            add_to_index(m, each);
    }
    unlock(s);
}

void mqtt_match_remove(struct mqtt_session *s, struct mqtt_filter *f)
{
    struct mqtt_matcher *m = &s->matcher;
    if (f->matched_at == NULL)
        return;
    lock(s);
    DLIST_UNLINK(f, next_matched, matched_at);
    if (--m->count == 0) {
        filter_index_free(m->index);
        m->index = NULL;
    }
    if (m->index != NULL)
        filter_index_remove(m->index, f->subject, f);
    if (m->index != NULL && mqtt_parent_of(f->subject).len > 0)
        filter_index_remove(m->index, mqtt_parent_of(f->subject), f);
    unlock(s);
}

void mqtt_match_follow(struct mqtt_session *s, struct mqtt_filter *f)
{
    const struct sub *sub = s->closed ? NULL : sid_map_find(&s->client->subs, f->link.key);
    lock(s);
    f->live = sub != NULL && !f->paused;
    f->live_stored = f->live && (sub->flags & MQTT_SUB_STORED);
    f->live_options = f->live ? sub->max : 0;
    unlock(s);
}

/* ---- searching ---- */

struct search {
    void (*consider)(struct search *, struct mqtt_filter *, bool parent);
    slice subject;
    uint64_t seq;
    bool own; /* The session itself has published the message. */
    struct mqtt_match *found;
    struct byte_buf *identified; /* Gets the matching filters that have an identifier. May be NULL. */
};

static bool on_match(void *search, void *filter)
{
    struct search *s = search;
    struct mqtt_filter *f = filter;
    slice parent = mqtt_parent_of(f->subject);
    if (s->subject.ptr[0] != '$' || !mqtt_starts_with_wildcard(f->subject))
        s->consider(s, f, parent.len > 0 && codec_subject_matches(parent, s->subject));
    return true;
}

static void search_filters(const struct mqtt_matcher *m, struct search *s)
{
    *s->found = (struct mqtt_match){.filter = NULL};
    if (m->index != NULL)
        filter_index_each(m->index, s->subject, on_match, s);
    for (struct mqtt_filter *f = m->first; m->index == NULL && f != NULL; f = f->next_matched) {
        slice parent = mqtt_parent_of(f->subject);
        if (codec_subject_matches(f->subject, s->subject) ||
            (parent.len > 0 && codec_subject_matches(parent, s->subject)))
            on_match(s, f);
    }
}

static bool excludes(const struct search *s, uint32_t options)
{
    return s->own && (options & MQTT_NO_LOCAL);
}

static void add_options(struct search *s, uint32_t options)
{
    s->found->options |= options & MQTT_AS_PUBLISHED;
    s->found->count++;
}

/* Adds a matching filter to the result for a live message. The oldest filter is chosen to send it, because a
 * publisher may not see the subscription of a new one yet. */
static void consider_live(struct search *s, struct mqtt_filter *f, bool parent)
{
    if (!f->live || excludes(s, f->live_options) || (f->live_options & MQTT_OPTIONS_ID) != 0)
        return;
    add_options(s, f->live_options);
    s->found->stored |= f->live_stored;
    if (s->found->filter == NULL || f->serial < s->found->filter->serial) {
        s->found->filter = f;
        s->found->parent = parent;
    }
}

void mqtt_match_live(struct mqtt_session *s, slice subject, bool own, struct mqtt_match *found)
{
    search_filters(
        &s->matcher,
        &(struct search){.consider = consider_live, .subject = subject, .own = own, .found = found});
}

/* Returns whether the subject matches one of the removed filters in `list`, each of which ends with a
 * space. */
static bool is_inherited(const char *list, slice subject)
{
    for (const char *end; (end = strchr(list, ' ')) != NULL; list = end + 1) {
        if (codec_subject_matches(slice_make(list, (size_t)(end - list)), subject))
            return true;
    }
    return false;
}

/* Adds a matching filter to the result for a stored message. Of the filters that have yet to deliver it, the
 * one with the highest QoS is chosen. */
static void consider_stored(struct search *s, struct mqtt_filter *f, bool parent)
{
    const bool has_id = (f->options & MQTT_OPTIONS_ID) != 0;
    if (f->paused || excludes(s, f->options))
        return;
    if (!has_id)
        add_options(s, f->options);
    if (!mqtt_filter_is_stored(f) || s->seq <= f->positions[parent] ||
        (s->seq <= f->own_from && !is_inherited(f->inherited, s->subject)))
        return;
    if (has_id && s->identified != NULL) {
        buf_bytes(s->identified, &(struct mqtt_match){.filter = f, .parent = parent, .count = 1},
                  sizeof(struct mqtt_match));
    } else if (!has_id && (s->found->filter == NULL || f->qos > s->found->filter->qos)) {
        s->found->filter = f;
        s->found->parent = parent;
    }
}

void mqtt_match_stored(struct mqtt_session *s, uint64_t seq, const struct mqtt_message *m,
                       struct mqtt_match *found, struct byte_buf *identified)
{
    slice publisher;
    bool own = codec_headers_get_unchecked(m->hdr, SLICE_LIT("Nmqtt-From"), &publisher) &&
               slice_eq_str(publisher, s->hash);
    lock(s);
    search_filters(&s->matcher, &(struct search){consider_stored, m->subject, seq, own, found, identified});
    unlock(s);
}
