/* Validates a consumer's configuration. The rules run in the Go server's order, so that both report the
 * same one of several errors (docs/spec/jetstream-api.md 8.2 and 8.3). */
#include "base/array.h"
#include "jetstream/config/check_private.h"
#include "jetstream/config/consumer_settings.h"
#include "jetstream/config/metadata.h"
#include "jetstream/config/reserved.h"
#include <midge/duration.h>
#include <midge/quote.h>
#include <midge/subject.h>
#include <stdckdint.h>
#include <stdlib.h>

#define ACK_WAIT    (30 * SECOND)
#define PIN_TIMEOUT (120 * SECOND)
enum { MAX_WAITING = 512, MAX_ACK_PENDING = 1000, GROUP_NAME_MAX = 16 };

struct consumer_check {
    struct consumer_config c;
    const struct consumer_rules *rules;
    struct js_failure *failure;
};

static bool deny(struct consumer_check *k, enum js_error error)
{
    return js_fail(k->failure, error);
}

/* Fails with a generic error and the text, for rules that have no error code of their own. */
static bool deny_config(struct consumer_check *k, const char *text)
{
    return js_fail_text(k->failure, JS_ERR_STREAM_INVALID_CONFIG, "%s", text);
}

static bool is_pull(const struct consumer_config *c)
{
    return c->deliver_subject.len == 0;
}

/* -------------------------------------------------------------------------------------- defaults */

static bool deny_pedantic(struct consumer_check *k, const char *text)
{
    return js_fail_text(k->failure, JS_ERR_PEDANTIC, "%s", text);
}

/* Raises a value below `none` to `none`. In pedantic mode it fails with the text `must` instead. */
static bool raise_to_minimum(struct consumer_check *k, int64_t *value, int64_t none, const char *must)
{
    if (*value >= none)
        return true;
    *value = none;
    return !k->rules->pedantic || deny_pedantic(k, must);
}

static bool normalize_numbers(struct consumer_check *k)
{
    struct consumer_config *c = &k->c;
    if (c->max_deliver == 0)
        c->max_deliver = -1;
    return raise_to_minimum(k, &c->max_deliver, -1, "max_deliver must be set to -1") &&
           raise_to_minimum(k, &c->max_waiting, 0, "max_waiting must not be negative") &&
           raise_to_minimum(k, &c->max_ack_pending, -1, "max_ack_pending must be set to -1") &&
           raise_to_minimum(k, &c->max_batch, 0, "max_batch must not be negative") &&
           raise_to_minimum(k, &c->max_expires, 0, "max_expires must not be negative") &&
           raise_to_minimum(k, &c->max_bytes, 0, "max_bytes must not be negative") &&
           raise_to_minimum(k, &c->idle_heartbeat, 0, "idle_heartbeat must not be negative") &&
           raise_to_minimum(k, &c->inactive_threshold, 0, "inactive_threshold must not be negative") &&
           raise_to_minimum(k, &c->priority_timeout, 0, "priority_timeout must not be negative");
}

static bool default_ack_wait(struct consumer_check *k)
{
    struct consumer_config *c = &k->c;
    if (c->ack_wait == 0 && (c->ack_policy == CONSUMER_ACK_EXPLICIT || c->ack_policy == CONSUMER_ACK_ALL))
        c->ack_wait = ACK_WAIT;
    if (c->backoff.count == 0)
        return true;
    if (k->rules->pedantic && c->ack_wait != c->backoff.items[0])
        return deny_pedantic(k, "first backoff value has to equal batch AckWait");
    c->ack_wait = c->backoff.items[0];
    return true;
}

/* Returns true for the consumer of a mirror or source whose removal would drop the messages not yet copied.
 */
static bool holds_sourcing_backlog(const struct consumer_check *k)
{
    return k->c.sourcing && k->c.durable_name.len > 0 && k->c.ack_policy == CONSUMER_ACK_FLOW_CONTROL &&
           k->rules->stream->retention == RETENTION_INTEREST;
}

/* Fills in omitted values from the stream's consumer limits, and then from the limits of the server and the
 * account. */
static bool default_from_limits(struct consumer_check *k)
{
    struct consumer_config *c = &k->c;
    const struct stream_consumer_limits *stream = &k->rules->stream->consumer_limits;
    const struct js_server_limits *server = &k->rules->server;
    bool pedantic = k->rules->pedantic;
    if (c->max_ack_pending == 0 && stream->max_ack_pending > 0 && pedantic)
        return deny_pedantic(k, "max_ack_pending must be set if it's configured in stream limits");
    /* The limit would make a mirror's or source's consumer without acks invalid. */
    if (c->max_ack_pending == 0 && !((c->direct || c->sourcing) && c->ack_policy == CONSUMER_ACK_NONE))
        c->max_ack_pending = stream->max_ack_pending;
    if (c->inactive_threshold == 0 && stream->inactive_threshold > 0 && pedantic)
        return deny_pedantic(k, "inactive_threshold must be set if it's configured in stream limits");
    if (c->inactive_threshold == 0 && !holds_sourcing_backlog(k))
        c->inactive_threshold = stream->inactive_threshold;
    if (c->max_ack_pending == 0 && c->ack_policy != CONSUMER_ACK_NONE) {
        const int64_t limits[] = {server->max_ack_pending, k->rules->account.max_ack_pending};
        c->max_ack_pending = MAX_ACK_PENDING;
        for (size_t i = 0; i < 2; i++) {
            if (limits[i] > 0 && limits[i] < c->max_ack_pending)
                c->max_ack_pending = limits[i];
        }
    }
    if (is_pull(c) && c->max_batch == 0 && server->max_request_batch > 0) {
        c->max_batch = server->max_request_batch;
        return !pedantic ||
               deny_pedantic(k, "max_request_batch must be set if it's JetStream limits are set");
    }
    return true;
}

static bool fill_defaults(struct consumer_check *k)
{
    struct consumer_config *c = &k->c;
    if (!normalize_numbers(k))
        return false;
    if (is_pull(c) && c->max_waiting == 0)
        c->max_waiting = MAX_WAITING;
    if (!default_ack_wait(k) || !default_from_limits(k))
        return false;
    if (c->priority_policy == PRIORITY_PINNED_CLIENT && c->priority_timeout == 0)
        c->priority_timeout = PIN_TIMEOUT;
    if (c->ack_policy == CONSUMER_ACK_FLOW_CONTROL && !k->rules->pedantic) {
        c->flow_control = true;
        c->idle_heartbeat = c->idle_heartbeat != 0 ? c->idle_heartbeat : FLOW_HEARTBEAT_MIN;
    }
    if (c->durable_name.len == 0 && c->inactive_threshold == 0)
        c->inactive_threshold = EPHEMERAL_THRESHOLD;
    c->pause_until.zone = 0;
    return true;
}

/* ----------------------------------------------------------------------------------------- rules */

static bool check_name(struct consumer_check *k)
{
    const struct consumer_config *c = &k->c;
    if (c->name.len > 0 && !js_name_is_valid(c->name))
        return deny_config(k, "consumer name can not contain '.', '*', '>', '\\', '/'");
    if (c->durable_name.len > 0 && !js_name_is_valid(c->durable_name))
        return deny_config(k, "consumer durable name can not contain '.', '*', '>', '\\', '/'");
    return true;
}

static bool check_replicas(struct consumer_check *k)
{
    const struct stream_config *stream = k->rules->stream;
    if (k->c.num_replicas > stream->num_replicas)
        return deny(k, JS_ERR_CONSUMER_REPLICAS_EXCEEDS_STREAM);
    if (k->c.num_replicas < 0)
        return deny(k, JS_ERR_REPLICAS_COUNT_CANNOT_BE_NEGATIVE);
    /* With interest or work queue retention a message is removed when all consumers are done with it, so each
     * stream replica needs the consumers' state. */
    if (stream->retention != RETENTION_LIMITS && k->c.num_replicas != 0 &&
        k->c.num_replicas != stream->num_replicas)
        return deny(k, JS_ERR_CONSUMER_REPLICAS_SHOULD_MATCH_STREAM);
    return true;
}

static bool check_flow_acks(struct consumer_check *k)
{
    const struct consumer_config *c = &k->c;
    if (c->ack_policy != CONSUMER_ACK_FLOW_CONTROL)
        return true;
    if (is_pull(c))
        return deny(k, JS_ERR_CONSUMER_ACK_FC_REQUIRES_PUSH);
    if (!c->flow_control)
        return deny(k, JS_ERR_CONSUMER_ACK_FC_REQUIRES_FC);
    if (c->idle_heartbeat < FLOW_HEARTBEAT_MIN || c->idle_heartbeat > FLOW_HEARTBEAT_MAX)
        return deny_config(k, "flow control ack policy heartbeat needs to be between 1s and 1m0s");
    if (c->max_ack_pending <= 0)
        return deny(k, JS_ERR_CONSUMER_ACK_FC_REQUIRES_MAX_ACK_PENDING);
    if (c->ack_wait != 0 || c->backoff.count > 0)
        return deny(k, JS_ERR_CONSUMER_ACK_FC_REQUIRES_NO_ACK_WAIT);
    return c->max_deliver <= 0 || deny(k, JS_ERR_CONSUMER_ACK_FC_REQUIRES_NO_MAX_DELIVER);
}

static bool has_enough_deliveries(const struct consumer_config *c)
{
    return c->backoff.count == 0 || c->max_deliver == -1 || (int64_t)c->backoff.count <= c->max_deliver;
}

static bool check_acks(struct consumer_check *k)
{
    const struct consumer_config *c = &k->c;
    for (size_t i = 0; i < c->backoff.count; i++) {
        if (c->backoff.items[i] < 0)
            return deny(k, JS_ERR_CONSUMER_BACKOFF_NEGATIVE);
    }
    if (c->ack_wait < 0)
        return deny(k, JS_ERR_CONSUMER_ACK_WAIT_NEGATIVE);
    if (!check_flow_acks(k))
        return false;
    return has_enough_deliveries(c) || deny(k, JS_ERR_CONSUMER_MAX_DELIVER_BACKOFF);
}

static bool check_description(struct consumer_check *k)
{
    return k->c.description.len <= JS_DESCRIPTION_MAX ||
           js_fail_text(k->failure, JS_ERR_CONSUMER_DESCRIPTION_TOO_LONG, "%d", JS_DESCRIPTION_MAX);
}

static bool check_push(struct consumer_check *k)
{
    const struct consumer_config *c = &k->c;
    const struct codec_json_strings *subjects = &k->rules->stream->subjects;
    if (codec_subject_has_wildcard(c->deliver_subject))
        return deny(k, JS_ERR_CONSUMER_DELIVER_TO_WILDCARDS);
    if (!codec_subject_is_valid(c->deliver_subject) || js_subject_is_reserved(c->deliver_subject))
        return deny(k, JS_ERR_CONSUMER_INVALID_DELIVER_SUBJECT);
    for (size_t i = 0; i < subjects->count; i++) {
        if (codec_subject_collide(subjects->items[i], c->deliver_subject))
            return deny(k, JS_ERR_CONSUMER_DELIVER_CYCLE);
    }
    if (c->max_waiting != 0)
        return deny(k, JS_ERR_CONSUMER_PUSH_MAX_WAITING);
    if (c->max_ack_pending > 0 && c->ack_policy == CONSUMER_ACK_NONE)
        return deny(k, JS_ERR_CONSUMER_MAX_PENDING_ACK_POLICY_REQUIRED);
    if (c->idle_heartbeat > 0 && c->idle_heartbeat < 100 * MILLISECOND)
        return deny(k, JS_ERR_CONSUMER_SMALL_HEARTBEAT);
    return true;
}

static bool check_pull(struct consumer_check *k)
{
    const struct consumer_config *c = &k->c;
    int64_t most = k->rules->server.max_request_batch;
    if (c->ack_policy == CONSUMER_ACK_NONE && k->rules->stream->retention == RETENTION_WORKQUEUE)
        return deny(k, JS_ERR_CONSUMER_PULL_REQUIRES_ACK);
    if (c->rate_limit_bps > 0)
        return deny(k, JS_ERR_CONSUMER_PULL_WITH_RATE_LIMIT);
    if (c->idle_heartbeat > 0)
        return deny(k, JS_ERR_CONSUMER_HB_REQUIRES_PUSH);
    if (c->flow_control)
        return deny(k, JS_ERR_CONSUMER_FC_REQUIRES_PUSH);
    if (c->max_expires != 0 && c->max_expires < MILLISECOND)
        return deny(k, JS_ERR_CONSUMER_MAX_REQUEST_EXPIRES_TOO_SMALL);
    if (most > 0 && c->max_batch > most)
        return js_fail_text(k->failure, JS_ERR_CONSUMER_MAX_REQUEST_BATCH_EXCEEDED, "%lld", (long long)most);
    return true;
}

static bool check_delivery(struct consumer_check *k)
{
    return is_pull(&k->c) ? check_pull(k) : check_push(k);
}

static bool check_limits(struct consumer_check *k)
{
    const struct stream_consumer_limits *stream = &k->rules->stream->consumer_limits;
    const int64_t limits[] = {k->rules->server.max_ack_pending, k->rules->account.max_ack_pending,
                              stream->max_ack_pending};
    bool unlimited =
        k->rules->server.limit_consumers && k->c.max_ack_pending < 0 && k->c.ack_policy != CONSUMER_ACK_NONE;
    for (size_t i = 0; i < countof(limits); i++) {
        if (limits[i] > 0 && (unlimited || k->c.max_ack_pending > limits[i]))
            return js_fail_text(k->failure, JS_ERR_CONSUMER_MAX_PENDING_ACK_EXCESS, "%lld",
                                (long long)limits[i]);
    }
    if (stream->inactive_threshold > 0 && k->c.inactive_threshold > stream->inactive_threshold) {
        char text[CODEC_DURATION_TEXT];
        codec_duration_text(stream->inactive_threshold, text);
        return js_fail_text(k->failure, JS_ERR_CONSUMER_INACTIVE_THRESHOLD_EXCESS, "%s", text);
    }
    return true;
}

static bool check_direct(struct consumer_check *k)
{
    if (k->c.direct && is_pull(&k->c))
        return deny(k, JS_ERR_CONSUMER_DIRECT_REQUIRES_PUSH);
    if (k->c.direct && k->c.durable_name.len > 0)
        return deny(k, JS_ERR_CONSUMER_DIRECT_REQUIRES_EPHEMERAL);
    return true;
}

static bool check_filters(struct consumer_check *k)
{
    const struct consumer_config *c = &k->c;
    const struct codec_json_strings *list = &c->filter_subjects;
    size_t work = 0, first = 0;
    if (c->filter_subject.len > 0 && list->count > 0)
        return deny(k, JS_ERR_CONSUMER_DUPLICATE_FILTER_SUBJECTS);
    if (c->filter_subject.len > 0 && !codec_subject_is_valid(c->filter_subject))
        return deny_config(k, "invalid subject");
    for (size_t i = 0; i < list->count; i++) {
        if (list->items[i].len == 0)
            return deny(k, JS_ERR_CONSUMER_EMPTY_FILTER);
    }
    enum overlap found = overlap_find(list->items, list->count, codec_subject_subset, &work, &first);
    if (found == OVERLAP_TOO_MUCH)
        return deny_config(k, "too many subjects to compare" JS_WORK_TEXT);
    for (size_t i = 0; i < list->count; i++) {
        if (!codec_subject_is_valid(list->items[i]))
            return deny_config(k, "invalid subject");
        if (found == OVERLAP_FOUND && i == first)
            return deny(k, JS_ERR_CONSUMER_OVERLAPPING_SUBJECT_FILTERS);
    }
    return true;
}

/* For each deliver policy, its name in error texts and the fields that it requires. */
static const struct start {
    const char *name;
    bool needs_sequence, needs_time, needs_filter;
} starts[] = {
    [DELIVER_ALL] = {"all", false, false, false},
    [DELIVER_LAST] = {"last", false, false, false},
    [DELIVER_NEW] = {"new", false, false, false},
    [DELIVER_BY_START_SEQUENCE] = {"by start sequence", true, false, false},
    [DELIVER_BY_START_TIME] = {"by start time", false, true, false},
    [DELIVER_LAST_PER_SUBJECT] = {"last per subject", false, false, true},
};

static bool deny_start(struct consumer_check *k, const char *optional, const char *what)
{
    return js_fail_text(k->failure, JS_ERR_CONSUMER_INVALID_POLICY,
                        "consumer delivery policy is deliver %s, but optional %s is %s set",
                        starts[k->c.deliver_policy].name, optional, what);
}

static bool check_start(struct consumer_check *k)
{
    const struct consumer_config *c = &k->c;
    const struct start *s = &starts[c->deliver_policy];
    if (s->needs_sequence && c->opt_start_seq == 0)
        return deny_start(k, "start sequence", "not");
    if (s->needs_time && !c->has_opt_start_time)
        return deny_start(k, "start time", "not");
    if (!s->needs_sequence && c->opt_start_seq > 0)
        return deny_start(k, s->needs_time ? "start start sequence" : "start sequence", "also");
    if (!s->needs_time && c->has_opt_start_time)
        return deny_start(k, "start time", "also");
    if (s->needs_filter && c->filter_subject.len == 0 && c->filter_subjects.count == 0)
        return deny_start(k, "filter subject", "not");
    return true;
}

/* Checks that sample_freq is a non-negative integer, with or without a percent sign. */
static bool check_sampling(struct consumer_check *k)
{
    slice s = k->c.sample_freq;
    if (s.len == 0)
        return true;
    if (s.ptr[s.len - 1] == '%')
        s.len--;
    bool sign = s.len > 0 && (s.ptr[0] == '-' || s.ptr[0] == '+');
    bool fits = true;
    int64_t value = 0;
    size_t i = sign;
    for (; i < s.len && s.ptr[i] >= '0' && s.ptr[i] <= '9'; i++)
        fits = fits && !ckd_mul(&value, value, (int64_t)10) &&
               !ckd_add(&value, value, (int64_t)(s.ptr[i] - '0'));
    bool number = i == s.len && i > sign;
    if (number && fits && (value == 0 || s.ptr[0] != '-'))
        return true;
    if (number && fits)
        return js_fail_text(k->failure, JS_ERR_CONSUMER_INVALID_SAMPLING, "<nil>");
    char quoted[JS_FAILURE_TEXT / 2];
    struct codec_out out = codec_out_on(quoted, sizeof(quoted));
    codec_quote(&out, slice_first(s, sizeof(quoted) / 12));
    return js_fail_text(k->failure, JS_ERR_CONSUMER_INVALID_SAMPLING, "strconv.Atoi: parsing %.*s: %s",
                        (int)out.len, quoted, number ? "value out of range" : "invalid syntax");
}

static bool check_agreement(struct consumer_check *k)
{
    const struct consumer_config *c = &k->c;
    if (c->flow_control && c->idle_heartbeat == 0)
        return deny(k, JS_ERR_CONSUMER_WITH_FLOW_CONTROL_NEEDS_HEARTBEATS);
    if (c->durable_name.len > 0 && c->name.len > 0 && !slice_eq(c->durable_name, c->name))
        return deny(k, JS_ERR_CONSUMER_CREATE_DURABLE_AND_NAME_MISMATCH);
    return js_metadata_size(&c->metadata) <= JS_METADATA_MAX ||
           js_fail_text(k->failure, JS_ERR_CONSUMER_METADATA_LENGTH, "%dKB", JS_METADATA_MAX / 1024);
}

bool js_group_name_is_valid(slice name)
{
    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.ptr[i], letter = c | 0x20;
        bool ok = (letter >= 'a' && letter <= 'z') || (c >= '0' && c <= '9') || c == '/' || c == '_' ||
                  c == '=' || c == '-';
        if (!ok)
            return false;
    }
    return name.len > 0 && name.len <= GROUP_NAME_MAX;
}

static bool check_priority(struct consumer_check *k)
{
    const struct consumer_config *c = &k->c;
    if (c->priority_policy == PRIORITY_NONE) {
        if (c->priority_groups.count > 0)
            return deny(k, JS_ERR_CONSUMER_PRIORITY_GROUP_WITH_POLICY_NONE);
        return c->priority_timeout == 0 || deny(k, JS_ERR_CONSUMER_PINNED_TTL_WITHOUT_PRIORITY_POLICY_NONE);
    }
    if (!is_pull(c))
        return deny(k, JS_ERR_CONSUMER_PUSH_WITH_PRIORITY_GROUP);
    if (c->priority_groups.count == 0)
        return deny(k, JS_ERR_CONSUMER_PRIORITY_POLICY_WITHOUT_GROUP);
    for (size_t i = 0; i < c->priority_groups.count; i++) {
        slice group = c->priority_groups.items[i];
        if (group.len == 0)
            return deny(k, JS_ERR_CONSUMER_EMPTY_GROUP_NAME);
        if (!js_group_name_is_valid(group))
            return deny(k, JS_ERR_CONSUMER_INVALID_GROUP_NAME);
    }
    return true;
}

static bool check_settings(struct consumer_check *k)
{
    struct consumer_settings settings;
    return consumer_settings_read(&k->c, &settings, k->failure);
}

bool consumer_config_check(struct consumer_config *config, const struct consumer_rules *rules,
                           struct js_failure *f)
{
    static bool (*const steps[])(struct consumer_check *) = {
        fill_defaults,  check_name,      check_replicas, check_acks,     check_description,
        check_delivery, check_limits,    check_direct,   check_filters,  check_start,
        check_sampling, check_agreement, check_priority, check_settings,
    };
    struct consumer_check k = {.c = *config, .rules = rules, .failure = f};
    struct consumer_config checked;
    struct codec_json_pair *metadata = js_metadata_for_storage(&k.c.metadata, consumer_config_level(config));
    bool ok = true;
    for (size_t i = 0; ok && i < countof(steps); i++)
        ok = steps[i](&k);
    if (ok && !consumer_config_copy(&checked, &k.c))
        ok = js_fail(f, JS_ERR_INSUFFICIENT_RESOURCES);
    free(metadata);
    if (!ok)
        return false;
    consumer_config_free(config);
    *config = checked;
    return true;
}

int consumer_config_level(const struct consumer_config *c)
{
    if (c->ack_policy == CONSUMER_ACK_FLOW_CONTROL)
        return 4;
    bool pauses = c->has_pause_until && !js_time_is_zero(c->pause_until);
    return pauses || c->priority_policy != PRIORITY_NONE || c->priority_groups.count > 0 ||
                   c->priority_timeout != 0
               ? 1
               : 0;
}

int64_t consumer_config_replicas(const struct consumer_config *c, const struct stream_config *stream)
{
    if (c->num_replicas > 0 && c->num_replicas <= stream->num_replicas)
        return c->num_replicas;
    bool alone = c->num_replicas == 0 && c->durable_name.len == 0 && stream->retention == RETENTION_LIMITS;
    return alone ? 1 : stream->num_replicas;
}
