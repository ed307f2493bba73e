/* storage_stop.h: lets all stores of a server share the fsyncs of its stop.
 *
 * A store that closes usually syncs its files and voids its entries in the journal, because its directory may
 * be opened, moved or deleted next. After storage_begin_stop it leaves both to storage_close, and writes its
 * index.db as an edit. Until storage_close has ended, a crash is like any other: the next start replays the
 * journal.
 *
 * Owner thread: the port's.
 *
 * Tests: test_large_stop, test_replicated_stop */
#ifndef STORE_STORAGE_STOP_H
#define STORE_STORAGE_STOP_H

#include "store/storage.h"

/* Promises that no store which the port closes from now on is opened again before storage_close. */
void storage_begin_stop(struct storage_port *);
bool storage_is_stopping(const struct storage_port *);

#endif
