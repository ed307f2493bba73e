/* plain_data.h: warns where data stays readable although the user has erased it, or has set a key.
 *
 * A server logs each kind of warning once, with the first stream that it concerns. Call the functions on the
 * loop of a stream that has an engine. They cannot fail. */
#ifndef JETSTREAM_NODE_PLAIN_DATA_H
#define JETSTREAM_NODE_PLAIN_DATA_H

struct hosted_stream;

/* A client has requested to erase a message. */
void js_plain_note_erase(const struct hosted_stream *);
/* A client has requested a backup. */
void js_plain_note_backup(const struct hosted_stream *);

#endif
