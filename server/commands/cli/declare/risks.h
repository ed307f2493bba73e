/* risks.h: determines what a change of a stream or consumer can destroy. `apply`, `add` and `edit` all use
 * it.
 *
 * The console has the same rules in server/console/page/nats/risks.js. Both are tested against
 * tests/programs/risks.json, so change all three together. Results live in the current scope (cli.h). */
#ifndef SERVER_CLI_DECLARE_RISKS_H
#define SERVER_CLI_DECLARE_RISKS_H

#include "server/commands/cli/declare/config.h"
#include "server/commands/cli/json.h"

/* The kinds of risk, the most serious first. Each makes a command prompt on a terminal. */
enum risk_kind {
    RISK_REMOVES, /* Messages, or a consumer's position, can be gone afterwards. */
    RISK_MOVES,   /* Messages leave their queue for a stream that keeps them. */
    RISK_SEALS,
    RISK_REPEATS, /* Messages can be copied a second time. */
    RISK_FINAL,   /* No update takes the change back. */
    RISK_REFUSES, /* The stream keeps its messages, but refuses new ones. */
    RISK_UNKNOWN, /* The command cannot see the origin of a new source. */
};

/* The kinds for which a command without a terminal stops. The others get a warning there. */
enum { RISKS_STOP = 1U << RISK_REMOVES | 1U << RISK_MOVES };

struct risks {
    unsigned kinds; /* a bit for each enum risk_kind */
    /* The summary of the most serious risk, such as "may remove messages", or NULL. */
    const char *headline;
    struct json_list effects; /* objects with a `kind`, and a `text` that says what will happen */
    int64_t removed;          /* An estimate of the messages that the changes remove, move or give up. */
};

/* `info` is the stream's, or empty for a creation. For a source that changes, this requests the infos of its
 * origin. An origin that does not reply is taken for a stream with limits and any number of messages. */
struct risks risks_of_stream(const struct config_changes *, slice info);
/* Returns the risks of creating a stream. For a restore, `state` is the backup's stream state; else empty. */
struct risks risks_of_new_stream(const struct config_changes *, slice state);
/* Returns the filters whose jobs the workers of a work queue will take after other changes, as a JSON array.
 * Returns an empty slice if its present consumers decide. */
typedef slice (*risks_planned_filters)(slice stream);
/* Like risks_of_stream, for a change that follows changes of its origins' consumers. */
struct risks risks_of_planned_stream(const struct config_changes *, slice info, risks_planned_filters);
/* `info` is the consumer's, which must exist. `retention` is its stream's after the change, or empty if it is
 * unknown. */
struct risks risks_of_consumer(const struct config_changes *, slice info, slice retention);
/* Returns whether a consumer loses a subject, so that its stream's retention matters. */
bool risks_filter_narrows(const struct config_changes *);
/* Returns what a reset to `seq` skips and removes. 0 stands for the first message without an ack. `stream` is
 * the stream's info, or empty if it is unknown. */
struct risks risks_of_reset(slice info, slice stream, int64_t seq);
/* Returns what a release of the consumer's held messages removes. `retention` is empty if it is unknown. */
struct risks risks_of_release(slice info, slice retention);

/* Returns true, and tells the user, if `now` has a new kind of risk or removes over 10% more messages than
 * `confirmed`. Without that margin, arriving messages would cause endless prompts. */
bool risks_exceed_confirmed(const struct risks *confirmed, const struct risks *now, slice title);
/* Returns whether the risks in `kinds` need a confirmation. With a terminal, or if an environment variable
 * names another server or user than --context, any risk needs one. Otherwise only those in `stops` do. */
bool risks_need_confirmation(unsigned kinds, unsigned stops);
/* Prints a warning for each effect. `title` is a text such as "stream ORDERS". */
void risks_warn(const struct risks *, slice title);
/* Prompts on a terminal. Without one it fails for the kinds in `stops`, and warns of the others. Returns
 * whether the user was prompted. `verb` is "change" or "create". */
bool risks_confirm(const struct risks *, const char *verb, slice title, unsigned stops);
/* Names the effects, and prompts even if there are none. Without a terminal it fails, unless the question is
 * skipped. `action` continues "Really". */
void risks_confirm_always(const struct risks *, slice title, slice action);

#endif
