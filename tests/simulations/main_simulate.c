/* simulate NAME FIRST [LAST]: runs a simulation with these seeds. A single seed is traced. */
#include "simulations/apply/apply_sim.h"
#include "simulations/cluster/cluster_sim.h"
#include "simulations/copy/copy_sim.h"
#include "simulations/fabric/fabric_sim.h"
#include "simulations/frozen/frozen_sim.h"
#include "simulations/group/group_sim.h"
#include "simulations/guard/guard_sim.h"
#include "simulations/jobs/jobs_sim.h"
#include "simulations/keys/keys_sim.h"
#include "simulations/liveness/liveness_sim.h"
#include "simulations/mqtt/mqtt_copies_sim.h"
#include "simulations/mqtt/mqtt_fleet_sim.h"
#include "simulations/mqtt/mqtt_hubs_sim.h"
#include "simulations/mqtt/mqtt_sim.h"
#include "simulations/mqtt/mqtt_slow_sim.h"
#include "simulations/operator/operator_sim.h"
#include "simulations/outage/failed_disk_sim.h"
#include "simulations/outage/outage_sim.h"
#include "simulations/pipeline/pipeline_sim.h"
#include "simulations/planned/planned_sim.h"
#include "simulations/repair/repair_sim.h"
#include "simulations/resize/resize_sim.h"
#include "simulations/share/share_sim.h"
#include "simulations/snapshot/snapshot_sim.h"
#include "simulations/tier/tier_sim.h"
#include "simulations/written/written_sim.h"
#include "store/file_store.h"

#include <string.h>

static const struct {
    const char *name;
    sim_run_fn *run;
} simulations[] = {
    {"apply", apply_sim_run},
    {"cluster", cluster_sim_run},
    {"fabric", fabric_sim_run},
    {"group", group_sim_run},
    {"keys", keys_sim_run},
    {"liveness", liveness_sim},
    {"mqtt", mqtt_sim},
    {"operator", operator_sim},
    {"pipeline", pipeline_sim},
    {"repair", repair_sim_run},
    {"resize", resize_sim},
    {"share", share_sim_run},
    {"tier", tier_sim},
    {"planned", planned_sim},
    {"guard", guard_sim},
    {"guarded-work", guarded_work_sim},
    {"snapshot", snapshot_sim},
    {"mqtt-fleet", mqtt_fleet_sim},
    {"mqtt-copies", mqtt_copies_sim},
    {"mqtt-hubs", mqtt_hubs_sim},
    {"mqtt-slow", mqtt_slow_sim},
    {"copy", copy_sim},
    {"outage", outage_sim},
    {"frozen", frozen_sim},
    {"api-target", api_target_sim},
    {"behalf", behalf_sim},
    {"denied", denied_sim},
    {"sender", sender_sim},
    {"withheld", withheld_sim},
    {"failed-disk", failed_disk_sim},
    {"written", written_sim},
    {"jobs", jobs_sim},
};
enum { SIMULATIONS = sizeof simulations / sizeof simulations[0] };

static sim_run_fn *chosen;

__typeof__(file_store_block_size) __real_file_store_block_size, __wrap_file_store_block_size;
uint64_t __wrap_file_store_block_size(const struct file_store_sizing *sizing)
{
    return chosen == repair_sim_run ? REPAIR_BLOCK_SIZE : __real_file_store_block_size(sizing);
}

int main(int argc, char **argv)
{
    for (size_t i = 0; argc > 2 && i < SIMULATIONS; i++) {
        if (strcmp(argv[1], simulations[i].name) == 0)
            chosen = simulations[i].run;
    }
    if (chosen != NULL)
        return sim_seeds_main(argc - 1, argv + 1, chosen);
    fputs("usage: simulate NAME FIRST [LAST]\nnames:", stderr);
    for (size_t i = 0; i < SIMULATIONS; i++)
        fprintf(stderr, " %s", simulations[i].name);
    fputc('\n', stderr);
    return 2;
}
