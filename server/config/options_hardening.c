/* The hardening block. Some access checks have gaps by default, because programs rely on the Go server's
 * behaviour. This file has the keys that close these gaps, and the warnings about those that a configuration
 * leaves open. */
#include "account/grants.h"
#include "account/oidc/config.h"
#include "identity/restrictions.h"
#include "server/config/options_read_private.h"
#include "websocket/handshake.h"

#include <midge/subject.h>

/* ---- the keys ---- */

static bool read_hardening_option(struct opt_reader *r, const struct cfg_entry *e, bool *strict, bool *off)
{
    if (!opt_bool(r, e->value, strict))
        return false;
    *off = !*strict;
    return true;
}

static bool set_check_targets_option(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct hardening *h = into;
    return read_hardening_option(r, e, &h->check_targets, &h->ignore_targets);
}

static bool set_check_reads_option(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct hardening *h = into;
    return read_hardening_option(r, e, &h->check_reads, &h->ignore_reads);
}

#define OPT_OWNER struct hardening
#define SWITCH(name, doc) \
    OPT_KEY(#name, OPT_FIELD(OPT_BOOL, name), OPT_NONE, OPT_RESTART("hardening." #name), doc)
static const struct opt_key keys[] = {
    OPT_KEY(
        "check_targets", OPT_FIELD_SET(OPT_BOOL, check_targets, set_check_targets_option),
        OPT_UNSET("the default rules"), OPT_LIVE,
        "How permissions apply to reply, deliver, republish and schedule subjects. With `true` they need the "
        "publish permission, also for administrators. With `false` the server only "
        "[reports](security.md#rehearse-a-move) what it would refuse."),
    OPT_KEY(
        "check_reads", OPT_FIELD_SET(OPT_BOOL, check_reads, set_check_reads_option),
        OPT_UNSET("the default rules"), OPT_LIVE,
        "How permissions apply to the subjects and origins of a stream. With `true` its subjects need the "
        "subscribe permission, also for administrators. With `false` the server only "
        "[reports](security.md#rehearse-a-move) what it would refuse."),
    SWITCH(require_callout_permissions,
           "Refuse a user of the configured auth callout whose JWT has no permissions."),
    SWITCH(match_websocket_tls, "Refuse leaf nodes and MQTT clients on a WebSocket port that asks less of "
                                "their certificates than their own port, even if they have a password."),
    OPT_KEY("guard_websocket", OPT_FIELD(OPT_BOOL, guard_websocket), OPT_DEFAULT(true),
            OPT_RESTART("hardening.guard_websocket"),
            "If MQTT clients need a login, refuse NATS clients and leaf nodes that would need none on the "
            "WebSocket port. `false` allows an anonymous dashboard beside devices with passwords."),
    SWITCH(discard_unchecked_wills,
           "Also discard the stored will of a leaf node's own user, whom this server cannot check."),
    SWITCH(limit_consumers,
           "Refuse `max_ack_pending: -1` under a limit, and count the consumers of leaf nodes' mirrors and "
           "sources toward `max_consumers`."),
};
#undef OPT_OWNER
const struct opt_block opt_hardening_block = {OPT_KEYS("hardening", keys), OPT_IN_OPTIONS(hardening),
                                              .unknown_before = "unknown field ",
                                              .unknown_after = " in hardening"};

bool opt_read_hardening(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    if (e->value->type == CFG_MAP)
        opt_read_block(r, &opt_hardening_block, &((struct options *)into)->hardening, e->value->map, NULL);
    else if (!e->value->used) /* The Go server allows a configuration variable with this name. */
        opt_error(r, e->value, "hardening must be a block such as {check_targets: true}, got %s",
                  opt_show(r, e->value));
    return true;
}

bool opt_read_proxy_senders(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    const struct cfg_list *list;
    struct cidr_block block;
    if (!opt_list(r, e->value, &list))
        return false;
    if (list->count == 0)
        opt_error(r, e->value, "proxy_protocol_from needs at least one network");
    slice *networks = arena_array(r->arena, list->count, sizeof *networks);
    for (size_t i = 0; networks != NULL && i < list->count; i++) {
        if (!opt_string(r, list->items[i], &networks[i]))
            return false;
        if (!cidr_block_parse(networks[i], &block))
            opt_error(r, list->items[i], "proxy_protocol_from: %s is no network such as \"10.0.0.0/8\"",
                      opt_quote(r, networks[i]));
    }
    ((struct options *)into)->proxy_senders = (struct opt_list){networks, networks == NULL ? 0 : list->count};
    return true;
}

bool opt_read_http_origins(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    const struct cfg_list *list;
    struct websocket_origin origin;
    if (e->value->used) /* The file uses this key as a variable, as the Go server allows. */
        return true;
    if (!opt_list(r, e->value, &list))
        return false;
    slice *texts = arena_array(r->arena, list->count, sizeof *texts);
    for (size_t i = 0; texts != NULL && i < list->count; i++) {
        if (!opt_string(r, list->items[i], &texts[i]))
            return false;
        if (websocket_origin_read(texts[i], &origin) != NULL || origin.host.len == 0)
            opt_error(r, list->items[i],
                      "http_origins: %s is no origin such as \"https://dashboard.example\"",
                      opt_quote(r, texts[i]));
    }
    ((struct options *)into)->http_origins = (struct opt_list){texts, texts == NULL ? 0 : list->count};
    return true;
}

bool opt_read_dead_letter_subjects(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    const struct cfg_map *accounts;
    const struct cfg_list *list;
    size_t pairs = 1, n = 0;
    if (!opt_map(r, e->value, &accounts))
        return false;
    for (const struct cfg_entry *a = accounts->first; a != NULL; a = a->next) {
        if (!opt_list(r, a->value, &list))
            return false;
        pairs += 1 + list->count;
    }
    slice *items = arena_array(r->arena, 2 * pairs, sizeof *items);
    if (items == NULL)
        return false;
    /* The pair ("*", empty) makes the list non-empty, so that an empty map or list allows nothing. */
    items[n++] = SLICE_LIT("*");
    items[n++] = SLICE_EMPTY;
    for (const struct cfg_entry *a = accounts->first; a != NULL && opt_list(r, a->value, &list);
         a = a->next) {
        /* The key is copied, because the options outlive the parsed tree. */
        slice account = arena_printf(r->arena, "%.*s", OPT_S(a->key));
        items[n++] = account;
        items[n++] = SLICE_EMPTY;
        for (size_t i = 0; i < list->count; i++, n += 2) {
            items[n] = account;
            if (!opt_string(r, list->items[i], &items[n + 1]))
                return false;
            if (!codec_subject_is_valid(items[n + 1]))
                opt_error(r, list->items[i], "dead_letter_subjects: %s is no valid subject",
                          opt_quote(r, items[n + 1]));
        }
    }
    ((struct options *)into)->dead_letter_subjects = (struct opt_list){items, n};
    return true;
}

bool options_allow_dead_letter(const struct options *o, slice account, slice subject)
{
    const struct opt_list *pairs = &o->dead_letter_subjects;
    slice entry = SLICE_LIT("*");
    for (size_t i = 0; i < pairs->count; i += 2)
        entry = slice_eq(pairs->items[i], account) ? account : entry;
    bool allowed = pairs->count == 0;
    for (size_t i = 0; !allowed && i < pairs->count; i += 2)
        allowed = slice_eq(pairs->items[i], entry) && pairs->items[i + 1].len > 0 &&
                  codec_subject_matches(pairs->items[i + 1], subject);
    return allowed;
}

/* ---- what a configuration leaves open ---- */

const char *opt_check_hardening(const struct options *o)
{
    if (o->prof_tls && (o->https_port == 0 || o->tls == NULL))
        return "prof_tls needs https, whose certificate it uses";
    const char *blank = opt_check_empty_credentials(o);
    return blank != NULL ? blank : opt_check_public_oidc_issuers(o);
}

slice options_prof_host(const struct options *o)
{
    if (o->prof_host.len > 0)
        return o->prof_host;
    return opt_is_loopback(o->host) || (o->prof_tls && o->http_password.len > 0) ? o->host
                                                                                 : SLICE_LIT("127.0.0.1");
}

static bool has_pin(const struct opt_tls *tls, slice pin)
{
    for (size_t i = 0; i < tls->pinned.count; i++) {
        if (slice_eq(tls->pinned.items[i], pin))
            return true;
    }
    return false;
}

bool options_websocket_skips_client_certs(const struct options *o, const struct opt_tls *own)
{
    const struct opt_tls *ws = o->websocket.l.tls;
    if (o->websocket.l.port == 0 || own == NULL || (!own->verify && own->pinned.count == 0))
        return false;
    if (ws == NULL || !ws->verify)
        return true;
    bool pinned = ws->pinned.count > 0;
    for (size_t i = 0; pinned && i < ws->pinned.count; i++)
        pinned = has_pin(own, ws->pinned.items[i]);
    return own->pinned.count > 0 && !pinned;
}

bool options_websocket_tls_is_weaker(const struct options *o, const struct opt_tls *own)
{
    return options_websocket_skips_client_certs(o, own) ||
           (o->websocket.l.port != 0 && own != NULL && (own->verify || own->pinned.count > 0) &&
            !slice_eq(o->websocket.l.tls->ca_file, own->ca_file));
}

static bool may_publish_some(const struct permission_rules *r, slice pattern)
{
    bool some = r->allow.count == 0 && !r->restricted;
    for (size_t i = 0; !some && i < r->allow.count; i++)
        some = codec_subject_collide(r->allow.items[i].subject, pattern);
    for (size_t i = 0; some && i < r->deny.count; i++)
        some = !codec_subject_subset(pattern, r->deny.items[i].subject);
    return some;
}

static bool can_bypass_publish_list(const struct user_config *u)
{
    const struct permission_rules *r = u->permissions == NULL ? NULL : &u->permissions->publish;
    if (r == NULL ||
        (r->deny.count == 0 && (r->allow.count == 0 || slice_eq_str(r->allow.items[0].subject, ">"))))
        return false;
    return may_publish_some(r, SLICE_LIT("$JS.API.>")) ||
           (r->allow.count > 0 && may_publish_some(r, SLICE_LIT("$JS.ACK.>"))) ||
           (r->allow.count > 0 && may_publish_some(r, SLICE_LIT("$JS.*.API.>")));
}

static bool has_unchecked_targets(const struct user_config *u)
{
    return can_bypass_publish_list(u) && !u->permissions->has_grants;
}

/* Returns whether the user can bypass its permission lists by creating or updating a stream: the stream's
 * subjects bypass a subscribe list, and its mirror or sources a publish list. */
static bool can_read_through_streams(const struct user_config *u)
{
    const struct permissions_config *p = u->permissions;
    return p != NULL && !p->has_grants &&
           (p->subscribe.allow.count + p->subscribe.deny.count > 0 || can_bypass_publish_list(u)) &&
           (may_publish_some(&p->publish, SLICE_LIT("$JS.API.STREAM.CREATE.*")) ||
            may_publish_some(&p->publish, SLICE_LIT("$JS.API.STREAM.UPDATE.*")));
}

static bool any_configured_user(const struct options *o, bool (*holds)(const struct user_config *))
{
    for (size_t i = 0; i < o->user_count; i++) {
        if (holds(&o->users[i]))
            return true;
    }
    return false;
}

static bool any_user(const struct options *o, bool (*holds)(const struct user_config *))
{
    for (size_t i = 0; o->oidc != NULL && i < o->oidc->issuer_count; i++) {
        for (size_t k = 0; k < o->oidc->issuers[i].rule_count; k++) {
            if (holds(&o->oidc->issuers[i].rules[k].user))
                return true;
        }
    }
    return any_configured_user(o, holds);
}

const char *opt_hardening_advice(const struct options *o, enum opt_urgency urgency, size_t i)
{
    const struct hardening *h = &o->hardening;
    bool jwts = opt_operator_mode(&o->operator); /* The users of JWTs are not known yet. */
    bool streams = o->jetstream.enabled;
    bool consumer_limits = jwts;
    for (size_t k = 0; k < o->account_count; k++) {
        const struct account_jetstream *js = &o->accounts[k].jetstream;
        consumer_limits |= js->enabled && js->max_consumers > 0;
    }
    bool restricted = any_user(o, can_bypass_publish_list);
    /* Only configured users matter here, because the targets of an OIDC token's user are always checked. */
    bool unchecked = any_configured_user(o, has_unchecked_targets);
    const char *login = urgency == OPT_WARNING ? opt_weak_login_warning(o, &i) : NULL;
    if (login == NULL && urgency == OPT_WARNING)
        login = opt_grants_warning(o, &i);
    if (login != NULL)
        return login;
    const struct {
        bool open, warns;
        const char *text;
    } guards[] = {
        {h->ignore_targets && streams && (jwts || unchecked), unchecked,
         "a user of the JetStream API can make the server publish where that user may not: remove "
         "`hardening.check_targets: false`"},
        {h->ignore_reads && streams && (jwts || any_user(o, can_read_through_streams)), false,
         "a user who may create or update a stream can read the whole account through it: remove "
         "`hardening.check_reads: false`"},
        {o->dead_letter_subjects.count == 0 && streams && (jwts || restricted), false,
         "a consumer keeps its dead-letter subject after its creator has lost that permission: set "
         "dead_letter_subjects"},
        {!h->limit_consumers && streams && consumer_limits && o->leafnodes.port != 0, false,
         "the mirrors and sources of leaf nodes do not count toward max_consumers: set "
         "hardening.limit_consumers"},
        {o->proxy_protocol && o->proxy_senders.count == 0, false,
         "any client in a private network can choose its address with a PROXY header: set "
         "proxy_protocol_from"},
        {o->prof_port != 0 && !(o->prof_tls && o->http_password.len > 0) &&
             !opt_is_loopback(options_prof_host(o)),
         true,
         "prof_port is not protected from other machines: remove prof_host, or set prof_tls and "
         "http_password"},
        {(o->http_port != 0 || o->https_port != 0) && o->http_password.len == 0 && !o->http_local_only &&
             !opt_is_loopback(o->http_host) && (o->cluster.port != 0 || o->gateway.port != 0),
         false,
         "the monitoring port shows the streams of all servers without a password: set http_password or "
         "http_local_only"},
    };
    for (size_t k = 0; k < countof(guards); k++) {
        if (guards[k].open && guards[k].warns == (urgency == OPT_WARNING) && i-- == 0)
            return guards[k].text;
    }
    return NULL;
}
