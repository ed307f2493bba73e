/* Where a directory tier may begin. The disk is simulated, and reports a device for each path. */
#include "sim/sim_disk.h"
#include "store/files.h"
#include "tier/bucket.h"
#include "unit.h"

static const struct disk_ops *real;

/* The paths below /volume and /other have file systems of their own. */
static int stat_with_device(struct disk *d, const char *path, struct disk_stat *out)
{
    int rc = real->stat(d, path, out);
    uint64_t device = strncmp(path, "/volume", 7) == 0 ? 2 : strncmp(path, "/other", 6) == 0 ? 3 : 1;
    out->inode = device << 32;
    return rc;
}

static void a_first_use_on_the_root_file_system_needs_init(void)
{
    static const struct {
        const char *tier, *witness;
        bool begins;
    } rows[] = {
        {"/archive", "/volume/jetstream-tier", false},
        {"/mnt/archive", "/data/jetstream-tier", false},
        {"/archive", "/data/jetstream-tier", true},
        {"/volume/archive", "/volume/jetstream-tier", true},
        {"/other/archive", "/volume/jetstream-tier", true},
    };
    static const char *const dirs[] = {"/volume", "/other", "/data", "/mnt"};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct bucket_error e;
        struct sched *sched = sched_new(1);
        struct sim_disk *sim = sim_disk_new(sched);
        struct disk *disk = sim_disk_base(sim);
        struct disk_ops ops = *(real = disk->ops);
        ops.stat = stat_with_device;
        for (size_t k = 0; k < sizeof dirs / sizeof dirs[0]; k++)
            CU_ASSERT_EQUAL(files_make_dirs(disk, dirs[k], false), STORE_OK);
        disk->ops = &ops;
        struct bucket *server = bucket_directory(disk, rows[i].tier, rows[i].witness, NULL);
        struct bucket *init = bucket_directory(disk, rows[i].tier, NULL, NULL);
        CU_ASSERT_EQUAL(server->ops->put(server, "k", SLICE_LIT("v"), &e), rows[i].begins);
        CU_ASSERT_TRUE(init->ops->put(init, BUCKET_MARKER, SLICE_EMPTY, &e));
        CU_ASSERT_TRUE(server->ops->put(server, "k", SLICE_LIT("v"), &e));
        server->ops->free(server);
        init->ops->free(init);
        disk->ops = real;
        sim_disk_free(sim);
        sched_free(sched);
    }
}

static const struct unit_test tests[] = {UNIT_TEST(a_first_use_on_the_root_file_system_needs_init)};
UNIT_MAIN("a directory as the tier", tests)
