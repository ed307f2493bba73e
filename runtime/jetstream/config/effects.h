/* effects.h: lists what a stream or consumer will do with subjects, from its configuration alone.
 *
 * The guard of API requests (api/request_guard.h) authorizes this list, and simulated servers assert that a
 * running stream or consumer does nothing else. So a setting that names a subject or another stream needs an
 * effect here. The list leaves out the subjects that the server derives from the asset's own name or from a
 * random number: its gets, acks, advisories and inboxes.
 *
 * The functions are pure, and only stream_effects_equal allocates. They accept a configuration that was not
 * validated, and any thread may call them.
 *
 * Tests: test_on_behalf, test_guard_sim */
#ifndef JETSTREAM_CONFIG_EFFECTS_H
#define JETSTREAM_CONFIG_EFFECTS_H

#include "jetstream/config/consumer_config.h"

enum effect_kind {
    EFFECT_CAPTURE,     /* The stream stores what is published on the subject. */
    EFFECT_READ,        /* The stream copies the messages of `origin` that match the subject. */
    EFFECT_CALL,        /* The stream sends its API requests for an external `origin` to the subject. */
    EFFECT_ANSWER,      /* The mirror serves direct gets for `origin` in the mirror's account and domain. */
    EFFECT_RENAME,      /* A transform changes the stored subject of messages to this subject. */
    EFFECT_PUBLISH,     /* The stream publishes messages on the subject. */
    EFFECT_DELIVER,     /* A consumer delivers to the subject, for subscribers in `queue`. */
    EFFECT_DEAD_LETTER, /* A consumer publishes dead letters on the subject; api/screen.h authorizes that. */
    EFFECT_KEY,         /* A consumer orders by a header, and its info reveals that header's values. */
};

/* The slices are valid only during the call of the effect_fn. */
struct effect {
    enum effect_kind kind;
    const char *setting; /* the configuration's field that has this effect, for the text of a refusal */
    slice subject;       /* a pattern */
    /* For a rename or publish, `from` is the source pattern and `to` the configured destination. For
     * EFFECT_KEY, `to` is the header's name, and for EFFECT_DEAD_LETTER the value of midge.dead_letter. */
    slice from, to;
    const struct stream_source *origin; /* the mirror or source that has the effect, or NULL */
    slice queue;
    /* With EFFECT_CAPTURE or EFFECT_READ: a transform changes the subject of every such message. */
    bool is_renamed;
    bool is_mirror;
};

/* Returns false to stop the iteration. */
typedef bool (*effect_fn)(void *ctx, const struct effect *);

/* Both functions call `fn` for each effect, and return false as soon as it does. A computed pattern that
 * would exceed EFFECT_SUBJECT_MAX bytes is replaced by ">". */
enum { EFFECT_SUBJECT_MAX = 4096 };
bool stream_for_each_effect(const struct stream_config *, effect_fn fn, void *ctx);
bool consumer_for_each_effect(const struct consumer_config *, effect_fn fn, void *ctx);

/* Returns whether the effect `wide` covers everything that the effect `narrow` does. */
bool effect_includes(const struct effect *wide, const struct effect *narrow);

/* Returns whether both configurations have the same effects, in the same order. Returns false on allocation
 * failure. */
bool stream_effects_equal(const struct stream_config *, const struct stream_config *);

/* Both return whether an effect of that kind covers the subject. */
bool stream_has_effect(const struct stream_config *, enum effect_kind, slice subject);
bool consumer_has_effect(const struct consumer_config *, enum effect_kind, slice subject);

#endif
