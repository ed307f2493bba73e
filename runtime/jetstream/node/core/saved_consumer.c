#include "jetstream/node/core/saved_consumer.h"

#include "base/log.h"
#include "base/must.h"
#include "jetstream/config/consumer_config.h"
#include "jetstream/config/document.h"

#include <stdio.h>
#include <stdlib.h>

struct js_saved_consumer *js_saved_consumer(struct js_saved_consumer **list, slice name,
                                            const struct consumer_config *config)
{
    struct js_saved_consumer *k = *list;
    while (k != NULL && !slice_eq_str(name, k->name))
        k = k->next;
    if (k != NULL)
        return k;
    k = must_calloc(1, sizeof *k);
    k->config = js_out();
    struct codec_json_writer w = codec_json_writer_on(&k->config);
    consumer_config_write(&w, config);
    snprintf(k->name, sizeof k->name, "%.*s", LOG_SLICE(name));
    k->next = *list;
    *list = k;
    return codec_out_ok(&k->config) ? k : NULL;
}

void js_saved_free(struct js_saved_consumer *list)
{
    while (list != NULL) {
        struct js_saved_consumer *k = list;
        list = k->next;
        consumer_state_free(&k->state);
        free(k->config.ptr);
        free(k);
    }
}
