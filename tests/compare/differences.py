"""Compares two observations, and looks each difference up in the report's `effects`.

Invariant: a directive's effect excuses only the requests that the original handled in that directive's section or
block, and nothing excuses a request that the original refuses and Ballast serves.
"""

import collections
import fnmatch
import re
import urllib.parse
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from blocks import Blocks
from client import Observation
from probes import Probe
from stubs import Report

# These describe one connection or the time, and not the message.
IGNORED_HEADERS = {"connection", "keep-alive", "transfer-encoding", "content-length", "date", "upgrade"}
REQUEST_ID = re.compile(r"\b[0-9a-f]{32}\b|\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b")
DATE = re.compile(r"\w{3}, \d\d \w{3} \d{4} [\d:]{8} GMT")
BUILT_IN_PAGE = re.compile(rb"^$|<center>nginx|^<html><body><h1>\d{3} ")
REFUSALS = {"401", "403", "407", "429", "451", "closed"}
FILE_HEADERS = ("etag", "last-modified", "accept-ranges", "content-type", "x-content-type-options", "allow")


@dataclass
class Difference:
    """One aspect in which the proxies differ."""

    aspect: str
    original: object
    ballast: object

    def __str__(self) -> str:
        """Both values, shortened."""
        return f"original {self.original!r:.150}, Ballast {self.ballast!r:.150}"


def comparable(probe: Probe, name: str, value: str | None) -> str | None:
    """A header's value without what differs by chance or means the same."""
    if value is not None and name == "location":
        url = urllib.parse.urljoin(f"{'https' if probe.is_tls else 'http'}://{probe.host}{probe.target}", value)
        # nginx adds the listener's port, which the client's Host header lacks here.
        url = url.replace(f"//{probe.host}:{probe.listener.port}/", f"//{probe.host}/")
        return url if urllib.parse.urlsplit(url).path else re.sub(r"(\?|$)", r"/\1", url, count=1)
    return value and DATE.sub("DATE", REQUEST_ID.sub("ID", value))


def differences(probe: Probe, old: Observation, new: Observation) -> Iterator[Difference]:
    """All differences. If the status or member differs, the rest follows from that."""
    for aspect, first, second in (("status", old.status, new.status), ("member", old.member, new.member)):
        if first != second:
            yield Difference(aspect, f"{old.status} {old.member}", f"{new.status} {new.member} {new.body[:60]!r}")
            return
    plain = (
        ("transport", old.arrival.transport, new.arrival.transport),
        ("target", old.arrival.target, new.arrival.target),
        ("body", old.body, new.body),
    )
    yield from (Difference(*it) for it in plain if it[1] != it[2])
    for side, before, after in (
        ("request", old.arrival.headers, new.arrival.headers),
        ("response", old.headers, new.headers),
    ):
        for name in sorted((before.keys() | after.keys()) - IGNORED_HEADERS):
            values = [comparable(probe, name, headers.get(name)) for headers in (before, after)]
            if values[0] != values[1]:
                yield Difference(f"{side}-header:{name}", *values)


def is_breach(old: Observation, new: Observation) -> bool:
    """Whether the original refuses a request that Ballast serves. The statuses of a burst are separated by spaces."""
    statuses = set(new.status.split())
    is_served = bool(new.member) or any(it.startswith("2") for it in statuses)
    return not old.member and bool(REFUSALS & set(old.status.split())) and is_served and not REFUSALS & statuses


class Judge:
    """Decides whether the report names a difference. `named` counts those that it does, by effect."""

    def __init__(self, report: Report, base: Path, blocks: Blocks) -> None:
        # Each effect and each denied line with the blocks that it applies to, or None for all.
        self.effects: set[tuple[str, frozenset[str] | None]] = set()
        self.denied: set[tuple[int, frozenset[str] | None]] = set()
        self.effects.update((it.lower(), None) for note in report["defaults"] for it in note["effects"])
        for entry in report["entries"]:
            around = blocks.around((base / entry["file"]).resolve(), entry["line"])
            self.effects.update((it.lower(), around) for note in entry["notes"] for it in note["effects"])
            self.denied.update([(entry["line"], around)] if entry["outcome"] == "denied" else [])
        self.named: collections.Counter[str] = collections.Counter()

    def effects_on(self, old: Observation) -> list[str]:
        """The effects of the directives that a request has passed in the original."""
        return sorted(effect for effect, around in self.effects if around is None or around & old.blocks)

    def names(self, old: Observation, *effects: str) -> bool:
        """Whether one of these effects applies to a request."""
        effect = next((it for it in self.effects_on(old) if it in effects), None)
        self.named.update([effect] if effect else [])
        return effect is not None

    def is_denied(self, old: Observation) -> bool:
        """Whether a request has passed a restriction that was not converted."""
        return any(around is None or around & old.blocks for _, around in self.denied)

    def unnamed(self, probe: Probe, old: Observation, new: Observation) -> Iterator[Difference]:
        """The differences that the report does not name."""
        effects = self.effects_on(old)
        # Requests from a fixed address share a rate limit, so their status depends on timing. Bursts test the limits.
        if probe.count == 1 and probe.source and {f"rate-limit:{it.status}" for it in (old, new)} & set(effects):
            return
        if is_breach(old, new):
            yield Difference("lost restriction", old.status, f"{new.status} {new.member}")
            return
        denial = re.search(rb"the restriction on line (\d+) ", new.body)
        is_refused = new.status == "closed" or (new.status == "403" and not new.body)
        # A rule that stands in for a restriction names its line, and may deny more than that restriction did.
        is_denied = (
            any(line == int(denial[1]) for line, _ in self.denied) if denial else is_refused and self.is_denied(old)
        )
        for difference in differences(probe, old, new):
            covering = (effect for effect in effects if covers(effect, probe, old, new, difference))
            if effect := "denied" if is_denied else next(covering, None):
                self.named[effect] += 1
            else:
                yield difference


def covers(effect: str, probe: Probe, old: Observation, new: Observation, difference: Difference) -> bool:
    """Whether an effect describes a difference."""
    kind, _, argument = effect.partition(":")
    aspect = difference.aspect
    header, is_local = aspect.removeprefix("response-header:"), not old.member and not new.member
    match kind:
        case "request-header" | "response-header" | "body":
            return fnmatch.fnmatch(aspect, effect)
        case "member" | "hash":
            return aspect == "member" and bool(old.member) and bool(new.member)
        case "path":
            return probe.target.lower().startswith(argument)
        case "port":
            return str(probe.listener.port) == argument
        case "status":
            return argument in (old.status, new.status)
        case "malformed":
            return not probe.target.startswith("/") and new.status == "400"
        case "compressed-status":
            return header == "content-encoding" and old.status != "200"
        case "target":
            return aspect == "target"
        case "cache":
            is_hit_in_one = aspect == "member" and bool(old.member) != bool(new.member)
            return is_hit_in_one or (aspect == "target" and probe.method == "HEAD")
        case "redirect-type":
            return header == "content-type" and old.status in ("301", "302")
        case "file-fallback":
            is_plain = probe.method in ("GET", "HEAD") and all(name != "Upgrade" for name, _ in probe.headers)
            return not is_plain and not old.member and bool(new.member) and old.status in ("200", "301", "404", "405")
        case "handshake":
            return (old.status, new.status) == ("400", "closed")
        case "error-body":
            is_built_in = is_local and old.status >= "300" and BUILT_IN_PAGE.search(old.body) is not None
            return is_built_in and header in (
                "body",
                "content-type",
                "cache-control",
                "retry-after",
                "www-authenticate",
                "allow",
            )
        case "error-headers":
            return is_local and old.status >= "400" and aspect != header and difference.original is None
        case "static-files":
            is_withheld = new.status == "404" and (
                old.status in ("403", "405") or re.search(r"/\.|\.php", probe.target) is not None
            )
            return is_local and (header in FILE_HEADERS or is_withheld or (old.status, new.status) == ("301", "405"))
        case "listing":
            return is_local and aspect == "body" and b"Index of" in old.body
        case "files":
            return is_local or "404" in (old.status, new.status)
    return False
