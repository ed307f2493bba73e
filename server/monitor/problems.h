/* problems.h: says in sentences what is wrong in a survey, for the dashboard's banner. Any thread. */
#ifndef SERVER_MONITOR_PROBLEMS_H
#define SERVER_MONITOR_PROBLEMS_H

#include "server/monitor/survey.h"

#define PROBLEMS_MAX 40 /* a last entry counts the rest */

/* Writes an array of objects, errors before warnings before notes. Each has "severity", "kind" and "text".
 * One about a server names it in "server"; one about streams, consumers or accounts has the "list" and the
 * "state" that select them in /clusterz. */
void problems_write(struct codec_json_writer *w, const struct survey *s);

#endif
