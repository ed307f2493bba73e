/* Writes the mappings, exports and imports in an account's details. */
#include "server/monitor/sharing.h"

#include "base/must.h"
#include "server/monitor/text.h"
#include <midge/subject.h>

#include <stdlib.h>

/* ---- exports ---- */

static void put_latency(struct codec_json_writer *w, const char *key, const struct share_export *e)
{
    if (e == NULL || !e->latency)
        return;
    put_object(w, key);
    if (e->latency_sampling == 0)
        codec_json_put_string(w, "sampling", SLICE_LIT("headers"));
    else
        codec_json_put_int(w, "sampling", e->latency_sampling);
    codec_json_put_string(w, "results", e->latency_subject);
    codec_json_object_end(w);
}

static void put_export(struct codec_json_writer *w, const struct share_export *e, bool service)
{
    static const char *const responses[] = {
        [SHARE_SINGLETON] = "Singleton", [SHARE_STREAM] = "Streamed", [SHARE_CHUNKED] = "Chunked"};
    codec_json_object(w);
    codec_json_put_string(w, "subject", e->subject);
    codec_json_put_string(w, "type", service ? SLICE_LIT("service") : SLICE_LIT("stream"));
    if (service) {
        codec_json_put_string(w, "response_type", slice_str(responses[e->response]));
        put_latency(w, "service_latency", e);
    }
    put_strings_if(w, "approved_accounts", e->approved, e->approved_count);
    codec_json_object_end(w);
}

static void put_exports(struct codec_json_writer *w, const struct share *s)
{
    if (s->service_export_count + s->stream_export_count == 0)
        return;
    put_array(w, "exports");
    for (size_t i = 0; i < s->service_export_count; i++)
        put_export(w, &s->service_exports[i], true);
    for (size_t i = 0; i < s->stream_export_count; i++)
        put_export(w, &s->stream_exports[i], false);
    codec_json_array_end(w);
}

/* ---- imports ---- */

/* Writes one import. `from` is the export of an imported service, or NULL for a stream import. */
static void put_import(struct codec_json_writer *w, slice subject, slice exporter, slice local,
                       const struct share_export *from, bool share)
{
    bool service = from != NULL;
    codec_json_object(w);
    codec_json_put_string(w, "subject", subject);
    codec_json_put_string(w, "account", exporter);
    if (service)
        codec_json_put_string(w, "to", local);
    codec_json_put_string(w, "local_subject", local);
    codec_json_put_string(w, "type", service ? SLICE_LIT("service") : SLICE_LIT("stream"));
    codec_json_put_bool(w, "invalid", false);
    codec_json_put_bool(w, "share", share);
    codec_json_put_bool(w, "tracking", false);
    put_latency(w, "latency", from);
    codec_json_object_end(w);
}

static void put_imports(struct codec_json_writer *w, const struct share *s)
{
    if (s->stream_count + s->service_count == 0)
        return;
    put_array(w, "imports");
    for (size_t i = 0; i < s->stream_count; i++)
        put_import(w, s->streams[i].import->subject, s->streams[i].exporter->name,
                   s->streams[i].import->local, NULL, false);
    for (size_t i = 0; i < s->service_count; i++)
        put_import(w, s->services[i].subject, s->services[i].exporter->name, s->services[i].local,
                   s->services[i].export, s->services[i].share);
    codec_json_array_end(w);
}

/* ---- mappings ---- */

#define DESTINATIONS 128 /* The most destinations of one mapping that are shown. */

struct shown {
    slice subject;
    int weight;
    bool source; /* The destination is the source subject itself, shown with $1, $2, ... for its wildcards. */
};

static int by_weight(const void *a, const void *b)
{
    const struct shown *x = a, *y = b;
    return (x->weight > y->weight) - (x->weight < y->weight);
}

/* Writes the member `subject` with numbered wildcards: "a.*.b.*" becomes "a.$1.b.$2". */
static void put_numbered(struct codec_json_writer *w, slice source)
{
    struct text t;
    int number = 0;
    text_init(&t);
    for (slice token, rest = source; codec_subject_token(&rest, &token);) {
        if (t.out.len > 0)
            codec_out_byte(&t.out, '.');
        if (slice_eq_str(token, "*"))
            text_printf(&t, "$%d", ++number);
        else
            codec_out_put(&t.out, token);
    }
    codec_json_put_string(w, "subject", codec_out_ok(&t.out) ? codec_out_slice(&t.out) : source);
    text_free(&t);
}

/* Writes a mapping's destinations for one cluster, or for all clusters if `cluster` is empty. The weight that
 * is missing from 100 goes to the source subject, unless that is a destination already. The weights are shown
 * as cumulative sums. */
static void put_destinations(struct codec_json_writer *w, const struct mapping_config *m, slice cluster)
{
    struct shown list[DESTINATIONS + 1];
    size_t count = 0;
    int sum = 0;
    bool has_source = false;
    for (size_t i = 0; i < m->count && count < DESTINATIONS; i++) {
        const struct mapping_destination *d = &m->destinations[i];
        has_source = has_source || slice_eq(d->subject, m->source);
        if (!slice_eq(d->cluster, cluster))
            continue;
        list[count++] = (struct shown){.subject = d->subject, .weight = d->weight};
        sum += d->weight;
    }
    if (sum != 100 && !has_source)
        list[count++] = (struct shown){.weight = 100 - sum, .source = true};
    qsort(list, count, sizeof list[0], by_weight);
    sum = 0;
    for (size_t i = 0; i < count; i++) {
        codec_json_object(w);
        if (list[i].source)
            put_numbered(w, m->source);
        else
            codec_json_put_string(w, "subject", list[i].subject);
        codec_json_put_int(w, "weight", sum += list[i].weight);
        put_string_if(w, "cluster", cluster);
        codec_json_object_end(w);
    }
}

static void put_mapping(struct codec_json_writer *w, const struct mapping_config *m)
{
    codec_json_key(w, m->source);
    codec_json_array(w);
    put_destinations(w, m, SLICE_EMPTY);
    for (size_t i = 0; i < m->count; i++) {
        slice cluster = m->destinations[i].cluster;
        bool seen = cluster.len == 0;
        for (size_t k = 0; k < i && !seen; k++)
            seen = slice_eq(m->destinations[k].cluster, cluster);
        if (!seen)
            put_destinations(w, m, cluster);
    }
    codec_json_array_end(w);
}

static int by_source(const void *a, const void *b)
{
    const struct mapping_config *x = *(const struct mapping_config *const *)a;
    const struct mapping_config *y = *(const struct mapping_config *const *)b;
    int c = slice_cmp(x->source, y->source);
    /* Keep the configuration's order, because the later of two mappings with the same source wins. */
    return c != 0 ? c : (x > y) - (x < y);
}

void put_mappings(struct codec_json_writer *w, const struct mapping_config *list, size_t count)
{
    if (count == 0)
        return;
    const struct mapping_config **sorted = must_malloc(count * sizeof *sorted);
    for (size_t i = 0; i < count; i++)
        sorted[i] = &list[i];
    qsort(sorted, count, sizeof *sorted, by_source);
    put_object(w, "mappings");
    for (size_t i = 0; i < count; i++) {
        if (i + 1 == count || !slice_eq(sorted[i]->source, sorted[i + 1]->source))
            put_mapping(w, sorted[i]);
    }
    codec_json_object_end(w);
    free(sorted);
}

void put_sharing(struct codec_json_writer *w, const struct share *s)
{
    if (s == NULL)
        return;
    put_exports(w, s);
    put_imports(w, s);
}
