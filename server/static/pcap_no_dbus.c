/* Stands in for libpcap's capture from D-Bus, which would need libdbus and libsystemd in a static build.
 * `midge decode` only reads files, so libpcap never calls these. Both report that there is no such device. */
#include <stddef.h>

int dbus_findalldevs(void *devices, char *error);
void *dbus_create(const char *device, char *error, int *is_ours);

int dbus_findalldevs(void *devices, char *error)
{
    (void)devices;
    *error = '\0';
    return 0;
}

void *dbus_create(const char *device, char *error, int *is_ours)
{
    (void)device;
    *error = '\0';
    *is_ours = 0;
    return NULL;
}
