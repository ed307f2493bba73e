#include "simulations/copy/copy_sim_private.h"

#include "base/sync_exemption.h"
#include "jetstream/directory/root.h"
#include "sim/live_copy.h"
#include "sim/sim_server_private.h"
#include "sim/volume_snapshot.h"
#include "store/storage.h"

#include <midge/base64.h>

enum {
    ERR_NO_STREAM = 10059,
    ERR_NO_MESSAGE = 10037,
    ERR_CONSUMER_OFFLINE = 10195,
    ERR_NO_CONSUMER = 10014,
    NUMBER_LEN = 9
};

static void add_message(struct copy_content *c, uint64_t seq, slice subject, slice body)
{
    char text[32];
    if (c->count == MESSAGES_MAX)
        sim_die("a stream has more messages than its limit allows");
    struct copy_message *m = &c->messages[c->count++];
    snprintf(text, sizeof text, "%.*s", ROOT_TEXT(slice_first(body, NUMBER_LEN)));
    *m = (struct copy_message){.seq = seq, .number = (unsigned)strtoul(text, NULL, 10)};
    snprintf(text, sizeof text, "%.*s", ROOT_TEXT(subject));
    m->key = (unsigned)strtoul(strchr(text, '.') + 1, NULL, 10);
}

bool copy_has(const struct copy_content *c, const struct copy_message *m)
{
    for (size_t i = 0; i < c->count; i++) {
        if (c->messages[i].number == m->number && c->messages[i].seq == m->seq)
            return true;
    }
    return false;
}

/* ---- through the API ---- */

/* Returns true if the reply has no error. Any other error than `absent` is a violation. */
static bool is_found(struct copy_world *w, const struct json *reply, int absent, const char *stream)
{
    if (sim_error_of(reply) != 0 && sim_error_of(reply) != absent)
        copy_fail(w, "%s cannot be read: %s", stream, json_show(reply));
    return sim_error_of(reply) == 0;
}

static void read_messages(struct copy_world *w, const char *stream, struct copy_content *c)
{
    for (uint64_t seq = 1; seq != 0 && seq <= c->last;) {
        uint8_t body[NUMBER_LEN + 3];
        size_t len = 0;
        struct json *reply =
            copy_api(w, text_of("STREAM.MSG.GET.%s", stream),
                     text_of("{\"seq\":%llu,\"next_by_subj\":\"%s.*\"}", (unsigned long long)seq, stream));
        seq = is_found(w, reply, ERR_NO_MESSAGE, stream) ? (uint64_t)json_int_at(reply, "message.seq") : 0;
        if (seq != 0 && !codec_base64_decode(slice_first(slice_str(json_text_at(reply, "message.data")), 12),
                                             CODEC_BASE64_STD, body, &len, NULL))
            copy_fail(w, "%s has a foreign message: %s", stream, json_show(reply));
        if (seq != 0)
            add_message(c, seq++, slice_str(json_text_at(reply, "message.subject")), slice_make(body, len));
        json_free(reply);
    }
}

static void read_consumer(struct copy_world *w, const char *stream, const char *name, struct copy_consumer *c)
{
    struct json *info = copy_api(w, text_of("CONSUMER.INFO.%s.%s", stream, name), "");
    /* One pass can miss the files of a consumer that is created meanwhile. check_consumers judges that. */
    bool is_offline = w->runs_on_one_pass && sim_error_of(info) == ERR_CONSUMER_OFFLINE;
    c->exists = !is_offline && is_found(w, info, ERR_NO_CONSUMER, stream);
    snprintf(c->created, sizeof c->created, "%s", json_text_at(info, "created"));
    c->delivered = (uint64_t)json_int_at(info, "delivered.stream_seq");
    c->floor = (uint64_t)json_int_at(info, "ack_floor.stream_seq");
    c->pending = (uint64_t)(json_int_at(info, "num_ack_pending") + json_int_at(info, "num_pending"));
    json_free(info);
}

void copy_read_served(struct copy_world *w, enum copy_stream s, struct copy_content *c)
{
    const char *stream = copy_stream_names[s];
    struct json *info = copy_api(w, text_of("STREAM.INFO.%s", stream), "");
    memset(c, 0, sizeof *c);
    c->exists = is_found(w, info, ERR_NO_STREAM, stream);
    c->last = (uint64_t)json_int_at(info, "state.last_seq");
    c->max_msgs = json_int_at(info, "config.max_msgs");
    json_free(info);
    read_messages(w, stream, c);
    for (unsigned i = 0; c->exists && i < COPY_CONSUMERS && copy_consumer_name(s, i) != NULL; i++)
        read_consumer(w, stream, copy_consumer_name(s, i), &c->consumers[i]);
}

/* ---- from the files ---- */

static void read_stored(const struct store_root *root, const char *stream, struct copy_content *c)
{
    struct root_store opened;
    struct store_msg m;
    memset(c, 0, sizeof *c);
    c->exists = root_open_stream(root, &(struct asset_name){SLICE_LIT("A"), slice_str(stream), SLICE_EMPTY},
                                 NULL, NULL, &opened) == STORE_OK;
    for (uint64_t seq = 1;
         c->exists && store_next(opened.store, (struct store_filter){0}, seq, &m, NULL) == STORE_OK;
         seq = m.seq + 1)
        add_message(c, m.seq, m.subject, m.data);
    if (root_close_stream(&opened) != STORE_OK)
        sim_die("%s cannot be closed", stream);
}

void copy_read_files(struct copy_world *w, unsigned server, struct copy_content out[COPY_STREAMS])
{
    struct sim_server *s = w->rig.servers[server];
    struct store_root root = {.disk = volume_disk(s),
                              .dir = "/control/jetstream",
                              .keys = {.key = w->is_encrypted ? SLICE_LIT(COPY_KEY) : SLICE_EMPTY},
                              .random = sched_bytes,
                              .random_ctx = sim_server_sched(s)};
    volume_copy(s, LIVE_COPY_DIR, "/control");
    if (storage_open(&(struct storage_options){.disk = root.disk, .dir = "/control/journal"},
                     &root.storage) != 0)
        sim_die("no storage for the copied files");
    for (enum copy_stream i = 0; i < COPY_STREAMS; i++)
        read_stored(&root, copy_stream_names[i], &out[i]);
    if (storage_close(root.storage) != 0)
        sim_die("the storage of the copied files cannot be closed");
}
