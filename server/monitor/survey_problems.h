/* survey_problems.h: the problems of the whole cluster, for /clusterz and the dashboard's banner.
 *
 * Each server lists its own problems in its health check reply. The merge adds those that no server can
 * report: a server that is offline or silent, the streams and consumers that miss it, and the problems
 * derived from a Go server's replies. base/problem.h defines all of them.
 *
 * The pool job that merges the replies adds the problems. Afterwards any thread may format them. */
#ifndef SERVER_MONITOR_SURVEY_PROBLEMS_H
#define SERVER_MONITOR_SURVEY_PROBLEMS_H

#include "server/monitor/survey.h"

/* The most entries that are written. One more entry counts the omitted ones. */
#define SURVEY_PROBLEMS_MAX 40

struct health_row;

/* Adds a problem. Its texts must live as long as the survey. `server` is the one that has or reports it, and
 * may be NULL for an account, stream or consumer. An allocation failure stays in the survey's arena. */
void survey_add_problem(struct survey *, const struct survey_server *server, const struct finding *);
/* Adds copies of the problems that the server has named. */
void survey_add_reported(struct survey *, const struct survey_server *, const struct health_row *);
/* Adds the problems of the servers, removes duplicates, and sets the state of each account, stream and
 * consumer according to its problems. */
void survey_finish_problems(struct survey *);

/* Writes an array of problems, ordered by severity. Each has "severity", "name" and "text", and "advice" if
 * base/problem.h defines it. A server's problem has "server". A problem of streams, consumers or accounts has
 * the /clusterz parameters "list" and "state" that select them, and the first one's "detail". */
void survey_write_problems(struct codec_json_writer *w, const struct survey *s);

#endif
