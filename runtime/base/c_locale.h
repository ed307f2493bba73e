/* c_locale.h: keeps the locale of a host program away from the server's threads.
 *
 * A program that embeds the server may have called setlocale. strtod would then stop at a decimal point,
 * printf would write a decimal comma, and dates in HTTP headers would be translated. A thread does not
 * inherit its creator's locale, so every thread that the server creates calls this first. */
#ifndef BASE_C_LOCALE_H
#define BASE_C_LOCALE_H

#include <locale.h>

/* glibc and musl return a static object for "C", so this cannot fail and leaves nothing to free. */
static inline void use_c_locale(void)
{
    uselocale(newlocale(LC_ALL_MASK, "C", (locale_t)0));
}

#endif
