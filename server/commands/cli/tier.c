/* midge tier: lists, verifies, recovers and cleans up the streams in a tier. `ls`, `verify`, `prune` and
 * `init` need no server. */
#include "server/commands/cli/tier_private.h"

#include "server/commands/cli/commands.h"
#include "server/commands/cli/question.h"
#include "server/commands/cli/replaced.h"
#include "tier/claim.h"

static const struct flag bucket_flags[] = {
    {"config c", FLAG_TEXT, "FILE", NULL, "a server's configuration, for the tier and the encryption key"},
    {"account", FLAG_TEXT, "NAME", NULL, "only the streams of this account"},
    {"id", FLAG_TEXT, "ID", NULL, "only the stream with this ID, where several have had one name"},
    FLAGS_END,
};
static const struct flag ls_flags[] = {
    {"checkpoints", FLAG_SWITCH, NULL, NULL, "list every checkpoint that can be recovered"},
    FLAG_JSON,
    FLAGS_END};
static const struct flag verify_flags[] = {{"quick", FLAG_SWITCH, NULL, NULL, "download only the indexes"},
                                           FLAGS_END};
static const struct flag recover_flags[] = {
    {"replicas", FLAG_NUMBER, "N", "num_replicas", "servers that keep a copy (as before)"},
    {"anywhere", FLAG_SWITCH, NULL, NULL, "drop the stream's placement"},
    {"read-only", FLAG_SWITCH, NULL, NULL,
     "change nothing in the tier, as for a rehearsal or a staging system"},
    {"checkpoint", FLAG_TEXT, "NAME", NULL, "an older checkpoint, or one of several histories"},
    {"replace", FLAG_SWITCH, NULL, NULL, "first delete the existing stream, but none of its objects"},
    FLAG_KEEP,
    FLAG_KEEP_IN,
    {"consumers", FLAG_TEXT, "DIRECTORY", NULL,
     "take the consumers from this backup of the stream or its account"},
    {"max-age", FLAG_DURATION, "DURATION", "max_age", "the age at which a message is removed (as before)"},
    {"max-bytes", FLAG_SIZE, "SIZE", "max_bytes", "bytes of all messages (as before)"},
    {"max-msgs", FLAG_NUMBER, "N", "max_msgs", "number of messages (as before)"},
    {"incomplete", FLAG_SWITCH, NULL, NULL, "give up the messages of segments that the tier lacks"},
    FLAG_FORCE,
    FLAGS_END,
};
static const struct flag force_flags[] = {FLAG_FORCE, FLAGS_END};
static const struct flag prune_flags[] = {
    {"all", FLAG_SWITCH, NULL, NULL, "delete the whole stream with that --id, whose servers are gone"},
    FLAG_FORCE,
    FLAGS_END};

const char *tier_config_file(void)
{
    if (!flag_given("config"))
        cli_fail(CLI_USAGE, "--config must name a server's configuration file");
    return flag_text("config");
}

const char *tier_implied_id;

const struct tier_listing *tier_list_selected_streams(void)
{
    const struct tier_listing *l = tier_list(tier_config_file(), flag_text("account"), operand(0),
                                             tier_implied_id != NULL ? tier_implied_id : flag_text("id"));
    if (l->count == 0 && operand(0) != NULL)
        cli_fail(CLI_NOT_FOUND, "the tier has no stream %s", operand(0));
    return l;
}

const struct command tier_commands[] = {
    {"ls list", "[STREAM]", tier_run_ls_command, bucket_flags, ls_flags, "List the streams in a tier.", NULL},
    {"verify", "[STREAM]", tier_run_verify_command, bucket_flags, verify_flags,
     "Download the objects of streams, and check them.", NULL},
    {"recover", "STREAM", tier_run_recover_command, bucket_flags, recover_flags,
     "Create a lost stream from its objects in the tier.", NULL},
    {"take-over", "STREAM", tier_run_take_over_command, force_flags, NULL,
     "Make a recovered, moved or read-only stream the owner of its objects.", NULL},
    {"reclaim", "STREAM", tier_run_reclaim_command, force_flags, NULL,
     "Delete a stream's removed data without the grace period.", NULL},
    {"prune", "[STREAM]", tier_run_prune_command, bucket_flags, prune_flags,
     "Delete the objects of deleted streams, and those that no stream names.", NULL},
    {"skip", "STREAM SEQUENCE", tier_run_skip_command, force_flags, NULL,
     "Give up a segment whose object is lost.", NULL},
    {"init", "", tier_run_init_command, bucket_flags, NULL, "Accept an empty directory as the tier.", NULL},
    COMMANDS_END,
};
