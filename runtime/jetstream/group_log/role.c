#include "jetstream/group_log/role.h"

#include <assert.h>

#define TO(role) (1u << (role))

static const unsigned transitions[] = {
    [GROUP_FOLLOWER] = TO(GROUP_ALONE) | TO(GROUP_ELECTED),
    [GROUP_ALONE] = TO(GROUP_ELECTED),
    [GROUP_ELECTED] = TO(GROUP_FOLLOWER) | TO(GROUP_LEADER),
    [GROUP_LEADER] = TO(GROUP_FOLLOWER) | TO(GROUP_ELECTED),
};

void group_lead_become(struct group_lead *l, enum group_role next)
{
    assert((transitions[l->role] & TO(next)) != 0);
    if (group_role_proposes(next) != group_role_proposes(l->role))
        l->term = group_role_proposes(next) ? l->won : 0;
    l->role = next;
    assert(group_role_proposes(next) == (l->term != 0));
}
