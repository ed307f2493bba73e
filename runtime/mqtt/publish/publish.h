/* publish.h: what clients and their wills publish: the checks, the live, stored and retained copies, and the
 * acknowledgements. core.h has the rules for threads and errors.
 *
 * Tests: test_mqtt_cases, test_mqtt_edges, tests/scenarios/mqtt/, test_mqtt_sim */
#ifndef MQTT_PUBLISH_PUBLISH_H
#define MQTT_PUBLISH_PUBLISH_H

#include "mqtt/session/session.h"

#define MQTT_TOPIC_TOO_LONG "the topic and response topic are too long to pass between servers"
/* [any] Return whether a message fits into a control line between servers. A longer line closes the route or
 * leaf link for all its users. On a server that is alone, every message fits. */
bool mqtt_fits_link(const struct mqtt_host *h, slice subject, slice reply);
bool mqtt_will_fits_link(const struct mqtt_host *h, const struct mqtt_will *w);

/* distribute.c: a message that a client or a will publishes. */

struct mqtt_publication {
    slice subject, payload; /* subject: after the account's mappings */
    uint8_t qos;
    bool retain;
    bool is_will;       /* no client repeats it, so the server retries its writes */
    bool marks_retain;  /* add MQTT_RETAIN_LINE; set by mqtt_distribute */
    const char *msg_id; /* the Nats-Msg-Id of the stored copy; "": none */
    slice lines, reply; /* the MQTT 5 properties as header lines; the reply subject */
};
/* The publisher of a message. For a delayed will, its connection has already closed. */
struct mqtt_publisher {
    struct mqtt_account *account;
    struct net_loop *loop;
    struct origin *from;
    slice user;     /* empty: not known */
    bool has_token; /* No configured user with the name `user` has given the permissions. */
    struct mqtt_session *session;
    bool is_named;         /* The stored message names its session, for the No Local option. */
    struct client *client; /* NULL: the connection has closed */
};
/* [the publisher's loop] Delivers an authorized message to live subscribers, stores it if its QoS is above 0,
 * and updates the retained message if it has the retain flag. `a` may be NULL; otherwise it waits for those
 * writes. */
void mqtt_distribute(const struct mqtt_publisher *s, const struct mqtt_publication *p, struct mqtt_ack *a);

/* Stores the copy that mqtt_capture_defer_session_copy deferred, and takes its reference. `a` awaits it. */
void mqtt_store_deferred_session_copy(struct mqtt_ack *a, struct mqtt_session *s, struct mqtt_message *copy);

/* [loop] Delivers an MQTT publish on its own subject to the account's subscribers. */
void mqtt_deliver_live(struct mqtt_account *a, struct net_loop *l, struct origin *from, struct message *m);

/* capture.c: the options for publishing a live message whose client awaits an acknowledgement. */
struct mqtt_live_copy {
    uint64_t id;    /* The message ID by which a stream detects the client's retries, or 0. */
    bool is_repeat; /* The subscribers have had the message already, so only a stream gets it. */
};
/* Publishes the live message. If a user stream listens on its subject, `a` waits for that stream's PubAck.
 * Returns false on allocation failure, and the caller then fails `a`. */
bool mqtt_publish_and_await_puback(const struct mqtt_publisher *s, struct message *m, struct mqtt_ack *a,
                                   struct mqtt_live_copy how);
/* Returns true, and takes the reference to `copy`, if storing it must wait for a user stream's PubAck. */
bool mqtt_capture_defer_session_copy(struct mqtt_ack *a, struct mqtt_session *s, struct mqtt_message *copy);

/* publish.c: applies the account's `stamp_publisher` to the header lines of a message. `c` is NULL for a will
 * that comes from a session record, because other users can write to that record. */
void mqtt_apply_publisher_stamp(struct account *a, const struct client *c, slice subject,
                                struct codec_out *lines);

/* publish.c: returns whether the check of the response topic among these properties has to wait for a peer
 * (client_publish_awaits_peer). Call it again after MQTT_VERDICT_POLL. */
bool mqtt_is_response_topic_check_pending(struct client *c, slice subject, slice properties);
#define MQTT_VERDICT_POLL (NS_PER_SECOND / 1000)
/* Returns true if the caller must not handle `p` now, as a peer's check of its Response Topic is pending. */
bool mqtt_pause_for_response_topic_check(struct client *c, const struct codec_mqtt_publish *p);
void mqtt_on_publish(struct client *c, const struct codec_mqtt_publish *p);
/* Counts a message and returns whether the client may publish it. Logs a refusal. */
bool mqtt_admit(struct client *c, struct message *m);
/* Handles PUBREL: publishes the staged message, deletes it and sends PUBCOMP. */
void mqtt_on_pubrel(struct client *c, uint16_t id);
/* Writes the Nats-Msg-Id under which this staged message is released, and returns it. */
slice mqtt_qos2_message_id(const struct mqtt_account *a, const struct mqtt_js_message *staged,
                           char out[MQTT_RECORD_SUBJECT]);
/* Appends and returns the subject of a staged QoS 2 message's release record (upkeep/releases.c). */
slice mqtt_put_release_record_subject(const struct mqtt_js_message *staged, struct codec_out *out);
/* Discards the pending acknowledgements of a connection that is closing. */
void mqtt_drop_acks(struct client *c);
/* Returns the client as a publisher. The result borrows from the client. */
struct mqtt_publisher mqtt_publisher_of(struct client *c);
/* Closes the connection, so that the acknowledgement is never sent. The caller still settles its wait. */
void mqtt_ack_fail(struct mqtt_ack *a, const struct mqtt_js_response *failure);
/* Delays the acknowledgement until a matching call of mqtt_ack_settle. */
void mqtt_ack_wait(struct mqtt_ack *a);
/* Ends one wait, and sends the acknowledgements that are due. This may free `a`. */
void mqtt_ack_settle(struct mqtt_ack *a);

/* will.c */
/* Copies the will of a CONNECT; the caller owns it. The subject is not mapped yet, and is empty if the
 * topic is invalid. Returns NULL on allocation failure. */
struct mqtt_will *mqtt_will_new(const struct codec_mqtt_connect *p);
/* Publishes and frees s->will if it is due, unless its user may no longer publish it. */
void mqtt_will_settle(struct mqtt_session *s);
/* Returns whether the will's user logged in at another site, so this server cannot check its permissions. */
bool mqtt_will_needs_remote_login_check(const struct mqtt_session *s);
/* Returns whether the check of the will's user must wait for an account to load. `w` may be NULL. */
bool mqtt_will_awaits_account(const struct mqtt_host *h, const struct mqtt_will *w);
/* Returns whether the client has a will to store in its session record, so that it is published even after a
 * server crash. */
bool mqtt_will_belongs_in_record(struct client *c);
/* Returns whether a server that shuts down can leave the will to other servers, in its session's record. */
bool mqtt_will_survives_shutdown(struct mqtt_host *h, const struct mqtt_will *w);
/* Discards the client's will, if it has one. */
void mqtt_free_will(struct client *c);
/* Gives the will of a closing connection to its session if its user may publish it, and publishes it unless
 * it has a delay. The client must still be bound to its account. */
void mqtt_will_on_close(struct client *c, struct mqtt_session *s, enum close_reason why);
/* Applies client_may_use_targets to a publication. Returns false on allocation failure too. */
bool mqtt_may_use_targets(struct client *c, const struct mqtt_publication *p);
/* Applies the account's mappings and rate limits to the will, if the `hardening` settings require that.
 * Returns false if it has refused the login. */
bool mqtt_will_admit(struct client *c);
/* Gives an admitted will the client's present login, and returns whether that differs from its last one. On
 * allocation failure it closes the client. */
bool mqtt_will_renew(struct client *c);

#endif
