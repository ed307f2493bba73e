/* The system requests KICK, LDM, RELOAD and DEBUG.SUBSCRIBERS (docs/spec/monitoring-events.md, section
 * 23). */
#include "server/system/system_private.h"

#include "base/container_of.h"
#include "base/must.h"
#include "client/client.h"
#include "delivery/client_info.h"
#include "interest/shared_queue.h"

#include <midge/subject.h>
#include <midge/headers.h>
#include <stdio.h>
#include <stdlib.h>

#define FILTERS "server.EventFilterOptions"

struct target {
    uint64_t cid;
};
static const struct codec_json_field rows[] = {
    CODEC_JSON_FIELD(struct target, cid, "cid", CODEC_JSON_T_UINT, 0)};
static const struct codec_json_table to_kick = CODEC_JSON_TABLE("server.KickClientReq", struct target, rows);
static const struct codec_json_table to_ldm = CODEC_JSON_TABLE("server.LDMClientReq", struct target, rows);

/* ---- KICK and LDM: a client on any loop ---- */

struct search {
    struct pending_response *answer; /* Only the first loop uses it. */
    struct net_task back;
    uint64_t cid;
    bool kick;
    /* 0: the client was not found. 1: the request was carried out. 2: the client cannot be notified of lame
     * duck mode. */
    atomic_int found;
};

static bool try_client(struct client *c, void *ctx)
{
    struct search *s = ctx;
    if (client_cid(c) != s->cid)
        return true;
    if (s->kick) {
        client_close(c, CLOSE_KICKED);
        atomic_store(&s->found, 1);
    } else {
        atomic_store(&s->found, client_send_lame_duck(c) ? 1 : 2);
    }
    return false;
}

static void search_loop(struct net_loop *l, void *ctx)
{
    client_each(l, try_client, ctx);
}

static void end_search(struct net_task *task, struct net_loop *)
{
    struct search *s = CONTAINER_OF(task, struct search, back);
    int found = atomic_load(&s->found);
    if (found == 1)
        system_respond_plain(s->answer);
    else if (found == 2)
        system_respond_error(
            s->answer, 500,
            SLICE_LIT("client does not support Lame Duck Mode or is not ready to receive the "
                      "notification"));
    else
        system_respond_error(s->answer, 500,
                             s->kick ? SLICE_LIT("no such client or leafnode id")
                                     : SLICE_LIT("no such client id"));
    free(s);
}

static void searched(void *ctx)
{
    struct search *s = ctx;
    s->back.fn = end_search;
    net_post(s->answer->system->loop, &s->back);
}

static void find_client(struct system *s, const struct internal_msg *l, bool kick)
{
    struct codec_json_options how = {.borrow = true};
    struct codec_json_error why;
    struct target t = {0};
    char text[CODEC_JSON_ERROR_MAX];
    if (!codec_json_read(kick ? &to_kick : &to_ldm, &t, l->data, &how, &why)) {
        codec_json_error_text(&why, l->data, text);
        log_err(s->config.host->log, "Error unmarshalling kick client request: %s", text);
        return;
    }
    if (!system_filter_matches(s, FILTERS, l->data, text))
        return;
    struct search *f = must_calloc(1, sizeof *f);
    struct pending_response *p = pending_new(s, l);
    if (p == NULL) {
        free(f);
        return;
    }
    f->answer = p;
    f->cid = t.cid;
    f->kick = kick;
    net_gather(s->config.host->loops, search_loop, searched, f);
}

/* ---- RELOAD ---- */

struct reloading {
    struct net_task back; /* Must be the first member. */
    struct pending_response *answer;
    bool has_failed;
    char *error; /* The text of the failure, or NULL if there was no memory for it. */
};

static void end_reload(struct net_task *task, struct net_loop *)
{
    struct reloading *r = CONTAINER_OF(task, struct reloading, back);
    if (!r->has_failed)
        system_respond_plain(r->answer);
    else
        system_respond_error(r->answer, 500, slice_str(r->error != NULL ? r->error : "reload failed"));
    free(r->error);
    free(r);
}

/* [any] */
static void reloaded(void *arg, const char *error)
{
    struct reloading *r = arg;
    r->has_failed = error != NULL;
    r->error = error == NULL ? NULL : must_strdup(error);
    r->back.fn = end_reload;
    net_post(r->answer->system->loop, &r->back);
}

static void reload(struct system *s, const struct internal_msg *l)
{
    struct reloading *r = must_calloc(1, sizeof *r);
    struct pending_response *p = pending_new(s, l);
    if (p == NULL) {
        free(r);
        return;
    }
    r->answer = p;
    if (s->config.reload != NULL)
        s->config.reload(s->config.ctx, reloaded, r);
    else
        reloaded(r, "can only reload config when a file is provided using -c or --config");
}

bool system_is_control(slice name)
{
    return slice_eq_str(name, "KICK") || slice_eq_str(name, "LDM") || slice_eq_str(name, "RELOAD");
}

bool system_control(struct system *s, const struct internal_msg *l, slice name)
{
    char error[CODEC_JSON_ERROR_MAX];
    if (slice_eq_str(name, "KICK") || slice_eq_str(name, "LDM"))
        find_client(s, l, slice_eq_str(name, "KICK"));
    else if (slice_eq_str(name, "RELOAD") && system_filter_matches(s, FILTERS, l->data, error))
        reload(s, l);
    else
        return false;
    return true;
}

/* ---- DEBUG.SUBSCRIBERS ---- */

struct count {
    slice queue;
    uint64_t n;
};

static void count_sub(void *ctx, struct sub *sub)
{
    struct count *c = ctx;
    if (delivery_kind(sub) == DELIVERY_CLIENT && !sub_closed(sub))
        c->n += c->queue.len == 0 || slice_eq(c->queue, shared_queue_name(sub_queue(sub)));
}

static uint64_t count_matches(struct delivery *d, struct account *a, slice subject, slice queue)
{
    struct count c = {.queue = queue};
    if (codec_subject_is_literal(subject)) {
        const struct sublist_result *r = delivery_match(d, a, subject);
        for (uint32_t i = 0; i < r->plain_count; i++)
            count_sub(&c, r->plain[i]);
        for (uint32_t i = 0; i < r->group_count; i++) {
            for (uint32_t m = 0; m < r->groups[i].count; m++)
                count_sub(&c, r->groups[i].members[m]);
        }
        return c.n;
    }
    struct sublist_scan scan = {0};
    while (sublist_scan_step(a->sublist, &scan, SUBLIST_COVERED, subject, count_sub, &c))
        ;
    return c.n;
}

/* Returns the requester's account, or NULL. A request that came through an import names it in the client info
 * header, and one without that header is from the system account. */
static struct account *requester_account(struct system *s, const struct internal_msg *l)
{
    uint8_t room[CLIENT_INFO_ROOM];
    struct client_info info;
    slice header;
    if (!client_info_read(l->hdr, &info, room)) /* An unreadable header selects no account. */
        return codec_headers_get_unchecked(l->hdr, SLICE_LIT(CLIENT_INFO_HEADER), &header) ? NULL
                                                                                           : s->account;
    slice name = info.service.len > 0 ? info.service : info.account;
    return accounts_find(accounts_now(&s->config.host->accounts), name);
}

void system_count_subscribers(struct system *s, const struct internal_msg *l)
{
    struct account *a = requester_account(s, l);
    slice subject = l->data, queue = SLICE_EMPTY;
    const uint8_t *blank = subject.len == 0 ? NULL : memchr(subject.ptr, ' ', subject.len);
    char text[24];
    if (blank != NULL) {
        queue = slice_from(subject, (size_t)(blank - subject.ptr) + 1);
        subject.len = (size_t)(blank - subject.ptr);
    }
    uint64_t n = a == NULL || subject.len == 0 ? 0 : count_matches(s->delivery, a, subject, queue);
    int len = snprintf(text, sizeof text, "%llu", (unsigned long long)n);
    if (l->reply.len > 0)
        system_send(s, s->delivery, s->account, l->reply, SLICE_EMPTY, slice_make(text, (size_t)len));
}
