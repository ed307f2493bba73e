#include "sim/rig_consumers.h"

#include "sim/json_edit.h"

bool rig_add_durable(struct cluster_rig *r, const char *name, unsigned replicas)
{
    return rig_await(r, 0, text_of("$JS.API.CONSUMER.CREATE.S.%s", name),
                     text_of("{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"%s\","
                             "\"ack_policy\":\"explicit\",\"num_replicas\":%u}}",
                             name, replicas),
                     "\"created\"");
}

bool rig_consume(struct cluster_rig *r, const char *name, unsigned count)
{
    for (; count > 0; count--) {
        if (!rig_await(r, 0, text_of("$JS.API.CONSUMER.MSG.NEXT.S.%s", name), "1", "$JS.ACK."))
            return false;
        const char *ack = strstr(r->reply, "$JS.ACK.");
        if (!rig_expect(r, 0, text_of("%.*s", (int)strcspn(ack, " "), ack), "+ACK", "MSG"))
            return false;
    }
    return true;
}

bool rig_has_acked(struct cluster_rig *r, const char *name, unsigned seq)
{
    static const char key[] = "\"stream_seq\":";
    return rig_await(r, 0, text_of("$JS.API.CONSUMER.INFO.S.%s", name), "", "\"ack_floor\"") &&
           strtoul(strstr(strstr(r->reply, "\"ack_floor\""), key) + strlen(key), NULL, 10) == seq;
}
