/* The notices of -t about users' permissions (docs/security.md) and about quotas. */
#include "server/config/options_read_private.h"

#define SEE " (docs/security.md)"

static bool may_call_local_or_domain_api(const struct permissions *p, const char *local,
                                         const char *in_domain)
{
    return permissions_may_publish_within(p, slice_str(local)) ||
           permissions_allow_api_of_some_domain(p, slice_str(in_domain));
}
#define MAY_CALL_SOME(p, call) may_call_local_or_domain_api(p, "$JS.API." call, "$JS.*.API." call)

static bool allows_publish_pattern(const struct permissions *p, slice pattern)
{
    return permissions_publish_allow_covers(p, pattern) && permissions_may_publish_within(p, pattern);
}

static void add_reply_subject_notice(struct opt_reader *r, const char *name, const struct permissions *p)
{
    const slice inbox = SLICE_LIT("_INBOX.*.*");
    if (permissions_may_publish_within(p, SLICE_LIT(">")) && !permissions_publish_all(p, inbox) &&
        !permissions_receive(p, inbox, SLICE_EMPTY) && permissions_inbox_prefix(p).len == 0)
        opt_notice(r, NULL,
                   "user %s may name only reply subjects that it may subscribe or publish to: if it sends "
                   "requests, its inbox needs an entry in subscribe, and one in reply_subjects if a stream "
                   "captures it",
                   name);
}

static void add_stream_permission_notices(struct opt_reader *r, const char *name, const struct permissions *p)
{
    const struct hardening *h = &r->o->hardening;
    const bool checks_targets =
                   !h->check_targets && !h->ignore_targets && !permissions_publish_all(p, SLICE_LIT(">")),
               checks_reads = !h->check_reads && !h->ignore_reads;
    const bool administers = allows_publish_pattern(p, SLICE_LIT("$JS.API.STREAM.CREATE.*")) &&
                             allows_publish_pattern(p, SLICE_LIT("$JS.API.STREAM.UPDATE.*"));
    const bool configures = MAY_CALL_SOME(p, "STREAM.CREATE.*") || MAY_CALL_SOME(p, "STREAM.UPDATE.*") ||
                            MAY_CALL_SOME(p, "STREAM.RESTORE.*");
    if (administers && ((checks_targets && permissions_find_deny(p, true, SLICE_LIT(">"), true).len > 0) ||
                        (checks_reads && permissions_have_deny_for_user_data(p))))
        opt_notice(
            r, NULL,
            "the deny entries of user %s also apply to the streams and consumers that it configures" SEE,
            name);
    if (!administers && configures && (checks_targets || checks_reads))
        opt_notice(
            r, NULL,
            "user %s may give a stream only the subjects, origins and destinations that its lists allow: "
            "add its subjects to subscribe, and the others to publish" SEE,
            name);
    /* A user who may publish acks presumably may receive deliveries too, and needs no notice about them. */
    if (!administers && checks_targets && !permissions_may_publish_within(p, SLICE_LIT("$JS.ACK.>")) &&
        (MAY_CALL_SOME(p, "CONSUMER.CREATE.>") || MAY_CALL_SOME(p, "CONSUMER.DURABLE.CREATE.>")))
        opt_notice(
            r, NULL,
            "user %s may give a consumer only a deliver subject that it may subscribe or publish to: add it "
            "to subscribe",
            name);
}

static void add_notices_for_user(struct opt_reader *r, const struct user_config *u, bool reaches_streams)
{
    const struct hardening *h = &r->o->hardening;
    const bool has_grants = u->permissions->has_grants;
    const char *name = opt_quote(r, u->user.len > 0 ? u->user : u->nkey);
    struct permissions *p = permissions_new(u->permissions, NULL);
    if (p == NULL) /* An invalid permission is reported later, when the server compiles the lists. */
        return;
    if (!has_grants && !h->check_targets && !h->ignore_targets)
        add_reply_subject_notice(r, name, p);
    if (!has_grants && reaches_streams)
        add_stream_permission_notices(r, name, p);
    if (reaches_streams && (has_grants || !h->ignore_reads) && u->permissions->subscribe.deny.count > 0 &&
        permissions_have_deny_for_user_data(p) && MAY_CALL_SOME(p, ">"))
        opt_notice(
            r, NULL,
            "the subscribe deny entries of user %s also withhold the stored messages that it pulls or gets, "
            "and its consumers, mirrors and sources need filters that leave them out: use an allow list "
            "instead "
            "if it needs them" SEE,
            name);
    if (has_grants && permissions_inbox_may_be_foreign(p, SLICE_LIT("_INBOX.>")) &&
        permissions_receive(p, SLICE_LIT("_INBOX.>"), SLICE_EMPTY))
        opt_notice(
            r, NULL,
            "user %s has grants, so its subscriptions in _INBOX need a literal second token: give it an "
            "`inbox` for wider ones",
            name);
    permissions_unref(p);
}

static void add_jetstream_limit_notices(struct opt_reader *r)
{
    const struct options *o = r->o;
    if (o->jetstream.limits.max_ack_pending > 0 && !o->hardening.limit_consumers)
        opt_notice(r, NULL,
                   "the limit max_ack_pending also holds for consumers with -1: raise it if they need more");
    for (const struct account_config *a = o->accounts; a != NULL && a < o->accounts + o->account_count; a++) {
        const struct account_jetstream *js = &a->jetstream;
        if (js->enabled && js->max_ack_pending > 0 && !o->hardening.limit_consumers)
            opt_notice(
                r, NULL,
                "max_ack_pending of account %s also holds for consumers with -1: raise it if they need more",
                opt_quote(r, a->name));
        if (js->enabled && (js->max_storage > 0 || js->max_memory > 0) && o->cluster.port != 0)
            opt_notice(r, NULL,
                       "account %s gets no more replicas than its quota has room for: raise the quota first",
                       opt_quote(r, a->name));
    }
}

void opt_add_user_notices(struct opt_reader *r)
{
    const struct options *o = r->o;
    const struct hardening *h = &o->hardening;
    const bool reaches_streams =
        o->jetstream.enabled || o->cluster.port != 0 || o->gateway.port != 0 || o->leafnodes.remote_count > 0;
    for (const struct user_config *u = o->users; u != NULL && u < o->users + o->user_count; u++) {
        if (u->permissions != NULL)
            add_notices_for_user(r, u, reaches_streams);
    }
    if ((opt_operator_mode(&o->operator) || o->callout != NULL) && !(h->ignore_targets && h->ignore_reads))
        opt_notice(r, NULL,
                   "%s: the permissions in JWTs also judge reply subjects, streams and consumers" SEE
                   ": set hardening.check_targets and check_reads to false until they are issued again",
                   o->callout != NULL ? "auth_callout" : "operator");
    if (o->oidc != NULL && reaches_streams && !h->check_reads)
        opt_notice(r, NULL,
                   "oidc: the permissions of a rule also judge the subjects and origins of streams" SEE);
    if (o->jetstream.enabled)
        add_jetstream_limit_notices(r);
}
