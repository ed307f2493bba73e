/* main.c: the scenario runner. README.md describes its flags.
 *
 * Each cell (a scenario in a topology) is played in a forked process with a directory, ports and servers of
 * its own. The runner plays as many cells at once as fit into its budget of server processes (--jobs). It
 * prints one line a cell, then "N passed, N failed, N skipped".
 *
 * A failed scenario is played once more, alone, only if it has a `retry:` line, no server crashed, and this
 * is not a sanitizer build. The exit code is 0 if at least one cell passed and none failed, and 77 if there
 * is no server program. */
#include "matrix.h"
#include "part.h"
#include "play.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <getopt.h>
#include <limits.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define MAX_JOBS        64u
#define JOBS_PER_CPU    8u /* most servers wait for timers */
#define STEP_TIMEOUT_MS 20000u
#define PLAY_TIMEOUT_MS 120000u
#define TOPOLOGY_SCALE  2u /* of timeouts: starting a topology includes elections */
#define EXIT_SKIPPED    77

enum outcome { OUTCOME_PASS, OUTCOME_FAIL, OUTCOME_SKIP, OUTCOME_NOT_APPLICABLE, OUTCOME_COUNT };

struct job {
    pid_t pid; /* 0: free */
    int pipe;
    struct cell cell;
    unsigned processes; /* its share of the budget */
    struct bytes report;
    uint64_t started_ms;
    char work_dir[PATH_MAX];
};

struct runner {
    struct play_options options;
    char server_path[PATH_MAX], other_path[PATH_MAX];
    char certs[PATH_MAX];
    char work_root[PATH_MAX];
    const char *only;
    const char *places; /* SCENARIO_ONLY: the FILE:LINE of each scenario to play */
    const char *results_path;
    FILE *results;
    bool keep, list, retrying;
    unsigned topologies; /* a bit for each that is played */
    enum part part;      /* the only one that is played; PART_COUNT: all */
    unsigned sample;     /* one cell in so many is played */
    unsigned jobs;       /* the budget of server processes */
    unsigned scale;      /* of all timeouts: SCENARIO_TIMEOUT_SCALE */
    struct script *scripts;
    size_t script_count;
    struct cell *retries;
    size_t retry_count;
    unsigned long counts[OUTCOME_COUNT];
    struct job running[MAX_JOBS];
};

/* ---- one scenario ---- */

/* Prints the start of a cell's line. */
static void print_cell(const char *word, struct cell cell)
{
    const struct scenario *s = cell.scenario;
    printf("%s %s:%u %.*s", word, s->file, s->line, (int)s->title.len, (const char *)s->title.ptr);
    if (cell.topology != TOPOLOGY_SINGLE)
        printf(" [%s]", topology_names[cell.topology]);
}

static void record(struct runner *r, struct cell cell, enum outcome outcome, const char *detail, uint64_t ms)
{
    static const char *const names[] = {"PASS", "FAIL", "SKIP", "N/A"};
    const struct scenario *s = cell.scenario;
    r->counts[outcome]++;
    print_cell(names[outcome], cell);
    if (outcome == OUTCOME_SKIP || outcome == OUTCOME_NOT_APPLICABLE)
        printf(" (%s)\n", detail);
    else
        printf(" (%" PRIu64 ".%02" PRIu64 " s)\n", ms / 1000, ms % 1000 / 10);
    if (outcome == OUTCOME_FAIL)
        fputs(detail, stdout);
    fflush(stdout);
    if (r->results != NULL) {
        fprintf(r->results, "%s\t%s:%u\t%.*s\t%.*s\t%s\n", names[outcome], s->file, s->line,
                (int)s->title.len, (const char *)s->title.ptr, (int)s->covers.len,
                (const char *)s->covers.ptr, topology_names[cell.topology]);
        fflush(r->results);
    }
}

/* Queues a failed cell for its one retry. Returns false if it gets none. */
static bool queue_retry(struct runner *r, struct cell cell, const char *report)
{
    slice reason = cell.scenario->retry;
    if (SCENARIO_SANITIZED || r->retrying || reason.len == 0)
        return false;
    struct cell *more = realloc(r->retries, (r->retry_count + 1) * sizeof *more);
    if (more == NULL)
        return false;
    r->retries = more;
    r->retries[r->retry_count++] = cell;
    print_cell("RETRY", cell);
    printf(" (%.*s)\n%s", (int)reason.len, (const char *)reason.ptr, report);
    return true;
}

static void conclude(struct runner *r, struct cell cell, enum play_result result, const char *report,
                     uint64_t ms)
{
    if (result == PLAY_PASSED)
        record(r, cell, OUTCOME_PASS, "", ms);
    else if (result == PLAY_CRASHED || !queue_retry(r, cell, report))
        record(r, cell, OUTCOME_FAIL, report, ms);
}

static int remove_entry(const char *path, const struct stat *st, int kind, struct FTW *ftw)
{
    (void)st, (void)kind, (void)ftw;
    return remove(path);
}

static void play_in_child(struct runner *r, struct job *job, int out)
{
    struct play_options options = r->options;
    struct bytes report = {0};
    setpgid(0, 0);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    options.work_dir = job->work_dir;
    options.topology = job->cell.topology;
    if (options.topology != TOPOLOGY_SINGLE)
        options.timeout_ms *= TOPOLOGY_SCALE;
    enum play_result result = play_scenario(job->cell.scenario, &options, &report);
    bytes_add_byte(&report, (uint8_t)result);
    for (size_t at = 0; at < report.len;) {
        ssize_t n = write(out, report.ptr + at, report.len - at);
        if (n <= 0)
            break;
        at += (size_t)n;
    }
    bytes_free(&report);
    _exit(0);
}

/* A cell that needs more than the budget takes all of it, and so plays alone. */
static unsigned share_of(const struct runner *r, struct cell cell)
{
    unsigned processes = cell_processes(cell);
    return cell.scenario->serial || processes > r->jobs ? r->jobs : processes;
}

static bool start_job(struct runner *r, struct job *job, struct cell cell)
{
    int ends[2];
    snprintf(job->work_dir, sizeof job->work_dir, "%.*s/XXXXXX", PATH_MAX - 10, r->work_root);
    if (mkdtemp(job->work_dir) == NULL || pipe2(ends, O_CLOEXEC) != 0)
        return false;
    job->cell = cell;
    job->processes = share_of(r, cell);
    job->started_ms = io_now_ms();
    fflush(NULL);
    job->pid = fork();
    if (job->pid == 0) {
        close(ends[0]);
        play_in_child(r, job, ends[1]);
    }
    close(ends[1]);
    job->pipe = ends[0];
    return job->pid > 0;
}

static void finish_job(struct runner *r, struct job *job)
{
    int status;
    uint64_t ms = io_now_ms() - job->started_ms;
    waitpid(job->pid, &status, 0);
    kill(-job->pid, SIGKILL); /* whatever it left behind */
    close(job->pipe);
    struct bytes *report = &job->report;
    enum play_result result = PLAY_CRASHED;
    if (WIFEXITED(status) && report->len > 0 && report->ptr[report->len - 1] <= PLAY_CRASHED)
        result = (enum play_result)report->ptr[--report->len];
    else
        bytes_add_str(report, "  the scenario took too long or its player crashed\n");
    bool passed = result == PLAY_PASSED;
    if (!passed && r->keep) {
        bytes_add_str(report, "  kept: ");
        bytes_add_str(report, job->work_dir);
        bytes_add_str(report, "\n");
    }
    conclude(r, job->cell, result, bytes_str(report), ms);
    if (passed || !r->keep)
        nftw(job->work_dir, remove_entry, 16, FTW_DEPTH | FTW_PHYS);
    bytes_free(report);
    *job = (struct job){0};
}

static uint64_t time_limit(const struct runner *r, const struct scenario *s)
{
    return (uint64_t)(s->timeout_ms != 0 ? s->timeout_ms : PLAY_TIMEOUT_MS) * r->scale;
}

/* Waits until a job has something to say; ends those that are done or out of time. */
static void serve_jobs(struct runner *r)
{
    struct pollfd fds[MAX_JOBS];
    for (unsigned i = 0; i < r->jobs; i++)
        fds[i] = (struct pollfd){.fd = r->running[i].pid > 0 ? r->running[i].pipe : -1, .events = POLLIN};
    poll(fds, r->jobs, 200);
    for (unsigned i = 0; i < r->jobs; i++) {
        struct job *job = &r->running[i];
        if (job->pid == 0)
            continue;
        if (fds[i].revents != 0) {
            ssize_t n = read(job->pipe, bytes_reserve(&job->report, 4096), 4096);
            if (n > 0)
                job->report.len += (size_t)n;
            else
                finish_job(r, job);
        } else if (io_now_ms() - job->started_ms > time_limit(r, job->cell.scenario)) {
            kill(-job->pid, SIGKILL);
            kill(job->pid, SIGKILL);
        }
    }
}

/* Waits until that many processes fit into the budget, and returns a free job. */
static struct job *free_job(struct runner *r, unsigned processes)
{
    assert(processes >= 1 && processes <= r->jobs);
    for (;;) {
        struct job *found = NULL;
        unsigned used = 0;
        for (unsigned i = 0; i < r->jobs; i++) {
            if (r->running[i].pid == 0)
                found = &r->running[i];
            else
                used += r->running[i].processes;
        }
        if (used + processes <= r->jobs)
            return found;
        serve_jobs(r);
    }
}

static bool is_at_listed_place(const char *places, const struct scenario *s)
{
    char place[PATH_MAX];
    int len = snprintf(place, sizeof place, "%s:%u", s->file, s->line);
    for (const char *at = strstr(places, place); at != NULL; at = strstr(at + 1, place)) {
        if (at[len] == ' ' || at[len] == '\0')
            return true;
    }
    return false;
}

static bool is_wanted(const struct runner *r, const struct scenario *s)
{
    if (r->places != NULL && !is_at_listed_place(r->places, s))
        return false;
    if (r->part != PART_COUNT && part_of(s) != r->part)
        return false;
    if (r->only == NULL)
        return true;
    return memmem(s->title.ptr, s->title.len, r->only, strlen(r->only)) != NULL ||
           strstr(s->file, r->only) != NULL ||
           (s->covers.len > 0 && memmem(s->covers.ptr, s->covers.len, r->only, strlen(r->only)) != NULL);
}

static void run_one(struct runner *r, struct cell cell)
{
    char reason[300];
    const struct scenario *s = cell.scenario;
    slice excluded = s->not_in[cell.topology];
    if (excluded.len == 0 && r->options.peer == PEER_GO)
        excluded = s->go_not_in[cell.topology];
    if (r->list) {
        printf("%s:%u\t%.*s\t%.*s\n", s->file, s->line, (int)s->title.len, (const char *)s->title.ptr,
               (int)s->covers.len, (const char *)s->covers.ptr);
        return;
    }
    if ((s->only != PEER_ANY && s->only != r->options.peer) ||
        (s->beside != PEER_ANY && s->beside != r->options.beside)) {
        snprintf(reason, sizeof reason, "%.*s", (int)s->reason.len, (const char *)s->reason.ptr);
        record(r, cell, OUTCOME_SKIP, reason, 0);
        return;
    }
    if (excluded.len > 0) {
        snprintf(reason, sizeof reason, "%.*s", (int)excluded.len, (const char *)excluded.ptr);
        record(r, cell, OUTCOME_NOT_APPLICABLE, reason, 0);
        return;
    }
    struct job *job = free_job(r, share_of(r, cell));
    if (!start_job(r, job, cell))
        record(r, cell, OUTCOME_FAIL, "  cannot start a process\n", 0);
}

static void run_topologies(struct runner *r, const struct scenario *s)
{
    for (unsigned t = 0; t < TOPOLOGY_COUNT; t++) {
        struct cell cell = {s, (enum topology)t};
        bool applies = s->in_matrix || r->topologies == 1u << TOPOLOGY_SINGLE;
        if (applies && (r->topologies & 1u << t) != 0 && matrix_samples(cell, r->sample))
            run_one(r, cell);
    }
}

/* First those that may share the machine, then the serial ones. */
static void run_all(struct runner *r)
{
    for (int serial = 0; serial < 2; serial++) {
        for (size_t i = 0; i < r->script_count; i++) {
            for (size_t j = 0; j < r->scripts[i].count; j++) {
                const struct scenario *s = &r->scripts[i].scenarios[j];
                if (s->serial == (serial == 1) && is_wanted(r, s))
                    run_topologies(r, s);
            }
        }
    }
    free_job(r, r->jobs); /* the last one is done */
}

static void run_retries(struct runner *r)
{
    r->retrying = true;
    for (size_t i = 0; i < r->retry_count; i++) {
        run_one(r, r->retries[i]);
        free_job(r, r->jobs);
    }
    free(r->retries);
}

/* ---- files ---- */

static bool add_script(struct runner *r, const char *path)
{
    char error[600];
    r->scripts = realloc(r->scripts, (r->script_count + 1) * sizeof *r->scripts);
    if (r->scripts == NULL)
        abort();
    if (script_load(&r->scripts[r->script_count++], path, error, sizeof error))
        return true;
    fprintf(stderr, "scenario: %s\n", error);
    return false;
}

static int is_scenario_or_folder(const struct dirent *entry)
{
    size_t n = strlen(entry->d_name);
    return entry->d_name[0] != '.' &&
           (entry->d_type == DT_DIR || (n > 4 && strcmp(entry->d_name + n - 4, ".scn") == 0));
}

/* A file, or what a folder holds (folders nest only a few levels: the path must fit). */
static bool add_path(struct runner *r, const char *path)
{
    struct stat st;
    if (stat(path, &st) == 0 && !S_ISDIR(st.st_mode))
        return add_script(r, path);
    struct dirent **entries;
    int n = scandir(path, &entries, is_scenario_or_folder, alphasort);
    if (n < 0) {
        fprintf(stderr, "scenario: %s: %s\n", path, strerror(errno));
        return false;
    }
    bool ok = true;
    for (int i = 0; i < n; i++) {
        char inner[PATH_MAX];
        int len = snprintf(inner, sizeof inner, "%s/%s", path, entries[i]->d_name);
        ok = ok && len < (int)sizeof inner && add_path(r, inner);
        free(entries[i]);
    }
    free(entries);
    return ok;
}

/* ---- the program ---- */

static int usage(void)
{
    fputs("usage: scenario --server PATH [--other PATH] [--kind midge|go] [--loops N] [--jobs N]\n"
          "                [--certs DIRECTORY] [--topologies all|NAME,...] [--sample N]\n"
          "                [--part quick|timed|virtual] [--only TEXT] [--results FILE] [--keep] [--list] "
          "FILE...\n",
          stderr);
    return 2;
}

static bool parse_flags(struct runner *r, int argc, char **argv, const char **server, const char **other,
                        const char **kind)
{
    static const struct option flags[] = {
        {"server", required_argument, NULL, 's'}, {"loops", required_argument, NULL, 'l'},
        {"jobs", required_argument, NULL, 'j'},   {"certs", required_argument, NULL, 'c'},
        {"only", required_argument, NULL, 'o'},   {"results", required_argument, NULL, 'r'},
        {"kind", required_argument, NULL, 'k'},   {"keep", no_argument, NULL, 'K'},
        {"list", no_argument, NULL, 'L'},         {"topologies", required_argument, NULL, 'T'},
        {"sample", required_argument, NULL, 'S'}, {"other", required_argument, NULL, 'O'},
        {"part", required_argument, NULL, 'P'},   {NULL, 0, NULL, 0}};
    for (int c; (c = getopt_long(argc, argv, "", flags, NULL)) != -1;) {
        switch (c) {
        case 's':
            *server = optarg;
            break;
        case 'O':
            *other = optarg;
            break;
        case 'k':
            *kind = optarg;
            break;
        case 'l':
            r->options.loops = (unsigned)strtoul(optarg, NULL, 10);
            break;
        case 'j':
            r->jobs = (unsigned)strtoul(optarg, NULL, 10);
            break;
        case 'c':
            snprintf(r->certs, sizeof r->certs, "%s", optarg);
            break;
        case 'o':
            r->only = optarg;
            break;
        case 'r':
            r->results_path = optarg;
            break;
        case 'K':
            r->keep = true;
            break;
        case 'L':
            r->list = true;
            break;
        case 'T':
            if (!matrix_read_topologies(optarg, &r->topologies))
                return false;
            break;
        case 'P':
            r->part = part_named(optarg);
            if (r->part == PART_COUNT)
                return false;
            break;
        case 'S':
            r->sample = (unsigned)strtoul(optarg, NULL, 10);
            break;
        default:
            return false;
        }
    }
    return (*server != NULL || r->list) && optind < argc && r->jobs >= 1 && r->jobs <= MAX_JOBS;
}

/* Scenarios may open as many connections as the machine allows. */
static void raise_descriptor_limit(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        limit.rlim_cur = limit.rlim_max;
        setrlimit(RLIMIT_NOFILE, &limit);
    }
}

/* Without a program there is nothing to play, which is no failure. */
static void find_program(const char *path, char found[PATH_MAX])
{
    if (realpath(path, found) != NULL && access(found, X_OK) == 0)
        return;
    printf("SKIP all scenarios: %s: %s\n0 passed, 0 failed, 0 skipped\n", path, strerror(errno));
    exit(EXIT_SKIPPED);
}

static enum peer_kind kind_of(const char *path)
{
    return strncmp(strrchr(path, '/') + 1, "midge", 5) == 0 ? PEER_MIDGE : PEER_GO;
}

/* Returns whether the Go server's release is before 2.15.4. */
static bool is_old(const struct runner *r)
{
    char path[PATH_MAX + 16], *argv[] = {(char *)(uintptr_t)r->server_path, (char[]){"-v"}, NULL};
    snprintf(path, sizeof path, "%s/version", r->work_root);
    struct process p = {0};
    struct bytes text = {0};
    if (process_start(&p, argv, &(struct process_options){.out = path, .err = path, .dir = r->work_root})) {
        while (!process_ended(&p))
            usleep(1000);
    }
    (void)file_read(path, &text); /* A server that does not run fails every scenario anyway. */
    const bool yes = strverscmp(bytes_str(&text), "nats-server: v2.15.4") < 0;
    bytes_free(&text);
    unlink(path);
    return yes;
}

static bool prepare(struct runner *r, const char *server, const char *other, const char *kind)
{
    const char *tmp = getenv("TMPDIR");
    find_program(server, r->server_path);
    find_program(other == NULL ? server : other, r->other_path);
    char certs[PATH_MAX];
    if (r->certs[0] != '\0') {
        if (realpath(r->certs, certs) == NULL) {
            fprintf(stderr, "scenario: %s: %s\n", r->certs, strerror(errno));
            return false;
        }
        memcpy(r->certs, certs, sizeof certs);
    }
    r->options.peer = kind == NULL                 ? kind_of(r->server_path)
                      : strcmp(kind, "midge") == 0 ? PEER_MIDGE
                                                   : PEER_GO;
    r->options.beside = other == NULL ? r->options.peer : kind_of(r->other_path);
    r->options.server_path = r->server_path;
    r->options.other_path = r->other_path;
    r->options.certs = r->certs;
    const char *step = getenv("SCENARIO_STEP_MS");
    r->options.timeout_ms = (step == NULL ? STEP_TIMEOUT_MS : (unsigned)strtoul(step, NULL, 10)) * r->scale;
    snprintf(r->work_root, sizeof r->work_root, "%s/scenario-XXXXXX", tmp == NULL ? "/tmp" : tmp);
    if (mkdtemp(r->work_root) == NULL) {
        fprintf(stderr, "scenario: %s: %s\n", r->work_root, strerror(errno));
        return false;
    }
    r->options.is_old = r->options.peer == PEER_GO && is_old(r);
    if (r->results_path != NULL && (r->results = fopen(r->results_path, "w")) == NULL) {
        fprintf(stderr, "scenario: %s: %s\n", r->results_path, strerror(errno));
        return false;
    }
    return true;
}

int main(int argc, char **argv)
{
    struct runner *r = calloc(1, sizeof *r);
    const char *server = NULL, *other = NULL, *kind = NULL;
    const char *scale = getenv("SCENARIO_TIMEOUT_SCALE");
    if (r == NULL)
        return 2;
    long cpus = sysconf(_SC_NPROCESSORS_ONLN);
    r->scale = scale == NULL ? 1 : (unsigned)strtoul(scale, NULL, 10);
    if (r->scale == 0)
        r->scale = 1;
    r->jobs = (cpus < 1 ? 1 : cpus > 8 ? 8 : (unsigned)cpus) * JOBS_PER_CPU;
    r->places = getenv("SCENARIO_ONLY");
    r->topologies = 1u << TOPOLOGY_SINGLE;
    r->part = PART_COUNT;
    if (!parse_flags(r, argc, argv, &server, &other, &kind))
        return free(r), usage();
    raise_descriptor_limit();
    bool ok = r->list || prepare(r, server, other, kind);
    for (int i = optind; ok && i < argc; i++)
        ok = add_path(r, argv[i]);
    if (ok) {
        run_all(r);
        run_retries(r);
    }
    if (r->work_root[0] != '\0')
        rmdir(r->work_root); /* kept when a failed scenario's folder is */
    for (size_t i = 0; i < r->script_count; i++)
        script_free(&r->scripts[i]);
    free(r->scripts);
    if (r->results != NULL)
        fclose(r->results);
    if (ok && !r->list && r->topologies != 1u << TOPOLOGY_SINGLE)
        printf("matrix: %lu cells played, %lu not applicable\n",
               r->counts[OUTCOME_PASS] + r->counts[OUTCOME_FAIL], r->counts[OUTCOME_NOT_APPLICABLE]);
    if (ok && !r->list)
        printf("%lu passed, %lu failed, %lu skipped\n", r->counts[OUTCOME_PASS], r->counts[OUTCOME_FAIL],
               r->counts[OUTCOME_SKIP]);
    ok = ok && r->counts[OUTCOME_FAIL] == 0 && (r->list || r->counts[OUTCOME_PASS] > 0);
    free(r);
    return ok ? 0 : 1;
}
