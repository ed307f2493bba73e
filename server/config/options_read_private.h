/* options_read_private.h: how the setters of options_*.c read a configuration tree. Private to them.
 *
 * A table of rows (options_key_private.h) describes each block of the file.
 *
 * Go converts types by assertions that panic; a recovered panic ends the block at work. So readers return
 * false after such an error and the block stops, while all other errors are collected and the block goes on.
 */
#ifndef SERVER_OPTIONS_READ_PRIVATE_H
#define SERVER_OPTIONS_READ_PRIVATE_H

#include "base/arena.h"
#include "base/config_tree.h"
#include "server/config/options_key_private.h"
#include "server/config/options_report.h"

enum opt_name_kind { OPT_NAME_USER, OPT_NAME_NKEY, OPT_NAME_ACCOUNT, OPT_NAME_KINDS };

struct opt_reader {
    struct options *o;
    struct arena *arena; /* of the options */
    const struct cfg_source *src;
    struct options_report *report;
    struct cfg_map names[OPT_NAME_KINDS]; /* the keys are the names seen so far */
    size_t user_room, account_room;
    struct opt_notice *last_notice;
};

/* For "%.*s". */
#define OPT_S(s) (int)(s).len, (const char *)(s).ptr

/* Returns the result of arena_printf as a string, or "out of memory" if it has failed. */
static inline const char *opt_message(slice text)
{
    return text.ptr == NULL ? "out of memory" : (const char *)text.ptr;
}

/* Returns the text without the spaces and tabs at both ends. */
static inline slice opt_trim(slice s)
{
    while (s.len > 0 && (s.ptr[0] == ' ' || s.ptr[0] == '\t'))
        s = slice_from(s, 1);
    while (s.len > 0 && (s.ptr[s.len - 1] == ' ' || s.ptr[s.len - 1] == '\t'))
        s.len--;
    return s;
}

/* Counts the items of a value that may be a list or a single item. */
static inline size_t opt_value_count(const struct cfg_value *v)
{
    return v->type == CFG_LIST ? v->list->count : 1;
}

/* Returns the handshake timeout of a link in seconds. `t` may be NULL. */
static inline double opt_tls_timeout(const struct opt_tls *t)
{
    return t == NULL || t->timeout_s <= 0 ? 2 : t->timeout_s;
}

/* ---- messages: `at` is the value that they are about, NULL for none ---- */

__attribute__((format(printf, 3, 4))) void opt_error(struct opt_reader *r, const struct cfg_value *at,
                                                     const char *fmt, ...);
__attribute__((format(printf, 3, 4))) void opt_warning(struct opt_reader *r, const struct cfg_value *at,
                                                       const char *fmt, ...);
/* Adds a notice for -t. The text says what is refused, and what would allow it. If `at` is NULL, the text
 * must name the key or the user. */
__attribute__((format(printf, 3, 4))) void opt_notice(struct opt_reader *r, const struct cfg_value *at,
                                                      const char *fmt, ...);
/* Adds the notices that depend on several keys, after the defaults are set (options_notices.c). */
void opt_add_notices(struct opt_reader *r);
void opt_add_user_notices(struct opt_reader *r);
/* "FILE:LINE:COL: ", for an error inside another one. */
const char *opt_place(struct opt_reader *r, const struct cfg_value *at);
/* `invalid use of field "FIELD": TEXT` */
__attribute__((format(printf, 4, 5))) void opt_misuse(struct opt_reader *r, const struct cfg_value *at,
                                                      const char *field, const char *fmt, ...);
/* Go's %q and %v of a value, in the arena. Maps and lists show as "map[...]" and "[...]", for Go prints the
 * addresses of their elements. */
const char *opt_quote(struct opt_reader *r, slice s);
const char *opt_show(struct opt_reader *r, const struct cfg_value *v);

/* ---- typed values: false after the conversion error was reported ---- */

bool opt_string(struct opt_reader *r, const struct cfg_value *v, slice *out);
/* A file's name: $NAME, ${NAME} and a leading ~ are replaced. */
bool opt_path(struct opt_reader *r, const struct cfg_value *v, slice *out);
bool opt_bool(struct opt_reader *r, const struct cfg_value *v, bool *out);
bool opt_integer(struct opt_reader *r, const struct cfg_value *v, int64_t *out);
bool opt_map(struct opt_reader *r, const struct cfg_value *v, const struct cfg_map **out);
bool opt_list(struct opt_reader *r, const struct cfg_value *v, const struct cfg_list **out);

/* A duration string, or seconds as an integer (with a warning that names `field`). */
bool opt_duration(struct opt_reader *r, const struct cfg_value *v, const char *field, int64_t *ns);
/* Go's text for a bad duration, after "BEFORE": NULL when `text` is one. */
const char *opt_duration_error(struct opt_reader *r, slice text, int64_t *ns);
/* Seconds as a number or as a duration string. What is wrong: NULL (fine), or a text that follows "'timeout'
 * ". */
const char *opt_seconds(struct opt_reader *r, const struct cfg_value *v, double *out);

/* "host:port", ":port" or a port alone; what is wrong is reported. */
void opt_read_listen(struct opt_reader *r, const struct cfg_value *v, slice *to_host, int *to_port);
/* The address of another server; `port` when it names none. false: it is no address. */
bool opt_read_url(struct opt_reader *r, slice text, uint16_t port, struct fabric_url *out);
/* Of a list of such texts: does that one stand before, too? Then the warning about a `what` is given. */
bool opt_is_repeated(struct opt_reader *r, const struct cfg_list *list, size_t at, const char *what);
/* Reads the name of the "cluster" or "gateway" block. Reports an illegal name and leaves *out as it was.
 * Returns false if the value is no string. */
bool opt_read_cluster_name(struct opt_reader *r, const struct cfg_value *v, const char *block, slice *out);

/* A port number as options keep it: what no int holds becomes the nearest one. */
int opt_port(int64_t n);

/* ---- blocks ---- */

/* Reads all entries of a map. *last (may be NULL) gets the value read last. false: a conversion ended it. */
bool opt_read_block(struct opt_reader *r, const struct opt_block *block, void *into,
                    const struct cfg_map *map, const struct cfg_value **last);

/* The lower-case form of a key (ASCII), in the arena. */
slice opt_lower(struct opt_reader *r, slice s);

/* "sha256:" and the hex of SHA-256 over the tree as JSON with a line end; empty when out of memory. */
slice opt_digest(const struct cfg_value *root, struct arena *arena);

/* ---- the blocks ---- */

/* The whole file. */
void opt_read_server(struct opt_reader *r, const struct cfg_map *root);
/* tls: NULL after an error. */
const struct opt_tls *opt_read_tls(struct opt_reader *r, const struct cfg_value *v);
/* Of a cluster or gateway: both ends must always show a certificate. */
const struct opt_tls *opt_read_peer_tls(struct opt_reader *r, const struct cfg_value *v);
/* Certificates and keys load and match, the CA file has certificates: NULL, or Go's text. Sets tls->content.
 */
const char *opt_check_tls_files(struct opt_reader *r, struct opt_tls *tls, bool from_list);
/* ocsp_peer of a tls block, and what the server says of OCSP as a whole. */
bool opt_read_ocsp_peer(struct opt_reader *r, const struct cfg_entry *e, struct opt_ocsp_peer *out);
bool opt_read_ocsp(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_read_ocsp_cache(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_read_authorization(struct opt_reader *r, void *into, const struct cfg_entry *e);
/* auth_callout: NULL after an error; and what it says of accounts, when all of them are known. */
const struct callout_config *opt_read_callout(struct opt_reader *r, const struct cfg_value *v);
void opt_check_callout(struct opt_reader *r);
/* The oidc block; and the accounts and permissions of its rules, when the whole file has been read. */
bool opt_read_oidc(struct opt_reader *r, void *into, const struct cfg_entry *e);
void opt_check_oidc(struct opt_reader *r);
/* Reports the grants in default permissions that leave a login unrestricted. Call it after opt_check_oidc. */
void opt_check_default_grants(struct opt_reader *r);
/* Like opt_weak_login_warning, for the warnings about the grants of configured users. */
const char *opt_grants_warning(const struct options *o, size_t *i);
/* What an authorization block says to a peer of this server. */
struct opt_login {
    slice user, password;
    double timeout_s;
    bool users, token, callout; /* it has these, too */
};
/* false: the block was wrong, and it has been told why. */
bool opt_read_login(struct opt_reader *r, const struct cfg_value *v, struct opt_login *out);
/* Returns whether a "Cluster" or "Gateway" block may have this login, and reports an error at `v` if not. */
bool opt_check_peer_login(struct opt_reader *r, const struct cfg_value *v, const char *block,
                          const struct opt_login *login);
bool opt_read_accounts(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_read_proxies(struct opt_reader *r, void *into, const struct cfg_entry *e);

/* Reads a rate_limit block. Reports what is wrong, and always returns true. */
bool opt_read_rate_limit(struct opt_reader *r, const struct cfg_entry *e, struct rate_limit *out);

/* server_tags, server_metadata and feature_flags */
bool opt_read_tags(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_read_metadata(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_read_default_domains(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_read_features(struct opt_reader *r, void *into, const struct cfg_entry *e);

/* Names seen in the whole file, by kind. false: it was there before (or there is no memory, which the arena
 * remembers). The text must live as long as the options. */
bool opt_name_add(struct opt_reader *r, enum opt_name_kind kind, slice text);

/* users lists (options_users.c) and permissions (options_permissions.c) */
struct opt_users {
    struct user_config *items;
    size_t count;
    bool present; /* the list stands in the file, even when it is empty */
};
/* What is wrong with the list itself is reported without a place when !position, as Go does in accounts. */
void opt_read_users(struct opt_reader *r, const struct cfg_value *v, struct opt_users *out, bool position);
/* The setter of allowed_connection_types; `into` is a struct user_config. */
bool opt_read_connection_types(struct opt_reader *r, void *into, const struct cfg_entry *e);
struct permissions_config *opt_read_permissions(struct opt_reader *r, const struct cfg_value *v);
/* Reads the entry's permissions, which replace `earlier`. That is an error if either has grants. */
const struct permissions_config *opt_replace_permissions(struct opt_reader *r, const struct cfg_entry *e,
                                                         const struct permissions_config *earlier);
/* Adds users to the options with the account's name and default permissions; duplicates are errors at `at`.
 */
void opt_add_users(struct opt_reader *r, const struct opt_users *users, slice account,
                   const struct permissions_config *defaults, const struct cfg_value *at);

/* options_safe_defaults.c: the setter. It must run before those of the keys that it sets. */
bool opt_read_safe_defaults(struct opt_reader *r, void *into, const struct cfg_entry *e);

/* options_hardening.c: the setters of its keys, and a part of options_check. */
bool opt_read_hardening(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_read_proxy_senders(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_read_http_origins(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_read_dead_letter_subjects(struct opt_reader *r, void *into, const struct cfg_entry *e);
const char *opt_check_hardening(const struct options *o);
/* Returns the error for a name that would lose data, or NULL. */
const char *opt_check_names(const struct options *o);
/* Returns the warning about a name that does not work between servers, after it has counted down `skip` for
 * as many others. Returns NULL if there are too few. */
const char *opt_name_warning(const struct options *o, size_t *skip);
bool opt_denies_all(const struct permission_rules *rules);
static inline bool opt_is_set_but_empty(slice text)
{
    return text.ptr != NULL && text.len == 0;
}
bool opt_websocket_admits_anonymous(const struct options *o);
/* Returns an error text if an empty credential would admit clients from other machines, or NULL. */
const char *opt_check_empty_credentials(const struct options *o);
/* Returns whether the user needs a password to be protected. It does not if a certificate can name it, if it
 * is a `no_auth_user`, or if the auth callout checks it. */
bool opt_needs_password(const struct options *o, slice user);
/* Returns the error for an OIDC rule that would admit any token of a public issuer, or NULL. */
const char *opt_check_public_oidc_issuers(const struct options *o);
enum opt_urgency {
    OPT_WARNING, /* The configuration itself has a guard, and shows that somebody can pass it. */
    OPT_HINT,    /* It depends on users, tokens, features or networks that the configuration does not show. */
};
/* Returns the i-th text of that urgency about a guard that the options leave open, or NULL after the last. */
const char *opt_hardening_advice(const struct options *o, enum opt_urgency urgency, size_t i);
/* Records which listeners have no configured host, and chooses their default hosts. Call it before the other
 * keys get their defaults. */
void opt_choose_default_listen_hosts(struct opt_reader *);
/* Finds the ports that have neither a login nor a configured host, and so will refuse peers with a public IP
 * address. Adds a notice about them. Call it after all defaults are set. */
void opt_find_ports_refusing_public_ips(struct opt_reader *);
/* Returns a text that names each listener without credentials beside one with them, or NULL. */
const char *opt_unguarded_listener_advice(const struct options *o, enum opt_urgency urgency);
/* Returns warning number *i about logins that admit strangers, which lives as long as the options. Otherwise
 * returns NULL, and subtracts the number of those warnings from *i. */
const char *opt_weak_login_warning(const struct options *o, size_t *i);
/* Returns whether only this machine can reach a listener on that host. */
bool opt_is_loopback(slice host);

#endif
