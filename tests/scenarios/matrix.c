#include "matrix.h"

bool matrix_read_topologies(const char *list, unsigned *mask)
{
    *mask = 0;
    if (strcmp(list, "all") == 0) {
        *mask = (1u << TOPOLOGY_COUNT) - 1;
        return true;
    }
    for (const char *at = list; *at != '\0';) {
        size_t len = strcspn(at, ",");
        enum topology topology = topology_named(slice_make(at, len));
        if (topology == TOPOLOGY_COUNT)
            return false;
        *mask |= 1u << topology;
        at += len + (at[len] == ',');
    }
    return *mask != 0;
}

bool matrix_samples(struct cell cell, unsigned every)
{
    unsigned sum = cell.topology;
    for (size_t i = 0; i < cell.scenario->title.len; i++)
        sum += cell.scenario->title.ptr[i];
    return every <= 1 || (sum % every == 0 && cell.scenario->retry.len == 0);
}

/* Returns the last two components of a path. */
static const char *short_path(const char *path)
{
    const char *at = path + strlen(path);
    for (int slashes = 0; at > path && (slashes += at[-1] == '/') < 2;)
        at--;
    return at;
}

bool matrix_lists(slice list, struct cell cell)
{
    char line[600];
    const struct scenario *s = cell.scenario;
    snprintf(line, sizeof line, "\n%s %s %.*s\n", topology_names[cell.topology], short_path(s->file),
             (int)s->title.len, (const char *)s->title.ptr);
    return list.len > 0 && memmem(list.ptr, list.len, line, strlen(line)) != NULL;
}
