#include "account/share_inputs.h"

#include "account/accounts.h"
#include "base/array.h"

#include <stdlib.h>

/* The first pass only measures, with `bytes` NULL. */
struct writer {
    uint8_t *bytes;
    size_t len;
};

static void put_bytes(struct writer *w, const void *bytes, size_t len)
{
    if (w->bytes != NULL && len > 0)
        memcpy(w->bytes + w->len, bytes, len);
    w->len += len;
}

static void put_number(struct writer *w, int64_t n)
{
    uint8_t first = n >= 0 && n < UINT8_MAX ? (uint8_t)n : UINT8_MAX;
    put_bytes(w, &first, 1);
    if (first == UINT8_MAX)
        put_bytes(w, &n, sizeof n);
}

static void put_text(struct writer *w, slice text)
{
    put_number(w, (int64_t)text.len);
    put_bytes(w, text.ptr, text.len);
}

static void put_export(struct writer *w, const struct export_config *e)
{
    const int64_t numbers[] = {
        e->service, (int64_t)e->account_count, e->token_position, e->response,  e->threshold,
        e->latency, e->latency_sampling,       e->allow_trace,    e->activation};
    for (size_t i = 0; i < countof(numbers); i++)
        put_number(w, numbers[i]);
    put_text(w, e->subject);
    put_text(w, e->latency_subject);
    for (size_t i = 0; i < e->account_count; i++)
        put_text(w, e->accounts[i]);
}

static void put_import(struct writer *w, const struct import_config *im)
{
    put_number(w, im->service | im->share << 1 | im->allow_trace << 2 | im->activated << 3);
    put_text(w, im->account);
    put_text(w, im->subject);
    put_text(w, im->to);
    put_text(w, im->prefix);
}

static void put_mapping(struct writer *w, const struct mapping_config *m)
{
    put_text(w, m->source);
    put_number(w, (int64_t)m->count);
    for (size_t i = 0; i < m->count; i++) {
        put_text(w, m->destinations[i].subject);
        put_number(w, m->destinations[i].weight);
        put_text(w, m->destinations[i].cluster);
    }
}

static void put_account(struct writer *w, const struct account_config *a)
{
    put_text(w, a->name);
    put_number(w, (int64_t)a->stamped.count);
    for (size_t i = 0; i < a->stamped.count; i++)
        put_text(w, a->stamped.subjects[i]);
    put_text(w, a->trace_dest);
    put_number(w, a->trace_sampling);
    put_number(w, a->jetstream.enabled);
    put_number(w, (int64_t)a->export_count);
    for (size_t i = 0; i < a->export_count; i++)
        put_export(w, &a->exports[i]);
    put_number(w, (int64_t)a->import_count);
    for (size_t i = 0; i < a->import_count; i++)
        put_import(w, &a->imports[i]);
    put_number(w, (int64_t)a->mapping_count);
    for (size_t i = 0; i < a->mapping_count; i++)
        put_mapping(w, &a->mappings[i]);
}

static void put_all(struct writer *w, const struct sharing_config *cfg)
{
    put_text(w, cfg->cluster);
    put_text(w, cfg->system);
    put_number(w, cfg->services | cfg->jetstream_elsewhere << 1 | cfg->lenient << 2);
    for (size_t i = 0; i < cfg->count; i++)
        put_account(w, &cfg->accounts[i]);
}

slice sharing_inputs(const struct sharing_config *cfg)
{
    struct writer measured = {NULL, 0};
    put_all(&measured, cfg);
    struct writer w = {malloc(measured.len), 0};
    if (w.bytes == NULL)
        return SLICE_EMPTY;
    put_all(&w, cfg);
    return slice_make(w.bytes, w.len);
}
