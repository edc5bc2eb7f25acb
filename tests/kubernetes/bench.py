"""Compares Ballast with Traefik on one API server: route propagation, memory, and errors during changes."""

import argparse
import statistics
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from http.client import HTTPConnection, HTTPException
from pathlib import Path

from lab.api import Ref
from lab.cluster import Lab, start_lab
from lab.network import FLOATING_ADDRESSES
from lab.wait import Failure, expect_equal

NAMESPACE = "default"
PORT = 8000
LIMIT_S = 3600
# A contestant that takes longer for one route is not measured repeatedly.
SLOW_S = 60


@dataclass
class Contestant:
    """A Gateway implementation, and the processes whose memory counts."""

    name: str
    address: str
    processes: list[str]
    start: Callable[[Lab], None]


def start_traefik(lab: Lab) -> None:
    """Start Traefik without its default delay of two seconds between changes."""
    lab.api.put(Ref("GatewayClass", name="traefik"), spec={"controllerName": "traefik.io/gateway-controller"})
    kubeconfig = lab.control_plane.service_account(
        "traefik", [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]
    )
    lab.processes.start(
        "traefik",
        f"--entrypoints.web.address=127.0.0.1:{PORT}",
        "--providers.kubernetesgateway",
        "--providers.providersThrottleDuration=0",
        "--global.checkNewVersion=false",
        KUBECONFIG=str(kubeconfig),
    )


CONTESTANTS = [
    Contestant("ballast", FLOATING_ADDRESSES[0], ["ballast-controller", "ballastd"], Lab.start_controller),
    Contestant("traefik", "127.0.0.1", ["traefik"], start_traefik),
]


def put_route(lab: Lab, who: Contestant, name: str, service: str = "blue") -> None:
    """Create or update the route for the host NAME.test."""
    rules = [{"backendRefs": [{"name": service, "port": 80}]}]
    spec = {"parentRefs": [{"name": who.name}], "hostnames": [f"{name}.test"], "rules": rules}
    lab.api.put(Ref("HTTPRoute", NAMESPACE, name), spec=spec)


def put_service(lab: Lab, name: str, app: str) -> None:
    """Point a Service at the pod with this label."""
    lab.api.put(
        Ref("Service", NAMESPACE, name), spec={"selector": {"app": app}, "ports": [{"port": 80, "targetPort": 3000}]}
    )


def is_served(who: Contestant, name: str) -> bool:
    """Send one request."""
    try:
        with closing(HTTPConnection(who.address, PORT, timeout=10)) as connection:
            connection.request("GET", "/", headers={"Host": f"{name}.test"})
            response = connection.getresponse()
            response.read()
            return response.status == 200
    except (OSError, HTTPException):
        return False


def propagation_ms(lab: Lab, who: Contestant, name: str) -> float:
    """The time from the API server's response until the new route serves."""
    put_route(lab, who, name)
    started = time.monotonic()
    while not is_served(who, name):
        if time.monotonic() - started > LIMIT_S:
            raise Failure(f"{who.name} did not serve a new route within {LIMIT_S} s")
        time.sleep(max(0.001, (time.monotonic() - started) / 50))
    return (time.monotonic() - started) * 1000


def churn(lab: Lab, who: Contestant, rounds: int) -> tuple[int, int]:
    """Change a route's backend and its endpoints under load. Return the failed and the total requests."""
    done, results = threading.Event(), list[bool]()

    def load() -> None:
        while not done.is_set():
            results.append(is_served(who, "first"))

    with ThreadPoolExecutor() as pool:
        running = pool.submit(load)
        try:
            for index in range(4 * rounds):
                put_route(lab, who, "first", ["blue", "green"][index % 2])
                put_service(lab, "green", ["blue", "green"][index // 2 % 2])
                propagation_ms(lab, who, f"churn-{index}")
        finally:
            done.set()
        running.result()
    return results.count(False), len(results)


def memory_mib(lab: Lab, process: str) -> int:
    """Resident memory, without the mapped program."""
    status = Path(f"/proc/{lab.processes.running[process].pid}/status").read_text()
    return int(status.split("RssAnon:")[1].split()[0]) // 1024


def measure(lab: Lab, who: Contestant, rounds: int, route_count: int) -> int:
    """Print one contestant's figures, and return its failed requests."""
    listeners = [{"name": "web", "port": PORT, "protocol": "HTTP"}]
    lab.api.put(Ref("Gateway", NAMESPACE, who.name), spec={"gatewayClassName": who.name, "listeners": listeners})
    who.start(lab)
    propagation_ms(lab, who, "first")
    report = partial(print, f"{who.name}:", flush=True)

    def report_propagation(label: str) -> None:
        times = [propagation_ms(lab, who, f"{label}-{index}") for index in range(rounds)]
        report(f"new route among {label}: median {statistics.median(times):.0f} ms, max {max(times):.0f} ms")

    report_propagation("few")
    failed, total = churn(lab, who, rounds)
    report(f"{failed} of {total} requests failed during changes; now creating {route_count} routes")
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(partial(put_route, lab, who), (f"bulk-{index}" for index in range(route_count))))
    backlog_s = propagation_ms(lab, who, "last") / 1000
    report(f"the last route served {backlog_s:.1f} s after its creation")
    if backlog_s < SLOW_S:
        last = Ref("HTTPRoute", NAMESPACE, "last")
        lab.processes.wait(
            lambda: expect_equal("the last route has a status", True, "status" in lab.api.get(last)), LIMIT_S
        )
        report_propagation("many")
    report("memory:", ", ".join(f"{process} {memory_mib(lab, process)} MiB" for process in who.processes))
    for process in who.processes:
        lab.processes.stop(process)
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lab.api.delete, map(Ref.of, lab.api.items("HTTPRoute", NAMESPACE))))
    return failed


def main() -> None:
    """Exit with an error if Ballast lost a request."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("gateway_api", type=Path, help="a checkout of kubernetes-sigs/gateway-api")
    parser.add_argument("--rounds", type=int, default=11)
    parser.add_argument("--routes", type=int, default=5000)
    parser.add_argument("--only", choices=[it.name for it in CONTESTANTS])
    options = parser.parse_args()
    with start_lab(options.gateway_api) as lab:
        for app in ("blue", "green"):
            metadata = {"name": app, "namespace": NAMESPACE, "labels": {"app": app}}
            spec = {"containers": [{"name": "echo", "image": "echo"}]}
            lab.api.apply({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
            put_service(lab, app, app)
        chosen = [it for it in CONTESTANTS if options.only in (None, it.name)]
        failed = {it.name: measure(lab, it, options.rounds, options.routes) for it in chosen}
    sys.exit("Ballast lost requests" if failed.get("ballast") else 0)


if __name__ == "__main__":
    main()
