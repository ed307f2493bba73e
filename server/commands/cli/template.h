/* template.h: the bodies and headers that a command line describes, with templates such as {{Count}}. Results
 * live in the current scope (cli.h). */
#ifndef SERVER_CLI_TEMPLATE_H
#define SERVER_CLI_TEMPLATE_H

#include "server/commands/cli/cli.h"

#define FLAG_HEADER {"header H", FLAG_TEXT, "NAME:VALUE", NULL, "add a header; may be repeated"}

#define FLAG_TEMPLATES \
    {"templates", FLAG_SWITCH, NULL, NULL, "fill in {{Count}} and the like (on; --no-templates turns it off)"}

/* Replaces the templates for message number `n`. `request` is the value of {{Request}}, or NULL. Unknown
 * templates stay as they are. */
slice template_fill(slice text, int64_t n, const slice *request);
/* Returns the header block of the --header flags, or an empty slice. */
slice given_headers(void);

#endif
