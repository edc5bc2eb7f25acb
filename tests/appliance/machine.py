"""A VM in QEMU, with its serial console."""

import os
import re
import subprocess
import time
from pathlib import Path

from lab import Api, run, wait_for


def has_kvm() -> bool:
    """Some cloud hosts provide /dev/kvm without hardware virtualization, and a stock kernel does not boot there."""
    flags = Path("/proc/cpuinfo").read_text().split()
    return os.access("/dev/kvm", os.W_OK) and ("vmx" in flags or "svm" in flags)


class Machine:
    """Odd machines boot with BIOS, and even ones with UEFI."""

    def __init__(self, number: int, image: Path, adapter: str = "virtio-net-pci") -> None:
        self.name, self.address = f"lb{number}", f"10.79.0.1{number}"
        self.api, self.log, self.position = Api(self.address), Path(f"{self.name}.log"), 0
        run("qemu-img", "create", "-f", "qcow2", "-F", image.suffix[1:], "-b", image.resolve(), f"{self.name}.qcow2")
        run("ip", "-batch", "-", stdin=f"tuntap add {self.name} mode tap\nlink set {self.name} master lab up\n")
        self.options = [
            *("-accel kvm -cpu host" if has_kvm() else "-accel tcg -cpu Westmere").split(),
            *f"-m 1G -nodefaults -vga std -display none -drive file={self.name}.qcow2,if=virtio".split(),
            *["-chardev", "stdio,id=tty,signal=off", "-serial", "chardev:tty"],
            *f"-monitor unix:{self.name}.sock,server,nowait".split(),
            *f"-netdev tap,id=net,ifname={self.name},script=no,downscript=no".split(),
            *f"-device {adapter},netdev=net,mac=02:00:00:79:01:0{number},romfile=".split(),
            *([] if number % 2 else ["-bios", "/usr/share/ovmf/OVMF.fd"]),
        ]

    def power_on(self) -> None:
        """Starts QEMU."""
        self.started = time.monotonic()
        with self.log.open("a") as log:
            self.qemu = subprocess.Popen(["qemu-system-x86_64", *self.options], stdin=subprocess.PIPE, stdout=log)

    def power_off(self) -> None:
        """Cuts the power, without a shutdown."""
        self.qemu.kill()
        self.qemu.wait()

    def uptime(self) -> str:
        """For progress messages."""
        return f"{time.monotonic() - self.started:.0f} s after power-on"

    def expect(self, pattern: str) -> re.Match[str]:
        """Waits for the pattern in the console's output after the previous match."""

        def search() -> re.Match[str] | None:
            assert self.qemu.poll() is None, "QEMU has exited"
            return re.compile(pattern).search(self.log.read_text(errors="replace"), self.position)

        found = wait_for(f"{pattern!r} in {self.log}", search)
        self.position = found.end()
        return found

    def answer(self, *steps: tuple[str, str]) -> None:
        """Types each text after its prompt has appeared."""
        for prompt, text in steps:
            self.expect(prompt)
            assert self.qemu.stdin
            self.qemu.stdin.write(f"{text}\n".encode())
            self.qemu.stdin.flush()
