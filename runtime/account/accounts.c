/* The table of accounts and users: built, published, asked. */
#include "account/share_inputs.h"
#include "account/accounts.h"

#include "account/callout.h"
#include "account/name_index_private.h"
#include "account/oidc/config.h"
#include "base/container_of.h"
#include "base/must.h"
#include "base/name_escape.h"
#include <midge/nkeys.h>
#include <midge/quote.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    ALL_CONN_TYPES = 0x7f,
    RECENT_PERMISSIONS = 8, /* compiled ones among which an equal pointer is looked for */
    QUOTED_MAX = 2048,      /* a name in an error text, quoted */
    NAME_MAX_SHOWN = 500,
};

/* The exports, imports and mappings of one table, or of successive tables in which they are the same. */
struct held_sharing {
    struct sharing *sharing;
    slice inputs;         /* share_inputs.h; empty: it is not reused */
    _Atomic size_t users; /* tables that are not retired */
    _Atomic size_t refs;  /* tables that are not freed */
};

struct accounts {
    struct epoch_node dead;
    uint64_t generation;
    struct account **accounts; /* $G, the configured ones, $SYS when it was made */
    struct account_limits *limits;
    struct account_jetstream *jetstream;
    struct rate_limit *rates;
    struct rate_limit default_rate;
    struct jwt **claims; /* or NULL each */
    struct trust *trust;
    struct callout_config *callout;
    struct permissions **callout_defaults; /* each account's default permissions; NULL without a callout */
    const struct oidc_config *oidc;
    size_t account_count;
    struct account *system;
    struct sharing *sharing;
    struct held_sharing *held; /* which owns `sharing` */
    struct user *users;
    size_t user_count, nkey_count; /* users: of both kinds */
    const struct user *no_auth;
    bool no_auth_hidden;
    bool plaintext;
    struct accounts_single single;
    struct proxies *proxies;
    unsigned refused;
    struct name_index account_index, user_index, nkey_index;
    uint8_t *bytes; /* all texts */
    size_t bytes_used;
};

/* ---- building ---- */

struct builder {
    const struct accounts_config *cfg;
    struct accounts *t;
    struct accounts *old;
    char *err;
    size_t err_size;
    struct {
        const struct permissions_config *cfg;
        struct permissions *compiled;
    } recent[RECENT_PERMISSIONS];
    unsigned recent_next;
};

/* "before %q after" */
static bool fail(struct builder *b, const char *before, slice name, const char *after)
{
    uint8_t text[QUOTED_MAX];
    struct codec_out out = codec_out_on(text, sizeof(text));
    codec_quote(&out, slice_first(name, NAME_MAX_SHOWN));
    int len = (int)codec_out_slice(&out).len;
    snprintf(b->err, b->err_size, "%s%.*s%s", before, name.len == 0 && *after == 0 ? 0 : len, text, after);
    return false;
}

static uint64_t random64(const struct builder *b)
{
    uint64_t v;
    b->cfg->random(b->cfg->random_ctx, &v, sizeof(v));
    return v;
}

/* A copy in t->bytes, where room was reckoned. */
static slice keep(struct accounts *t, slice s)
{
    uint8_t *to = t->bytes + t->bytes_used;
    if (s.len > 0)
        memcpy(to, s.ptr, s.len);
    t->bytes_used += s.len;
    return slice_make(to, s.len);
}

static size_t bytes_needed(const struct accounts_config *cfg)
{
    size_t n = cfg->user.len + cfg->password.len + cfg->token.len + 64; /* and the hidden user */
    for (size_t i = 0; i < cfg->user_count; i++)
        n += cfg->users[i].user.len + cfg->users[i].nkey.len + cfg->users[i].password.len +
             cfg->users[i].second_password.len;
    return n;
}

/* Takes an account over from the old table or makes it. */
static bool add_account(struct builder *b, slice name, slice nkey, const struct account_limits *limits)
{
    struct accounts *t = b->t;
    struct account *a = b->old == NULL ? NULL : accounts_find(b->old, name);
    if (name_index_at(&t->account_index, name) != NULL) {
        snprintf(b->err, b->err_size, "Duplicate Account Entry: %.*s",
                 (int)slice_first(name, NAME_MAX_SHOWN).len, (const char *)name.ptr);
        return false;
    }
    a = a != NULL ? account_ref(a) : account_new(name, nkey, ++*b->cfg->last_id, random64(b), b->cfg->slots);
    t->limits[t->account_count] = *limits;
    t->accounts[t->account_count] = a;
    name_index_put(&t->account_index, a->name, t->account_count);
    t->account_count++;
    return true;
}

/* Is $G the only account that is not the system's? Then it has JetStream without being told so. */
static bool is_alone(const struct accounts_config *cfg, slice system)
{
    for (size_t i = 0; i < cfg->account_count; i++) {
        if (!slice_eq(cfg->accounts[i].name, system))
            return false;
    }
    return true;
}

static bool add_accounts(struct builder *b)
{
    static const struct account_limits unlimited = {-1, -1, -1, -1};
    const struct accounts_config *cfg = b->cfg;
    struct accounts *t = b->t;
    slice system = cfg->system_account.len > 0 ? cfg->system_account : SLICE_LIT(ACCOUNT_SYSTEM);
    size_t max = cfg->account_count + 3; /* $G, $SYS, and one behind the last */
    t->accounts = must_calloc(max, sizeof(struct account *));
    t->limits = must_calloc(max, sizeof(*t->limits));
    t->jetstream = must_calloc(max, sizeof(*t->jetstream));
    t->claims = must_calloc(max, sizeof(struct jwt *));
    t->rates = must_calloc(max, sizeof(*t->rates));
    t->default_rate = cfg->default_rate;
    name_index_init(&t->account_index, max, random64(b));
    if (!add_account(b, SLICE_LIT(ACCOUNT_GLOBAL), SLICE_EMPTY, &unlimited))
        return false;
    t->jetstream[0] = ACCOUNT_JETSTREAM_UNLIMITED;
    /* Who works there when a reload brings the first account goes on to: until the next start, as in Go. */
    bool had = b->old != NULL && b->old->jetstream[0].enabled;
    t->jetstream[0].enabled = cfg->trust == NULL && (is_alone(cfg, system) || had);
    for (size_t i = 0; i < cfg->account_count; i++) {
        struct jwt *claims = cfg->accounts[i].claims;
        t->jetstream[t->account_count] = cfg->accounts[i].jetstream;
        t->rates[t->account_count] = cfg->accounts[i].rate;
        t->claims[t->account_count] = claims == NULL ? NULL : jwt_ref(claims);
        if (!add_account(b, cfg->accounts[i].name, cfg->accounts[i].nkey, &cfg->accounts[i].limits))
            return false;
    }
    t->system = accounts_find(t, system);
    if (t->system == NULL && cfg->system_account.len > 0)
        return fail(b, "error resolving system account: account missing", SLICE_EMPTY, "");
    if (t->system == NULL && !cfg->no_system_account) {
        if (!add_account(b, system, SLICE_EMPTY, &unlimited))
            return false;
        t->system = t->accounts[t->account_count - 1];
    }
    return true;
}

/* The first fault is the one that is told. */
static void sharing_fault(void *ctx, const char *text)
{
    struct builder *b = ctx;
    if (b->cfg->trust != NULL && b->cfg->note != NULL)
        b->cfg->note(b->cfg->note_ctx, text);
    if (b->err[0] == '\0')
        snprintf(b->err, b->err_size, "%s", text);
}

/* The same import in the table before: subscriptions follow it already. */
static struct stream_import *known_stream(const struct share *old, const struct stream_import *im,
                                          const struct account *exporter)
{
    for (size_t i = 0; old != NULL && i < old->stream_count; i++) {
        struct stream_import *known = old->streams[i].import;
        if (known->exporter == exporter && stream_import_equal(known, im))
            return known;
    }
    return NULL;
}

static void bind_streams(struct builder *b, struct share *s, const struct share *old)
{
    const struct sharing *table = b->t->sharing;
    for (size_t i = 0; i < s->stream_count; i++) {
        struct share_stream *st = &s->streams[i];
        struct account *exporter = b->t->accounts[st->exporter - table->shares];
        struct stream_import *known = known_stream(old, st->import, exporter);
        if (known == NULL) {
            st->import->exporter = account_ref(exporter);
            continue;
        }
        stream_import_free(st->import);
        st->import = stream_import_ref(known);
    }
}

/* All accounts as sharing sees them: those that are always there, too. */
static struct account_config *all_configs(const struct builder *b)
{
    const struct accounts_config *cfg = b->cfg;
    struct account_config *all = must_calloc(b->t->account_count, sizeof *all);
    if (cfg->account_count > 0)
        memcpy(all + 1, cfg->accounts, cfg->account_count * sizeof *all);
    all[0].stamped = cfg->stamped;
    all[0].mappings = cfg->mappings;
    all[0].mapping_count = cfg->mapping_count;
    for (size_t i = 0; i < b->t->account_count; i++)
        all[i].name = b->t->accounts[i]->name;
    return all;
}

/* Sets the table's compiled exports and imports. They are shared with the previous table if their
 * configuration is unchanged, because most JWT updates change only limits, keys or revocations. */
static void set_exports_and_imports(struct builder *b, const struct sharing_config *config)
{
    slice inputs = config->lenient ? sharing_inputs(config) : SLICE_EMPTY;
    bool same = inputs.len > 0 && b->old != NULL && slice_eq(inputs, b->old->held->inputs);
    struct held_sharing *held = same ? b->old->held : must_calloc(1, sizeof *held);
    if (same)
        free((void *)(uintptr_t)inputs.ptr);
    else
        held->inputs = inputs;
    atomic_fetch_add(&held->users, 1);
    atomic_fetch_add(&held->refs, 1);
    b->t->held = held;
    b->t->sharing = held->sharing;
}

static void drop_sharing(struct held_sharing *held)
{
    if (held == NULL || atomic_fetch_sub(&held->refs, 1) != 1)
        return;
    sharing_free(held->sharing);
    free((void *)(uintptr_t)held->inputs.ptr);
    free(held);
}

static bool add_sharing(struct builder *b)
{
    struct accounts *t = b->t;
    struct account_config *all = all_configs(b);
    struct sharing_config config = {.accounts = all,
                                    .count = t->account_count,
                                    .cluster = b->cfg->cluster,
                                    .system = t->system == NULL ? SLICE_EMPTY : t->system->name,
                                    .services = true,
                                    .jetstream_elsewhere = b->cfg->jetstream_elsewhere,
                                    .seed = random64(b),
                                    .lenient = b->cfg->trust != NULL,
                                    .fault = sharing_fault,
                                    .ctx = b};
    b->err[0] = '\0';
    set_exports_and_imports(b, &config);
    bool reused = t->sharing != NULL;
    if (!reused)
        t->sharing = t->held->sharing = sharing_new(&config);
    free(all);
    if (reused)
        return true;
    if (t->sharing == NULL)
        return b->err[0] == '\0' && fail(b, "out of memory", SLICE_EMPTY, "");
    for (size_t i = 0; i < t->account_count; i++) {
        struct share *s = &t->sharing->shares[i];
        s->account = t->accounts[i];
        s->generation = t->generation;
        bind_streams(b, s, account_share(s->account));
    }
    return true;
}

/* Compiled permissions with a reference for one more user. */
static struct permissions *permissions_for(struct builder *b, const struct permissions_config *cfg,
                                           slice name)
{
    slice bad;
    for (unsigned i = 0; i < RECENT_PERMISSIONS; i++) {
        if (b->recent[i].cfg == cfg)
            return permissions_ref(b->recent[i].compiled);
    }
    struct permissions_config seeded = *cfg;
    seeded.seed = random64(b);
    struct permissions *p = permissions_new(&seeded, &bad);
    if (p == NULL) {
        snprintf(b->err, b->err_size,
                 "invalid permissions for user \"%.*s\": subject \"%.*s\" is not a valid subject",
                 (int)slice_first(name, 100).len, (const char *)name.ptr, (int)slice_first(bad, 100).len,
                 (const char *)bad.ptr);
        return NULL;
    }
    b->recent[b->recent_next].cfg = cfg;
    b->recent[b->recent_next].compiled = p;
    b->recent_next = (b->recent_next + 1) % RECENT_PERMISSIONS;
    return p;
}

/* Like permissions_for, for a user in the account of the auth callout service. `cfg` may be NULL. */
static struct permissions *permissions_for_callout_role(struct builder *b,
                                                        const struct permissions_config *cfg, slice name,
                                                        enum callout_role role)
{
    struct permissions_config all = {.seed = 0};
    if (cfg != NULL)
        all = *cfg;
    void *deny = callout_add_deny_entries(&all, role);
    unsigned place = b->recent_next;
    struct permissions *p = permissions_for(b, &all, name);
    b->recent[place].cfg = NULL; /* `all` goes now */
    free(deny);
    return p;
}

bool accounts_has_callout_service(const struct accounts *t, const struct account *a)
{
    return t->callout != NULL &&
           (t->callout->account.len == 0 ? a == t->accounts[0] : slice_eq(a->name, t->callout->account));
}

static bool compile_callout_permissions(struct builder *b)
{
    struct accounts *t = b->t;
    if (t->callout == NULL)
        return true;
    t->callout_defaults = must_calloc(t->account_count, sizeof(struct permissions *));
    for (size_t i = 0; i < t->account_count; i++) {
        const struct account *a = t->accounts[i];
        const struct permissions_config *cfg = i == 0 ? b->cfg->default_permissions : NULL;
        if (i > 0 && i <= b->cfg->account_count)
            cfg = b->cfg->accounts[i - 1].default_permissions;
        if (cfg == NULL && !accounts_has_callout_service(t, a))
            continue;
        t->callout_defaults[i] = accounts_has_callout_service(t, a)
                                     ? permissions_for_callout_role(b, cfg, a->name, CALLOUT_GUEST)
                                     : permissions_for(b, cfg, a->name);
        if (t->callout_defaults[i] == NULL)
            return false;
    }
    return true;
}

struct permissions *accounts_callout_default_perms(const struct accounts *t, const struct account *a)
{
    const struct name_entry *e = t->callout == NULL ? NULL : name_index_at(&t->account_index, a->name);
    return e == NULL ? NULL : t->callout_defaults[e->at];
}

bool accounts_is_bcrypt(slice p)
{
    return p.len >= 7 && p.ptr[0] == '$' && p.ptr[1] == '2' && p.ptr[2] >= 'a' && p.ptr[2] <= 'y' &&
           strchr("abxy", p.ptr[2]) != NULL && p.ptr[3] == '$' && p.ptr[4] >= '0' && p.ptr[4] <= '9' &&
           p.ptr[5] >= '0' && p.ptr[5] <= '9' && p.ptr[6] == '$';
}

static bool add_user(struct builder *b, const struct user_config *uc)
{
    struct accounts *t = b->t;
    struct user *u = &t->users[t->user_count];
    slice account = uc->account.len > 0 ? uc->account : SLICE_LIT(ACCOUNT_GLOBAL);
    u->is_nkey = uc->nkey.len > 0;
    u->name = keep(t, u->is_nkey ? uc->nkey : uc->user);
    u->password = keep(t, uc->password);
    u->second_password = keep(t, uc->second_password);
    u->bcrypt = accounts_is_bcrypt(u->password);
    u->proxy_required = uc->proxy_required;
    u->rate = uc->rate;
    u->connection_types = uc->connection_types == 0 ? ALL_CONN_TYPES : uc->connection_types;
    u->cert_only = !u->is_nkey && u->password.len == 0 && (u->connection_types & b->cfg->tls_map_types) != 0;
    u->account = accounts_find(t, account);
    if (u->name.len == 0)
        return fail(b, "User entry requires a user", SLICE_EMPTY, "");
    if (u->is_nkey && !nkey_is_public_key(u->name, CODEC_NKEY_USER))
        return fail(b, "Not a valid public nkey for a user", SLICE_EMPTY, "");
    if (u->account == NULL)
        return fail(b, "account ", account, " of a user is not defined");
    if (!name_index_put(u->is_nkey ? &t->nkey_index : &t->user_index, u->name, t->user_count))
        return fail(b, u->is_nkey ? "Duplicate nkey " : "Duplicate user ", u->name, " detected");
    if (uc->permissions != NULL || accounts_has_callout_service(t, u->account)) {
        u->permissions = accounts_has_callout_service(t, u->account)
                             ? permissions_for_callout_role(b, uc->permissions, u->name, CALLOUT_SERVICE)
                             : permissions_for(b, uc->permissions, u->name);
        if (u->permissions == NULL)
            return false;
    }
    t->nkey_count += u->is_nkey;
    t->plaintext = t->plaintext || (!u->is_nkey && !u->bcrypt && !u->cert_only) ||
                   (u->second_password.len > 0 && !accounts_is_bcrypt(u->second_password));
    t->user_count++;
    return true;
}

/* Only the system account is declared and nothing asks for authorization: anonymous clients go on to work in
 * $G, as a hidden user (22.3). */
static bool wants_hidden_user(const struct builder *b)
{
    const struct accounts_config *cfg = b->cfg;
    return cfg->user_count > 0 && cfg->no_auth_user.len == 0 && !cfg->authorization_block &&
           cfg->oidc == NULL && cfg->account_count == 1 && b->t->system != NULL &&
           slice_eq(cfg->accounts[0].name, b->t->system->name);
}

static bool add_hidden_user(struct builder *b)
{
    static const char base62[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    char name[] = "nats-XXXXXXXX";
    bool plaintext = b->t->plaintext;
    uint64_t v = random64(b);
    for (int i = 5; i < 13; i++, v /= 62)
        name[i] = base62[v % 62];
    if (b->old != NULL && b->old->no_auth_hidden) /* whom connections already are */
        memcpy(name, b->old->no_auth->name.ptr, sizeof name - 1);
    struct user_config uc = {.user = slice_str(name)};
    if (!add_user(b, &uc))
        return false;
    b->t->plaintext = plaintext;
    b->t->no_auth = &b->t->users[b->t->user_count - 1];
    b->t->no_auth_hidden = true;
    return true;
}

static bool find_no_auth(struct builder *b)
{
    slice name = b->cfg->no_auth_user;
    if (name.len == 0)
        return !wants_hidden_user(b) || add_hidden_user(b);
    if (b->cfg->user_count == 0)
        return fail(b, "no_auth_user: ", name, " present, but users/nkeys are not defined");
    b->t->no_auth = accounts_user(b->t, name, false);
    if (b->t->no_auth == NULL)
        b->t->no_auth = accounts_user(b->t, name, true);
    return b->t->no_auth != NULL ||
           fail(b, "no_auth_user: ", name,
                " not present as user or nkey in authorization block or account configuration");
}

static bool add_users(struct builder *b)
{
    const struct accounts_config *cfg = b->cfg;
    struct accounts *t = b->t;
    t->users = must_calloc(cfg->user_count + 1, sizeof(*t->users));
    name_index_init(&t->user_index, cfg->user_count + 1, random64(b));
    name_index_init(&t->nkey_index, cfg->user_count, random64(b));
    for (size_t i = 0; i < cfg->user_count; i++) {
        if (!add_user(b, &cfg->users[i]))
            return false;
    }
    t->single = (struct accounts_single){keep(t, cfg->user), keep(t, cfg->password), keep(t, cfg->token),
                                         cfg->proxy_required};
    t->plaintext = t->plaintext || (cfg->user.len > 0 && !accounts_is_bcrypt(cfg->password));
    return find_no_auth(b);
}

struct accounts *accounts_new(const struct accounts_config *cfg, struct accounts *old, struct epoch_reader *r,
                              char *err, size_t err_size)
{
    struct builder b = {.cfg = cfg, .old = old, .err = err, .err_size = err_size};
    struct accounts *t = must_calloc(1, sizeof(*t));
    b.t = t;
    t->generation = ++*cfg->last_id;
    t->trust = cfg->trust == NULL ? NULL : trust_ref(cfg->trust);
    t->callout = cfg->callout == NULL ? NULL : callout_copy(cfg->callout);
    t->oidc = cfg->oidc;
    t->bytes = must_malloc(bytes_needed(cfg));
    t->refused = cfg->refused;
    t->proxies = proxies_new(cfg->proxies, cfg->proxy_count, cfg->refused);
    if (!add_accounts(&b) || !add_sharing(&b) || !add_users(&b) || !compile_callout_permissions(&b)) {
        accounts_free(t, r);
        return NULL;
    }
    return t;
}

/* ---- publishing, freeing ---- */

static void table_dead(struct epoch_node *node)
{
    struct accounts *t = CONTAINER_OF(node, struct accounts, dead);
    for (size_t i = 0; t->users != NULL && i < t->user_count; i++)
        permissions_unref(t->users[i].permissions);
    for (size_t i = 0; t->claims != NULL && i <= t->account_count; i++)
        jwt_unref(t->claims[i]); /* one more: of an account that could not be added */
    for (size_t i = 0; t->callout_defaults != NULL && i < t->account_count; i++)
        permissions_unref(t->callout_defaults[i]);
    free(t->callout_defaults);
    trust_unref(t->trust);
    drop_sharing(t->held);
    free(t->claims);
    free(t->callout);
    name_index_free(&t->account_index);
    name_index_free(&t->user_index);
    name_index_free(&t->nkey_index);
    free(t->accounts);
    free(t->limits);
    free(t->jetstream);
    free(t->rates);
    free(t->users);
    free(t->bytes);
    proxies_unref(t->proxies);
    free(t);
}

/* What it counts on others. Readers may still look into it, so its arrays stay as they are. */
static void give_back(struct accounts *t, struct epoch_reader *r)
{
    if (t->sharing != NULL && atomic_fetch_sub(&t->held->users, 1) == 1)
        sharing_release(t->sharing, r);
    /* An account that loses its last one is retired, and cannot be taken again (account_ref). */
    for (size_t i = 0; i < t->account_count; i++)
        account_unref(t->accounts[i], r);
}

void accounts_free(struct accounts *t, struct epoch_reader *r)
{
    give_back(t, r);
    table_dead(&t->dead);
}

/* An account that is not in the new table gives and takes nothing any more. */
static void leave_sharing(const struct accounts *old, const struct accounts *now)
{
    for (size_t i = 0; i < old->account_count; i++) {
        if (now == NULL || accounts_find(now, old->accounts[i]->name) != old->accounts[i])
            atomic_store(&old->accounts[i]->share, NULL);
    }
}

static void note_grants(const struct accounts *t)
{
    for (size_t i = 0; t->callout_defaults != NULL && i < t->account_count; i++) {
        if (permissions_have_grants(t->callout_defaults[i]))
            t->accounts[i]->has_had_grants = true;
    }
    for (size_t i = 0; i < t->user_count; i++) {
        if (permissions_have_grants(t->users[i].permissions))
            t->users[i].account->has_had_grants = true;
    }
    for (size_t i = 0; t->oidc != NULL && i < t->oidc->issuer_count; i++) {
        for (size_t k = 0; k < t->oidc->issuers[i].rule_count; k++) {
            const struct user_config *u = &t->oidc->issuers[i].rules[k].user;
            struct account *a = accounts_find(t, u->account);
            if (a != NULL && u->permissions != NULL && u->permissions->has_grants)
                a->has_had_grants = true;
        }
    }
}

struct accounts *accounts_swap(struct accounts_ref *ref, struct accounts *t)
{
    if (t != NULL)
        note_grants(t);
    for (size_t i = 0; t != NULL && i < t->account_count; i++) {
        t->accounts[i]->system = t->accounts[i] == t->system;
        account_set_limits(t->accounts[i], &t->limits[i]);
        atomic_store(&t->accounts[i]->share, &t->sharing->shares[i]);
    }
    struct accounts *old = atomic_exchange(&ref->now, t);
    if (old != NULL)
        leave_sharing(old, t);
    return old;
}

void accounts_retire(struct accounts *old, struct epoch_reader *r)
{
    give_back(old, r);
    epoch_retire(r, &old->dead, table_dead);
}

void accounts_publish(struct accounts_ref *ref, struct accounts *t, struct epoch_reader *r)
{
    struct accounts *old = accounts_swap(ref, t);
    if (old != NULL)
        accounts_retire(old, r);
}

/* ---- asking ---- */

uint64_t accounts_generation(const struct accounts *t)
{
    return t->generation;
}

struct account *accounts_find(const struct accounts *t, slice name)
{
    const struct name_entry *e = name_index_at(&t->account_index, name);
    return e != NULL ? t->accounts[e->at] : NULL;
}

slice accounts_name_in_subject(const struct accounts *t, slice text, struct codec_out *room)
{
    bool may_be_escaped = memchr(slice_ptr(text), '%', text.len) != NULL && accounts_find(t, text) == NULL;
    return may_be_escaped && name_unescape(room, text, NAME_AS_TOKEN) ? codec_out_slice(room) : text;
}

struct account *accounts_global(const struct accounts *t)
{
    return t->accounts[0];
}

struct account *accounts_system(const struct accounts *t)
{
    return t->system;
}

struct account *accounts_at(const struct accounts *t, size_t i)
{
    return i < t->account_count ? t->accounts[i] : NULL;
}

const struct account_jetstream *accounts_jetstream(const struct accounts *t, size_t i)
{
    return &t->jetstream[i];
}

const struct account_jetstream *accounts_jetstream_of(const struct accounts *t, slice name)
{
    const struct name_entry *e = name_index_at(&t->account_index, name);
    return e != NULL ? &t->jetstream[e->at] : NULL;
}

struct rate_limit accounts_rate_of(const struct accounts *t, slice name)
{
    const struct name_entry *e = name_index_at(&t->account_index, name);
    struct rate_limit limit = {.given = false};
    if (e != NULL && t->claims[e->at] != NULL)
        rate_tags_read(&t->claims[e->at]->tags, &limit); /* check_jwt has refused unreadable tags */
    else if (e != NULL)
        limit = t->rates[e->at];
    return limit;
}

const struct rate_limit *accounts_default_rate(const struct accounts *t)
{
    return &t->default_rate;
}

const struct sharing *accounts_sharing(const struct accounts *t)
{
    return t->sharing;
}

struct trust *accounts_trust(const struct accounts *t)
{
    return t->trust;
}

struct jwt *accounts_claims(const struct accounts *t, slice account)
{
    const struct name_entry *e = name_index_at(&t->account_index, account);
    return e != NULL ? t->claims[e->at] : NULL;
}

const struct callout_config *accounts_callout(const struct accounts *t)
{
    return t->callout;
}

const struct oidc_config *accounts_oidc(const struct accounts *t)
{
    return t->oidc;
}

slice accounts_tag(const struct accounts *t, const struct account *a)
{
    const struct jwt *claims = t->trust == NULL ? NULL : accounts_claims(t, a->name);
    return claims == NULL || claims->name.len == 0 ? a->name : claims->name;
}

const struct user *accounts_user(const struct accounts *t, slice name, bool nkey)
{
    const struct name_entry *e = name_index_at(nkey ? &t->nkey_index : &t->user_index, name);
    return e != NULL ? &t->users[e->at] : NULL;
}

const struct user *accounts_user_at(const struct accounts *t, size_t i)
{
    return i < t->user_count ? &t->users[i] : NULL;
}

const struct user *accounts_no_auth(const struct accounts *t)
{
    return t->no_auth;
}

bool accounts_is_hidden_user(const struct accounts *t, slice name)
{
    return t->no_auth_hidden && slice_eq(t->no_auth->name, name);
}

const struct accounts_single *accounts_single(const struct accounts *t)
{
    return &t->single;
}

bool accounts_moved(const struct accounts *t, slice user, slice nkey, const struct account *bound)
{
    if (user.len == 0 && nkey.len == 0)
        return false;
    if (!accounts_auth_required(t) || (t->user_count == 0 && nkey.len == 0 && slice_eq(user, t->single.user)))
        return bound != accounts_global(t); /* the name means nothing here, or is the single user's */
    const struct user *u = accounts_user(t, nkey.len > 0 ? nkey : user, nkey.len > 0);
    return u == NULL || u->account != bound;
}

bool accounts_distrusts(const struct accounts *t, const char *proxy)
{
    return proxy != NULL && proxy[0] != '\0' && !proxies_has(accounts_proxies(t), proxy);
}

bool accounts_allow_algorithms(const struct accounts *t, unsigned algorithms)
{
    return (t->refused & algorithms) == 0;
}

bool accounts_has_users(const struct accounts *t)
{
    return t->user_count > t->nkey_count;
}

bool accounts_has_nkeys(const struct accounts *t)
{
    return t->nkey_count > 0;
}

bool accounts_auth_required(const struct accounts *t)
{
    return t->trust != NULL || t->oidc != NULL || t->user_count > 0 || t->single.user.len > 0 ||
           t->single.token.len > 0;
}

bool accounts_info_auth_required(const struct accounts *t)
{
    return accounts_auth_required(t) && (t->no_auth == NULL || t->no_auth_hidden);
}

bool accounts_nonce_required(const struct accounts *t)
{
    return t->trust != NULL || accounts_has_nkeys(t) || proxies_count(t->proxies) > 0;
}

struct proxies *accounts_proxies(const struct accounts *t)
{
    return t->proxies;
}

bool accounts_has_plaintext(const struct accounts *t)
{
    return t->plaintext;
}
