#!/usr/bin/env python3
"""tools/layers.py accepts a small sound tree, and reports each kind of fault that is planted in it."""
import pathlib
import subprocess
import sys
import tempfile

LAYERS = pathlib.Path(__file__).resolve().parents[2] / "tools/layers.py"
SOUND = {
    "runtime/base/log.h": "",
    "runtime/net/loop.h": '#include "base/log.h"',
    "runtime/net/loop_private.h": '#include "net/loop.h"',
    "runtime/net/loop.c": '#include "net/loop_private.h"',
    "runtime/store/file/fs_private.h": "",
    "runtime/mqtt/hooks.h": "extern const struct mqtt_hooks mqtt_hooks;\nstatic inline bool mqtt_owns(void)\n{\n}",
    "runtime/mqtt/hooks.c": "const struct mqtt_hooks mqtt_hooks = {0};",
    "runtime/mqtt/leaf/leaf.h": "",
    "runtime/mqtt/leaf/send.c": '#include "fabric/leaf/leaf_private.h"\nvoid leaf_mqtt_send(void)\n{\n}',
    "runtime/fabric/leaf/leaf_private.h": "",
    "runtime/fabric/leaf/leaf_rules.c": 'is("$MQTT.");',
    "runtime/delivery/peers.c": '#include "mqtt/hooks.h"\n/* "$MQTT." */\nmqtt_owns() && mqtt_hooks.leaf.send();',
    "server/server_private.h": "",
    "server/main.c": '#include "server/server_private.h"\n#include "net/loop.h"',
    "tests/unit/test_loop.c": '#include "net/loop_private.h"',
}
# The files to add, and the only finding that they cause.
CASES = [
    ({}, None),
    ({"runtime/base/a.c": '#include "net/loop.h"'}, "runtime/base/a.c:1: base may not include runtime/net/loop.h"),
    ({"runtime/net/a.c": "int net_a(void)\n{\n}", "runtime/base/a.c": "/* net_a */\nint net_a(void);"},
     "runtime/base/a.c:2: base may not use net_a of runtime/net/a.c"),
    ({"runtime/net/a.c": "const struct ops net_ops = {0};", "runtime/base/a.h": "net_ops;\nextern int net_ops;"},
     "runtime/base/a.h:2: base may not use net_ops"),
    ({"runtime/net/a.c": "static int step(void)\n{\n}", "runtime/base/a.c": "step();"}, None),
    ({"runtime/jetstream/node/node.h": "", "runtime/jetstream/node/node.c": "void js_node_end(void)\n{\n}",
      "runtime/jetstream/node/core/a.c": '#include "jetstream/node/node.h"\njs_node_end();'},
     "a.c:2: jetstream/node/core may not use js_node_end"),
    ({"runtime/fabric/leaf/a.c": "void leaf_a(void)\n{\n}", "runtime/fabric/route/a.c": "leaf_a();"},
     "route/a.c:1: fabric/route may not use leaf_a"),
    ({"server/wiring/a.c": "void wire_a(void)\n{\n}", "server/config/a.c": "wire_a();", "server/a.c": "wire_a();"},
     "config/a.c:1: server/config may not use wire_a"),
    ({"server/commands/cli/a.h": "", "server/a.c": '#include "server/commands/cli/a.h"'},
     "server/a.c:1: server may not include server/commands/cli/a.h"),
    ({"server/new/a.c": ""}, "server/new/a.c: its directory is not in LAYERS"),
    ({"runtime/new/a.c": ""}, "runtime/new/a.c: its directory is not in LAYERS"),
    ({"runtime/raft/a.c": '#include "net/loop_private.h"'}, "a.c:1: runtime/net/loop_private.h is private"),
    ({"runtime/raft/a.c": "#include <net/loop_private.h>"}, "a.c:1: runtime/net/loop_private.h is private"),
    ({"runtime/net/part/a.c": '#include "../loop_private.h"'}, "a.c:1: runtime/net/loop_private.h is private"),
    ({"runtime/store/a.c": '#include "store/file/fs_private.h"'}, "a.c:1: runtime/store/file/fs_private.h is private"),
    ({"runtime/store/file/write/a.h": "", "runtime/store/file/load/a.c": '#include "store/file/write/a.h"'},
     "a.c:1: store/file/load may not include runtime/store/file/write/a.h"),
    ({"runtime/store/file/a.c": "int fs_a(void)\n{\n}", "runtime/store/file/write/a.c": "fs_a();",
      "runtime/store/a.c": "fs_a();"}, "write/a.c:1: store/file/write may not use fs_a"),
    ({"runtime/store/file/state/types.h": "", "runtime/store/file/load/a.h": '#include "store/file/state/types.h"',
      "runtime/raft/a.c": '#include "store/file/load/a.h"'}, "runtime/store/file/load/a.h is inside the file store"),
    ({"server/embed/a.h": '#include "server/server_private.h"'}, "a.h:1: server/server_private.h is private"),
    ({"runtime/net/loop.h": '#include "net/loop_private.h"'},
     "server/main.c:2: runtime/net/loop_private.h is private to its directory; it comes with loop.h"),
    ({"runtime/fabric/leaf/a.c": "leaf_mqtt_send();"}, "a.c:1: fabric/leaf may not use leaf_mqtt_send"),
    ({"runtime/jetstream/stream/a.c": '#include "mqtt/leaf/leaf.h"'}, "may not include runtime/mqtt/leaf/leaf.h"),
    ({"runtime/mqtt/hooks.h": "static inline void mqtt_owns(void)\n{\nleaf_mqtt_send();\n}"},
     "hooks.h:3: delivery may not use leaf_mqtt_send"),
    ({"runtime/raft/a.c": '#include "mqtt/hooks.h"'}, "a.c:1: raft may not include runtime/mqtt/hooks.h"),
    ({"runtime/delivery/mqtt_a.c": ""}, "mqtt_a.c: a file for MQTT belongs in runtime/mqtt/delivery"),
    ({"runtime/jetstream/node/hosted/a.c": '\nis("$MQTT.msgs.");'}, "a.c:2: a subject or header of MQTT belongs in"),
    ({"runtime/fabric/leaf/a.c": 'get("Nmqtt-Pub");'}, "a.c:1: a subject or header of MQTT belongs in"),
    ({"runtime/mqtt/node/a.c": '#include "fabric/leaf/leaf_private.h"'}, "leaf_private.h is private"),
]


def holds(added, finding):
    with tempfile.TemporaryDirectory() as root:
        for name, text in (SOUND | added).items():
            path = pathlib.Path(root, name)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text + "\n")
        run = subprocess.run([sys.executable, LAYERS, root], capture_output=True, text=True)
    if finding is None:
        ok = run.returncode == 0 and run.stdout == ""
    else:
        ok = run.returncode == 1 and finding in run.stdout and run.stdout.count("\n") == 1
    if not ok:
        print(f"FAILED {added}: expected {finding}, got status {run.returncode}\n{run.stdout}{run.stderr}")
    return ok


results = [holds(*case) for case in CASES]
print(f"{results.count(True)} passed, {results.count(False)} failed")
sys.exit(0 if all(results) else 1)
