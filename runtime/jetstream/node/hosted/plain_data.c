#include "jetstream/node/hosted/plain_data.h"

#include "jetstream/node/hosted/hosted_log.h"
#include "jetstream/node/hosted/hosted_stream.h"
#include "jetstream/stream/tiering.h"

/* The bits of js_node.plain_warnings. */
enum warning { OF_ERASE = 1, OF_TIER = 2, OF_BACKUP = 4 };

static void warn_once(const struct hosted_stream *h, enum warning kind, const char *text)
{
    struct js_node *n = h->shard->node;
    if (stream_config(h->engine)->storage == STORE_FILE &&
        (atomic_fetch_or(&n->plain_warnings, kind) & kind) == 0)
        log_about(n->options.log, LOG_WRN, hosted_names(h, SLICE_EMPTY),
                  "JetStream stream '%.*s > %s' %s. This is not logged again for any stream",
                  LOG_SLICE(h->account->name), h->name, text);
}

static bool has_key(const struct hosted_stream *h)
{
    return h->shard->node->options.keys.key.len > 0;
}

void js_plain_note_erase(const struct hosted_stream *h)
{
    if (has_key(h))
        return;
    warn_once(
        h, OF_ERASE,
        "is not encrypted, so an erased message stays readable on a replica that is stopped, until that "
        "has caught up");
    if (stream_tier(h->engine) != NULL)
        warn_once(
            h, OF_TIER,
            "is not encrypted, so an erased message stays readable in its tier until the stream is "
            "checkpointed, and in any abandoned history. Its subject stays until `midge tier reclaim`, or "
            "for the grace period");
}

void js_plain_note_backup(const struct hosted_stream *h)
{
    if (has_key(h))
        warn_once(h, OF_BACKUP, "is encrypted, but its backup is not");
}
