/* tier-checkpoint SEGMENTS SUBJECTS EACH: writes to stdout a checkpoint of the stream "A > S". In each
 * segment, every subject has EACH messages. The segments have no objects. */
#include "tier/stored.h"
#include "unit/tier/described.h"

#include <stdio.h>

/* So many of the newest segments fill the budget for rows. */
enum { DESCRIBED = 100, BUDGET = 4 << 20 };

/* Folding each segment would search all the others. */
static void repeat_last(struct manifest *m)
{
    struct tier_segment *s = malloc(sizeof *s);
    if (s == NULL || !m->segments[m->count - 1]->folded)
        abort();
    else
        manifest_reserve(m, 0);
    *s = *m->segments[m->count - 1];
    s->object.version = ++m->version;
    s->first = s->oldest = m->uploaded + 1;
    s->last = m->confirmed = m->evicted = m->uploaded += s->msgs;
    manifest_insert(m, s);
}

int main(int argc, char **argv)
{
    struct manifest m = {.modern = true};
    struct byte_buf plain = {0}, frame = {0};
    const struct checkpoint c = {SLICE_LIT("A"), SLICE_LIT("S"), .config = SLICE_LIT("{}")};
    if (argc != 4)
        return 2;
    size_t count = strtoul(argv[1], NULL, 10), subjects = strtoul(argv[2], NULL, 10);
    while (m.count < count) {
        if (m.count == 0 || m.count + DESCRIBED >= count)
            describe_segment(&m, subjects, (uint32_t)strtoul(argv[3], NULL, 10), 0, BUDGET);
        else
            repeat_last(&m);
    }
    tier_prefix(c.account, c.stream, 1, m.prefix);
    checkpoint_encode(&c, &m, &plain);
    tier_frame_write(&(struct store_keys){0}, NULL, buf_view(&plain), &frame);
    bool ok = !plain.failed && !frame.failed && fwrite(frame.ptr, frame.len, 1, stdout) == 1;
    manifest_free(&m);
    buf_free(&plain);
    buf_free(&frame);
    return ok ? 0 : 1;
}
