/* host_setup.h: what a process needs before its first server starts, in the program, in a static build and in
 * a host of libmidge. Any thread may call the functions, and more than once. */
#ifndef SERVER_HOST_SETUP_H
#define SERVER_HOST_SETUP_H

enum crypto_host {
    CRYPTO_PROGRAM,
    /* The host's openssl.cnf is not read, because it may load modules that need the host's own libraries. */
    CRYPTO_STATIC,
    /* OpenSSL's exit handler is left out, because servers may still run when the host exits. */
    CRYPTO_LIBRARY,
};

/* Initialises OpenSSL. The first call in a process decides, and an earlier use of OpenSSL counts as one. A
 * failure shows at the first use. */
void host_setup_crypto(enum crypto_host host);

/* Opens /dev/null on each of the descriptors 0 to 2 that is closed. Otherwise a socket or a store's file
 * would get that number and receive what the process prints, and libuv would abort when it closes it. */
void host_setup_descriptors(void);

#endif
