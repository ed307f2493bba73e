/* Profiles of the running server: the request PROFILEZ, /debug/pprof/ of the profiling port, and /stacksz. */
#include "base/container_of.h"
#include "server/monitor/view_request.h"
#include "server/heap/heap.h"
#include "server/monitor/profile.h"
#include "server/monitor/stacks.h"

#include "base/duration.h"
#include "base/must.h"

#include <midge/base64.h>
#include <midge/duration.h>
#include <midge/quote.h>
#include <stdio.h>
#include <stdlib.h>

#define REQUEST_MAX  (15 * NS_PER_SECOND) /* The longest CPU profile that a PROFILEZ request may ask for. */
#define HTTP_DEFAULT (30 * NS_PER_SECOND)
#define HTTP_MAX     (300 * NS_PER_SECOND)
#define HEAP_SAMPLES_MAX 8192

struct profilez_options {
    slice name;
    int64_t debug, duration; /* `duration` is the length of a CPU profile, in ns. */
};

/* The profiles have the names that Go uses. Threads take the place of goroutines. */
enum source { SOURCE_CPU, SOURCE_HEAP, SOURCE_THREADS, SOURCE_NONE };
static const struct row {
    const char *name;
    enum source source;
    struct profile_kind kind;
} rows[] = {
    {"cpu",
     SOURCE_CPU,
     {{{"samples", "count"}, {"cpu", "nanoseconds"}}, 2, {"cpu", "nanoseconds"}, NS_PER_SECOND / STACKS_HZ}},
    {"heap",
     SOURCE_HEAP,
     {{{"inuse_objects", "count"}, {"inuse_space", "bytes"}}, 2, {"space", "bytes"}, HEAP_STEP}},
    {"allocs",
     SOURCE_HEAP,
     {{{"inuse_objects", "count"}, {"inuse_space", "bytes"}}, 2, {"space", "bytes"}, HEAP_STEP}},
    {"goroutine", SOURCE_THREADS, {{{"threads", "count"}}, 1, {"threads", "count"}, 1}},
    {"threadcreate", SOURCE_THREADS, {{{"threads", "count"}}, 1, {"threads", "count"}, 1}},
    /* These two are always empty, as they are in the Go server unless prof_block_rate is set. */
    {"block",
     SOURCE_NONE,
     {{{"contentions", "count"}, {"delay", "nanoseconds"}}, 2, {"contentions", "count"}, 1}},
    {"mutex",
     SOURCE_NONE,
     {{{"contentions", "count"}, {"delay", "nanoseconds"}}, 2, {"contentions", "count"}, 1}},
};

static const char no_stacks[] = "Call stacks are not available in an embedded server";

struct profilez {
    struct work work; /* Must be the first member. It runs when a CPU recording ends. */
    struct view_request *ask;
    const struct row *row;
    bool text;
    int64_t began; /* monotonic */
};

/* ---- samples ---- */

static void add_stacks(struct profile *p, const struct row *row, struct stacks *s)
{
    for (size_t i = 0; i < s->count;) {
        size_t depth = (size_t)s->words[i++];
        if (depth > s->count - i)
            break; /* The last stack was truncated when the buffer filled up. */
        if (depth > 0)
            profile_add(p, s->words + i, depth, (int64_t[]){1, row->kind.between});
        i += depth;
    }
    stacks_free(s);
}

/* Adds the heap samples. A sampled allocation below HEAP_STEP bytes is scaled up to represent HEAP_STEP
 * bytes. */
static void add_heap(struct profile *p)
{
    struct heap_sample *all = heap_samples == NULL ? NULL : malloc(HEAP_SAMPLES_MAX * sizeof *all);
    size_t n = all == NULL ? 0 : heap_samples(all, HEAP_SAMPLES_MAX);
    for (size_t i = 0; i < n; i++) {
        int64_t size = all[i].size > 0 ? (int64_t)all[i].size : 1;
        int64_t count = size < HEAP_STEP ? HEAP_STEP / size : 1;
        profile_add(p, all[i].frames, all[i].depth, (int64_t[]){count, count * size});
    }
    free(all);
}

static bool write_profile(const struct row *row, bool text, int64_t began, struct view_request *a,
                          struct text *to)
{
    struct env *env = a->monitor->config.host->env;
    struct profile *p = profile_new(&row->kind, text);
    struct stacks stacks = {0};
    if (row->source == SOURCE_CPU)
        stacks = stacks_take(); /* This is called even if `p` is NULL, because it ends the recording. */
    else if (row->source == SOURCE_THREADS)
        stacks_of_threads(&stacks);
    add_stacks(p, row, &stacks);
    if (row->source == SOURCE_HEAP)
        add_heap(p);
    return profile_end(p, env_wall_ns(env), env_mono_ns(env) - began, to);
}

/* ---- the answer ---- */

static void put_profile_json(struct view_request *a, slice profile, const char *error)
{
    codec_json_object(&a->json);
    codec_json_key(&a->json, SLICE_LIT("profile"));
    size_t size = codec_base64_size(profile.len, CODEC_BASE64_STD);
    uint8_t *text = profile.len == 0 ? NULL : malloc(size);
    if (text != NULL) {
        codec_base64_encode(profile, CODEC_BASE64_STD, text);
        codec_json_string(&a->json, slice_make(text, size));
        free(text);
    } else {
        codec_json_null(&a->json);
    }
    codec_json_put_string(&a->json, "error",
                          slice_str(profile.len > 0 && text == NULL ? "out of memory" : error));
    codec_json_object_end(&a->json);
}

/* [job] Writes the profile as the reply, and frees the request state `ctx`. */
static void write_profile_reply(void *ctx)
{
    struct profilez *z = ctx;
    struct view_request *a = z->ask;
    struct text profile;
    text_init(&profile);
    bool json = a->form == MONITOR_JSON;
    bool ok = write_profile(z->row, z->text, z->began, a, json ? &profile : &a->text);
    if (json)
        put_profile_json(a, ok ? codec_out_slice(&profile.out) : SLICE_EMPTY, ok ? "" : "out of memory");
    else if (!ok)
        a->status = 500;
    text_free(&profile);
    free(z);
}

static bool end_recording(struct work *w, struct net_loop *l)
{
    struct profilez *z = CONTAINER_OF(w, struct profilez, work);
    view_end_in_job(z->ask, l, write_profile_reply, z);
    return false;
}

/* Ends the request with an error: as the body over HTTP, and otherwise in the `error` member of the JSON
 * reply. */
static void refuse(struct view_request *a, int status, const char *why)
{
    if (a->form == MONITOR_QUERY) {
        view_fail(a, a->home, status, "%s\n", why);
        return;
    }
    put_profile_json(a, SLICE_EMPTY, why);
    view_end(a, a->home);
}

static void start_profile(struct view_request *a, const struct row *row, const struct profilez_options *o)
{
    struct net_loop *l = a->home;
    struct profilez *z = must_malloc(sizeof *z);
    *z = (struct profilez){
        .work.step = end_recording, .ask = a, .row = row, .text = o->debug > 0, .began = l->now};
    if (a->form == MONITOR_QUERY)
        a->type = z->text ? "text/plain; charset=utf-8" : "application/octet-stream";
    if (row->source != SOURCE_CPU) {
        view_end_in_job(a, l, write_profile_reply, z);
    } else if (stacks_record()) {
        stepper_add_at(&a->monitor->stepper[l->slot], &z->work, l->now + o->duration);
    } else {
        free(z);
        refuse(a, 500, "Failed to start CPU profile: cpu profiling already in use");
    }
}

/* ---- the request ---- */

#define FIELD(member, key, type) CODEC_JSON_FIELD(struct profilez_options, member, key, type, 0)
static const struct codec_json_field fields[] = {
    FIELD(name, "name", CODEC_JSON_T_STRING),
    FIELD(debug, "debug", CODEC_JSON_T_INT),
    FIELD(duration, "duration", CODEC_JSON_T_INT),
};
static const struct codec_json_table table =
    CODEC_JSON_TABLE("server.ProfilezEventOptions", struct profilez_options, fields);

static void read_query(struct query *q, void *into)
{
    struct profilez_options *o = into;
    o->name = query_string(q, "name");
    o->debug = query_int(q, "debug");
    int64_t seconds = query_int(q, "seconds");
    o->duration = seconds <= 0                         ? HTTP_DEFAULT
                  : seconds < HTTP_MAX / NS_PER_SECOND ? seconds * NS_PER_SECOND
                                                       : HTTP_MAX;
}

void view_profilez(struct view_request *a)
{
    struct profilez_options o = {.debug = 0};
    char why[256], span[CODEC_DURATION_TEXT];
    if (!view_read_options(a, &(struct view_option_parser){.table = &table, .query = read_query}, &o))
        return;
    const struct row *row = NULL;
    for (size_t i = 0; i < countof(rows); i++) {
        if (slice_eq_str(o.name, rows[i].name))
            row = &rows[i];
    }
    if (o.name.len == 0) {
        refuse(a, 404, "Profile name not specified");
    } else if (row == NULL) {
        struct codec_out out = codec_out_on(why, sizeof why - 1);
        codec_out_put(&out, SLICE_LIT("Profile "));
        codec_quote(&out, slice_first(o.name, 32));
        codec_out_put(&out, SLICE_LIT(" not found"));
        why[out.len] = '\0';
        refuse(a, 404, why);
    } else if ((row->source == SOURCE_CPU || row->source == SOURCE_THREADS) && !stacks_available()) {
        refuse(a, 501, no_stacks);
    } else if (row->source == SOURCE_CPU && a->form == MONITOR_JSON &&
               (o.duration <= 0 || o.duration > REQUEST_MAX)) {
        codec_duration_text(o.duration, span);
        snprintf(why, sizeof why, "Duration %s should be between 0s and 15s", span);
        refuse(a, 400, why);
    } else {
        start_profile(a, row, &o);
    }
}

/* ---- stacksz ---- */

static void write_stacks(void *ctx)
{
    struct view_request *a = ctx;
    static const struct row threads = {
        "", SOURCE_THREADS, {{{"threads", "count"}}, 1, {"threads", "count"}, 1}};
    if (!write_profile(&threads, true, 0, a, &a->text))
        a->status = 500;
}

void view_stacksz(struct view_request *a)
{
    if (stacks_available())
        view_end_in_job(a, a->home, write_stacks, a);
    else
        refuse(a, 501, no_stacks);
}
