/* gateway_hooks.h: gateway functions for fabric.c and leaf nodes. See gateways.h for the thread rules. */
#ifndef FABRIC_GATEWAY_HOOKS_H
#define FABRIC_GATEWAY_HOOKS_H

#include "fabric/gateway/gateways.h"
#include "fabric/route/route.h"

/* [any] Called after accounts may have been added or pins changed. Each loop then updates its gateways. */
void gateways_accounts_changed(struct gateways *gs);
/* [any, online] Sends this cluster's gateway URLs to all inbound gateways, after servers have joined or
 * left. */
void gateways_send_urls(struct gateways *gs, struct touched *t);
/* [any, online] Sends a note (link.h) to one server of each other cluster. `gs` may be NULL. */
void gateways_send_note(struct gateways *gs, struct touched *t, slice text);
/* [any, online] Gossips all known clusters to a newly connected server of this cluster. */
void gateways_gossip_to_route(struct gateways *gs, struct route *to, struct touched *t);
/* [the route's loop] Handles gossip about another cluster, or about the peer's JetStream cluster ID. */
void gateways_on_route_gossip(struct gateways *gs, struct route *from, const struct codec_info *info);

/* Returns an account's empty gateway state. The caller frees it with gateway_account_free. */
struct gateway_account *gateway_account_new(struct env *env);
void gateway_account_free(struct gateway_account *a);
/* The sublists' hooks for local and remote subscriptions. They advertise changes on inbound gateways. */
void gateway_interest_changed(struct account_link *at, struct epoch_reader *caller, slice subject,
                              slice queue, uint64_t before, uint64_t after);
void gateway_remote_changed(struct account_link *at, struct epoch_reader *caller, const struct sub *sub,
                            bool came, uint64_t local);
/* Prefetches what gateway_interest_changed will read for plain interest in these subjects. */
void gateway_prefetch_adverts(const struct account_link *at, const slice *subjects, size_t count);

/* [any loop] Returns false unless a message from a route or gateway has a mapped reply as its subject
 * (mapped_reply.h). Otherwise it forwards the message to the named server, publishes it here, or drops it if
 * it is for another cluster, and returns true. */
bool gateways_route_mapped_reply(struct gateways *gs, struct delivery *d, struct origin *from,
                                 struct account *a, struct message *m);

#endif
