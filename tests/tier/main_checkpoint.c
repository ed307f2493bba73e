/* tier-checkpoint SEGMENTS: writes to stdout a checkpoint of the stream "A > S" with so many full segments,
 * which have no objects. */
#include "described.h"
#include "tier/stored.h"

#include <stdio.h>

/* Folding each segment would search all the others. */
static void repeat_last(struct manifest *m)
{
    struct tier_segment *s = malloc(sizeof *s);
    if (s == NULL || !manifest_reserve(m, 0))
        abort();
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
    if (argc != 2)
        return 2;
    describe_segment(&m, 1, SEGMENT_MSGS_MAX, 0, 0);
    for (size_t count = strtoul(argv[1], NULL, 10); m.count < count;)
        repeat_last(&m);
    tier_prefix(c.account, c.stream, 1, m.prefix);
    checkpoint_encode(&c, &m, &plain);
    tier_frame_write(&(struct store_keys){0}, NULL, buf_view(&plain), &frame);
    bool ok = !plain.failed && !frame.failed && fwrite(frame.ptr, frame.len, 1, stdout) == 1;
    manifest_free(&m);
    buf_free(&plain);
    buf_free(&frame);
    return ok ? 0 : 1;
}
