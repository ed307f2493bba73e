#include "jetstream/node/hosted/hosted.h"

#define SCHEDULES     "msgs/sched.db"
#define SCHEDULES_MAX (UINT64_C(1) << 32)
#define SAVED_EVERY   (120 * NS_PER_SECOND) /* ns, and a second more for each so many bytes */
#define BYTES_A_SEC   (1u << 20)

static bool has_file(const struct hosted_stream *h)
{
    return h->dir != NULL && stream_config(h->engine)->allow_msg_schedules;
}

void hosted_schedules_load(struct hosted_stream *h)
{
    struct byte_buf bytes = {0};
    hosted_file_read(h, has_file(h) ? h->dir : NULL, SCHEDULES, SCHEDULES_MAX, &bytes);
    if (bytes.len > 0)
        stream_schedules_read(h->engine, buf_view(&bytes));
    buf_free(&bytes);
}

void hosted_schedules_encode(struct hosted_stream *h, struct byte_buf *out)
{
    *out = (struct byte_buf){0};
    if (has_file(h))
        (void)stream_schedules_write(h->engine, out);
}

void hosted_schedules_write(struct hosted_stream *h, struct byte_buf *bytes)
{
    if (bytes->failed)
        log_wrn(h->shard->node->options.log, "JetStream could not write \"%s/" SCHEDULES "\": %s", h->dir,
                store_rc_text(STORE_NO_MEMORY));
    else if (bytes->len > 0)
        hosted_file_write(h, SCHEDULES, buf_view(bytes));
    buf_free(bytes);
}

void hosted_schedules_turn(struct hosted_stream *h, int64_t now)
{
    struct store_progress p;
    struct byte_buf bytes;
    if (now < h->schedules_due || !stream_config(h->engine)->allow_msg_schedules || !stream_ready(h->engine))
        return;
    store_progress(stream_store(h->engine), &p);
    bool first = h->schedules_due == 0; /* what the last run left is still good */
    if (!first && p.written != h->schedules_of) {
        hosted_schedules_encode(h, &bytes);
        if (bytes.len == 0)
            return; /* not all is safe yet */
        now += (int64_t)(bytes.len / BYTES_A_SEC) * NS_PER_SECOND;
        hosted_schedules_write(h, &bytes);
    }
    h->schedules_of = p.written;
    h->schedules_due = now + SAVED_EVERY;
}
