/* reader_private.h: the two ways in which reader.h reads a stream. */
#ifndef SERVER_CLI_READER_PRIVATE_H
#define SERVER_CLI_READER_PRIVATE_H

#include "server/commands/cli/reader.h"

/* Reads by message gets for as long as a consumer could remove messages. Returns true if the reading is
 * finished. Otherwise the caller continues with a consumer, at the options' `start_seq`, which this function
 * updates. */
bool reader_run_by_gets(struct reader_options *);

#endif
