/* The table of verbs, the placeholders of a step, and the steps that are API requests. */
#include "simulations/history/program/program_private.h"

#include <time.h>

/* ---- placeholders ---- */

static const char *time_text(int64_t ns)
{
    char text[32];
    struct tm parts;
    time_t seconds = (time_t)(ns / SECOND);
    strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", gmtime_r(&seconds, &parts));
    return text_of("%s.%09dZ", text, (int)(ns % SECOND));
}

/* Returns the value of a placeholder for the step's stream. N counts modulo the number of its messages.
 *
 *    <last>    the last sequence                <seq N>   the sequence of the N-th message
 *    <id>      the last message's Nats-Msg-Id   <time N>  the start of the step that stored it
 *    <in N>    the time in N seconds */
static const char *value_of(struct world *w, const char *name)
{
    const struct stream_view *s = world_stream(w, w->run->step.target);
    unsigned n = (unsigned)strtoul(name + strcspn(name, " >"), NULL, 10);
    const struct stored *m = s->count > 0 ? &s->messages[n % s->count] : NULL;
    if (strncmp(name, "last", 4) == 0)
        return text_of("%llu", (unsigned long long)s->seen_through);
    if (strncmp(name, "seq", 3) == 0)
        return text_of("%llu", m != NULL ? (unsigned long long)m->seq : 1);
    if (strncmp(name, "id", 2) == 0)
        return m != NULL ? json_text_at(s->messages[s->count - 1].shown, "Nats-Msg-Id") : "";
    if (strncmp(name, "time", 4) == 0)
        return time_text(SIM_EPOCH_NS + (m != NULL ? m->step_began : 0));
    return time_text(SIM_EPOCH_NS + w->run->step_began + n * SECOND);
}

/* Parses a step's JSON with the values of its placeholders. A string "#<...>" becomes a number. */
static struct json *parse_request(struct world *w, const char *body)
{
    struct byte_buf text = {0};
    for (const char *open; (open = strchr(body, '<')) != NULL;) {
        int number = open[-1] == '#';
        text_append(&text, "%.*s%s", (int)(open - body) - 2 * number, body, value_of(w, open + 1));
        body = open + strcspn(open, ">") + 1 + number;
    }
    struct json *request = json_parse(text_append(&text, "%s", body));
    buf_free(&text);
    return request;
}

/* ---- requests ---- */

/* Sends an API request, and appends its reply. Returns whether it succeeded. */
static bool call(struct world *w, const char *endpoint, const char *body, struct json *replies)
{
    struct json *reply = sim_conn_api(world_conn(w), endpoint, body);
    if (json_get(reply, "message") != NULL)
        json_put(reply, "message", message_decoded(json_get(reply, "message")));
    json_put(replies, NULL, reply);
    return sim_error_of(reply) == 0;
}

/* Sends a configuration with the step's members merged into it, and frees it. A reply's state may or may not
 * include the effects of the change, so only the next view compares it. */
static bool save_stream(struct world *w, const char *verb, struct json *config, struct json *replies)
{
    json_apply_patch(config, w->request);
    if (w == &w->run->reference)
        json_assign(config, "compression", "\"none\"");
    bool saved = call(w, text_of("STREAM.%s.%s", verb, w->run->step.target), json_show(config), replies);
    json_free(json_detach(replies->first, json_get(replies->first, "state")));
    json_free(config);
    return saved;
}

/* The word is the number of replicas in a cluster.  */
static void perform_stream(struct world *w, const struct step *step, struct json *replies)
{
    struct stream_view *s = world_stream(w, step->target);
    bool alone = w->site.count == 1 || json_get(w->request, "persist_mode") != NULL;
    struct json *config =
        json_parse(text_of("{\"name\":\"%s\",\"num_replicas\":%s}", s->name, alone ? "1" : step->word));
    if (save_stream(w, "CREATE", config, replies)) {
        s->exists = true;
        w->disturbed_at = world_now(w);
    }
}

static void perform_update(struct world *w, const struct step *step, struct json *replies)
{
    if (save_stream(w, "UPDATE", json_copy(json_get(world_stream(w, step->target)->info, "config")), replies))
        creatable_check(w, json_get(replies->first, "config"));
}

static void perform_delete(struct world *w, const struct step *step, struct json *replies)
{
    struct stream_view *s = world_stream(w, step->target);
    if (call(w, text_of("STREAM.DELETE.%s", s->name), "", replies)) {
        s->exists = false;
        view_forget(w, s);
    }
}

/* Sends a configuration with the step's members merged into it, and frees it. The word selects the form of
 * the request. Only the configuration of the reply is compared, for the reason that save_stream gives. */
static void save_consumer(struct world *w, const struct step *step, struct json *config, struct json *replies)
{
    const char *form = step->word, *endpoint = text_of("CONSUMER.CREATE.%s", step->target), *option = "";
    json_apply_patch(config, w->request);
    if (strcmp(form, "legacy") == 0)
        endpoint = text_of("CONSUMER.DURABLE.CREATE.%s", step->target);
    else if (strcmp(form, "filtered") == 0 && json_get(config, "filter_subject") != NULL)
        endpoint = text_of("%s.%s", endpoint, json_text_at(config, "filter_subject"));
    else if (strcmp(form, "named") == 0)
        endpoint = text_of("CONSUMER.CREATE.%c", step->target[0]);
    else if (strcmp(form, "create") == 0 || strcmp(form, "update") == 0)
        option = text_of(",\"action\":\"%s\"", form);
    else if (strcmp(form, "pedantic") == 0)
        option = ",\"pedantic\":true";
    if (call(w, endpoint,
             text_of("{\"stream_name\":\"%c\",\"config\":%s%s}", step->target[0], json_show(config), option),
             replies)) {
        struct json *reply = json_detach(replies, replies->first);
        json_assign(replies, NULL, text_of("{\"config\":%s}", json_show(json_get(reply, "config"))));
        json_free(reply);
    }
    json_free(config);
}

/* The form "named" creates a consumer that is not durable, but outlasts the program. */
static void perform_consumer(struct world *w, const struct step *step, struct json *replies)
{
    const char *name = step->target + 2;
    forget_deliveries(w, step->target);
    save_consumer(w, step,
                  json_parse(strcmp(step->word, "named") == 0
                                 ? text_of("{\"name\":\"%s\",\"inactive_threshold\":3600000000000}", name)
                                 : text_of("{\"durable_name\":\"%s\"}", name)),
                  replies);
}

static void perform_edit(struct world *w, const struct step *step, struct json *replies)
{
    if (json_true_at(world_consumer(w, step->target), "config.sourcing")) /* The request resets it. */
        forget_deliveries(w, step->target);
    save_consumer(w, step, json_copy(json_get(world_consumer(w, step->target), "config")), replies);
    if (sim_error_of(replies->first) == 0)
        creatable_check(w, json_get(replies->first, "config"));
}

static void perform_drop(struct world *w, const struct step *step, struct json *replies)
{
    (void)call(w, text_of("CONSUMER.DELETE.%s", step->target), "", replies);
}

/* Tells the ledger of a request that lets messages go. */
static void announce(struct world *w, const struct step *step)
{
    struct stream_view *s = world_stream(w, step->target);
    uint64_t seq = json_u64(json_get(w->request, "seq"));
    if (strcmp(step->word, "STREAM.PURGE.@") == 0)
        ledger_purge_requested(w, s, w->request);
    else if (strcmp(step->word, "STREAM.MSG.DELETE.@") == 0)
        ledger_delete_requested(w, s, seq);
    else if (strcmp(step->word, "CONSUMER.RESET.@") == 0)
        claims_note(w, step->target, CLAIM_RESET, seq);
    else if (strcmp(step->word, "CONSUMER.REDRIVE.@") == 0)
        claims_note(w, step->target, CLAIM_REDRIVE, 0);
}

/* The word is the endpoint, in which a final "@" stands for the target. */
static void perform_api(struct world *w, const struct step *step, struct json *replies)
{
    int len = (int)strcspn(step->word, "@");
    announce(w, step);
    if (strstr(step->word, "RESET") != NULL ||
        strstr(step->word, "REDRIVE") != NULL) /* their acks may get no reply */
        forget_deliveries(w, step->target);
    (void)call(w, text_of("%.*s%s", len, step->word, step->word[len] == '@' ? step->target : ""),
               w->request->first != NULL ? json_show(w->request) : "", replies);
}

/* Makes the next view read every message again. Other views read only new ones, and leave the caches cold. */
static void perform_read(struct world *w, const struct step *step, struct json *replies)
{
    (void)step;
    (void)replies;
    for (unsigned i = 0; i < STREAMS; i++)
        w->streams[i].reread = true;
}

static void perform_sleep(struct world *w, const struct step *step, struct json *replies)
{
    (void)step;
    (void)replies;
    world_sleep(w, json_int_at(w->request, "ms") * MS);
}

/* Waits for the next full minute. */
static void perform_tick(struct world *w, const struct step *step, struct json *replies)
{
    (void)step;
    (void)replies;
    world_sleep(w, TICK - world_now(w) % TICK);
}

static const struct verb verbs[] = {
    {"stream", VERB_CREATES, perform_stream},
    {"update", 0, perform_update},
    {"delete", 0, perform_delete},
    {"consumer", VERB_CREATES, perform_consumer},
    {"edit", 0, perform_edit},
    {"drop", 0, perform_drop},
    {"api", 0, perform_api},
    {"publish", 0, perform_publish},
    {"fetch", 0, perform_fetch},
    {"ack", 0, perform_ack},
    {"direct", 0, perform_direct_get},
    {"read", VERB_SILENT, perform_read},
    {"sleep", VERB_SILENT, perform_sleep},
    {"tick", VERB_SILENT, perform_tick},
    {"event", VERB_SILENT, NULL},
};

const struct verb *verb_named(const char *name)
{
    for (size_t i = 0; i < COUNT(verbs); i++) {
        if (strcmp(verbs[i].name, name) == 0)
            return &verbs[i];
    }
    json_die(text_of("unknown verb %s", name));
    abort();
}

struct json *verb_perform(struct world *w)
{
    const struct step *step = &w->run->step;
    struct json *replies = json_parse("[]");
    json_free(w->request);
    w->request = parse_request(w, step->body);
    verb_named(step->verb)->perform(w, step, replies);
    return replies;
}
