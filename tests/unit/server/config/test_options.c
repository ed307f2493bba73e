/* Options: Go's messages for what is wrong in a file, the values that a right one gives, defaults, flags over
 * the file, cross-option checks. */
#include "base/arena.h"
#include "fabric/leaf/leaf_nodes.h"
#include "base/config_tree.h"
#include "config_cases.h"
#include "config_folder.h"
#include "identity/nkey.h"
#include "server/config/flags.h"
#include "server/config/options_compression.h"
#include "server/config/options_read_private.h"
#include "server/config/options_report.h"
#include "unit.h"
#include "net/tls_groups.h"

/* ---- loading ---- */

struct loaded {
    struct arena *arena;
    struct flags flags;
    struct options_report report;
    struct options *o;
};

static struct config_folder folder;

/* Arguments behind the program's name, split at blanks. */
static struct loaded load_args(const char *line)
{
    struct loaded l = {.arena = arena_new(0)};
    char *argv[32] = {(char *)(uintptr_t) "midge"};
    slice error;
    int argc = 1;
    char *copy = (char *)(uintptr_t)arena_copy(l.arena, slice_str(line)).ptr, *save = NULL;
    for (char *w = strtok_r(copy, " ", &save); w != NULL && argc < 32; w = strtok_r(NULL, " ", &save))
        argv[argc++] = w;
    CU_ASSERT_TRUE_FATAL(flags_parse(argc, argv, &l.flags, l.arena, &error));
    options_report_init(&l.report);
    l.o = options_load(&l.flags, &cfg_source_system, &l.report);
    return l;
}

static struct loaded load_text(const char *text)
{
    config_folder_text("c.conf", text);
    return load_args("-c c.conf");
}

static void done(struct loaded *l)
{
    options_free(l->o);
    options_report_done(&l->report);
    arena_free(l->arena);
}

/* ---- messages ---- */

static int by_text(const void *a, const void *b)
{
    return slice_cmp(*(const slice *)a, *(const slice *)b);
}

/* The lines that are not empty, sorted. */
/* Where Go's message names a type alone, the value and the way out stand in brackets behind it. */
static slice without_advice(slice line)
{
    const char *bracket = memmem(line.ptr, line.len, " (", 2);
    return bracket != NULL && (memmem(line.ptr, line.len, ": interface conversion: ", 24) != NULL ||
                               memmem(line.ptr, line.len, " (did you mean ", 15) != NULL ||
                               memmem(line.ptr, line.len, "should be converted", 19) != NULL)
               ? slice_first(line, (size_t)((const uint8_t *)bracket - line.ptr))
               : line;
}

/* Go adds such a line when its reader of a block ends without a result. */
static bool is_crash(slice line)
{
    return memmem(line.ptr, line.len, ": runtime error: ", 17) != NULL;
}

static size_t lines_of(slice text, slice *out, size_t room)
{
    size_t n = 0;
    while (text.len > 0 && n < room) {
        const uint8_t *lf = memchr(text.ptr, '\n', text.len);
        out[n] = lf == NULL ? text : slice_first(text, (size_t)(lf - text.ptr));
        text = slice_from(text, out[n].len + 1);
        out[n] = without_advice(out[n]);
        n += out[n].len > 0 && !is_crash(out[n]);
    }
    qsort(out, n, sizeof *out, by_text);
    return n;
}

static void check_case(const struct config_case *c)
{
    struct loaded l = load_text(c->text);
    slice got = options_report_text(&l.report), want = slice_str(c->want);
    slice got_lines[32], want_lines[32];
    size_t n = lines_of(got, got_lines, 32), m = lines_of(want, want_lines, 32);
    bool ok = n == m;
    for (size_t i = 0; ok && i < n; i++)
        ok = slice_eq(got_lines[i], want_lines[i]);
    CU_ASSERT_TRUE(ok);
    CU_ASSERT_EQUAL(l.o != NULL, l.report.errors.count == 0);
    if (!ok)
        printf("\n  text: %s\n  want: %s\n  got:  %.*s\n", c->text, c->want, (int)got.len,
               (const char *)got.ptr);
    done(&l);
}

#define CASES(name)                                                               \
    static void test_##name(void)                                                 \
    {                                                                             \
        for (size_t i = 0; i < sizeof cases_##name / sizeof cases_##name[0]; i++) \
            check_case(&cases_##name[i]);                                         \
    }

CASES(general)
CASES(listen)
CASES(limits)
CASES(durations)
CASES(authorization)
CASES(permissions)
CASES(accounts)
CASES(identity)
CASES(tls)
CASES(ocsp)
CASES(sharing)
CASES(blocks)

static void check_report(const char *text, const char *want)
{
    struct loaded l = load_text(text);
    slice got = options_report_text(&l.report);
    CU_ASSERT_TRUE(slice_eq_str(got, want));
    if (!slice_eq_str(got, want))
        printf("\n  text: %s\n  want: %s\n  got:  %.*s\n", text, want, (int)got.len, (const char *)got.ptr);
    done(&l);
}

/* covers: CF-93: in any order; Go looks at the members in one that changes, and may let it pass. */
static void test_prefix_and_to(void)
{
    static const char *const orders[] = {"prefix: x, to: y", "to: y, prefix: x"};
    for (int i = 0; i < 2; i++) {
        char text[200];
        snprintf(text, sizeof text,
                 "accounts { E { exports: [{stream: a}] }, I { imports: [{stream: {account: E, subject: a}, "
                 "%s}] } }",
                 orders[i]);
        struct loaded l = load_text(text);
        CU_ASSERT_PTR_NULL(l.o);
        CU_ASSERT_PTR_NOT_NULL(strstr((const char *)options_report_text(&l.report).ptr,
                                      "Stream import can not have a 'prefix' and a 'to' property"));
        done(&l);
    }
}

/* covers: CF-58 CF-70 */
static void test_report_layout(void)
{
    check_report(
        "port: x\nping_interval: 5\nfoo: 1",
        "c.conf:2:1: invalid use of field \"ping_interval\": ping_interval should be converted to a duration "
        "(5 means seconds: write a string like \"2m\")\n"
        "c.conf:1:0: interface conversion: interface {} is string, not int64 (\"x\" is not an integer)\n"
        "c.conf:3:1: unknown field \"foo\"\n\n");
    check_report("port: 1 x",
                 "Parse error on line 1: 'Expected a top-level value to end with a new line, comment or "
                 "EOF, but got 'x' instead.'\n");
    struct loaded l = load_args("-c nope.conf");
    CU_ASSERT_PTR_NULL(l.o);
    CU_ASSERT_TRUE(
        slice_eq_str(options_report_text(&l.report), "open nope.conf: no such file or directory\n"));
    done(&l);
}

/* Behind Go's words about types: the value and the way out. */
static void test_advice(void)
{
#define WRONG(is, want) "c.conf:1:0: interface conversion: interface {} is " is ", not " want " "
    check_report("port: \"4222\"",
                 WRONG("string", "int64") "(\"4222\" is quoted: write the number without them)\n\n");
    check_report(
        "port: \"${PORT:4222}\"",
        WRONG("string",
              "int64") "(\"${PORT:4222}\" is a string: a variable is written $NAME, without quotes)\n\n");
    check_report("max_payload: 1.5", WRONG("float64", "int64") "(1.5 is not an integer)\n\n");
    check_report("debug: \"true\"", WRONG("string", "bool") "(\"true\" is neither true nor false)\n\n");
    check_report("log_time: true\nprot: 1\nnothing_like_it: 1",
                 "c.conf:1:0: unknown field \"log_time\" (did you mean logtime?)\n"
                 "c.conf:2:1: unknown field \"prot\" (did you mean port?)\n"
                 "c.conf:3:1: unknown field \"nothing_like_it\"\n\n");
    check_report("no_auth_user: 5", WRONG("int64", "string") "(write the string in quotes)\n\n");
    check_report("tls: 1", WRONG("int64", "map[string]interface {}") "(expected a block { ... })\n\n");
#undef WRONG
}

/* As Windows saves files, and what they include. Go knows no such port. */
static void test_saved_by_windows(void)
{
    static const char include[] = "\xff\xfei\0n\0c\0l\0u\0d\0e\0 \0p\0.\0i\0n\0c\0\r\0\n";
    config_folder_text("p.inc", "\xef\xbb\xbfport: 4333\r\n");
    config_folder_write("c.conf", include, sizeof include); /* the last byte is the NUL of the string */
    struct loaded l = load_args("-c c.conf");
    CU_ASSERT_PTR_NOT_NULL_FATAL(l.o);
    CU_ASSERT_EQUAL(l.o->port, 4333);
    done(&l);
    config_folder_write("c.conf", include, sizeof include - 1);
    l = load_args("-c c.conf");
    CU_ASSERT_FATAL(l.o == NULL && l.report.errors.count == 1);
    slice error = l.report.errors.first->text;
    CU_ASSERT_PTR_NOT_NULL(memmem(error.ptr, error.len, "c.conf: not valid UTF-16", 24));
    done(&l);
}

/* What the Go server says of the same.
 * covers: CF-124 */
static void test_operators(void)
{
    static const struct config_case rows[] = {
        {"operator: a", "c.conf:1:0: error parsing operator JWT: open a: no such file or directory\n\n"},
        {"operator: eyJ", "c.conf:1:0: error parsing operator JWT: expected 3 chunks\n\n"},
        {"operator: 5", "c.conf:1:0: error parsing operators: unsupported type int64\n\n"},
        {"trusted_keys: a", "c.conf:1:0: trust key \"a\" required to be a valid public operator nkey\n\n"},
        {"resolver: nonsense",
         "c.conf:1:0: error parsing account resolver, should be MEM or  URL(\"url\") or a map containing dir "
         "and type state=[FULL|CACHE])\n\n"},
        {"resolver: 5", "c.conf:1:0: error parsing operator resolver, wrong type int64\n\n"},
        {"resolver { type: full }", "c.conf:1:0: dir has no value and needs to point to a directory\n\n"},
        {"resolver { type: full, dir: /tmp, ttl: 1h, hard_delete: true }",
         "c.conf:1:0: FULL does not accept ttl\nc.conf:1:0: hard_delete has no effect without delete\n\n"},
        {"resolver { type: cache, dir: /tmp, interval: 1h, allow_delete: true, hard_delete: true }",
         "c.conf:1:0: CACHE does not accept sync\nc.conf:1:0: CACHE does not accept allow_delete\n"
         "c.conf:1:0: CACHE does not accept hard_delete\n\n"},
        {"resolver { type: full, dir: /tmp, timeout: 0s }", "c.conf:1:0: Fetch timeout 0s is too smal\n\n"},
        {"resolver_preload: a", "c.conf:1:0: preload should be a map of account_public_key:account_jwt\n\n"},
        {"resolver_preload { a: 5 }", "c.conf:1:19: preload map value should be a string JWT\n\n"},
        {"authorization { auth_callout { issuer: a } }",
         "c.conf:1:31: Expected callout user to be a valid public account nkey, got \"a\"\n\n"},
        {"authorization { auth_callout { auth_users: [a] } }",
         "c.conf:1:31: Authorization callouts require an issuer to be specified\n\n"},
        {"authorization { auth_callout { what: a } }",
         "c.conf:1:31: Unknown field \"what\" parsing authorization callout\n"
         "c.conf:1:31: Authorization callouts require an issuer to be specified\n\n"},
        {"resolver_preload { a: b }", "c.conf:1:19: invalid account JWT\n\n"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        check_report(rows[i].text, rows[i].want);
}

/* `NAME: TOKEN` of an operator, or of an account that it has signed. */
static void add_token(struct codec_out *text, const char *name, enum codec_nkey_kind kind, unsigned number)
{
    static const uint8_t operator_seed[CODEC_NKEY_KEY] = {1};
    uint8_t key[CODEC_NKEY_KEY] = {(uint8_t)number, (uint8_t)(number >> 8), 2};
    char subject[CODEC_NKEY_PUBLIC];
    if (kind == CODEC_NKEY_OPERATOR)
        CU_ASSERT_FATAL(nkey_public_of_seed(operator_seed, key));
    codec_nkey_encode_public(kind, key, subject);
    const struct jwt_head head = {.subject = slice_make(subject, sizeof subject), .issued = 1000};
    slice claims = kind == CODEC_NKEY_OPERATOR ? SLICE_LIT("{\"type\":\"operator\",\"version\":2}")
                                               : SLICE_LIT("{\"type\":\"account\",\"version\":2}");
    codec_out_put(text, name == NULL ? head.subject : slice_str(name));
    codec_out_put(text, SLICE_LIT(": "));
    CU_ASSERT_FATAL(jwt_write(text, &head, claims, CODEC_NKEY_OPERATOR, operator_seed));
    codec_out_byte(text, '\n');
}

/* The last of several names for one key counts, and thousands of accounts are read side by side. */
static void test_tokens(void)
{
    enum { ACCOUNTS = 700, ROOM = ACCOUNTS * 600 };
    char *memory = malloc(ROOM);
    CU_ASSERT_PTR_NOT_NULL_FATAL(memory);
    struct codec_out text = codec_out_on(memory, ROOM);
    add_token(&text, "operator", CODEC_NKEY_OPERATOR, 0);
    add_token(&text, "operators", CODEC_NKEY_OPERATOR, 0);
    add_token(&text, "root", CODEC_NKEY_OPERATOR, 0);
    codec_out_put(&text, SLICE_LIT("Resolver_Preload {\n"));
    add_token(&text, NULL, CODEC_NKEY_ACCOUNT, 0);
    codec_out_put(&text, SLICE_LIT("}\nresolver_preload {\n"));
    for (unsigned i = 0; i < ACCOUNTS; i++)
        add_token(&text, NULL, CODEC_NKEY_ACCOUNT, i);
    codec_out_put(&text, slice_make("}\n", 3)); /* and a NUL */
    CU_ASSERT_FATAL(codec_out_ok(&text));
    struct loaded l = load_text(memory);
    CU_ASSERT_PTR_NOT_NULL_FATAL(l.o);
    const struct opt_operator *o = &l.o->operator;
    CU_ASSERT_EQUAL(o->operator_count, 1);
    CU_ASSERT_EQUAL_FATAL(o->preload_count, ACCOUNTS);
    unsigned good = 0;
    for (size_t i = 0; i < ACCOUNTS; i++)
        good += o->preloads[i].is_for_account && o->preloads[i].is_always_valid &&
                o->preloads[i].issued == 1000 &&
                (i == 0 || slice_cmp(o->preloads[i - 1].account, o->preloads[i].account) < 0);
    CU_ASSERT_EQUAL(good, ACCOUNTS);
    done(&l);
    free(memory);
}

static void test_migration(void)
{
    static const struct {
        const char *value;
        bool on;
        int64_t delay;
    } rows[] = {{"true", true, 0},
                {"false", false, 0},
                {"{}", true, 0},
                {"{leader_migrate_delay: 30s}", true, INT64_C(30000000000)}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char text[200];
        snprintf(text, sizeof text, "leafnodes {remotes [{url: \"nats-leaf://a\", js_cluster_migrate: %s}]}",
                 rows[i].value);
        struct loaded l = load_text(text);
        CU_ASSERT_FATAL(l.o != NULL && l.o->leafnodes.remote_count == 1);
        CU_ASSERT_EQUAL(l.o->leafnodes.remotes[0].migrate, rows[i].on);
        CU_ASSERT_EQUAL(l.o->leafnodes.remotes[0].migrate_delay, rows[i].delay);
        done(&l);
    }
    check_report("leafnodes {remotes [{url: \"nats-leaf://a\", jetstream_cluster_migrate: 5}]}",
                 "Expected boolean or map for jetstream_cluster_migrate, got int64\n\n");
}

/* ---- values ---- */

#define EQ(s, want) CU_ASSERT_TRUE(slice_eq_str((s), (want)))

static void test_defaults(void)
{
    struct loaded l = load_args("");
    const struct options *o = l.o;
    CU_ASSERT_PTR_NOT_NULL_FATAL(o);
    EQ(o->host, "0.0.0.0");
    CU_ASSERT_EQUAL(o->port, 4222);
    CU_ASSERT_EQUAL(o->max_connections, 65536);
    CU_ASSERT_EQUAL(o->max_control_line, 4096);
    CU_ASSERT_EQUAL(o->max_payload, 1048576);
    CU_ASSERT_EQUAL(o->max_pending, 67108864);
    CU_ASSERT_EQUAL(o->max_subscriptions, 0);
    CU_ASSERT_EQUAL(o->ping_interval_ns, 120 * INT64_C(1000000000));
    CU_ASSERT_EQUAL(o->ping_max, 2);
    CU_ASSERT_EQUAL(o->write_deadline_ns, 10 * INT64_C(1000000000));
    CU_ASSERT_EQUAL(o->lame_duck_duration_ns, 120 * INT64_C(1000000000));
    CU_ASSERT_EQUAL(o->lame_duck_grace_ns, 10 * INT64_C(1000000000));
    CU_ASSERT_EQUAL(o->auth_timeout_s, 2);
    CU_ASSERT_TRUE(o->logtime);
    CU_ASSERT_PTR_NULL(o->tls);
    CU_ASSERT_FALSE(options_auth_required(o));
    CU_ASSERT_EQUAL(o->digest.len, 0);
    CU_ASSERT_PTR_NULL(options_check(o));
    done(&l);
}

/* covers: CF-12 CF-63 CF-71 CF-78 */
static void test_server_values(void)
{
    struct loaded l = load_text(
        "LISTEN: \"[::1]:4333\"\nserver_name: s\nmax_conn: 0\nmax_subs: 5\nmax_sub_tokens: "
        "255\nmax_control_line: 1kb\n"
        "max_payload: 2kb\nmax_pending: 1mb\nping_interval: \"1m30s\"\nping_max: 3\nwrite_deadline: "
        "\"250ms\"\n"
        "write_timeout: retry\nno_header_support: yes\ndisable_sublist_cache: on\nno_fast_producer_stall: "
        "true\n"
        "lame_duck_duration: \"40s\"\nlame_duck_grace_period: \"0s\"\ntrace_verbose: true\ndebug: "
        "true\nlogtime: false\n"
        "log_file: x.log\nlog_size_limit: 5kb\nlog_max_num: 3\nsyslog: true\nremote_syslog: \"udp://h:1\"\n"
        "pid_file: p\nports_file_dir: d\nmax_traced_msg_len: 7\nclient_advertise: \"h:1\"\nallow_non_tls: "
        "true\n"
        "logtime_utc: true\nno_sys_acc: true\nsystem_account: S");
    const struct options *o = l.o;
    CU_ASSERT_PTR_NOT_NULL_FATAL(o);
    EQ(o->host, "::1");
    CU_ASSERT_EQUAL(o->port, 4333);
    EQ(o->server_name, "s");
    CU_ASSERT_EQUAL(o->max_connections, 0);
    CU_ASSERT_EQUAL(o->max_subscriptions, 5);
    CU_ASSERT_EQUAL(o->max_sub_tokens, 255);
    CU_ASSERT_EQUAL(o->max_control_line, 1024);
    CU_ASSERT_EQUAL(o->max_payload, 2048);
    CU_ASSERT_EQUAL(o->max_pending, 1048576);
    CU_ASSERT_EQUAL(o->ping_interval_ns, 90 * INT64_C(1000000000));
    CU_ASSERT_EQUAL(o->ping_max, 3);
    CU_ASSERT_EQUAL(o->write_deadline_ns, 250000000);
    CU_ASSERT_EQUAL(o->write_timeout, OPT_WRITE_RETRY);
    CU_ASSERT_TRUE(o->no_header_support && o->no_sublist_cache && o->no_fast_producer_stall &&
                   o->allow_non_tls);
    CU_ASSERT_EQUAL(o->lame_duck_duration_ns, 40 * INT64_C(1000000000));
    CU_ASSERT_EQUAL(o->lame_duck_grace_ns, 10 * INT64_C(1000000000));
    CU_ASSERT_TRUE(o->trace && o->trace_verbose && o->debug && o->logtime_utc && o->syslog &&
                   o->no_system_account);
    CU_ASSERT_FALSE(o->logtime);
    EQ(o->log_file, "x.log");
    CU_ASSERT_EQUAL(o->log_size_limit, 5120);
    CU_ASSERT_EQUAL(o->log_max_files, 3);
    EQ(o->remote_syslog, "udp://h:1");
    EQ(o->pid_file, "p");
    EQ(o->ports_file_dir, "d");
    CU_ASSERT_EQUAL(o->max_traced_msg_len, 7);
    EQ(o->client_advertise, "h:1");
    EQ(o->system_account, "S");
    EQ(o->config_file, "c.conf");
    done(&l);
}

/* Of a text that only the language understands, in Go's words: the values were printed by it. */
static void check_digest(const char *text, const char *want)
{
    struct arena *a = arena_new(0);
    slice error;
    const struct cfg_value *root = cfg_parse(&cfg_source_system, "c.conf", slice_str(text), a, &error);
    CU_ASSERT_PTR_NOT_NULL_FATAL(root);
    EQ(opt_digest(root, a), want);
    arena_free(a);
}

/* covers: CF-1 CF-63 CF-64 */
static void test_digest(void)
{
    check_digest("x: foo\nresolver { type: MEM, foo: $x}",
                 "sha256:787815b74f411ee24f8ce74894d906ea3780c11faa38c2712dc89a987662f34f");
    check_digest("store_dir: \"\\xff<&\\x00\\x08\\x0c\\x7f\"",
                 "sha256:9f64ce7d38b91be310cb6a1ca18974a4b046eb8e1ce07ee5cc944c6ec26210d4");
    struct loaded l = load_text("port: 4222 # comment");
    EQ(l.o->digest, "sha256:797533ebd0dfba7d34a0f9337ecf147e442871f48ddfd07ed751575a5737267e");
    done(&l);
    l = load_text("");
    EQ(l.o->digest, "sha256:ca3d163bab055381827226140568f3bef7eaac187cebd76878e0b63e9e442356");
    CU_ASSERT_EQUAL(l.report.warnings.count, 1);
    done(&l);
}

static void test_listener_timeout(void)
{
    struct loaded l = load_text(
        "mqtt { authorization { timeout: \"5s\" } }\nwebsocket { authorization { timeout: soon } }");
    CU_ASSERT(l.o->mqtt.l.auth_timeout_s == 5 && l.o->websocket.l.auth_timeout_s == 1);
    done(&l);
}

static const struct user_config *user(const struct options *o, const char *name)
{
    for (size_t i = 0; i < o->user_count; i++)
        if (slice_eq_str(o->users[i].user, name) || slice_eq_str(o->users[i].nkey, name))
            return &o->users[i];
    CU_FAIL_FATAL("no such user");
    return NULL;
}

#define NKEY "UAAQCAIBAEAQCAIBAEAQCAIBAEAQCAIBAEAQCAIBAEAQCAIBAEAQCLL5"

/* covers: CF-85 CF-86 CF-91 */
static void test_users(void)
{
    struct loaded l =
        load_text("authorization { timeout: 1.5\n default_permissions { publish: a.b, allow_responses: {max: "
                  "5, ttl: \"10s\"} }\n"
                  " users: [ {user: u, password: p, allowed_connection_types: [standard, MQTT]}\n"
                  "  {user: v, permissions: { subscribe: { allow: [\"foo q\", bar], deny: \"x.>\" }, "
                  "allow_responses: true } }\n"
                  "  {nkey: " NKEY "} ] }\n"
                  "accounts { A { users: [ {user: w, pass: \"$2a$11$x\"} ], limits { max_conn: 5, max_subs: "
                  "6, max_pay: 7, "
                  "max_leafs: 8 }, default_permissions { publish: {} } }, B {} }\nno_auth_user: w");
    const struct options *o = l.o;
    CU_ASSERT_PTR_NOT_NULL_FATAL(o);
    CU_ASSERT_TRUE(o->authorization);
    CU_ASSERT_EQUAL(o->auth_timeout_s, 1.5);
    CU_ASSERT_EQUAL(o->user_count, 4);

    const struct user_config *u = user(o, "u"), *v = user(o, "v"), *n = user(o, NKEY), *w = user(o, "w");
    EQ(u->password, "p");
    EQ(u->account, "");
    CU_ASSERT_EQUAL(u->connection_types, ACCOUNT_CONN_STANDARD | ACCOUNT_CONN_MQTT);
    CU_ASSERT_PTR_NOT_NULL_FATAL(u->permissions);
    CU_ASSERT_PTR_EQUAL(u->permissions, n->permissions);
    CU_ASSERT_EQUAL(u->permissions->publish.allow.count, 1);
    EQ(u->permissions->publish.allow.items[0].subject, "a.b");
    CU_ASSERT_FALSE(u->permissions->publish.restricted);
    CU_ASSERT_EQUAL(u->permissions->max_responses, 5);
    CU_ASSERT_EQUAL(u->permissions->response_ns, 10 * INT64_C(1000000000));

    CU_ASSERT_PTR_NOT_NULL_FATAL(v->permissions);
    CU_ASSERT_TRUE(v->permissions->responses && v->permissions->publish.restricted);
    CU_ASSERT_EQUAL(v->permissions->publish.allow.count, 0);
    CU_ASSERT_EQUAL(v->permissions->max_responses, 0);
    EQ(v->permissions->subscribe.allow.items[0].subject, "foo");
    EQ(v->permissions->subscribe.allow.items[0].queue, "q");
    EQ(v->permissions->subscribe.allow.items[1].subject, "bar");
    EQ(v->permissions->subscribe.allow.items[1].queue, "");
    EQ(v->permissions->subscribe.deny.items[0].subject, "x.>");

    EQ(w->account, "A");
    CU_ASSERT_PTR_NOT_NULL(w->permissions);
    CU_ASSERT_EQUAL(o->account_count, 2);
    EQ(o->accounts[0].name, "A");
    CU_ASSERT_EQUAL(o->accounts[0].limits.connections, 5);
    CU_ASSERT_EQUAL(o->accounts[0].limits.subscriptions, 6);
    CU_ASSERT_EQUAL(o->accounts[0].limits.payload, 7);
    CU_ASSERT_EQUAL(o->accounts[0].limits.leafnodes, 8);
    CU_ASSERT_EQUAL(o->accounts[1].limits.connections, -1);
    CU_ASSERT_TRUE(options_auth_required(o));
    CU_ASSERT_TRUE(options_plaintext_passwords(o));
    CU_ASSERT_PTR_NULL(options_check(o));
    done(&l);
}

static void test_rare_keys(void)
{
    struct loaded l =
        load_text("https_port: 8443, max_closed_clients: 7, prof_block_rate: 1\n"
                  "jetstream {max_outstanding_catchup: 1mb}\n"
                  "tls {cert_file: certs/server.pem, key_file: certs/server-key.pem, verify: true\n"
                  "     ocsp_peer {verify: true, cache_ttl_when_next_update_unset: 90}}\n"
                  "websocket {port: 8080, no_tls: true, token_cookie: t}\n"
                  "leafnodes {dial_timeout: \"3s\"\n"
                  "    remotes: [{url: \"nats://h:1\", no_randomize: true, request_isolation: true, "
                  "dial_timeout: \"4s\"}]}");
    const struct options *o = l.o;
    CU_ASSERT_PTR_NOT_NULL_FATAL(o);
    CU_ASSERT_EQUAL(o->https_port, 8443);
    CU_ASSERT_EQUAL(o->max_closed_clients, 7);
    CU_ASSERT_EQUAL(o->jetstream.max_catchup, 1 << 20);
    CU_ASSERT_DOUBLE_EQUAL(o->tls->ocsp_peer.ttl_s, 90, 0);
    EQ(o->websocket.token_cookie, "t");
    CU_ASSERT_EQUAL(o->leafnodes.dial_timeout_ns, OPT_SECONDS(3));
    CU_ASSERT_EQUAL(o->leafnodes.remotes[0].dial_timeout, OPT_SECONDS(4));
    CU_ASSERT_TRUE(o->leafnodes.remotes[0].no_randomize && o->leafnodes.remotes[0].request_isolation);
    done(&l);
}

static void test_tls_values(void)
{
    struct loaded l = load_text(
        "tls { cert_file: certs/server.pem, key_file: certs/server-key.pem, ca_file: certs/ca.pem, "
        "verify_and_map: true\n"
        " timeout: \"1500ms\", handshake_first: auto, min_version: \"1.3\", connection_rate_limit: 9\n"
        " cipher_suites: [TLS_AES_128_GCM_SHA256, TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, "
        "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256]\n curve_preferences: [X25519MLKEM768, X25519, "
        "CurveP384]\n"
        " pinned_certs: [\"AA00112233445566778899aabbccddeeff00112233445566778899aabbccddee\"] }");
    CU_ASSERT_PTR_NOT_NULL_FATAL(l.o);
    const struct opt_tls *tls = l.o->tls;
    CU_ASSERT_PTR_NOT_NULL_FATAL(tls);
    CU_ASSERT_EQUAL(tls->cert_count, 1);
    EQ(tls->certs[0].cert_file, "certs/server.pem");
    EQ(tls->certs[0].key_file, "certs/server-key.pem");
    EQ(tls->ca_file, "certs/ca.pem");
    CU_ASSERT_TRUE(tls->verify && tls->verify_and_map);
    CU_ASSERT_EQUAL(tls->timeout_s, 1.5);
    CU_ASSERT_EQUAL(tls->first, OPT_TLS_FIRST_AUTO);
    CU_ASSERT_EQUAL(tls->first_delay_ns, 50000000);
    CU_ASSERT_EQUAL(tls->min_version, 0x0304);
    CU_ASSERT_EQUAL(tls->rate_limit, 9);
    EQ(tls->ciphers, "ECDHE-RSA-AES256-GCM-SHA384:ECDHE-ECDSA-CHACHA20-POLY1305");
    EQ(tls->ciphers13, "TLS_AES_128_GCM_SHA256");
    EQ(tls->curves, net_tls_has_hybrid_groups() ? "X25519MLKEM768:X25519:P-384" : "X25519:P-384");
    CU_ASSERT_EQUAL(tls->pinned.count, 1);
    EQ(tls->pinned.items[0], "aa00112233445566778899aabbccddeeff00112233445566778899aabbccddee");
    CU_ASSERT_EQUAL(l.o->auth_timeout_s, 2.5);
    done(&l);
}

/* covers: CF-107 */
static void test_routes(void)
{
    struct loaded l =
        load_text("cluster { port: 5, routes: [\"nats://h:6222\", \"nats://i:6222\", \"nats://h:6222\"] }");
    CU_ASSERT_PTR_NOT_NULL_FATAL(l.o);
    CU_ASSERT_EQUAL(l.o->cluster.route_count, 2);
    done(&l);
}

/* ---- flags over the file ---- */

/* covers: CF-131 CF-132 CF-133 CF-134 CF-135 CF-161 */
static void test_flags_win(void)
{
    config_folder_text(
        "c.conf", "port: 1\nhost: a\ndebug: true\ntrace: true\nauthorization {user: x, pass: y}\nlogtime: "
                  "true\ntls { timeout: 7 }");
    struct loaded l = load_args("-c c.conf -p 5 -D=false -DV=false -T=false --user u --pass=p");
    CU_ASSERT_PTR_NOT_NULL_FATAL(l.o);
    CU_ASSERT_EQUAL(l.o->port, 5);
    EQ(l.o->host, "a");
    CU_ASSERT_FALSE(l.o->debug || l.o->trace || l.o->logtime);
    EQ(l.o->user, "u");
    EQ(l.o->password, "p");
    CU_ASSERT_PTR_NOT_NULL(l.o->tls);
    done(&l);

    l = load_args("-c c.conf -tls=false -VV -p 0");
    CU_ASSERT_PTR_NOT_NULL_FATAL(l.o);
    CU_ASSERT_PTR_NULL(l.o->tls);
    CU_ASSERT_TRUE(l.o->debug && l.o->trace && l.o->trace_verbose);
    CU_ASSERT_EQUAL(l.o->port, 4222);
    done(&l);

    l = load_args("-c c.conf --tlscert certs/server.pem -tlskey certs/server-key.pem --tlsverify --tlscacert "
                  "certs/ca.pem");
    CU_ASSERT_PTR_NOT_NULL_FATAL(l.o);
    CU_ASSERT_PTR_NOT_NULL_FATAL(l.o->tls);
    CU_ASSERT_TRUE(l.o->tls->verify);
    EQ(l.o->tls->certs[0].cert_file, "certs/server.pem");
    CU_ASSERT_EQUAL(l.o->tls->timeout_s, 7);
    done(&l);

    static const char *const lines[] = {"--tls", "--tlscert certs/server.pem", "-tlscert nope -tlskey nope",
                                        "--routes nats://127.0.0.1:7777", "--cluster nats://u@127.0.0.1:-1"};
    static const char *const wants[] = {
        "TLS Server certificate must be present and valid\n",
        "TLS Server private key must be present and valid\n",
        "error parsing X509 certificate/key pair: open nope: no such file or directory\n",
        "solicited routes require cluster capabilities, e.g. --cluster\n",
        "expected cluster password to be set\n"};
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        l = load_args(lines[i]);
        CU_ASSERT_PTR_NULL(l.o);
        EQ(options_report_text(&l.report), wants[i]);
        done(&l);
    }
}

/* covers: CF-68 CF-110 CF-122 */
static void test_checks(void)
{
    static const struct config_case rows[] = {
        {"max_payload: 128mb", "max_payload (134217728) cannot be higher than max_pending (67108864)"},
        {"lame_duck_duration: \"30s\", lame_duck_grace_period: \"40s\"",
         "lame duck grace period (40s) should be strictly lower than lame duck duration (30s)"},
        {"lame_duck_grace_period: \"2m\"",
         "lame duck grace period (2m0s) should be strictly lower than lame duck duration (2m0s)"},
        {"no_auth_user: a", "no_auth_user: \"a\" present, but users/nkeys are not defined"},
        {"no_auth_user: a, authorization {users: [{user: b}]}",
         "no_auth_user: \"a\" not present as user or nkey in authorization block or account configuration"},
        {"no_auth_user: " NKEY ", accounts {A {users: [{nkey: " NKEY "}]}}", NULL},
        {"system_account: X", "error resolving system account: account missing"},
        {"system_account: \"$SYS\"", "error resolving system account: account missing"},
        {"system_account: \"$SYS\", accounts {$SYS: {}}", NULL},
        {"system_account: \"$G\"", NULL},
        {"max_payload: 9mb", NULL},
        {"jetstream: true, cluster { port: 5, name: c }",
         "jetstream cluster requires `server_name` to be set"},
        {"jetstream: true, server_name: a, cluster { port: 5 }",
         "jetstream cluster requires `cluster.name` to be set"},
        {"jetstream: true, server_name: a, cluster { port: 5, name: c }", NULL},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct loaded l = load_text(rows[i].text);
        CU_ASSERT_PTR_NOT_NULL_FATAL(l.o);
        const char *got = options_check(l.o);
        CU_ASSERT_EQUAL(got == NULL, rows[i].want == NULL);
        if (got != NULL && rows[i].want != NULL)
            CU_ASSERT_STRING_EQUAL(got, rows[i].want);
        done(&l);
    }
    struct loaded l = load_args("-n a");
    l.o->server_name = SLICE_LIT("a b");
    CU_ASSERT_STRING_EQUAL(options_check(l.o), "server name cannot contain spaces");
    done(&l);
}

static void test_plaintext(void)
{
    static const struct {
        const char *text;
        bool plain;
    } rows[] = {
        {"authorization {user: a}", false},
        {"authorization {user: a, pass: b}", true},
        {"authorization {user: a, pass: \"$2a$11$x\"}", false},
        {"authorization {token: x}", false},
        {"authorization {users: [{user: a}]}", true},
        {"authorization {users: [{user: a, pass: \"$2y$04$x\"}, {nkey: " NKEY "}]}", false},
        {"authorization {users: [{user: a, pass: [\"$2y$04$x\", \"$2y$04$y\"]}]}", false},
        {"authorization {users: [{user: a, pass: [\"$2y$04$x\", y]}]}", true},
        {"authorization {users: [{user: a, pass: [x, \"$2y$04$y\"]}]}", true},
        {"tls {verify_and_map: true}, authorization {users: [{user: a}]}", false},
        {"tls {verify_and_map: true}, authorization {users: [{user: a, pass: x}]}", true},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct loaded l = load_text(rows[i].text);
        CU_ASSERT_PTR_NOT_NULL_FATAL(l.o);
        CU_ASSERT_EQUAL(options_plaintext_passwords(l.o), rows[i].plain);
        done(&l);
    }
}

/* covers: FB-30 */
static void test_compression(void)
{
    static const struct {
        const char *text;
        enum compression_mode cluster, leafs;
    } words[] = {
        {"off", COMPRESSION_OFF, COMPRESSION_OFF},
        {"Disabled", COMPRESSION_OFF, COMPRESSION_OFF},
        {"\"false\"", COMPRESSION_OFF, COMPRESSION_OFF},
        {"false", COMPRESSION_OFF, COMPRESSION_OFF},
        {"accept", COMPRESSION_ACCEPT, COMPRESSION_ACCEPT},
        {"on", COMPRESSION_FAST, COMPRESSION_AUTO},
        {"enabled", COMPRESSION_FAST, COMPRESSION_AUTO},
        {"\"true\"", COMPRESSION_FAST, COMPRESSION_AUTO},
        {"true", COMPRESSION_FAST, COMPRESSION_AUTO},
        {"auto", COMPRESSION_AUTO, COMPRESSION_AUTO},
        {"S2_AUTO", COMPRESSION_AUTO, COMPRESSION_AUTO},
        {"fast", COMPRESSION_FAST, COMPRESSION_FAST},
        {"s2_fast", COMPRESSION_FAST, COMPRESSION_FAST},
        {"better", COMPRESSION_BETTER, COMPRESSION_BETTER},
        {"s2_better", COMPRESSION_BETTER, COMPRESSION_BETTER},
        {"best", COMPRESSION_BEST, COMPRESSION_BEST},
        {"s2_best", COMPRESSION_BEST, COMPRESSION_BEST},
        {"\"not supported\"", COMPRESSION_UNSUPPORTED, COMPRESSION_UNSUPPORTED},
        {"not_supported", COMPRESSION_UNSUPPORTED, COMPRESSION_UNSUPPORTED},
    };
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        char text[200];
        struct compression c;
        snprintf(text, sizeof text, "cluster { compression: %s }\nleafnodes { compression: %s }\n",
                 words[i].text, words[i].text);
        struct loaded l = load_text(text);
        CU_ASSERT_PTR_NOT_NULL_FATAL(l.o);
        CU_ASSERT_PTR_NULL(opt_route_compression(&l.o->cluster.compression, &c, l.arena));
        CU_ASSERT_EQUAL(c.mode, words[i].cluster);
        CU_ASSERT_PTR_NULL(opt_leaf_compression(&l.o->leafnodes.compression, &c, l.arena));
        CU_ASSERT_EQUAL(c.mode, words[i].leafs);
        done(&l);
    }
}

static void test_a_list_has_one_or_two_passwords(void)
{
    static const char *const lists[] = {"[a]",       "[a, b]",    "[]",    "[a, \"\"]",
                                        "[\"\", a]", "[a, b, c]", "[a, 1]"};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        char text[128];
        snprintf(text, sizeof text, "authorization { users: [{user: u, password: %s}] }", lists[i]);
        struct loaded l = load_text(text);
        CU_ASSERT_EQUAL(l.o != NULL, i < 2);
        CU_ASSERT(l.o == NULL || slice_eq_str(l.o->users[0].second_password, i == 1 ? "b" : ""));
        done(&l);
    }
}

static void test_safe_defaults(void)
{
    static char page[1 << 15];
    const char *key;
    bool on;
    struct loaded l = load_text(
        "hardening { limit_consumers: false }\nSafe_Defaults: 0.6.0\njetstream {}\nmqtt { port: 1 }");
    CU_ASSERT_PTR_NOT_NULL_FATAL(l.o);
    CU_ASSERT_TRUE(l.o->hardening.check_targets && !l.o->hardening.limit_consumers);
    CU_ASSERT_PTR_NULL(options_newer_safe_defaults(l.o));
    config_folder_leave(&folder);
    FILE *f = fopen("docs/security.md", "r");
    config_folder_enter(&folder);
    CU_ASSERT_PTR_NOT_NULL_FATAL(f);
    page[fread(page, 1, sizeof page - 1, f)] = '\0';
    fclose(f);
    for (size_t i = 0; (key = options_safe_default(l.o, i, &on)) != NULL; i++) {
        CU_ASSERT_EQUAL(on, strcmp(key, "hardening.limit_consumers") != 0);
        CU_ASSERT_PTR_NOT_NULL(strstr(page, (const char *)arena_printf(l.arena, "`%s`", key).ptr));
    }
    done(&l);

    l = load_text("safe_defaults: \"0.7.0\"");
    CU_ASSERT_PTR_NOT_NULL_FATAL(l.o);
    CU_ASSERT_TRUE(l.o->hardening.check_targets && options_newer_safe_defaults(l.o) == NULL);
    done(&l);
    l = load_text("safe_defaults: \"9.9.9\"");
    CU_ASSERT_PTR_NULL(l.o);
    done(&l);
    l = load_text("safe_defaults: true");
    CU_ASSERT_PTR_NULL(l.o);
    done(&l);
    l = load_text("safe_defaults: 4333, port: $safe_defaults");
    CU_ASSERT_PTR_NOT_NULL_FATAL(l.o);
    CU_ASSERT_PTR_NULL(options_safe_default(l.o, 0, &on));
    CU_ASSERT_FALSE(l.o->hardening.check_targets);
    CU_ASSERT_STRING_EQUAL(options_newer_safe_defaults(l.o), "0.6.0");
    done(&l);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_a_list_has_one_or_two_passwords),
    UNIT_TEST(test_safe_defaults),
    UNIT_TEST(test_listener_timeout),
    UNIT_TEST(test_compression),
    UNIT_TEST(test_general),
    UNIT_TEST(test_listen),
    UNIT_TEST(test_limits),
    UNIT_TEST(test_durations),
    UNIT_TEST(test_authorization),
    UNIT_TEST(test_permissions),
    UNIT_TEST(test_accounts),
    UNIT_TEST(test_sharing),
    UNIT_TEST(test_tls),
    UNIT_TEST(test_ocsp),
    UNIT_TEST(test_blocks),
    UNIT_TEST(test_report_layout),
    UNIT_TEST(test_advice),
    UNIT_TEST(test_saved_by_windows),
    UNIT_TEST(test_operators),
    UNIT_TEST(test_migration),
    UNIT_TEST(test_defaults),
    UNIT_TEST(test_server_values),
    UNIT_TEST(test_digest),
    UNIT_TEST(test_users),
    UNIT_TEST(test_tls_values),
    UNIT_TEST(test_flags_win),
    UNIT_TEST(test_checks),
    UNIT_TEST(test_routes),
    UNIT_TEST(test_plaintext),
    UNIT_TEST(test_prefix_and_to),
    UNIT_TEST(test_identity),
    UNIT_TEST(test_tokens),
    UNIT_TEST(test_rare_keys),
};

UNIT_ENTRY(argc, argv)
{
    config_folder_enter(&folder);
    int rc = unit_run("options", tests, sizeof tests / sizeof tests[0], argc, argv);
    config_folder_leave(&folder);
    return rc;
}
