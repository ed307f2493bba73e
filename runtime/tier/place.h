/* place.h: tells a stream's own files from a copy of them.
 *
 * The bucket cannot tell two copies apart while both have the newest checkpoint: the first to write would win
 * (claim.h). So the file tier.place, beside tier.db, records where tier.db was written. A store is in the
 * same place if it has the same volume or the same location. The functions block on the disk; any thread. */
#ifndef TIER_PLACE_H
#define TIER_PLACE_H

#include "store/store.h"

#define TIER_PLACE_FILE "tier.place"

struct tier_service;

struct tier_place {
    /* A hash of the volume's ID and of the inode of the file with that ID, which a copy changes. 0 if
     * unknown. */
    uint64_t volume;
    uint64_t location; /* A hash of the host's name, the server's name, the store's path and `identity`. */
    /* The number in jetstream-tier/identity, which a copy of the directory `jetstream` lacks. */
    uint64_t identity;
    /* `is_new`: the identity file is not written yet. `is_upgraded`: release 0.3.0 has written it. */
    bool is_new, is_upgraded;
};

/* [before the loops start] Computes the two hashes that identify where this server's store is (struct
 * tier_place). `volume_file` is the path of the file with the volume's ID. */
void tier_service_locate(struct tier_service *, const char *volume_file, slice host, slice server);
/* [control thread] Writes the file jetstream-tier/identity, if it does not exist yet. */
void place_keep_identity(struct tier_service *);

enum place_finding {
    PLACE_RECORDED,
    PLACE_OWN,     /* The directory is the stream's own, but tier.place has to be written. */
    PLACE_FOREIGN, /* the directory is a copy */
};
/* Compares the store's place with a recorded one. It does not block. */
enum place_finding place_compare(const struct tier_place *, uint64_t volume, uint64_t location);
/* Sets whether the directory of a stream that has a manifest is the stream's own or a copy from elsewhere, by
 * comparing its tier.place with this store. */
enum store_rc place_examine(struct tier_service *, const char *dir, enum place_finding *);
/* Writes tier.place in `dir`, with this store's volume and location. */
enum store_rc place_record(struct tier_service *, const char *dir);

#endif
