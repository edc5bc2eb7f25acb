"""Backs up a pair to MinIO over TLS, loses both nodes, and restores a new cluster. Arguments: PROGRAMS MINIO."""

import json
import os
import re
import select
import socket
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from lab import HOST, PASSWORD, Api, create_network, run, say, wait_for

BALLASTD, BALLASTCTL = (Path(sys.argv[1]) / it for it in ("ballastd", "ballastctl"))
ENDPOINT, KEY_ID, KEY = f"https://{HOST}:9000", "ballast", "a/secret+key"
SCHEDULE = "backup-schedules/daily"


def start(name: str, *command: str | Path) -> subprocess.Popen[bytes]:
    """Starts a server, with its output in NAME.log."""
    with Path(f"{name}.log").open("w") as log:
        return subprocess.Popen(command, stdout=log, stderr=log)


def s3(path: str, *options: str) -> str:
    """A request to the bucket, signed by curl instead of Ballast."""
    signing = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{KEY_ID}:{KEY}", "--cacert", "public.crt"]
    signing += ["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
    return run("curl", "-sS", "--fail-with-body", "--noproxy", "*", *signing, *options, f"{ENDPOINT}/backups{path}")


def keys() -> list[str]:
    """The first page of the keys in the bucket."""
    return re.findall("<Key>(.*?)</Key>", s3(""))


def start_minio() -> None:
    """Starts MinIO with a self-signed certificate and an empty bucket."""
    certificate = "req -x509 -newkey rsa:2048 -nodes -keyout private.key -out public.crt -subj /CN=minio"
    run("openssl", *certificate.split(), "-addext", f"subjectAltName=IP:{HOST}", "-addext", "basicConstraints=CA:FALSE")
    os.environ.update(MINIO_ROOT_USER=KEY_ID, MINIO_ROOT_PASSWORD=KEY, MINIO_UPDATE="off", MINIO_BROWSER="off")
    start("minio", sys.argv[2], "server", "--certs-dir", Path.cwd(), "--address", f"{HOST}:9000", "objects")
    wait_for("MinIO", lambda: s3("", "--request", "PUT") == "", 120)


def start_node(number: int, *setup: str) -> tuple[Api, subprocess.Popen[bytes], str]:
    """Runs `ballastd SETUP`, and starts the node. Also returns the CA's fingerprint."""
    name, address = f"lb{number}", f"127.0.0.{number}"
    Path(f"{name}.toml").write_text(
        f'name = "{name}"\nstate_dir = {json.dumps(str(Path(name).resolve()))}\n'
        f'[cluster]\nlisten = "{address}:7400"\n[api]\nlisten = ["{address}:7443"]\n'
    )
    fingerprint = re.findall(r"\(SHA-256\): (\S+)", run(BALLASTD, *setup, f"--config={name}.toml"))[0]
    api, process = Api(address), start(name, BALLASTD, "run", f"--config={name}.toml")
    api.sign_in()
    return api, process, fingerprint


def failures(api: Api) -> str:
    """The messages of the failed backups in the status."""
    problems = api.call("GET", "status").get("diagnostics", [])
    return " ".join(it["message"] for it in problems if it["code"] == "backup_failed")


class Void(BaseHTTPRequestHandler):
    """A bucket that accepts every upload, and stores nothing."""

    def do_PUT(self) -> None:
        """Reports success."""
        self.rfile.read(int(self.headers["Content-Length"]))
        self.respond(200, b"")

    def do_GET(self) -> None:
        """Lists and finds nothing."""
        self.respond(200 if "list-type" in self.path else 404, b"<R><IsTruncated>false</IsTruncated></R>")

    def respond(self, status: int, body: bytes) -> None:
        """Sends a response, without logging it."""
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def check_silent_faults(api: Api) -> None:
    """A destination that hangs delays no other, and one that loses files is reported."""

    def create(name: str, port: int) -> None:
        bucket = {"endpoint": f"http://{HOST}:{port}", "bucket": "b", "access_key_id": "a", "secret_access_key": "s"}
        api.call("PUT", f"backup-schedules/{name}", {"spec": {"passphrase": PASSWORD, "s3": bucket}})

    with socket.create_server((HOST, 0)) as hung:
        hung.settimeout(120)
        create("hung", hung.getsockname()[1])
        with hung.accept()[0] as connection:
            while b"\r\n\r\n" not in connection.recv(65536):
                pass
            api.call("POST", f"{SCHEDULE}/backups")
            assert not select.select([connection], [], [], 0)[0], "the backup waited for the hung request to time out"
    void = ThreadingHTTPServer((HOST, 0), Void)
    threading.Thread(target=void.serve_forever, daemon=True).start()
    create("void", void.server_port)
    wait_for("the lost file", lambda: "cannot read the backup" in failures(api), 120)
    say("a hung bucket delays no other, and a bucket that loses files is reported")


def main() -> None:
    """Runs the test."""
    create_network()
    Path("password").write_text(PASSWORD)
    os.environ.update(BALLAST_ADMIN_PASSWORD_FILE="password", HOME=os.getcwd(), XDG_CONFIG_HOME=os.getcwd())
    start_minio()
    api, first, _ = start_node(1, "init", "--cluster-name=prod")
    token = api.call("POST", "cluster/join-tokens", {"role": "traffic"})["token"]
    peer, second, _ = start_node(2, "join", f"--token={token}", "--peer=127.0.0.1:7400")
    api.call("PUT", "pools/web", {"spec": {"members": [{"address": HOST, "port": 8001}]}})

    bucket = {"endpoint": ENDPOINT, "bucket": "backups", "prefix": "/lb/prod/", "access_key_id": KEY_ID}
    spec: Any = {"kept_count": 2, "passphrase": PASSWORD, "s3": bucket | {"secret_access_key": "wrong"}}
    api.call("PUT", SCHEDULE, {"spec": spec})
    wait_for("the untrusted certificate", lambda: "TLS error" in failures(api), 120)
    spec["s3"]["ca_pem"] = Path("public.crt").read_text()
    api.call("PUT", SCHEDULE, {"spec": spec})
    wait_for("the wrong key", lambda: "SignatureDoesNotMatch" in failures(api), 120)
    say(failures(api))
    spec["s3"]["secret_access_key"] = KEY
    api.call("PUT", SCHEDULE, {"spec": spec})
    [scheduled] = wait_for("the first backup", keys, 120)
    assert scheduled.startswith("lb/prod/backup-daily-") and not failures(api), scheduled
    for path in (f"{SCHEDULE}?status=true", "history", "status"):
        shown = json.dumps(api.call("GET", path))
        assert KEY not in shown and PASSWORD not in shown, path
    s3(f"/{scheduled}", "--output", "scheduled.age")

    # More old backups than fit on one page of a listing.
    s3(f"/{scheduled.rsplit('-', 1)[0]}-20200101T00000[0-1].[000-599]Z.age", "--upload-file", "password")
    s3("/lb/prod/notes.txt", "--upload-file", "password")
    api.call("PUT", SCHEDULE, {"spec": spec | {"interval_h": 12}})
    wait_for("the old backups to be deleted", lambda: len(keys()) == 3)
    newest = peer.call("GET", f"{SCHEDULE}/backups")["items"][0]["file"]
    assert keys() == [scheduled, f"lb/prod/{newest}", "lb/prod/notes.txt"], keys()
    say("1,200 old backups were deleted, and the latest two kept")
    first.kill()
    peer.call("POST", f"{SCHEDULE}/backups")
    second.kill()
    before = keys()
    assert len(before) == 4, "a node without a quorum backs up, and deletes nothing"

    rebuilt, _, fingerprint = start_node(3, "init", "--cluster-name=prod")
    login = ["--username=admin", "--password-file=password", f"--ca-fingerprint={fingerprint}"]
    run(BALLASTCTL, "login", "https://127.0.0.3:7443", *login)
    run(BALLASTCTL, "restore", "scheduled.age", "--passphrase-file=password", "--with-accounts", "--yes")
    assert rebuilt.call("GET", "pools/web")["spec"]["members"][0]["port"] == 8001
    wait_for("a backup of the new cluster, beside those of the old one", lambda: set(keys()) > set(before), 120)
    series = (set(keys()) - set(before)).pop().rsplit("-", 1)[0]
    s3(f"/{series}-20990101T000000.000Z.age", "--upload-file", "password")
    run(BALLASTCTL, "backup", "download", "daily", "new.age")
    assert "node lb3" in run(BALLASTCTL, "backup", "show", "new.age", "--passphrase-file=password")
    say("a new cluster is restored from the bucket, and continues the schedule")
    check_silent_faults(rebuilt)


main()
