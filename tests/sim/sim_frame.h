/* sim_frame.h: parses the MSG and HMSG frames that a simulated client has received as text. */
#ifndef SIM_FRAME_H
#define SIM_FRAME_H

#include <stdbool.h>
#include <stddef.h>

/* One message. `header` and `data` point into the text, and do not end where their part does. */
struct sim_frame {
    char subject[128], reply[192]; /* reply empty: none */
    unsigned sid;
    const char *header; /* "": none */
    const char *data;
    size_t size;  /* of the data */
    bool refused; /* it is a "no responders" status */
};

/* Parses the next complete message into *f, and advances *text past it. Returns false if there is none. Other
 * lines are skipped, and PINGs among them are added to *pings unless that is NULL. */
bool sim_frame_next(const char **text, struct sim_frame *f, unsigned *pings);

#endif
