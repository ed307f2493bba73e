/* foreign_pages.h: stops other sites' web pages from using a local browser to read a monitoring or profiling
 * port on loopback.
 *
 * The function is pure, may run on any thread, and keeps nothing of its arguments. */
#ifndef SERVER_MONITOR_FOREIGN_PAGES_H
#define SERVER_MONITOR_FOREIGN_PAGES_H

#include "server/config/options.h"
#include "server/monitor/http.h"

/* Returns a static text that says why the request is refused and what would allow it, or NULL. */
const char *foreign_page_refusal_reason(const struct options *o, const struct http_request *r);

#endif
