/* all.h: includes every header of the codec library. A binding for another language can start here. */
#ifndef MIDGE_ALL_H
#define MIDGE_ALL_H

#include <midge/ack.h>
#include <midge/base64.h>
#include <midge/capture.h>
#include <midge/client.h>
#include <midge/codec.h>
#include <midge/connect.h>
#include <midge/duration.h>
#include <midge/event_data.h>
#include <midge/fabric.h>
#include <midge/gateway.h>
#include <midge/headers.h>
#include <midge/http.h>
#include <midge/info.h>
#include <midge/jetstream.h>
#include <midge/json.h>
#include <midge/leaf.h>
#include <midge/line.h>
#include <midge/memory.h>
#include <midge/mqtt.h>
#include <midge/mqtt_reason.h>
#include <midge/nkeys.h>
#include <midge/proxy.h>
#include <midge/quote.h>
#include <midge/raft.h>
#include <midge/reader.h>
#include <midge/refusal.h>
#include <midge/route.h>
#include <midge/slice.h>
#include <midge/subject.h>
#include <midge/topic.h>
#include <midge/user_property.h>
#include <midge/value.h>
#include <midge/version.h>
#include <midge/wire.h>
#include <midge/writer.h>
#include <midge/ws.h>

#endif
