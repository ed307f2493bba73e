"""The topologies. Each turns the configuration of a scenario's one server into those of several.

`nodes` are all servers and `entries` those that take the scenario's connections, in turn. `formed` tells whether the
servers have found each other. With `replicas` above 1 the proxy creates every stream with that many replicas.
`domain` is a JetStream domain that the scenario did not ask for, and `operator` holds the JWTs of operator mode.
"""
import copy
import json
import socket
import time

from conf import Unsupported, is_on
from node import Node

ROUTES_PER_PEER = 4  # the default pool of three, and the system account's own route
GO_STATISTICS_DELAY = 1  # seconds for which a Go server may hold back its statistics after a peer has connected


def with_own_store(config, node):
    config = copy.deepcopy(config)
    if is_on(config.get("jetstream")):
        given = config["jetstream"] if isinstance(config["jetstream"], dict) else {}
        config["jetstream"] = {**given, "store_dir": given.get("store_dir", "store") + "/" + node.name}
    return config


def cluster_block(name, node, members):
    return {"name": name, "listen": f"127.0.0.1:{node.routes}", "no_advertise": True,
            "routes": [f"nats://127.0.0.1:{other.routes}" for other in members if other is not node]}


def have_leaders(jsz):
    """Tells whether every stream and consumer that a restarted server has recovered knows its leader."""
    streams = [stream for account in jsz.get("account_details", []) for stream in account.get("stream_detail", [])]
    consumers = [consumer for stream in streams for consumer in stream.get("consumer_detail", [])]
    return all(asset.get("cluster", {}).get("leader") for asset in streams + consumers)


class Cluster:
    """Three servers with routes."""
    operator = domain = None
    replicas = 3
    is_go = False

    def __init__(self, name, config):
        self.jetstream = is_on(config.get("jetstream"))
        self.nodes = self.entries = self.members = [Node(f"{name}-{i}") for i in (1, 2, 3)]

    def member_config(self, config, node):
        return {**with_own_store(config, node), "cluster": cluster_block("one", node, self.members)}

    def configure(self, config):
        for node in self.members:
            node.configure(self.member_config(config, node))

    def formed(self):
        wanted = ROUTES_PER_PEER * (len(self.members) - 1)
        if any(node.get("routez")["num_routes"] < wanted for node in self.members):
            return False
        if not self.jetstream:
            return True
        pages = [node.get("jsz?consumers=true") for node in self.members]
        views = [page.get("meta_cluster", {}) for page in pages]
        followers = [peer for node, view in zip(self.members, views) if view.get("leader") == node.name
                     for peer in view.get("replicas") or [] if peer["current"]]
        return (all(view.get("leader") for view in views) and len(followers) == 2 and all(map(have_leaders, pages))
                and all(node.get("healthz")["status"] == "ok" for node in self.members))

    def activate(self):
        """Does what must happen between the forming of the topology and its first client."""
        if self.is_go and self.jetstream:  # A Go meta leader refuses a stream without its peers' statistics.
            time.sleep(GO_STATISTICS_DELAY)


class OperatorCluster(Cluster):
    """Three servers in operator mode. All accounts but the system account are pushed while the servers run."""
    admin = None  # a connection to the system account; it stays open, so that scenarios do not see its end in the log

    def configure(self, config):
        from claims import Operator  # it loads libsodium, which the other topologies do not need
        self.operator = Operator(config)
        for node in self.members:
            resolver = {"type": "full", "dir": node.name + ".jwt"}
            node.configure({**self.member_config(config, node), "resolver": resolver})

    def send(self, text):
        self.admin.write(text.encode() + b"\r\n")
        self.admin.flush()

    def activate(self):
        if self.admin is None:
            self.admin = socket.create_connection(("127.0.0.1", self.nodes[0].port), timeout=60).makefile("rwb")
            self.send("CONNECT " + json.dumps({"verbose": False, "jwt": self.operator.admin}) + "\r\nSUB r 1")
        for jwt in self.operator.accounts.values():
            self.send(f"PUB $SYS.REQ.CLAIMS.UPDATE r {len(jwt)}\r\n{jwt}")
            for _ in self.nodes:
                reply = next(line for line in self.admin if line.startswith((b"{", b"-ERR")))
                if b'"code":200' not in reply:
                    raise Unsupported(f"a server refused an account: {reply!r}")
        if self.is_go and self.jetstream:
            self.prepare_go_servers()

    def prepare_go_servers(self):
        """Makes the servers exchange their statistics and load the accounts.

        A Go server refuses a stream without its peers' statistics, or while another goroutine loads its account.
        """
        self.send("PUB $SYS.REQ.SERVER.PING 0\r\n")
        for key in self.operator.accounts:
            body = json.dumps({"acc": key, "subject": "any"})
            self.send(f"PUB $SYS.REQ.ACCOUNT.NSUBS unheard {len(body)}\r\n{body}")
        self.send("PING")
        next(line for line in self.admin if line == b"PONG\r\n")


class Gateway(Cluster):
    """Two clusters joined by a gateway. The far one is one server; the other has three if it runs JetStream."""

    def __init__(self, name, config):
        self.jetstream = is_on(config.get("jetstream"))
        self.members = [Node(f"{name}-{i}") for i in ((1, 2, 3) if self.jetstream else (1,))]
        self.far = Node(name + "-far")
        self.nodes, self.entries = [*self.members, self.far], [self.far, self.members[0]]

    def configure(self, config):
        def gateway(name, node, peer_name, peer):
            return {"name": name, "listen": f"127.0.0.1:{node.links}",
                    "gateways": [{"name": peer_name, "url": f"nats://127.0.0.1:{peer.links}"}]}
        for node in self.members:
            node.configure({**self.member_config(config, node), "gateway": gateway("one", node, "far", self.far)})
        config.pop("jetstream", None)
        self.far.configure({**config, "gateway": gateway("far", self.far, "one", self.members[0])})

    def formed(self):
        views = [node.get("gatewayz") for node in self.nodes]
        inbound = views[-1]["inbound_gateways"].get("one", [])
        return (all(view["outbound_gateways"] for view in views) and len(inbound) == len(self.members)
                and super().formed())


class Leaf:
    """A hub with the scenario's configuration, and a leaf node that has one remote for each account."""
    LEAF_KEYS = ("users", "default_permissions", "mappings")  # imports and JetStream are the hub's alone
    operator = domain = None
    replicas = 1

    def __init__(self, name, _config):
        self.hub, self.leaf = Node(name + "-hub"), Node(name + "-leaf")
        self.nodes, self.entries = [self.hub, self.leaf], [self.leaf, self.hub]
        self.remotes = []

    def configure(self, config):
        hub = with_own_store(config, self.hub)
        leaf = {key: value for key, value in config.items() if key != "jetstream"}
        leaf["accounts"] = {name: {key: account[key] for key in self.LEAF_KEYS if key in account}
                            for name, account in config.get("accounts", {}).items()}
        names = [name for name in leaf["accounts"] if name != config.get("system_account", "$SYS")]
        if "authorization" in config or not names:
            names.append("$G")
        if not leaf["accounts"]:
            del leaf["accounts"]
        users = [{"user": f"leaf{i}", "password": "leaf", "account": name} for i, name in enumerate(names)]
        self.remotes = [{"url": f"nats-leaf://{user['user']}:leaf@127.0.0.1:{self.hub.links}",
                         "account": user["account"]} for user in users]
        if is_on(config.get("jetstream")):  # the leaf node's clients use the hub's domain without naming it
            self.domain = None if "domain" in hub["jetstream"] else "hub"
            leaf["default_js_domain"] = dict.fromkeys(names, hub["jetstream"].setdefault("domain", "hub"))
        self.hub.configure({**hub, "leafnodes": {"listen": f"127.0.0.1:{self.hub.links}",
                                                 "authorization": {"users": users}}})
        self.leaf.configure({**leaf, "leafnodes": {"remotes": self.remotes}})

    def formed(self):
        return all(node.get("leafz")["leafnodes"] == len(self.remotes) for node in self.nodes)

    def activate(self):
        """A leaf node needs nothing more."""


LAYOUTS = {"cluster": Cluster, "operator": OperatorCluster, "leaf": Leaf, "gateway": Gateway}
