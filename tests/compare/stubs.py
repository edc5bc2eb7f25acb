"""Makes up what a configuration refers to and the sandbox lacks: certificates, lists, maps, users and variables."""

import base64
import hashlib
import re
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from origin import CERTIFICATE, serve_dns
from sandbox import WORK, run

USER, PASSWORD = "ann", "correct-horse"
SYSTEM_CAS = Path("/etc/ssl/certs/ca-certificates.crt")
HOST_NAME = re.compile(r"\b(?:[a-z][a-z0-9-]*\.)+[a-z]{2,}\b")
Report = dict[str, Any]


@dataclass
class Prepared:
    """A configuration that has everything that it needs."""

    # All of its files, without comments and with variables expanded.
    text: str
    variables: dict[str, str]
    report: Report


def write(path: Path, text: str) -> None:
    """Creates a file that anyone can read and run, unless it exists."""
    if not path.exists():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(0o755)


def value_of(variable: str) -> str:
    """A value that fits the name of a variable."""
    guesses = {"PORT": str(9100 + sum(variable.encode()) % 800), "IP": "192.0.2.77", "PATH": "/stub", "USER": USER}
    guesses |= {"REMOTE": "http://192.0.2.78:8080", "URL": "http://192.0.2.78:8080"}
    return next((value for word, value in guesses.items() if word in variable), "stub.example.test")


def expand(text: str, variables: dict[str, str]) -> str:
    """Does what envsubst does."""
    return re.sub(r"\$\{?([A-Z][A-Z0-9_]*)\}?", lambda found: variables.get(found[1], found[0]), text)


def make_certificates(text: str) -> None:
    """A CA, and one certificate for the proxies and the origin that has every name in the configuration."""
    names = [f"DNS:{name}" for name in sorted(set(HOST_NAME.findall(text)))[:200]]
    key = ["-newkey", "rsa:2048", "-nodes", "-days", "2"]
    run("openssl", "req", "-x509", *key, "-subj", "/CN=Compare CA", "-keyout", "ca.key", "-out", "ca.pem")
    extensions = [
        "-addext",
        "basicConstraints=CA:FALSE",
        "-addext",
        f"subjectAltName={','.join(['DNS:origin', *names])}",
    ]
    signed = ["-CA", "ca.pem", "-CAkey", "ca.key", "-keyout", "leaf.key", "-out", "leaf.pem"]
    run("openssl", "req", "-x509", *key, "-subj", "/CN=origin", *extensions, *signed)
    write(CERTIFICATE, (WORK / "leaf.pem").read_text() + (WORK / "leaf.key").read_text())
    SYSTEM_CAS.unlink(missing_ok=True)
    write(SYSTEM_CAS, (WORK / "ca.pem").read_text())


def content(path: str, text: str) -> str | None:
    """What a file should contain, judging by the line that names it. None if it is not an input."""
    line, before = next(((it[0], it[1]) for it in re.finditer(rf"(?m)^(.*){re.escape(path)}.*$", text)), ("", "crt "))
    keyword = [*before.replace("(", " ").split()][-1:] or [""]
    backends = re.findall(r"(?m)^\s*backend\s+(\S+)\s(?!\s*mode tcp)", text)
    if re.search(r"ca-file|client_certificate|trusted_certificate", keyword[0]):
        return (WORK / "ca.pem").read_text()
    if keyword == ["ssl_certificate"] and not re.search(rf"ssl_certificate_key\s+\S?{re.escape(path)}\W*;", text):
        return (WORK / "leaf.pem").read_text()
    if re.search(r"^crt$|ssl_certificate", keyword[0]):
        return CERTIFICATE.read_text()
    if keyword == ["ssl_dhparam"]:
        return run("openssl", "genpkey", "-genparam", "-algorithm", "DH", "-pkeyopt", "group:ffdhe2048")
    if status := re.search(r"errorfile\s+(\d+)", line):
        return f"HTTP/1.0 {status[1]} Stub\r\nContent-Type: text/html\r\n\r\n<p>Page {status[1]}</p>\n"
    if "map" in keyword[0]:
        key = "/mapped{}" if "path" in before else "mapped{}.example.test"
        return "".join(f"{key.format(number)} {name}\n" for number, name in enumerate(backends))
    if keyword == ["-f"]:
        return f"198.51.{sum(path.encode()) % 200}.0/24\n" if "src" in line else f"listed{sum(path.encode())}\n"
    if keyword == ["auth_basic_user_file"]:
        return f"{USER}:{{SHA}}{base64.b64encode(hashlib.sha1(PASSWORD.encode()).digest()).decode()}\n"
    return {"include": "", "command": "#!/bin/sh\n"}.get(keyword[0])


def make_files(base: Path, text: str, missing: list[str]) -> str:
    """Creates files and directories. Returns the lines of the lists and maps, which requests are derived from."""
    lists = ""
    for path in sorted(
        {*missing, *re.findall(r"(?<=[\s(:])/[\w./@-]+\w", text), *re.findall(r"include\s+([\w./-]+)", text)}
    ):
        stub = content(path, text) if path in text or path in missing else None
        if stub is not None and "*" not in path:
            standard = Path("/etc/nginx", path)
            write(base / path, standard.read_text() if standard.is_file() else stub)
        if re.search(rf"(-f\s+|map\w*\(){re.escape(path)}", text) and (base / path).is_file():
            use = next(line for line in text.splitlines() if path in line)
            keys = [line.split()[0] for line in (base / path).read_text().splitlines()[:50] if line.strip()]
            lists += f"\n{use.split(path)[0]} {' '.join(keys)}"
    for path in re.findall(r"(?:_log|pid|pidfile|socket|_path|unix:)\s*(/[\w./-]+)", text):
        Path(path).parent.mkdir(parents=True, exist_ok=True)
    for path in re.findall(r"(?m)^\s*chroot\s+(/\S+)", text):
        Path(path).mkdir(parents=True, exist_ok=True)
    pages = re.findall(r"(?:error_page|try_files)[^;]*?\s/([\w.-]+\.html)", text)
    # Without an index file, nginx refuses a directory with the status of an access restriction.
    indexes = [names.split()[0] for names in re.findall(r"\bindex\s+([\w.]+[^;]*);", text)]
    pages += [f"{directory}{name}" for name in indexes for directory in ("", "dir/")]
    for root in re.findall(r"\b(?:root|alias)\s+(/[\w./-]+)\s*;", text):
        for name in ("index.html", "probe.txt", "dir/index.html", *pages):
            if Path(root).is_dir() or not Path(root).exists():
                write(Path(root, name), f"<html><head></head>{root}/{name}</html>\n")
    for number, name in enumerate(re.findall(r"(?m)^\s*(?:user|group)\s+([a-z][\w-]*)", text)):
        for file, fields in (("passwd", f"{4000 + number}:4000::/:/bin/false"), ("group", "4000:")):
            with Path("/etc", file).open("a") as accounts:
                accounts.write(f"{name}:x:{fields}\n")
    return lists


def read(path: Path, product: str, depth: int = 0) -> str:
    """The text of a file and of what it includes, without comments."""
    text = re.sub(r"(?m)(^|\s)#.*$", "", path.read_text(errors="replace"))
    patterns = re.findall(r"\binclude\s+([^\s;]+)\s*;", text) if product == "nginx" and depth < 8 else []
    for pattern in (pattern for pattern in patterns if not pattern.endswith("mime.types")):
        found = Path("/").glob(str((path.parent / pattern).relative_to("/")))
        text += "".join(f"\n{read(file, product, depth + 1)}" for file in sorted(found) if file.is_file())
    return text


def prepare(product: str, files: list[Path], convert: Callable[[dict[str, str]], Report]) -> Prepared:
    """Completes a configuration, and imports it."""
    serve_dns()
    for file in files:
        # HAProxy 2.2 and later refuse a file whose last line has no newline.
        file.write_bytes(file.read_bytes().removesuffix(b"\n") + b"\n")
    if product == "nginx":
        # Its temporary directories may belong to another user than the workers'.
        run("mount", "-t", "tmpfs", "tmpfs", "/var/lib/nginx")
        write(files[0].with_name("fastcgi.conf"), Path("/etc/nginx/fastcgi.conf").read_text())
    variables = {name: value_of(name) for name in convert({})["missing_variables"]}
    text = expand("\n".join(read(file, product) for file in files), variables)
    make_certificates(text)
    text += make_files(files[0].parent, text, convert(variables)["missing_files"])
    return Prepared(text, variables, convert(variables))
