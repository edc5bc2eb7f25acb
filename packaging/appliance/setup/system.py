"""Runs programs and writes files."""

import os
import subprocess
from pathlib import Path


class SetupError(Exception):
    """A step has failed. The message is for the operator."""


def run(*command: str, stdin: str = "", **variables: str) -> str:
    """Returns the output. Secrets go into `stdin` or `variables`, because arguments are visible to all users."""
    done = subprocess.run(command, input=stdin, env=os.environ | variables, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise SetupError(done.stderr.strip() or f"{command[0]} exited with {done.returncode}")
    return done.stdout


def write(path: Path, text: str) -> None:
    """Atomically replaces a file with one that only root can read."""
    path.parent.mkdir(exist_ok=True)
    partial = path.with_name(f".{path.name}.{os.getpid()}")
    partial.touch(0o600)
    with partial.open("w") as file:
        file.write(text)
        file.flush()
        os.fsync(file)
    partial.replace(path)
