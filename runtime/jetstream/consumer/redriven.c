/* Tracks the messages that were redriven in place until they are finished (redrive.c).
 *
 * None of this is stored. A new leader leaves a kept dead letter in its stream, so a job may be repeated but
 * is never lost. An allocation failure has the same effect. */
#include "jetstream/consumer/consumer_private.h"

#include "jetstream/config/document.h"

bool redriven_open(struct consumer *c)
{
    if (c->redriven == NULL && (c->redriven = malloc(sizeof *c->redriven)) != NULL)
        *c->redriven = (struct redriven){.stream = js_out(), .domain = js_out()};
    return c->redriven != NULL;
}

void redriven_free(struct consumer *c)
{
    struct redriven *d = c->redriven;
    if (d == NULL)
        return;
    redriven_reset(c);
    seqmap_free(&d->kept);
    seqmap_free(&d->spent);
    free(d->stream.ptr);
    free(d->domain.ptr);
    free(d);
    c->redriven = NULL;
}

bool redriven_list_held(struct consumer *c)
{
    const struct seqmap *pending = &state_of(c)->pending;
    bool ok = redriven_open(c);
    for (const struct seqmap_entry *e = seqmap_after(pending, 0); ok && e != NULL;
         e = seqmap_after(pending, e->key))
        ok = e->b != CONSUMER_HELD || seqmap_put(&c->redriven->unseen, e->key) != NULL;
    return ok;
}

uint64_t redriven_since(const struct consumer *c, uint64_t seq)
{
    const struct seqmap_entry *e = c->redriven == NULL ? NULL : seqmap_get(&c->redriven->since, seq);
    return e == NULL ? 0 : e->a;
}

void redriven_finished(struct consumer *c, uint64_t seq)
{
    const struct seqmap_entry *kept = c->redriven == NULL ? NULL : seqmap_get(&c->redriven->kept, seq);
    struct seqmap_entry *spent = kept == NULL ? NULL : seqmap_put(&c->redriven->spent, kept->a);
    if (spent != NULL) {
        spent->b = kept->b;
        if (c->timers[TIMER_REDRIVE] == CONSUMER_IDLE && c->redrive == NULL)
            set_timer(c, TIMER_REDRIVE, CONSUMER_NOW);
    }
    redriven_removed(c, seq);
}

void redriven_removed(struct consumer *c, uint64_t seq)
{
    if (c->redriven == NULL)
        return;
    seqmap_remove(&c->redriven->since, seq);
    seqmap_remove(&c->redriven->kept, seq);
    seqmap_remove(&c->redriven->unseen, seq);
}

void redriven_reset(struct consumer *c)
{
    if (c->redriven == NULL)
        return;
    seqmap_free(&c->redriven->since);
    seqmap_free(&c->redriven->unseen);
}
