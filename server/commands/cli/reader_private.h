/* reader_private.h: the ways in which reader.h reads a stream. */
#ifndef SERVER_CLI_READER_PRIVATE_H
#define SERVER_CLI_READER_PRIVATE_H

#include "server/commands/cli/reader.h"

/* Reads by message gets for as long as a consumer could remove messages. Returns true if the reading is
 * finished. Otherwise the caller continues with a consumer, at the options' `start_seq`, which this function
 * updates. */
bool reader_run_by_gets(struct reader_options *);

/* Reads the messages in stream order. Unlike reader_run, it never calls reader_read_last_per_subject. */
void reader_run_in_order(const struct reader_options *);
/* Reads the last message of each subject, without waiting for new messages. */
void reader_read_last_per_subject(const struct reader_options *);
/* Converts the JSON message of a message get, and sets its sequence and timestamp in *place. */
struct nats_message reader_parse_message(const struct reader_options *, slice stored,
                                         struct codec_ack_reply *place);

#endif
