"""Translates the accounts and users of a configuration into JWTs, for operator mode.

Keys are derived from names, so a restarted topology has the same accounts. Users get bearer JWTs, which need no
signature in CONNECT. A setting without a counterpart here raises Unsupported; it is never dropped silently.
"""
import base64
import binascii
import ctypes
import hashlib
import json
import time

from conf import Unsupported, as_list, as_nanoseconds, as_number, is_on

SODIUM = ctypes.CDLL("libsodium.so")
STARTED = int(time.time())  # a reload must find the same operator JWT
GLOBAL = "$G"
UNLIMITED = {"subs": -1, "data": -1, "payload": -1}


def b64(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class Key:
    """An nkey of the kind O (operator), A (account) or U (user)."""

    def __init__(self, kind, name):
        public, self.secret = ctypes.create_string_buffer(32), ctypes.create_string_buffer(64)
        SODIUM.crypto_sign_seed_keypair(public, self.secret, hashlib.sha256((kind + name).encode()).digest())
        raw = bytes([(ord(kind) - ord("A")) << 3]) + public.raw
        self.public = base64.b32encode(raw + binascii.crc_hqx(raw, 0).to_bytes(2, "little")).decode()

    def issue(self, kind, subject, name, nats):
        body = {"iat": STARTED, "iss": self.public, "name": name, "sub": subject,
                "nats": {**nats, "type": kind, "version": 2}}
        body["jti"] = hashlib.sha256(json.dumps(body).encode()).hexdigest()
        text = b64(b'{"typ":"JWT","alg":"ed25519-nkey"}') + "." + b64(json.dumps(body).encode())
        signature = ctypes.create_string_buffer(64)
        SODIUM.crypto_sign_detached(signature, None, text.encode(), ctypes.c_ulonglong(len(text)), self.secret)
        return text + "." + b64(signature.raw)


def only(members, *known):
    for key in members.keys() - set(known):
        raise Unsupported(f"the key '{key}' in operator mode")


def permission_claims(permissions):
    only(permissions, "publish", "subscribe", "allow_responses")
    claims = {}
    for key, name in (("publish", "pub"), ("subscribe", "sub")):
        rule = permissions.get(key, {})
        rule = rule if isinstance(rule, dict) else {"allow": rule}
        claims[name] = {side: as_list(subjects) for side, subjects in rule.items()}
    responses = permissions.get("allow_responses")
    if is_on(responses):
        limits = responses if isinstance(responses, dict) else {}
        claims["resp"] = {"max": as_number(limits.get("max", 1)), "ttl": as_nanoseconds(limits.get("expires", "2m"))}
    return claims


def export_claim(export):
    only(export, "stream", "service", "accounts", "response", "response_type", "response_threshold")
    kind = "stream" if "stream" in export else "service"
    claim = {"type": kind, "subject": export[kind], "token_req": "accounts" in export}
    if response := export.get("response", export.get("response_type")):
        claim["response_type"] = response.capitalize()
    if "response_threshold" in export:
        claim["response_threshold"] = as_nanoseconds(export["response_threshold"])
    return claim


def import_claim(entry, importer):
    only(entry, "stream", "service", "prefix", "to", "share")
    kind = "stream" if "stream" in entry else "service"
    subject, exporter = entry[kind]["subject"], Key("A", entry[kind]["account"])
    claim = {"type": kind, "subject": subject, "account": exporter.public, "share": is_on(entry.get("share")),
             "token": exporter.issue("activation", importer.public, subject, {"subject": subject, "kind": kind})}
    if "prefix" in entry:
        claim["local_subject"] = entry["prefix"] + "." + subject
    if "to" in entry:
        claim["local_subject"] = entry["to"]
    return claim


def mapping_claim(targets):
    targets = [t if isinstance(t, dict) else {"destination": t} for t in as_list(targets)]
    for target in targets:
        only(target, "destination", "weight")
    return [{"subject": t["destination"], "weight": int(t.get("weight", "100").rstrip("%"))} for t in targets]


def account_claims(account, key):
    only(account, "users", "default_permissions", "exports", "imports", "mappings", "jetstream")
    limits = {**UNLIMITED, "imports": -1, "exports": -1, "wildcards": True, "conn": -1, "leaf": -1}
    if is_on(account.get("jetstream")):
        given = account["jetstream"] if isinstance(account["jetstream"], dict) else {}
        names = {"max_mem": "mem_storage", "max_file": "disk_storage", "max_streams": "streams",
                 "max_consumers": "consumer"}
        only(given, *names)
        limits.update({claim: as_number(given.get(name, -1)) for name, claim in names.items()})
    return {"limits": limits, "exports": [export_claim(e) for e in account.get("exports", [])],
            "imports": [import_claim(i, key) for i in account.get("imports", [])],
            "mappings": {subject: mapping_claim(t) for subject, t in account.get("mappings", {}).items()}}


def user_jwt(account_key, name, permissions):
    nats = {**UNLIMITED, "bearer_token": True, **permission_claims(permissions)}
    return account_key.issue("user", Key("U", name).public, name, nats)


class Operator:
    """Takes the accounts, users and mappings out of `config` and holds them as JWTs."""

    def __init__(self, config):
        accounts = config.pop("accounts", {})
        shared = config.pop("authorization", {})
        anonymous = not accounts and not shared
        if shared or not accounts:
            accounts[GLOBAL] = {**shared, "mappings": config.pop("mappings", {})}
            if anonymous and "jetstream" in config:
                accounts[GLOBAL]["jetstream"] = "enabled"
        system = config.pop("system_account", "$SYS")
        accounts.setdefault(system, {})
        key, system_key = Key("O", "operator"), Key("A", system)
        self.names, self.accounts, self.users = {}, {}, {}
        for name, account in accounts.items():
            own = Key("A", name)
            self.names[own.public] = name
            self.accounts[own.public] = key.issue("account", own.public, name, account_claims(account, own))
            for user in account.get("users", []):
                only(user, "user", "password", "permissions")
                permissions = user.get("permissions", account.get("default_permissions", {}))
                self.users[user["user"], user["password"]] = user_jwt(own, user["user"], permissions)
        if anonymous:
            self.users[None, None] = user_jwt(Key("A", GLOBAL), "anonymous", {})
        self.admin = user_jwt(system_key, "admin", {})
        config.update(operator=key.issue("operator", key.public, "operator", {"system_account": system_key.public}),
                      resolver_preload={system_key.public: self.accounts.pop(system_key.public)})
