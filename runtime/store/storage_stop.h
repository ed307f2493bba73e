/* storage_stop.h: lets all stores of a server share the fsyncs of its stop.
 *
 * A closing store normally syncs its files and cancels its journal entries, because its directory may be
 * opened, moved or deleted next. After storage_begin_shutdown it leaves both to storage_close, and writes its
 * index.db as an edit. Until storage_close has ended, a crash is like any other: the next start replays the
 * journal.
 *
 * Owner thread: the port's.
 *
 * Tests: test_large_stop, test_replicated_stop */
#ifndef STORE_STORAGE_STOP_H
#define STORE_STORAGE_STOP_H

#include "store/storage.h"

/* Begins the server's stop. A store that is closed after this call must not reopen before storage_close. */
void storage_begin_shutdown(struct storage_port *);
bool storage_is_stopping(const struct storage_port *);

#endif
