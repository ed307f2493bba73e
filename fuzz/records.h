/* records.h: an input as a list of records, each a kind, a length of two bytes, and so many bytes. The end of
 * the input cuts the last one short. */
#ifndef FUZZ_RECORDS_H
#define FUZZ_RECORDS_H

#include "store/format/bytes.h"

struct fuzz_record {
    unsigned kind;
    slice bytes;
};

/* Takes the next record, with a kind below `kinds`, off the input. Returns false at its end. */
static inline bool fuzz_next_record(slice *in, unsigned kinds, struct fuzz_record *r)
{
    if (in->len < 3)
        return false;
    *r = (struct fuzz_record){in->ptr[0] % kinds, slice_first(slice_from(*in, 3), get_u16(in->ptr + 1))};
    *in = slice_from(*in, 3 + r->bytes.len);
    return true;
}

#endif
