/* Reads the server's jetstream block, and the jetstream block of an account. */
#include "codec/bytes.h"
#include "server/config/options_jetstream_private.h"

/* ---- values
 * ------------------------------------------------------------------------------------------------
 */

/* Reads enabled, enable, disabled or disable, in any letter case. Returns false after it has reported an
 * error. */
static bool read_switch(struct opt_reader *r, const struct cfg_value *v, bool *on)
{
    *on = bytes_equal_folded(v->string, SLICE_LIT("enabled")) ||
          bytes_equal_folded(v->string, SLICE_LIT("enable"));
    if (*on || bytes_equal_folded(v->string, SLICE_LIT("disabled")) ||
        bytes_equal_folded(v->string, SLICE_LIT("disable")))
        return true;
    opt_error(r, v, "Expected 'enabled' or 'disabled' for string value, got '%.*s'", OPT_S(v->string));
    return false;
}

/* Parses a size of digits followed by K, M, G or T. Returns NULL, or an error text. */
static const char *parse_size(struct opt_reader *r, slice s, int64_t *out)
{
    static const char units[] = "KMGT";
    const char *unit = s.len == 0 ? NULL : strchr(units, s.ptr[s.len - 1]);
    *out = 0;
    if (s.len == 0)
        return NULL;
    if (unit == NULL || *unit == '\0')
        return "sizes defined as strings must end in K, M, G, T";
    slice digits = slice_first(s, s.len - 1);
    uint64_t n = 0;
    for (size_t i = 0; i < digits.len; i++) {
        if (digits.ptr[i] < '0' || digits.ptr[i] > '9' || n > INT64_MAX / 10 - 1)
            digits.len = 0;
        else
            n = n * 10 + (uint64_t)(digits.ptr[i] - '0');
    }
    if (digits.len == 0)
        return (const char *)arena_printf(r->report->arena, "strconv.ParseInt: parsing %s: invalid syntax",
                                          opt_quote(r, slice_first(s, s.len - 1)))
            .ptr;
    int shift = 10 * (int)(unit - units + 1);
    *out = n > ((uint64_t)INT64_MAX >> shift) ? INT64_MAX : (int64_t)(n << shift);
    return NULL;
}

/* Reads a size that is an integer or a string. Returns NULL, or an error text. */
static const char *read_size(struct opt_reader *r, const struct cfg_value *v, int64_t *out)
{
    if (v->type == CFG_INTEGER) {
        *out = v->integer;
        return NULL;
    }
    return v->type == CFG_STRING ? parse_size(r, v->string, out) : "must be int64 or string";
}

/* ---- the server's block
 * ------------------------------------------------------------------------------------
 */

static struct opt_jetstream *js_of(void *into)
{
    return into;
}

bool opt_set_store_dir(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct opt_jetstream *js = into;
    slice dir;
    if (!opt_string(r, e->value, &dir))
        return false;
    if (js->store_dir.len > 0)
        opt_error(r, e->value, "Duplicate 'store_dir' configuration");
    else
        js->store_dir = dir;
    return true;
}

static bool set_max(struct opt_reader *r, const struct cfg_entry *e, const char *name, int64_t *to,
                    bool *given)
{
    const char *error = read_size(r, e->value, to);
    if (error != NULL)
        opt_error(r, e->value, "%s %s", name, error);
    else
        *given = true;
    return true;
}

static bool set_max_memory(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return set_max(r, e, "max_mem_store", &js_of(into)->max_memory, &js_of(into)->has_max_memory);
}

static bool set_max_storage(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return set_max(r, e, "max_file_store", &js_of(into)->max_storage, &js_of(into)->has_max_storage);
}

static bool set_sync(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    if (e->value->type == CFG_STRING && bytes_equal_folded(e->value->string, SLICE_LIT("always"))) {
        js_of(into)->sync = OPT_SYNC_ALWAYS;
        return true;
    }
    js_of(into)->sync = OPT_SYNC_INTERVAL;
    return opt_duration(r, e->value, (const char *)arena_copy(r->arena, e->key).ptr,
                        &js_of(into)->sync_interval_ns);
}

static bool set_cipher(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    slice s;
    if (!opt_string(r, e->value, &s))
        return false;
    if (bytes_equal_folded(s, SLICE_LIT("aes")))
        js_of(into)->aes = true;
    else if (!bytes_equal_folded(s, SLICE_LIT("chacha")) && !bytes_equal_folded(s, SLICE_LIT("chachapoly")))
        opt_error(r, e->value, "Unknown cipher type: %s", opt_quote(r, s));
    return true;
}

static bool set_stale_reads_option(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    js_of(into)->has_stale_reads = true;
    return opt_bool(r, e->value, &js_of(into)->stale_reads);
}

static bool set_replica_ack(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    slice s;
    if (!opt_string(r, e->value, &s))
        return false;
    js_of(into)->acks_written = bytes_equal_folded(s, SLICE_LIT("written"));
    if (!bytes_equal_folded(s, SLICE_LIT("written")) && !bytes_equal_folded(s, SLICE_LIT("synced")))
        opt_error(r, e->value, "replica_ack must be \"synced\" or \"written\", not %s", opt_quote(r, s));
    return true;
}

static bool set_unique_tag(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    slice s;
    if (!opt_string(r, e->value, &s))
        return false;
    while (s.len > 0 && s.ptr[0] == ' ')
        s = slice_from(s, 1);
    while (s.len > 0 && s.ptr[s.len - 1] == ' ')
        s.len--;
    js_of(into)->unique_tag = opt_lower(r, s);
    return true;
}

/* Reads a count or size into *to, or reports an error with the Go server's text. */
static bool read_count(struct opt_reader *r, const struct cfg_entry *e, int64_t *to)
{
    int64_t n;
    if (read_size(r, e->value, &n) != NULL)
        opt_error(r, e->value, "Expected a parseable size for %s, got %s", opt_quote(r, e->key),
                  opt_show(r, e->value));
    else
        *to = n > 0 ? n : 0; /* Each number below 1 means the default. */
    return true;
}

#define COUNT(member)                                                                     \
    static bool set_##member(struct opt_reader *r, void *into, const struct cfg_entry *e) \
    {                                                                                     \
        return read_count(r, e, &js_of(into)->member);                                    \
    }
COUNT(max_buffered_msgs)
COUNT(max_buffered_size)
COUNT(max_catchup)
COUNT(request_queue)
COUNT(info_queue)
#undef COUNT

/* Reads a size from `min` to `max`. `range` describes these bounds in the Go server's error text. */
static bool read_size_in_range(struct opt_reader *r, const struct cfg_entry *e, int64_t min, int64_t max,
                               const char *range, int64_t *to)
{
    int64_t n;
    if (read_size(r, e->value, &n) != NULL || n < min || n > max)
        opt_error(r, e->value, "Expected an absolute size for %s%s, got %s", opt_quote(r, e->key), range,
                  opt_show(r, e->value));
    else
        *to = n;
    return true;
}

static bool set_concurrent_io(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return read_size_in_range(r, e, 4, 8192, " between 4 and 8192", &js_of(into)->max_concurrent_io);
}

static bool set_meta_compact(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return read_size_in_range(r, e, 0, INT64_MAX, "", &js_of(into)->meta_compact);
}

static bool set_meta_compact_size(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return read_size_in_range(r, e, 0, INT64_MAX, "", &js_of(into)->meta_compact_size);
}

/* ---- limits ---- */

static bool set_duration_of(struct opt_reader *r, const struct cfg_entry *e, int64_t *to)
{
    slice s;
    if (!opt_string(r, e->value, &s))
        return false;
    const char *error = opt_duration_error(r, s, to);
    if (error != NULL)
        opt_error(r, NULL, "%s", error);
    return true;
}

static bool set_duplicate_window(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return set_duration_of(r, e, &js_of(into)->limits.duplicate_window_ns);
}

static bool set_batch_timeout(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return set_duration_of(r, e, &js_of(into)->limits.batch_timeout_ns);
}

#define OPT_OWNER struct opt_jetstream
static const struct opt_key batch_keys[] = {
    OPT_KEY("max_inflight_per_stream", OPT_FIELD(OPT_INTEGER, limits.batch_per_stream),
            OPT_UNSET("50 atomic, 1000 fast"), OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Open batches of one stream."),
    OPT_KEY("max_inflight_total", OPT_FIELD(OPT_INTEGER, limits.batch_total),
            OPT_UNSET("1000 atomic, 50000 fast"), OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Open batches of the server."),
    OPT_KEY("max_msgs", OPT_FIELD(OPT_INTEGER, limits.batch_msgs), OPT_UNSET("1000"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "Messages in one atomic batch."),
    OPT_KEY("timeout", OPT_FIELD_SET(OPT_DURATION, limits.batch_timeout_ns, set_batch_timeout),
            OPT_UNSET("10s"), OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Idle time after which a batch is abandoned."),
};
#undef OPT_OWNER
static const struct opt_block batch_block = {OPT_KEYS("jetstream.limits.batch", batch_keys),
                                             OPT_IN_OPTIONS(jetstream), .unknown_before = "unknown field ",
                                             .unknown_after = ""};

static bool set_batch(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    if (e->value->type == CFG_MAP)
        return opt_read_block(r, &batch_block, into, e->value->map, NULL);
    opt_error(r, e->value, "Expected a map to define batch limits, got %s", cfg_type_name(e->value->type));
    return true;
}

#define OPT_OWNER struct opt_jetstream
static const struct opt_key limit_keys[] = {
    OPT_KEY("max_ack_pending", OPT_FIELD(OPT_INTEGER, limits.max_ack_pending), OPT_UNSET("unlimited"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "Highest `max_ack_pending` that a consumer may set."),
    OPT_KEY("max_ha_assets", OPT_FIELD(OPT_INTEGER, limits.max_ha_assets), OPT_UNSET("unlimited"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "Replicated streams and consumers that this server accepts."),
    OPT_KEY("max_request_batch", OPT_FIELD(OPT_INTEGER, limits.max_request_batch), OPT_UNSET("unlimited"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "Highest `max_batch` that a consumer may set."),
    OPT_KEY("duplicate_window", OPT_FIELD_SET(OPT_DURATION, limits.duplicate_window_ns, set_duplicate_window),
            OPT_UNSET("unlimited"), OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Longest duplicate window that a stream may set."),
    OPT_KEY("default_max_consumers", OPT_FIELD(OPT_INTEGER, limits.default_max_consumers), OPT_UNSET("1000"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Consumers of a stream that sets no limit itself. -1 means unlimited."),
    OPT_KEY("batch", OPT_BLOCK("block", set_batch, batch_block), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Limits on batch publishing."),
};
#undef OPT_OWNER
static const struct opt_block limit_block = {OPT_KEYS("jetstream.limits", limit_keys),
                                             OPT_IN_OPTIONS(jetstream), .unknown_before = "unknown field ",
                                             .unknown_after = ""};

static bool set_limits(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    if (e->value->type == CFG_MAP)
        return opt_read_block(r, &limit_block, into, e->value->map, NULL);
    opt_error(r, e->value, "Expected a map to define JetStreamLimits, got %s", cfg_type_name(e->value->type));
    return true;
}

/* ---- tpm ---- */

#define OPT_OWNER struct opt_jetstream
static const struct opt_key tpm_keys[] = {
    OPT_KEY("keys_file", OPT_FIELD(OPT_STRING, tpm.keys_file), OPT_NONE, OPT_RESTART("JetStreamTpm"),
            "File of sealed keys. If it is set, JetStream refuses to start."),
    OPT_KEY("encryption_password", OPT_FIELD(OPT_SECRET, tpm.encryption_password), OPT_NONE,
            OPT_RESTART("JetStreamTpm"), "No effect."),
    OPT_KEY("srk_password", OPT_FIELD(OPT_SECRET, tpm.srk_password), OPT_NONE, OPT_RESTART("JetStreamTpm"),
            "No effect."),
    OPT_KEY("pcr", OPT_FIELD(OPT_INTEGER, tpm.pcr), OPT_NONE, OPT_RESTART("JetStreamTpm"), "No effect."),
    OPT_KEY("cipher", OPT_SET("string", set_cipher), OPT_NONE, OPT_RESTART_CUSTOM,
            "The same as `cipher` in the `jetstream` block."),
};
#undef OPT_OWNER
static const struct opt_block tpm_block = {OPT_KEYS("jetstream.tpm", tpm_keys), OPT_IN_OPTIONS(jetstream),
                                           .unknown_before = "unknown field ", .unknown_after = ""};

static bool set_tpm(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    if (e->value->type == CFG_MAP)
        return opt_read_block(r, &tpm_block, into, e->value->map, NULL);
    opt_error(r, e->value, "Expected a map to define JetStreamLimits, got %s", cfg_type_name(e->value->type));
    return true;
}

/* ---- the table ---- */

#define OPT_OWNER struct opt_jetstream
static const struct opt_key keys[] = {
    OPT_KEY("enabled enable", OPT_FIELD(OPT_BOOL, enabled), OPT_UNSET("`true`"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "`false` turns JetStream off although the block is present."),
    OPT_KEY("store_dir store storedir", OPT_SET("string", opt_set_store_dir),
            OPT_UNSET("`~/.local/state/midge`, or a temporary directory"), OPT_RESTART_CUSTOM,
            "Directory under which the data is kept, in `jetstream/`. Always set it in production."),
    OPT_KEY("max_memory_store max_mem_store max_mem", OPT_SET("size", set_max_memory),
            OPT_UNSET("75% of RAM, or of the cgroup limit or `GOMEMLIMIT` if lower"),
            OPT_REACH(OPT_PARTLY, OPT_UNRELATED),
            "Limit on all memory streams together. A reload may only raise a limit that was set."),
    OPT_KEY("max_file_store max_file", OPT_SET("size", set_max_storage),
            OPT_UNSET("75% of the free and already used space"), OPT_REACH(OPT_PARTLY, OPT_UNRELATED),
            "Limit on all file streams together. A reload may only raise a limit that was set."),
    OPT_KEY("sync_interval sync", OPT_SET("`always` or duration", set_sync), OPT_UNSET("`always`"),
            OPT_RESTART_CUSTOM,
            "With `always`, a message is fsynced before it is acknowledged. With a duration it is "
            "acknowledged first, and a power failure can lose that much. The Go server's default is `2m`."),
    OPT_KEY("domain", OPT_FIELD(OPT_STRING, domain), OPT_NONE, OPT_RESTART("JetStreamDomain"),
            "JetStream domain. The API is then also served under `$JS.DOMAIN.API`."),
    OPT_KEY("extension_hint", OPT_FIELD(OPT_STRING, extension_hint), OPT_NONE,
            OPT_RESTART("JetStreamExtHint"),
            "`will_extend` or `no_extend`: whether a leaf node joins its hub's JetStream cluster."),
    OPT_KEY("unique_tag", OPT_FIELD_SET(OPT_STRING, unique_tag, set_unique_tag), OPT_NONE,
            OPT_RESTART("JetStreamUniqueTag"),
            "Tag prefix, such as `az:`, in which the servers of a stream's replicas must differ."),
    OPT_KEY(
        "confirm_change", OPT_FIELD(OPT_STRING, confirm_change), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_UNRELATED),
        "midge only. [Changes of the store](reconfiguring.md#confirm-a-change-in-the-configuration) that the "
        "next start may make."),
    OPT_KEY("strict", OPT_FIELD(OPT_BOOL, strict), OPT_DEFAULT(true), OPT_RESTART_CUSTOM,
            "Refuse API requests that have unknown fields."),
    OPT_KEY("key ek encryption_key", OPT_FIELD(OPT_SECRET, key), OPT_NONE, OPT_RESTART("JetStreamKey"),
            "Key for encryption at rest."),
    OPT_KEY("prev_key prev_ek prev_encryption_key", OPT_FIELD(OPT_SECRET, prev_key), OPT_NONE,
            OPT_RESTART("JetStreamOldKey"), "The previous key, while the store changes to a new `key`."),
    OPT_KEY("cipher", OPT_SET("string", set_cipher), OPT_UNSET("`chacha`"), OPT_RESTART_CUSTOM,
            "`chacha` (or `chachapoly`) or `aes`."),
    OPT_KEY("tpm", OPT_BLOCK("block", set_tpm, tpm_block), OPT_NONE, OPT_RESTART_CUSTOM,
            "Keys in a TPM. Not supported, as in the Go server on Linux."),
    OPT_KEY(
        "tier", OPT_BLOCK("block", opt_set_tier, opt_tier_block), OPT_NONE,
        OPT_REACH(OPT_LIVE, OPT_UNRELATED),
        "midge only. A bucket or directory for [streams that are larger than the disk](tiered-storage.md)."),
    OPT_KEY("limits", OPT_BLOCK("block", set_limits, limit_block), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "Server-wide limits on streams and consumers."),
    OPT_KEY("max_buffered_msgs", OPT_FIELD_SET(OPT_INTEGER, max_buffered_msgs, set_max_buffered_msgs),
            OPT_UNSET("100000"), OPT_RESTART("StreamMaxBufferedMsgs"),
            "Published messages that may wait for one stream."),
    OPT_KEY("max_buffered_size", OPT_FIELD_SET(OPT_SIZE, max_buffered_size, set_max_buffered_size),
            OPT_UNSET("128MB"), OPT_RESTART("StreamMaxBufferedSize"),
            "Bytes of published messages that may wait for one stream."),
    OPT_KEY("request_queue_limit", OPT_FIELD_SET(OPT_INTEGER, request_queue, set_request_queue),
            OPT_DEFAULT(10000), OPT_RESTART("JetStreamRequestQueueLimit"), "API requests that may wait."),
    OPT_KEY("info_queue_limit", OPT_FIELD_SET(OPT_INTEGER, info_queue, set_info_queue),
            OPT_UNSET("`request_queue_limit`"), OPT_RESTART("JetStreamInfoQueueLimit"),
            "Info and list requests that may wait."),
    OPT_KEY("stale_reads", OPT_FIELD_SET(OPT_BOOL, stale_reads, set_stale_reads_option),
            OPT_UNSET("only infos"), OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "midge only. Whether a replica that cannot reach a quorum answers direct gets and info requests, "
            "with the header `Midge-Stale: true`, instead of refusing them."),
    OPT_KEY("replica_ack", OPT_SET("string", set_replica_ack), OPT_UNSET("`synced`"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "midge only. With `written`, a replicated stream or consumer confirms a change as soon as every "
            "replica has "
            "written it, before the fsyncs. See [the modes](durability.md#the-modes)."),
    OPT_KEY("balance_leaders", OPT_FIELD(OPT_BOOL, balance_leaders), OPT_DEFAULT(false),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "midge only. Let the leaders of streams and consumers even out among the servers that have this "
            "key."),
    OPT_KEY("meta_compact", OPT_FIELD_SET(OPT_INTEGER, meta_compact, set_meta_compact), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Take the periodic snapshot of the meta group only when its log has more entries than this."),
    OPT_KEY("meta_compact_size", OPT_FIELD_SET(OPT_SIZE, meta_compact_size, set_meta_compact_size), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "The same limit in bytes."),
    OPT_KEY("meta_compact_sync", OPT_FIELD(OPT_BOOL, meta_compact_sync), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "Accepted for compatibility; no effect."),
    OPT_KEY("max_outstanding_catchup", OPT_FIELD_SET(OPT_SIZE, max_catchup, set_max_catchup),
            OPT_UNSET("64MB"), OPT_RESTART("JetStreamMaxCatchup"),
            "Bytes that may be in flight to all replicas that fetch a stream from this server."),
    OPT_KEY("max_concurrent_io", OPT_FIELD_SET(OPT_INTEGER, max_concurrent_io, set_concurrent_io), OPT_NONE,
            OPT_RESTART("JetStreamConcurrentIOs"),
            "The most files (4 to 8192) that a checkpoint or a start syncs at once. It never syncs more than "
            "33."),
};
#undef OPT_OWNER
const struct opt_block opt_jetstream_block = {OPT_KEYS("jetstream", keys), OPT_IN_OPTIONS(jetstream),
                                              .unknown_before = "unknown field ", .unknown_after = ""};

bool opt_read_jetstream(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct opt_jetstream *js = &((struct options *)into)->jetstream;
    switch (e->value->type) {
    case CFG_BOOL:
        js->enabled = e->value->boolean;
        return true;
    case CFG_STRING:
        read_switch(r, e->value, &js->enabled);
        return true;
    case CFG_MAP:
        js->enabled = true;
        return opt_read_block(r, &opt_jetstream_block, js, e->value->map, NULL);
    default:
        opt_error(r, e->value, "Expected map, bool or string to define JetStream, got %s",
                  cfg_type_name(e->value->type));
        return true;
    }
}

/* ---- an account's block
 * ------------------------------------------------------------------------------------
 */

static bool set_account_number(struct opt_reader *r, const struct cfg_entry *e, int64_t *to)
{
    if (e->value->type != CFG_INTEGER)
        opt_error(r, e->value, "Expected a parseable size for %s, got %s", opt_quote(r, e->key),
                  opt_show(r, e->value));
    else
        *to = e->value->integer;
    return true;
}

#define NUMBER(member)                                                                        \
    static bool account_##member(struct opt_reader *r, void *into, const struct cfg_entry *e) \
    {                                                                                         \
        return set_account_number(r, e, &((struct account_jetstream *)into)->member);         \
    }
NUMBER(max_memory)
NUMBER(max_storage)
NUMBER(max_streams)
NUMBER(max_consumers)
NUMBER(max_ack_pending)
NUMBER(memory_max_stream_bytes)
NUMBER(storage_max_stream_bytes)
#undef NUMBER

static bool account_bytes_required(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    if (e->value->type != CFG_BOOL)
        opt_error(r, e->value, "Expected a parseable bool for %s, got %s", opt_quote(r, e->key),
                  opt_show(r, e->value));
    else
        ((struct account_jetstream *)into)->max_bytes_required = e->value->boolean;
    return true;
}

static bool account_traffic_of(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    const struct cfg_value *v = e->value;
    if (v->type != CFG_STRING)
        opt_error(r, v, "Expected either 'system' or 'owner' string value for %s, got %s",
                  opt_quote(r, e->key), opt_show(r, v));
    else if (slice_eq_str(v->string, "owner"))
        ((struct account_jetstream *)into)->owner_traffic = true;
    else if (v->string.len > 0 && !slice_eq_str(v->string, "system"))
        opt_error(r, v, "Expected 'system' or 'owner' string value for %s, got %s", opt_quote(r, e->key),
                  opt_show(r, v));
    return true;
}

static const struct opt_key account_keys[] = {
    OPT_KEY("max_memory max_mem mem memory", OPT_SET("size", account_max_memory), OPT_UNSET("unlimited"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "Bytes in the account's memory streams."),
    OPT_KEY("max_store max_file max_disk store disk", OPT_SET("size", account_max_storage),
            OPT_UNSET("unlimited"), OPT_REACH(OPT_LIVE, OPT_UNRELATED), "Bytes in its file streams."),
    OPT_KEY("max_streams streams", OPT_SET("integer", account_max_streams), OPT_UNSET("unlimited"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "Number of streams."),
    OPT_KEY("max_consumers consumers", OPT_SET("integer", account_max_consumers), OPT_UNSET("unlimited"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "Consumers of each stream."),
    OPT_KEY("max_ack_pending", OPT_SET("integer", account_max_ack_pending), OPT_UNSET("unlimited"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "Highest `max_ack_pending` that a consumer may set."),
    OPT_KEY("mem_max_stream_bytes memory_max_stream_bytes", OPT_SET("size", account_memory_max_stream_bytes),
            OPT_UNSET("unlimited"), OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Highest `max_bytes` of a memory stream."),
    OPT_KEY("disk_max_stream_bytes store_max_stream_bytes", OPT_SET("size", account_storage_max_stream_bytes),
            OPT_UNSET("unlimited"), OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Highest `max_bytes` of a file stream."),
    OPT_KEY("max_bytes_required max_stream_bytes max_bytes", OPT_SET("boolean", account_bytes_required),
            OPT_UNSET("`false`"), OPT_REACH(OPT_LIVE, OPT_UNRELATED), "Every stream must set `max_bytes`."),
    OPT_KEY("cluster_traffic", OPT_SET("string", account_traffic_of), OPT_UNSET("`system`"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "`owner` carries the Raft traffic of the account's streams in the account instead of the system "
            "account."),
};
const struct opt_block opt_account_jetstream_block = {OPT_KEYS("accounts.NAME.jetstream", account_keys),
                                                      .unknown_before = "unknown field ",
                                                      .unknown_after = ""};

bool opt_read_account_jetstream(struct opt_reader *r, const struct cfg_entry *e,
                                struct account_jetstream *out)
{
    *out = ACCOUNT_JETSTREAM_UNLIMITED;
    switch (e->value->type) {
    case CFG_BOOL:
        out->enabled = e->value->boolean;
        return true;
    case CFG_STRING:
        read_switch(r, e->value, &out->enabled);
        return true;
    case CFG_MAP:
        out->enabled = true;
        return opt_read_block(r, &opt_account_jetstream_block, out, e->value->map, NULL);
    default:
        opt_error(r, e->value, "Expected map, bool or string to define JetStream, got %s",
                  cfg_type_name(e->value->type));
        return true;
    }
}
