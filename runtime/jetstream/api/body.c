/* Parses the bodies of API requests. */
#include "jetstream/api/api_private.h"

#include "base/memory_budget.h"
#include "base/must.h"
#include <stdio.h>
#include <stdlib.h>

bool js_name_has_separator(slice name)
{
    return memchr(slice_ptr(name), '/', name.len) != NULL || memchr(slice_ptr(name), '\\', name.len) != NULL;
}

bool js_body_is_empty(slice data)
{
    static const enum codec_json_event empty[] = {CODEC_JSON_OBJECT, CODEC_JSON_OBJECT_END, CODEC_JSON_END};
    struct codec_json p;
    struct codec_json_token token;
    codec_json_init(&p, data);
    for (size_t i = 0; data.len > 0 && i < countof(empty); i++) {
        if (codec_json_next(&p, &token) != empty[i])
            return false;
    }
    return true;
}

bool js_body_is_json(slice data)
{
    size_t i = 0;
    while (i < data.len && strchr(" \t\r\n", data.ptr[i]) != NULL && data.ptr[i] != 0)
        i++;
    return i < data.len && (data.ptr[i] == '{' || data.ptr[i] == '[');
}

/* Logs the error of the strict parse, and parses the body again, ignoring unknown fields. Returns whether
 * that succeeded. */
static bool read_lenient(struct js_call *call, const struct codec_json_table *table, void *into)
{
    const struct js_api_sink *sink = &call->api->options.sink;
    char line[JS_FAILURE_TEXT + 256];
    snprintf(line, sizeof(line), "Invalid JetStream request '%.*s > %.*s': %s", (int)call->r.account.len,
             (const char *)call->r.account.ptr, (int)(call->r.subject.len < 128 ? call->r.subject.len : 128),
             (const char *)call->r.subject.ptr, call->failure.text);
    sink->log(sink->ctx, 2, line);
    return js_document_read(table, into, call->r.data, false, &call->failure);
}

/* Each subject token may become a node in several indexes, and a failed allocation there ends the process. So
 * a body with very many tokens is first checked against the memory limit. */
static bool has_memory_for_request_subjects(const struct js_call *call)
{
    enum { FEW_TOKENS = 1024, BYTES_PER_TOKEN = 512 };
    int64_t tokens = 0;
    for (size_t i = 0; i < call->r.data.len; i++) {
        const uint8_t c = call->r.data.ptr[i];
        tokens += c == '.' || c == ',' || c == '\\'; /* A JSON escape may stand for a dot. */
    }
    return tokens <= FEW_TOKENS || memory_budget_admits(call->api->options.memory, tokens * BYTES_PER_TOKEN);
}

void *js_body_read(struct js_call *call, const struct codec_json_table *table, bool strict)
{
    call->body = must_calloc(1, table->size);
    call->body_table = table;
    if (!has_memory_for_request_subjects(call))
        js_fail(&call->failure, JS_ERR_INSUFFICIENT_RESOURCES);
    else if (js_document_read(table, call->body, call->r.data, strict, &call->failure) ||
             (strict && call->api->options.lenient && read_lenient(call, table, call->body)))
        return call->body;
    call_refuse_at_leader(call);
    return NULL;
}
