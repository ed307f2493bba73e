#include "account/oidc/rules.h"

#include "account/grants.h"

#include <assert.h>
#include <sodium.h>

/* ---- conditions ---- */

static bool glob_matches(slice pattern, slice text)
{
    size_t p = 0, at = 0, after_star = 0, resume = 0;
    while (at < text.len) {
        if (p < pattern.len && pattern.ptr[p] == '*') {
            after_star = ++p;
            resume = at;
        } else if (p < pattern.len && pattern.ptr[p] == text.ptr[at]) {
            p++;
            at++;
        } else if (after_star > 0) {
            p = after_star;
            at = ++resume;
        } else {
            return false;
        }
    }
    while (p < pattern.len && pattern.ptr[p] == '*')
        p++;
    return p == pattern.len;
}

/* An empty value matches nothing, as a missing one does. */
static bool text_matches(const struct oidc_condition *c, slice text)
{
    for (size_t i = 0; text.len > 0 && i < c->patterns.count; i++) {
        if (glob_matches(c->patterns.items[i], text))
            return true;
    }
    return false;
}

/* OAuth puts all scopes into one string, with spaces between them. */
static bool word_matches(const struct oidc_condition *c, slice words)
{
    for (size_t start = 0, at = 0; at <= words.len; at++) {
        if (at < words.len && words.ptr[at] != ' ')
            continue;
        if (text_matches(c, slice_from(slice_first(words, at), start)))
            return true;
        start = at + 1;
    }
    return false;
}

static bool value_matches(const struct oidc_condition *c, const struct oidc_value *v)
{
    const bool has_words = slice_eq_str(c->claim, "scope") || slice_eq_str(c->claim, "scp");
    if ((v->kind == CODEC_JSON_TRUE || v->kind == CODEC_JSON_FALSE) &&
        c->booleans[v->kind == CODEC_JSON_TRUE])
        return true;
    return v->kind != CODEC_JSON_NULL && (has_words ? word_matches(c, v->text) : text_matches(c, v->text));
}

static bool condition_holds(const struct oidc_condition *c, const struct oidc_value *claim)
{
    for (const struct oidc_value *v = oidc_first(claim); v != NULL; v = oidc_next(claim, v)) {
        if (value_matches(c, v))
            return true;
    }
    return false;
}

const struct oidc_condition *oidc_rule_unmet(const struct oidc_rule *rule, const struct oidc_issuer *issuer,
                                             const struct oidc_token *t)
{
    for (size_t i = 0; i < rule->condition_count; i++) {
        const struct oidc_condition *c = &rule->conditions[i];
        if (!condition_holds(c, oidc_token_claim(t, issuer, c->claim)))
            return c;
    }
    return NULL;
}

const struct oidc_rule *oidc_rule_for(const struct oidc_issuer *issuer, struct oidc_token *t)
{
    for (size_t i = 0; i < issuer->rule_count; i++) {
        if (oidc_rule_unmet(&issuer->rules[i], issuer, t) == NULL)
            return &issuer->rules[i];
    }
    oidc_token_refuse(t, "no rule matches the user %s", oidc_quote(t->user).text);
    return NULL;
}

const struct oidc_rule *oidc_next_added(const struct oidc_issuer *issuer, const struct oidc_rule *after,
                                        const struct oidc_token *t)
{
    for (const struct oidc_rule *rule = after + 1;
         after->adds_up && rule < issuer->rules + issuer->rule_count; rule++) {
        if (oidc_rules_add_up(after, rule) && oidc_rule_unmet(rule, issuer, t) == NULL)
            return rule;
    }
    return NULL;
}

/* ---- claims in subjects ---- */

static size_t find_brace_pair(slice text, const char *pair)
{
    const uint8_t *at = text.len == 0 ? NULL : memmem(text.ptr, text.len, pair, 2);
    return at == NULL ? text.len : (size_t)(at - text.ptr);
}

/* Removes the text up to the end of the next {{name}} from *rest. If there is none, it returns false, and
 * *before gets all of the text. */
static bool take_reference(slice *rest, slice *before, slice *name)
{
    size_t open = find_brace_pair(*rest, "{{");
    slice inside = open < rest->len ? slice_from(*rest, open + 2) : SLICE_EMPTY;
    size_t close = find_brace_pair(inside, "}}");
    *before = close < inside.len ? slice_first(*rest, open) : *rest;
    *name = slice_first(inside, close);
    *rest = close < inside.len ? slice_from(inside, close + 2) : SLICE_EMPTY;
    return close < inside.len;
}

const char *oidc_template_fault(slice text)
{
    slice before, name;
    for (bool first = true, more = true; more; first = false) {
        more = take_reference(&text, &before, &name);
        if (find_brace_pair(before, "{{") < before.len || find_brace_pair(before, "}}") < before.len ||
            (more && (name.len == 0 || memchr(name.ptr, '{', name.len) != NULL)))
            return "a claim is written as {{name}}, without spaces";
        if (more && !first && memchr(slice_ptr(before), '.', before.len) == NULL)
            return "one token of a subject may have only one claim, or different users could get the same "
                   "one";
    }
    return NULL;
}

static bool has_wide_space(slice text)
{
    for (size_t i = 0; i < text.len; i++) {
        slice rest = slice_from(text, i);
        if (slice_starts(rest, SLICE_LIT("\xc2\xa0")))
            return true;
        if (rest.len < 3 || (rest.ptr[0] & 0xf0) != 0xe0)
            continue;
        unsigned c = (rest.ptr[0] & 0xfu) << 12 | (rest.ptr[1] & 0x3fu) << 6 | (rest.ptr[2] & 0x3fu);
        if (c == 0x1680 || (c >= 0x2000 && c <= 0x200f) || (c >= 0x2028 && c <= 0x202f) || c == 0x205f ||
            c == 0x3000 || c == 0xfeff)
            return true;
    }
    return false;
}

static const char *value_fault(const struct oidc_value *v, bool is_escaped)
{
    if (v == NULL || v->kind == CODEC_JSON_NULL)
        return "is missing or empty";
    if (v->kind != CODEC_JSON_STRING && v->kind != CODEC_JSON_NUMBER)
        return "is no text";
    if (v->text.len == 0)
        return "is missing or empty";
    if (v->text.len > OIDC_VALUE_MAX)
        return "is longer than 255 bytes";
    if (is_escaped)
        return oidc_has_control(v->text) ? "has a control character" : NULL;
    if (v->text.ptr[0] == '$' || v->text.ptr[0] == '_')
        return "begins with $ or _";
    bool is_unsafe = oidc_has_control(v->text) || has_wide_space(v->text);
    for (const char *c = ".*> "; *c != '\0'; c++)
        is_unsafe |= memchr(v->text.ptr, *c, v->text.len) != NULL;
    return is_unsafe ? "has a dot, a wildcard, a space or a control character" : NULL;
}

/* What stands between the braces: NAME or escape(NAME). */
struct reference {
    slice claim;
    bool is_escaped;
};

static struct reference reference_of(slice text)
{
    const slice call = SLICE_LIT("escape(");
    if (!slice_starts(text, call) || text.ptr[text.len - 1] != ')')
        return (struct reference){text, false};
    return (struct reference){slice_from(slice_first(text, text.len - 1), call.len), true};
}

/* Keeps letters, digits and "-", and writes every other byte as "_" and two hexadecimal digits. The result is
 * valid in subjects, MQTT topics, keys and the names of streams and buckets. It cannot begin like _INBOX, _R_
 * or _GR_. */
static slice escape(slice text, uint8_t out[3 * OIDC_VALUE_MAX])
{
    static const char digits[] = "0123456789ABCDEF";
    size_t n = 0;
    assert(text.len <= OIDC_VALUE_MAX);
    for (size_t i = 0; i < text.len; i++) {
        const uint8_t c = text.ptr[i];
        if ((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-') {
            out[n++] = c;
            continue;
        }
        out[n++] = '_';
        out[n++] = (uint8_t)digits[c >> 4];
        out[n++] = (uint8_t)digits[c & 15];
    }
    return slice_make(out, n);
}

/* The expansion of one rule's entries. */
struct expansion {
    const struct oidc_issuer *issuer;
    const struct oidc_rule *rule;
    struct oidc_token *token;
    bool is_allow; /* An element that cannot stand in a subject may be left out. */
    /* The following fields describe the current entry. */
    const struct oidc_value *list; /* The entry's claim whose value is a list, or NULL. */
    slice list_name;
    bool list_is_escaped;             /* Every reference to that claim in the entry uses escape(). */
    const struct oidc_value *element; /* The element of `list` that is being substituted. */
    size_t count;                     /* The number of entries that the current entry expands to. */
};

/* Returns whether the element passes every selecting condition on its claim. Two names can stand for one
 * claim, so the claims themselves are compared. */
static bool is_selected(const struct expansion *x, const struct oidc_value *claim, const struct oidc_value *v)
{
    for (size_t i = 0; i < x->rule->condition_count; i++) {
        const struct oidc_condition *c = &x->rule->conditions[i];
        if (c->selects && oidc_token_claim(x->token, x->issuer, c->claim) == claim && !value_matches(c, v))
            return false;
    }
    return true;
}

/* Returns the first element from `v` on that makes an entry, or NULL. */
static const struct oidc_value *next_usable(const struct expansion *x, const struct oidc_value *v)
{
    while (v != NULL && (!is_selected(x, x->list, v) || value_fault(v, x->list_is_escaped) != NULL))
        v = v->next;
    return v;
}

static bool refuse_claim(const struct expansion *x, slice name, const char *fault)
{
    return oidc_token_refuse(x->token, "the claim %s, which a subject needs, %s", oidc_quote(name).text,
                             fault);
}

/* Returns what is wrong with the first selected element that cannot be used, or NULL. */
static const char *list_fault(const struct expansion *x, bool is_escaped)
{
    const char *fault = NULL;
    for (const struct oidc_value *v = x->list->first; fault == NULL && v != NULL; v = v->next)
        fault = is_selected(x, x->list, v) ? value_fault(v, is_escaped) : NULL;
    return fault;
}

static bool check_claim(struct expansion *x, struct reference r, bool needs_every_element)
{
    const struct oidc_value *claim = oidc_token_claim(x->token, x->issuer, r.claim);
    const char *fault = NULL;
    if (claim == NULL || claim->kind != CODEC_JSON_ARRAY) {
        fault = value_fault(claim, r.is_escaped);
    } else if (x->list != NULL && x->list != claim) {
        fault = "is the second list in one subject";
    } else {
        x->list = claim;
        x->list_name = r.claim;
        x->list_is_escaped &= r.is_escaped;
        fault = needs_every_element ? list_fault(x, r.is_escaped) : NULL;
    }
    return fault == NULL || refuse_claim(x, r.claim, fault);
}

/* Checks the claims of an entry, and prepares *x for its first expansion. An allow entry with a queue also
 * excludes other queues, so no element of a claim in a queue name may be skipped. */
static bool begin_entry(struct expansion *x, const struct permission_entry *e)
{
    slice texts[] = {e->subject, e->queue}, before, name;
    x->list = x->element = NULL;
    x->list_is_escaped = true;
    x->count = 1;
    for (size_t i = 0; i < 2; i++) {
        while (take_reference(&texts[i], &before, &name)) {
            if (!check_claim(x, reference_of(name), !x->is_allow || i == 1))
                return false;
        }
    }
    if (x->list == NULL)
        return true;
    x->element = next_usable(x, x->list->first);
    if (x->element == NULL) {
        const char *fault = list_fault(x, x->list_is_escaped);
        return refuse_claim(x, x->list_name, fault != NULL ? fault : "is missing or empty");
    }
    for (const struct oidc_value *v = x->element; (v = next_usable(x, v->next)) != NULL;)
        x->count++;
    return true;
}

static slice substitute_claims(const struct expansion *x, slice text)
{
    uint8_t room[3 * OIDC_VALUE_MAX];
    slice parts[3] = {SLICE_EMPTY}, name;
    while (take_reference(&text, &parts[1], &name)) {
        const struct reference r = reference_of(name);
        const struct oidc_value *claim = oidc_token_claim(x->token, x->issuer, r.claim);
        assert(claim != NULL);
        parts[2] = claim == x->list ? x->element->text : claim->text;
        parts[2] = r.is_escaped ? escape(parts[2], room) : parts[2];
        parts[0] = arena_concat(x->token->arena, parts, 3);
    }
    return parts[0].len == 0 ? parts[1] : arena_concat(x->token->arena, parts, 2);
}

/* A list that is being made from several rules. */
struct sum {
    struct permission_entry *items; /* NULL while the entries are only counted */
    size_t count, written;          /* `written` counts the entries of the configuration */
};

/* Expands a list and appends it to the sum. Every entry expands to at least one, so an allow list never
 * becomes empty, which would allow everything. */
static bool add_list(struct expansion *x, struct permission_list list, struct sum *sum)
{
    sum->written += list.count;
    for (size_t i = 0; i < list.count; i++) {
        if (!begin_entry(x, &list.items[i]))
            return false;
        for (size_t k = 0; sum->items != NULL && k < x->count; k++) {
            sum->items[sum->count + k] = (struct permission_entry){
                substitute_claims(x, list.items[i].subject), substitute_claims(x, list.items[i].queue)};
            x->element = x->list == NULL ? NULL : next_usable(x, x->element->next);
        }
        sum->count += x->count;
    }
    return true;
}

enum list_kind { PUBLISH_ALLOW, SUBSCRIBE_ALLOW, REPLIES, PUBLISH_DENY, SUBSCRIBE_DENY, LISTS };

static struct permission_list *list_of(struct permissions_config *p, enum list_kind kind)
{
    struct permission_list *const lists[] = {&p->publish.allow, &p->subscribe.allow, &p->replies,
                                             &p->publish.deny, &p->subscribe.deny};
    return lists[kind];
}

/* Returns what a rule contributes to a sum. The shared inbox would undo the private one of another rule. */
static struct permissions_config rule_contribution(const struct oidc_rule *rule, bool has_own_inbox)
{
    struct permissions_config p =
        rule->user.permissions != NULL ? *rule->user.permissions : (struct permissions_config){.seed = 0};
    p.subscribe.allow.count -= p.shares_inbox && has_own_inbox;
    return p;
}

/* Rules that add up allow only what they name, but an empty allow list would allow everything. */
static void deny_if_unnamed(struct permission_rules *sum)
{
    static const struct permission_entry everything = {{(const uint8_t *)">", 1}, {NULL, 0}};
    if (sum->allow.count == 0 && !sum->restricted)
        sum->deny = (struct permission_list){&everything, 1};
}

static bool add_rules(struct expansion x, enum list_kind kind, bool has_own_inbox, struct sum *sum)
{
    x.is_allow = kind < PUBLISH_DENY;
    for (; x.rule != NULL; x.rule = oidc_next_added(x.issuer, x.rule, x.token)) {
        struct permissions_config term = rule_contribution(x.rule, has_own_inbox);
        if (!add_list(&x, *list_of(&term, kind), sum))
            return false;
    }
    return true;
}

/* Returns the more generous of two limits on responses. 0 means the default, and a negative value means no
 * limit. */
static int64_t wider_response_limit(int64_t a, int64_t b, int64_t fallback)
{
    a = a == 0 ? fallback : a;
    b = b == 0 ? fallback : b;
    return a < 0 || (b >= 0 && a > b) ? a : b;
}

/* Adds everything but the lists. */
static void add_settings(struct permissions_config *sum, const struct permissions_config *p)
{
    if (p->responses) {
        sum->max_responses = sum->responses ? wider_response_limit(sum->max_responses, p->max_responses,
                                                                   PERMISSIONS_RESPONSES_DEFAULT)
                                            : p->max_responses;
        sum->response_ns = sum->responses ? wider_response_limit(sum->response_ns, p->response_ns,
                                                                 PERMISSIONS_RESPONSE_NS_DEFAULT)
                                          : p->response_ns;
    }
    sum->responses |= p->responses;
    sum->publish.restricted |= p->publish.restricted;
    sum->subscribe.restricted |= p->subscribe.restricted;
    sum->has_grants |= p->has_grants;
}

bool oidc_permissions_for(const struct oidc_rule *rule, const struct oidc_issuer *issuer,
                          struct oidc_token *t, struct permissions_config *out)
{
    const struct expansion x = {.issuer = issuer, .rule = rule, .token = t};
    bool has_own_inbox = false;
    *out = (struct permissions_config){.seed = 0};
    for (; rule != NULL; rule = oidc_next_added(issuer, rule, t)) {
        if (rule->user.permissions == NULL)
            continue;
        add_settings(out, rule->user.permissions);
        has_own_inbox |= grants_has_own_inbox(rule->user.permissions);
    }
    for (enum list_kind kind = 0; kind < LISTS; kind++) {
        struct sum sum = {.items = NULL};
        if (!add_rules(x, kind, has_own_inbox, &sum))
            return false;
        if (sum.count > (out->has_grants ? OIDC_GRANTED_ENTRIES_MAX : OIDC_ENTRIES_MAX) &&
            sum.count > sum.written)
            return oidc_token_refuse(t, "its claims make more than %s subjects of one list",
                                     out->has_grants ? "16,384" : "4,096");
        sum = (struct sum){.items =
                               sum.count == 0 ? NULL : arena_array(t->arena, sum.count, sizeof *sum.items)};
        if (sum.items != NULL && !add_rules(x, kind, has_own_inbox, &sum))
            return false;
        *list_of(out, kind) = (struct permission_list){sum.items, sum.count};
    }
    if (x.rule->adds_up) {
        deny_if_unnamed(&out->publish);
        deny_if_unnamed(&out->subscribe);
    }
    return !arena_failed(t->arena) || oidc_token_refuse(t, "out of memory");
}

/* ---- fingerprints ---- */

static void hash_number(crypto_hash_sha256_state *h, uint64_t n)
{
    for (unsigned shift = 0; shift < 64; shift += 8)
        crypto_hash_sha256_update(h, &(uint8_t){(uint8_t)(n >> shift)}, 1);
}

static void hash_text(crypto_hash_sha256_state *h, slice text)
{
    hash_number(h, text.len);
    crypto_hash_sha256_update(h, slice_ptr(text), text.len);
}

static void hash_texts(crypto_hash_sha256_state *h, slice name, const struct codec_json_strings *texts)
{
    hash_text(h, name);
    hash_number(h, texts->count);
    for (size_t i = 0; i < texts->count; i++)
        hash_text(h, texts->items[i]);
}

static void hash_subjects(crypto_hash_sha256_state *h, const struct permission_list *list)
{
    hash_number(h, list->count);
    for (size_t i = 0; i < list->count; i++)
        hash_text(h, list->items[i].subject);
}

/* The `select` flag is hashed only if it is set, so that the fingerprints that earlier releases stored stay
 * valid. */
static void hash_condition(crypto_hash_sha256_state *h, const struct oidc_condition *c)
{
    hash_texts(h, c->claim, &c->patterns);
    if (c->selects)
        hash_text(h, SLICE_LIT("select"));
}

/* A stored login only publishes, so the subscribe lists do not count. */
static void hash_rule(crypto_hash_sha256_state *h, const struct oidc_rule *rule)
{
    static const struct permissions_config none = {.responses = false};
    const struct permissions_config *p = rule->user.permissions != NULL ? rule->user.permissions : &none;
    hash_number(h, rule->condition_count);
    for (size_t i = 0; i < rule->condition_count; i++)
        hash_condition(h, &rule->conditions[i]);
    hash_text(h, rule->user.account);
    hash_number(h, rule->user.connection_types);
    hash_number(h, p->publish.restricted);
    hash_subjects(h, &p->publish.allow);
    hash_subjects(h, &p->publish.deny);
    if (rule->adds_up)
        hash_text(h, SLICE_LIT("add_up"));
}

void oidc_set_fingerprints(struct oidc_issuer *issuer)
{
    crypto_hash_sha256_state h;
    crypto_hash_sha256_init(&h);
    hash_texts(&h, issuer->name, &issuer->audiences);
    if (issuer->audience_claim.len > 0)
        hash_text(&h, issuer->audience_claim);
    hash_number(&h, issuer->alias_count);
    for (size_t i = 0; i < issuer->alias_count; i++)
        hash_texts(&h, issuer->aliases[i].name, &issuer->aliases[i].path);
    for (size_t i = 0; i < issuer->rule_count; i++) {
        uint8_t digest[crypto_hash_sha256_BYTES];
        uint64_t fingerprint = 0;
        hash_rule(&h, &issuer->rules[i]);
        crypto_hash_sha256_state end = h;
        for (size_t k = i + 1; k < issuer->rule_count; k++) {
            if (oidc_rules_add_up(&issuer->rules[i], &issuer->rules[k]))
                hash_rule(&end, &issuer->rules[k]);
        }
        crypto_hash_sha256_final(&end, digest);
        for (size_t k = 0; k < sizeof fingerprint; k++)
            fingerprint = fingerprint << 8 | digest[k];
        issuer->rules[i].fingerprint = fingerprint | 1;
    }
}

const struct oidc_issuer *oidc_find_fingerprint(const struct oidc_config *config, uint64_t fingerprint,
                                                size_t *rule)
{
    for (size_t i = 0; config != NULL && i < config->issuer_count; i++) {
        for (*rule = 0; *rule < config->issuers[i].rule_count; ++*rule) {
            if (config->issuers[i].rules[*rule].fingerprint == fingerprint)
                return &config->issuers[i];
        }
    }
    return NULL;
}
