"""Backs up a pair to MinIO over TLS, loses both nodes, and restores a new cluster. Arguments: PROGRAMS MINIO."""

import json
import os
import re
import subprocess
import sys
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
    run(BALLASTCTL, "backup", "download", "daily", "new.age")
    assert "node lb3" in run(BALLASTCTL, "backup", "show", "new.age", "--passphrase-file=password")
    say("a new cluster is restored from the bucket, and continues the schedule")


main()
