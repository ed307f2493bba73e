/* `midge tier verify`, `prune` and `init`. */
#include "server/commands/cli/tier_private.h"

#include "server/commands/cli/output.h"
#include "server/commands/cli/question.h"
#include "tier/claim.h"

/* Returns the current checkpoint if no other stream may need the objects, and otherwise NULL. */
static const struct listed_checkpoint *sole_owner(const struct listed_stream *s)
{
    const struct listed_checkpoint *k = s->current;
    return k != NULL && k->problem == NULL && k->c.manifest.borrowed == 0 && !tier_is_disputed(s, k) &&
                   !tier_has_owner(s, k->c.manifest.recoveries + 1)
               ? k
               : NULL;
}

/* Returns whether the owner's checkpoint does not know the object. A checkpoint knows every object that was
 * announced up to its version. A newer object is no orphan, because its upload may be in flight. */
static bool is_orphan(const struct listed_checkpoint *owner, struct tier_object o)
{
    return owner != NULL && o.version != 0 && o.version <= owner->c.manifest.version &&
           !tier_checkpoint_names_object(owner, o);
}

/* Returns whether some history still needs the segment. A running stream may have dropped it since the
 * listing. */
static bool is_needed(const struct tier_listing *later, const struct listed_stream *stream,
                      const struct tier_segment *old)
{
    for (const struct listed_stream *s = later->streams; s < later->streams + later->count; s++) {
        for (const struct listed_checkpoint *k = s->heads;
             k != NULL && strcmp(s->prefix, stream->prefix) == 0; k = k->next) {
            const struct tier_segment *now = manifest_find(&k->c.manifest, old->first);
            if (!k->abandoned &&
                (k->problem != NULL || (now != NULL && tier_object_eq(now->object, old->object))))
                return true;
        }
    }
    return false;
}

/* verify_history and verify return the number of objects that cannot be read. */
static size_t verify_history(const struct tier_listing *l, const struct listed_stream *s,
                             struct checkpoint *c)
{
    struct manifest *m = &c->manifest;
    const char **wrong = cli_alloc((m->count + 1) * sizeof *wrong);
    const struct tier_listing *later = NULL;
    size_t faults = 0, intact = 0;
    for (size_t i = 0; i < m->count; i++)
        wrong[i] = tier_check_segment(l, s, m, m->segments[i], !flag_on("quick"));
    for (size_t i = 0; i < m->count; i++) {
        intact += wrong[i] == NULL;
        if (wrong[i] != NULL && later == NULL)
            later = tier_list(tier_config_file(), flag_text("account"), operand(0), s->id);
        if (wrong[i] != NULL && is_needed(later, s, m->segments[i])) {
            output_line("%s", wrong[i]);
            faults++;
        }
    }
    output_line("%.*s > %.*s: %zu of %zu segments are intact, up to sequence %llu", CLI_S(c->account),
                CLI_S(c->stream), intact, intact + faults, (unsigned long long)m->uploaded);
    return faults;
}

static size_t verify(const struct tier_listing *l, const struct listed_stream *s)
{
    const struct listed_checkpoint *owner = sole_owner(s);
    size_t faults = s->heads == NULL && !tier_is_being_deleted(s);
    if (s->heads == NULL)
        output_line("%s: %s", s->prefix, tier_explain_no_checkpoint(s));
    tier_print_diverged_checkpoints(s);
    for (size_t i = 0; i < s->count; i++) {
        if (is_orphan(owner, s->objects[i].object))
            output_line("%s is not part of the stream; `midge tier prune` deletes it", s->objects[i].key);
    }
    for (struct listed_checkpoint *k = s->heads; k != NULL; k = k->next) {
        if (k->abandoned || (k->deleted && k != s->current))
            continue;
        if (k->problem != NULL)
            output_line("%s: %s", s->prefix, k->problem);
        faults += k->problem != NULL ? 1 : verify_history(l, s, &k->c);
    }
    return faults;
}

void tier_run_verify_command(void)
{
    const struct tier_listing *l = tier_list_selected_streams();
    size_t faults = 0;
    bool forked = false;
    for (size_t i = 0; i < l->count; i++) {
        faults += verify(l, &l->streams[i]);
        forked |= l->streams[i].heads != NULL && l->streams[i].current == NULL;
    }
    if (l->count == 0 && (flag_given("account") || flag_given("id")))
        cli_fail(CLI_NOT_FOUND, "the tier has no stream with that --%s", flag_given("id") ? "id" : "account");
    if (l->count == 0)
        output_line("The tier has no streams");
    output_flush();
    if (faults > 0)
        cli_fail(CLI_FAILED, "%zu object%s cannot be read", faults, faults == 1 ? "" : "s");
    if (forked)
        cli_fail(CLI_FAILED,
                 "a stream has more than one history: run `midge tier take-over` for the right one");
}

void tier_require_writable(const struct tier_listing *l)
{
    if (l->read_only)
        cli_fail(CLI_FAILED, "%s makes the tier read-only", tier_config_file());
}

/* Returns why the stream must not be pruned, or NULL. The reason is always that a clone may have written its
 * checkpoint. */
static const char *obstacle_to_pruning(const struct listed_stream *s)
{
    const struct listed_checkpoint *k = s->current;
    if (flag_on("all") || k == NULL || k->problem != NULL)
        return NULL;
    if (tier_is_disputed(s, k))
        return CLAIM_DISPUTE_TEXT;
    return tier_deletion_is_unsure(s, k) ? "a clone may have deleted it, and its original can still object; "
                                           "repeat this in three minutes, "
                                           "or use --id and --all if its servers are gone"
                                         : NULL;
}

/* Counts or deletes the objects that no stream needs, the checkpoints first. */
static size_t prune(const struct tier_listing *l, const struct listed_stream *s, bool deletes)
{
    const struct listed_checkpoint *owner = sole_owner(s);
    bool all = flag_on("all") || (owner != NULL && owner->deleted);
    char link[BUCKET_KEY_MAX];
    struct bucket_error e;
    size_t count = 0;
    /* An orphaned object may have the messages of a missing segment. */
    if (!all && owner != NULL && tier_count_lacking(s, owner) > 0)
        return 0;
    if (all && !deletes && s->current != NULL && s->current->problem == NULL) {
        output_line("%s is a whole stream with %llu messages (%s)", s->prefix,
                    (unsigned long long)s->current->c.manifest.msgs,
                    tier_checkpoint_state_name(s, s->current));
        output_flush();
    }
    for (size_t n = 0; n < 2 * s->count; n++) {
        const struct listed_object *o = &s->objects[n < s->count ? n : n - s->count];
        if (o->object.is_checkpoint != (n < s->count) || (!all && !is_orphan(owner, o->object)))
            continue;
        count++;
        tier_marker_key(s->prefix, o->object, CLAIM_NEXT, link);
        if (deletes && (!l->bucket->ops->remove(l->bucket, o->key, &e) ||
                        (o->object.is_checkpoint && !l->bucket->ops->remove(l->bucket, link, &e))))
            cli_fail(CLI_FAILED, "%s", e.text);
    }
    return count;
}

/* Counts or deletes the unneeded objects of all selected streams, and returns their number. Sets *skipped to
 * the number of streams that must not be pruned, and prints those when it only counts. */
static size_t prune_all(bool deletes, size_t *skipped)
{
    const struct tier_listing *l = tier_list_selected_streams();
    size_t count = 0;
    tier_require_writable(l);
    *skipped = 0;
    for (const struct listed_stream *s = l->streams; s < l->streams + l->count; s++) {
        const char *obstacle = obstacle_to_pruning(s);
        if (obstacle != NULL && !deletes)
            output_line("%s stays, because %s", s->prefix, obstacle);
        *skipped += obstacle != NULL;
        count += obstacle == NULL ? prune(l, s, deletes) : 0;
    }
    return count;
}

void tier_run_prune_command(void)
{
    if (flag_on("all") && (!flag_given("id") || flag_text("id")[0] == '\0'))
        cli_fail(CLI_USAGE, "--all needs --id, which `midge tier ls` shows");
    size_t skipped, count = prune_all(false, &skipped);
    if (count > 0) {
        question_confirm_local("delete %zu objects for good", count);
        count = prune_all(true, &skipped);
    }
    output_line("Deleted %zu objects from the tier", count);
    output_flush();
    if (skipped > 0)
        cli_fail(CLI_FAILED, "%zu stream%s not pruned", skipped, skipped == 1 ? " was" : "s were");
}

void tier_run_init_command(void)
{
    struct bucket_error e;
    const struct tier_listing *l = tier_connect(tier_config_file());
    tier_require_writable(l);
    if (l->directory == NULL)
        cli_fail(CLI_FAILED, "only a directory needs this command");
    if (!l->bucket->ops->put(l->bucket, BUCKET_MARKER, SLICE_EMPTY, &e))
        cli_fail(CLI_FAILED, "%s", e.text);
    output_line("The servers now take the directory as it is for their tier");
}
