#include "jetstream/node/core/removal_reason.h"

static const struct {
    const char *word, *text;
} reasons[] = {
    [JS_REMOVAL_REQUESTED] = {"requested", "that was requested"},
    [JS_REMOVAL_DELETED] = {"requested", "that was requested"},
    [JS_REMOVAL_INACTIVE] = {"inactive", "it has reached its inactive_threshold"},
    [JS_REMOVAL_DIVERGED] = {"diverged", "the replica is fetched again"},
    [JS_REMOVAL_ROLLED_BACK] = {"rolled_back", "the other replicas were rolled back"},
    [JS_REMOVAL_LEFT_GROUP] = {"left_group", "this server has left the group"},
    [JS_REMOVAL_UNASSIGNED] = {"unassigned", "the cluster has no assignment for it"},
    [JS_REMOVAL_ELSEWHERE] = {"runs_elsewhere", "the cluster runs it on other servers, without this copy"},
    [JS_REMOVAL_OTHER_VOLUME] = {"other_volume", "it was removed while this server ran on another volume"},
    [JS_REMOVAL_OTHER_HISTORY] = {"other_history", "servers that were rolled back or cloned have deleted it"},
    [JS_REMOVAL_NAME_TAKEN] = {"name_taken", "the cluster has another one of that name"},
    [JS_REMOVAL_SUBJECTS_TAKEN] = {"subjects_taken", "another stream of the cluster has its subjects"},
    [JS_REMOVAL_FORMER_REPLICA] = {"former_replica", "it is one of several replicas, and may be behind"},
    [JS_REMOVAL_RESTORED_OVER] = {"unrecovered", "it could not be recovered, and a backup replaces it"},
    [JS_REMOVAL_UNIDENTIFIED] = {"unrecovered", "its meta.inf is damaged, so the cluster cannot adopt it"},
};

const char *js_removal_word(enum js_removal_reason why)
{
    return reasons[why].word;
}

const char *js_removal_text(enum js_removal_reason why)
{
    return reasons[why].text;
}
