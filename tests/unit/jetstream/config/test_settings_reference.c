/* Generates the tables of docs/settings.md. The settings and their order come from the server's JSON tables,
 * and the defaults and the rules for updates from its checks. The rows here add an example and a sentence.
 *
 * After changing a field, rewrite the page with: UPDATE=1 build/release/tests/test_settings_reference */
#include "generated_page.h"
#include "jetstream/config/consumer_config.h"

struct setting {
    const char *name;
    const char *example; /* JSON with single quotes: a valid value that is not the default */
    const char *meaning;
    const char *needs;   /* NULL, or other members that the example requires, each with its comma */
    const char *without; /* NULL, or the members of the configuration that an update starts from */
};

#define HOUR   "3600000000000"
#define MINUTE "60000000000"
#define PUSH   "'deliver_subject':'work',"
#define GROUPS "'priority_groups':['a'],"
#define ROW(name_, example_, meaning_, ...) \
    {.name = (name_), .example = (example_), .meaning = (meaning_), __VA_ARGS__}

/* clang-format off */
static const struct setting stream_settings[] = {
    ROW("name", NULL, "The stream's name, without dots, wildcards, slashes or white space."),
    ROW("description", "'Orders of the shop'", "A text for people."),
    ROW("subjects", "['orders.>']", "The subjects that it stores. No two streams of an account share a subject."),
    ROW("retention", "'workqueue'", "[What removes a message](jetstream.md#choose-a-retention): `limits`, `interest` or `workqueue`. An update can switch only between the first two."),
    ROW("max_consumers", "50", "The most consumers that it may have."),
    ROW("max_msgs", "1000000", "The most messages that it keeps."),
    ROW("max_bytes", "1073741824", "The most bytes that it keeps. The server reserves them."),
    ROW("max_age", HOUR, "The age at which a message is removed."),
    ROW("max_msgs_per_subject", "1", "The most messages that it keeps of each subject."),
    ROW("max_msg_size", "65536", "The size of the largest message that it takes, with its headers."),
    ROW("discard", "'new'", "At a limit of size or number, `old` removes the oldest message, and `new` refuses the publish."),
    ROW("storage", "'memory'", "`file` or `memory`. Messages in memory are lost when all replicas stop, and a single server loses the stream too."),
    ROW("num_replicas", "3", "The number of servers that [keep it](clustering.md#replicated-streams), up to 5."),
    ROW("no_ack", "true", "It sends no PubAcks, for subjects on which services reply."),
    ROW("duplicate_window", HOUR, "How long it [remembers a message's ID](publishing.md#publish-once). It cannot exceed `max_age`."),
    ROW("placement", "{'tags':['ssd']}", "The `cluster` or the `tags` of its servers. A change [moves it](clustering.md#scale-and-move-streams)."),
    ROW("mirror", "{'name':'ORDERS'}", "The stream that it [mirrors](mirrors.md). Removing this makes it an ordinary stream."),
    ROW("sources", "[{'name':'EU'}]", "The streams whose messages it [collects](mirrors.md)."),
    ROW("compression", "'s2'", "`none` or `s2`, for its files."),
    ROW("first_seq", "1000", "The sequence of a new stream's first message."),
    ROW("subject_transform", "{'src':'a.*','dest':'b.{{wildcard(1)}}'}", "Changes a message's subject before it is stored."),
    ROW("republish", "{'src':'>','dest':'seen.>'}", "[Publishes each stored message again](jetstream.md#republish-into-another-stream), with `headers_only` without its payload."),
    ROW("allow_direct", "true", "Every replica answers [direct gets](concepts.md#streams-and-consumers)."),
    ROW("mirror_direct", "true", "A mirror also answers direct gets for its origin.", .needs = "'mirror':{'name':'O'},"),
    ROW("discard_new_per_subject", "true", "With `discard: new`, a subject at its own limit refuses the publish too.", .needs = "'discard':'new','max_msgs_per_subject':1,"),
    ROW("sealed", "true", "It takes no more messages, and refuses deletes and purges. Only an update can set this."),
    ROW("deny_delete", "true", "It refuses to delete single messages."),
    ROW("deny_purge", "true", "It refuses purges."),
    ROW("allow_rollup_hdrs", "true", "A message may [replace earlier ones](publishing.md#rollups)."),
    ROW("consumer_limits", "{'max_ack_pending':100}", "The default and the bound of its consumers' `max_ack_pending`, and the default of their `inactive_threshold`."),
    ROW("allow_msg_ttl", "true", "A message may have [a lifetime of its own](publishing.md#ttls)."),
    ROW("subject_delete_marker_ttl", MINUTE, "When a subject's last message expires, a marker takes its place for this long.", .needs = "'allow_msg_ttl':true,"),
    ROW("allow_msg_counter", "true", "Each subject is [a counter](publishing.md#counters)."),
    ROW("allow_atomic", "true", "It takes [atomic batches](publishing.md#batches)."),
    ROW("allow_msg_schedules", "true", "It takes [schedules](publishing.md#schedules)."),
    ROW("persist_mode", "'async'", "With one replica, `async` [acknowledges before the fsync](durability.md#with-a-sync-interval)."),
    ROW("allow_batched", "true", "It takes [fast batches](publishing.md#batches)."),
    ROW("metadata", "{'team':'shop'}", "Texts for programs, and [midge's own settings](jetstream.md#settings-in-the-metadata)."),
};

static const struct setting consumer_settings[] = {
    ROW("durable_name", NULL, "Its name, if it shall stay while it is not used."),
    ROW("name", NULL, "Its name. With only this one, the consumer is ephemeral."),
    ROW("description", "'Sends the invoices'", "A text for people."),
    ROW("deliver_policy", "'new'", "[Where it starts](consumers.md#where-a-consumer-starts): `all`, `new`, `last`, `last_per_subject`, `by_start_sequence` or `by_start_time`."),
    ROW("opt_start_seq", "500", "The first sequence, for `by_start_sequence`.", .needs = "'deliver_policy':'by_start_sequence',", .without = ""),
    ROW("opt_start_time", "'2027-01-01T00:00:00Z'", "The earliest time, for `by_start_time`.", .needs = "'deliver_policy':'by_start_time',", .without = ""),
    ROW("ack_policy", "'explicit'", "[What marks a message as done](consumers.md#acks): `explicit`, `all` or `none`. Client libraries and `midge consumer add` choose `explicit`."),
    ROW("ack_wait", MINUTE, "The time after which a message without an ack is delivered again.", .needs = "'ack_policy':'explicit',"),
    ROW("max_deliver", "5", "The most deliveries of one message. The consumer then gives it up, or makes [a dead letter](workers.md#dead-letters)."),
    ROW("backoff", "[1000000000," MINUTE "]", "The `ack_wait` of each delivery in turn. The last one repeats.", .needs = "'ack_policy':'explicit',"),
    ROW("filter_subject", "'orders.eu.>'", "It delivers only the messages of this subject."),
    ROW("filter_subjects", "['orders.eu','orders.us']", "The same for several subjects, which must not overlap."),
    ROW("replay_policy", "'original'", "`instant`, or `original` for the pace at which the messages were stored."),
    ROW("rate_limit_bps", "8000000", "Push only. The most bits that it delivers in a second.", .needs = PUSH),
    ROW("sample_freq", "'10%'", "The share of acks that get an advisory with their latency."),
    ROW("max_waiting", "100", "Pull only. The most pull requests that may wait."),
    ROW("max_ack_pending", "10", "It pauses while so many messages lack their ack. With 1, it keeps a strict order.", .needs = "'ack_policy':'explicit',"),
    ROW("flow_control", "true", "Push only. It waits until the client has read what was sent. It needs `idle_heartbeat`.", .needs = PUSH "'idle_heartbeat':" MINUTE ","),
    ROW("headers_only", "true", "It delivers each message's size in `Nats-Msg-Size`, in place of its payload."),
    ROW("max_batch", "100", "Pull only. The most messages that one request may ask for."),
    ROW("max_expires", MINUTE, "Pull only. The longest time that one request may wait."),
    ROW("max_bytes", "1048576", "Pull only. The most bytes that one request may ask for."),
    ROW("deliver_subject", "'work'", "It [pushes](consumers.md#pull-or-push) to this subject. An update can change the subject while nobody subscribes to it."),
    ROW("deliver_group", "'workers'", "Push only. The queue group that shares the messages.", .needs = PUSH),
    ROW("idle_heartbeat", MINUTE, "Push only. The interval of its heartbeats while it has no message.", .needs = PUSH),
    ROW("inactive_threshold", HOUR, "It is deleted after this time without a client. For an ephemeral consumer, the default is 5 seconds."),
    ROW("num_replicas", "1", "The number of servers that keep its state. With 0 it has the stream's number, or one if it is ephemeral on a `limits` stream."),
    ROW("mem_storage", "true", "Its state is kept only in memory."),
    ROW("direct", NULL, "Mirrors and sources set this for their own consumers."),
    ROW("sourcing", NULL, "Mirrors and sources set this for their own consumers."),
    ROW("metadata", "{'team':'shop'}", "Texts for programs, and [ordering and dead letters](workers.md#settings)."),
    ROW("pause_until", NULL, "It delivers nothing before this time. Only `midge consumer pause` and `resume` change it."),
    ROW("priority_groups", "['a']", "Pull only. The group that each request must name. It needs a `priority_policy`.", .needs = "'priority_policy':'overflow',", .without = ""),
    ROW("priority_policy", "'overflow'", "`overflow` serves a request only above the backlog that it names, `pinned_client` serves one client at a time, and `prioritized` serves the lowest `priority` first.", .needs = GROUPS, .without = ""),
    ROW("priority_timeout", MINUTE, "The time without a request after which a pinned client loses its turn.", .needs = GROUPS "'priority_policy':'pinned_client',"),
};
/* clang-format on */

union config {
    struct stream_config stream;
    struct consumer_config consumer;
};

struct kind {
    const char *title, *first_member;
    const struct codec_json_table *table;
    const struct setting *settings;
    size_t count;
    bool (*load)(slice json, union config *out); /* `out` must be freed in any case. */
    bool (*may_update)(const union config *from, union config to);
    void (*free)(union config *);
};

static bool load_stream(slice json, union config *out)
{
    struct js_failure why;
    return stream_config_read(json, true, &out->stream, &why) &&
           stream_config_check(&out->stream, &(struct stream_rules){}, &why);
}

static bool may_update_stream(const union config *from, union config to)
{
    struct js_failure why;
    return stream_config_check_update(&from->stream, &to.stream, &why);
}

static void free_stream(union config *c)
{
    stream_config_free(&c->stream);
}

static bool load_consumer(slice json, union config *out)
{
    struct js_failure why;
    union config s;
    CU_ASSERT(load_stream(SLICE_LIT("{\"name\":\"S\",\"subjects\":[\"orders.>\"]}"), &s));
    const bool is_valid =
        consumer_config_read(json, true, &out->consumer, &why) &&
        consumer_config_check(&out->consumer, &(struct consumer_rules){.stream = &s.stream}, &why);
    free_stream(&s);
    return is_valid;
}

static bool may_update_consumer(const union config *from, union config to)
{
    struct js_failure why;
    return consumer_config_check_update(&from->consumer, &to.consumer, false, &why);
}

static void free_consumer(union config *c)
{
    consumer_config_free(&c->consumer);
}

static void use_double_quotes(char *text)
{
    for (char *at = text; (at = strchr(at, '\'')) != NULL;)
        *at = '"';
}

/* Loads a configuration with these members and, if `has_example`, the setting's example. */
static union config load(const struct kind *k, const struct setting *s, const char *members, bool has_example)
{
    char json[512], example[256] = "";
    union config c;
    if (has_example)
        snprintf(example, sizeof example, ",'%s':%s", s->name, s->example);
    snprintf(json, sizeof json, "{%s%s%s}", members != NULL ? members : "", k->first_member, example);
    use_double_quotes(json);
    if (!k->load(slice_str(json), &c)) {
        printf("\n  The server refuses %s\n", json);
        CU_FAIL("an example is invalid");
    }
    return c;
}

/* Prints the value that the configuration has, which is none or false if its JSON leaves the member out. */
static void print_value(FILE *out, const struct kind *k, const union config *c, const struct setting *s)
{
    const char *name = s->name;
    char text[2048];
    struct codec_out json = codec_out_on(text, sizeof text);
    struct codec_json_writer w = codec_json_writer_on(&json);
    slice value = SLICE_EMPTY;
    const struct codec_json_field field = {
        .name = name, .name_len = (uint16_t)strlen(name), .type = CODEC_JSON_T_RAW, .size = sizeof value};
    codec_json_write(&w, k->table, c);
    CU_ASSERT(codec_json_read(&(struct codec_json_table){"config", &field, 1, sizeof value}, &value,
                              codec_out_slice(&json), NULL, NULL));
    if (value.len == 0)
        fputs(strcmp(s->example, "true") == 0 ? "`false`" : "none", out);
    else
        fprintf(out, "`%.*s`", (int)value.len, (const char *)value.ptr);
}

static void print_row(FILE *out, const struct kind *k, const struct setting *s)
{
    static const char *const updates[2][2] = {{"no", "only removed"}, {"only set", "yes"}};
    char example[256];
    if (s->example == NULL) {
        fprintf(out, "| `%s` | | | no | %s |\n", s->name, s->meaning);
        return;
    }
    union config without = load(k, s, s->without != NULL ? s->without : s->needs, false),
                 with = load(k, s, s->needs, true);
    snprintf(example, sizeof example, "%s", s->example);
    use_double_quotes(example);
    fprintf(out, "| `%s` | `%s` | ", s->name, example);
    print_value(out, k, &without, s);
    fprintf(out, " | %s | %s |\n", updates[k->may_update(&without, with)][k->may_update(&with, without)],
            s->meaning);
    k->free(&without);
    k->free(&with);
}

static void print_table(FILE *out, const struct kind *k)
{
    fprintf(
        out,
        "\n## %s\n\n| Setting | Example | Default | Update | Meaning |\n| --- | --- | --- | --- | --- |\n",
        k->title);
    CU_ASSERT_EQUAL(k->count, k->table->count);
    for (size_t i = 0; i < k->table->count; i++) {
        const char *name = k->table->fields[i].name;
        if (i < k->count && strcmp(k->settings[i].name, name) == 0) {
            print_row(out, k, &k->settings[i]);
        } else {
            printf("\n  %s: row %zu of this test must describe %s\n", k->title, i + 1, name);
            CU_FAIL("a setting has no row");
        }
    }
}

static void test_the_page_is_current(void)
{
    char *text = NULL;
    size_t len;
    FILE *out = open_memstream(&text, &len);
    CU_ASSERT_PTR_NOT_NULL_FATAL(out);
    print_table(out, &(struct kind){"A stream", "'name':'NAME'", &stream_config_table, stream_settings,
                                    sizeof stream_settings / sizeof stream_settings[0], load_stream,
                                    may_update_stream, free_stream});
    print_table(out, &(struct kind){"A consumer", "'durable_name':'NAME'", &consumer_config_table,
                                    consumer_settings, sizeof consumer_settings / sizeof consumer_settings[0],
                                    load_consumer, may_update_consumer, free_consumer});
    CU_ASSERT_EQUAL(fclose(out), 0);
    generated_page_check("docs/settings.md",
                         "<!-- Generated by tests/unit/jetstream/config/test_settings_reference.c. -->\n",
                         text);
    free(text);
}

static const struct unit_test tests[] = {UNIT_TEST(test_the_page_is_current)};
UNIT_MAIN("settings reference", tests)
