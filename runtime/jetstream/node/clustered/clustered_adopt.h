/* clustered_adopt.h: brings the streams of a formerly standalone server into its cluster.
 *
 * At its first start in a cluster the server lists its streams and consumers (adopt_list.h). Every two
 * seconds it requests the meta leader to assign it the listed ones, and takes those off the list that the
 * table has. Nothing else is adopted: any other asset that the table lacks was deleted while the server was
 * down.
 *
 * Owner thread: the API loop. */
#ifndef JETSTREAM_NODE_CLUSTERED_ADOPT_H
#define JETSTREAM_NODE_CLUSTERED_ADOPT_H

#include "jetstream/node/clustered/clustered.h"

/* Starts or continues the adoption, if one is due. Call it before the meta group creates its files. */
void js_clustered_adopt(struct js_clustered *);
/* On the meta leader, proposes the assignment that the JSON `body` requests, unless another stream has its
 * name or its subjects. */
void js_clustered_on_adopt_request(struct js_clustered *, slice body);

#endif
