/* verdict.h: puts the problems that the server finds with a consumer into the consumer's info.
 *
 * The log, `midge health` and the dashboard show the problems of the server that is queried. The info reaches
 * every user who may read the consumer, from any server of a cluster, so the console shows the problems from
 * the info.
 *
 * Owner thread: the stream's. */
#ifndef JETSTREAM_NODE_CONSUMERS_VERDICT_H
#define JETSTREAM_NODE_CONSUMERS_VERDICT_H

struct codec_json_writer;
struct hosted_consumer;

/* Writes the members `midge_problems` and `midge_stuck`, as far as they apply. The consumer must run. */
void hosted_consumer_put_verdict(const struct hosted_consumer *, struct codec_json_writer *);

#endif
