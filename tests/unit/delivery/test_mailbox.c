/* Letters between real loops: order, bounds, and an end while others still send. */
#include "unit.h"
#include "delivery/internal_sub.h"
#include "net/env_uv.h"

#include <semaphore.h>
#include <stdlib.h>
#include <unistd.h>

#define SENDERS 3
#define EACH    20000
#define LARGE   20000 /* bytes: shared, not copied */

static struct env *env;
static struct epoch_domain epochs;
static struct epoch_reader control;
static struct net_loops *loops;
static struct delivery_host host;
static struct account *account;

struct reader {
    struct internal_sub box; /* first */
    struct net_task resume;  /* its function is set while it is posted */
    struct epoch_node dead;
    struct sub *sub;
    unsigned next[SENDERS]; /* expected of each */
    unsigned got, expected, refusals;
    bool in_order;
    const void *peeked[2]; /* the next two messages, if mailbox_peek has shown them */
    unsigned peeks;        /* that came true */
    sem_t all, gone;
} reader;

static void on_loop(struct net_loop *l, void *ctx)
{
    (void)ctx;
    delivery_on(&host, l)->loop = l;
}

/* [loop 0] Now and then it has no time. */
static void resume(struct net_task *task, struct net_loop *l)
{
    (void)l;
    task->fn = NULL;
    internal_sub_resume(&reader.box);
}

static bool on_internal_msg(struct internal_sub *box, const struct internal_msg *l)
{
    struct reader *r = (struct reader *)box;
    unsigned what[2];
    if (++r->refusals % 1000 == 0) {
        if (r->resume.fn == NULL) {
            r->resume.fn = resume;
            net_post(box->mail.owner, &r->resume);
        }
        return false;
    }
    memcpy(what, l->data.ptr, sizeof what);
    r->in_order = r->in_order && r->next[what[0]] == what[1] && l->tag == 77;
    r->next[what[0]] = what[1] + 1;
    const void *next = mailbox_peek(&box->mail, 0);
    r->in_order = r->in_order && (r->peeked[0] == NULL || r->peeked[0] == l) &&
                  (r->peeked[1] == NULL || r->peeked[1] == next);
    r->peeks += r->peeked[0] != NULL;
    r->peeked[0] = next;
    r->peeked[1] = mailbox_peek(&box->mail, 1);
    if (++r->got == r->expected)
        sem_post(&r->all);
    return true;
}

static void dead(struct epoch_node *n)
{
    (void)n;
    sem_post(&reader.gone);
}

static void box_gone(struct internal_sub *box)
{
    epoch_retire(&box->mail.owner->reader, &reader.dead, dead);
}

struct call {
    struct net_task task;
    void (*fn)(struct net_loop *l);
    sem_t done;
};

static void run_call(struct net_task *task, struct net_loop *l)
{
    struct call *c = (struct call *)task;
    c->fn(l);
    sem_post(&c->done);
}

static void call_on(unsigned loop, void (*fn)(struct net_loop *l))
{
    struct call c = {.task = {.fn = run_call}, .fn = fn};
    sem_init(&c.done, 0, 0);
    net_post(&loops->loops[loop], &c.task);
    while (sem_wait(&c.done) != 0)
        ;
    sem_destroy(&c.done);
}

static size_t max_count;
static unsigned expected; /* letters, until `all` is posted */

static void open_box(struct net_loop *l)
{
    reader = (struct reader){.expected = expected, .in_order = true};
    sem_init(&reader.all, 0, 0);
    sem_init(&reader.gone, 0, 0);
    internal_sub_init(&reader.box, delivery_on(&host, l), max_count, (size_t)1 << 30, on_internal_msg);
    reader.sub = internal_sub_subscribe(&reader.box, account, SLICE_LIT("in.*"), SLICE_EMPTY, 77);
    CU_ASSERT_PTR_NOT_NULL_FATAL(reader.sub);
}

static void close_box(struct net_loop *l)
{
    (void)l;
    internal_sub_unsubscribe(&reader.box, account, reader.sub);
    internal_sub_close(&reader.box, box_gone);
}

static void open_world(size_t most, unsigned letters)
{
    int err = 0;
    env = env_uv_new();
    max_count = most;
    expected = letters;
    epoch_domain_init(&epochs);
    epoch_reader_join(&control, &epochs);
    host = (struct delivery_host){.ops = {[DELIVERY_MAILBOX] = &internal_sub_ops}};
    delivery_host_init(&host, env, SENDERS + 1);
    account = account_new(SLICE_LIT("A"), SLICE_EMPTY, 1, 7, SENDERS + 1);
    struct net_loops_config config = {.count = SENDERS + 1, .epochs = &epochs, .loop_start = on_loop};
    loops = net_loops_new(env, &config, &err);
    CU_ASSERT_PTR_NOT_NULL_FATAL(loops);
    call_on(0, open_box);
}

static void close_world(void)
{
    call_on(0, close_box);
    net_loops_stop(loops);
    net_loops_join(loops);
    net_loops_free(loops);
    account_unref(account, &control);
    epoch_reader_leave(&control);
    epoch_domain_close(&epochs);
    CU_ASSERT_EQUAL(sem_trywait(&reader.gone), 0);
    delivery_host_free(&host);
    env_uv_free(env);
}

/* ---- senders ---- */

struct sender {
    struct net_task task;
    unsigned index, next;
    uint32_t taken;
    bool once; /* send all in one turn, whatever becomes of them */
    sem_t done;
};

static uint8_t large[LARGE];

static void send_some(struct net_task *task, struct net_loop *l)
{
    struct sender *s = (struct sender *)task;
    struct delivery *d = delivery_on(&host, l);
    struct origin from = {.from = FROM_INTERNAL};
    for (unsigned i = 0; (s->once || i < 100) && s->next < EACH; i++) {
        unsigned what[2 + LARGE / sizeof(unsigned)];
        size_t size = s->next % 100 == 99 && !s->once ? sizeof what : 2 * sizeof(unsigned);
        memcpy(what + 2, large, LARGE);
        what[0] = s->index;
        what[1] = s->next;
        struct message_sizes sizes;
        struct message m = {.subject = SLICE_LIT("in.x"), .data = slice_make(what, size)};
        message_sizes(&m, &sizes);
        s->taken += delivery_publish(d, &from, account, &m);
        s->next++;
    }
    if (s->next == EACH)
        sem_post(&s->done);
    else
        net_post(l, &s->task);
}

static void start_senders(struct sender *s, bool once)
{
    for (unsigned i = 0; i < SENDERS; i++) {
        s[i] = (struct sender){.task = {.fn = send_some}, .index = i, .once = once};
        sem_init(&s[i].done, 0, 0);
        net_post(&loops->loops[i + 1], &s[i].task);
    }
}

static uint32_t wait_senders(struct sender *s)
{
    uint32_t taken = 0;
    for (unsigned i = 0; i < SENDERS; i++) {
        while (sem_wait(&s[i].done) != 0)
            ;
        taken += s[i].taken;
        sem_destroy(&s[i].done);
    }
    return taken;
}

static void test_order_of_each_sender(void)
{
    struct sender s[SENDERS];
    open_world(SIZE_MAX, SENDERS * EACH);
    start_senders(s, false);
    CU_ASSERT_EQUAL(wait_senders(s), SENDERS * EACH);
    while (sem_wait(&reader.all) != 0)
        ;
    CU_ASSERT(reader.in_order);
    close_world();
}

static void hold_up(struct net_loop *l)
{
    struct sender s[SENDERS];
    (void)l;
    start_senders(s, true);
    CU_ASSERT_EQUAL(wait_senders(s), 1000);
}

static void nothing(struct net_loop *l)
{
    (void)l;
}

/* A full box refuses, and takes again when it has been read. */
static void test_full(void)
{
    struct sender s[SENDERS];
    open_world(1000, 1000);
    call_on(0, hold_up); /* the reader has no turn meanwhile */
    while (sem_wait(&reader.all) != 0)
        ;
    for (int i = 0; i < 20; i++)
        call_on(0, nothing);
    CU_ASSERT_EQUAL(reader.got, 1000);
    CU_ASSERT_EQUAL(reader.peeks, 999); /* All of them were there before the first was taken. */
    start_senders(s, false);
    CU_ASSERT(wait_senders(s) > 0);
    close_world();
}

/* Closed while three loops send to it: the rest is dropped, nothing is read afterwards. */
static void test_closed_under_fire(void)
{
    struct sender s[SENDERS];
    open_world(SIZE_MAX, SENDERS * EACH);
    start_senders(s, false);
    usleep(2000);
    close_world();
    for (unsigned i = 0; i < SENDERS; i++)
        sem_destroy(&s[i].done);
}

static const struct unit_test tests[] = {UNIT_TEST(test_order_of_each_sender), UNIT_TEST(test_full),
                                         UNIT_TEST(test_closed_under_fire)};
UNIT_MAIN("mailbox", tests)
