"""Derives requests from the text of the original configuration. Nothing here depends on the importer."""

import base64
import ipaddress
import itertools
import random
import re
from collections.abc import Iterator
from dataclasses import dataclass, replace

from stubs import PASSWORD, USER

# Per listener: combinations of host and path, and requests for each header, method or source.
COMBINATION_MAX_COUNT = 120
VARIATION_COUNT = 4
BURST_COUNT = 150
RULE = re.compile(
    r"\s*(acl|use_backend|use-server|http-request|tcp-request|redirect|monitor-uri|location|rewrite|if|server_name|allow|deny|valid_referers|limit_except|~)|.*\smapped\d"
)
# One way to match each part of a regular expression.
SAMPLES = [
    (r"\(\?[!=][^)]*\)|\(\?i\)|\^(?![^[]*\])|\$$", ""),
    (r"\(\?(?::|P?<\w+>)", "("),
    (r"\\d|\[0-9\]", "7"),
    (r"\\w|\[\^[^]]*\]|(?<!\\)\.(?=[*+])", "w"),
    (r"\[\\?(.)[^]]*\]", r"\1"),
    (r"(.)\{(\d+)[,\d]*\}", lambda found: found[1] * int(found[2])),
    (r"(?<!\\)[*+?]", ""),
]


@dataclass(frozen=True)
class Listener:
    """An address and port of the original."""

    address: str
    port: int
    is_tls: bool = False
    is_udp: bool = False
    wants_proxy_header: bool = False


@dataclass(frozen=True)
class Probe:
    """A request. With `raw`, those bytes are sent in place of HTTP."""

    listener: Listener
    host: str
    target: str = "/"
    method: str = "GET"
    headers: tuple[tuple[str, str], ...] = ()
    source: str | None = None
    is_tls: bool = False
    raw: bytes | None = None
    # Sent this often from one client. The statuses are compared as a set.
    count: int = 1
    # Whether it is meant for one rule or host, and not picked at random.
    is_aimed: bool = False

    def __str__(self) -> str:
        """The request on one line."""
        what = repr(self.raw) if self.raw is not None else f"{self.method} {self.host} {self.target}"
        return f":{self.listener.port} {what} {self.headers or ''} {self.source or ''}".strip()


def listeners(product: str, text: str) -> list[Listener]:
    """The IPv4 listeners."""
    found: dict[tuple[str, int, bool], Listener] = {}
    pattern = r"(?m)^\s*bind\s+(\S+)(.*)$" if product == "haproxy" else r"\blisten\s+([^\s;]+)([^;]*)"
    lines = re.findall(pattern, text) or ([("80", "")] if re.search(r"\blocation\b", text) else [])
    for addresses, options in lines:
        for address in addresses.strip('"').split(","):
            host, _, port = address.rpartition(":")
            if re.fullmatch(r"[\d.]*|\*", host) and port.isdigit() and "quic" not in options:
                key, words = (
                    (host if host not in ("", "*", "0.0.0.0") else "192.0.2.1", int(port), "udp" in options),
                    options.split(),
                )
                is_tls = "ssl" in words or (key in found and found[key].is_tls) or (key[1] == 443 and "ssl on" in text)
                found[key] = Listener(*key[:2], is_tls, key[2], "accept-proxy" in words or "proxy_protocol" in words)
    return list(found.values())


def samples(pattern: str) -> list[str]:
    """Some strings that a regular expression matches. Plain text stays as it is."""
    for old, new in SAMPLES:
        pattern = re.sub(old, new, pattern)  # type: ignore[call-overload]
    texts = [pattern]
    for _ in range(6):
        groups = [(text, re.search(r"(?<!\\)\(([^()]*)\)", text)) for text in texts[:16]]
        texts = [
            text[: it.start()] + choice + text[it.end() :] if it else text
            for text, it in groups
            for choice in (it[1].split("|")[:4] if it else [""])
        ]
    return [choice.replace("\\", "") for text in texts for choice in text.split("|")]


def words(text: str) -> Iterator[tuple[str, str]]:
    """The samples of each word in the rules, with what comes before it on its line."""
    for line in re.sub(r"(;|\s\{(?=\s*$))", "\n", text).splitlines():
        if RULE.match(line) or (re.match(r"\s*\S+\s+\S+\s*$", line) and "map" in text and line.split()[0][0] == "/"):
            for word in re.finditer(r"\S+", line):
                plain = word[0].strip("\"'") if word[0].count("(") == word[0].count(")") else word[0].strip("\"'()")
                yield from (
                    (line[: word.start()], sample)
                    for sample in samples(plain.lstrip("=~*") if plain[:2] != "*." else f"any{plain[1:]}")
                )


def variations(text: str) -> list[dict[str, object]]:
    """Changes to a request that the rules look at."""
    credentials = base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
    upgrade = (
        ("Connection", "Upgrade"),
        ("Upgrade", "websocket"),
        ("Sec-WebSocket-Key", "c2l4dGVlbiBieXRlIGtleQ=="),
        ("Sec-WebSocket-Version", "13"),
    )
    headers: set[tuple[tuple[str, str], ...]] = {
        upgrade,
        (("Accept-Encoding", "gzip"),),
        (("X-Forwarded-For", "203.0.113.9"),),
        (("Authorization", f"Basic {credentials}"),),
    }
    sources = set()
    for before, word in words(text):
        names = re.findall(r"(?:hdr\w*\(|\$http_)([\w-]+)", before) + (
            ["Referer"] if "valid_referers" in before else []
        )
        name = names[-1].replace("_", "-") if names else ""
        if name.lower() not in ("", "host", "connection", "upgrade") and re.fullmatch(r"[\w.:/=]\S*", word):
            headers.add(((name, f"http://{word}/" if "valid_referers" in before else word),))
        headers.update(
            (("Cookie", f"{cookie}={word}"),) for cookie in re.findall(r"(?:cook\w*\(|\$cookie_)(\w+)", before)
        )
        if re.fullmatch(r"[1-9]\d*(\.\d+){3}(/\d+)?", word):
            sources.add(
                str(ipaddress.ip_network(word, strict=False)[-1 if "/" not in word else 1 if word[-3:] != "/32" else 0])
            )
    headers.update((("Cookie", f"{name}=1"),) for name in re.findall(r"\$cookie_(\w+)", text))
    for name in re.findall(r"hdr_cnt\(([\w-]+)", text):
        headers.update(((name, ", ".join(["192.0.2.9"] * count)),) for count in (1, 2, 3))
    methods = {"HEAD", "POST", "OPTIONS", "DELETE", *re.findall(r"\b(PUT|PATCH|PURGE)\b", text)}
    changes: list[dict[str, object]] = [{"headers": it} for it in sorted(headers)[:60]]
    return changes + [{"method": it} for it in sorted(methods)] + [{"source": it} for it in sorted(sources)[:30]]


def hosts_and_paths(text: str) -> tuple[list[str], list[str]]:
    """The names and paths in the rules, and near misses."""
    hosts, paths = (
        {"other.invalid"},
        {"/", "/probe.txt", "/dir", "/dir/", "/redirect-me", "/fail-me", "malformed", "/a%20b?x=1&y=2"},
    )
    for before, word in words(text):
        if (
            re.search(r"(?i)host|server_name|sni", before)
            and re.fullmatch(r"(?i)[a-z0-9.-]*[a-z][a-z0-9.-]*", word)
            and (word[0] != "-")
            and ("." in word)
        ):
            name = f"sub{word}" if word[0] == "." else f"{word}example.test" if word[-1] == "." else word
            hosts.update((name, f"x{name}", f"sub.{name}"))
        if re.search(r"path|url|uri|location|rewrite", before) or word.startswith("/"):
            if re.fullmatch(r"w?/[\w./@~-]*", word) and "//" not in word and not re.search(r"/\.\.?(/|$)", word):
                path = word.removeprefix("w")
                stem = path.rstrip("/")
                paths.update(
                    (
                        path,
                        stem or "/",
                        f"{stem or '/'}x",
                        f"{stem}/probe.txt?q=1",
                        f"{stem}/redirect-me",
                        f"{stem}/12/345/678.png",
                        path.upper(),
                    )
                )
            elif re.fullmatch(r"w*\.?[\w.-]+", word) and re.search(r"path_|url_|location\s+~", before):
                paths.update((f"/file{word}", f"/dir/file{word}?q=1"))
    return sorted(hosts), sorted(paths)


def aimed(text: str) -> list[dict[str, object]]:
    """Requests for each rule, with the host of the server and the path of the location that it is in."""
    found: list[dict[str, object]] = []
    host, prefix = "other.invalid", ""
    for line in re.sub(r"(;|\s\{(?=\s*$))", "\n", text).splitlines():
        keyword, names = next(iter(line.split()), ""), [word for _, word in words(line)][1:]
        if keyword == "server_name":
            host = next((name for name in names if re.fullmatch(r"[\w-]+(\.[\w-]+)+", name)), host)
        elif keyword == "location":
            for name in (name for name in names if re.fullmatch(r"[\w./@~-]+", name) and name[0] != "@"):
                is_prefix = "~" not in line.replace("^~", "")
                prefix = name if is_prefix else prefix
                path = f"{name}probe" if name.endswith("/.") else name if name[0] == "/" else f"/file{name}"
                paths = [path] if is_prefix else [path, prefix.rstrip("/") + path]
                found += [{"host": host, "target": it} for it in paths]
        elif keyword == "limit_except":
            found += [{"host": host, "target": prefix or "/", "method": it} for it in ("POST", "DELETE")]
        elif keyword == "limit_req" or ("http_req_rate(" in line and keyword == "http-request"):
            found.append({"host": host, "target": prefix or "/", "count": BURST_COUNT})
    return found


def derive(text: str, all_listeners: list[Listener], stream_ports: set[int]) -> list[Probe]:
    """The requests for all listeners. The choice is random, but always the same."""
    hosts, paths = hosts_and_paths(text)
    changes, chance, requests = variations(text), random.Random(1), []
    for listener in all_listeners:
        trusted = re.findall(r"set_real_ip_from\s+([\d.]+)", text) if listener.wants_proxy_header else []
        base = Probe(listener, hosts[0], source=next(iter(trusted), None), is_tls=listener.is_tls)
        if listener.port in stream_ports or listener.is_udp:
            requests += [replace(base, raw=raw) for raw in (b"SSH-2.0-probe\r\n", b"hello\r\n")]
            requests += [replace(base, raw=b"hello\r\n", source=str(it["source"])) for it in changes if "source" in it]
            if re.search(r"ssl_sni|ssl_preread", text) and not listener.is_udp:
                requests += [replace(base, host=host, is_tls=True, raw=b"hello\r\n") for host in hosts]
            continue
        pairs = list(itertools.product(hosts, paths))
        covering = [(host, "/") for host in hosts] + [(chance.choice(hosts), path) for path in paths]
        chosen = dict.fromkeys(covering + chance.sample(pairs, min(len(pairs), COMBINATION_MAX_COUNT)))
        plain = [replace(base, host=host, target=path) for host, path in chosen]
        requests += [replace(it, is_aimed=it.target == "/") for it in plain]
        requests += [replace(base, is_aimed=True, **it) for it in aimed(text)]  # type: ignore[arg-type]
        for change in changes:
            for probe in chance.sample(plain, min(len(plain), VARIATION_COUNT * (1 + 60 // len(changes)))):
                second = chance.choice([{}, {}, chance.choice(changes)])
                requests.append(replace(probe, **(second | change)))  # type: ignore[arg-type]
    return requests
