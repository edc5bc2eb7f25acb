"""Reads the VM's addresses, and writes its netplan configuration."""

import json
from ipaddress import IPv4Interface, IPv6Interface, ip_address, ip_interface
from pathlib import Path

from system import SetupError, run, write

NETPLAN = Path("/etc/netplan/60-ballast.yaml")
# Ballast adds floating addresses with this lifetime, and keeps renewing them.
FLOATING_LIFETIME_S = 4

Address = IPv4Interface | IPv6Interface


def interfaces() -> dict[str, str]:
    """The MAC address of each network adapter."""
    adapters = sorted(it.parent for it in Path("/sys/class/net").glob("*/device"))
    return {it.name: (it / "address").read_text().strip() for it in adapters}


def addresses(*selector: str, floating: bool = False) -> list[str]:
    """The node's own global IP addresses, or its floating ones."""
    links = json.loads(run("ip", "-json", "address", "show", "scope", "global", *selector))
    found = [it for link in links for it in link.get("addr_info", []) if "local" in it]
    return [it["local"] for it in found if (it["valid_life_time"] <= FLOATING_LIFETIME_S) == floating]


def without_link() -> list[str]:
    """The adapters that are configured but not connected."""
    links, adapters = json.loads(run("ip", "-json", "link", "show")), interfaces()
    return [it["ifname"] for it in links if it["ifname"] in adapters and "NO-CARRIER" in it["flags"]]


def own_address() -> str:
    """The first address on the interface of the default route, or else on any."""
    devices = [it["dev"] for it in json.loads(run("ip", "-json", "route", "show", "default")) if "dev" in it]
    found = addresses("dev", devices[0]) if devices else addresses()
    if not found:
        raise SetupError("this VM has no IP address; check its network adapter and the DHCP server")
    return found[0]


def parse_address(text: str) -> Address | None:
    """None stands for DHCP."""
    if text.lower() == "dhcp":
        return None
    address = ip_interface(text)
    if "/" not in text:
        raise ValueError(f"add the prefix length, such as {text}/{24 if address.version == 4 else 64}")
    subnet, ip = address.network, address.ip
    is_edge = subnet.num_addresses > 2 and ip in (subnet.network_address, subnet.broadcast_address)
    if is_edge or ip.is_multicast or ip.is_loopback or ip.is_link_local:
        raise ValueError(f"{ip} cannot be the address of a node")
    return address


def parse_gateway(text: str, address: Address) -> str:
    """An address that is reachable from `address` without a router, or an empty string."""
    if text:
        gateway = ip_address(text)
        is_on_link = gateway in address.network or (gateway.is_link_local and gateway.version == address.version == 6)
        if not is_on_link or gateway == address.ip:
            raise ValueError(f"the gateway must be another address in {address.network}")
    return text


def parse_servers(text: str) -> list[str]:
    """IP addresses, separated by commas or spaces."""
    return [str(ip_address(it)) for it in text.replace(",", " ").split()]


def apply(interface: str, address: Address | None, gateway: str, name_servers: list[str]) -> None:
    """Replaces the network configuration, and waits until the interface has an address."""
    settings = ["dhcp4: true", "dhcp-identifier: mac"] if address is None else [f'addresses: ["{address}"]']
    if gateway:
        settings.append(f'routes: [{{to: default, via: "{gateway}"}}]')
    if name_servers:
        settings.append(f"nameservers: {{addresses: {json.dumps(name_servers)}}}")
    body = "".join(f"      {line}\n" for line in settings)
    write(NETPLAN, f"network:\n  version: 2\n  ethernets:\n    {interface}:\n{body}")
    # cloud-init would otherwise add its own addresses, and an earlier attempt would leave its own behind.
    write(Path("/etc/cloud/cloud.cfg.d/60-ballast-network.cfg"), "network: {config: disabled}\n")
    NETPLAN.with_name("50-cloud-init.yaml").unlink(missing_ok=True)
    for name in interfaces():
        run("ip", "address", "flush", "dev", name, "scope", "global")
    run("netplan", "apply")
    try:
        run("/usr/lib/systemd/systemd-networkd-wait-online", f"--interface={interface}:routable", "--timeout=30")
    except SetupError:
        raise SetupError(f"{interface} has no address; check that it is connected, and the DHCP server") from None
