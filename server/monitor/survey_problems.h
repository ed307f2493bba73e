/* survey_problems.h: the problems of the whole cluster, for /clusterz and the dashboard's banner.
 *
 * Each server names its own problems in its reply to the health check. Merging adds only what no server can
 * report: a server that is offline or does not reply, the streams and consumers that lack that server, and
 * what the replies of a Go server show. All of them are rows of base/problem.h.
 *
 * [job] The job that merges a survey adds problems. Afterwards any thread may write them. */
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

/* Writes an array of objects, errors before warnings before notes. Each has "severity", "name" and "text",
 * and a row of the table also its "advice". One about a server names it in "server"; one about
 * streams, consumers or accounts has the "list" and the "state" that select them in /clusterz, and the first
 * "detail". */
void survey_write_problems(struct codec_json_writer *w, const struct survey *s);

#endif
