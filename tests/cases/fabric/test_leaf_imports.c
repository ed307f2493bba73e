/* An import delivers each message once, whichever ends of a leaf connection have it. */
#include "sim/json_edit.h"
#include "sim/sim_server.h"
#include "unit.h"

#define SECOND INT64_C(1000000000)
enum { HUB, OTHER_HUB, SITE, SERVERS, MESSAGES = 20 };

struct setup {
    bool hub_imports, site_imports;
    bool links_exporter;
    bool splits; /* The exporter's connection goes to the other server of the hub. */
    bool denies; /* That connection lets nothing pass. */
    bool chains; /* The service import leads through a third account, which no connection links. */
};

static struct sim_server *servers[SERVERS];

/* The site has other names for the accounts. Each import changes the subject. */
static const char *accounts(const char *prefix, bool imports, bool denies, bool chains)
{
    static char text[1024];
    snprintf(text, sizeof text,
             "accounts {\n%sE { users: [{user: e, password: p}, {user: le, password: p%s}]\n"
             "exports: [{service: \"ask.*\"}, {stream: \"news.*\"}] }\n"
             "%sI { users: [{user: i, password: p}], imports: [%s] }\n"
             "%sM { exports: [{service: \"ask.*\"}], imports: [{service: {account: %sE, subject: "
             "\"ask.*\"}}] } }\n",
             prefix,
             denies ? ", permissions: {publish: {deny: [\"ask.*\", \"news.*\"]}, subscribe: {deny: "
                      "[\"ask.*\", \"news.*\"]}}"
                    : "",
             prefix,
             !imports ? ""
                      : text_of("{service: {account: %s%c, subject: \"ask.*\"}, to: \"call.*\"}, "
                                "{stream: {account: %sE, subject: \"news.*\"}, prefix: e}",
                                prefix, chains ? 'M' : 'E', prefix),
             prefix, prefix);
    return text;
}

static void start(struct setup s)
{
    char text[2048];
    for (unsigned i = HUB; i <= OTHER_HUB; i++) {
        snprintf(text, sizeof text,
                 "host: \"10.0.0.%u\"\nserver_name: h%u\n%s"
                 "leafnodes { listen: \"10.0.0.%u:7422\", no_advertise: true }\n"
                 "cluster { name: hub, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.1:6222\"] }\n",
                 i + 1, i, accounts("", s.hub_imports, s.denies, s.chains), i + 1, i + 1);
        servers[i] = i == HUB ? sim_server_new(1, 2, text) : sim_server_beside(servers[HUB], 2, text);
    }
    snprintf(text, sizeof text,
             "host: \"10.0.0.3\"\nserver_name: site\n%s"
             "leafnodes { remotes: [{url: \"nats://i:p@10.0.0.1:7422\", account: siteI}%s] }\n",
             accounts("site", s.site_imports, false, s.chains),
             s.links_exporter
                 ? text_of(", {url: \"nats://le:p@10.0.0.%d:7422\", account: siteE}", 1 + s.splits)
                 : "");
    servers[SITE] = sim_server_beside(servers[HUB], 2, text);
    sim_server_run(servers[HUB], 5 * SECOND);
}

static struct sim_client *log_in(unsigned server, const char *user)
{
    struct sim_client *c = sim_client_new(servers[server], false);
    sim_client_send(c, "CONNECT {\"verbose\":false,\"user\":\"%s\",\"pass\":\"p\"}\r\n", user);
    return c;
}

static unsigned count_of(const char *text, const char *part)
{
    unsigned n = 0;
    for (; (text = strstr(text, part)) != NULL; text++)
        n++;
    return n;
}

/* Checks that a plain subscriber and a queue group on server `to` each get every message once. */
static void check(bool service, unsigned from, unsigned to)
{
    const char *sent = service ? "call.a" : "news.a", *seen = service ? "ask.a" : "e.news.a";
    struct sim_client *reader = log_in(to, service ? "e" : "i"), *writer = log_in(from, service ? "i" : "e");
    sim_client_send(reader, "SUB %s 1\r\nSUB %s q 2\r\n", seen, seen);
    sim_server_run(servers[HUB], SECOND);
    for (unsigned i = 0; i < MESSAGES; i++)
        sim_client_send(writer, "PUB %s %s0\r\n\r\n", sent, i % 2 == 0 ? "" : "inbox ");
    sim_server_run(servers[HUB], SECOND);
    const char *text = sim_client_sync(reader);
    unsigned plain = count_of(text, ".a 1 "), queued = count_of(text, ".a 2 ");
    if (plain != MESSAGES || queued != MESSAGES)
        printf("%s from %u to %u: %u and %u messages\n", sent, from, to, plain, queued);
    CU_ASSERT(plain == MESSAGES && queued == MESSAGES);
    sim_client_close(reader);
    sim_client_close(writer);
}

static void check_everywhere(struct setup s)
{
    start(s);
    for (unsigned n = 0; n < 2 * SERVERS * SERVERS; n++)
        check(n % 2, n / 2 % SERVERS, n / 2 / SERVERS);
    sim_server_free(servers[HUB]);
}

static void both_ends_import(void)
{
    check_everywhere((struct setup){.hub_imports = true, .site_imports = true, .links_exporter = true});
    check_everywhere(
        (struct setup){.hub_imports = true, .site_imports = true, .links_exporter = true, .splits = true});
    check_everywhere(
        (struct setup){.hub_imports = true, .site_imports = true, .links_exporter = true, .chains = true});
}

static void only_the_hub_imports(void)
{
    check_everywhere((struct setup){.hub_imports = true, .links_exporter = true});
}

/* The importer's connection is then the only way, and each end's import is needed. */
static void the_exporters_connection_carries_nothing(void)
{
    for (unsigned links = 0; links < 2; links++) {
        start((struct setup){
            .hub_imports = true, .site_imports = true, .links_exporter = links, .denies = true});
        for (unsigned service = 0; service < 2; service++) {
            check(service, SITE, HUB);
            check(service, HUB, SITE);
        }
        sim_server_free(servers[HUB]);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(both_ends_import),
    UNIT_TEST(only_the_hub_imports),
    UNIT_TEST(the_exporters_connection_carries_nothing),
};
UNIT_MAIN("leaf_imports", tests)
