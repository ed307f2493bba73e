#include "jetstream/node/control/control.h"
#include "base/must.h"
#include "jetstream/node/hosted/hosted_log.h"
#include "store/mem_store.h"
#include "store/msg_ttl.h"

#define BATCH      256
#define STEP_MSGS  2048
#define STEP_BYTES (4u << 20)

struct js_refill {
    struct store *from; /* The backup's store. NULL once the copy has finished or failed. */
    struct store *to;
    /* The next sequence to read from the backup, and the next one that the memory store expects. */
    uint64_t at, next;
    enum store_rc rc;
    bool ttl;
    void (*fn)(void *ctx);
    void *ctx;
};

/* Appends a message to the memory store under its original sequence, and skips any gap before it. */
static enum store_rc copy_message(struct js_refill *f, const struct store_msg *m)
{
    const struct store_append a = {.seq = m->seq,
                                   .ts = m->ts,
                                   .ttl_s = f->ttl ? msg_ttl(m->hdr) : 0,
                                   .subject = m->subject,
                                   .hdr = m->hdr,
                                   .data = m->data};
    uint64_t seq;
    enum store_rc rc = m->seq > f->next ? store_skip(f->to, f->next, m->seq - f->next, m->ts) : STORE_OK;
    f->next = m->seq + 1;
    return rc == STORE_OK ? store_append(f->to, &a, m->ts, &seq) : rc;
}

/* Copies a bounded number of messages. Returns STORE_OK if more remain, and STORE_EOF at the end. */
static enum store_rc copy_step(struct js_refill *f)
{
    struct store_msg batch[BATCH];
    enum store_rc rc = STORE_OK;
    for (size_t msgs = 0, bytes = 0; rc == STORE_OK && msgs < STEP_MSGS && bytes < STEP_BYTES;) {
        size_t n = 0;
        rc = store_batch(f->from, STORE_ALL, f->at, batch, BATCH, &n, &f->at);
        enum store_rc copied = STORE_OK;
        for (size_t i = 0; i < n && copied == STORE_OK; i++) {
            copied = copy_message(f, &batch[i]);
            bytes += batch[i].hdr.len + batch[i].data.len;
        }
        msgs += n + 1;
        if (copied != STORE_OK)
            return copied;
    }
    return rc;
}

static enum store_rc copy_end(struct js_refill *f)
{
    struct store_state st;
    store_state(f->from, &st);
    enum store_rc rc =
        st.last > f->next ? store_skip(f->to, f->next, st.last - f->next, st.last_ts) : STORE_OK;
    return rc == STORE_OK && st.last >= f->next ? store_pass_over(f->to, st.last_ts) : rc;
}

static void close_source(struct hosted_stream *h)
{
    if (h->control->refill->from != NULL)
        (void)store_close(
            h->control->refill->from,
            js_shard_wall(h->shard)); /* The code that runs the restore removes the directory. */
    h->control->refill->from = NULL;
}

void js_refill_step(struct hosted_stream *h)
{
    struct js_refill *f = h->control->refill;
    if (f == NULL || f->from == NULL)
        return;
    f->rc = copy_step(f);
    if (f->rc == STORE_AGAIN) /* The backup's store wakes the stream when it has read more. */
        return;
    if (f->rc == STORE_OK) {
        hosted_stream_wake(h);
        return;
    }
    if (f->rc == STORE_EOF)
        f->rc = copy_end(f);
    close_source(h);
    f->fn(f->ctx);
    hosted_stream_resume(h);
}

static void on_backup_readable(void *ctx)
{
    hosted_stream_wake(ctx);
}

static enum store_rc open_source(struct hosted_stream *h, const struct stream_config *c, struct store **out)
{
    const struct js_node_options *node = &h->shard->node->options;
    struct file_store_options o = {.host = &h->shard->host,
                                   .hooks = {.ctx = h, .ready = on_backup_readable, .log = hosted_log_hook},
                                   .loop = h->shard->loop->el,
                                   .dir = h->restored,
                                   .name = slice_str(h->name),
                                   .keys = node->keys,
                                   .block_size = hosted_block_size(h->shard->node, c),
                                   .sync = STORE_SYNC_NEVER,
                                   .now = js_shard_wall(h->shard)};
    o.keys.info = h->account->name;
    return file_store_open(&o, out);
}

bool js_refill_begin(struct hosted_stream *h, const struct stream_config *c, void (*fn)(void *ctx), void *ctx,
                     struct js_failure *why)
{
    JS_ASSERT_OWNER(h->shard);
    struct store_state st;
    struct mem_store_options m = {
        .limits = stream_store_limits(c), .first_seq = c->first_seq, .track_subjects = true};
    struct js_refill *f = h->control->refill = must_calloc(1, sizeof *f);
    env_random(h->shard->loop->env, m.hash_seed, sizeof m.hash_seed);
    enum store_rc rc = open_source(h, c, &f->from);
    if (rc == STORE_OK) {
        store_state(f->from, &st);
        if (st.last > 0 && st.first < m.first_seq)
            m.first_seq = st.first;
        rc = mem_store_new(&m, &f->to);
    }
    if (rc != STORE_OK) {
        js_refill_end(h);
        return js_fail_text(why, JS_ERR_STREAM_STORE_FAILED, "%s", store_rc_text(rc));
    }
    store_state(f->to, &st);
    f->next = st.last + 1;
    f->ttl = c->allow_msg_ttl;
    f->fn = fn;
    f->ctx = ctx;
    hosted_stream_pause(h);
    hosted_stream_wake(h);
    return true;
}

struct store *js_refill_take(struct hosted_stream *h, const struct store_hooks *hooks, enum store_rc *rc)
{
    struct js_refill *f = h->control->refill;
    *rc = f == NULL ? STORE_OK : f->rc;
    if (f == NULL || f->rc != STORE_OK)
        return NULL;
    struct store *store = f->to;
    f->to = NULL;
    mem_store_move(store, hooks);
    js_refill_end(h);
    return store;
}

void js_refill_end(struct hosted_stream *h)
{
    struct js_refill *f = h->control->refill;
    if (f == NULL)
        return;
    if (f->from != NULL && f->fn != NULL) /* Only the stop of its shard interrupts a copy. */
        f->fn(f->ctx);
    close_source(h);
    if (f->to != NULL)
        (void)store_close(f->to, js_shard_wall(h->shard)); /* Its contents are not needed any more. */
    free(f);
    h->control->refill = NULL;
}
