/* Leaves out libxcrypt's other hash methods, which would make the image 70 kB larger. account/auth.c passes
 * only hashes that begin with $2b$. */
#include "server/static/never_called.h"

#define NO_METHOD(name) NEVER_CALLED(_crypt_crypt_##name##_rn) NEVER_CALLED(_crypt_gensalt_##name##_rn)

NO_METHOD(bigcrypt)
NO_METHOD(bsdicrypt)
NO_METHOD(descrypt)
NO_METHOD(gost_yescrypt)
NO_METHOD(md5crypt)
NO_METHOD(nt)
NO_METHOD(scrypt)
NO_METHOD(sha1crypt)
NO_METHOD(sha256crypt)
NO_METHOD(sha512crypt)
NO_METHOD(sunmd5)
NO_METHOD(yescrypt)
