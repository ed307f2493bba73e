/* /expvarz and /debug/vars: the command line and the memory use of the process. */
#include "server/monitor/view_request.h"
#include "server/heap/heap.h"

static void put_memory(struct codec_json_writer *w)
{
    struct heap_usage m = {0};
    if (heap_usage != NULL)
        heap_usage(&m);
    codec_json_object(w);
    codec_json_put_uint(w, "Alloc", m.used);
    codec_json_put_uint(w, "Sys", m.held);
    codec_json_put_uint(w, "HeapAlloc", m.used);
    codec_json_put_uint(w, "HeapSys", m.held);
    codec_json_put_uint(w, "HeapIdle", m.held > m.used ? m.held - m.used : 0);
    codec_json_put_uint(w, "HeapInuse", m.used);
    codec_json_object_end(w);
}

static void put_command(const struct monitor *m, struct codec_json_writer *w)
{
    codec_json_array(w);
    for (int i = 0; i < m->config.argc; i++)
        codec_json_string(w, slice_str(m->config.argv[i]));
    codec_json_array_end(w);
}

void view_expvarz(struct view_request *a)
{
    struct codec_json_writer *w = &a->json;
    w->indent = 0;
    if (a->form == MONITOR_JSON) {
        codec_json_object(w);
        codec_json_key(w, SLICE_LIT("memstats"));
        put_memory(w);
        codec_json_key(w, SLICE_LIT("cmdline"));
        put_command(a->monitor, w);
        codec_json_object_end(w);
    } else { /* Over HTTP, each member is on its own line. */
        codec_out_put(w->out, SLICE_LIT("{\n\"cmdline\": "));
        put_command(a->monitor, w);
        codec_out_put(w->out, SLICE_LIT(",\n\"memstats\": "));
        w->comma = false;
        put_memory(w);
        codec_out_put(w->out, SLICE_LIT("\n}\n"));
        a->type = "application/json; charset=utf-8";
    }
    view_end(a, a->home);
}
