/* The directory of a store without store_dir, on a simulated disk. */
#include "net/env_uv.h"
#include "server/wiring/store_place.h"
#include "sim/sim_disk.h"
#include "unit.h"

#include <unistd.h>

#define LASTING "/home/u/.local/state/midge"

static struct sched *sched;
static struct sim_disk *disk;
static char err[512];

static void begin(void)
{
    static const char *const names[] = {"TMPDIR", "XDG_STATE_HOME", "container", "KUBERNETES_SERVICE_HOST"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        unsetenv(names[i]);
    setenv("HOME", "/home/u", 1);
    sched = sched_new(1);
    disk = sim_disk_new(sched);
}

/* Checks the choice, which is "" for a refusal, and frees the disk. */
static void end_with(const char *wanted)
{
    char room[DISK_PATH_MAX];
    struct env *env = env_uv_new();
    struct log *log = env != NULL ? log_new(env) : NULL;
    CU_ASSERT_FATAL(log != NULL);
    const char *dir = store_place_choose_directory(&(struct opt_jetstream){.enabled = true},
                                                   sim_disk_base(disk), log, room, err, sizeof err);
    CU_ASSERT_STRING_EQUAL(dir != NULL ? dir : "", wanted);
    log_free(log);
    env_uv_free(env);
    sim_disk_free(disk);
    sched_free(sched);
}

static void a_new_store_is_lasting(void)
{
    begin();
    end_with(LASTING);
    begin();
    setenv("XDG_STATE_HOME", "/state", 1);
    end_with("/state/midge");
}

static void the_temporary_directory_stays_where_users_rely_on_it(void)
{
    begin();
    setenv("TMPDIR", "/scratch", 1);
    end_with("/scratch/nats");
    begin();
    sim_disk_mkdirs(disk, "/.dockerenv");
    end_with("/tmp/nats");
    begin();
    setenv("KUBERNETES_SERVICE_HOST", "k", 1);
    end_with("/tmp/nats");
    begin();
    sim_disk_fail(disk, (struct sim_disk_rule){.ops = SIM_OP(SIM_MKDIR), .error = -EROFS});
    end_with("/tmp/nats");
}

static void a_directory_of_the_whole_login_gets_no_store(void)
{
    char own[64];
    snprintf(own, sizeof own, "/tmp/user/%u/", (unsigned)getuid());
    const char *const dirs[] = {"/tmp", "/tmp/", "/var/tmp", own};
    for (size_t i = 0; i < sizeof dirs / sizeof dirs[0]; i++) {
        begin();
        setenv("TMPDIR", dirs[i], 1);
        end_with(LASTING);
    }
    begin();
    sim_disk_mkdirs(disk, "/tmp/nats");
    end_with(LASTING);
    begin();
    setenv("TMPDIR", "/var/tmp", 1);
    sim_disk_mkdirs(disk, "/var/tmp/nats/jetstream/$G");
    end_with("/var/tmp/nats");
}

static void an_existing_store_is_used(void)
{
    begin();
    sim_disk_mkdirs(disk, LASTING "/jetstream/$G");
    sim_disk_mkdirs(disk, "/tmp/nats/jetstream");
    setenv("XDG_STATE_HOME", "/state", 1);
    end_with(LASTING);
    begin();
    sim_disk_mkdirs(disk, LASTING "/jetstream");
    sim_disk_mkdirs(disk, "/tmp/nats/jetstream/$G");
    end_with("/tmp/nats");
}

static void two_stores_are_an_error(void)
{
    begin();
    sim_disk_mkdirs(disk, LASTING "/jetstream/$G");
    sim_disk_mkdirs(disk, "/tmp/nats/jetstream/$G");
    end_with("");
    CU_ASSERT(strstr(err, LASTING) != NULL && strstr(err, "/tmp/nats") != NULL);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_new_store_is_lasting),
    UNIT_TEST(the_temporary_directory_stays_where_users_rely_on_it),
    UNIT_TEST(a_directory_of_the_whole_login_gets_no_store),
    UNIT_TEST(an_existing_store_is_used),
    UNIT_TEST(two_stores_are_an_error),
};
UNIT_MAIN("the place of the store", tests)
