/* mutant.h: the switch of the mutations that tools/mutate.py plants in its copy of the sources. No other
 * build includes it. Any thread may call it, and it leaves errno as it is.
 *
 * MUTANTS="[3][17]" switches mutations on. If MUTANT_MARKS names a directory, each mutation that is reached
 * leaves an entry with its number there. */
#ifndef TESTS_MUTANT_H
#define TESTS_MUTANT_H

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

static inline int mutant_is_on(int number)
{
    enum { MUTANT_UNKNOWN, MUTANT_OFF, MUTANT_ON };
    static _Atomic unsigned char states[1000];
    if (states[number] == MUTANT_UNKNOWN) {
        const char *on = getenv("MUTANTS"), *marks = getenv("MUTANT_MARKS");
        char text[4096];
        int saved = errno;
        if (marks != NULL && snprintf(text, sizeof text, "%s/%d", marks, number) > 0 &&
            mkdir(text, 0700) != 0 && errno != EEXIST)
            abort();
        snprintf(text, sizeof text, "[%d]", number);
        states[number] = on != NULL && strstr(on, text) != NULL ? MUTANT_ON : MUTANT_OFF;
        errno = saved;
    }
    return states[number] == MUTANT_ON;
}

#endif
