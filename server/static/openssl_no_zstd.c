/* Stands in for libzstd, which would make the image 250 kB larger. OpenSSL uses it only to compress
 * certificates, and net/tls_context.c switches that off, so none of these functions is ever called. */
#include "server/static/never_called.h"

NEVER_CALLED(ZSTD_CStreamInSize)
NEVER_CALLED(ZSTD_DStreamInSize)
NEVER_CALLED(ZSTD_compress)
NEVER_CALLED(ZSTD_compressStream2)
NEVER_CALLED(ZSTD_createCStream_advanced)
NEVER_CALLED(ZSTD_createDStream_advanced)
NEVER_CALLED(ZSTD_decompress)
NEVER_CALLED(ZSTD_decompressStream)
NEVER_CALLED(ZSTD_endStream)
NEVER_CALLED(ZSTD_flushStream)
NEVER_CALLED(ZSTD_freeCStream)
NEVER_CALLED(ZSTD_freeDStream)
NEVER_CALLED(ZSTD_getErrorName)
NEVER_CALLED(ZSTD_initCStream)
NEVER_CALLED(ZSTD_initDStream)
NEVER_CALLED(ZSTD_isError)
