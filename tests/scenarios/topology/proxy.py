"""Makes several servers look like the one that a scenario was written for.

Each connection of the scenario goes to the next entry server. One server handles operations in the order in which they
arrive, but several servers need time to agree. So the proxy forwards one operation, waits until every thread of every
server sleeps, and only then passes on the output and takes the next operation. The wait depends on no clock.

The proxy changes these bytes and no others:
- CONNECT carries the user's JWT in operator mode, and account keys in messages become account names again.
- A request to create or update a stream asks for the topology's replicas.
- JetStream API responses lose their cluster details and the topology's domain, and report one replica.
- The proxy answers the servers' PINGs, since a scenario takes longer here than on one server.
"""
import itertools
import json
import re
import select
import socket
import time

SETTLE_LIMIT = 5.0  # seconds; a server that stays busy does not stop the scenario
WITH_PAYLOAD = re.compile(rb"(H?PUB|H?MSG)[ \t]+\S+.*[ \t](\d+)\r\n", re.IGNORECASE)
# Consecutive operations of one of these kinds keep their order in every topology, so one wait serves them all.
ORDERED = re.compile(rb"(?P<publish>PUB [^$\s]\S* \d+\r\n)|(?P<interest>(UN)?SUB .*\r\n)")
STREAM_CONFIG = re.compile(rb"PUB \$JS\.(\w+\.)?API\.STREAM\.(CREATE|UPDATE)\.")
CLUSTER_INFO = re.compile(rb',"cluster":\{(?:[^{}]|\{[^{}]*\})*\}')
PING = (b"PING\r\n", b"")
API_RESPONSE = b'{"type":"io.nats.jetstream.api.'
NAMES_LEADER = re.compile(re.escape(API_RESPONSE) + rb"v1\.stream_(info|list)")  # on a single server, too


def take_frame(data):
    """Removes the first operation from the bytearray. Returns its line and its payload with CR LF, or None."""
    end = data.find(b"\n") + 1
    match = WITH_PAYLOAD.fullmatch(data, 0, end)
    size = end + (int(match[2]) + 2 if match else 0)
    if end == 0 or len(data) < size:
        return None
    frame = bytes(data[:end]), bytes(data[end:size])
    del data[:size]
    return frame


def with_payload(line, old, new):
    """Returns the frame with another payload, and with sizes that fit it."""
    if new == old:
        return line + old
    words = line.split()
    words[-1] = b"%d" % (len(new) - 2)
    if line.startswith(b"H"):
        words[-2] = b"%d" % (new.index(b"\r\n\r\n") + 4)
    return b" ".join(words) + b"\r\n" + new


def in_order(first, second):
    kinds = [ORDERED.fullmatch(line) for line in (first, second)]
    return all(kinds) and kinds[0].lastgroup == kinds[1].lastgroup


def json_object(text):
    try:
        value = json.loads(text)
    except ValueError:
        return None
    return value if isinstance(value, dict) else None


class Link:
    """A connection of the scenario and its connection to a server."""

    def __init__(self, client, node):
        self.client, self.server = client, socket.create_connection(("127.0.0.1", node.port))
        for sock in (self.client, self.server):
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.from_client, self.from_server = bytearray(), bytearray()
        self.server_open = True
        self.forwarded = 0  # bytes of an incomplete operation that the server has already


def receive(sock, into):
    """Appends what the socket has. Returns False at its end."""
    try:
        while data := sock.recv(1 << 18, socket.MSG_DONTWAIT):
            into += data
    except BlockingIOError:
        return True
    except ConnectionError:
        pass
    return False


def send(sock, data):
    try:
        sock.sendall(data)
    except ConnectionError:
        pass  # the next read finds the end of the connection


class Proxy:
    def __init__(self, port, layout):
        self.listener = socket.create_server(("127.0.0.1", port))
        self.layout, self.entries, self.links = layout, itertools.cycle(layout.entries), []

    def to_server(self, line, payload):
        operator = self.layout.operator
        if operator and line.startswith(b"CONNECT ") and (options := json_object(line[8:])) is not None:
            if jwt := operator.users.get((options.pop("user", None), options.pop("pass", None))):
                return b"CONNECT " + json.dumps({**options, "jwt": jwt}).encode() + b"\r\n"
        if self.layout.replicas > 1 and STREAM_CONFIG.match(line) and (config := json_object(payload)):
            if config.get("num_replicas", 1) == 1:
                text = json.dumps({**config, "num_replicas": self.layout.replicas}, separators=(",", ":"))
                return with_payload(line, payload, text.encode() + b"\r\n")
        return line + payload

    def to_client(self, line, payload):
        new = payload
        if self.layout.operator:
            for key, name in self.layout.operator.names.items():
                new = new.replace(key.encode(), name.encode())
        if self.layout.domain:
            new = new.replace(b',"domain":"%s"' % self.layout.domain.encode(), b"")
        if self.layout.replicas > 1 and new.startswith(API_RESPONSE):
            line = line.replace(b"  ", b" ")  # what the system account sends has an empty reply field
            new = CLUSTER_INFO.sub(b',"cluster":{"leader":"s"}' if NAMES_LEADER.match(new) else b"", new)
            new = new.replace(b'"num_replicas":%d' % self.layout.replicas, b'"num_replicas":1')
        return with_payload(line, payload, new)

    def read_servers(self):
        for link in self.links:
            link.server_open = link.server_open and receive(link.server, link.from_server)

    def settle(self):
        """Waits until two looks in a row find all threads asleep, and none has run in between."""
        deadline, before = time.monotonic() + SETTLE_LIMIT, None
        while time.monotonic() < deadline:
            self.read_servers()
            now = list(itertools.takewhile(bool, (node.sleep_counts() for node in self.layout.nodes)))
            if len(now) < len(self.layout.nodes):
                now = None
                time.sleep(0.001)
            elif now == before:
                break
            before = now
        self.read_servers()

    def write_clients(self):
        for link in list(self.links):
            frames = list(iter(lambda: take_frame(link.from_server), None))
            if not link.forwarded:
                send(link.server, b"PONG\r\n" * frames.count(PING))
            send(link.client, b"".join(self.to_client(*frame) for frame in frames if frame != PING))
            if not link.server_open:
                self.close(link)

    def close(self, link):
        receive(link.client, link.from_client)  # unread input would turn the close into a reset
        link.client.close()
        link.server.close()
        self.links.remove(link)

    def serve_client(self, link):
        is_open = receive(link.client, link.from_client)
        frames = list(iter(lambda: take_frame(link.from_client), None))
        for frame, following in itertools.zip_longest(frames, frames[1:]):
            send(link.server, b"".join(frame)[link.forwarded:] if link.forwarded else self.to_server(*frame))
            link.forwarded = 0
            if not (following and in_order(frame[0], following[0])):
                self.settle()
        # A server may refuse a publish by its first line, before the payload comes.
        if b"\n" in link.from_client and not STREAM_CONFIG.match(link.from_client):
            send(link.server, link.from_client[link.forwarded:])
            link.forwarded = len(link.from_client)
        if not is_open:
            self.close(link)
            self.settle()

    def turn(self, timeout):
        sockets = [self.listener, *(sock for link in self.links for sock in (link.client, link.server))]
        readable = select.select(sockets, [], [], timeout)[0]
        if any(link.server in readable for link in self.links):
            self.settle()  # A timer has caused this output, and its other effects may still be in flight.
        for link in list(self.links):
            if link.client in readable:
                self.serve_client(link)
        if self.listener in readable:
            self.links.append(Link(self.listener.accept()[0], next(self.entries)))
        self.read_servers()
        self.write_clients()
