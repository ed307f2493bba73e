/* identity_load.c: what it costs to know who comes in, as nats_load.h measures other things.
 *
 *     identity-load --server PATH [--loops N] [--seconds S] [--list] LOAD...
 *
 * Users log in by their nkeys, for S seconds; or the server starts with 10,000 accounts, of which each then
 * gets a user. Logins come 32 at a time and go at once. */
#include "load_line.h"
#include "nats_load.h"

#include "identity/nkey.h"
#include "identity/jwt.h"

#include <errno.h>
#include <ftw.h>
#include <pthread.h>
#include <sodium.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#define BATCH_SIZE 32
#define CALLERS    4 /* threads that share these */
#define ACCOUNTS   10000
#define USERS      100
#define TOKEN      2048 /* bytes, at most */

#define LIMITS                                                                                             \
    "\"limits\":{\"subs\":-1,\"data\":-1,\"payload\":-1,\"imports\":-1,\"exports\":-1,\"wildcards\":true," \
    "\"conn\":-1,\"leaf\":-1}"

struct key {
    uint8_t seed[CODEC_NKEY_KEY];
    char text[CODEC_NKEY_PUBLIC + 1];
};

/* Made once: what a user does for himself is no cost of the server's. */
struct signer {
    char text[CODEC_NKEY_PUBLIC + 1];
    uint8_t secret[crypto_sign_SECRETKEYBYTES];
};

struct trial {
    const char *name, *server;
    unsigned loops;
    double seconds;
    char folder[64]; /* of what the configuration names */
    struct subject subject;
    struct net net;
    struct signer users[USERS];
};

/* ---- keys and tokens ---- */

static struct key key_of(enum codec_nkey_kind kind, unsigned number)
{
    struct key k = {.seed = {(uint8_t)kind, (uint8_t)(number >> 8), (uint8_t)number, 7}};
    uint8_t public[CODEC_NKEY_KEY];
    if (!nkey_public_of_seed(k.seed, public))
        fail("no key");
    codec_nkey_encode_public(kind, public, k.text);
    return k;
}

/* Signed by `by`, about `subject`, with these claims. */
static slice token(char text[TOKEN], enum codec_nkey_kind kind, const struct key *by,
                   const struct key *subject, const char *claims)
{
    struct codec_out out = codec_out_on(text, TOKEN);
    const struct jwt_head head = {.subject = slice_str(subject->text), .issued = 1700000000};
    if (!jwt_write(&out, &head, slice_str(claims), kind, by->seed) || !codec_out_ok(&out))
        fail("no token");
    return codec_out_slice(&out);
}

/* ---- logins ---- */

/* Reads until `end` has come; all of it lies in `text`. */
static void read_to(int fd, const char *end, char *text, size_t size)
{
    size_t len = 0;
    do {
        ssize_t n = recv(fd, text + len, size - 1 - len, 0);
        if (n <= 0)
            fail("a login failed: %s", len > 0 ? text : strerror(errno));
        len += (size_t)n;
        text[len] = '\0';
    } while (strstr(text, end) == NULL);
}

/* What user `i` says to that INFO, behind CONNECT { */
typedef void prove_fn(const struct trial *run, unsigned i, const char *info, char *text, size_t size);

static void log_in_some(struct trial *run, unsigned from, unsigned count, prove_fn *prove)
{
    const struct linger linger = {.l_onoff = 1}; /* no TIME_WAIT: ports would run out */
    char text[8192], proof[4096], hello[4200];
    int fds[BATCH_SIZE];
    for (unsigned i = 0; i < count; i++)
        fds[i] = link_socket(&run->net);
    for (unsigned i = 0; i < count; i++) {
        read_to(fds[i], "\r\n", text, sizeof text);
        prove(run, from + i, text, proof, sizeof proof);
        int n = snprintf(hello, sizeof hello, "CONNECT {\"verbose\":false,%s}\r\nPING\r\n", proof);
        if (send(fds[i], hello, (size_t)n, MSG_NOSIGNAL) != n)
            fail("send: %s", strerror(errno));
    }
    for (unsigned i = 0; i < count; i++) {
        read_to(fds[i], "PONG\r\n", text, sizeof text);
        setsockopt(fds[i], SOL_SOCKET, SO_LINGER, &linger, sizeof linger);
        close(fds[i]);
    }
}

static void prove_by_nkey(const struct trial *run, unsigned i, const char *info, char *text, size_t size)
{
    const struct signer *user = &run->users[i % USERS];
    const char *nonce = strstr(info, "\"nonce\":\"");
    uint8_t sig[NKEY_SIG];
    char base64[100];
    if (nonce == NULL)
        fail("nothing to sign in %s", info);
    crypto_sign_detached(sig, NULL, (const uint8_t *)nonce + 9, strcspn(nonce + 9, "\""), user->secret);
    sodium_bin2base64(base64, sizeof base64, sig, sizeof sig, sodium_base64_VARIANT_URLSAFE_NO_PADDING);
    snprintf(text, size, "\"nkey\":\"%s\",\"sig\":\"%s\"", user->text, base64);
}

/* ---- loads ---- */

/* Starts the server with a file that its configuration includes, by a path from there. */
static void start(struct trial *run, struct bytes *config)
{
    char path[96], include[128];
    snprintf(path, sizeof path, "%s/more.conf", run->folder);
    if (!file_write(path, bytes_slice(config)))
        fail("cannot write %s", path);
    snprintf(include, sizeof include, "include \"..%s/more.conf\"\n", strrchr(run->folder, '/'));
    bytes_free(config);
    subject_start_with(&run->subject, run->server, run->loops, include);
    net_open(&run->net, run->subject.port, NULL);
}

static void stop(struct trial *run)
{
    net_close(&run->net);
    subject_stop(&run->subject);
}

struct caller {
    pthread_t thread;
    struct trial *run;
    double end;
    unsigned done;
};

static void *call(void *ctx)
{
    struct caller *c = ctx;
    for (; now_seconds() < c->end; c->done += BATCH_SIZE / CALLERS)
        log_in_some(c->run, c->done, BATCH_SIZE / CALLERS, prove_by_nkey);
    return NULL;
}

/* Several callers: while one of them signs, the server has the logins of the others. Returns their number. */
static unsigned log_in_for(struct trial *run, double seconds)
{
    struct caller callers[CALLERS];
    unsigned done = 0;
    for (unsigned i = 0; i < CALLERS; i++) {
        callers[i] = (struct caller){.run = run, .end = now_seconds() + seconds};
        if (pthread_create(&callers[i].thread, NULL, call, &callers[i]) != 0)
            fail("no thread");
    }
    for (unsigned i = 0; i < CALLERS; i++) {
        pthread_join(callers[i].thread, NULL);
        done += callers[i].done;
    }
    return done;
}

static void play_logins(struct trial *run)
{
    struct bytes config = {0};
    bytes_add_str(&config, "authorization { users: [\n");
    for (unsigned i = 0; i < USERS; i++) {
        const struct key user = key_of(CODEC_NKEY_USER, i);
        uint8_t public[CODEC_NKEY_KEY];
        memcpy(run->users[i].text, user.text, sizeof user.text);
        crypto_sign_seed_keypair(public, run->users[i].secret, user.seed);
        bytes_add_str(&config, "{ nkey: ");
        bytes_add_str(&config, user.text);
        bytes_add_str(&config, " }\n");
    }
    bytes_add_str(&config, "] }\n");
    start(run, &config);
    double started = now_seconds(), cpu = cpu_seconds(&run->subject);
    unsigned done = log_in_for(run, run->seconds);
    report(run->name, "rate", done / (now_seconds() - started));
    report(run->name, "cpu_us_per_login", (cpu_seconds(&run->subject) - cpu) * 1e6 / done);
    stop(run);
}

/* The server has started with them; now each is used. */
static void use_accounts(struct trial *run, double started, prove_fn *prove)
{
    double began = now_seconds(), cpu = cpu_seconds(&run->subject);
    report(run->name, "start_s", began - started);
    report(run->name, "start_cpu_s", cpu);
    report(run->name, "start_rss_mib", (double)rss_bytes(&run->subject) / 1048576);
    report(run->name, "start_peak_mib", (double)peak_bytes(&run->subject) / 1048576);
    for (unsigned i = 0; i < ACCOUNTS; i += BATCH_SIZE)
        log_in_some(run, i, ACCOUNTS - i < BATCH_SIZE ? ACCOUNTS - i : BATCH_SIZE, prove);
    report(run->name, "all_used_s", now_seconds() - started);
    report(run->name, "all_used_cpu_s", cpu_seconds(&run->subject));
    sleep(3); /* both give some back */
    report(run->name, "all_used_rss_mib", (double)rss_bytes(&run->subject) / 1048576);
    report(run->name, "all_used_peak_mib", (double)peak_bytes(&run->subject) / 1048576);
    stop(run);
}

static void prove_by_password(const struct trial *run, unsigned i, const char *info, char *text, size_t size)
{
    (void)run;
    (void)info;
    snprintf(text, size, "\"user\":\"u%u\",\"pass\":\"p%u\"", i, i);
}

static void play_configured(struct trial *run)
{
    struct bytes config = {0};
    bytes_add_str(&config, "accounts {\n");
    for (unsigned i = 0; i < ACCOUNTS; i++) {
        char line[100];
        snprintf(line, sizeof line, "A%u { users: [ { user: u%u, password: p%u } ] }\n", i, i, i);
        bytes_add_str(&config, line);
    }
    bytes_add_str(&config, "}\n");
    double started = now_seconds();
    start(run, &config);
    use_accounts(run, started, prove_by_password);
}

static void prove_by_token(const struct trial *run, unsigned i, const char *info, char *text, size_t size)
{
    const struct key account = key_of(CODEC_NKEY_ACCOUNT, i), user = key_of(CODEC_NKEY_USER, i);
    char jwt[TOKEN];
    slice t = token(
        jwt, CODEC_NKEY_ACCOUNT, &account, &user,
        "{\"bearer_token\":true,\"subs\":-1,\"data\":-1,\"payload\":-1,\"type\":\"user\",\"version\":2}");
    (void)run;
    (void)info;
    snprintf(text, size, "\"jwt\":\"%.*s\"", (int)t.len, (const char *)t.ptr);
}

/* Signed accounts, in the configuration or in the folder of a resolver. */
static void play_signed(struct trial *run, bool folder)
{
    const struct key operator = key_of(CODEC_NKEY_OPERATOR, 0), system = key_of(CODEC_NKEY_ACCOUNT, ACCOUNTS);
    struct bytes config = {0};
    char jwt[TOKEN], line[TOKEN + 200];
    slice t = token(jwt, CODEC_NKEY_OPERATOR, &operator, &operator, "{\"type\":\"operator\",\"version\":2}");
    int n = snprintf(line, sizeof line, "operator: %.*s\nsystem_account: %s\n", (int)t.len,
                     (const char *)t.ptr, system.text);
    bytes_add(&config, line, (size_t)n);
    n = snprintf(line, sizeof line,
                 folder ? "resolver { type: full, dir: \"%s/jwt\" }\n" : "resolver: MEMORY\n", run->folder);
    bytes_add(&config, line, (size_t)n);
    bytes_add_str(&config, "resolver_preload {\n");
    snprintf(line, sizeof line, "%s/jwt", run->folder);
    if (folder && mkdir(line, 0700) != 0)
        fail("mkdir %s: %s", line, strerror(errno));
    for (unsigned i = 0; i <= ACCOUNTS; i++) {
        const struct key account = key_of(CODEC_NKEY_ACCOUNT, i);
        t = token(jwt, CODEC_NKEY_OPERATOR, &operator, &account,
                  "{" LIMITS ",\"type\":\"account\",\"version\":2}");
        if (folder && i < ACCOUNTS) {
            snprintf(line, sizeof line, "%s/jwt/%s.jwt", run->folder, account.text);
            if (!file_write(line, t))
                fail("cannot write %s", line);
            continue;
        }
        n = snprintf(line, sizeof line, "%s: %.*s\n", account.text, (int)t.len, (const char *)t.ptr);
        bytes_add(&config, line, (size_t)n);
    }
    bytes_add_str(&config, "}\n");
    double started = now_seconds();
    start(run, &config);
    use_accounts(run, started, prove_by_token);
}

static void play_preloaded(struct trial *run)
{
    play_signed(run, false);
}

static void play_folder(struct trial *run)
{
    play_signed(run, true);
}

static const struct {
    struct load_title title;
    void (*play)(struct trial *run);
} all[] = {
    {{"nkey-logins", "users log in by nkey, 32 at a time"}, play_logins},
    {{"accounts-configured", "10,000 accounts with a user each in the configuration"}, play_configured},
    {{"accounts-preloaded", "10,000 signed accounts in the configuration"}, play_preloaded},
    {{"accounts-folder", "10,000 signed accounts in the folder of a full resolver"}, play_folder},
};
enum { LOADS = sizeof all / sizeof all[0] };

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *at)
{
    (void)st;
    (void)type;
    (void)at;
    return remove(path);
}

static void play(size_t at, const char *server, unsigned loops, double seconds)
{
    struct trial run = {.name = all[at].title.name, .server = server, .loops = loops, .seconds = seconds};
    snprintf(run.folder, sizeof run.folder, "/tmp/identity-load-XXXXXX");
    if (mkdtemp(run.folder) == NULL)
        fail("no temporary folder");
    all[at].play(&run);
    nftw(run.folder, remove_one, 16, FTW_DEPTH | FTW_PHYS);
}

static const struct load_title *title(size_t i)
{
    return i < LOADS ? &all[i].title : NULL;
}

int main(int argc, char **argv)
{
    static const struct load_line line = {"identity-load", title, play};
    return load_line_main(&line, argc, argv);
}
