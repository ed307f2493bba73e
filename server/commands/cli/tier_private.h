/* tier_private.h: what the files of `midge tier` share. Private to this directory.
 *
 * The rules of cli.h hold: there is one thread, results live until the exit, and an error ends the program.
 */
#ifndef SERVER_CLI_TIER_PRIVATE_H
#define SERVER_CLI_TIER_PRIVATE_H

#include "jetstream/config/metadata.h"
#include "jetstream/config/tier_settings.h"
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/tier_bucket.h"

#define RECOVER_PATH   "metadata." TIER_RECOVER_KEY
#define TAKE_OVER_PATH "metadata." TIER_TAKE_OVER_KEY
#define READ_ONLY_PATH "metadata." TIER_READ_ONLY_KEY
#define RECLAIM_PATH   "metadata." TIER_RECLAIM_KEY
#define SKIP_PATH      "metadata." TIER_SKIP_KEY
#define PIN_PATH       "metadata." JS_PIN_KEY
#define WAIT           (60 * NS_PER_SECOND)
#define WAIT_FAILING   (3 * NS_PER_SECOND)

/* Replaces --id once `recover` has found the origin of a restored stream. */
extern const char *tier_implied_id;

/* ---- tier_ls.c ---- */

const char *tier_checkpoint_state_name(const struct listed_stream *s, const struct listed_checkpoint *k);
const char *tier_explain_no_checkpoint(const struct listed_stream *s);
void tier_run_ls_command(void);
void tier_print_checkpoint(const struct listed_stream *s, const struct listed_checkpoint *k);
void tier_print_diverged_checkpoints(const struct listed_stream *s);

/* ---- tier_upkeep.c ---- */

void tier_run_verify_command(void);
void tier_require_writable(const struct tier_listing *l);
/* The bucket is listed again after the prompt, because a stream may have been recovered meanwhile. */
void tier_run_prune_command(void);
void tier_run_init_command(void);

/* ---- tier_running.c ---- */

slice tier_request_stream_info(const char *name);
slice tier_strip_commands_from_config(slice config);
/* Removes the recovery's metadata keys from the stream. They are pinned, so that no application's update ends
 * the recovery, and only an update that unpins removes them. `former` is the configuration with the pin and
 * the seal that the stream should have afterwards. */
void tier_end_recovery(const char *name, slice former);
/* Gives the stream a tier command: sets the metadata key at `path`, waits until `is_done` returns true for
 * `number`, and removes the key. Fails if the tier keeps reporting a problem, or after `timeout`. */
void tier_send_command_via_metadata(const char *name, const char *path, int64_t number,
                                    bool (*is_done)(const char *name, int64_t), int64_t timeout);
void tier_run_take_over_command(void);
void tier_run_reclaim_command(void);
bool tier_is_skipped_message_gone(const char *name, int64_t seq);
void tier_run_skip_command(void);

/* ---- tier_recover.c ---- */

void tier_run_recover_command(void);

/* ---- tier.c ---- */

const char *tier_config_file(void);
const struct tier_listing *tier_list_selected_streams(void);

#endif
