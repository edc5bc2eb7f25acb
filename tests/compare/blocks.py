"""Finds out which sections or blocks of the original handle a request, and which of them a directive belongs to.

The original product itself tells which ones it used, so nothing here depends on the importer.
"""

import collections
import csv
import re
import socket
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from sandbox import WORK

STATS_SOCKET = WORK / "haproxy.sock"
LOGS = WORK / "blocks"
SECTION = re.compile(
    r"\s*(frontend|backend|listen|defaults|global|userlist|resolvers|peers|cache|http-errors|ring|mailers)\b\s*(\S*)"
)
TOKEN = re.compile(r"""#.*|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|[;{}]|(?:\$\{\w+\}|\\.|[^\s;{}])+""")
INCLUDE_MAX_DEPTH = 8


class Blocks(Protocol):
    """The sections or blocks of a configuration."""

    def used(self) -> frozenset[str]:
        """Those that have handled traffic since the last call."""

    def around(self, file: Path, line: int) -> frozenset[str] | None:
        """Those that a directive applies to. None if it applies to all traffic."""


def statistics() -> list[dict[str, str]]:
    """HAProxy's rows for its frontends, backends and servers."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(str(STATS_SOCKET))
        connection.sendall(b"show stat\n")
        with connection.makefile() as lines:
            return list(csv.DictReader(lines))


class Sections:
    """HAProxy's frontends and backends. Their counters show which ones a request has passed."""

    def __init__(self, files: list[Path]) -> None:
        self.sections: dict[tuple[Path, int], frozenset[str] | None] = {}
        self.counts: dict[str, str] = {}
        current = None
        for file in files:
            for number, line in enumerate(file.read_text(errors="replace").split("\n"), 1):
                if start := SECTION.match(line):
                    kinds = {"frontend": ["FRONTEND"], "backend": ["BACKEND"], "listen": ["FRONTEND", "BACKEND"]}
                    current = frozenset(f"{kind} {start[2]}" for kind in kinds.get(start[1], [])) or None
                self.sections[file, number] = current

    def used(self) -> frozenset[str]:
        """The sections whose counters have changed."""
        rows = (row for row in statistics() if row["svname"] in ("FRONTEND", "BACKEND"))
        before = self.counts
        self.counts = {f"{row['svname']} {row['# pxname']}": row["conn_tot"] or row["stot"] for row in rows}
        return frozenset(name for name, count in self.counts.items() if count != before.get(name, "0"))

    def around(self, file: Path, line: int) -> frozenset[str] | None:
        """The section of a line."""
        return self.sections.get((file, line))


@dataclass(frozen=True)
class Block:
    """A `server`, `location` or `upstream` block of nginx, by the position after its brace."""

    file: Path
    offset: int
    upstream: str = ""


class Locations:
    """nginx's servers and locations. Each gets a debug log of its own, which shows whether it ran a request."""

    def __init__(self, files: list[Path]) -> None:
        self.base = files[0].parent
        self.names: dict[Block, str] = {}
        # The innermost blocks of each line, and for each block itself and those inside it.
        self.lines: dict[tuple[Path, int], set[Block | None]] = collections.defaultdict(set)
        self.within: dict[Block, set[str]] = collections.defaultdict(set)
        self.passes: list[tuple[str, Block]] = []
        self.sizes: dict[str, int] = {}
        for file in files:
            self.read(file, [], 0)
        self.add_logs()

    def read(self, file: Path, outer: list[Block | None], depth: int) -> None:
        """Reads a file that is included inside the blocks `outer`."""
        text, stack = file.read_text(errors="replace"), list(outer)
        words: list[str] = []
        line, position = 1, 0
        for token in TOKEN.finditer(text):
            if token[0] == "{":
                stack.append(self.open(Block(file, token.end()), words, stack))
            elif token[0] == "}":
                del stack[-1:]
            elif token[0] != ";" and token[0][0] != "#":
                if not words:
                    line, position = line + text.count("\n", position, token.start()), token.start()
                words.append(token[0].strip("\"'"))
            if token[0] in ("{", ";", "}") and words:
                inner = next((block for block in reversed(stack) if block), None)
                self.lines[file, line].add(inner)
                if words[0].endswith("_pass") and inner:
                    self.passes.append((words[-1], inner))
                if words[0] == "include" and depth < INCLUDE_MAX_DEPTH:
                    found = Path("/").glob(str((self.base / words[-1]).relative_to("/")))
                    for path in sorted(path for path in found if path.is_file()):
                        self.read(path.resolve(), stack, depth + 1)
                words = []

    def open(self, block: Block, words: list[str], stack: list[Block | None]) -> Block | None:
        """Registers the block that starts with `words`, if it is one that matters."""
        if words[:1] == ["upstream"]:
            return Block(block.file, block.offset, words[-1])
        if words[:1] not in (["server"], ["location"]):
            return None
        name = self.names.setdefault(block, str(len(self.names)))
        for it in filter(None, (*stack, block)):
            self.within[it].add(name)
        return block

    def add_logs(self) -> None:
        """Adds `error_log` to each block, without moving any line."""
        LOGS.mkdir()
        for block, name in sorted(self.names.items(), key=lambda it: -it[0].offset):
            text = block.file.read_text(errors="replace")
            block.file.write_text(f"{text[: block.offset]} error_log {LOGS / name} debug; {text[block.offset :]}")

    def used(self) -> frozenset[str]:
        """The blocks that have run a phase of a request."""
        found = set()
        for log in LOGS.iterdir():
            if log.stat().st_size > self.sizes.get(log.name, 0):
                with log.open("rb") as stream:
                    stream.seek(self.sizes.get(log.name, 0))
                    if b" phase: " in stream.read():
                        found.add(log.name)
                    self.sizes[log.name] = stream.tell()
        return frozenset(found)

    def around(self, file: Path, line: int) -> frozenset[str] | None:
        """The block of a line and those inside it. For an upstream, the blocks that may pass requests to it."""
        names: set[str] = set()
        for block in self.lines.get((file, line), {None}):
            if block is None:
                return None
            users = [user for to, user in self.passes if block.upstream and (block.upstream in to or "$" in to)]
            names.update(name for it in (block, *users) for name in self.within[it])
        return frozenset(names)
