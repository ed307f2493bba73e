/* group_rig.h: a stream with three replicas. Their log is a list that gives its entries when the test says
 * so, and what they say to each other arrives in the next turn. */
#ifndef TESTS_GROUP_RIG_H
#define TESTS_GROUP_RIG_H

#include "jetstream/group_log/stream_group.h"
#include "unit/jetstream/stream/stream_rig.h"

#define GROUP_SYNC "$JSC.SYNC.x"

enum { REPLICAS = 3, LOG_MAX = 300, MAIL_MAX = 3000 };

struct world;

/* Of groups that are made from now on. Without `group_decides` they behave as Go servers do. */
static bool group_one_by_one, group_tells_sources, group_decides;

struct replica {
    struct world *w;
    struct stream_rig rig;
    struct stream_group *group;
    struct byte_buf draft; /* of the next snapshot */
    uint64_t draft_index;
    struct byte_buf state; /* the last snapshot */
    uint64_t state_index, applied;
    unsigned given_away, snapshots;
    bool busy; /* others catch up: a snapshot has to be forced */
    unsigned tries;
    char trouble[200], said[1500]; /* the last words */
};

/* On its way from one replica to the others. */
struct group_mail {
    int from;
    struct byte_buf subject, reply, body;
};

struct world {
    struct replica replicas[REPLICAS];
    struct {
        uint64_t index;
        uint8_t type;
        struct byte_buf data;
    } log[LOG_MAX];
    size_t proposed, committed;
    uint64_t index;
    bool apart; /* each entry gets an index of its own */
    bool full;  /* the log takes nothing */
    struct ledger outstanding;
    struct group_mail mail[MAIL_MAX];
    size_t mailed, delivered;
    unsigned cut;     /* replicas that nobody hears, and that hear nobody: a bit each */
    size_t lost;      /* the message with that number does not arrive; 0: all do */
    char asked[1000]; /* the last request for messages */
};

/* ---- what the group wants ---- */

static inline enum raft_rc propose(void *ctx, uint64_t term, const struct raft_entry *entries, size_t count)
{
    struct world *w = ((struct replica *)ctx)->w;
    (void)term;
    if (w->full)
        return RAFT_NO_MEMORY;
    CU_ASSERT_FATAL(w->proposed + count <= LOG_MAX);
    w->index++;
    for (size_t i = 0; i < count; i++) {
        w->index += w->apart && i > 0;
        w->log[w->proposed].index = w->index;
        w->log[w->proposed].type = entries[i].type;
        buf_slice(&w->log[w->proposed++].data, entries[i].data);
    }
    return RAFT_OK;
}

static inline void applied(void *ctx, uint64_t processed, uint64_t up_to)
{
    (void)processed;
    ((struct replica *)ctx)->applied = up_to;
}

static inline enum raft_rc snapshot(void *ctx, slice state, bool force)
{
    struct replica *r = ctx;
    r->tries++;
    if (r->busy && !force)
        return RAFT_SNAPSHOT_BUSY;
    r->snapshots++;
    r->state.len = 0;
    r->state_index = r->applied;
    buf_slice(&r->state, state);
    return RAFT_OK;
}

static inline enum raft_rc draft(void *ctx, slice state)
{
    struct replica *r = ctx;
    r->tries++;
    if (r->busy)
        return RAFT_SNAPSHOT_BUSY;
    r->draft.len = 0;
    r->draft_index = r->applied;
    buf_slice(&r->draft, state);
    return RAFT_OK;
}

static inline void save_pending_snapshot(void *ctx)
{
    struct replica *r = ctx;
    r->snapshots++;
    r->state.len = 0;
    r->state_index = r->draft_index;
    buf_slice(&r->state, buf_view(&r->draft));
}

static inline void purged(void *ctx, const struct entry_purge *p, const struct js_failure *why,
                          uint64_t count)
{
    struct replica *r = ctx;
    snprintf(r->said, sizeof r->said, "%.*s purged %d %s", (int)p->requester.reply.len,
             (const char *)slice_ptr(p->requester.reply), (int)count, why == NULL ? "" : why->text);
}

static inline void removed(void *ctx, const struct entry_remove *e, const struct js_failure *why)
{
    struct replica *r = ctx;
    snprintf(r->said, sizeof r->said, "%.*s removed %s", (int)e->requester.reply.len,
             (const char *)slice_ptr(e->requester.reply), why == NULL ? "" : why->text);
}

static inline void trouble(void *ctx, enum stream_group_trouble t, const char *why)
{
    struct replica *r = ctx;
    snprintf(r->trouble, sizeof r->trouble, "%s: %s", t == STREAM_GROUP_RESET ? "reset" : "broken", why);
}

static inline bool has_leader(void *ctx)
{
    (void)ctx;
    return true;
}

static inline bool may_extend(void *ctx)
{
    (void)ctx;
    return group_decides;
}

static inline void step_down(void *ctx)
{
    ((struct replica *)ctx)->given_away++;
}

static inline void pause_it(void *ctx, bool on)
{
    (void)ctx;
    (void)on;
}

static inline void wake(void *ctx)
{
    (void)ctx; /* turns are taken until nothing changes */
}

/* ---- what replicas say to each other ---- */

static inline void hear(void *ctx, slice subject, bool on)
{
    (void)ctx;
    (void)subject;
    (void)on;
}

static inline void tell(void *ctx, slice subject, slice reply, slice body)
{
    struct replica *r = ctx;
    struct world *w = r->w;
    CU_ASSERT_FATAL(w->mailed < MAIL_MAX);
    struct group_mail *m = &w->mail[w->mailed++];
    m->from = (int)(r - w->replicas);
    buf_slice(&m->subject, subject);
    buf_slice(&m->reply, reply);
    buf_slice(&m->body, body);
    if (slice_eq_str(subject, GROUP_SYNC))
        snprintf(w->asked, sizeof w->asked, "%.*s", (int)body.len, (const char *)slice_ptr(body));
}

static inline void random_bytes(void *ctx, void *buf, size_t len)
{
    memset(buf, 10 + (int)(((struct replica *)ctx) - ((struct replica *)ctx)->w->replicas), len);
}

static inline void say(void *ctx, int level, const char *line)
{
    (void)ctx;
    (void)level;
    (void)line;
}

/* ---- life ---- */

static inline void new_group(struct replica *r)
{
    const struct stream_group_options o = {
        .sink = {.ctx = r,
                 .propose = propose,
                 .applied = applied,
                 .snapshot = snapshot,
                 .draft = draft,
                 .save_pending_snapshot = save_pending_snapshot,
                 .purged = purged,
                 .removed = removed,
                 .trouble = trouble,
                 .has_leader = has_leader,
                 .may_extend = may_extend,
                 .step_down = step_down,
                 .pause = pause_it,
                 .wake = wake},
        .link = {.ctx = r, .subscribe = hear, .send = tell, .random = random_bytes, .log = say},
        .self = "server01",
        .sync = SLICE_LIT(GROUP_SYNC),
        .decides = group_decides,
        .one_by_one = group_one_by_one,
        .snapshots_sources = group_tells_sources,
        .outstanding = &r->w->outstanding};
    r->group = stream_group_new(&o);
    CU_ASSERT_PTR_NOT_NULL_FATAL(r->group);
    stream_group_informed(r->group, 1, false);
}

static inline void deliver(struct world *w)
{
    while (w->delivered < w->mailed) {
        const struct group_mail *m = &w->mail[w->delivered++];
        for (int k = 0; k < REPLICAS; k++) {
            if (k != m->from && (w->cut & (1u << k | 1u << m->from)) == 0 && w->delivered != w->lost)
                stream_group_message(w->replicas[k].group, buf_view(&m->subject), buf_view(&m->reply),
                                     buf_view(&m->body), w->replicas[0].rig.now);
        }
    }
}

static inline void turns(struct world *w)
{
    for (int i = 0; i < 6; i++) {
        for (int k = 0; k < REPLICAS; k++)
            stream_group_turn(w->replicas[k].group, w->replicas[0].rig.now);
        deliver(w);
    }
}

static inline void start(struct world *w, const char *members)
{
    memset(w, 0, sizeof *w);
    ledger_init(&w->outstanding, 64 << 20);
    for (int k = 0; k < REPLICAS; k++) {
        struct replica *r = &w->replicas[k];
        r->w = w;
        new_group(r);
        const struct stream_log log = stream_group_log(r->group);
        rig_start_log(&r->rig, members, "file", &log);
        stream_group_join(r->group, r->rig.stream);
    }
    stream_group_on_leader_change(w->replicas[0].group, true, 1);
    turns(w);
}

/* One index of the log to a replica; what it had already is passed over. */
static inline void give(struct world *w, struct replica *r, size_t from, size_t to)
{
    struct raft_entry list[LOG_MAX];
    for (size_t i = from; i < to;) {
        uint64_t index = w->log[i].index;
        size_t n = 0;
        for (; i < to && w->log[i].index == index; i++)
            list[n++] = (struct raft_entry){w->log[i].type, buf_view(&w->log[i].data)};
        stream_group_committed(r->group, index, list, n, NULL);
    }
}

/* All that was proposed, to all replicas. */
static inline void commit(struct world *w)
{
    turns(w);
    while (w->committed < w->proposed) {
        size_t from = w->committed;
        w->committed = w->proposed;
        for (int k = 0; k < REPLICAS; k++)
            give(w, &w->replicas[k], from, w->committed);
        turns(w);
    }
}

/* Another one leads from here on; what the old one has not proposed yet is lost. */
static inline void choose(struct world *w, int leader, uint64_t term)
{
    w->index++;
    for (int k = 0; k < REPLICAS; k++) {
        if (k != leader)
            stream_group_on_leader_change(w->replicas[k].group, false, 0);
        stream_group_committed(w->replicas[k].group, w->index, NULL, 0, NULL);
    }
    turns(w);
    stream_group_on_leader_change(w->replicas[leader].group, true, term);
    turns(w);
}

/* As another server proposes. */
static inline void inject(struct world *w, const struct byte_buf *b)
{
    const struct raft_entry e = {RAFT_NORMAL, buf_view(b)};
    (void)propose(&w->replicas[0], 1, &e, 1);
    commit(w);
}

/* A replica ends and begins again, from its last snapshot, the store that it has, and the log. */
static inline void restart(struct world *w, int k)
{
    struct replica *r = &w->replicas[k];
    struct stream_config c = {0};
    size_t from = 0;
    CU_ASSERT_FATAL(stream_config_copy(&c, stream_config(r->rig.stream)));
    stream_group_free(r->group);
    rig_down(&r->rig);
    new_group(r);
    r->rig.log_of = stream_group_log(r->group);
    rig_up(&r->rig, &c);
    stream_config_free(&c);
    stream_group_join(r->group, r->rig.stream);
    if (r->state.len > 0)
        stream_group_state(r->group, r->state_index, buf_view(&r->state));
    while (from < w->committed && r->state.len > 0 && w->log[from].index <= r->state_index)
        from++;
    give(w, r, from, w->committed);
    turns(w);
}

static inline const char *state(struct replica *r)
{
    static const struct step ask = {"?state all", NULL, NULL, NULL};
    return rig_ask(&r->rig, &ask);
}

/* They are alike, to the bytes of each message, and count alike. */
static inline void equal(struct world *w)
{
    struct stream_group_status a, b;
    struct store_state st;
    struct store_msg m, n;
    stream_group_status(w->replicas[0].group, &a);
    store_state(stream_store(w->replicas[0].rig.stream), &st);
    for (int k = 1; k < REPLICAS; k++) {
        stream_group_status(w->replicas[k].group, &b);
        CU_ASSERT_EQUAL(a.failed, b.failed);
        CU_ASSERT_STRING_EQUAL(state(&w->replicas[0]), state(&w->replicas[k]));
        for (uint64_t seq = st.first; seq <= st.last; seq++) {
            enum store_rc rc = store_load(stream_store(w->replicas[0].rig.stream), seq, &m);
            CU_ASSERT_EQUAL(rc, store_load(stream_store(w->replicas[k].rig.stream), seq, &n));
            if (rc == STORE_OK)
                CU_ASSERT(m.ts == n.ts && slice_eq(m.subject, n.subject) && slice_eq(m.hdr, n.hdr) &&
                          slice_eq(m.data, n.data));
        }
    }
}

static inline void stop(struct world *w)
{
    for (int k = 0; k < REPLICAS; k++) {
        stream_group_free(w->replicas[k].group);
        rig_stop(&w->replicas[k].rig);
        buf_free(&w->replicas[k].state);
        buf_free(&w->replicas[k].draft);
    }
    for (size_t i = 0; i < w->proposed; i++)
        buf_free(&w->log[i].data);
    for (size_t i = 0; i < w->mailed; i++) {
        buf_free(&w->mail[i].subject);
        buf_free(&w->mail[i].reply);
        buf_free(&w->mail[i].body);
    }
}

static inline void put(struct world *w, int leader, const char *subject, const char *hdr, const char *data)
{
    for (int k = 0; k < REPLICAS; k++) /* one clock */
        w->replicas[k].rig.now = w->replicas[leader].rig.now;
    rig_publish(&w->replicas[leader].rig, subject, hdr, data);
}

#define SAYS(text, part) CU_ASSERT_PTR_NOT_NULL(strstr(text, part))
#define IS(replica, what) \
    CU_ASSERT_STRING_EQUAL(rig_ask(&(replica)->rig, &(const struct step){"?state", 0, 0, 0}), what)

#endif
