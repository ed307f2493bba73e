#include "server/wiring/store_place.h"

#include "base/mounts.h"
#include "store/files.h"

#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { TEMPORARY, FIRST_LASTING, PLACES_MAX = 3 };

struct places {
    char dirs[PLACES_MAX][DISK_PATH_MAX];
    size_t count;
};

static const char *variable(const char *name)
{
    const char *value = getenv(name);
    return value != NULL && value[0] != '\0' ? value : NULL;
}

static bool exists(struct disk *d, const char *path)
{
    struct disk_stat st;
    return disk_stat(d, path, &st) == 0;
}

/* Returns whether `dir` holds a store. An empty directory does not, because an installer may have created it.
 * One that cannot be listed is assumed to hold one. */
static bool has_store(struct disk *d, const char *dir)
{
    char path[DISK_PATH_MAX];
    SCOPED_FILES list = {0};
    return files_path(path, dir, "jetstream") && exists(d, path) &&
           (files_list_dir(d, path, &list) != STORE_OK || list.count > 0);
}

static void add_candidate_store_directory(struct places *p, const char *base, const char *rest)
{
    char *dir = p->dirs[p->count];
    if (base != NULL && base[0] == '/' && snprintf(dir, DISK_PATH_MAX, "%s/%s", base, rest) < DISK_PATH_MAX &&
        strcmp(dir, p->dirs[p->count - 1]) != 0)
        p->count++;
}

static void find_places(const struct opt_jetstream *js, struct places *p)
{
    char room[4096];
    struct passwd user, *found = NULL;
    const char *tmp = variable("TMPDIR"), *home = variable("HOME");
    bool sized = js->has_max_memory && js->max_memory > 0 && js->has_max_storage && js->max_storage > 0;
    snprintf(p->dirs[TEMPORARY], DISK_PATH_MAX, "%s%s", tmp != NULL ? tmp : "/tmp", sized ? "" : "/nats");
    p->count = FIRST_LASTING;
    if (home == NULL && getpwuid_r(geteuid(), &user, room, sizeof room, &found) == 0 && found != NULL)
        home = found->pw_dir; /* A system service may have no HOME variable. */
    add_candidate_store_directory(p, variable("XDG_STATE_HOME"), "midge");
    add_candidate_store_directory(p, home, ".local/state/midge");
}

/* Returns whether TMPDIR was set for this process, as by a test script, and not for the whole login. */
static bool has_own_tmpdir(void)
{
    static const char *const shared[] = {"/tmp", "/var/tmp", "/usr/tmp", "/dev/shm"};
    const char *tmp = variable("TMPDIR"), *home = variable("HOME"), *runtime = variable("XDG_RUNTIME_DIR");
    char dir[DISK_PATH_MAX], own[DISK_PATH_MAX];
    if (tmp == NULL)
        return false;
    snprintf(dir, sizeof dir, "%s", tmp);
    for (size_t n = strlen(dir); n > 1 && dir[n - 1] == '/'; n--)
        dir[n - 1] = '\0';
    for (size_t i = 0; i < countof(shared); i++) {
        if (strcmp(dir, shared[i]) == 0)
            return false;
    }
    /* pam_tmpdir and systemd name a login's directory by the user's ID, as in /tmp/user/1000. */
    const size_t len = strlen(dir), tail = (size_t)snprintf(own, sizeof own, "/user/%u", (unsigned)getuid());
    if ((len >= tail && strcmp(dir + len - tail, own) == 0) || (runtime != NULL && strcmp(dir, runtime) == 0))
        return false;
    return home == NULL || !files_path(own, home, "tmp") || strcmp(dir, own) != 0;
}

static bool prefers_temporary_dir(struct disk *d)
{
    return has_own_tmpdir() || variable("container") != NULL || variable("KUBERNETES_SERVICE_HOST") != NULL ||
           exists(d, "/.dockerenv") || exists(d, "/run/.containerenv");
}

/* Returns true if the directory is writable. It also returns true if the directory's volume is not mounted,
 * so that the start fails later, because the store may be on that volume. */
static bool may_create_store_in_directory(struct disk *d, const char *dir)
{
    char point[DISK_PATH_MAX], probe[DISK_PATH_MAX];
    if (mounts_find_missing(d, dir, point))
        return true;
    return files_path(probe, dir, "jetstream/probe") && files_make_dirs(d, probe, false) == STORE_OK &&
           disk_rmdir(d, probe) == 0;
}

/* Returns the index of the chosen directory, or p->count with a message in `err`. */
static size_t choose_default_store_dir(const struct places *p, struct disk *d, char *err, size_t size)
{
    size_t found = p->count;
    for (size_t i = 0; i < p->count; i++) {
        if (!has_store(d, p->dirs[i]))
            continue;
        if (found < p->count) {
            snprintf(err, size,
                     "Can't start JetStream: both \"%.100s\" and \"%.100s\" have a store. Choose one with "
                     "store_dir or -sd",
                     p->dirs[found], p->dirs[i]);
            return p->count;
        }
        found = i;
    }
    for (size_t i = FIRST_LASTING; found == p->count && i < p->count && !prefers_temporary_dir(d); i++)
        found = may_create_store_in_directory(d, p->dirs[i]) ? i : found;
    return found < p->count ? found : TEMPORARY;
}

/* An existing store is used even if its volume is not mounted, because fstab may be outdated. */
static bool check_store_volume_is_mounted(struct disk *d, struct log *log, const char *dir, char *err,
                                          size_t size)
{
    char point[DISK_PATH_MAX];
    if (!mounts_find_missing(d, dir, point))
        return true;
    if (has_store(d, dir)) {
        log_wrn(log,
                "The store lies on \"%s\", which is in fstab but is not mounted. Mounting that volume would "
                "hide the store",
                point);
        return true;
    }
    snprintf(
        err, size,
        "Can't start JetStream: a new store would lie on \"%.160s\", which is in fstab but is not mounted. "
        "Mount it, or correct fstab or store_dir",
        point);
    return false;
}

const char *store_place_choose_directory(const struct opt_jetstream *js, struct disk *d, struct log *log,
                                         char room[DISK_PATH_MAX], char *err, size_t size)
{
    const char *dir = (const char *)js->store_dir.ptr;
    struct places p = {0};
    if (js->store_dir.len > 0)
        return check_store_volume_is_mounted(d, log, dir, err, size) ? dir : NULL;
    find_places(js, &p);
    size_t at = choose_default_store_dir(&p, d, err, size);
    if (at == p.count || !check_store_volume_is_mounted(d, log, p.dirs[at], err, size))
        return NULL;
    if (at == TEMPORARY)
        log_wrn(log, "Temporary storage directory used, data could be lost on system reboot");
    else
        log_inf(log, "No store_dir is set, so JetStream keeps its data in \"%s\"", p.dirs[at]);
    return memcpy(room, p.dirs[at], DISK_PATH_MAX);
}
