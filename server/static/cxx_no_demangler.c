/* Leaves out the demangler of libstdc++, which HighwayHash brings in. It only prints the type of an uncaught
 * exception, just before the process aborts. */
#include "server/static/never_called.h"

NEVER_CALLED(__cxa_demangle)
