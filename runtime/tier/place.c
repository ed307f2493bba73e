#include "store/files.h"
#include "tier/service_private.h"

#define IDENTITY "identity"

enum { FILE_SIZE = 16, IDENTITY_OF_0_3 = 24 /* Both are file sizes in bytes. */ };

static uint64_t mix(uint64_t sum, slice text)
{
    return hash64(&(struct hash_key){{sum}}, slice_ptr(text), text.len);
}

static void read_identity(struct tier_service *s)
{
    char path[DISK_PATH_MAX];
    SCOPED_BUF bytes = {0};
    enum store_rc rc = files_path(path, s->dir, IDENTITY) ? files_read(s->env->disk, path, DISK_PAGE, &bytes)
                                                          : STORE_INVALID;
    struct byte_reader r = byte_reader_of(buf_view(&bytes));
    s->place.is_new = rc == STORE_NOT_FOUND;
    s->place.is_upgraded = rc == STORE_OK && bytes.len == IDENTITY_OF_0_3;
    s->place.identity = s->place.is_new ? (uint64_t)env_wall_ns(s->env) : take_u64(&r);
}

/* A failure is tolerated, because the volume still identifies the place. */
void place_keep_identity(struct tier_service *s)
{
    char path[DISK_PATH_MAX];
    uint8_t bytes[8];
    put_u64(bytes, s->place.identity);
    if (s->place.is_new && files_path(path, s->dir, IDENTITY) &&
        files_make_dirs(s->env->disk, s->dir, true) == STORE_OK)
        s->place.is_new =
            files_write(s->env->disk, path, slice_make(bytes, sizeof bytes), s->dir) != STORE_OK;
}

/* The upper half of `inode` has the device's number, which can change at a boot. */
void tier_service_locate(struct tier_service *s, const char *volume_file, slice host, slice server)
{
    SCOPED_BUF id = {0};
    struct disk_stat st;
    if (disk_stat(s->env->disk, volume_file, &st) == 0 && st.inode != 0 &&
        files_read(s->env->disk, volume_file, DISK_PAGE, &id) == STORE_OK)
        s->place.volume = mix((uint32_t)st.inode, buf_view(&id));
    read_identity(s);
    s->place.location = mix(mix(mix(s->place.identity, host), server), slice_str(s->dir));
}

enum place_finding place_compare(const struct tier_place *p, uint64_t volume, uint64_t location)
{
    if (volume == p->volume && location == p->location)
        return PLACE_RECORDED;
    return location == p->location || (volume == p->volume && volume != 0) ? PLACE_OWN : PLACE_FOREIGN;
}

enum store_rc place_examine(struct tier_service *s, const char *dir, enum place_finding *finding)
{
    char path[DISK_PATH_MAX];
    SCOPED_BUF bytes = {0};
    enum store_rc rc = files_path(path, dir, TIER_PLACE_FILE)
                           ? files_read(s->env->disk, path, FILE_SIZE, &bytes)
                           : STORE_INVALID;
    struct byte_reader r = byte_reader_of(buf_view(&bytes));
    uint64_t volume = take_u64(&r), location = take_u64(&r);
    *finding = place_compare(&s->place, volume, location);
    if (rc == STORE_NOT_FOUND) /* Release 0.3.0 wrote only an identity. */
        *finding = s->place.is_upgraded ? PLACE_OWN : PLACE_FOREIGN;
    return rc == STORE_NOT_FOUND || rc == STORE_CORRUPT ? STORE_OK : rc;
}

enum store_rc place_record(struct tier_service *s, const char *dir)
{
    char path[DISK_PATH_MAX];
    uint8_t bytes[FILE_SIZE];
    put_u64(bytes, s->place.volume);
    put_u64(bytes + 8, s->place.location);
    return files_path(path, dir, TIER_PLACE_FILE)
               ? files_write(s->env->disk, path, slice_make(bytes, sizeof bytes), dir)
               : STORE_INVALID;
}
