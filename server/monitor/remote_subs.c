#include "server/monitor/remote_subs.h"

#include "base/container_of.h"
#include "base/must.h"
#include "base/table.h"

#include <stdlib.h>

#define STEPS 4 /* The number of sublist scan steps in one step of the stepper. */

struct list {
    struct table_link link;
    struct list *put; /* The next list in the response. */
    size_t at;        /* The offset in the response at which this list is inserted. */
    uint64_t connection, account;
    struct codec_out text;
    struct codec_json_writer json; /* The writer that appends to `text`. */
};

struct remote_subs {
    struct work work; /* Must be the first member. */
    struct view_request *ask;
    const struct remote_subs_options *options;
    size_t next; /* The index of the next account to scan. */
    struct account *account;
    struct sublist_scan scan;
    /* The lists, keyed by connection number and account ID, both of which the server assigns. */
    struct table lists;
    size_t size;               /* The total size of the lists' texts, in bytes. */
    bool failed;               /* An allocation has failed, or the lists exceed TEXT_MAX. */
    struct list *first, **end; /* The lists that the response contains, in its order. */
    struct codec_out sid;
};

/* ---- lists ---- */

static uint64_t hash_of(const struct remote_subs *w, uint64_t connection, uint64_t account)
{
    const uint64_t key[] = {connection, account};
    return table_hash(&w->lists, slice_make(key, sizeof key));
}

static struct list *find_list(const struct remote_subs *w, uint64_t connection, uint64_t account)
{
    struct table_link *link = table_first(&w->lists, hash_of(w, connection, account));
    for (; link != NULL; link = table_next(link)) {
        struct list *l = CONTAINER_OF(link, struct list, link);
        if (l->connection == connection && l->account == account)
            return l;
    }
    return NULL;
}

static struct list *add_list(struct remote_subs *w, uint64_t connection, uint64_t account)
{
    struct list *l = must_malloc(sizeof *l);
    *l = (struct list){.connection = connection, .account = account, .text = {.grow = array_grow_out}};
    table_add(&w->lists, &l->link, hash_of(w, connection, account));
    l->json = codec_json_writer_on(&l->text);
    l->json.indent = w->ask->json.indent; /* Indent the list for its place in the response. */
    l->json.depth = w->options->depth;
    l->json.value = true;
    codec_json_array(&l->json);
    return l;
}

/* ---- gathering ---- */

static void put_detail(struct remote_subs *w, struct list *l, const struct sub *s)
{
    w->sid.len = 0;
    if (w->options->put_sid != NULL)
        w->options->put_sid(&w->sid, s);
    codec_json_object(&l->json);
    codec_json_put_string(&l->json, "subject", sub_subject(s));
    put_string_if(&l->json, "qgroup", sub_queue(s));
    codec_json_put_string(&l->json, "sid", codec_out_slice(&w->sid));
    codec_json_put_uint(&l->json, "msgs", 0);
    codec_json_put_uint(&l->json, "cid", l->connection);
    codec_json_object_end(&l->json);
}

/* Adds a subscription to its connection's list, under the lock of the sublist. Subscriptions of gateways have
 * the kind DELIVERY_ROUTE too, so p->kind tells them apart. */
static void on_sub(void *ctx, struct sub *s)
{
    struct remote_subs *w = ctx;
    const struct delivery_peer *p =
        delivery_kind(s) == DELIVERY_ROUTE ? (const struct delivery_peer *)(const void *)s->target : NULL;
    if (p == NULL || p->kind != w->options->kind || p->answers || sub_closed(s) || w->failed)
        return;
    uint64_t account = w->options->by_account ? w->account->id : 0;
    struct list *l = find_list(w, p->number, account);
    if (l == NULL)
        l = add_list(w, p->number, account);
    size_t before = l->text.len;
    if (w->options->detail)
        put_detail(w, l, s);
    else
        codec_json_string(&l->json, sub_subject(s));
    w->size += l->text.len - before;
    w->failed = !codec_out_ok(&l->text) || w->size > TEXT_MAX;
}

/* Returns the next selected account, or NULL. The caller gets a reference, because a reload may remove the
 * account during the scan. */
static struct account *next_account(struct remote_subs *w)
{
    const struct accounts *t = accounts_now(&w->ask->monitor->config.host->accounts);
    slice name = w->options->account;
    struct account *a;
    while (!w->failed && (a = accounts_at(t, w->next)) != NULL) {
        w->next++;
        if ((name.len == 0 || slice_eq(name, a->name)) && account_ref(a) != NULL)
            return a;
    }
    return NULL;
}

/* ---- the answer ---- */

void remote_subs_put(struct remote_subs *w, uint64_t connection, uint64_t account)
{
    struct list *l = w == NULL ? NULL : find_list(w, connection, account);
    if (l == NULL)
        return;
    struct codec_json_writer *json = &w->ask->json;
    codec_json_array_end(&l->json);
    w->failed = w->failed || !codec_out_ok(&l->text);
    codec_json_key(json, w->options->detail ? SLICE_LIT("subscriptions_list_detail")
                                            : SLICE_LIT("subscriptions_list"));
    codec_json_raw(json, SLICE_LIT(""));
    l->at = w->ask->text.out.len;
    *w->end = l;
    w->end = &l->put;
}

static void free_lists(struct remote_subs *w)
{
    for (struct table_link *link = table_take_all(&w->lists), *next; link != NULL; link = next) {
        struct list *l = CONTAINER_OF(link, struct list, link);
        next = link->next;
        free(l->text.ptr);
        free(l);
    }
    free(w->sid.ptr);
    free(w);
}

/* [job] Inserts the lists into the response at their recorded offsets, and frees the state. */
static void splice_lists(void *ctx)
{
    struct remote_subs *w = ctx;
    struct text *frame = &w->ask->text, whole;
    slice rest = codec_out_ok(&frame->out) ? codec_out_slice(&frame->out) : SLICE_EMPTY;
    size_t done = 0;
    text_init(&whole);
    if (w->failed || rest.len == 0)
        codec_out_room(&whole.out, TEXT_MAX + 1); /* Marks the output as failed. */
    for (const struct list *l = w->first; l != NULL && codec_out_ok(&whole.out); l = l->put) {
        codec_out_put(&whole.out, slice_first(rest, l->at - done));
        codec_out_put(&whole.out, codec_out_slice(&l->text));
        rest = slice_from(rest, l->at - done);
        done = l->at;
    }
    codec_out_put(&whole.out, rest);
    text_free(frame);
    *frame = whole;
    free_lists(w);
}

/* ---- steps ---- */

static bool on_step(struct work *work, struct net_loop *l)
{
    struct remote_subs *w = CONTAINER_OF(work, struct remote_subs, work);
    if (w->account == NULL) {
        w->account = next_account(w);
        w->scan = (struct sublist_scan){0};
    }
    if (w->account == NULL) {
        w->options->write(w->ask, w);
        view_end_in_job(w->ask, l, splice_lists, w);
        return false;
    }
    bool more = true;
    for (int i = 0; i < STEPS && more; i++)
        more = sublist_scan_step(w->account->sublist, &w->scan, SUBLIST_ALL, SLICE_EMPTY, on_sub, w);
    if (!more || w->failed) {
        account_unref(w->account, &l->reader);
        w->account = NULL;
    }
    return true;
}

static void start_subscription_scan(struct view_request *a)
{
    struct remote_subs *w = must_malloc(sizeof *w);
    *w = (struct remote_subs){
        .work = {.step = on_step}, .ask = a, .options = a->view_options, .sid = MUST_OUT};
    w->end = &w->first;
    stepper_add(&a->monitor->stepper[a->home->slot], &w->work);
}

void remote_subs_serve(struct view_request *a, const struct remote_subs_options *o)
{
    a->view_options = (void *)(uintptr_t)o;
    view_begin_heavy(a, start_subscription_scan);
}

bool remote_subs_are_shown(const struct view_request *a)
{
    return a->form != MONITOR_QUERY || !monitor_is_local_only(a->monitor);
}
