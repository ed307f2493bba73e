#include "server/process/host_setup.h"

#include <fcntl.h>
#include <openssl/crypto.h>
#include <unistd.h>

void host_setup_crypto(enum crypto_host host)
{
    (void)OPENSSL_init_crypto(host == CRYPTO_STATIC    ? OPENSSL_INIT_NO_LOAD_CONFIG
                              : host == CRYPTO_LIBRARY ? OPENSSL_INIT_NO_ATEXIT
                                                       : 0,
                              NULL);
}

void host_setup_descriptors(void)
{
    int fd;
    do {
        fd = open("/dev/null", O_RDWR);
    } while (fd >= 0 && fd <= STDERR_FILENO);
    if (fd >= 0)
        close(fd);
}
