#include "base/errtext.h"
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

const char *errtext(int err, char buf[static ERRTEXT_MAX])
{
    int code = abs(err);
#ifdef __GLIBC__
    const char *text = strerrordesc_np(code);
#else
    const char *text = strerror(code); /* musl returns constant texts, so any thread may call it */
#endif
    if (text == NULL) {
        snprintf(buf, ERRTEXT_MAX, "errno %d", code);
        return buf;
    }
    snprintf(buf, ERRTEXT_MAX, "%s", text);
    if (islower((unsigned char)buf[1]) || buf[1] == '/')
        buf[0] = (char)tolower((unsigned char)buf[0]);
    return buf;
}
