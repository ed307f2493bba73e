/* Decides on creating, restoring and updating streams (docs/spec/jetstream-api.md 6, 7.4 and 7.5). */
#include "jetstream/catalog/catalog_private.h"
#include "jetstream/catalog/copies.h"
#include "base/list.h"
#include "base/must.h"
#include "jetstream/config/metadata.h"
#include "jetstream/config/tier_settings.h"
#include <midge/subject.h>
#include <stdlib.h>

enum { SOURCES_MAX = 16384 };

struct catalog_stream *catalog_stream(const struct catalog_account *a, slice name)
{
    return names_get(&a->streams, name);
}

static const struct stream_config *find_config(void *ctx, slice name)
{
    const struct catalog_stream *s = catalog_stream(ctx, name);
    return s == NULL ? NULL : &s->config;
}

struct stream_rules catalog_stream_validation_rules(const struct catalog_account *a,
                                                    const struct stream_config *c, bool pedantic)
{
    const struct js_account_limits *limits = catalog_account_limits(a, c->num_replicas);
    struct stream_rules rules = {.server = a->meta->options.limits,
                                 .pedantic = pedantic,
                                 .find = find_config,
                                 .ctx = (void *)(uintptr_t)a};
    if (limits != NULL)
        rules.account = *limits;
    return rules;
}

/* ------------------------------------------------------------------------------------------ rules */

/* The Go server runs this check late, and reports its error as a failure to create the stream. */
static bool check_mirror_filter(const struct stream_config *c, struct js_failure *f)
{
    const slice filter = c->mirror.filter_subject;
    return !c->has_mirror || filter.len == 0 || codec_subject_is_valid(filter) ||
           js_fail_text(f, JS_ERR_STREAM_CREATE, "subject filter '%.*s' for the mirror invalid subject",
                        (int)filter.len, (const char *)filter.ptr);
}

/* No message may belong to two streams of an account. */
static bool check_overlap(const struct catalog_account *a, const struct stream_config *c,
                          struct js_failure *f)
{
    const struct catalog_stream *other =
        subject_owners_find_overlap(&a->subject_owners, &c->subjects, catalog_stream(a, c->name));
    return other == NULL || js_fail(f, JS_ERR_STREAM_SUBJECT_OVERLAP);
}

/* Refuses a configuration that a standalone server cannot serve: one with replicas, or with tiered storage if
 * the server has no tier. In a cluster, placement makes these checks. */
static bool check_server(const struct catalog_account *a, const struct stream_config *c, struct js_failure *f)
{
    if (!a->meta->options.clustered && !a->meta->options.limits.has_tier && stream_wants_tier(c))
        return js_fail_text(f, JS_ERR_STREAM_INVALID_CONFIG, "%s", "the server's configuration has no tier");
    return c->num_replicas <= 1 || a->meta->options.clustered ||
           js_fail(f, JS_ERR_STREAM_REPLICAS_NOT_SUPPORTED);
}

/* Refuses more than SOURCES_MAX sources, unless the stream `had` at least that many before the update. */
static bool check_source_count(const struct stream_config *c, size_t had, struct js_failure *f)
{
    return c->sources.count <= SOURCES_MAX || c->sources.count <= had ||
           js_fail_text(f, JS_ERR_STREAM_INVALID_CONFIG, "a stream can have at most %d sources", SOURCES_MAX);
}

/* Checks that the stream's name can be a directory name: it has no NUL byte, and would not share a directory
 * with another stream. */
static bool check_dir_name(const struct catalog_account *a, const struct stream_config *c,
                           struct js_failure *f)
{
    if (!catalog_check_name_case(a->meta, &a->streams, c->name, JS_ERR_STREAM_CREATE, f))
        return false;
    return memchr(c->name.ptr, 0, c->name.len) == NULL ||
           js_fail_text(f, JS_ERR_STREAM_CREATE, "%s", "error creating store for stream");
}

/* Checks the configuration without regard to other streams. Create, restore and update requests each call
 * this and later check_against_other_streams, so put a rule for all three into one of the two. */
static bool check_config_and_server_support(const struct catalog_account *a, struct stream_config *c,
                                            const struct stream_rules *rules, struct js_failure *f)
{
    return stream_config_check(c, rules, f) && check_server(a, c, f);
}

static bool check_against_other_streams(const struct catalog_account *a, const struct stream_config *c,
                                        struct js_failure *f)
{
    return check_mirror_filter(c, f) && check_overlap(a, c, f);
}

/* Refuses the settings that a new stream cannot have. It runs before the full validation. */
static bool check_creatable(const struct stream_config *c, struct js_failure *f)
{
    if (c->sealed)
        return js_fail_text(f, JS_ERR_STREAM_INVALID_CONFIG, "%s",
                            "stream configuration for create can not be sealed");
    return !c->mirror_direct || c->has_mirror ||
           js_fail_text(f, JS_ERR_STREAM_INVALID_CONFIG, "%s",
                        "stream has no mirror but does have mirror direct");
}

/* ---- lifecycle ---- */

static bool has_mirror_or_sources(const struct catalog_stream *s)
{
    return s->config.has_mirror || s->config.sources.count > 0;
}

/* The callers of unindex_stream and index_stream hold the catalog's lock. */
static void unindex_stream(struct catalog_stream *s)
{
    subject_owners_remove(&s->account->subject_owners, s);
    if (has_mirror_or_sources(s))
        DLIST_UNLINK(s, next_copy, copy_link);
}

static void index_stream(struct catalog_stream *s)
{
    _Atomic uint64_t *changes = s->account->meta->options.changes;
    subject_owners_add(&s->account->subject_owners, &s->config.subjects, s);
    if (has_mirror_or_sources(s))
        DLIST_PUSH(&s->account->copies, s, next_copy, copy_link);
    if (changes != NULL)
        atomic_fetch_add(changes, 1);
}

static void add_stream_to_account(struct catalog_account *a, struct catalog_stream *s,
                                  const struct stream_config *c)
{
    s->account = a;
    s->config = *c;
    pthread_mutex_lock(&a->meta->lock);
    names_put(&a->streams, s->name, s);
    index_stream(s);
    pthread_mutex_unlock(&a->meta->lock);
}

struct catalog_stream *catalog_stream_load(struct catalog_account *a, struct stream_config *c,
                                           int64_t created, const char *offline)
{
    if (catalog_stream(a, c->name) != NULL)
        return NULL;
    struct catalog_stream *s = must_calloc(1, sizeof(*s) + c->name.len);
    s->name = slice_make(memcpy(s + 1, slice_ptr(c->name), c->name.len), c->name.len);
    add_stream_to_account(a, s, c);
    s->created = created;
    s->serial = s->revision = ++a->meta->serials;
    s->offline = offline == NULL ? NULL : must_strdup(offline);
    *c = (struct stream_config){0};
    catalog_adjust_totals_for_stream(s, 1);
    return s;
}

enum catalog_verdict catalog_stream_create(struct catalog_account *a, struct stream_config *c, bool pedantic,
                                           int64_t now, struct catalog_stream **stream, struct js_failure *f)
{
    const struct stream_rules rules = catalog_stream_validation_rules(a, c, pedantic);
    if (!check_creatable(c, f) || !check_source_count(c, 0, f) || !catalog_check_new_stream_limits(a, c, f) ||
        !check_config_and_server_support(a, c, &rules, f))
        return CATALOG_REFUSED;
    *stream = catalog_stream(a, c->name);
    /* An offline stream's configuration may be incomplete, so the request cannot be compared with it. */
    if (*stream != NULL && (*stream)->offline != NULL) {
        js_fail_text(f, JS_ERR_STREAM_OFFLINE_REASON, "%s", (*stream)->offline);
        return CATALOG_REFUSED;
    }
    if (*stream != NULL) {
        if (stream_config_equal(&(*stream)->config, c))
            return CATALOG_SAME;
        js_fail(f, JS_ERR_STREAM_NAME_EXIST);
        return CATALOG_REFUSED;
    }
    if (!catalog_check_stream_size(NULL, c, f) || !catalog_check_new_stream_limits(a, c, f) ||
        !check_against_other_streams(a, c, f) || !check_dir_name(a, c, f))
        return CATALOG_REFUSED;
    *stream = catalog_stream_load(a, c, now, NULL);
    if (*stream != NULL)
        return CATALOG_CREATED;
    js_fail(f, JS_ERR_INSUFFICIENT_RESOURCES);
    return CATALOG_REFUSED;
}

struct catalog_stream *catalog_stream_restore(struct catalog_account *a, struct stream_config *c, int64_t now,
                                              struct js_failure *f)
{
    struct stream_rules rules = catalog_stream_validation_rules(a, c, false);
    rules.restored = true;
    if (js_metadata_get(&c->metadata, TIER_RECOVER_KEY).len > 0) {
        js_fail_text(f, JS_ERR_STREAM_INVALID_CONFIG, "%s",
                     "a backup cannot be restored with the metadata " TIER_RECOVER_KEY);
        return NULL;
    }
    if (!check_config_and_server_support(a, c, &rules, f) || !catalog_check_new_stream_limits(a, c, f))
        return NULL;
    if (catalog_stream(a, c->name) != NULL) {
        js_fail(f, JS_ERR_STREAM_NAME_EXIST_RESTORE_FAILED);
        return NULL;
    }
    if (!check_against_other_streams(a, c, f) || !check_dir_name(a, c, f))
        return NULL;
    struct catalog_stream *s = catalog_stream_load(a, c, now, NULL);
    if (s == NULL)
        js_fail(f, JS_ERR_INSUFFICIENT_RESOURCES);
    else
        s->hidden = true;
    return s;
}

/* Refuses new consumer_limits that existing consumers exceed, and names those consumers in the failure. */
static bool check_consumer_limits(const struct catalog_stream *s, const struct stream_config *next,
                                  struct js_failure *f)
{
    const struct stream_consumer_limits *old = &s->config.consumer_limits, *now = &next->consumer_limits;
    bool threshold = now->inactive_threshold > 0 && now->inactive_threshold != old->inactive_threshold;
    bool pending = now->max_ack_pending > 0 && now->max_ack_pending != old->max_ack_pending;
    char names[JS_FAILURE_TEXT];
    struct codec_out out = codec_out_on(names, sizeof(names));
    for (size_t i = 0; (threshold || pending) && i < s->consumers.count; i++) {
        const struct consumer_config *c = &consumer_at(s, i)->config;
        if ((now->inactive_threshold <= 0 || c->inactive_threshold <= now->inactive_threshold) &&
            (now->max_ack_pending <= 0 || c->max_ack_pending <= now->max_ack_pending))
            continue;
        slice name = consumer_at(s, i)->name;
        if (out.len + name.len + 2 > out.cap)
            break;
        if (out.len > 0)
            codec_out_put(&out, SLICE_LIT(", "));
        codec_out_put(&out, name);
    }
    return out.len == 0 || js_fail_text(f, JS_ERR_STREAM_UPDATE, "change to limits violates consumers: %.*s",
                                        (int)out.len, names);
}

/* Swaps the stream's configuration with `*c`, and updates the totals and the subject index. Room for the
 * subjects of `*c` must have been reserved. */
static void swap_config(struct catalog_stream *s, struct stream_config *c)
{
    struct catalog_account *a = s->account;
    struct stream_config old = s->config;
    catalog_adjust_totals_for_stream(s, -1);
    pthread_mutex_lock(&a->meta->lock);
    unindex_stream(s);
    s->config = *c;
    *c = old;
    s->revision = ++a->meta->serials;
    index_stream(s);
    pthread_mutex_unlock(&a->meta->lock);
    catalog_adjust_totals_for_stream(s, 1);
}

bool catalog_stream_update(struct catalog_stream *s, struct stream_config *next, bool pedantic,
                           struct js_failure *f)
{
    struct catalog_account *a = s->account;
    const struct stream_rules rules = catalog_stream_validation_rules(a, next, pedantic);
    if (!check_source_count(next, s->config.sources.count, f) ||
        !check_config_and_server_support(a, next, &rules, f) ||
        !stream_config_check_update(&s->config, next, f) || !catalog_check_stream_size(&s->config, next, f) ||
        !catalog_check_stream_update_limits(a, &s->config, next, f) || !check_consumer_limits(s, next, f) ||
        !check_against_other_streams(a, next, f))
        return false;
    swap_config(s, next);
    return true;
}

void catalog_stream_revert(struct catalog_stream *s, uint64_t revision, struct stream_config *old)
{
    if (s->revision == revision)
        swap_config(s, old);
    stream_config_free(old);
}

void catalog_stream_apply_cluster_config(struct catalog_stream *s, struct stream_config *c)
{
    swap_config(s, c);
    stream_config_free(c);
}

void catalog_stream_drop(struct catalog_stream *s)
{
    while (s->consumers.count > 0)
        catalog_consumer_drop(consumer_at(s, s->consumers.count - 1));
    catalog_adjust_totals_for_stream(s, -1);
    pthread_mutex_lock(&s->account->meta->lock);
    unindex_stream(s);
    names_take(&s->account->streams, s->name);
    pthread_mutex_unlock(&s->account->meta->lock);
    free(s->consumers.items);
    stream_config_free(&s->config);
    free(s->offline);
    free(s);
}

void catalog_each_stream_with_origins(struct catalog *m, slice account,
                                      void (*fn)(void *ctx, const struct stream_config *), void *ctx)
{
    pthread_mutex_lock(&m->lock);
    const struct catalog_account *a = catalog_find_account(m, account);
    for (const struct catalog_stream *s = a != NULL ? a->copies : NULL; s != NULL; s = s->next_copy)
        fn(ctx, &s->config);
    pthread_mutex_unlock(&m->lock);
}
