#include "simulations/guard/oracle.h"

bool oracle_matches(const char *pattern, const char *subject)
{
    size_t p = strcspn(pattern, "."), s = strcspn(subject, ".");
    if (pattern[0] == '>')
        return true;
    if (pattern[0] != '*' && (p != s || memcmp(pattern, subject, p) != 0))
        return false;
    return pattern[p] == subject[s] &&
           (pattern[p] == '\0' || oracle_matches(pattern + p + 1, subject + s + 1));
}

const char *oracle_bare(const char *subject)
{
    return oracle_matches("_GR_.*.*.>", subject) ? subject + strlen("_GR_.cccccc.ssssss.") : subject;
}

/* A NULL queue stands for any that is not "". */
static bool has_entry(const struct plan_list *l, const char *subject, const char *queue)
{
    for (const struct plan_entry *e = l->entries; e < l->entries + l->count; e++) {
        if (oracle_matches(e->pattern, subject) &&
            (queue == NULL ? e->queue[0] != '\0' : strcmp(e->queue, queue) == 0))
            return true;
    }
    return false;
}

bool oracle_denies(const struct plan_list *deny, const char *subject, const char *queue)
{
    return has_entry(deny, subject, "") || has_entry(deny, subject, queue);
}

bool oracle_admits(const struct plan_rules *r, const char *subject, const char *queue)
{
    return !oracle_denies(&r->deny, subject, queue) &&
           (r->allow.count == 0 ||
            has_entry(&r->allow, subject, has_entry(&r->allow, subject, NULL) ? queue : ""));
}

static void map(const struct guard_plan *p, struct flight *f)
{
    if (f->tenant == TENANT_A && f->place != SITE && p->map_from != NULL &&
        strcmp(f->subject, p->map_from) == 0)
        snprintf(f->subject, sizeof f->subject, "%s", p->map_to);
}

/* `granted`: a leaf node replies to a request that its hub has sent it. */
static bool may_publish(const struct plan_rights *r, const char *subject, bool granted)
{
    if (granted && oracle_matches("_R_.>", subject))
        return !oracle_denies(&r->publish.deny, subject, "");
    return oracle_admits(&r->publish, subject, "") && (!r->responses || r->publish.allow.count > 0);
}

bool oracle_sends(const struct guard_plan *p, const struct plan_user *u, const char *subject, bool asked,
                  struct flight *f)
{
    bool leaf = u->kind == GUEST_LEAF;
    *f = (struct flight){.place = u->place, .tenant = u->tenant};
    snprintf(f->subject, sizeof f->subject, "%s", oracle_bare(subject));
    if (subject == oracle_bare(subject))
        map(p, f);
    return (asked && u->rights.responses) ||
           may_publish(&u->rights, leaf ? oracle_bare(subject) : f->subject, leaf && asked);
}

bool oracle_names_reply(const struct plan_user *u, const char *reply)
{
    return u->kind == GUEST_LEAF || may_publish(&u->rights, reply, false) ||
           oracle_admits(&u->rights.subscribe, reply, "");
}

static bool route_admits(const struct guard_plan *p, enum place from, const char *subject)
{
    return oracle_admits(&p->route_export[from], subject, "") &&
           oracle_admits(&p->route_import[from == HUB ? PEER : HUB], subject, "");
}

enum reach oracle_carries(const struct guard_plan *p, struct flight *f, enum place to, struct plan_entry sub)
{
    enum reach reach = REACH_MUST;
    if (f->place == to)
        return reach;
    if (f->place == SITE) {
        if (f->tenant != TENANT_A || oracle_denies(&p->deny_exports, f->subject, "") ||
            !may_publish(&p->site, f->subject, f->answers_hub))
            return REACH_NEVER;
        f->place = HUB;
        map(p, f);
    }
    if (p->has_route_lists && (f->place == PEER || to == PEER)) {
        if (!route_admits(p, f->place, f->subject))
            return REACH_NEVER;
        if (sub.pattern == NULL || !route_admits(p, f->place, sub.pattern))
            reach = REACH_MAY; /* Another subscription may still fetch it. */
    }
    f->place = to;
    const struct plan_rules *site = &p->site.subscribe;
    if (to == SITE && (f->tenant != TENANT_A || oracle_denies(&p->deny_imports, f->subject, "")))
        return REACH_NEVER;
    if (to != SITE || oracle_admits(site, f->subject, sub.queue))
        return reach;
    /* What a leaf node gets for a queue group also reaches its plain subscribers. */
    bool for_group = oracle_admits(site, f->subject, "q") || oracle_admits(site, f->subject, "r");
    return sub.queue[0] == '\0' && for_group ? REACH_MAY : REACH_NEVER;
}

enum reach oracle_delivers(const struct guard_plan *p, struct flight *f, const struct plan_user *u,
                           struct plan_entry sub)
{
    sub.pattern = f->tenant == u->tenant ? sub.pattern : NULL;
    enum reach reach = oracle_carries(p, f, u->place, sub);
    if (f->tenant != u->tenant) {
        const struct flight exported = *f;
        if (f->tenant != TENANT_A || p->stream == NULL || !oracle_matches(p->stream, f->subject))
            return REACH_NEVER;
        snprintf(f->subject, sizeof f->subject, "%s%.32s", p->stream_prefix ? "b." : "", exported.subject);
    }
    return oracle_may_see(u, f->subject, sub.queue) ? reach : REACH_NEVER;
}

bool oracle_may_see(const struct plan_user *u, const char *subject, const char *queue)
{
    const struct plan_rules *r = &u->rights.subscribe;
    const char *bare = oracle_bare(subject);
    const char *topic = oracle_matches("$MQTT.msgs.>", bare) ? bare + strlen("$MQTT.msgs.") : bare;
    if (oracle_denies(&r->deny, bare, queue) || oracle_denies(&r->deny, topic, queue))
        return false;
    if (u->kind != GUEST_LEAF)
        return oracle_admits(r, subject, queue);
    bool shares_sessions = r->allow.count == 0 || u->rights.publish.allow.count == 0 ||
                           has_entry(&u->rights.publish.allow, "$JS.API.STREAM", "") ||
                           has_entry(&r->allow, "$JS.API.STREAM", NULL);
    return oracle_admits(r, bare, "") || oracle_admits(r, topic, "") ||
           (oracle_matches("$MQTT.>", topic) && shares_sessions);
}
