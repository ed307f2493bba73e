/* Signatures of subjects and filters: two bits for each token, chosen by its text and position.
 *
 * The hash is not seeded. Subjects that collide only make a search read messages that it could have skipped.
 */
#include "store/file/state/state.h"

#define TOKENS_MAX 16 /* later ones are left out */

static inline struct signature signature_of(slice text, bool wildcards)
{
    struct signature s = {{0, 0}};
    size_t at = 0;
    for (uint64_t token = 1; token <= TOKENS_MAX && at < text.len; token++, at++) {
        size_t start = at;
        uint64_t h = token * UINT64_C(0x2545f4914f6cdd1d);
        for (; at < text.len && text.ptr[at] != '.'; at++)
            h = h * 33 + text.ptr[at];
        if (wildcards && at == start + 1 && (text.ptr[start] == '*' || text.ptr[start] == '>'))
            continue;
        h *= UINT64_C(0x9e3779b97f4a7c15);
        h = (h ^ (h >> 32)) * UINT64_C(0x9e3779b97f4a7c15);
        s.bits[0] |= UINT64_C(1) << (h >> 58);
        s.bits[1] |= UINT64_C(1) << ((h >> 52) & 63);
    }
    return s;
}

struct signature signature_of_subject(slice subject)
{
    return signature_of(subject, false);
}

struct signature signature_of_filter(slice filter)
{
    return signature_of(filter, true);
}
