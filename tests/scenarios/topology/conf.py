"""Reads and writes the part of the NATS configuration language that scenarios use.

A configuration becomes a dict. An unquoted value stays a Word, so that sizes, durations and booleans are written back
unchanged. Variables are resolved while reading; includes are not supported.
"""
import json
import re


class Unsupported(Exception):
    """The scenario uses something that this topology cannot express."""


class Word(str):
    """An unquoted value."""


TOKEN = re.compile(r'''[\s,;]+|(?:\#|//)[^\n]*|("(?:[^"\\]|\\.)*"|'[^']*'|[{}\[\]:=]|[^\s,;{}\[\]:=]+)''')


def parse(text):
    tokens = [t for t in TOKEN.findall(text) if t] + ["}"]
    tokens.reverse()
    scopes = []

    def block():
        members = {}
        scopes.append(members)
        while (key := tokens.pop()) != "}":
            if key == "include":
                raise Unsupported("include")
            if tokens[-1] in (":", "="):
                tokens.pop()
            members[key.strip("\"'")] = value()
        return scopes.pop()

    def value():
        token = tokens.pop()
        if token == "{":
            return block()
        if token == "[":
            items = []
            while tokens[-1] != "]":
                items.append(value())
            tokens.pop()
            return items
        if token[0] in "\"'":
            return json.loads(token) if token[0] == '"' else token[1:-1]
        for scope in reversed(scopes):
            if token[0] == "$" and token[1:] in scope:
                return scope[token[1:]]
        while tokens[-1] == ":":  # host:port
            token += tokens.pop() + tokens.pop()
        return Word(token)

    return block()


def write_value(value):
    if isinstance(value, dict):
        return "{\n" + write(value) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(write_value, value)) + "]"
    return value if isinstance(value, Word) else json.dumps(value)


def write(members):
    return "".join(f"{json.dumps(key)}: {write_value(value)}\n" for key, value in members.items())


def as_list(value):
    return value if isinstance(value, list) else [value]


def as_number(text):
    """Returns a count or a size such as 1MB as an int."""
    digits, unit = re.fullmatch(r"(-?\d+)(\w*)", str(text)).groups()
    base = 1024 if len(unit) > 1 else 1000
    return int(digits) * (base ** ("kmgt".index(unit[0].lower()) + 1) if unit else 1)


def as_nanoseconds(text):
    digits, unit = re.fullmatch(r"(\d+)(ms|s|m|h)", text).groups()
    return int(digits) * {"ms": 10**6, "s": 10**9, "m": 60 * 10**9, "h": 3600 * 10**9}[unit]


def is_on(value):
    """Tells whether a key such as `jetstream` is present and not turned off."""
    return value is not None and value not in ("false", "off", "disabled")
