#include "jetstream/node/clustered/clustered_adopt.h"

#include "base/must.h"
#include "base/sync_exemption.h"
#include "jetstream/assignments/group_builder.h"
#include "jetstream/directory/account_dirs.h"
#include "jetstream/directory/adopt_list.h"
#include "jetstream/group_log/consumer_state_json.h"
#include "jetstream/node/clustered/clustered_accounts.h"
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/clustered/clustered_restored.h"
#include "jetstream/node/clustered/clustered_stored.h"
#include "jetstream/node/clustered/clustered_system.h"
#include "jetstream/node/recovery/recovery.h"

#define PREFIX "$SYS.JSC."
/* The body is that of meta_offer_write. */
#define OFFER "STREAM.ASSIGNMENT.ADOPT"
/* The body is the stream's creation time as a u64, followed by the body of CLUSTERED_CREATE_CONSUMER. */
#define OFFER_CONSUMER "CONSUMER.ASSIGNMENT.ADOPT"
/* The body is described in announcements.h. */
#define ANNOUNCE "ADOPTION.PENDING"
/* The body is the server's ID, and then the former one. */
#define RENAMED "SERVER.RENAMED"
/* The body is the former name of a server whose rename is complete. */
#define OLD_NAME "SERVER.OLD_NAME"

#define OFFER_PAUSE_MIN (NS_PER_SECOND / 4)
#define OFFER_PAUSE_MAX (2 * NS_PER_SECOND)
#define WARN_EVERY      (30 * NS_PER_SECOND)
#define ID_LEN          8

struct clustered_adoption {
    struct byte_buf list;
    struct adopt_index index;
    char former[ID_LEN + 1]; /* the ID before a rename; empty: none */
    /* Adoption is unfinished: an asset of an account with JetStream is still listed, or `former` is set. */
    bool undecided;
    int64_t offer_at, offer_pause, warn_at;
};

/* ---- offers ---- */

/* The parameters and the results of one step. */
struct progress {
    /* `current` says that the assignment table is up to date, and `offers` that this step sends offers to the
     * meta leader. */
    bool current, offers;
    struct byte_buf left;      /* The entries that stay on the list. */
    struct byte_buf announced; /* the next announcement */
};

static bool awaits_adoption(const struct js_clustered *c, const struct asset_stream *s,
                            const struct found_consumer *f)
{
    return !f->config.direct && f->offline[0] == '\0' && meta_engine_consumer(s, f->name) == NULL &&
           js_adopt_is_listed(c, &(struct asset_name){s->account, s->name, f->name});
}

/* Only a stream that has never had replicas can be an adopted one. Any other stream comes from this store's
 * old cluster, which may have deleted the listed consumers. */
bool js_adopt_has_consumers_for(const struct js_clustered *c, const struct asset_name *name)
{
    struct js_account *a = js_account_find(c->node, name->account);
    const struct asset_stream *s = meta_engine_stream(c->table, name->account, name->stream);
    if (a == NULL || s == NULL || group_has_log(&s->now->group) || s->now->group.holder.len > 0)
        return false;
    struct found_consumer *all = stored_read_consumers(js_stored(a), s->name);
    bool has = false;
    for (const struct found_consumer *f = all; f != NULL; f = f->next)
        has |= awaits_adoption(c, s, f);
    stored_free_consumers(all);
    return has;
}

/* Offers the listed consumers with their states, because the cluster has adopted their stream from another
 * server's store. */
static void offer_to_other_copy(struct js_clustered *c, struct js_account *a, const struct asset_stream *s)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    struct store_state copy = {0};
    enum store_rc rc =
        root_stream_state(&c->node->root, &(struct asset_name){s->account, s->name, SLICE_EMPTY}, &copy);
    struct found_consumer *all = stored_read_consumers(js_stored(a), s->name);
    for (struct found_consumer *f = all; f != NULL; f = f->next) {
        if (!awaits_adoption(c, s, f))
            continue;
        struct codec_out body = js_out();
        bool has_state = js_load_restored_again(a, &s->now->config, f) && rc == STORE_OK;
        if (has_state)
            consumer_state_json_limit(&f->state, copy.last_ts);
        has_state = has_state && codec_out_ok(&f->state);
        if (!has_state)
            log_wrn(c->node->options.log,
                    "JetStream consumer '%.*s > %.*s > %.*s' starts again, because its state cannot be read",
                    LOG_SLICE(s->account), LOG_SLICE(s->name), LOG_SLICE(f->name));
        meta_consumer_request_write(&body, s, f->name, f->created, &f->config,
                                    has_state ? codec_out_slice(&f->state) : SLICE_EMPTY);
        js_clustered_send(c, SLICE_LIT(CLUSTERED_CREATE_CONSUMER), &body);
    }
    stored_free_consumers(all);
}

/* Offers the listed consumers that the table lacks, and keeps them on the list. While the table lacks their
 * stream too, `s` is NULL and the offers name the stream's creation time. They follow the stream's offer at
 * once, because an interest stream drops messages while it has no consumers. Under limits retention a
 * consumer with one replica waits instead, because the copy that is adopted may lack its state. */
static void offer_consumers(struct js_clustered *c, struct js_account *a, const struct adopt_group *g,
                            const struct asset_stream *s, int64_t created, bool limits, struct byte_buf *left)
{
    const struct asset_stream named = {.account = g->account, .name = g->stream};
    struct found_consumer *all =
        g->consumers.count == 0 ? NULL : stored_read_consumers(js_stored(a), g->stream);
    uint8_t head[8];
    put_u64(head, (uint64_t)created);
    for (struct found_consumer *f = all; f != NULL; f = f->next) {
        if (!awaits_adoption(c, s != NULL ? s : &named, f))
            continue;
        adopt_list_add(left, g->account, g->stream, f->name);
        if (s == NULL && limits && f->config.num_replicas == 1)
            continue;
        struct codec_out body = js_out();
        if (f->config.num_replicas > 1)
            f->config.num_replicas = 0;
        codec_out_put(&body, s == NULL ? slice_make(head, sizeof head) : SLICE_EMPTY);
        meta_consumer_request_write(&body, &named, f->name, f->created, &f->config, SLICE_EMPTY);
        js_clustered_send(
            c, s == NULL ? SLICE_LIT(PREFIX OFFER_CONSUMER) : SLICE_LIT(CLUSTERED_CREATE_CONSUMER), &body);
    }
    stored_free_consumers(all);
}

/* Advances the entries of a stream that the table lacks. */
static void advance_stream(struct js_clustered *c, struct js_account *a, const struct adopt_group *g,
                           struct progress *p)
{
    const struct asset_name name = {.account = g->account, .stream = g->stream};
    struct stream_config config;
    int64_t created;
    if (!p->offers || names_get(&a->streams, g->stream) != NULL) {
        buf_slice(&p->left, g->entries);
        return;
    }
    if (js_stored_review(c, &name, NULL))
        return;
    if (root_read_stream(&c->node->root, &name, &created, &config) != META_GOOD) {
        buf_slice(&p->left, g->entries); /* The review has logged the disk's error. */
        return;
    }
    struct codec_out body = js_out();
    meta_offer_write(&body, g->account, g->stream, slice_str(c->self), created, &config);
    js_clustered_send(c, SLICE_LIT(PREFIX OFFER), &body);
    adopt_list_add(&p->left, g->account, g->stream, SLICE_EMPTY);
    offer_consumers(c, a, g, NULL, created, config.retention == RETENTION_LIMITS, &p->left);
    stream_config_free(&config);
}

/* Advances the list entries of a stream whose name the table already has. The stream itself was decided when
 * the table changed, so mainly its consumers are left. */
static void advance_consumers(struct js_clustered *c, struct js_account *a, const struct adopt_group *g,
                              const struct asset_stream *s, struct progress *p)
{
    const struct asset_name name = {.account = g->account, .stream = g->stream};
    if (g->has_stream && names_get(&a->streams, g->stream) == NULL && !js_stored_review(c, &name, NULL)) {
        buf_slice(&p->left, g->entries);
        if (p->offers &&
            js_time_ns(s->now->created) == stored_created(js_stored(a), g->stream, SLICE_EMPTY) &&
            js_adopt_has_consumers_for(c, &name))
            offer_to_other_copy(c, a, s);
    } else if (p->offers) {
        if (js_time_ns(s->now->created) == stored_created(js_stored(a), g->stream, SLICE_EMPTY))
            offer_consumers(c, a, g, s, 0, false, &p->left);
    } else {
        for (size_t i = 0; i < g->consumers.count; i++) {
            if (meta_engine_consumer(s, g->consumers.items[i].name) == NULL)
                adopt_list_add(&p->left, g->account, g->stream, g->consumers.items[i].name);
        }
    }
}

/* Advances the list entries of one stream. An account without JetStream keeps its entries, and does not count
 * as undecided. js_clustered_account triggers another step when the account arrives. */
static void advance_adoption(struct js_clustered *c, const struct adopt_group *g, struct progress *p)
{
    struct js_account *a =
        js_clustered_lacks_account(c, g->account) ? NULL : js_account_find(c->node, g->account);
    const struct asset_stream *s = meta_engine_stream(c->table, g->account, g->stream);
    bool on = a != NULL && a->state == JS_ACCOUNT_ON;
    size_t before = p->left.len;
    if (!on && p->offers)
        log_limited_key(c->node->options.log, LOG_WRN, g->account,
                        "JetStream does not run the stored streams of account '%.*s': the account is "
                        "missing, or has no JetStream",
                        LOG_SLICE(g->account));
    if (!on || !p->current)
        buf_slice(&p->left, g->entries);
    else if (s != NULL)
        advance_consumers(c, a, g, s, p);
    else if (g->has_stream)
        advance_stream(c, a, g, p);
    if (on && p->left.len > before && p->announced.len < ANNOUNCEMENT_MAX)
        adopt_list_add(&p->announced, g->account, g->stream, SLICE_EMPTY);
}

/* Makes `left` the list. If the file cannot be written, the list stays as it is. */
static enum store_rc replace_list(struct js_clustered *c, struct byte_buf *left)
{
    struct clustered_adoption *d = c->adoption;
    if (left->failed)
        return STORE_NO_MEMORY;
    enum store_rc rc = adopt_list_write(c->node->root.disk, c->node->dir, buf_view(left));
    if (rc != STORE_OK)
        return rc;
    adopt_index_free(&d->index);
    buf_free(&d->list);
    d->list = *left;
    adopt_index_make(&d->index, buf_view(&d->list));
    *left = (struct byte_buf){0};
    return STORE_OK;
}

static enum store_rc advance_list(struct js_clustered *c, struct progress *p)
{
    const struct clustered_adoption *d = c->adoption;
    for (slice rest = buf_view(&d->list); rest.len > 0;) {
        struct adopt_group g;
        adopt_list_next(&rest, &g);
        advance_adoption(c, &g, p);
        free(g.consumers.items);
    }
    return !p->left.failed && p->left.len == d->list.len ? STORE_OK : replace_list(c, &p->left);
}

/* ---- a rename ---- */

bool js_adopt_is_on_former_name(const struct js_clustered *c, const struct asset_group *g)
{
    const char *former = c->adoption->former;
    return former[0] != '\0' && !group_has_log(g) && asset_group_has(g, slice_str(former));
}

static bool former_name_has_streams(const struct js_clustered *c)
{
    for (struct meta_walk w = {.table = c->table}; meta_walk_next(&w);) {
        if (js_adopt_is_on_former_name(c, &w.stream->now->group))
            return true;
    }
    return false;
}

static enum store_rc advance_rename(struct js_clustered *c, bool offers)
{
    struct js_node *n = c->node;
    char body[2 * ID_LEN + 1];
    if (former_name_has_streams(c)) {
        snprintf(body, sizeof body, "%s%s", c->self, c->adoption->former);
        if (offers)
            js_clustered_publish(c, SLICE_LIT(PREFIX RENAMED), SLICE_EMPTY, slice_str(body));
        return STORE_OK;
    }
    enum store_rc rc = js_store_dir_end_rename(n);
    if (rc != STORE_OK)
        return rc;
    c->adoption->former[0] = '\0';
    js_clustered_publish(c, SLICE_LIT(PREFIX OLD_NAME), SLICE_EMPTY, n->former_server);
    log_inf(
        n->options.log,
        "JetStream has taken over the streams that server \"%.*s\" had alone. To have its replicas replaced, "
        "send its name to $JS.API.SERVER.REMOVE",
        ROOT_TEXT(n->former_server));
    return STORE_OK;
}

/* ---- steps ---- */

/* Returns true if offers are to be sent now, and schedules the next ones with backoff. None are sent before
 * this server is a member, because the meta leader would ignore them. */
static bool offers_are_due(struct js_clustered *c, const struct raft_status *s)
{
    struct clustered_adoption *d = c->adoption;
    int64_t now = c->node->api_loop->now;
    if (s->leader == 0 || !js_group_has_member(s, js_cluster_self(c->node->cluster)) || now < d->offer_at)
        return false;
    d->offer_at = now + d->offer_pause;
    d->offer_pause = 2 * d->offer_pause < OFFER_PAUSE_MAX ? 2 * d->offer_pause : OFFER_PAUSE_MAX;
    return true;
}

/* If a Go server is the meta leader, requests it to step down in favour of this server, because only midge
 * adopts streams. */
static void replace_go_leader(struct js_clustered *c, const struct raft_status *s)
{
    const struct js_peer *leader = js_node_peer(c->node, s->leader);
    if (leader == NULL || leader->is_midge || s->leading || s->observer)
        return;
    SCOPED_OUT out = MUST_OUT;
    struct codec_json_writer w = codec_json_writer_on(&out);
    char inbox[40];
    codec_json_object(&w);
    codec_json_key(&w, SLICE_LIT("placement"));
    codec_json_object(&w);
    codec_json_put_string(&w, "preferred", c->node->options.server);
    codec_json_object_end(&w);
    codec_json_object_end(&w);
    snprintf(inbox, sizeof inbox, "$SYS._INBOX.%s.adopt", c->self);
    js_clustered_publish(c, SLICE_LIT("$JS.API.META.LEADER.STEPDOWN"), slice_str(inbox),
                         codec_out_slice(&out));
}

static void warn_if_slow(struct js_clustered *c)
{
    struct clustered_adoption *d = c->adoption;
    const struct js_node *n = c->node;
    if (n->api_loop->now < d->warn_at)
        return;
    d->warn_at = n->api_loop->now + WARN_EVERY;
    if (d->former[0] != '\0')
        log_wrn(
            n->options.log,
            "JetStream waits for the streams of its former name \"%.*s\". That needs a midge server as the "
            "meta leader, and no running server of that name",
            ROOT_TEXT(n->former_server));
    else
        log_wrn(n->options.log,
                "JetStream waits for the cluster to adopt the streams in \"%s/" ADOPT_LIST_FILE
                "\". That needs a midge server as the meta leader, which has their accounts",
                n->dir);
}

bool js_adopt_step(struct js_clustered *c, bool current)
{
    JS_ASSERT_API_LOOP(c->node);
    struct clustered_adoption *d = c->adoption;
    if (js_adopt_is_complete(c))
        return false;
    const struct raft_status s = js_group_state(js_cluster_meta(c->node->cluster));
    struct progress p = {.current = current, .offers = current && offers_are_due(c, &s)};
    buf_bytes(&p.announced, c->self, ID_LEN + 1);
    enum store_rc rc = advance_list(c, &p);
    if (rc == STORE_OK && current && d->former[0] != '\0')
        rc = advance_rename(c, p.offers);
    if (rc != STORE_OK)
        log_limited_key(c->node->options.log, LOG_ERR, SLICE_LIT(ADOPT_LIST_FILE),
                        "JetStream could not record its adoption in \"%s\": %s", c->node->dir,
                        store_rc_text(rc));
    /* An announcement without streams ends the adoption, so skip it if ADOPT_LIST_FILE was not updated. */
    if (!p.announced.failed && (rc == STORE_OK || p.announced.len > ID_LEN + 1))
        js_clustered_publish(c, SLICE_LIT(PREFIX ANNOUNCE), SLICE_EMPTY, buf_view(&p.announced));
    d->undecided = p.announced.len != ID_LEN + 1 || d->former[0] != '\0';
    atomic_store(&c->node->options.delivery->js_joining, d->undecided);
    buf_free(&p.left);
    buf_free(&p.announced);
    if (d->undecided && p.offers && d->offer_pause == OFFER_PAUSE_MAX)
        replace_go_leader(c, &s);
    if (d->undecided)
        warn_if_slow(c);
    return d->undecided || rc != STORE_OK;
}

bool js_adopt_is_complete(const struct js_clustered *c)
{
    return c->adoption->list.len == 0 && c->adoption->former[0] == '\0';
}

bool js_adopt_is_listed(const struct js_clustered *c, const struct asset_name *name)
{
    return adopt_index_has(&c->adoption->index, name);
}

const char *js_view_adoption(const struct js_node *n)
{
    JS_ASSERT_API_LOOP(n);
    const struct clustered_adoption *d = n->clustered == NULL ? NULL : n->clustered->adoption;
    return d != NULL && d->undecided ? "JetStream waits for the cluster to adopt this server's streams"
                                     : NULL;
}

enum store_rc js_adopt_open(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    const struct js_node *n = c->node;
    struct clustered_adoption *d = c->adoption = must_calloc(1, sizeof *d);
    enum store_rc rc = adopt_list_read(n->root.disk, n->dir, &d->list);
    if (rc != STORE_OK && rc != STORE_NOT_FOUND)
        return rc;
    if (n->former_server.len > 0)
        raft_id_text(js_peer_id(n->former_server), d->former);
    d->offer_pause = OFFER_PAUSE_MIN;
    d->warn_at = n->api_loop->now + WARN_EVERY;
    d->undecided = !js_adopt_is_complete(c);
    atomic_store(&n->options.delivery->js_joining, d->undecided);
    adopt_index_make(&d->index, buf_view(&d->list));
    return STORE_OK;
}

void js_adopt_free(struct js_clustered *c)
{
    struct clustered_adoption *d = c->adoption;
    if (d == NULL)
        return;
    adopt_index_free(&d->index);
    buf_free(&d->list);
    free(d);
}

/* ---- the leader ---- */

static struct catalog_account *account_for_offer(void *ctx, slice name)
{
    struct js_clustered *c = ctx;
    return !account_dir_is_usable(name) || js_clustered_lacks_account(c, name)
               ? NULL
               : catalog_find_account(c->node->meta, name);
}

static bool is_unresponsive_member(void *clustered, slice id)
{
    struct js_clustered *c = clustered;
    const struct raft_status meta = js_group_state(js_cluster_meta(c->node->cluster));
    raft_id server = raft_id_of((const char *)id.ptr);
    return js_group_has_member(&meta, server) && !js_clustered_member_responds(c, server);
}

bool js_adopt_may_delete_consumer(struct js_clustered *c, const struct js_task *t, struct js_failure *why)
{
    return t->kind != JS_CONSUMER_DELETE ||
           !announcements_is_stream_on_silent_server(&c->announcements, t->account, t->stream,
                                                     is_unresponsive_member, c) ||
           js_fail(why, JS_ERR_CLUSTER_NOT_AVAIL);
}

bool js_adopt_receive(struct js_clustered *c, slice what, slice body)
{
    JS_ASSERT_API_LOOP(c->node);
    struct js_failure why = {0};
    bool ok = true;
    if (slice_eq_str(what, ANNOUNCE))
        announcements_note(&c->announcements, body, c->node->api_loop->now);
    else if (slice_eq_str(what, OLD_NAME))
        js_clustered_note_old_name(c, body);
    else if (slice_eq_str(what, OFFER))
        ok = c->lead == NULL || meta_lead_take_offer(c->lead, body, account_for_offer, c, &why);
    else if (slice_eq_str(what, OFFER_CONSUMER))
        ok = c->lead == NULL || body.len < 8 ||
             meta_lead_adopt_consumer_of(c->lead, (int64_t)get_u64(body.ptr), slice_from(body, 8), &why);
    else if (slice_eq_str(what, RENAMED))
        ok = c->lead == NULL || body.len != (size_t)2 * ID_LEN ||
             meta_lead_rename_server(c->lead, slice_from(body, ID_LEN), slice_first(body, ID_LEN), &why);
    else
        return false;
    if (!ok)
        log_err(c->node->options.log, "JetStream cluster leader: %s", why.text);
    return true;
}
