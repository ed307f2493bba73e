#include "jetstream/node/clustered/clustered_usage.h"

#include "jetstream/config/document.h"
#include "jetstream/node/account.h"
#include "jetstream/node/checks.h"
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/clustered/clustered_meta.h"
#include "jetstream/node/node_state.h"

#include <stdlib.h>

#define SECOND INT64_C(1000000000)
#define EACH   (3 * SECOND / 2)

enum { LEAST = 32, PLAIN = 44, KNOWN_MAX = 100000, AGAIN = 20 /* turns without a change */ };

/* Of one account on one server. */
struct clustered_usage {
    struct clustered_usage *next;
    struct js_usage used;
    char peer[8];
    size_t len;
    uint8_t account[];
};

/* ---- what the others have ---- */

/* "$JSC.ARU.<account>.<id>" */
static bool split(slice subject, slice *account, slice *peer)
{
    slice rest = slice_from(subject, sizeof("$JSC.ARU.") - 1);
    if (rest.len < 10 || rest.ptr[rest.len - 9] != '.')
        return false;
    *peer = slice_make(rest.ptr + rest.len - 8, 8);
    *account = slice_first(rest, rest.len - 9);
    return true;
}

static struct clustered_usage *entry_of(struct js_clustered *c, slice account, slice peer)
{
    struct clustered_usage *u = c->usages;
    while (u != NULL &&
           !(memcmp(u->peer, peer.ptr, 8) == 0 && slice_eq(slice_make(u->account, u->len), account)))
        u = u->next;
    if (u != NULL || c->usage_count == KNOWN_MAX)
        return u;
    u = calloc(1, sizeof(*u) + account.len);
    if (u == NULL)
        return NULL;
    memcpy(u->peer, peer.ptr, 8);
    memcpy(u->account, account.ptr, account.len);
    u->len = account.len;
    u->next = c->usages;
    c->usages = u;
    c->usage_count++;
    return u;
}

static uint64_t number(slice s, size_t at, size_t size)
{
    uint64_t v = 0;
    for (size_t i = size; i-- > 0;)
        v = v << 8 | s.ptr[at + i];
    return v;
}

static bool is_member(const struct js_clustered *c, slice peer)
{
    struct raft_status s;
    raft_id id = raft_id_of((const char *)peer.ptr);
    if (js_cluster_meta(c->node->cluster) == NULL)
        return false;
    js_group_status(js_cluster_meta(c->node->cluster), &s);
    for (uint32_t i = 0; i < s.peers.count; i++) {
        if (s.peers.ids[i] == id)
            return true;
    }
    return false;
}

void js_clustered_usage_receive(struct js_clustered *c, slice subject, slice body)
{
    JS_ASSERT_API_LOOP(c->node);
    slice account, peer;
    if (!split(subject, &account, &peer) || slice_eq_str(peer, c->self))
        return;
    if (body.len < LEAST) {
        log_wrn(c->node->options.log, "Ignoring remote usage update with size too short");
        return;
    }
    struct clustered_usage *u = is_member(c, peer) ? entry_of(c, account, peer) : NULL;
    if (u == NULL)
        return;
    u->used =
        (struct js_usage){number(body, 0, 8), number(body, 8, 8), number(body, 16, 8), number(body, 24, 8)};
    if (body.len < PLAIN)
        return;
    size_t at = PLAIN;
    uint64_t tiers = number(body, 32, 4), skip = number(body, 36, 8);
    while (skip <= body.len - at && tiers-- > 0 && body.len - at - skip >= 24) {
        at += (size_t)skip;
        u->used.memory += number(body, at, 8);
        u->used.storage += number(body, at + 8, 8);
        skip = number(body, at + 16, 8);
        at += 24;
    }
}

void js_clustered_usage_add(const struct js_clustered *c, slice account, struct js_usage *to)
{
    for (const struct clustered_usage *u = c->usages; u != NULL; u = u->next) {
        if (!slice_eq(slice_make(u->account, u->len), account) || !is_member(c, slice_make(u->peer, 8)))
            continue;
        to->memory += u->used.memory;
        to->storage += u->used.storage;
        to->requests += u->used.requests;
        to->errors += u->used.errors;
    }
}

/* ---- what we have ---- */

static void put(uint8_t *to, uint64_t v)
{
    for (int i = 0; i < 8; i++, v >>= 8)
        to[i] = (uint8_t)v;
}

static void publish_usage(struct js_clustered *c, struct js_account *a)
{
    const struct meta_account *m = meta_account(c->node->meta, a->account->name);
    uint8_t body[PLAIN] = {0};
    char id[9] = {0};
    struct codec_out subject = js_out();
    if (m == NULL)
        return;
    int64_t memory = atomic_load(&a->memory), storage = atomic_load(&a->storage);
    put(body, (uint64_t)(memory > 0 ? memory : 0));
    put(body + 8, (uint64_t)(storage > 0 ? storage : 0));
    put(body + 16, m->requests);
    put(body + 24, m->errors);
    if (memcmp(body, a->sent_usage, LEAST) == 0 && ++a->usage_turns < AGAIN)
        return;
    a->usage_turns = 0;
    memcpy(a->sent_usage, body, LEAST);
    memcpy(id, c->self, 8);
    codec_out_put(&subject, SLICE_LIT("$JSC.ARU."));
    codec_out_put(&subject, a->account->name);
    codec_out_byte(&subject, '.');
    codec_out_put(&subject, slice_str(id));
    if (codec_out_ok(&subject))
        js_clustered_publish(c, codec_out_slice(&subject), SLICE_EMPTY, slice_make(body, sizeof(body)));
    free(subject.ptr);
}

void js_clustered_usage_tick(void *ctx)
{
    struct js_clustered *c = ctx;
    for (struct js_account *a = c->node->accounts; a != NULL; a = a->next) {
        if (a->state == JS_ACCOUNT_ON)
            publish_usage(c, a);
    }
    js_clustered_use_new_servers(c);
    net_arm(c->node->api_loop, &c->usage, c->node->api_loop->now + EACH, js_clustered_usage_tick, c);
}

void js_clustered_usage_free(struct js_clustered *c)
{
    while (c->usages != NULL) {
        struct clustered_usage *u = c->usages;
        c->usages = u->next;
        free(u);
    }
}
