/* group_world.h: the inside of the game of a replicated stream (group_game.h).
 *
 *     group_world.c       servers, their lives, messages between them
 *     group_consumers.c   the stream's consumers on each of them
 *     group_game.c        publishers, faults, the judgement
 *     group_readers.c     who uses the consumers */
#ifndef SIM_GROUP_WORLD_H
#define SIM_GROUP_WORLD_H

#include "jetstream/cluster/replication/consumer_group.h"
#include "jetstream/cluster/replication/stream_group.h"
#include "raft/node.h"
#include "sim/group_game.h"
#include "sim/sim_disk.h"
#include "store/file_store.h"

#define GROUP_SERVERS   3
#define GROUP_CONSUMERS 2
#define GROUP_SUBJECTS  64
#define MS              INT64_C(1000000)
#define SECOND          (1000 * MS)

struct group_world;

/* What somebody subscribes to. */
struct group_ear {
    char heard[GROUP_SUBJECTS][CATCHUP_SUBJECT_MAX];
    size_t hears;
};

struct group_consumer {
    struct group_server *server;
    unsigned number;
    struct group_ear ear;
    struct raft_node *node;
    struct consumer_group *group;
    struct consumer_store *state;
    struct stream_member *member;
    struct consumer *engine; /* NULL: another server leads it */
    int64_t run_at;
    bool sync_set;
};

struct group_server {
    struct group_world *w;
    unsigned number;
    char name[CATCHUP_NAME + 1];
    bool up;
    unsigned lives;
    struct sim_disk *disk;
    struct storage *storage;
    struct store_host host;
    struct raft_node *node;
    struct stream *stream;
    struct stream_group *group;
    struct ledger atomic, fast, outstanding;
    struct group_ear ear;
    struct group_consumer consumers[GROUP_CONSUMERS];
    bool turn_set, sync_set;
    int64_t last_to[GROUP_SERVERS]; /* when the last message to each comes */
};

struct group_world {
    struct sched *s;
    struct stream_config config;
    struct consumer_config consumers[GROUP_CONSUMERS];
    unsigned consumer_count;
    unsigned
        deciders; /* so many servers write their decisions into the log; the others lead as Go servers do */
    struct group_server servers[GROUP_SERVERS];
    struct group_result *result;
    FILE *trace;
    bool over;
    double loss;
    int64_t delay;               /* at most, between servers */
    unsigned cut[GROUP_SERVERS]; /* bit b of cut[a]: nothing goes from a to b */
    /* To the clients. */
    void (*answer)(struct group_world *, slice reply, slice body);
    void (*done)(struct group_world *, slice reply, bool good);
    void (*told)(struct group_world *, unsigned consumer, const struct consumer_message *);
    void (*acked)(struct group_world *, unsigned consumer, slice reply);
};

/* With `consumers` of them, on all messages. */
void group_world_open(struct group_world *, uint64_t seed, const char *config, unsigned consumers);
void group_world_close(struct group_world *);
int64_t group_now(const struct group_world *);
/* A server's clock since it was switched on. */
int64_t group_clock(const struct group_server *);
void group_say(struct group_world *, const struct group_server *, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void group_violation(struct group_world *, const char *format, ...) __attribute__((format(printf, 2, 3)));

enum group_end { GROUP_POWER_CUT, GROUP_KILL, GROUP_STOP };
void group_server_start(struct group_server *);
void group_server_end(struct group_server *, enum group_end);
/* Something was done with it: its turn comes. */
void group_touch(struct group_server *);
bool group_leads(const struct group_server *);
struct raft_status group_raft(const struct group_server *);

/* ---- between servers ---- */

void group_ear_on(struct group_ear *, slice subject, bool on);
void group_tell_others(struct group_server *from, slice subject, slice reply, slice body);

/* ---- group_consumers.c: with their server ---- */

void group_consumers_start(struct group_server *);
void group_consumers_end(struct group_server *, bool rest); /* `rest`: in order */
void group_consumers_turn(struct group_server *);
void group_consumers_tick(struct group_server *);

#endif
