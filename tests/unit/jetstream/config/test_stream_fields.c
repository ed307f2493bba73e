/* Every field of a stream's configuration has a row here that says what was decided about it, and the code
 * must agree. A new field fails this test until it has its row. */
#include "jetstream/config/stream_store.h"
#include "unit.h"

enum {
    NO_SET = 1,    /* an update may not give the field this value */
    NO_UNSET = 2,  /* an update may not take the value back */
    NO_MIRROR = 4, /* a mirror may not have it */
    LIMIT = 8,     /* it changes the limits of the store */
};

static const struct field {
    const char *name;
    const char *value; /* a valid one that is not the default */
    int flags;
    int level;           /* the API level that the value requires */
    const char *invalid; /* a value, and perhaps more members, that validation refuses; NULL: there is none */
    const char *needs;   /* other members that the value requires; NULL: none */
} fields[] = {
#define ROW(name_, value_, flags_, ...) {.name = (name_), .value = (value_), .flags = (flags_), __VA_ARGS__}
    /* clang-format off */
    ROW("name", "'T'", 0, .invalid = "'a.b'"),
    ROW("description", "'text'", 0, .invalid = NULL),
    ROW("subjects", "['a']", NO_MIRROR, .invalid = "['a','a']"),
    ROW("retention", "'workqueue'", NO_SET | NO_UNSET, .invalid = NULL),
    ROW("max_consumers", "5", 0, .invalid = NULL),
    ROW("max_msgs", "5", LIMIT, .invalid = NULL),
    ROW("max_bytes", "5000", LIMIT, .invalid = NULL),
    ROW("max_age", "1000000000", LIMIT, .invalid = "-1"),
    ROW("max_msgs_per_subject", "5", LIMIT, .invalid = NULL),
    ROW("max_msg_size", "5", 0, .invalid = NULL),
    ROW("discard", "'new'", LIMIT, .invalid = NULL),
    ROW("storage", "'memory'", NO_SET | NO_UNSET, .invalid = NULL),
    ROW("num_replicas", "3", 0, .invalid = "6"),
    ROW("no_ack", "true", 0, .invalid = NULL),
    ROW("duplicate_window", "1000000000", 0, .invalid = "1"),
    ROW("placement", "{'cluster':'C'}", 0, .invalid = "{'preferred':'s'}"),
    ROW("mirror", "{'name':'O'}", NO_SET, .invalid = "{'name':'a.b'}"),
    ROW("sources", "[{'name':'O'}]", NO_MIRROR, .invalid = "[{'name':'a.b'}]"),
    ROW("compression", "'s2'", 0, .invalid = NULL),
    ROW("first_seq", "5", NO_MIRROR, .invalid = NULL),
    ROW("subject_transform", "{'src':'a','dest':'b'}", 0, .invalid = "{'src':'a..b','dest':'b'}"),
    ROW("republish", "{'src':'S','dest':'b'}", 0, .invalid = "{'src':'S','dest':'S'}"),
    ROW("allow_direct", "true", 0, .invalid = NULL),
    ROW("mirror_direct", "true", 0, .needs = "'mirror':{'name':'O'},"),
    ROW("discard_new_per_subject", "true", LIMIT, .invalid = "true",
        .needs = "'discard':'new','max_msgs_per_subject':1,"),
    ROW("sealed", "true", NO_UNSET, .invalid = NULL),
    ROW("deny_delete", "true", NO_UNSET, .invalid = NULL),
    ROW("deny_purge", "true", NO_UNSET, .invalid = NULL),
    ROW("allow_rollup_hdrs", "true", 0, .invalid = "true,'deny_purge':true"),
    ROW("consumer_limits", "{'max_ack_pending':5}", 0, .invalid = NULL),
    ROW("allow_msg_ttl", "true", NO_UNSET | LIMIT, .level = 1),
    ROW("subject_delete_marker_ttl", "1000000000", NO_MIRROR | LIMIT, .level = 1, .invalid = "1",
        .needs = "'allow_msg_ttl':true,"),
    ROW("allow_msg_counter", "true", NO_SET | NO_UNSET | NO_MIRROR, .level = 2, .invalid = "true,'discard':'new'"),
    ROW("allow_atomic", "true", NO_MIRROR, .level = 2),
    ROW("allow_msg_schedules", "true", NO_UNSET | NO_MIRROR, .level = 2, .invalid = "true,'discard':'new'"),
    ROW("persist_mode", "'async'", NO_SET | NO_UNSET, .level = 2, .invalid = "'async','num_replicas':3"),
    ROW("allow_batched", "true", NO_MIRROR, .level = 4),
    ROW("metadata", "{'a':'b'}", 0, .invalid = NULL),
    /* clang-format on */
};
#define FIELDS (sizeof fields / sizeof fields[0])

static void expect(bool holds, const char *name, const char *what)
{
    if (!holds)
        printf("\n  %s: %s\n", name, what);
    CU_ASSERT_TRUE(holds);
}

/* Reads a stream that has these members and, unless `value` is NULL, the field. Returns whether it is valid.
 */
static bool load(struct stream_config *c, const char *members, const struct field *f, const char *value)
{
    static const struct stream_rules rules = {.pedantic = false};
    struct js_failure why;
    char json[512];
    snprintf(json, sizeof json, "{'name':'S',%s'%s':%s}", members, value == NULL ? "no_ack" : f->name,
             value == NULL ? "false" : value);
    for (char *at = json; (at = strchr(at, '\'')) != NULL;)
        *at = '"';
    expect(stream_config_read(slice_str(json), true, c, &why), f->name, "it has no JSON row");
    return stream_config_check(c, &rules, &why);
}

static bool is_valid(const char *members, const struct field *f, const char *value)
{
    struct stream_config c;
    bool valid = load(&c, members, f, value);
    stream_config_free(&c);
    return valid;
}

static bool may_update(const struct stream_config *from, struct stream_config to)
{
    struct js_failure why;
    return stream_config_check_update(from, &to, &why);
}

/* A new member of struct store_limits belongs here too. */
static bool same_limits(struct store_limits a, struct store_limits b)
{
    return a.max_msgs == b.max_msgs && a.max_bytes == b.max_bytes && a.max_age_ns == b.max_age_ns &&
           a.max_per_subject == b.max_per_subject && a.discard == b.discard && a.allow_ttl == b.allow_ttl &&
           a.discard_new_per_subject == b.discard_new_per_subject && a.marker_ttl_ns == b.marker_ttl_ns;
}

static void test_every_field_has_a_row(void)
{
    for (size_t i = 0; i < stream_config_table.count; i++) {
        const char *name = stream_config_table.fields[i].name;
        size_t at = 0;
        while (at < FIELDS && strcmp(fields[at].name, name) != 0)
            at++;
        expect(at < FIELDS, name, "it has no row in this test");
    }
}

static void test_rows_are_true(void)
{
    for (const struct field *f = fields; f < fields + FIELDS; f++) {
        const char *needs = f->needs == NULL ? "" : f->needs;
        struct stream_config without, with;
        expect(load(&without, needs, f, NULL), f->name, "what it needs is refused");
        expect(load(&with, needs, f, f->value), f->name, "its value is refused");
        expect(!stream_config_equal(&without, &with), f->name, "its value is the default");
        expect(f->invalid == NULL || !is_valid("", f, f->invalid), f->name, "the invalid value is accepted");
        expect(stream_config_level(&with) == f->level, f->name, "wrong API level");
        expect(may_update(&without, with) == !(f->flags & NO_SET), f->name, "wrong rule for setting it");
        expect(may_update(&with, without) == !(f->flags & NO_UNSET), f->name, "wrong rule for removing it");
        expect(same_limits(stream_limits(&without), stream_limits(&with)) == !(f->flags & LIMIT), f->name,
               "wrong limits");
        char mirror[256];
        snprintf(mirror, sizeof mirror, "'mirror':{'name':'O'},%s", needs);
        expect(is_valid(mirror, f, f->value) == !(f->flags & NO_MIRROR), f->name, "wrong rule for mirrors");
        stream_config_free(&without);
        stream_config_free(&with);
    }
}

static const struct unit_test tests[] = {UNIT_TEST(test_every_field_has_a_row),
                                         UNIT_TEST(test_rows_are_true)};

UNIT_MAIN("stream fields", tests)
