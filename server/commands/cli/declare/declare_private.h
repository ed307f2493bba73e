/* declare_private.h: the parts of `midge export` and `midge apply`.
 *
 *   source.c  a file as a tree     read.c    the tree as items    plan.c    checks and orders the streams
 *   check.c   checks one item      consumers.c  checks consumers  steps.c   orders a stream's requests
 *   apply.c   sends them           export.c  the server's items   write.c   the file's text
 *
 * docs/commands.md describes the file. Results live in the current scope, and a failure ends the process.
 *
 * Tests: commands_declare, commands_risks */
#ifndef SERVER_CLI_DECLARE_PRIVATE_H
#define SERVER_CLI_DECLARE_PRIVATE_H

#include "base/config_tree.h"
#include "base/names.h"
#include "server/commands/cli/declare/risks.h"
#include "server/commands/cli/declare/subjects.h"

enum item_kind { ITEM_STREAM, ITEM_BUCKET, ITEM_OBJECTS, ITEM_CONSUMER };

/* A stream, a bucket's stream, or a consumer. */
struct item {
    struct item *next;
    struct item *consumers;
    enum item_kind kind;
    const char *name, *stream; /* The name in the file, and the name of the item's stream in the API. */
    slice declared;            /* the fields of the file, as API JSON; empty if the file omits the item */
    slice places;              /* "FILE:LINE" for each of these fields, and for the item under the key "" */

    /* plan.c sets these. */
    slice info;   /* The server's info, or empty if the item does not exist yet. */
    slice wanted; /* the whole configuration to send */
    struct config_changes changes;
    struct risks risks;
    struct item *omitted;                  /* the consumers of a stream that the file does not have */
    struct stream_config present, planned; /* A stream's parsed configuration now and after the change. */
    bool ordered;
    struct item *next_step;
    bool partial;  /* a step that only prepares a later one for the same item */
    bool prepared; /* A partial step creates this new stream, so its own step is an update. */
};

/* ---- items.c ---- */

/* The blocks of the file, by enum item_kind. */
extern const char *const item_blocks[ITEM_CONSUMER + 1];
/* Returns "stream ORDERS" or "consumer ORDERS > worker". */
slice item_title(const struct item *);
/* Returns the item of a stream that the file does not have. */
struct item item_of_stream(const char *name);
/* Returns the configuration that the declared fields give a new item. */
slice item_new_config(const struct item *, slice declared);
/* Returns the subject that a new interest stream has until its consumers exist. */
slice item_placeholder(const struct item *);
/* Returns the item's configuration on the server. If an interrupted apply has left the placeholder there, the
 * subjects of a new item replace it. */
slice item_present_config(const struct item *);
/* Returns the configuration with the declared fields in place of its own. */
slice item_merge(slice config, slice declared);
/* Convert between the keys of the file and the API's fields. */
slice item_field_of(enum item_kind, slice key);
slice item_key_of(enum item_kind, slice field);
/* Returns the infos of a stream's consumers, or with NULL of all streams. Fails if any is offline. */
slice item_infos(const char *stream);

/* ---- check.c ---- */

/* Fails with `why` and the file's line of the field, or else of the item. */
__attribute__((noreturn)) void item_refuse(const struct item *, slice field, slice why);
/* Adds the item, and fails if the name is taken. */
void item_index(struct names *, const char *name, struct item *);
/* Returns the whole configuration that these fields give the item. */
slice item_wanted(const struct item *, slice declared);
/* Sets `changes` from `info` and `wanted`. Call it before item_is_changed and item_check. */
void item_compare(struct item *, const struct config_kind *);
bool item_is_changed(const struct item *);
void item_check(const struct item *, const struct config_kind *);

/* ---- consumers.c and steps.c ---- */

/* Plans and checks the stream's consumers. The stream itself must have been checked. */
void declared_check_consumers(struct item *stream);
/* A subject_owner_test that accepts every other item whose step is not ordered yet. */
bool item_is_other_and_unordered(const void *other, const void *item);
/* Appends the steps that create a new interest stream without its subjects and sources, and then its
 * consumers. They depend on no other stream. Appends nothing for other streams, or a second time. Returns the
 * list's new end. */
struct item **declared_preparation(struct item **end, struct item *stream, bool (*is_taken)(slice subject));
/* Appends the remaining steps for a stream and its consumers to a list, and returns its new end. */
struct item **declared_steps(struct item **end, struct item *stream);

/* ---- source.c ---- */

const struct cfg_value *source_parse(const char *path);
/* Returns "FILE:LINE". */
slice source_place(const struct cfg_value *);
/* Returns whether the value's line has this word, with quotes around it or without. The tree does not say how
 * a value was written. */
bool source_line_has(const struct cfg_value *, slice word, bool quoted);
/* Returns whether a number or a boolean was written as this word. */
bool source_has_plain(const struct cfg_value *, slice word);

/* ---- read.c, plan.c and write.c ---- */

/* Appends the file's streams to a list, each with its consumers, and returns its new end. */
struct item **declared_read(struct item **end, const char *path);
/* Compares the declared streams with the server and checks each change. Returns the steps, which `next_step`
 * links. */
struct item *declared_plan(struct item *streams);
/* Recomputes the step's risks from the stream's info. Returns whether they exceed what the user accepted. */
bool declared_risks_have_grown(struct item *step, slice info);
/* Returns the server's streams that the file does not have. Call it after declared_plan. */
const struct item *declared_omitted(void);
/* Prints a JSON object in the configuration language. */
void declared_print(slice json);

#endif
