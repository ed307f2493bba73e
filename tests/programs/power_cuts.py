#!/usr/bin/env python3
"""Cuts the power of a real file system under a busy server, and checks that every confirmed change has survived.

    power_cuts.py PROGRAM ext4|xfs [--cuts 10] [--seed N] [--earlier PROGRAM] [--replica-ack synced|written]

The store lies on an image of its own, which is mounted in a private mount namespace. A cut shuts that file system down
without a flush, so it keeps only what had reached the image. ext4 runs without its flush at a rename. Needs root.
With --earlier, each start takes that release or this one, and a third of the runs end with a clean stop.

With --replica-ack there are three servers and images, and streams have three replicas in that mode. Their fsyncs take
20 ms more, so that a cut finds some unfinished. All servers lose power at once. With `written` they do so in a third of
the runs, after which only the last 200 ms may be missing. Otherwise one loses power, and the others are killed.
"""
import argparse
import contextlib
import fcntl
import glob
import json
import os
import random
import signal
import struct
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "bench"))
import cloud_disk  # noqa: E402
import growth  # noqa: E402

SHUTDOWN, NO_LOG_FLUSH = 0x8004587D, 2  # the ioctl of both file systems
LOOP_MAJOR = 7


class Server(growth.Server):
    def __init__(self, program, directory, cluster=""):
        with open(f"{directory}/conf", "w") as file:
            file.write(f'listen: "127.0.0.1:-1"\nports_file_dir: "{directory}"\npid_file: "{directory}/pid"\n'
                       f'jetstream {{ store_dir: "{directory}/disk", max_file_store: 200MB }}\n{cluster}')
        self.directory = directory
        delay = [cloud_disk.DELAY_SYNCS, "20", f"{directory}/syncs"] if cluster else []
        self.process = subprocess.Popen([*delay, program, "-c", f"{directory}/conf"], stderr=subprocess.DEVNULL)

    def connect(self):
        self.inbox = b"reply.%d" % time.monotonic_ns()  # A cluster may still reply to an earlier connection.
        super().connect()

    def signal(self, number):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError), open(f"{self.directory}/pid") as file:
            if self.process.poll() is None:
                os.kill(int(file.read()), number)

    def end(self, number):
        """Ends the server, and removes the files that name its process."""
        self.signal(number)
        self.process.wait(60)
        for path in glob.glob(f"{self.directory}/*.ports") + glob.glob(f"{self.directory}/pid"):
            os.unlink(path)

    def serves(self, what):
        """Returns whether a leader gives the current info, or the meta leader knows of no such thing."""
        self.connect()
        self.socket.settimeout(1)
        with self.socket, self.reader, contextlib.suppress(TimeoutError, ValueError):
            info = self.info(what)
            return info["error"]["code"] == 404 if "error" in info else info.get("cluster", {"leader": 1}).get("leader")

    def ask(self, subject, body=b""):
        self.send(subject, body)
        return self.receive()

    def info(self, what):
        return json.loads(self.ask(b"$JS.API." + what.encode())[1])


class Stream:
    """What the server has confirmed of one stream and of its durable C."""

    def __init__(self, server, name, config):
        self.name, self.first, self.last, self.acked, self.version = name, 1, 0, 0, 0
        self.config, self.history = config, [(0, 0, 0)]  # the time, `last` and `acked` after each step
        server.stream(name, description="0", **config)
        self.configure_consumer(server)

    def configure_consumer(self, server):
        server.api(f"CONSUMER.CREATE.{self.name}.C", stream_name=self.name,
                   config={"durable_name": "C", "ack_policy": "explicit", "description": str(self.version)})

    def publish(self, server):
        reply = server.ask(self.name.lower().encode() + b".x", b"v" * random.choice((10, 3000, 200000)))[1]
        self.last = json.loads(reply)["seq"]

    def ack(self, server):
        if max(self.acked, self.first - 1) < self.last:
            subject = server.ask(f"$JS.API.CONSUMER.MSG.NEXT.{self.name}.C".encode(), b"1")[0]
            server.ask(subject, b"+ACK")
            self.acked = int(subject.split(b".")[-4])

    def update(self, server):
        self.version += 1
        server.stream(self.name, "UPDATE", description=str(self.version), **self.config)
        self.configure_consumer(server)

    def purge(self, server):
        server.api(f"STREAM.PURGE.{self.name}")
        self.first = self.last + 1

    def forgive(self, server, since):
        """Accepts the loss of the publishes and acks that were confirmed after that time, and returns their number."""
        _, last, acked = [step for step in self.history if step[0] < since][-1]
        found = server.info(f"STREAM.INFO.{self.name}")["state"]["last_seq"]
        lost, self.last = self.last - max(found, last), max(found, last, self.first - 1)
        floor = server.info(f"CONSUMER.INFO.{self.name}.C")["ack_floor"]["stream_seq"]
        lost, self.acked = lost + max(0, self.acked - floor), max(min(floor, self.acked), acked)
        if floor >= acked:  # The reset drops a delivery whose ack is lost.
            server.api(f"CONSUMER.RESET.{self.name}.C", seq=max(self.acked + 1, self.first))
        self.history = [(0, self.last, self.acked)]
        return lost

    def faults(self, server):
        stream, consumer = server.info(f"STREAM.INFO.{self.name}"), server.info(f"CONSUMER.INFO.{self.name}.C")
        if "error" in stream or "error" in consumer:
            return [f"{self.name} or its consumer is gone"]
        checks = {"messages": (stream["state"]["last_seq"], stream["state"]["messages"]) ==
                  (self.last, self.last + 1 - self.first),
                  "configuration": {i["config"]["description"] for i in (stream, consumer)} == {str(self.version)},
                  "acks": consumer["ack_floor"]["stream_seq"] >= self.acked and consumer["num_ack_pending"] == 0}
        return [f"{self.name} has lost {what}" for what, good in checks.items() if not good]


def work(server, streams, config):
    for _ in range(random.randint(20, 200)):
        name = f"S{random.randrange(4)}"
        if name not in streams:
            streams[name] = Stream(server, name, config)
        elif random.random() < 0.03:
            server.api(f"STREAM.DELETE.{name}")
            del streams[name]
        else:
            step, = random.choices((Stream.publish, Stream.ack, Stream.update, Stream.purge), (10, 8, 1, 1))
            step(stream := streams[name], server)
            stream.history.append((time.monotonic(), stream.last, stream.acked))


def cut_power(disk):
    """Half of the cuts follow an fsync of something else, which commits the renames but not their bytes."""
    descriptor = os.open(f"{disk}/other", os.O_WRONLY | os.O_CREAT)
    assert os.path.ismount(disk) and os.major(os.fstat(descriptor).st_dev) == LOOP_MAJOR
    if random.random() < 0.5:
        os.write(descriptor, b"x")
        os.fsync(descriptor)
    fcntl.ioctl(descriptor, SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
    os.close(descriptor)


def start(stack, options, directories):
    ports = cloud_disk.free_ports(3)
    routes = ", ".join(f'"nats://127.0.0.1:{port}"' for port in ports)
    programs = [options.program] + ([options.earlier] if options.earlier else [])
    program, servers = random.choice(programs), []
    for i, directory in enumerate(directories):
        flags = "loop,noauto_da_alloc" if options.system == "ext4" else "loop"
        subprocess.run(["mount", "-o", flags, f"{directory}/image", f"{directory}/disk"], check=True)
        stack.callback(subprocess.run, ["umount", f"{directory}/disk"], check=True)
        cluster = f'server_name: s{i}\ncluster {{ name: c, listen: "127.0.0.1:{ports[i]}", routes: [{routes}] }}\n'
        servers.append(Server(program, directory, cluster if options.replica_ack else ""))
        stack.callback(servers[-1].end, signal.SIGKILL)
        growth.wait_for(servers[-1].port)
    return program, servers


def check(servers, streams, lossy_since):
    """Returns the faults, and the number of changes that were lost as `written` allows."""
    server = servers[0]
    for what in ["STREAM.NAMES", *(f"STREAM.INFO.{name}" for name in streams),
                 *(f"CONSUMER.INFO.{name}.C" for name in streams)]:
        growth.wait_for(lambda: len(servers) == 1 or server.serves(what))
    server.connect()
    lost = sum(stream.forgive(server, lossy_since) for stream in streams.values()) if lossy_since else 0
    faults = [fault for stream in streams.values() for fault in stream.faults(server)]
    faults += [f"{name} is back" for name in server.info("STREAM.NAMES")["streams"] or () if name not in streams]
    return faults, lost


def play(options, top):
    directories, streams = [f"{top}/{i}" for i in range(3 if options.replica_ack else 1)], {}
    config = {"num_replicas": 3, "metadata": {"midge.replica_ack": options.replica_ack}} if options.replica_ack else {}
    lossy_since, may_set_aside, lost, latest_only = None, False, 0, False
    for directory in directories:
        os.makedirs(f"{directory}/disk")
        with open(f"{directory}/image", "wb") as file:
            file.truncate(400 << 20)
        subprocess.run([f"mkfs.{options.system}", "-q", f"{directory}/image"], check=True)
    for cut in range(options.cuts + 1):
        with contextlib.ExitStack() as stack:
            # An earlier release cuts a log back to the journal, so it follows only a clean stop of `written`.
            release = argparse.Namespace(**{**vars(options), "earlier": None}) if latest_only else options
            program, servers = start(stack, release, directories)
            faults, forgiven = check(servers, streams, lossy_since)
            lost += forgiven
            if not may_set_aside:
                faults += [f"{path} is set aside" for path in glob.glob(f"{top}/*/disk/jetstream/*/set-aside/*")]
            if faults:
                sys.exit(f"seed {options.seed}, after cut {cut}: {', '.join(faults)}")
            work(servers[0], streams, config)
            stops = options.earlier and random.random() < 1 / 3
            for server in servers:
                server.end(signal.SIGTERM) if stops else server.signal(signal.SIGSTOP)
            latest_only = options.replica_ack == "written" and program == options.program and not stops
            victims = [random.choice(directories)] if latest_only and random.random() < 2 / 3 else directories
            lossy_since = time.monotonic() - 0.2 if latest_only and len(victims) > 1 else None
            may_set_aside |= lossy_since is not None
            for directory in victims:
                cut_power(f"{directory}/disk")
    print(f"{options.cuts} power cuts on {options.system} from seed {options.seed} are clean" +
          (f"; cuts of all servers have undone {lost} of their last changes" if lost else ""))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("system", choices=("ext4", "xfs"))
    parser.add_argument("--cuts", type=int, default=10)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--earlier")
    parser.add_argument("--replica-ack", choices=("synced", "written"))
    parser.add_argument("--unshared", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if not options.unshared:
        os.execvp("unshare", ["unshare", "-m", sys.executable, "-B", *sys.argv, "--unshared"])
    random.seed(options.seed)
    with tempfile.TemporaryDirectory(prefix="midge-power-") as directory:
        play(options, directory)


if __name__ == "__main__":
    main()
