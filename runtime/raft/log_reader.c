#include "raft/log_reader.h"

#include <errno.h>
#include <stdlib.h>

int raft_log_reader_open(struct raft_log_reader *r, struct disk *disk, const char *dir, slice group,
                         const struct raft_log_keys *keys)
{
    struct raft_files files;
    struct raft_snapshot_file s;
    raft_id ids[RAFT_PEERS_MAX];
    bool fresh;
    *r = (struct raft_log_reader){.log = NULL};
    int rc = disk_stat(disk, dir, &(struct disk_stat){0});
    if (rc != 0)
        return rc;
    rc = raft_files_open(&files, disk, dir, group, &fresh);
    if (rc == 0) {
        raft_files_use_keys(&files, keys, group);
        rc = raft_files_load_snapshot(&files, UINT64_MAX, &s, ids);
    }
    raft_files_close(&files);
    if (rc == 0)
        r->snapshot = (struct raft_snapshot_file){.index = s.index, .data = s.data, .bytes = s.bytes};
    else if (rc != -ENOENT)
        return rc;
    r->index = r->snapshot.index;
    const struct raft_log_files log = {.disk = disk,
                                       .dir = dir,
                                       .group = group,
                                       .block_size = RAFT_LOG_BLOCK,
                                       .base = r->index,
                                       .keys = keys};
    return raft_log_open_files(&log, &r->log, &r->damaged);
}

int raft_log_reader_next(struct raft_log_reader *r)
{
    slice stored;
    struct raft_msg m;
    r->count = 0;
    int rc = raft_log_read(r->log, r->index + 1, &stored);
    if (rc != 0)
        return rc;
    if (!raft_wire_decode((struct raft_addr){.place = RAFT_TO_APPEND}, stored, &r->entries, &m) ||
        m.append.pindex != r->index)
        return r->entries.no_memory ? -ENOMEM : -EBADMSG;
    r->index++;
    for (size_t i = 0; i < m.append.count; i++) {
        const struct raft_entry e = r->entries.list[i];
        if (e.type == RAFT_NORMAL || e.type == RAFT_SNAPSHOT || e.type == RAFT_OLD_SNAPSHOT)
            r->entries.list[r->count++] = e;
    }
    return 0;
}

void raft_log_reader_close(struct raft_log_reader *r)
{
    raft_log_close(r->log);
    raft_wire_entries_free(&r->entries);
    free(r->snapshot.bytes);
}
