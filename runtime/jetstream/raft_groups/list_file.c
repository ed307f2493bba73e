/* Saves and loads the lists of restarts.c and meetings.c. A file consists of a CRC-32C of the remaining
 * bytes, a u64 whose meaning the caller defines, and the list. */
#include "jetstream/raft_groups/manager_private.h"

#include "base/crc32c.h"
#include "base/must.h"
#include "jetstream/directory/root.h"
#include "store/storage_edit.h"

enum { NUMBER_AT = 4, LIST_AT = 12 };

bool js_meta_file_path(const struct js_cluster *c, const char *name, char path[DISK_PATH_MAX])
{
    return root_path(&(struct store_root){.dir = c->options.dir}, path, "%.*s/_js_/_meta_/%s",
                     ROOT_TEXT(c->wires[c->api_loop->index].account->name), name);
}

int js_meta_file_save(const struct js_cluster *c, const char *name, slice bytes)
{
    char path[DISK_PATH_MAX];
    if (!js_meta_file_path(c, name, path))
        return -ENAMETOOLONG;
    return storage_put_later(c->options.ports[c->api_loop->index], path, bytes);
}

void js_list_file_save(const struct js_cluster *c, const struct js_list_file *f, uint64_t number, slice list)
{
    uint8_t *file = must_malloc(LIST_AT + list.len);
    const slice bytes = slice_make(file, LIST_AT + list.len);
    put_u64(file + NUMBER_AT, number);
    memcpy(file + LIST_AT, slice_ptr(list), list.len);
    put_u32(file, crc32c(slice_from(bytes, NUMBER_AT)));
    int rc = js_meta_file_save(c, f->name, bytes);
    free(file);
    if (rc != 0)
        log_limited_key(c->options.log, LOG_WRN, slice_str(f->name), "JetStream could not record %s: %s",
                        f->contents, store_rc_text(files_rc(rc)));
}

int js_list_file_load(const struct js_cluster *c, const struct js_list_file *f, uint64_t *number,
                      uint8_t *list, size_t *len)
{
    char path[DISK_PATH_MAX];
    SCOPED_BUF file = {0};
    enum store_rc rc = js_meta_file_path(c, f->name, path)
                           ? files_read(c->options.env->disk, path, LIST_AT + f->max, &file)
                           : STORE_NOT_FOUND;
    if (rc == STORE_OK && file.len >= LIST_AT && (file.len - LIST_AT) % f->item_size == 0 &&
        get_u32(file.ptr) == crc32c(slice_from(buf_view(&file), NUMBER_AT))) {
        *number = get_u64(file.ptr + NUMBER_AT);
        *len = file.len - LIST_AT;
        memcpy(list, file.ptr + LIST_AT, *len);
    }
    return files_trouble(rc) ? files_errno(rc) : 0;
}
