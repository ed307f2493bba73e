/* Who gets a message, and which member of a queue group: docs/spec/fabric.md, section 6. Connections to other
 * servers are stand-ins that write down what they are sent. */
#include "unit.h"
#include "delivery/delivery.h"
#include "delivery/peers.h"
#include "net/env_uv.h"

#include <stdio.h>
#include <stdlib.h>

#define LOCALS 4
#define PEERS  6

static struct env *env;
static struct epoch_domain epochs;
static struct net_loop loop; /* never runs: deliveries need its clock and its lists */
static struct delivery_host host;
static struct delivery *d;
static struct account *account;

/* A local subscriber: takes what it is told to take. */
struct local {
    enum delivery_verdict answer;
    unsigned got;
} locals[LOCALS];

struct peer {
    struct delivery_peer peer;
    unsigned frames, plain, groups;
    char names[64]; /* of the last frame's groups */
} peers[PEERS];

static enum delivery_verdict take(struct delivery *on, struct origin *from, struct sub *sub,
                                  struct message *m)
{
    (void)on;
    (void)from;
    (void)m;
    struct local *l = (struct local *)sub->target;
    l->got += l->answer == DELIVERY_YES;
    return l->answer;
}

static bool send_frame(struct delivery *on, struct origin *from, struct account *a,
                       const struct delivery_frame *to, struct message *m)
{
    (void)on;
    (void)from;
    (void)a;
    (void)m;
    struct peer *p = (struct peer *)to->peer;
    size_t at = 0;
    p->frames++;
    p->plain += to->plain;
    p->groups += (unsigned)to->group_count;
    for (size_t i = 0; i < to->group_count; i++)
        at += (size_t)snprintf(p->names + at, sizeof p->names - at, "%.*s ", (int)to->groups[i].len,
                               (const char *)to->groups[i].ptr);
    return true;
}

static void open_world(void)
{
    static const struct delivery_ops local_ops = {.take = take}, remote_ops = {.send = send_frame};
    env = env_uv_new();
    epoch_domain_init(&epochs);
    epoch_reader_join(&loop.reader, &epochs);
    epoch_enter(&loop.reader);
    host = (struct delivery_host){.ops = {[DELIVERY_CLIENT] = &local_ops,
                                          [DELIVERY_ROUTE] = &remote_ops,
                                          [DELIVERY_LEAF] = &remote_ops,
                                          [DELIVERY_GATEWAY] = &remote_ops}};
    delivery_host_init(&host, env, 1);
    d = &host.per_loop[0];
    d->loop = &loop;
    account = account_new(SLICE_LIT("A"), SLICE_EMPTY, 1, 7, 1);
    memset(peers, 0, sizeof peers);
    for (int i = 0; i < LOCALS; i++)
        locals[i] = (struct local){.answer = DELIVERY_YES};
}

static void close_world(void)
{
    account_unref(account, &loop.reader);
    epoch_leave(&loop.reader);
    while (epoch_collect(&loop.reader, 1000) > 0)
        ;
    delivery_host_free(&host);
    epoch_reader_leave(&loop.reader);
    epoch_domain_close(&epochs);
    env_uv_free(env);
}

static struct sub *subscribe(void *target, enum delivery_kind kind, const char *subject, const char *queue,
                             const char *sid, uint16_t weight)
{
    struct sub *s = sub_new(slice_str(subject), slice_str(queue), slice_str(sid), target);
    delivery_set_kind(s, kind);
    if (queue[0] != '\0')
        s->weight = weight;
    if (kind >= DELIVERY_ROUTE)
        s->flags |= SUB_REMOTE;
    CU_ASSERT_EQUAL(sublist_insert(account->sublist, &loop.reader, s), 0);
    return s;
}

static void local_sub(int i, const char *subject, const char *queue)
{
    subscribe(&locals[i], DELIVERY_CLIENT, subject, queue, "1", 1);
}

static void peer_sub(int i, enum delivery_kind kind, const char *subject, const char *queue, uint16_t weight)
{
    peers[i].peer.kind = kind;
    subscribe(&peers[i].peer, kind, subject, queue, "", weight);
}

static uint32_t publish(struct origin *from, const char *subject)
{
    struct message_sizes sizes;
    struct message m = {.subject = slice_str(subject), .data = SLICE_LIT("hello")};
    message_sizes(&m, &sizes);
    return delivery_publish(d, from, account, &m);
}

/* ---- section 6.2 ---- */

static void test_where_it_may_go(void)
{
    open_world();
    local_sub(0, "x", "");
    peer_sub(0, DELIVERY_ROUTE, "x", "", 1);
    peer_sub(1, DELIVERY_LEAF, "x", "", 1);
    peer_sub(2, DELIVERY_LEAF, "x", "", 1);
    peers[2].peer.spoke = true;
    static const unsigned want[FROM_KINDS][4] = {
        [FROM_CLIENT] = {1, 1, 1, 1},  [FROM_INTERNAL] = {1, 1, 1, 1}, [FROM_ROUTE] = {1, 0, 1, 0},
        [FROM_GATEWAY] = {1, 1, 1, 1}, [FROM_LEAF] = {1, 1, 1, 1},     [FROM_SPOKE] = {1, 0, 1, 1},
    };
    for (int from = 0; from < FROM_KINDS; from++) {
        locals[0].got = peers[0].frames = peers[1].frames = peers[2].frames = 0;
        struct origin o = {.from = (enum delivery_from)from};
        uint32_t taken = publish(&o, "x");
        CU_ASSERT_EQUAL(locals[0].got, want[from][0]);
        for (int i = 0; i < 3; i++)
            CU_ASSERT_EQUAL(peers[i].frames, want[from][i + 1]);
        CU_ASSERT_EQUAL(taken, want[from][0] + want[from][1] + want[from][2] + want[from][3]);
    }
    struct origin answer = {.from = FROM_ROUTE, .self = &peers[0].peer, .imported = true};
    CU_ASSERT_EQUAL(publish(&answer, "x"), 4); /* for another account: who has asked may be anywhere */
    close_world();
}

/* A connection gets one frame, however many of its subscriptions match, with all groups that chose it. */
static void test_one_frame(void)
{
    open_world();
    peer_sub(0, DELIVERY_ROUTE, "x.*", "", 1);
    peer_sub(0, DELIVERY_ROUTE, "x.>", "", 1);
    peer_sub(0, DELIVERY_ROUTE, "x.y", "q1", 1);
    peer_sub(0, DELIVERY_ROUTE, "x.y", "q2", 3);
    struct origin o = {.from = FROM_CLIENT};
    CU_ASSERT_EQUAL(publish(&o, "x.y"), 1);
    CU_ASSERT_EQUAL(peers[0].frames, 1);
    CU_ASSERT_EQUAL(peers[0].plain, 1);
    CU_ASSERT_EQUAL(peers[0].groups, 2);
    CU_ASSERT(strstr(peers[0].names, "q1") != NULL && strstr(peers[0].names, "q2") != NULL);
    close_world();
}

/* More connections than the list has room for at first, twice. */
static void test_many_peers(void)
{
    enum { MANY = 100 };
    struct peer *many = calloc(MANY, sizeof *many);
    open_world();
    for (int i = 0; i < MANY; i++) {
        many[i].peer.kind = DELIVERY_LEAF;
        subscribe(&many[i].peer, DELIVERY_LEAF, "x", "", "", 1);
        subscribe(&many[i].peer, DELIVERY_LEAF, "*", "", "", 1);
    }
    struct origin o = {.from = FROM_CLIENT};
    CU_ASSERT_EQUAL(publish(&o, "x"), MANY);
    CU_ASSERT_EQUAL(publish(&o, "x"), MANY);
    for (int i = 0; i < MANY; i++)
        CU_ASSERT_EQUAL(many[i].frames, 2);
    close_world();
    free(many);
}

/* ---- section 6.5 ---- */

static void test_not_back_home(void)
{
    open_world();
    for (int i = 0; i < 3; i++)
        peer_sub(i, DELIVERY_LEAF, "x", "", 1);
    peers[1].peer.cluster = SLICE_LIT("east");
    struct origin o = {.from = FROM_LEAF, .self = &peers[0].peer, .cluster = SLICE_LIT("east")};
    publish(&o, "x");
    CU_ASSERT_EQUAL(peers[0].frames, 0); /* the connection itself */
    CU_ASSERT_EQUAL(peers[1].frames, 0); /* its cluster */
    CU_ASSERT_EQUAL(peers[2].frames, 1);
    o.imported = true; /* another account: the same cluster may have it */
    publish(&o, "x");
    CU_ASSERT_EQUAL(peers[1].frames, 1);
    o = (struct origin){.from = FROM_LEAF, .self = &peers[0].peer}; /* without names: two clusters */
    publish(&o, "x");
    CU_ASSERT_EQUAL(peers[0].frames, 0);
    CU_ASSERT_EQUAL(peers[2].frames, 3);
    close_world();
}

/* ---- section 6.4 ---- */

static void test_next_member_when_one_refuses(void)
{
    open_world();
    for (int i = 0; i < LOCALS; i++)
        local_sub(i, "x", "q");
    for (int i = 0; i < LOCALS - 1; i++)
        locals[i].answer = DELIVERY_NO;
    struct origin o = {.from = FROM_CLIENT};
    for (int i = 0; i < 20; i++)
        CU_ASSERT_EQUAL(publish(&o, "x"), 1);
    CU_ASSERT_EQUAL(locals[LOCALS - 1].got, 20);
    locals[LOCALS - 1].answer = DELIVERY_NO;
    CU_ASSERT_EQUAL(publish(&o, "x"), 0);
    close_world();
}

/* Members count as often as they weigh. */
static void test_weights(void)
{
    open_world();
    local_sub(0, "x", "q");
    peer_sub(0, DELIVERY_ROUTE, "x", "q", 9);
    struct origin o = {.from = FROM_CLIENT};
    for (int i = 0; i < 1000; i++)
        CU_ASSERT_EQUAL(publish(&o, "x"), 1);
    CU_ASSERT_EQUAL(locals[0].got + peers[0].frames, 1000);
    CU_ASSERT(locals[0].got > 50 && locals[0].got < 170);
    close_world();
}

/* Who is behind a leaf connection is asked when there is nobody nearer. */
static void test_leafs_are_the_last_resort(void)
{
    open_world();
    peer_sub(0, DELIVERY_LEAF, "x", "q", 5);
    peer_sub(1, DELIVERY_ROUTE, "x", "q", 1);
    struct origin o = {.from = FROM_CLIENT};
    for (int i = 0; i < 50; i++)
        publish(&o, "x");
    CU_ASSERT_EQUAL(peers[0].frames, 0);
    CU_ASSERT_EQUAL(peers[1].frames, 50);
    struct sub *behind = subscribe(&peers[2].peer, DELIVERY_ROUTE, "y", "q", "west", 1);
    behind->flags |= DELIVERY_SUB_LEAF_ORIGIN;
    peers[2].peer.kind = DELIVERY_ROUTE;
    CU_ASSERT_EQUAL(publish(&o, "y"), 1);
    CU_ASSERT_EQUAL(peers[2].frames, 1);
    o = (struct origin){.from = FROM_LEAF, .cluster = SLICE_LIT("west")};
    o.groups = &(slice){(const uint8_t *)"q", 1};
    o.group_count = 1;
    CU_ASSERT_EQUAL(publish(&o, "y"), 0); /* it is where the message comes from */
    close_world();
}

/* A route has chosen this server: only members here, and only the groups that it names. */
static void test_groups_of_a_frame(void)
{
    open_world();
    local_sub(0, "x", "q1");
    local_sub(1, "x", "q2");
    peer_sub(0, DELIVERY_ROUTE, "x", "q1", 9);
    slice q1 = SLICE_LIT("q1");
    struct origin o = {.from = FROM_ROUTE, .groups = &q1, .group_count = 1};
    for (int i = 0; i < 20; i++)
        CU_ASSERT_EQUAL(publish(&o, "x"), 1);
    CU_ASSERT_EQUAL(locals[0].got, 20);
    CU_ASSERT_EQUAL(locals[1].got, 0);
    locals[0].answer = DELIVERY_NO; /* it has just left: another route gets it */
    CU_ASSERT_EQUAL(publish(&o, "x"), 1);
    CU_ASSERT_EQUAL(peers[0].frames, 1);
    o.group_count = 0;
    CU_ASSERT_EQUAL(publish(&o, "x"), 0);
    close_world();
}

/* ---- gateways ---- */

static void gateway_sub(int i, const char *subject, const char *queue, int64_t distance)
{
    peers[i].peer.kind = DELIVERY_GATEWAY;
    peers[i].peer.distance = distance;
    subscribe(&peers[i].peer, DELIVERY_ROUTE, subject, queue, "", 1);
}

static void test_what_goes_to_gateways(void)
{
    open_world();
    gateway_sub(0, "x", "", 1);
    static const bool may[FROM_KINDS] = {
        [FROM_CLIENT] = true, [FROM_INTERNAL] = true, [FROM_LEAF] = true, [FROM_SPOKE] = true};
    for (int from = 0; from < FROM_KINDS; from++) {
        struct origin o = {.from = (enum delivery_from)from};
        CU_ASSERT_EQUAL(publish(&o, "x"), may[from]);
    }
    struct origin answer = {.from = FROM_GATEWAY, .answer = true};
    CU_ASSERT_EQUAL(publish(&answer, "x"), 1);
    struct origin imported = {.from = FROM_GATEWAY, .imported = true}; /* an answer for another account */
    CU_ASSERT_EQUAL(publish(&imported, "x"), 1);
    close_world();
}

static void test_the_nearest_cluster_serves_a_group(void)
{
    open_world();
    gateway_sub(0, "x", "q1", 30);
    gateway_sub(1, "x", "q1", 10);
    gateway_sub(2, "x", "q1", 20);
    gateway_sub(2, "x", "q2", 20);
    struct origin o = {.from = FROM_CLIENT};
    CU_ASSERT_EQUAL(publish(&o, "x"), 2);
    CU_ASSERT_STRING_EQUAL(peers[1].names, "q1 ");
    CU_ASSERT_STRING_EQUAL(peers[2].names, "q2 ");
    peer_sub(3, DELIVERY_LEAF, "x", "q1", 1);
    local_sub(0, "x", "q2");
    CU_ASSERT_EQUAL(publish(&o, "x"), 2); /* what this cluster has comes first */
    CU_ASSERT_EQUAL(peers[3].frames, 1);
    CU_ASSERT_EQUAL(locals[0].got, 1);
    CU_ASSERT_EQUAL(peers[1].frames + peers[2].frames, 2);
    close_world();
}

static void guess(void *ctx, struct delivery *on, struct account *a, slice subject)
{
    (void)a;
    if (!slice_eq_str(subject, "known to be unwanted"))
        delivery_collect(on, ctx);
}

static void test_gateways_that_have_not_asked(void)
{
    open_world();
    peers[0].peer.kind = DELIVERY_GATEWAY;
    host.gateways = guess;
    host.gateways_ctx = &peers[0].peer;
    struct origin o = {.from = FROM_CLIENT};
    CU_ASSERT_EQUAL(publish(&o, "x"), 0);
    host.gateways_optimistic = true;
    CU_ASSERT_EQUAL(publish(&o, "x"), 1);
    CU_ASSERT_EQUAL(publish(&o, "known to be unwanted"), 0);
    o.from = FROM_ROUTE;
    CU_ASSERT_EQUAL(publish(&o, "x"), 0);
    close_world();
}

static void test_an_answer_knows_its_way(void)
{
    open_world();
    local_sub(0, "ask", "");
    local_sub(1, "inbox", "");
    gateway_sub(0, "_GR_.>", "", 0);
    peers[0].peer.answers = true;
    struct message_sizes sizes;
    struct message m = {.subject = SLICE_LIT("ask"),
                        .reply = SLICE_LIT("inbox"),
                        .mapped_reply = SLICE_LIT("_GR_.aaaaaa.bbbbbb.inbox")};
    message_sizes(&m, &sizes);
    struct origin gateway = {.from = FROM_GATEWAY};
    CU_ASSERT_EQUAL(delivery_publish(d, &gateway, account, &m), 1);
    struct origin other = {.from = FROM_CLIENT, .self = &locals[1]};
    CU_ASSERT_EQUAL(publish(&other, "inbox"), 1);
    CU_ASSERT_EQUAL(locals[1].got, 1); /* it was not asked */
    struct origin responder = {.from = FROM_CLIENT, .self = &locals[0]};
    CU_ASSERT_EQUAL(publish(&responder, "inbox"), 1);
    CU_ASSERT_EQUAL(locals[1].got, 1);
    CU_ASSERT_EQUAL(peers[0].frames, 1);
    loop.now += INT64_C(2000000000);
    CU_ASSERT_EQUAL(publish(&responder, "inbox"), 1);
    CU_ASSERT_EQUAL(locals[1].got, 2);
    CU_ASSERT_EQUAL(host.reply_map_count, 0);
    close_world();
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_where_it_may_go),
    UNIT_TEST(test_one_frame),
    UNIT_TEST(test_many_peers),
    UNIT_TEST(test_not_back_home),
    UNIT_TEST(test_next_member_when_one_refuses),
    UNIT_TEST(test_weights),
    UNIT_TEST(test_leafs_are_the_last_resort),
    UNIT_TEST(test_groups_of_a_frame),
    UNIT_TEST(test_what_goes_to_gateways),
    UNIT_TEST(test_the_nearest_cluster_serves_a_group),
    UNIT_TEST(test_gateways_that_have_not_asked),
    UNIT_TEST(test_an_answer_knows_its_way),
};
UNIT_MAIN("delivery", tests)
