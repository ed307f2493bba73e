/* owner.h: records whose store a directory is, and decides whether a server may start on it.
 *
 * The record is the JSON file OWNER_FILE below the root. The Go server deletes its directory when it starts,
 * so a record never outlives a start of the Go server. Without a record the owner is what the files show: a
 * meta group or a stream with several replicas makes the store a member's.
 *
 * A stream is *bound* if the store is a member's and the stream does not wait for adoption (adopt_list.h).
 *
 *   the store is          the server is   result
 *   a single server's     any             starts; a member offers all streams to its cluster
 *   a member's, nothing   any             starts; the Raft files follow the system account
 *   is bound
 *   a member's            that member     starts
 *   a member's            another member  refused
 *   a member's            single          refused; without a record only if a stream has several replicas
 *
 * A member is identified by its server name, its cluster's name and its system account. The domain is
 * recorded only so that a change can be logged.
 *
 * root.h says who may call these functions. */
#ifndef JETSTREAM_DIRECTORY_OWNER_H
#define JETSTREAM_DIRECTORY_OWNER_H

#include "jetstream/directory/root.h"

#define OWNER_FILE          ROOT_STAGING "/" ROOT_OWN_PREFIX "owner"
#define OWNER_OLD_NAME_FILE ROOT_STAGING "/" ROOT_OWN_PREFIX "renamed"

enum { OWNER_ERROR_MAX = 1536, OWNER_CLUSTER_ID_MAX = 9, OWNER_ID_LINE = 18 };

/* The owner of a store. If the struct was read from the record, it is a document (document.h) and owns its
 * strings. Otherwise the caller owns them. */
struct store_owner {
    void *memory;
    bool member;
    slice server;         /* empty: unknown */
    slice cluster;        /* empty: unknown, and then so is `domain` */
    slice domain;         /* empty: none */
    slice system_account; /* empty: unknown */
    /* After a rename: the old name, until the cluster has reassigned that server's streams to this one. */
    slice former_server;
};

/* What the record and the files say about a store. */
struct owner_survey {
    bool before_replay; /* the journal may still repair the key of a stream that was just created */
    struct store_owner owner;
    bool recorded;       /* `owner` comes from the record */
    bool has_meta_group; /* The store has a meta group in the directory of `owner.system_account`. */
    size_t bound;        /* the number of bound streams */
    /* "ACCOUNT > STREAM" of a stream with several replicas. It is only searched without a member's record. */
    char replica[2 * JS_NAME_MAX + 4];
};

/* Reads the record and looks at the files. Of several meta groups it prefers that of the record, and then
 * that of `system_account`, which may be empty. A damaged record counts as none. Returns false with a message
 * in `err`. The caller calls owner_survey_free in any case. */
bool owner_survey(const struct store_root *, slice system_account, struct owner_survey *,
                  char err[OWNER_ERROR_MAX]);
void owner_survey_free(struct owner_survey *);
/* Returns whether the meta group's members are known, and the server is none of them. */
bool owner_is_stranger(const struct store_root *, slice system_account, slice server);
/* Returns whether the meta group's members are known, and the server is one of them. */
bool owner_is_member(const struct store_root *, slice system_account, slice server);

/* Returns whether `server` may start on the store, and changes no file. It also refuses a member whose key
 * does not open the store. The message names both values, and the command that changes them on purpose. */
bool owner_admits(const struct store_root *, const struct owner_survey *, const struct store_owner *server,
                  char err[OWNER_ERROR_MAX]);
/* Records the configured `prev_key` as a former key of the store. */
void owner_record_previous_encryption_key(const struct store_root *);
/* Returns true if the store has encrypted streams, no configured key opens any of them, and `key` was never
 * recorded as a former key. The key may then be mistyped, and data encrypted with it would be lost. */
bool owner_encryption_key_is_unknown(const struct store_root *);
/* Makes the store that of a server which owner_admits has admitted. On a full disk the record may stay
 * unwritten, which is no failure unless an adoption depends on it. It can be repeated after a crash. */
enum store_rc owner_claim(const struct store_root *, const struct owner_survey *,
                          const struct store_owner *server, int64_t now);

/* Computes the code that confirms `make-single` (confirmed.h), from the volume's ID and the recorded server
 * name. Returns false if the disk fails. */
bool owner_single_code(const struct store_root *, slice server, char code[OWNER_CLUSTER_ID_MAX]);
/* Appends both ways to make the store a single server's: the setting, and then the command. */
void owner_put_make_single(struct codec_out *, const struct store_root *, slice server);

/* Replaces the record, and fsyncs it. */
enum store_rc owner_write(const struct store_root *, const struct store_owner *);
/* Moves the Raft groups from one system account to another. Groups that are there already are set aside. */
enum store_rc owner_move_groups(const struct store_root *, slice from, slice to, int64_t now);

/* These write and read the content of a file with an ID of eight characters. On failure `id` is empty. */
slice owner_id_line(const void *id, char line[OWNER_ID_LINE]);
enum store_rc owner_read_id(const struct store_root *, const char *path, char id[OWNER_CLUSTER_ID_MAX]);

/* Reads the cluster ID (raft_groups/cluster_id.c). Its file is in the meta group's directory, so a store
 * has it for as long as it has that log. On failure `id` is empty. */
enum store_rc owner_read_cluster_id(const struct store_root *, slice system_account,
                                    char id[OWNER_CLUSTER_ID_MAX]);
/* Writes the cluster ID with the next group commit, and does not wait for it. Call it on the thread that owns
 * the port. */
enum store_rc owner_write_cluster_id(const struct store_root *, struct storage_port *, slice system_account,
                                     const char id[OWNER_CLUSTER_ID_MAX]);

/* Notes the name that a member of the cluster had before its rename, or forgets it if the name is empty. The
 * file is not fsynced: it only serves to refuse a second rename while that name counts toward quorums. */
enum store_rc owner_note_old_name(const struct store_root *, slice name);
/* Reads the name that owner_note_old_name has recorded into `text` and returns it, or an empty slice if none
 * can be read. */
slice owner_old_name(const struct store_root *, char text[JS_NAME_MAX + 1]);

/* Appends a space and the text as one word of a shell command. */
void owner_put_word(struct codec_out *, slice text);
/* Appends "midge store COMMAND STORE_DIR". */
void owner_put_command(struct codec_out *, const struct store_root *, const char *command);

#endif
