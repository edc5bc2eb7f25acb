"""Images built from this system's programs, so that the lab needs no registry."""

import json
import shutil
from pathlib import Path

from lab.processes import Processes, find_program

PAUSE, ECHO = "lab.test/pause:1", "lab.test/echo:1"


def build_pause(processes: Processes) -> Path:
    """Build the image of pod sandboxes."""
    return _build(processes, _tree(processes, "catatonit"), PAUSE, ["catatonit", "-P"])


def build_echo(processes: Processes) -> Path:
    """Build an image with BusyBox, and nginx as an echo server."""
    tree = _tree(processes, "nginx")
    shutil.copy(find_program("busybox"), tree / "bin")
    for applet in set(processes.run("busybox", "--list").split()) - {"busybox"}:
        (tree / "bin" / applet).symlink_to("busybox")
    for directory in ("etc", "tmp", "var/lib/nginx"):
        (tree / directory).mkdir(parents=True)
    (tree / "etc/passwd").write_text("root:x:0:0::/:/bin/sh\n")
    (tree / "etc/group").write_text("root:x:0:\n")
    shutil.copy(Path(__file__).with_name("nginx.conf"), tree / "etc")
    return _build(processes, tree, ECHO, ["nginx", "-e", "stderr", "-c", "/etc/nginx.conf"], "STOPSIGNAL SIGQUIT")


def _tree(processes: Processes, program: str) -> Path:
    tree, path = processes.directory / "images" / program, find_program(program)
    (tree / "bin").mkdir(parents=True)
    shutil.copy(path, tree / "bin")
    # ldd fails for a static program.
    for library in processes.run("sh", "-c", 'ldd "$0" || true', path).split():
        if library.startswith("/"):
            (tree / library[1:]).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(library, tree / library[1:])
    return tree


def _build(processes: Processes, tree: Path, name: str, command: list[str], *instructions: str) -> Path:
    lines = ["FROM scratch", "COPY . /", "ENV PATH=/bin", f"CMD {json.dumps(command)}", *instructions]
    (tree / "Containerfile").write_text("\n".join(lines))
    archive = tree.with_suffix(".tar")
    storage = ["--storage-driver=vfs", f"--root={tree}.storage", f"--runroot={tree}.run"]
    processes.run("buildah", *storage, "bud", "--isolation=chroot", f"--tag=oci-archive:{archive}:{name}", str(tree))
    return archive
