#include "server/commands/decode/ends.h"
#include <midge/proxy.h>
#include <stdio.h>

void end_text(char text[END_TEXT], const uint8_t address[16], uint16_t port)
{
    char host[CODEC_PROXY_ADDRESS_TEXT];
    codec_proxy_address(CODEC_PROXY_IPV6, address, host);
    bool v6 = strchr(host, ':') != NULL;
    snprintf(text, END_TEXT, "%s%s%s:%u", v6 ? "[" : "", host, v6 ? "]" : "", port);
}
