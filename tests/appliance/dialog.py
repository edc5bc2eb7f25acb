"""Forms a pair with the first-boot dialog, over the serial consoles. Argument: IMAGE."""

import sys
from pathlib import Path

from lab import HOST, PASSWORD, create_network, run, say, wait_for
from machine import Machine

PROMPT = r"admin@lb1.*\$ "


def answer_network_and_account(machine: Machine) -> None:
    """The first two steps, with common mistakes."""
    machine.power_on()
    machine.answer(("Press Enter to begin", ""))
    say(f"{machine.name} offers the dialog, {machine.uptime()}")
    machine.answer(
        ("Node name.*: ", "two words"),
        ("Error: use up to 63.*\nNode name.*: ", machine.name),
        ("or dhcp: ", machine.address),
        ("Error: add the prefix length.*\n.*or dhcp: ", f"{machine.address}/24"),
        ("Gateway.*: ", "10.80.0.1"),
        ("Error: the gateway must be.*\nGateway.*: ", HOST),
        ("DNS servers.*: ", HOST),
        ("Time server.*: ", HOST),
        ("New password: ", "short"),
        ("at least 12.*\nNew password: ", PASSWORD),
        ("Repeat the password: ", PASSWORD),
        ("Allow SSH.*: ", ""),
    )


def check_reload(machine: Machine) -> None:
    """After a reload, systemd must still let the node stop in order. The package must report an upgrade that fails."""
    configure = "sudo /var/lib/dpkg/info/ballast.postinst configure 0"
    old_exits = 'while [ "$(pidof ballastd | wc -w)" != 1 ]; do sleep 1; done'
    stop = "sudo systemctl stop ballast; systemctl show --property=Result ballast | cat"
    machine.answer((PROMPT, f"{configure}; {old_exits}; {stop}"))
    output = machine.expect(r"(?s).*?Result=(\w+)\s")
    assert output[1] == "success" and "UPGRADE FAILED" not in output[0], output[0]
    damage = "echo 'unknown = 1' | sudo tee -a /etc/ballast/node.toml"
    machine.answer((PROMPT, f"sudo systemctl start ballast; {damage}; {configure}"))
    machine.expect("THE UPGRADE FAILED")
    say("the node stops in order after a reload, and a failed upgrade is reported")


def check_crash_during_reload(machine: Machine) -> None:
    """The reload command must not wait for a dead process, because systemd restarts the node only after it exits."""
    script = (
        "p=$(systemctl show -P MainPID ballast); systemctl reload ballast & "
        "until systemctl show -P StatusText ballast | grep -q upgrading; do :; done; "
        "kill -9 $p; wait $!; echo Exit=$?; journalctl -b -u ballast | grep -c Reload.operation.timed.out"
    )
    machine.answer((PROMPT, f"sudo sh -c '{script}'"))
    output = machine.expect(r"Exit=(\d+)\s+(\d+)\s")
    assert output.groups() == ("1", "0"), output[0]
    machine.answer((PROMPT, "until systemctl is-active -q ballast; do sleep 1; done"))
    say("the node restarts after a crash during a reload")


def check_slow_reload(machine: Machine) -> None:
    """A reload must wait for a process that is slow to react, here until it is thawed."""
    script = (
        "p=$(systemctl show -P MainPID ballast); kill -STOP $p; (sleep 5; kill -CONT $p) & "
        "systemctl reload ballast && [ $p != $(systemctl show -P MainPID ballast) ]; echo Exit=$?"
    )
    machine.answer((PROMPT, f"sudo sh -c '{script}'"))
    assert machine.expect(r"Exit=(\d+)\s")[1] == "0"
    say("a reload waits for a stalled process")


def main() -> None:
    """Runs the test."""
    create_network()
    image = Path(sys.argv[1])
    # The first VM has the OVA's disk and network adapter.
    run("tar", "-xf", image.with_suffix(".ova"))
    run("sha256sum", "--check", "ballast.mf")
    first, second = Machine(1, Path("ballast.vmdk"), "vmxnet3"), Machine(2, image)

    answer_network_and_account(first)
    first.answer(("or join one.*: ", ""), ("Cluster name.*: ", "prod"))
    first.expect(rf"Console +https://{first.address}:7443/")
    fingerprint, code = first.expect(r"CA +(\w{64})")[1], first.expect(r"Setup code +(\S+)\s")[1]
    first.api.call("POST", "setup", {"code": code, "username": "ada", "password": PASSWORD})
    assert "Setup code" not in first.expect(r"(?s)State +running.*?login:")[0]
    say("the setup code from the screen works, and is no longer shown")

    answer_network_and_account(second)
    for password in ("a wrong password", PASSWORD):
        second.answer(
            ("or join one.*: ", "join"),
            ("Address of a node.*: ", f"https://{first.address}:7443/"),
            ("or a join token.*: ", ""),
            ("Role.*: ", ""),
            (rf"(?s){fingerprint}.*\[y/N\] ", "y"),
            ("Username: ", "ada"),
            ("Password for ada: ", password),
        )
        if password != PASSWORD:
            second.answer(("Error: cannot sign in.*\nNode name.*: ", ""))
    second.expect(rf"CA +{fingerprint}\s+State +running")
    wait_for("both nodes", lambda: first.api.running() == {"lb1", "lb2"})
    say("lb2 has joined")

    first.power_off()
    second.expect(r"State +running without a quorum.*\s+Warning +the clock is not synchronized")
    first.power_on()
    assert "Press Enter" not in first.expect(r"(?s).*?State +running")[0]
    say(f"lb1 runs again, {first.uptime()}")
    first.answer(("lb1 login: ", "admin"), ("Password: ", PASSWORD), (PROMPT, "sudo sshd -T | grep ^passw"))
    first.answer(("password for admin: ", PASSWORD))
    first.expect("passwordauthentication no")
    check_crash_during_reload(first)
    check_slow_reload(first)
    check_reload(first)
    assert PASSWORD not in first.log.read_text(errors="replace") + second.log.read_text(errors="replace")


main()
