#include "server/commands/cli/declare/subjects.h"

#include "server/commands/cli/json.h"

#include <midge/subject.h>
#include <stddef.h>

/* The slices of a set point at `text`. */
struct owned {
    const void *owner;
    uint8_t text[];
};

slice subjects_filters_of(slice config)
{
    if (json_item_count(json_get(config, "filter_subjects")) > 0)
        return json_get(config, "filter_subjects");
    return json_push(SLICE_EMPTY, json_get_text(config, "filter_subject").len > 0
                                      ? json_get(config, "filter_subject")
                                      : SLICE_LIT("\">\""));
}

void owned_subjects_add(struct owned_subjects *set, slice list, const void *owner)
{
    if (set->subjects.grow == NULL)
        set->subjects = cli_buffer();
    for (struct json_walk w = json_walk_of(list); json_next(&w);) {
        slice text = json_get_text(w.value, "");
        struct owned *o = cli_alloc(sizeof *o + text.len);
        slice subject = slice_make(memcpy(o->text, slice_ptr(text), text.len), text.len);
        o->owner = owner;
        codec_out_put(&set->subjects, slice_make(&subject, sizeof subject));
    }
}

static const slice *subjects_of(const struct owned_subjects *set)
{
    return (const slice *)(const void *)set->subjects.ptr;
}

/* Returns a member of the set that has the relation to the subject, or NULL. The first call builds the index
 * and copies it into the current scope, so that nothing has to be freed. */
static const slice *find(struct owned_subjects *set, slice subject, subject_relation relation)
{
    size_t count = set->subjects.len / sizeof(slice), work = 0;
    if (count == 0)
        return NULL;
    if (set->index.count == 0) {
        struct overlap_index built;
        const slice **sorted = cli_alloc(count * sizeof(const slice *));
        overlap_index_init(&built, subjects_of(set), count);
        set->index =
            (struct overlap_index){memcpy(sorted, built.sorted, count * sizeof(const slice *)), count};
        overlap_index_free(&built);
    }
    return overlap_index_find(&set->index, &subject, relation, &work);
}

static slice unrelated(slice list, slice patterns, subject_relation relation)
{
    struct owned_subjects set = {.index.count = 0};
    struct json_list left = json_list_new();
    owned_subjects_add(&set, patterns, NULL);
    for (struct json_walk w = json_walk_of(list); json_next(&w);) {
        if (find(&set, json_get_text(w.value, ""), relation) == NULL)
            json_list_add(&left, w.value);
    }
    return json_list_end(&left);
}

slice subjects_outside(slice list, slice patterns)
{
    return unrelated(list, patterns, codec_subject_subset);
}

slice subjects_apart(slice list, slice patterns)
{
    return unrelated(list, patterns, codec_subject_collide);
}

/* The search in progress, which is static because a subject_relation has no context argument. */
static struct {
    subject_owner_test counts;
    const void *ctx;
} search;

static const void *owner_of(slice subject)
{
    return ((const struct owned *)(const void *)(subject.ptr - offsetof(struct owned, text)))->owner;
}

static bool collides_and_counts(slice subject, slice member)
{
    return codec_subject_collide(subject, member) && search.counts(owner_of(member), search.ctx);
}

const void *owned_subjects_find(struct owned_subjects *set, slice list, subject_owner_test counts,
                                const void *ctx, slice *subject)
{
    search.counts = counts;
    search.ctx = ctx;
    for (struct json_walk w = json_walk_of(list); json_next(&w);) {
        slice text = json_get_text(w.value, "");
        const slice *found = find(set, text, collides_and_counts);
        if (found != NULL && subject != NULL)
            *subject = text;
        if (found != NULL)
            return owner_of(*found);
    }
    return NULL;
}

bool subject_owner_differs(const void *owner, const void *ctx)
{
    return owner != ctx;
}
