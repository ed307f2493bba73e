/* clustered_adopt.h: brings the streams of a formerly standalone server into its cluster.
 *
 * The server requests the meta leader to assign it each stored stream, and then its consumers, every two
 * seconds until the table has them. This happens only after the first start in a cluster; later, a stream
 * that the table lacks was deleted while the server was down. The file "adopt" marks an unfinished adoption.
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
