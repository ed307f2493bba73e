/* pack.h: the MessagePack that the tools write, packed by msgpack-c: capture files, and the output of
 * `--format msgpack`.
 *
 * The bytes equal those of the codec library's own writers (midge/value.h, midge/capture.h), which exist for
 * programs that link no other library. The tools read MessagePack with the codec library only, because the
 * unpacker of msgpack-c allocates as much as a header claims.
 *
 * The functions append to `out` and keep no state, so any thread may call them. The caller checks
 * codec_out_ok afterwards.
 *
 * Tests: test_msgpack */
#ifndef DECODE_PACK_H
#define DECODE_PACK_H

#include <midge/capture.h>

/* Writes text as `str`, or as `bin` if it is not UTF-8. Returns false if the tree is deeper than
 * CODEC_VALUE_DEPTH or a length exceeds 32 bits; `out` is then incomplete. */
bool pack_value(struct codec_out *out, const struct codec_value *value);

void pack_capture_header(struct codec_out *out, const struct codec_capture_header *header);
/* Writes several records if the bytes exceed CODEC_CAPTURE_BYTES_MAX. */
void pack_capture_record(struct codec_out *out, const struct codec_capture_record *record);

#endif
