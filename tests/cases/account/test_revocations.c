/* What ends when a user loses its login: the connections of an account's auth callout, and waiting wills. */
#include "identity/nkey.h"
#include "sim/rng.h"
#include "simulations/guard/guard_rig.h"
#include "store/format/hash.h"

#include <midge/base64.h>
#include <midge/mqtt.h>
#include <time.h>

#define UNLIMITED "\"subs\":-1,\"payload\":-1,"

enum { AUTH = 4, SIGNER };          /* account keys */
enum { DEVICE = 10, OTHER_DEVICE }; /* user keys */
enum { WILL_DELAY = 20 };

static char config[4096];
static struct guest *const service = &guests[0];

/* ---- accounts and users ---- */

/* Replaces $DEVICE and $SIGNER by their keys. */
static const char *with_keys(const char *text)
{
    for (const char *at; (at = strchr(text, '$')) != NULL;)
        text = token_format("%.*s%s%s", (int)(at - text), text,
                            at[1] == 'D' ? token_key(CODEC_NKEY_USER, DEVICE) : account_key(SIGNER),
                            at + strlen("$DEVICE"));
    return text;
}

#define HAS_SIGNER  "\"signing_keys\":[\"$SIGNER\"],"
#define REVOKES(at) HAS_SIGNER "\"revocations\":{\"$DEVICE\":" #at "},"

static void update_account(uint8_t account, const char *members, const char *limits)
{
    const char *callout =
        account != AUTH
            ? ""
            : token_format("\"authorization\":{\"auth_users\":[\"%s\"],\"allowed_accounts\":[\"*\"]},",
                           token_key(CODEC_NKEY_USER, AUTH));
    const struct jwt_head head = {.subject = slice_str(account_key(account)), .issued = wall()};
    CU_ASSERT(push(token_sign(
        CODEC_NKEY_OPERATOR, TRUSTED, head, "account",
        token_format(
            "%s%s\"limits\":{%s" UNLIMITED
            "\"conn\":-1,\"leaf\":-1,\"disk_storage\":-1,\"mem_storage\":-1,\"streams\":-1,\"consumer\":-1},",
            with_keys(members), callout, limits))));
}

static const char *user_jwt(uint8_t account, uint8_t user, int64_t expires, const char *members)
{
    const struct jwt_head head = {
        .subject = slice_str(token_key(CODEC_NKEY_USER, user)), .issued = 5, .expires = expires};
    return token_sign(CODEC_NKEY_ACCOUNT, SIGNER, head, "user",
                      token_format("%s" UNLIMITED "\"bearer_token\":true,\"issuer_account\":\"%s\",", members,
                                   account_key(account)));
}

static void connect_service(void)
{
    guest_close(service);
    service->client = bearer(server, AUTH, 0, "");
    guest_subscribe(service, "$SYS.REQ.USER.AUTH", "", 1, 0);
    sim_server_run(server, SECOND);
}

/* The service of the account AUTH lets every user into the account OWNER. */
static void start_operator(void)
{
    snprintf(config, sizeof config, "%s", operator_config(1, MQTT LEAFS));
    start(config);
    update_account(OWNER, HAS_SIGNER, "");
    update_account(AUTH, HAS_SIGNER, "");
    connect_service();
}

static void serve_login(void)
{
    sim_server_run(server, SECOND / 4);
    if (service->client != NULL)
        token_serve_callouts_as(service, AUTH, OWNER, UNLIMITED);
    sim_server_run(server, SECOND);
}

/* ---- MQTT 5 ---- */

static void send_packet(struct sim_client *c, struct codec_mqtt_event e)
{
    uint8_t bytes[4096];
    e.version = 5;
    sim_client_put(c, slice_make(bytes, codec_mqtt_encode(&e, bytes, sizeof bytes)));
}

/* Sends the CONNECT of a session that never expires, with a delayed will on the topic "gone". */
static struct sim_client *send_connect(const char *user, const char *password, slice more_properties)
{
    static const uint8_t delay[] = {CODEC_MQTT_WILL_DELAY, 0, 0, 0, WILL_DELAY};
    struct sim_client *c = sim_peer_new(server, 1883);
    uint8_t room[2048];
    struct codec_out properties = codec_out_on(room, sizeof room);
    codec_out_put(&properties, SLICE_LIT("\x11\xff\xff\xff\xff"));
    codec_out_put(&properties, more_properties);
    const struct codec_mqtt_connect connect = {.level = 5,
                                               .has_will = true,
                                               .has_user = true,
                                               .has_password = true,
                                               .client_id = SLICE_LIT("d"),
                                               .properties = codec_out_slice(&properties),
                                               .will_topic = SLICE_LIT("gone"),
                                               .will_properties = slice_make(delay, sizeof delay),
                                               .user_name = slice_str(user),
                                               .password = slice_str(password)};
    send_packet(c, (struct codec_mqtt_event){.type = CODEC_MQTT_CONNECT, .connect = connect});
    return c;
}

static struct sim_client *await_login(struct sim_client *c)
{
    serve_login();
    CU_ASSERT(sim_client_received(c).len > 0 && !sim_client_is_closed(c));
    sim_client_consume(c, sim_client_received(c).len);
    return c;
}

static struct sim_client *connect_device(const char *user, const char *password)
{
    return await_login(send_connect(user, password, SLICE_EMPTY));
}

/* Returns the properties of enhanced authentication, which are valid until the next call. */
static slice auth_properties(slice data)
{
    static uint8_t room[2048];
    struct codec_out out = codec_out_on(room, sizeof room);
    codec_out_put(&out, SLICE_LIT("\x15\0\4nkey\x16"));
    codec_out_byte(&out, (char)(data.len >> 8));
    codec_out_byte(&out, (char)data.len);
    codec_out_put(&out, data);
    return codec_out_slice(&out);
}

static void send_auth(struct sim_client *c, uint8_t reason, slice data)
{
    send_packet(c,
                (struct codec_mqtt_event){.type = CODEC_MQTT_AUTH,
                                          .reason = {.reason = reason, .properties = auth_properties(data)}});
}

/* Logs in with a JWT or the nkey of DEVICE by enhanced authentication: again on `c`, or for NULL on a new
 * connection. */
static struct sim_client *authenticate(struct sim_client *c, const char *identity)
{
    enum { CONTINUE = 0x18, AGAIN = 0x19, NONCE_AT = 14 };
    const uint8_t seed[CODEC_NKEY_KEY] = {DEVICE, (uint8_t)CODEC_NKEY_USER};
    uint8_t signature[NKEY_SIG], text[2 * NKEY_SIG];
    if (c == NULL)
        c = send_connect("u", "p", auth_properties(slice_str(identity)));
    else
        send_auth(c, AGAIN, slice_str(identity));
    sim_server_run(server, SECOND / 4);
    CU_ASSERT(nkey_sign(seed, slice_from(sim_client_received(c), NONCE_AT), signature));
    sim_client_consume(c, sim_client_received(c).len);
    codec_base64_encode(slice_make(signature, NKEY_SIG), CODEC_BASE64_STD, text);
    send_auth(c, CONTINUE, slice_make(text, codec_base64_size(NKEY_SIG, CODEC_BASE64_STD)));
    return await_login(c);
}

/* ---- the JWT that a callout user has presented ---- */

static const enum guest_kind kinds[] = {GUEST_NATS, GUEST_MQTT, GUEST_LEAF};

static struct sim_client *present(enum guest_kind kind, const char *jwt)
{
    if (kind == GUEST_MQTT)
        return connect_device("u", jwt);
    struct sim_client *c = sim_peer_new(server, kind == GUEST_LEAF ? 7422 : 4222);
    sim_client_send(c, "CONNECT {\"verbose\":false,\"name\":\"site\",\"jwt\":\"%s\"}\r\n", jwt);
    return await_login(c);
}

/* Returns a time range from a minute ago until `last`. */
static const char *times_until(time_t last)
{
    char from[16], to[16];
    struct tm parts;
    strftime(from, sizeof from, "%T", gmtime_r(&(time_t){wall() - 60}, &parts));
    strftime(to, sizeof to, "%T", gmtime_r(&last, &parts));
    return token_format("\"times_location\":\"UTC\",\"times\":[{\"start\":\"%s\",\"end\":\"%s\"}],", from,
                        to);
}

static void test_a_callout_user_ends_with_the_times_that_it_presented(void)
{
    for (size_t i = 0; i < 4 * COUNT(kinds); i++) {
        bool has_range = i & 1, is_rechecked = i & 2;
        start_operator();
        int64_t last = wall() + 15;
        struct sim_client *c = present(
            kinds[i / 4], user_jwt(AUTH, DEVICE, has_range ? 0 : last, has_range ? times_until(last) : ""));
        if (is_rechecked)
            update_account(OWNER, "", "");
        sim_server_run(server, (last - wall() - 2) * SECOND);
        CU_ASSERT_FALSE(sim_client_is_closed(c));
        sim_server_run(server, 4 * SECOND);
        CU_ASSERT(sim_client_is_closed(c));
        CU_ASSERT(kinds[i / 4] == GUEST_MQTT ||
                  strstr(sim_client_text(c), "User Authentication Expired") != NULL);
        end();
    }
}

static void test_a_callout_user_ends_when_the_jwt_that_it_presented_is_revoked(void)
{
    for (size_t i = 0; i < 2 * COUNT(kinds); i++) {
        start_operator();
        struct sim_client *c = present(kinds[i / 2], user_jwt(AUTH, DEVICE, 0, ""));
        update_account(AUTH, REVOKES(4), "");
        CU_ASSERT_FALSE(sim_client_is_closed(c));
        update_account(AUTH, i & 1 ? REVOKES(5) : "", "");
        CU_ASSERT(sim_client_is_closed(c));
        end();
    }
}

static void test_a_revocation_during_the_callout_counts(void)
{
    start_operator();
    struct sim_client *c = connect_to(server, token_format("\"jwt\":\"%s\"", user_jwt(AUTH, DEVICE, 0, "")));
    sim_server_run(server, SECOND / 10);
    update_account(AUTH, REVOKES(5), "");
    serve_login();
    CU_ASSERT(sim_client_is_closed(c) && in_log("User authentication revoked") == 1);
    end();
}

static void test_reauthentication_replaces_the_presented_jwt(void)
{
    start_operator();
    struct sim_client *c = authenticate(NULL, user_jwt(AUTH, DEVICE, wall() + 10, ""));
    authenticate(c, user_jwt(AUTH, OTHER_DEVICE, wall() + 30, ""));
    update_account(AUTH, REVOKES(5), "");
    sim_server_run(server, 20 * SECOND);
    CU_ASSERT_FALSE(sim_client_is_closed(c));
    sim_server_run(server, 10 * SECOND);
    CU_ASSERT(sim_client_is_closed(c));
    end();
}

/* ---- wills ---- */

static void disconnect(struct sim_client *c, bool by_crash)
{
    if (by_crash) {
        sim_server_end(server, SIM_END_KILL);
        sim_server_again(server, config);
    } else {
        sim_client_close(c);
    }
    sim_server_run(server, SECOND);
}

/* Checks that the will is published, or that the log has this reason for discarding it. */
static void expect_will(struct sim_client *watcher, const char *refusal)
{
    sim_client_send(watcher, "SUB gone 1\r\n");
    sim_server_run(server, 2 * SECOND * WILL_DELAY);
    CU_ASSERT_EQUAL(sim_client_count(watcher, "MSG gone"), refusal == NULL);
    CU_ASSERT_EQUAL(in_log(refusal != NULL ? refusal : "a will is discarded"), refusal != NULL);
}

static void test_the_will_of_a_revoked_jwt_is_discarded(void)
{
#define DENIES(subject) HAS_SIGNER "\"default_permissions\":{\"pub\":{\"deny\":[\"" subject "\"]}},"
    static const struct {
        uint8_t issuer, changed;
        const char *members, *limits, *refusal;
    } rows[] = {
        {OWNER, OWNER, REVOKES(4), "", NULL},
        {OWNER, OWNER, REVOKES(5), "", "was revoked"},
        {OWNER, OWNER, "", "", "signing key was removed"},
        {OWNER, OWNER, "\"signing_keys\":[{\"kind\":\"user_scope\",\"key\":\"$SIGNER\",\"template\":{}}],",
         "", "another scope"},
        {OWNER, OWNER, DENIES("other"), "", NULL},
        {OWNER, OWNER, DENIES("gone"), "", "no longer publish"},
        {AUTH, AUTH, DENIES("gone"), "", NULL},
        {AUTH, AUTH, REVOKES(5), "", "was revoked"},
        {AUTH, AUTH, HAS_SIGNER, "\"disallow_bearer\":true,", "no longer allows bearer"},
        {AUTH, OWNER, DENIES("gone"), "", "no longer publish"},
    };
    for (size_t i = 0; i < 2 * COUNT(rows); i++) {
        start_operator();
        /* The JWT expires during the delay, which does not count. */
        disconnect(connect_device("u", user_jwt(rows[i / 2].issuer, DEVICE, wall() + 10, "")), i & 1);
        connect_service();
        update_account(rows[i / 2].changed, rows[i / 2].members, rows[i / 2].limits);
        expect_will(bearer(server, OWNER, 0, ""), rows[i / 2].refusal);
        CU_ASSERT_EQUAL(in_log("cannot check"), 0);
        end();
    }
}

/* After the crash no connection makes the server load the account of the presented JWT. */
static void test_a_will_waits_for_the_account_of_its_callout(void)
{
    for (int is_revoked = 0; is_revoked < 2; is_revoked++) {
        start_operator();
        struct sim_client *c = connect_device("u", user_jwt(AUTH, DEVICE, 0, ""));
        sim_client_close(c);
        sim_server_run(server, SECOND);
        update_account(AUTH, is_revoked ? REVOKES(5) : REVOKES(4), "");
        disconnect(c, true);
        expect_will(bearer(server, OWNER, 0, ""), is_revoked ? "was revoked" : NULL);
        end();
    }
}

static void test_a_will_follows_a_reauthentication(void)
{
    for (int i = 0; i < 4; i++) {
        bool is_revoked = i & 2;
        start_operator();
        struct sim_client *c = authenticate(NULL, user_jwt(OWNER, is_revoked ? OTHER_DEVICE : DEVICE, 0, ""));
        disconnect(authenticate(c, user_jwt(OWNER, is_revoked ? DEVICE : OTHER_DEVICE, 0, "")), i & 1);
        update_account(OWNER, REVOKES(5), "");
        expect_will(bearer(server, OWNER, 0, ""), is_revoked ? "was revoked" : NULL);
        end();
    }
}

static void test_a_will_without_a_known_login_is_discarded(void)
{
    static const char *const logins[] = {"", ",\"login\":{\"jwt\":{\"account\":\"X\"}}",
                                         ",\"login\":{\"jwt\":1}"};
    for (size_t i = 0; i < COUNT(logins); i++) {
        bool is_damaged = i == 2;
        char hash[8];
        hash_name8(SLICE_LIT("d"), hash);
        start_operator();
        struct sim_client *c = connect_device("u", user_jwt(OWNER, DEVICE, 0, ""));
        request(bearer(server, OWNER, 0, ""), token_format("$MQTT.sess.%.8s", hash), "_INBOX.r", "",
                token_format(
                    "{\"id\":\"d\",\"left\":1,\"will\":{\"due\":%lld,\"subject\":\"gone\",\"user\":\"u\"%s}}",
                    (long long)(wall() + WILL_DELAY) * SECOND, logins[i]));
        disconnect(c, true);
        expect_will(bearer(server, OWNER, 0, ""),
                    is_damaged ? "its login cannot be read" : "cannot check its user");
        end();
    }
}

#define USERS(a, b) \
    "accounts { A { jetstream: on, users: [{user: admin, password: p}, " a "] }, B { users: [" b "] } }\n"
#define USER(password) "{user: u, password: \"" password "\"}"
#define TWO(a, b)      "{user: u, password: [\"" a "\", \"" b "\"]}"
#define HASH           "$2b$04$abcdefghijklmnopqrstuudMegMbPN37MbpdEfAtP66w1z0RBCtLG" /* of "p" */
#define REHASH                                                                                  \
    "$2b$04$bbcdefghijklmnopqrstuuZf96NfuWmgLNjQ8xF5bDFEYjNMvZRqq" /* of "p", with another salt \
                                                                    */
#define OTHER_HASH "$2b$04$abcdefghijklmnopqrstuuSleWhaF9L5h0PfO7q42FhX3gsSFk9xG" /* of "q" */

static const char *configure(const char *users)
{
    snprintf(config, sizeof config, LISTEN MQTT "%s", users);
    return config;
}

static void test_the_will_of_a_changed_user_is_discarded(void)
{
    static const struct {
        const char *before, *after;
        bool crashes;
        const char *refusal;
    } rows[] = {
        {USERS(USER("p"), ""), USERS(USER("p"), ""), false, NULL},
        {USERS(USER("p"), ""), USERS(USER("p"), ""), true, NULL},
        {USERS(USER(HASH), ""), USERS(USER(HASH), ""), true, NULL},
        {USERS(USER("p"), ""), USERS(USER("q"), ""), false, "another password"},
        {USERS(USER("p"), ""), USERS(USER("q"), ""), true, "another password"},
        {USERS(USER(HASH), ""), USERS(USER(OTHER_HASH), ""), true, "another password"},
        {USERS(USER("p"), ""), USERS(TWO("q", "p"), ""), true, NULL},
        {USERS(TWO("q", "p"), ""), USERS(TWO("q", "p"), ""), true, NULL},
        {USERS(TWO("q", "p"), ""), USERS(USER("p"), ""), false, NULL},
        {USERS(TWO("q", HASH), ""), USERS(USER(HASH), ""), true, NULL},
        {USERS(TWO(OTHER_HASH, "p"), ""), USERS(TWO("p", OTHER_HASH), ""), true, NULL},
        {USERS(TWO("q", "p"), ""), USERS(USER("q"), ""), false, "another password"},
        {USERS(TWO("p", "q"), ""), USERS(TWO("q", "r"), ""), true, "another password"},
        {USERS(TWO(OTHER_HASH, HASH), ""), USERS(USER(OTHER_HASH), ""), true, "another password"},
        {USERS(USER("p"), ""), USERS("", USER("p")), false, "does not have its user"},
        {USERS(USER("p"), ""), USERS("", USER("p")), true, "does not have its user"},
        {"authorization " USER("p"), "authorization {user: admin, password: p}", false, "another password"},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        start(configure(rows[i].before));
        disconnect(connect_device("u", "p"), rows[i].crashes);
        CU_ASSERT(sim_server_reload(server, configure(rows[i].after)));
        expect_will(log_in("admin"), rows[i].refusal);
        end();
    }
}

/* Release 0.6.0 has keyed the digest of a plaintext password with a secret of its process. */
static void test_the_will_of_an_earlier_release_is_published_if_its_user_may(void)
{
#define OF_0_6_0 ",\"login\":{\"password\":1,\"key\":2}"
#define LISTED   ",\"configured\":true"
    static const struct {
        const char *users, *members, *refusal;
    } rows[] = {
        {USERS(USER("p"), ""), LISTED OF_0_6_0, NULL},
        {USERS(USER("p"), ""), LISTED, NULL},
        {USERS(USER("p"), ""), LISTED ",\"login\":{\"password\":1,\"key\":2,\"lasting\":true}",
         "cannot check its password"},
        {USERS(USER("p"), "") "hardening { discard_unchecked_wills: true }", LISTED OF_0_6_0,
         "cannot check its password"},
        {USERS("", USER("p")), LISTED OF_0_6_0, "does not have its user"},
        {USERS("{user: u, password: p, permissions: {publish: other}}", ""), LISTED OF_0_6_0,
         "no longer publish"},
        {"authorization { user: admin, password: p }", OF_0_6_0, "cannot check its password"},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        char hash[8];
        hash_name8(SLICE_LIT("d"), hash);
        start(configure(rows[i].users));
        struct sim_client *c = connect_device("admin", "p");
        request(log_in("admin"), token_format("$MQTT.sess.%.8s", hash), "_INBOX.r", "",
                token_format(
                    "{\"id\":\"d\",\"left\":1,\"will\":{\"due\":%lld,\"subject\":\"gone\",\"user\":\"u\"%s}}",
                    (long long)(wall() + WILL_DELAY) * SECOND, rows[i].members));
        disconnect(c, true);
        expect_will(log_in("admin"), rows[i].refusal);
        end();
    }
}

static void test_an_anonymous_will_ends_when_a_login_is_required(void)
{
#define GUEST(subject)                                                                             \
    "no_auth_user: u\nauthorization { users: [{user: admin, password: p}, {user: u, password: p, " \
    "permissions: {publish: " subject "}}] }"
    static const struct {
        const char *after;
        bool crashes;
        const char *refusal;
    } rows[] = {
        {"", false, NULL},
        {"", true, NULL},
        {"authorization {user: admin, password: p}", false, "a login is now required"},
        {"authorization {users: [{user: admin, password: p}]}", true, "a login is now required"},
        {GUEST("gone"), true, NULL},
        {GUEST("other"), true, "no longer publish"},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        start(configure(""));
        struct sim_client *c = connect_device("u", "p"); /* The server ignores these credentials. */
        configure(rows[i].after);
        disconnect(c, rows[i].crashes);
        CU_ASSERT(rows[i].crashes || sim_server_reload(server, config));
        expect_will(log_in("admin"), rows[i].refusal);
        end();
    }
}

static void test_a_will_outlasts_a_reload_that_its_client_has_passed(void)
{
    start(configure(USERS(USER(HASH), "")));
    struct sim_client *c = connect_device("u", "p");
    CU_ASSERT(sim_server_reload(server, configure(USERS(USER(REHASH), ""))));
    sim_server_run(server, SECOND);
    disconnect(c, true);
    expect_will(log_in("admin"), NULL);
    end();
}

/* The client stays connected while its password changes places with another, or loses it. */
static void test_a_will_follows_its_password_through_reloads(void)
{
    static const struct {
        const char *first, *second, *last, *refusal;
    } rows[] = {
        {USERS(TWO("q", "p"), ""), USERS(USER("p"), ""), USERS(USER("p"), ""), NULL},
        {USERS(USER("p"), ""), USERS(TWO("q", "p"), ""), USERS(USER("p"), ""), NULL},
        {USERS(USER(HASH), ""), USERS(TWO(OTHER_HASH, REHASH), ""), USERS(USER(REHASH), ""), NULL},
        {USERS(TWO("q", "p"), ""), USERS(TWO("p", "q"), ""), USERS(USER("q"), ""), "another password"},
        {USERS(USER("p"), ""), USERS(TWO("q", "p"), ""), USERS(USER("q"), ""), "another password"},
    };
    for (size_t i = 0; i < 2 * COUNT(rows); i++) {
        start(configure(rows[i / 2].first));
        struct sim_client *c = connect_device("u", "p");
        CU_ASSERT(sim_server_reload(server, configure(rows[i / 2].second)));
        sim_server_run(server, SECOND);
        CU_ASSERT_FALSE(sim_client_is_closed(c));
        disconnect(c, i % 2 == 1);
        CU_ASSERT(sim_server_reload(server, configure(rows[i / 2].last)));
        expect_will(log_in("admin"), rows[i / 2].refusal);
        end();
    }
}

static void test_the_will_of_a_removed_nkey_is_discarded(void)
{
    for (int is_removed = 0; is_removed < 2; is_removed++) {
        start(configure(with_keys(USERS("{nkey: $DEVICE}", ""))));
        struct sim_client *c = authenticate(NULL, with_keys("$DEVICE"));
        if (is_removed)
            configure(USERS("", ""));
        disconnect(c, true);
        expect_will(log_in("admin"), is_removed ? "does not have its user" : NULL);
        end();
    }
}

/* The service names its users "guest". The configured user of that name is another one. */
static const char *configure_callout(uint8_t issuer)
{
    return configure(
        token_format(USERS("", "{user: guest, password: p}") "authorization { auth_callout { issuer: %s, "
                                                             "account: A, auth_users: [admin] } }",
                     account_key(issuer)));
}

static void test_a_will_ends_with_the_issuer_of_its_callout(void)
{
    for (uint8_t issuer = 1; issuer <= 2; issuer++) {
        start(configure_callout(1));
        join(0, GUEST_NATS, "admin", "$SYS.REQ.USER.AUTH");
        struct sim_client *c = send_connect("u", "p", SLICE_EMPTY);
        sim_server_run(server, SECOND / 4);
        token_serve_callouts(service, "");
        configure_callout(issuer);
        disconnect(await_login(c), true);
        expect_will(log_in("admin"), issuer == 1 ? NULL : "another issuer");
        end();
    }
}

/* The hub stores the sessions of its leaf node, but does not have that server's users. */
static void test_a_hub_keeps_the_will_of_a_user_of_its_leaf_node(void)
{
    for (int i = 0; i < 5; i++) {
        bool is_strict = i == 4, crashes = (i & 1) || is_strict, has_nkey = i & 2;
        start(token_format(
            LISTEN LEAFS
            "jetstream { store_dir: \"/data\", domain: hub }\nmqtt { listen: \"10.0.0.1:1883\" }\n%s" USERS(
                "", ""),
            is_strict ? "safe_defaults: 0.6.0\n" : ""));
        struct sim_server *hub = server;
        join(1, GUEST_MQTT, "admin", NULL);
        server =
            sim_server_beside(hub, 1,
                              with_keys("server_name: s2\nlisten: \"10.0.0.2:4222\"\nmqtt { listen: "
                                        "\"10.0.0.2:1883\", js_domain: hub }\n"
                                        "leafnodes { remotes: [{url: \"nats://admin:p@10.0.0.1:7422\"}] }\n"
                                        "authorization { users: [" USER("p") ", {nkey: $DEVICE}] }"));
        sim_server_run(server, 3 * SECOND);
        struct sim_client *c = has_nkey ? authenticate(NULL, with_keys("$DEVICE")) : connect_device("u", "p");
        if (crashes)
            sim_server_end(server, SIM_END_KILL);
        else
            sim_client_close(c);
        server = hub;
        sim_server_run(server, 15 * SECOND);
        expect_will(log_in("admin"), is_strict ? "cannot check its user" : NULL);
        CU_ASSERT(!crashes || is_strict || in_log("cannot check whether its user was revoked") == 1);
        end();
    }
}

static void test_a_connected_site_checks_its_own_delayed_will(void)
{
#define SITE(users)                                                                                    \
    "server_name: s2\nlisten: \"10.0.0.2:4222\"\nmqtt { listen: \"10.0.0.2:1883\", js_domain: hub }\n" \
    "leafnodes { remotes: [{url: \"nats://admin:p@10.0.0.1:7422\"}] }\nauthorization { users: [" users "] }"
    for (int is_removed = 0; is_removed < 2; is_removed++) {
        start(LISTEN LEAFS
              "jetstream { store_dir: \"/data\", domain: hub }\nmqtt { listen: \"10.0.0.1:1883\" }\n" USERS(
                  "", ""));
        struct sim_server *hub = server;
        join(1, GUEST_MQTT, "admin", NULL);
        server = sim_server_beside(hub, 1, SITE(USER("p") ", {user: other, password: p}"));
        sim_server_run(server, 3 * SECOND);
        sim_client_close(connect_device("u", "p"));
        sim_server_run(server, SECOND);
        if (is_removed)
            CU_ASSERT(sim_server_reload(server, SITE("{user: other, password: p}")));
        server = hub;
        struct guest *watcher = join(2, GUEST_NATS, "admin", "gone");
        sim_server_run(server, 3 * WILL_DELAY * SECOND);
        CU_ASSERT_EQUAL(messages_of(watcher), !is_removed);
        CU_ASSERT_EQUAL(in_log("cannot check whether its user was revoked"), 0);
        end();
    }
}

static struct sim_client *send_clean_start(void)
{
    struct sim_client *c = sim_peer_new(server, 1883);
    const struct codec_mqtt_connect connect = {.level = 5,
                                               .clean_start = true,
                                               .has_user = true,
                                               .has_password = true,
                                               .client_id = SLICE_LIT("d"),
                                               .user_name = SLICE_LIT("admin"),
                                               .password = SLICE_LIT("p")};
    send_packet(c, (struct codec_mqtt_event){.type = CODEC_MQTT_CONNECT, .connect = connect});
    return c;
}

static void test_a_clean_start_on_the_hub_asks_the_site_about_a_will(void)
{
    enum { KEPT, REMOVED, LOST };
    for (int user = KEPT; user <= LOST; user++) {
        start(LISTEN LEAFS
              "jetstream { store_dir: \"/data\", domain: hub }\nmqtt { listen: \"10.0.0.1:1883\" }\n" USERS(
                  "", ""));
        struct sim_server *hub = server;
        join(1, GUEST_MQTT, "admin", NULL);
        struct guest *watcher = join(2, GUEST_NATS, "admin", "gone");
        server = sim_server_beside(hub, 1, SITE(USER("p") ", {user: other, password: p}"));
        sim_server_run(server, 3 * SECOND);
        sim_client_close(connect_device("u", "p"));
        sim_server_run(server, SECOND);
        if (user == REMOVED)
            CU_ASSERT(sim_server_reload(server, SITE("{user: other, password: p}")));
        if (user == LOST)
            sim_server_end(server, SIM_END_KILL);
        server = hub;
        struct sim_client *c = send_clean_start();
        sim_server_run(server, 3 * SECOND);
        await_login(c);
        CU_ASSERT_EQUAL(messages_of(watcher), user != REMOVED);
        CU_ASSERT_EQUAL(in_log("the site of its user has refused it"), user == REMOVED);
        CU_ASSERT_EQUAL(in_log("cannot check whether its user was revoked"), user == LOST);
        end();
    }
}

/* The members dial a hub that is away, which makes them a site. */
static const char *member_config(unsigned n, const char *users)
{
    return token_format(
        "server_name: s%u\nlisten: \"10.0.0.%u:4222\"\nmqtt { listen: \"10.0.0.%u:1883\" }\n" JETSTREAM
        "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }\n"
        "leafnodes { remotes: [{url: \"nats://10.0.0.1:7422\", account: B}] }\n%s",
        n, n, n, n, n == 1 ? 2u : 1u, users);
}

static void test_a_cluster_checks_the_wills_of_a_crashed_member(void)
{
    static const struct {
        const char *own, *others, *refusal;
    } rows[] = {
        {USERS(USER(HASH), ""), USERS(USER(HASH), ""), NULL},
        {USERS(USER(HASH), ""), USERS("", ""), "does not have its user"},
        {USERS(USER(HASH), ""), USERS(USER(OTHER_HASH), ""), "cannot check its password"},
        {USERS(USER("p"), ""), USERS(USER("p"), ""), NULL},
        {USERS(TWO("q", "p"), ""), USERS(USER("p"), ""), NULL},
        {USERS(USER(HASH), ""), USERS(TWO(OTHER_HASH, HASH), ""), NULL},
        {USERS(USER("p"), ""), USERS(USER("q"), ""), "another password"},
    };
    for (size_t row = 0; row < COUNT(rows); row++) {
        struct sim_server *others[2];
        start(member_config(1, rows[row].own));
        for (unsigned i = 0; i < COUNT(others); i++) {
            others[i] = sim_server_beside(server, 1, member_config(i + 2, rows[row].others));
            sim_server_log(others[i], log_file);
        }
        sim_server_run(server, 15 * SECOND);
        join(1, GUEST_MQTT, "admin", NULL);
        connect_device("u", "p");
        sim_server_end(server, SIM_END_KILL);
        server = others[0];
        sim_server_run(server, 30 * SECOND);
        expect_will(log_in("admin"), rows[row].refusal);
        end();
    }
}

static const char *deletion_jwt(uint8_t account, int64_t issued)
{
    const struct jwt_head self = {.subject = slice_str(token_key(CODEC_NKEY_OPERATOR, TRUSTED)),
                                  .issued = issued};
    return token_sign(CODEC_NKEY_OPERATOR, TRUSTED, self, "generic",
                      token_format("\"accounts\":[\"%s\"],", account_key(account)));
}

/* Returns how many subscribers get a message that is published after the reply to the push. If `after` is
 * NULL, the push deletes their account. */
static unsigned receivers_after_push(uint64_t seed, const char *before, const char *after)
{
    enum { LOOPS = 4 };
    const struct sim_options slow_loops = {.stall_one_in = 3, .stall = SECOND / 20};
    struct sim_client *subscribers[LOOPS];
    unsigned count = 0;
    server = sim_server_with_disk_in(seed, LOOPS, operator_config(1, ""), &slow_loops);
    struct sim_client *admin = bearer(server, SYSTEM, 0, "");
    CU_ASSERT(push(account_jwt(TRUSTED, OWNER, 0, "\"exports\":[{\"subject\":\"o\",\"type\":\"stream\"}],")));
    CU_ASSERT(push(account_jwt(TRUSTED, IMPORTER, 0, before)));
    struct sim_client *publisher = bearer(server, OWNER, 0, "");
    for (size_t i = 0; i < LOOPS; i++) {
        subscribers[i] = bearer(server, IMPORTER, 0, "");
        sim_client_send(subscribers[i], "SUB o 1\r\n");
        sim_client_sync(subscribers[i]);
    }
    const char *jwt =
                   after != NULL ? account_jwt(TRUSTED, IMPORTER, 0, after) : deletion_jwt(IMPORTER, wall()),
               *text;
    sim_client_send(admin, "SUB r 1\r\nPUB $SYS.REQ.CLAIMS.%s r %zu\r\n%s\r\n",
                    after != NULL ? "UPDATE" : "DELETE", strlen(jwt), jwt);
    sim_client_expect(admin, after != NULL ? "jwt updated" : "deleted 1 accounts");
    sim_client_send(publisher, "PUB o 0\r\n\r\n");
    sim_server_run(server, SECOND);
    for (size_t i = 0; i < LOOPS; i++) {
        sim_client_settle(subscribers[i], &text);
        count += occurrences(text, "MSG o");
    }
    sim_server_free(server);
    return count;
}

static void test_a_push_is_in_force_at_its_reply(void)
{
    char imports[256], revokes[512];
    snprintf(imports, sizeof imports,
             "\"imports\":[{\"subject\":\"o\",\"type\":\"stream\",\"account\":\"%s\"}],", account_key(OWNER));
    snprintf(revokes, sizeof revokes, "%s\"revocations\":{\"*\":2},", imports);
    for (uint64_t seed = 1; seed <= 20; seed++) {
        CU_ASSERT_EQUAL(receivers_after_push(seed, "", imports), 4);
        CU_ASSERT_EQUAL(receivers_after_push(seed, imports, ""), 0);
        CU_ASSERT_EQUAL(receivers_after_push(seed, imports, revokes), 0);
        CU_ASSERT_EQUAL(receivers_after_push(seed, imports, NULL), 0);
    }
}

/* ---- claims in any order ---- */

enum { VERSIONS = 8, STEPS = 24 };

/* The version is the JWT's time of issue. It revokes every user but the one of its own number. */
static const char *version_jwt(uint8_t signer, int64_t version)
{
    const char *revoked = "";
    for (uint8_t user = 1; user <= VERSIONS; user++) {
        if (user != version)
            revoked = token_format("%s%s\"%s\":9", revoked, revoked[0] != '\0' ? "," : "",
                                   token_key(CODEC_NKEY_USER, DEVICE + user));
    }
    const struct jwt_head head = {.subject = slice_str(account_key(OWNER)), .issued = version};
    return token_sign(CODEC_NKEY_OPERATOR, signer, head, "account",
                      token_format("\"signing_keys\":[\"%s\"],\"revocations\":{%s},\"limits\":{" UNLIMITED
                                   "\"conn\":-1},",
                                   account_key(SIGNER), revoked));
}

static bool is_in_force(int64_t version)
{
    struct sim_client *c = connect_to(
        server, token_format("\"jwt\":\"%s\"", user_jwt(OWNER, (uint8_t)(DEVICE + version), 0, "")));
    sim_server_run(server, 3 * SECOND);
    const bool yes = !sim_client_is_closed(c);
    sim_client_close(c);
    return yes;
}

static const char *preloading(bool in_memory, int64_t version)
{
    const char *jwt = version_jwt(TRUSTED, version);
    return operator_config(1, token_format("%sresolver_preload { %s: \"%s\", %s: \"%s\" }",
                                           in_memory ? "resolver: MEMORY\n" : "", account_key(SYSTEM),
                                           account_jwt(TRUSTED, SYSTEM, 0, ""), account_key(OWNER), jwt));
}

/* Draws pushes, preloads, delete requests and restarts. The newest trusted JWT must be in force, unless a
 * request that is not older has deleted it. */
static void play_claims(uint64_t seed)
{
    enum { PUSH, PUSH_UNTRUSTED, RELOAD, DELETE, RESTART, KINDS };
    struct rng rng = rng_make(seed, 0);
    const bool in_memory = seed % 2 == 0;
    int64_t newest = 1, deleted = 0;
    start(preloading(in_memory, 1));
    CU_ASSERT(is_in_force(1)); /* A memory resolver skips the push of an account that is not loaded. */
    for (int step = 0; step < STEPS; step++) {
        const int64_t version = rng_between(&rng, 1, 2 + step * (VERSIONS - 1) / STEPS);
        const uint64_t kind = rng_chance(&rng, 0.4) ? PUSH : rng_below(&rng, in_memory ? DELETE : KINDS);
        const char *subject = token_format("$SYS.REQ.ACCOUNT.%s.CLAIMS.UPDATE", account_key(OWNER));
        if (kind <= PUSH_UNTRUSTED) {
            request(bearer(server, SYSTEM, 0, ""), subject, "_INBOX.r", "",
                    version_jwt(kind == PUSH ? TRUSTED : UNTRUSTED, version));
        } else if (kind == RELOAD) {
            CU_ASSERT(sim_server_reload(server, preloading(in_memory, version)));
        } else if (kind == DELETE) {
            request(bearer(server, SYSTEM, 0, ""), "$SYS.REQ.CLAIMS.DELETE", "_INBOX.r", "",
                    deletion_jwt(OWNER, version));
            deleted = version >= newest && version > deleted ? version : deleted;
        } else {
            sim_server_end(server, SIM_END_POWER);
            sim_server_again(server, preloading(in_memory, version));
        }
        if (kind != PUSH_UNTRUSTED && kind != DELETE && version > newest)
            newest = version;
        const bool holds =
            is_in_force(newest) == (newest > deleted) && (version == newest || !is_in_force(version));
        CU_ASSERT(holds);
        if (!holds) {
            printf("seed %d, step %d of kind %d with version %d: %d is the newest\n", (int)seed, step,
                   (int)kind, (int)version, (int)newest);
            break;
        }
    }
    end();
}

static void test_the_newest_claims_hold_in_any_order(void)
{
    for (uint64_t seed = 1; seed <= 8; seed++)
        play_claims(seed);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_the_newest_claims_hold_in_any_order),
    UNIT_TEST(test_a_push_is_in_force_at_its_reply),
    UNIT_TEST(test_a_callout_user_ends_with_the_times_that_it_presented),
    UNIT_TEST(test_a_callout_user_ends_when_the_jwt_that_it_presented_is_revoked),
    UNIT_TEST(test_a_revocation_during_the_callout_counts),
    UNIT_TEST(test_reauthentication_replaces_the_presented_jwt),
    UNIT_TEST(test_the_will_of_a_revoked_jwt_is_discarded),
    UNIT_TEST(test_a_will_waits_for_the_account_of_its_callout),
    UNIT_TEST(test_a_will_follows_a_reauthentication),
    UNIT_TEST(test_a_will_without_a_known_login_is_discarded),
    UNIT_TEST(test_the_will_of_an_earlier_release_is_published_if_its_user_may),
    UNIT_TEST(test_the_will_of_a_changed_user_is_discarded),
    UNIT_TEST(test_an_anonymous_will_ends_when_a_login_is_required),
    UNIT_TEST(test_a_will_outlasts_a_reload_that_its_client_has_passed),
    UNIT_TEST(test_a_will_follows_its_password_through_reloads),
    UNIT_TEST(test_the_will_of_a_removed_nkey_is_discarded),
    UNIT_TEST(test_a_will_ends_with_the_issuer_of_its_callout),
    UNIT_TEST(test_a_hub_keeps_the_will_of_a_user_of_its_leaf_node),
    UNIT_TEST(test_a_connected_site_checks_its_own_delayed_will),
    UNIT_TEST(test_a_clean_start_on_the_hub_asks_the_site_about_a_will),
    UNIT_TEST(test_a_cluster_checks_the_wills_of_a_crashed_member),
};
UNIT_MAIN("revocations", tests)
