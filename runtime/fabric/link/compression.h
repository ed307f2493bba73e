/* compression.h: negotiates S2 compression on a connection between servers and chooses its level.
 *
 * Each side announces its mode in INFO and compresses what it sends at its own level. A level is one of
 * PLAIN, FAST, BETTER and BEST. The functions are pure and may run on any thread; the slices they return
 * are static. See docs/spec/fabric.md 2.1, 2.2 and 2.4. */
#ifndef FABRIC_COMPRESSION_H
#define FABRIC_COMPRESSION_H

#include <midge/slice.h>

enum compression_mode {
    COMPRESSION_UNSUPPORTED, /* behaves like a server that predates compression */
    COMPRESSION_OFF,
    COMPRESSION_ACCEPT, /* compresses only if the peer asks for it */
    COMPRESSION_AUTO,   /* chooses the level from the round-trip time (RTT) */
    COMPRESSION_PLAIN,  /* the lowest level: S2 framing without compression */
    COMPRESSION_FAST,
    COMPRESSION_BETTER,
    COMPRESSION_BEST,
    COMPRESSION_INVALID,
};

enum { COMPRESSION_STEPS = 4 };

struct compression {
    enum compression_mode mode;
    /* Ascending RTT thresholds in ns for PLAIN, FAST, BETTER and BEST; 0 skips a level. */
    int64_t rtt[COMPRESSION_STEPS];
    unsigned steps; /* entries of `rtt` in use; 0 selects the default thresholds */
};

/* Parses the mode in an INFO. Returns UNSUPPORTED for empty text and INVALID for an unknown name. */
enum compression_mode compression_read(slice text);
/* Returns the mode's name in INFO, or an empty slice for INVALID. */
slice compression_text(enum compression_mode mode);

/* Returns whether a server in this mode would compress with some peer. */
static inline bool compression_possible(enum compression_mode mode)
{
    return mode >= COMPRESSION_ACCEPT && mode < COMPRESSION_INVALID;
}

/* Returns the mode to use with a peer whose INFO announces `theirs`: UNSUPPORTED or OFF (neither side
 * compresses), AUTO, a level, or INVALID. */
enum compression_mode compression_negotiate(enum compression_mode own, slice theirs);

/* Returns `c` if it has RTT thresholds, otherwise a static struct with the defaults (10, 50 and 100 ms). */
const struct compression *compression_steps(const struct compression *c);
/* Returns whether both have the same mode and the same effective thresholds. */
bool compression_same(const struct compression *a, const struct compression *b);

/* Returns the level that AUTO selects for a round-trip time of `rtt` ns. */
enum compression_mode compression_level(const struct compression *c, int64_t rtt);

#endif
