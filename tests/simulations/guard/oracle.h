/* oracle.h: who may send and receive what, by "What the lists judge" in docs/internals/permissions.md.
 * It shares no code with the server, not even the matching of subjects. All functions are pure. */
#ifndef SIM_GUARD_ORACLE_H
#define SIM_GUARD_ORACLE_H

#include "simulations/guard/plan.h"

enum reach { REACH_NEVER, REACH_MAY, REACH_MUST };

/* A message in one account of one server. */
struct flight {
    enum place place;
    enum tenant tenant;
    bool answers_hub; /* it replies to a request that has come from the hub's side */
    char subject[PLAN_SUBJECT];
};

/* Wildcards in `subject` count as literal tokens. */
bool oracle_matches(const char *pattern, const char *subject);
/* Returns the subject behind a gateway's reply prefix. */
const char *oracle_bare(const char *subject);
bool oracle_denies(const struct plan_list *deny, const char *subject, const char *queue);
bool oracle_admits(const struct plan_rules *, const char *subject, const char *queue);

/* Returns whether the user's publish passes, and what it then is. `asked`: the user was sent this reply
 * subject. */
bool oracle_sends(const struct guard_plan *, const struct plan_user *, const char *subject, bool asked,
                  struct flight *);
/* Returns whether the user's publish passes with this reply subject, which no stream or import takes. A leaf
 * node's passes in any case, if need be without it. */
bool oracle_names_reply(const struct plan_user *, const char *reply);
/* Carries the message to another server for this subscription, or for an unknown one if its pattern is NULL.
 */
enum reach oracle_carries(const struct guard_plan *, struct flight *, enum place to, struct plan_entry sub);
/* Carries it on to the user, without regard to whether the subscription matches. */
enum reach oracle_delivers(const struct guard_plan *, struct flight *, const struct plan_user *,
                           struct plan_entry sub);
/* Returns whether the user's own lists admit a subject, which may be one of the server's. */
bool oracle_may_see(const struct plan_user *, const char *subject, const char *queue);

#endif
