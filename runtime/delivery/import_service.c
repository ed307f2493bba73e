/* Forwards requests through service imports. */
#include "delivery/import_private.h"
#include "delivery/stamp.h"
#include "account/permissions.h"
#include "delivery/msg_trace.h"
#include "delivery/receivers.h"

#include "base/pull_cancel.h"
#include "delivery/peers.h"
#include "interest/transform.h"

#include <midge/subject.h>

static bool is_jetstream_api(const struct service_import *im)
{
    return slice_eq_str(im->subject, "$JS.API.>") && im->exporter->account->system;
}

/* Returns whether the message bypasses the import of the JetStream API. Pull requests and direct gets reach
 * their streams without it. */
static bool bypasses_api_import(const struct service_import *im, slice subject)
{
    return is_jetstream_api(im) && (slice_starts(subject, SLICE_LIT("$JS.API.DIRECT.GET.")) ||
                                    slice_starts(subject, SLICE_LIT("$JS.API.CONSUMER.MSG.NEXT.")));
}

/* Returns whether another server has already applied this import to the message. In a cluster, the first
 * server applies all imports. A leaf node's frame lists the imports that the leaf node has applied. */
static bool import_was_applied(struct delivery *d, const struct origin *from, const struct service_import *im,
                               slice subject)
{
    if (from->from == FROM_ROUTE || from->from == FROM_GATEWAY)
        return true;
    return (from->from == FROM_LEAF || from->from == FROM_SPOKE) && from->group_count > 0 &&
           d->host->ops[DELIVERY_LEAF]->has_imported(
               from, im->exporter->account,
               import_exporter_subject(im, subject, &d->levels[d->depth + 1].subject));
}

static bool import_applies(struct delivery *d, const struct origin *from, const struct service_import *im,
                           slice subject)
{
    if (im->importer->generation != d->generation || bypasses_api_import(im, subject))
        return false;
    if (d->passed != NULL && d->passed->service_count < PASSED_IMPORTS_MAX)
        d->passed->services[d->passed->service_count++] = im;
    if (import_was_applied(d, from, im, subject))
        return false;
    for (const struct import_step *s = d->steps; s != NULL; s = s->before) {
        if (s->export == im->export)
            return false; /* The message has passed this export already. */
    }
    return true;
}

slice import_exporter_subject(const struct service_import *im, slice subject, struct codec_out *text)
{
    if (im->transform == NULL)
        return im->same ? subject : im->subject;
    text->len = 0;
    transform_apply(im->transform, subject, 0, text);
    return codec_out_ok(text) ? codec_out_slice(text) : SLICE_EMPTY;
}

uint32_t import_enter(struct delivery *d, struct origin *from, struct account *to, struct message *m)
{
    struct message_sizes sizes;
    struct origin o = *from;
    o.imported = true;
    message_sizes(m, &sizes);
    uint32_t n = delivery_publish_inside(d, &o, to, m);
    from->stall = o.stall;
    return n;
}

static uint32_t deliver_mapped_msg_via_import(struct delivery *d, struct origin *from,
                                              const struct crossing *way, slice unmapped, struct message *m)
{
    enum mqtt_copy copy = from->mqtt_copy;
    if (way->import != NULL && mqtt_topic_of_stored_subject(unmapped).len > 0 &&
        mqtt_topic_of_stored_subject(way->before).len > 0 &&
        mqtt_hooks.delivery.is_followed(d, way->import->importer->account, way->to))
        return 0;
    const bool follows =
        mqtt_copy_exists(from, m) && mqtt_hooks.delivery.copy_crosses_service(d, way, unmapped, m);
    from->mqtt_copy = follows ? MQTT_COPY_STORED : MQTT_COPY_NONE;
    uint32_t n = d->trace == NULL ? import_enter(d, from, way->to, m) : import_enter_traced(d, from, way, m);
    from->mqtt_copy = copy;
    return n;
}

uint32_t import_cross(struct delivery *d, struct origin *from, const struct crossing *way, struct message *m)
{
    const slice unmapped = m->subject;
    m->subject = delivery_mapped(d, way->share, m->subject, d->depth + 1);
    if (m->subject.len == 0)
        return 0;
    if (!stamp_is_enabled_for_account(way->share))
        return deliver_mapped_msg_via_import(d, from, way, unmapped, m);
    struct stamped room;
    struct message *stamped = stamp_on_import(way->share, m, way->from, way->before, &room);
    const uint32_t n = stamped != NULL ? deliver_mapped_msg_via_import(d, from, way, unmapped, stamped) : 0;
    stamp_free_message_copy(&room);
    return n;
}

/* Returns the exporter's subject for a pull request, and an empty slice for any other message. */
static slice pull_subject(struct delivery *d, const struct service_import *im, const struct message *m)
{
    slice subject = import_exporter_subject(im, m->subject, &d->levels[d->depth + 1].subject);
    return import_is_pull(subject) ? subject : SLICE_EMPTY;
}

/* Adds the entry for the pending response, and sets *reply to the subject that the responder sees. Returns
 * false if no response could be routed. */
static bool add_pending_response(struct delivery *d, const struct service_import *im, const struct message *m,
                                 struct latency *l, char text[REPLY_MEASURED_LEN], struct answer **answer,
                                 slice *reply)
{
    slice pull = pull_subject(d, im, m), granted = pull.len > 0 ? pull : im->subject;
    const struct answer_request r = {.owner = im->exporter->account,
                                     .requestor = im->importer->account,
                                     .reply = m->reply,
                                     .export = im->export,
                                     .generation = im->importer->generation,
                                     .grant = {im->importer->account, im->exporter->account, granted},
                                     .response = im->export->response,
                                     .threshold = im->export->threshold,
                                     .latency = l};
    *answer = import_expect_response(d, &r, text, reply);
    return *answer != NULL;
}

static enum delivery_verdict forward_request(struct delivery *d, struct origin *from,
                                             const struct service_import *im, const struct message *m)
{
    char text[REPLY_MEASURED_LEN];
    struct delivery_level *level = &d->levels[d->depth + 1];
    struct answer *answer = NULL;
    slice reply = m->reply, hdr = import_info(d, from, im, m, &level->hdr);
    if (hdr.len == 0)
        return DELIVERY_NO;
    struct latency *l = latency_begin(d, from, im, m);
    bool answered = m->reply.len > 0 && !slice_starts(m->reply, SLICE_LIT("$JS.ACK."));
    /* A new JetStream leader asks whether a request still awaits its response (import_is_pending). So a
     * request without a reply subject gets one too, and its response ends here. */
    bool tracked = m->reply.len == 0 && from->from != FROM_INTERNAL && is_jetstream_api(im);
    if (!answered)
        latency_end(d, l, m->reply.len == 0 ? 400 : 0);
    if ((answered || tracked) && !add_pending_response(d, im, m, answered ? l : NULL, text, &answer, &reply))
        return DELIVERY_NO;
    struct message there = {.subject = import_exporter_subject(im, m->subject, &level->subject),
                            .reply = reply,
                            .hdr = hdr,
                            .data = m->data,
                            .number = m->number};
    struct import_step step = {im, im->export, d->steps};
    d->steps = &step; /* cppcheck-suppress autoVariables; until the end of this call */
    const struct crossing way = {im->exporter->account, im->exporter, im, m->subject, im->importer};
    uint32_t n = import_cross(d, from, &way, &there);
    d->steps = step.before;
    if (answer != NULL && n > 0 && d->trace != NULL && d->trace->start.only)
        /* A trace-only request is not delivered, so no response will come. */
        import_withdraw(d, im->exporter->account, answer, 0);
    else if (answer != NULL)
        import_request_sent(d, im->exporter->account, answer, n > 0);
    return n > 0 ? DELIVERY_YES : DELIVERY_NO;
}

/* Returns whether the request would read more than the import grants. The import's "*" also matches a literal
 * ">", which JetStream would take for a wider filter. */
static bool reads_too_much(struct delivery *d, const struct service_import *im, slice subject)
{
    return subject.len > 0 && subject.ptr[subject.len - 1] == '>' &&
           !codec_subject_subset(subject, im->local) &&
           permissions_is_wildcard_read(
               import_exporter_subject(im, subject, &d->levels[d->depth + 1].subject));
}

static enum delivery_verdict deliver_to_import(struct delivery *d, struct origin *from, struct sub *sub,
                                               struct message *m)
{
    if (d->depth + 1 == DELIVERY_DEPTH_MAX || (sub->flags & IMPORT_SUB_MAPPED))
        return DELIVERY_NO;
    if (sub->flags & IMPORT_SUB_ANSWERS)
        return import_answer(d, from, (struct account *)sub->target, m);
    const struct service_import *im = (const struct service_import *)sub->target;
    if (!import_applies(d, from, im, m->subject) || reads_too_much(d, im, m->subject))
        return DELIVERY_NO;
    slice cancelled = m->reply.len == 0 ? pull_cancel_target(m->data) : SLICE_EMPTY;
    if (cancelled.len == 0 || pull_subject(d, im, m).len == 0)
        return forward_request(d, from, im, m);
    import_forward_cancel(d, im, cancelled);
    return DELIVERY_YES;
}

/* Adds the receivers beyond a service import to a survey (receivers.h). Only responses are followed. A
 * request loses its stored subject in the import, so no deny list can withhold it. */
static void survey_import(struct delivery *d, const struct origin *from, struct account *a,
                          const struct sub *sub, slice subject, struct survey *s)
{
    if (sub->flags & IMPORT_SUB_ANSWERS)
        import_survey_requestor(d, from, a, subject, s);
    else if (!(sub->flags & IMPORT_SUB_MAPPED) && from->from != FROM_ROUTE && from->from != FROM_GATEWAY)
        s->takes = true;
}

const struct delivery_ops import_service_ops = {.take = deliver_to_import, .survey = survey_import};
