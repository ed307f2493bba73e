/* console.h: the files of the browser console (page/), and the headers with which they are served.
 *
 * The console is an ordinary WebSocket client, so the server has no other part in it. The functions run on
 * the main thread, and their results live as long as the arena of the options. See docs/operations.md.
 *
 * Tests: test_websocket_site, client_js_console */
#ifndef SERVER_CONSOLE_CONSOLE_H
#define SERVER_CONSOLE_CONSOLE_H

#include "server/config/options.h"
#include "websocket/site.h"

/* cmake/modules.cmake generates this table from page/. */
extern const struct websocket_file console_files[];
extern const size_t console_file_count;

/* Returns the site for a listener that has the console, or NULL on allocation failure. */
const struct websocket_site *console_site(const struct options *o);

/* Logs the console's address. `port` is the port to which the listener is bound. */
struct log;
void console_announce(struct log *log, const struct opt_websocket *w, int port);

#endif
