/* The commands `user` and `renew`. */
#include "server/commands/creds/commands_private.h"

#include "base/must.h"
#include "server/commands/cli/json.h"
#include "identity/stamp_tags.h"

#include <limits.h>
#include <midge/duration.h>
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

void check_rule(const char *entry, bool queue)
{
    const char *blank = queue ? strchr(entry, ' ') : NULL;
    slice subject = blank == NULL ? slice_str(entry) : slice_make(entry, (size_t)(blank - entry));
    if (!codec_subject_is_valid(subject) || (blank != NULL && !codec_subject_is_valid(slice_str(blank + 1))))
        die_with(CLI_USAGE, "\"%s\" is not a subject%s", entry,
                 queue ? ", or a subject and a queue name" : "");
}

int64_t lifetime(const struct given *g)
{
    const char *text = g->value;
    enum { DAY = 86400, DAYS_MAX = 100000 };
    char *end;
    int64_t ns, days = strtoll(text, &end, 10);
    if (strcmp(end, "d") == 0 && days > 0 && days <= DAYS_MAX)
        return days * DAY;
    if (codec_duration_read(slice_str(text), &ns, NULL) != CODEC_DURATION_OK || ns < 1000000000)
        die_with(CLI_USAGE, "--%s takes a time such as 30d, 12h or 30m", option_name(g->id));
    return ns / 1000000000;
}

/* Adds subjects, which have commas between them, to the list `rule` (allow or deny) of `side` (pub or sub).
 */
static slice with_rule(slice nats, const char *side, const char *rule, const char *subjects)
{
    slice rules = json_member(nats, side);
    if (rules.len == 0)
        rules = SLICE_LIT("{}");
    for (const char *at = subjects, *end; at != NULL;
         at = *end == ',' ? end + 1 + strspn(end + 1, " ") : NULL) {
        end = strchrnul(at, ',');
        slice subject = format("%.*s", (int)(end - at), at);
        check_rule((const char *)subject.ptr, strcmp(side, "sub") == 0);
        rules = json_with(rules, rule, json_append(json_member(rules, rule), json_text(subject)));
    }
    return json_with(nats, side, rules);
}

slice with_tag(slice nats, const char *tag)
{
    /* The tag's name, with the colon if the tag has one. */
    const slice name = slice_make(tag, strcspn(tag, ":") + 1);
    slice tags = SLICE_EMPTY, subject = SLICE_EMPTY;
    /* An account may have a stamp tag for each subject. The tag without a subject removes all of them. */
    const bool stamps = stamp_parse_subject_from_jwt_tag(slice_str(tag), &subject), adds = subject.len > 0;
    for (struct json_walk w = json_walk_of(json_member(nats, "tags")); json_next(&w);) {
        slice old = json_get_text(w.value, "");
        if (!slice_eq_str(old, tag) && (adds || strchr(tag, ':') == NULL || !slice_starts(old, name)))
            tags = json_append(tags, w.value);
    }
    if (stamps && !adds)
        return json_with(nats, "tags", tags.len > 0 ? tags : SLICE_LIT("[]"));
    return json_with(nats, "tags", json_append(tags, json_text(slice_str(tag))));
}

static slice apply_user(slice nats, const struct given *g, int64_t *expires)
{
    switch (g->id) {
    case OPT_PUBLISH:
        return with_rule(nats, "pub", "allow", g->value);
    case OPT_NO_PUBLISH:
        return with_rule(nats, "pub", "deny", g->value);
    case OPT_SUBSCRIBE:
        return with_rule(nats, "sub", "allow", g->value);
    case OPT_NO_SUBSCRIBE:
        return with_rule(nats, "sub", "deny", g->value);
    case OPT_TAG:
        return with_tag(nats, g->value);
    case OPT_ALLOW_RESPONSES:
        if (g->value != NULL &&
            slice_eq_str(call_option_as_json_number(g), "0")) /* A server would treat 0 as 1. */
            die_with(CLI_USAGE, "--allow-responses takes a number above 0, or -1");
        return json_with(nats, "resp",
                         json_with(json_member(nats, "resp"), "max",
                                   g->value == NULL ? SLICE_LIT("1") : call_option_as_json_number(g)));
    case OPT_RESPONSE_TTL:
        return json_with(
            nats, "resp",
            json_with(json_member(nats, "resp"), "ttl", format("%lld000000000", (long long)lifetime(g))));
    case OPT_BEARER:
        return json_with(nats, "bearer_token", SLICE_LIT("true"));
    case OPT_EXPIRES:
        *expires = command_time() + lifetime(g);
        return nats;
    default: /* with_grants handles the other options. */
        return nats;
    }
}

/* Returns the number of the command's grants, and stores them unless `grants` is NULL. */
static size_t read_grants(const struct call *c, struct grant *grants)
{
    size_t count = 0;
    for (const struct given *g = c->given; g != NULL && g < c->given + c->count; g++) {
        if (g->id < OPT_GRANT || g->id >= OPT_GRANT + GRANT_KINDS)
            continue;
        slice rest = slice_str(g->value);
        do {
            const struct grant one = {(enum grant_kind)(g->id - OPT_GRANT), cli_split(&rest, ',')};
            if (grant_fault(&one) != NULL)
                die_with(CLI_USAGE, "--%s \"%.*s\": %s", option_name(g->id), CLI_S(one.name),
                         grant_fault(&one));
            if (memmem(one.name.ptr, one.name.len, "{{", 2) != NULL)
                die_with(CLI_USAGE, "--%s \"%.*s\": only an OIDC rule can have a placeholder",
                         option_name(g->id), CLI_S(one.name));
            if (grants != NULL)
                grants[count] = one;
            count++;
        } while (rest.len > 0);
    }
    return count;
}

/* Appends the entries from `first` on to the allow list of `side`. */
static slice with_allowed(slice nats, const char *side, const struct permission_list *list, size_t first)
{
    slice rules = json_member(nats, side), allow = json_member(rules, "allow");
    for (size_t i = first; i < list->count; i++)
        allow = json_append(allow, json_text(list->items[i].subject));
    return json_with(nats, side, json_with(rules, "allow", allow));
}

/* Expands the command's grants into plain allow lists, which any server enforces, and returns the changed
 * claims. GRANTS_TAG makes midge check the user's targets too. */
static slice with_grants(slice nats, const struct call *c)
{
    /* The _INBOX subject that --subscribe allows, if any. */
    struct permission_entry inbox = {.subject = SLICE_EMPTY};
    const size_t count = read_grants(c, NULL);
    if (count == 0)
        return nats;
    for (struct json_walk w = json_walk_of(json_get(nats, "sub.allow")); json_next(&w);) {
        if (slice_starts(json_get_text(w.value, ""), SLICE_LIT("_INBOX")))
            inbox.subject = json_get_text(w.value, "");
    }
    struct permissions_config p = {.subscribe.allow = {&inbox, inbox.subject.len > 0}};
    struct grant *grants = kept(must_calloc(count, sizeof *grants));
    struct arena *arena = arena_new(0);
    if (!grants_expand(grants, read_grants(c, grants), &p, arena))
        die("out of memory");
    nats = with_allowed(nats, "pub", &p.publish.allow, 0);
    nats = with_allowed(nats, "sub", &p.subscribe.allow, inbox.subject.len > 0);
    arena_free(arena);
    if (p.responses && json_member(nats, "resp").len == 0)
        nats = json_with(nats, "resp", SLICE_LIT("{\"max\":1}"));
    return with_tag(nats, GRANTS_TAG);
}

void make_user(const struct call *c, const char *account, const char *user)
{
    slice nats = SLICE_LIT(
        "{\"pub\":{},\"sub\":{},\"subs\":-1,\"data\":-1,\"payload\":-1,\"type\":\"user\",\"version\":2}");
    int64_t expires = 0;
    for (size_t i = 0; i < c->count; i++)
        nats = apply_user(nats, &c->given[i], &expires);
    nats = with_grants(nats, c);
    if (!exists(path_to(account, "account.seed")))
        die_with(CLI_NOT_FOUND, "there is no account %s here", account);
    struct key by = read_key(path_to(account, "account.seed"), CODEC_NKEY_ACCOUNT),
               k = new_key(CODEC_NKEY_USER);
    slice token = sign(&by, slice_str(k.public), slice_str(user), expires, nats);
    check_signed(token);
    printf("user %s of %s: %s\n", user, account, write_user(account, user, &k, token, true));
}

void run_renew(const struct call *c)
{
    call_refuse_inapplicable_options(c, OPT_EXPIRES, OPT_EXPIRES);
    renew_user(checked_name("an account", call_operand(c, 0, "the account")),
               checked_name("a user", call_operand(c, 1, "the user's name")),
               c->count > 0 ? lifetime(call_find_option(c, OPT_EXPIRES)) : 0);
}

void run_user(const struct call *c)
{
    call_refuse_inapplicable_options(c, OPT_TAG, OPT_BEARER);
    call_require_companion_option(c, OPT_RESPONSE_TTL, OPT_ALLOW_RESPONSES, 0);
    make_user(c, checked_name("an account", call_operand(c, 0, "the account")),
              checked_name("a user", call_operand(c, 1, "the user's name")));
}
