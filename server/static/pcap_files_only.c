/* Leaves out libpcap's live capture and its filter compiler, because `midge decode` only reads files and sets
 * no filter. They would make the image 100 kB larger, and the capture from D-Bus would need libdbus and
 * libsystemd. */
#include "server/static/never_called.h"

#include <pcap/pcap.h>

#define NO_DEVICES(kind) NEVER_CALLED(kind##_create) NEVER_CALLED(kind##_findalldevs)

NO_DEVICES(bt)
NO_DEVICES(bt_monitor)
NO_DEVICES(dbus)
NO_DEVICES(netfilter)
NO_DEVICES(usb)
NEVER_CALLED(pcapint_create_interface)
NEVER_CALLED(pcapint_platform_finddevs)

/* pcap_close calls this function, which the library keeps in the compiler's object file. */
__attribute__((weak)) void pcap_freecode(struct bpf_program *program)
{
    if (program->bf_insns != NULL)
        abort();
}

/* Only pcap_setfilter calls it. */
NEVER_CALLED(pcapint_install_bpf_program)
