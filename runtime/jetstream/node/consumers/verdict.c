#include "jetstream/node/consumers/verdict.h"

#include "jetstream/consumer/problems.h"
#include "jetstream/node/consumers/hosted_consumer.h"
#include "jetstream/node/hosted/hosted.h"

/* A message is reported as stuck only after this long. A redelivery that succeeds sooner is ordinary, and
 * leaves the info the same as the Go server's. */
#define STUCK_AFTER (10000 * NS_PER_MS)

struct verdict {
    const struct js_node_options *options;
    struct codec_json_writer *w;
    int64_t wall;
    bool has_problem;
    uint64_t stuck_seq; /* The sequence of the stuck message, or 0. */
    int64_t stuck_since;
};

/* Writes one finding into the info if it counts as a problem, and notes a stuck message. Findings are made
 * afresh for each info, so a problem disappears as soon as its cause is gone. */
static void write_finding(void *ctx, const struct finding *f)
{
    struct verdict *v = ctx;
    const struct problem_row *row = &problem_table[f->problem];
    int64_t age;
    bool is_problem = v->options->recall_finding(v->options->recall_ctx, f, &age);
    if (f->problem == PROBLEM_MESSAGE_STUCK && age >= STUCK_AFTER) {
        v->stuck_seq = f->stamp;
        v->stuck_since = v->wall - age;
    }
    if (!is_problem)
        return;
    if (!v->has_problem) {
        codec_json_key(v->w, SLICE_LIT("midge_problems"));
        codec_json_array(v->w);
    }
    v->has_problem = true;
    codec_json_object(v->w);
    codec_json_put_string(v->w, "name", slice_str(row->name));
    codec_json_put_string(v->w, "severity", slice_str(problem_severity_name(row->severity)));
    codec_json_put_string(v->w, "text", slice_str(row->one));
    codec_json_put_string(v->w, "detail", f->detail);
    codec_json_put_string(v->w, "advice", slice_str(row->advice));
    js_time_put(v->w, "since", v->wall - age);
    codec_json_object_end(v->w);
}

void hosted_consumer_put_verdict(const struct hosted_consumer *c, struct codec_json_writer *w)
{
    const struct hosted_stream *h = c->stream;
    const struct finding about = {
        .account = h->account->name, .stream = slice_str(h->name), .consumer = consumer_name(c->engine)};
    struct verdict v = {.options = &h->shard->node->options, .w = w, .wall = js_shard_wall(h->shard)};
    if (v.options->recall_finding == NULL)
        return;
    consumer_find_problems(c->engine, js_shard_now(h->shard), about,
                           &(struct finding_sink){write_finding, &v});
    if (v.has_problem)
        codec_json_array_end(w);
    if (v.stuck_seq == 0)
        return;
    codec_json_key(w, SLICE_LIT("midge_stuck"));
    codec_json_object(w);
    codec_json_put_uint(w, "stream_seq", v.stuck_seq);
    codec_json_put_uint(w, "deliveries", consumer_deliveries_of(c->engine, v.stuck_seq));
    js_time_put(w, "since", v.stuck_since);
    codec_json_object_end(w);
}
