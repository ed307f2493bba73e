"""Stands in for the one server of a scenario: main.py TOPOLOGY PROGRAM NAME PORT [-c FILE] [SERVER-FLAG...]

Starts the servers of the topology, logs "Server is ready" after they have found each other, and serves PORT through
the proxy. SIGHUP reloads all servers. SIGINT and SIGTERM stop them. The exit code is 0 only if every server ran until
then and exited with 0.
"""
import signal
import subprocess
import sys
import time

import conf
from layouts import LAYOUTS
from proxy import Proxy


def take_flag(flags, name):
    if name not in flags:
        return None
    at = flags.index(name)
    value = flags[at + 1]
    del flags[at:at + 2]
    return value


def read_config(path):
    """Returns the scenario's configuration without the keys that each server of the topology has for itself."""
    config = {}
    if path is not None:
        with open(path) as file:
            config = conf.parse(file.read())
    for key in ("cluster", "gateway", "leafnodes", "operator", "http"):
        if key in config:
            raise conf.Unsupported(f"the key '{key}'")
    return {key: value for key, value in config.items() if key not in ("listen", "host", "port")}


def all_run(nodes):
    return all(node.process.poll() is None for node in nodes)


def stop(nodes):
    clean = all_run(nodes)
    for node in nodes:
        node.process.send_signal(signal.SIGINT)
    for node in nodes:
        if node.process.wait() != 0:
            print(f"topology: {node.name} exited with {node.process.returncode}", file=sys.stderr)
            clean = False
        node.reader.join()
    return 0 if clean else 1


def main():
    topology, program, name, port, *flags = sys.argv[1:]
    path = take_flag(flags, "-c")
    for own in ("-a", "-p"):
        take_flag(flags, own)
    signals = []
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda received, _frame: signals.append(received))

    layout = LAYOUTS[topology](name, read_config(path))
    if topology != "leaf":
        layout.is_go = b"midge" not in subprocess.check_output([program, "--version"])
    nodes = layout.nodes
    layout.configure(read_config(path))
    for node in nodes:
        node.start(program, flags)
    for node in nodes:
        node.follow_log()
    while not (all(node.ready.is_set() for node in nodes) and layout.formed()):
        if signals or not all_run(nodes):
            return stop(nodes)
        time.sleep(0.2)
    proxy = Proxy(int(port), layout)
    proxy.settle()
    layout.activate()
    proxy.settle()
    print("[INF] Server is ready", file=sys.stderr, flush=True)

    while all_run(nodes):
        proxy.turn(0.05)
        if not signals:
            continue
        if signals.pop() != signal.SIGHUP:
            break
        layout.configure(read_config(path))
        for node in nodes:
            node.process.send_signal(signal.SIGHUP)
        proxy.settle()
        layout.activate()
        proxy.settle()
    return stop(nodes)


if __name__ == "__main__":
    sys.exit(main())
