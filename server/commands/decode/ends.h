/* ends.h: the addresses of a connection's two ends, as they are printed. Pure. */
#ifndef DECODE_ENDS_H
#define DECODE_ENDS_H

#include <stdint.h>

#define END_TEXT sizeof("[ffff:ffff:ffff:ffff:ffff:ffff:255.255.255.255]:65535")

struct ends {
    char dialer[END_TEXT], acceptor[END_TEXT];
};

/* Writes "1.2.3.4:PORT" or "[::1]:PORT". An IPv4 address is given in its IPv4-mapped form. */
void end_text(char text[END_TEXT], const uint8_t address[16], uint16_t port);

#endif
