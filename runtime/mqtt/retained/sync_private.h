/* sync_private.h: the state of sync.h. sync.c finds the peers, sync_pull.c pulls from them, and sync_serve.c
 * serves their pulls.
 *
 * A message's subject consists of MQTT_SYNC, the receiver's node and one of the words below. The leaf
 * connection identifies the sender. "uv" is an unsigned varint.
 *
 *   pull            uv id, the domain's hash, uv epoch, uv since, filters (each after its uv length)
 *   $MQTT.rmsgs.>   a value or removal of the answer
 *   page            uv id, flags, uv epoch, uv sequence; it follows at most SYNC_PAGE values
 *   more            uv id; asks for the next page
 *   news            nothing; the sender's domain has pulled values, perhaps from another peer
 *
 * The answer has the changes after the sequence `since`, or everything if the epoch is not that of the
 * process. */
#ifndef MQTT_SYNC_PRIVATE_H
#define MQTT_SYNC_PRIVATE_H

#include "mqtt/delivery/edge.h"
#include "mqtt/retained/retained.h"
#include "mqtt/retained/sync.h"

/* The start of the headers of a retained value sent to a peer that also gets it from a forwarding queue. */
#define SYNC_FORWARDED_HEAD "NATS/1.0\r\nNmqtt-Synced-As:forwarded\r\n"

/* One of these may follow MQTT_SYNCED_HEAD in a pulled value. It tells each server how to announce the value.
 */
#define SYNC_FETCHED "Nmqtt-Synced-As:fetched\r\n" /* An existing value that was pulled for a new filter. */
/* A change, which is also stored in $MQTT_msgs for the sessions. */
#define SYNC_QUEUED "Nmqtt-Synced-As:queued\r\n"
#define SYNC_RESTORED                                                                     \
    "Nmqtt-Synced-As:restored\r\n" /* It has QoS 0, and an earlier value had replaced it. \
                                    */

enum { SYNC_PAGE = 256, SYNC_FILTERS = 256 };
enum { SYNC_MORE = 1, SYNC_WHOLE = 2 /* The response lists every value that matches. */ };

/* The server at the other end of a leaf connection. */
struct sync_peer {
    struct table_item item; /* Must be the first member. The key is `node`. */
    struct mqtt_sync *sync;
    uint64_t link;      /* the number of the connection; 0: there is none, or the peer does not listen */
    int64_t present_at; /* When the peer last had a connection, or 0. */
    bool is_hub;
    bool is_owed_values; /* The peer's next pull gets all values, not only the changes since its last one. */
    uint8_t served[MQTT_HASH]; /* The peer's domain hash, once it has pulled over this connection. */
    char cluster[MQTT_HASH];   /* mqtt_site_hash of the peer's cluster name, or else of its server name */
    bool answers;              /* a round has been completed on this connection */
    /* The wants up to the serial `known` have been pulled. Each *round* pulls their changes after `since`. */
    uint64_t known, epoch, since;
    struct {
        bool is_open;
        uint64_t done;       /* The serial of the last want that the round has covered. */
        uint64_t epoch, seq; /* The epoch and sequence in the round's first response. */
        int64_t next_at;
    } round;
    int64_t retry_at; /* When a failed pull is retried, or 0 if the last pull has not failed. */
    struct {
        enum { PULL_NONE, PULL_PREPARING, PULL_ASKED, PULL_STORING } state;
        uint32_t id;
        uint64_t ticket;  /* The ticket for mqtt_retained_is_current on this server's index. */
        uint64_t through; /* The serial of the last want that the pull covers. */
        bool is_first;    /* The pull is the first for its wants, so it is not part of a round. */
        bool failed;
        uint8_t flags;
        unsigned losses; /* The value of mqtt_sync.losses when the pull began. */
        unsigned writes; /* The number of writes in flight. */
        int64_t heard_at;
        /* On an edge server: the local values that matched the pull's filters when it began. */
        struct mqtt_matches own;
    } pull;
    struct {
        struct byte_buf request; /* The peer's pull request, while it waits for the index to be current. */
        uint64_t id, ticket;
        struct mqtt_matches values;
        size_t sent;
        bool is_followed; /* The peer's domain has a forwarding queue here. */
        bool is_whole;
    } answer;
    char node[MQTT_HASH + 1];
};

struct mqtt_sync {
    struct delivery_service service; /* Must be the first member. */
    struct mqtt_account *account;
    struct net_loop *loop;
    bool is_edge, is_hub, has_hub, has_one_hub, is_clustered, may_extend_hub;
    bool has_other_hub; /* `may_extend_hub` is set, but a hub has MQTT streams separate from ours. */
    char plain[MQTT_HASH + 1], site[MQTT_HASH + 1]; /* The hashes of the domain, and of the site if any. */
    /* The hash that this server puts into retained values. It may change from `plain` to `site`, never back.
     */
    const char *_Atomic domain;
    pthread_mutex_t lock; /* Guards `wants` and `serial`. */
    struct table wants;
    uint64_t serial;
    atomic_bool has_own_wants; /* every value that was published here has a want */
    uint64_t inherited; /* The wants up to this serial are from before the start, so their values count as
                           changes. */
    _Atomic uint64_t fetched;   /* the lowest `known` of the hubs that answer */
    _Atomic int64_t stamped_at; /* the time of the last stamp, before any correction for its predecessor */
    atomic_bool has_news;       /* a server of this domain has stored a pulled value */
    atomic_bool kicked;         /* `kick` is posted */
    struct net_task kick;
    struct net_timer timer;
    struct table peers;
    /* A placeholder peer without a link, which counts the writes of mqtt_sync_defend. */
    struct sync_peer self;
    atomic_uint defended;    /* values that wait in mqtt_sync_defend */
    struct table everything; /* the one want of an edge server whose hub does not answer */
    struct sub *subs[3];
    atomic_uint watched; /* The number of live writes of peers that have yet to be looked up in the index. */
    /* A renewal of the wants takes its parts in this order, in steps of a bounded size. */
    struct sync_renewal {
        enum { RENEWAL_NONE, RENEWAL_ADOPT, RENEWAL_MAKE, RENEWAL_KEEP, RENEWAL_END } part;
        bool is_full;
        int64_t before; /* The wants that were last used before this time end. */
        struct sublist_scan scan;
        struct mqtt_matches values; /* The values that may still lack a want. */
        uint64_t cursor;            /* The position in the table of wants. */
    } renewal;
    int64_t renewed_at, survey_at;
    int64_t full_at;    /* when the store last had no room for a pulled value; 0: never */
    atomic_uint losses; /* counts the messages that were dropped on allocation failure */
    uint32_t last_id;
    bool renewed_during_load; /* The last renewal may have missed own values. */
    bool stopped;
};

/* Sends a message to the peer, and frees the body. */
void sync_send(const struct sync_peer *p, const char *verb, struct byte_buf *body);
/* Appends this stamp and the header lines of a retained message, except its old stamp and the headers that
 * control a stream. */
void sync_put_lines(slice hdr, struct mqtt_stamp stamp, struct byte_buf *out);
/* Returns whether `m` is NULL or a removal marker. */
bool sync_is_removal(const struct mqtt_message *m);
/* [any] Schedules a turn on the first loop, which advances the exchanges with all peers. */
void sync_kick(struct mqtt_sync *y);

/* These take the next steps of a pull and of the response to one. They return true while they wait for the
 * index. */
bool sync_pull_advance(struct sync_peer *p);
bool sync_answer_advance(struct sync_peer *p);
/* These handle the peer's messages. */
void sync_on_value(struct sync_peer *p, const struct mqtt_message *m);
void sync_on_page(struct sync_peer *p, slice body);
void sync_on_pull(struct sync_peer *p, slice body);
void sync_on_more(struct sync_peer *p, slice body);
/* Returns the hash that names this side to the peer. A cluster gives `site` only to hubs, else `plain`. */
slice sync_own_domain_hash_for_peer(const struct sync_peer *p);

#endif
