/* Finds the first difference between what the reference and the subject show. Everything is compared unless a
 * row here says why not, so a new member of a reply is covered without a change. */
#include "simulations/history/program/program_private.h"

#include <fnmatch.h>

/* Shell patterns for the paths of members that are not compared. */
/* clang-format off */
static const char *const uncompared[] = {
    /* The subject's streams have other replicas, placements and compression on purpose. */
    "*/cluster", "*/alternates", "*/config/num_replicas", "*/config/placement", "*/config/compression",
    /* Times, and sizes that include the text of a time. ledger.c checks that a timestamp never changes. */
    "*/ts", "*/created", "*/midge_started", "*_ts", "*/last_active", "*/pause_remaining", "*/opt_start_time", "*Time*", "*/state/bytes",
    "*/Nats-Pending-Bytes", "*Nats-Schedule-Next",
    /* Random identifiers. */
    "*/Nats-Pin-Id", "*/Midge-Path", "*/_nats.*",
    /* Tells a source that its origin was restored, which is its purpose. */
    "*/midge_restored_from",
    /* The account's usage counts replicas, and the requests of events. */
    "/*/memory", "/[0-9]/storage", "/*/reserved_*", "/[0-9]/api", "/[0-9]/consumers", "/[0-9]/total",
    /* The progress of background work, and counters that begin again with each leader. */
    "/mirror", "/sources", "/*[0-9]/mirror", "/*[0-9]/sources", "*/midge_tier", "*/state/consumer_count",
    "*/midge_dead_letter/stored", "*/midge_dead_letter/failures", "*/midge_dead_letter/error", "*/midge_problem",
    "*/midge_dead_letter/no_redrive_since", "*/midge_dead_letter/evicted", "*/state/midge_refused_copies",
    "*/midge_replies", "*/midge_runs", "*/midge_problems", "*/midge_stuck", "*/midge_missed",
    /* How far a consumer has read past messages that it does not deliver. */
    "*/delivered/stream_seq", "*/ack_floor/stream_seq", "*/reset_seq", "*/midge_ordering", "*/midge_blocked_keys",
    /* The bytes of a torn record are reported as lost, although it was never acknowledged. */
    "*/state/lost",
    /* The views compare each stream, and know what a mirror may skip. */
    "/0/streams/*/state",
    /* A trace counts the servers that a message passes. */
    "*Nats-Trace-Hop",
    /* A mirror may reply to a direct get in place of its origin. */
    "/[0-9]*/Nats-Stream",
    /* The code identifies an error. */
    "*/error/description",
};
/* clang-format on */

enum { PATH_MAX_LEN = 256 };

/* Returns the length of the part of a header's value that is the same in both worlds. */
static size_t stable_length(const struct json *v)
{
    if (v->key == NULL)
        return v->len;
    if (strstr(v->key, "-Msg-Id") != NULL && strncmp(v->text, "id", 2) != 0) /* of a dead letter */
        return 0;
    if (strstr(v->key, "Dead-Letter-Signature") != NULL) /* Each consumer has a random secret. */
        return 0;
    if (strstr(v->key, "Nats-Stream-Source") == NULL)
        return v->len;
    size_t name = strcspn(v->text, " "); /* The origin and its sequence precede the origin's identity. */
    return v->text[0] == '$' || name == v->len ? 1 : name + 1 + strcspn(v->text + name + 1, " ");
}

static bool scalars_equal(const struct json *a, const struct json *b)
{
    if (a->text == NULL || strcmp(a->text, b->text) == 0)
        return a->truth == b->truth;
    return slice_eq(slice_make(a->text, stable_length(a)), slice_make(b->text, stable_length(b)));
}

static bool is_compared(const char *path)
{
    char end = path[0] == '\0' ? '\0' : path[strlen(path) - 1];
    for (size_t i = 0; i < COUNT(uncompared); i++) {
        char last = uncompared[i][strlen(uncompared[i]) - 1];
        if ((last == end || last == '*') && fnmatch(uncompared[i], path, 0) == 0)
            return false;
    }
    return true;
}

static bool identical(const struct json *a, const struct json *b)
{
    if (a == NULL || b == NULL || a->type != b->type || !scalars_equal(a, b))
        return false;
    for (a = a->first, b = b->first; a != NULL; a = a->next, b = b->next) {
        if (!identical(a, b) || (a->key != NULL && strcmp(a->key, b->key) != 0))
            return false;
    }
    return b == NULL;
}

static bool differ(const struct json *a, const struct json *b, const char *path, struct finding *);

static bool children_differ(const struct json *a, const struct json *b, const char *parent, const char *name,
                            struct finding *f)
{
    char path[PATH_MAX_LEN];
    if (identical(a, b))
        return false;
    snprintf(path, sizeof path, "%.190s/%.60s", parent, name);
    return is_compared(path) && differ(a, b, path, f);
}

static bool differ(const struct json *a, const struct json *b, const char *path, struct finding *f)
{
    if (a == NULL || b == NULL || a->type != b->type || !scalars_equal(a, b) ||
        sim_error_of(a) != sim_error_of(b)) {
        a = sim_error_of(a) != 0 ? json_get(a, "error") : a;
        b = sim_error_of(b) != 0 ? json_get(b, "error") : b;
        snprintf(f->details, sizeof f->details, "%.200s is %.350s, not %.350s", path, json_show(b),
                 json_show(a));
        return true;
    }
    if (a->type == JSON_ARRAY) {
        const struct json *x = a->first, *y = b->first;
        for (unsigned i = 0; x != NULL || y != NULL; i++) {
            if (children_differ(x, y, path, text_of("%u", i), f))
                return true;
            x = x != NULL ? x->next : NULL;
            y = y != NULL ? y->next : NULL;
        }
        return false;
    }
    if (sim_error_of(a) != 0) /* the other members of an error are zeros */
        return false;
    JSON_EACH (m, a) {
        if (children_differ(m, json_get(b, m->key), path, m->key, f))
            return true;
    }
    JSON_EACH (m, b) {
        if (json_get(a, m->key) == NULL && children_differ(NULL, m, path, m->key, f))
            return true;
    }
    return false;
}

bool values_differ(const struct json *expected, const struct json *found, struct finding *f)
{
    return (expected != NULL || found != NULL) && differ(expected, found, "", f);
}

/* Compares the consumers that `names` has, except those of mirrors and sources. */
static bool consumers_differ(const struct stream_view *a, const struct stream_view *b,
                             const struct json *names, struct finding *f)
{
    JSON_EACH (c, names) {
        const struct json *expected = json_get(a->consumers, c->key);
        if (strncmp(c->key, "JS_", 3) == 0 || (names == b->consumers && expected != NULL))
            continue;
        snprintf(f->target, sizeof f->target, "%s.%s", a->name, c->key);
        if (values_differ(expected, json_get(b->consumers, c->key), f))
            return true;
    }
    return false;
}

static bool streams_differ(const struct stream_view *a, const struct stream_view *b, struct finding *f)
{
    memcpy(f->target, a->name, sizeof a->name);
    for (unsigned i = 0; i < a->count || i < b->count; i++) {
        if (children_differ(i < a->count ? a->messages[i].shown : NULL,
                            i < b->count ? b->messages[i].shown : NULL, "", "message", f))
            return true;
    }
    /* A mirror need not have passed the sequences that it does not store. */
    const struct json *x = a->info, *y = b->info;
    if (json_at(x, "config.mirror") != NULL
            ? children_differ(json_get(x, "config"), json_get(y, "config"), "", "config", f)
            : values_differ(x, y, f))
        return true;
    return consumers_differ(a, b, a->consumers, f) || consumers_differ(a, b, b->consumers, f);
}

/* A script without a restart or a new leader can ask for this comparison with the setting "missed". */
static bool missed_counts_differ(const struct stream_view *a, const struct stream_view *b, struct finding *f)
{
    JSON_EACH (c, a->consumers) {
        snprintf(f->target, sizeof f->target, "%s.%s", a->name, c->key);
        const struct json *expected = json_get(c, "midge_missed");
        const struct json *found = json_get(json_get(b->consumers, c->key), "midge_missed");
        if (expected != found && differ(expected, found, "/midge_missed", f))
            return true;
    }
    return false;
}

bool views_differ(const struct world *reference, const struct world *subject, struct finding *f)
{
    for (unsigned i = 0; i < STREAMS; i++) {
        if (((subject->run->scope & ~subject->run->excused) >> i & 1) != 0 &&
            (streams_differ(&reference->streams[i], &subject->streams[i], f) ||
             (json_true_at(subject->settings, "missed") &&
              missed_counts_differ(&reference->streams[i], &subject->streams[i], f))))
            return true;
    }
    return false;
}
