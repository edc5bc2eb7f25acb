"""The life of a release with Ballast inside Kubernetes. Each test continues where the previous one ended."""

import json
import re
import secrets
import socket
from functools import partial

from install.release import CHART_ARGUMENTS, CONTROLLERS, FILES, NAMESPACE, NODES, SECRET, Release
from install.traffic import no_request_fails, responding_pod
from lab.api import Ref
from lab.cluster import CHART
from lab.wait import Failure, Mismatch, expect, expect_equal

STATE = "lib/ballast-kubernetes"


def run(release: Release) -> None:
    """Run all tests."""
    for test in (
        _one_install_serves_pods,
        _pods_on_every_node_reach_the_addresses,
        _application_update_loses_no_request,
        _upgrade_after_password_change_loses_no_request,
        _killed_node_fails_over_and_restarts_without_api_server,
        _key_rotation_loses_no_request,
        _first_node_rejoins_after_losing_its_disk,
        _reinstall_and_template_keep_the_cluster,
        _second_release_uses_ballast_as_an_external_cluster,
        _traffic_and_updates_survive_a_power_failure,
    ):
        print(test.__name__[1:].replace("_", " "), flush=True)
        test(release)


def _one_install_serves_pods(release: Release) -> None:
    for file in ["application.yaml", *(["gateway.yaml"] if release.has_gateway_api else [])]:
        release.cluster.run("kubectl", "apply", f"--filename={FILES / file}")
    release.install()
    release.wait(release.check_serving)
    expect_equal("nodes with a controller:", 2, len({pod["spec"]["nodeName"] for pod in release.pods(CONTROLLERS)}))


def _pods_on_every_node_reach_the_addresses(release: Release) -> None:
    for pod in release.pods("app=shop"):
        for address in release.addresses():
            release.cluster.run("kubectl", "exec", pod["metadata"]["name"], "--", "wget", "-qO-", address)


def _application_update_loses_no_request(release: Release) -> None:
    with no_request_fails(release.addresses()):
        release.replace_application()
        release.wait(lambda: expect_equal("pods, including old ones:", 3, len(release.api.items("Pod", "default"))))


def _upgrade_after_password_change_loses_no_request(release: Release) -> None:
    (release.cluster.nodes[0].directory / STATE / "password").write_text(secrets.token_hex())
    release.ctl("user", "set-password", "admin", "--password-file=/var/lib/ballast/password")
    # The Job must restore this token, which later tests depend on.
    release.ctl("delete", "token", "kubernetes")
    before = {pod["metadata"]["uid"] for pod in release.pods(NODES)}
    with no_request_fails(release.addresses()):
        release.install("--set=cluster.config.log.format=json,podAnnotations.revision=second")
    expect_equal("pods not replaced:", set(), before & {pod["metadata"]["uid"] for pod in release.pods(NODES)})


def _killed_node_fails_over_and_restarts_without_api_server(release: Release) -> None:
    owner, addresses = release.owner(), release.addresses()
    release.cluster.control_plane.stop_api_server()
    owner.run("sh", "-c", "kill -KILL $(pidof ballastd)")
    for address in addresses:
        release.wait(partial(responding_pod, address))
    release.wait(lambda: socket.create_connection((owner.address, 7443)).close())
    release.cluster.control_plane.start_api_server()
    release.wait(lambda: expect(release.owner() is not owner, "another node has the addresses", owner.name))
    release.await_nodes()


def _key_rotation_loses_no_request(release: Release) -> None:
    def restarts() -> list[int]:
        return [pod["status"]["containerStatuses"][0]["restartCount"] for pod in release.pods(NODES)]

    def check_finished() -> None:
        try:
            status = release.ctl("cluster", "status")
        except Failure as error:
            raise Mismatch("the new CA is in use", error) from error
        expect("in progress" not in status, "the rotation is complete", status)

    before = restarts()
    with no_request_fails(release.addresses()):
        fingerprint = re.findall(r"--ca-fingerprint (\w+)", release.ctl("cluster", "rotate-keys", "--yes"))[0]
        release.api.patch(SECRET, {"stringData": {"caFingerprint": fingerprint}})
        release.wait(check_finished)
    expect_equal("container restarts:", before, restarts())
    for action in ("restart", "status"):
        release.kubectl("rollout", action, "deployment/ballast")


def _first_node_rejoins_after_losing_its_disk(release: Release) -> None:
    node, secret = release.cluster.nodes[0], release.api.data(SECRET)
    old_id, lost = release.node_id(node), node.directory / "lost"
    (node.directory / STATE).rename(lost)
    release.kubectl("delete", "pod", release.pod_on(node, NODES))
    release.await_nodes()
    expect(release.node_id(node) > old_id, "the node has a new ID", old_id)
    expect(release.api.data(SECRET) == secret, "the Secret is unchanged", "other data")


def _reinstall_and_template_keep_the_cluster(release: Release) -> None:
    secret, addresses = release.api.data(SECRET), release.addresses()
    release.cluster.run("helm", "uninstall", "ballast", f"--namespace={NAMESPACE}")
    release.wait(lambda: expect_equal("pods:", 0, len(release.api.items("Pod", NAMESPACE))))
    release.install()
    rendered = release.cluster.processes.directory / "rendered.yaml"
    rendered.write_text(release.cluster.run("helm", "template", *CHART_ARGUMENTS))
    release.kubectl("apply", f"--filename={rendered}")
    release.wait(release.check_serving)
    expect_equal("addresses", addresses, release.addresses())
    expect(release.api.data(SECRET) == secret, "the Secret is unchanged", "other data")


def _second_release_uses_ballast_as_an_external_cluster(release: Release) -> None:
    node, address = release.cluster.nodes[0], "192.0.2.100"
    group = {"name": "second", "spec": {"virtual_router_id": 152, "addresses": [{"address": address}]}}
    (node.directory / STATE / "group.json").write_text(json.dumps({"traffic_groups": [group]}))
    release.ctl("apply", "-f", "/var/lib/ballast/group.json")
    token = release.ctl("token", "create", "second", "--role=editor", "--scope=ballast.lb/controller=second")
    release.kubectl("create", "namespace", "second")
    release.kubectl("label", "namespace", "second", "pod-security.kubernetes.io/enforce=restricted")
    release.api.put(Ref("Secret", "second", "ballast-token"), stringData={"token": token})
    values = [
        f"--set=name=second,className=second,controllerName=lab.test/second,addresses={{{address}}}",
        f"--set=ballast.urls={{https://{node.address}:7443}},nodePorts=true",
        f"--set=ballast.caFingerprint={release.api.data(SECRET)['caFingerprint']}",
    ]
    release.cluster.run("helm", "install", "second", str(CHART), "--namespace=second", "--wait", *values)
    release.cluster.run("kubectl", "create", "ingress", "second", "--class=second", "--default-backend=shop:80")
    release.wait(partial(responding_pod, address))


def _traffic_and_updates_survive_a_power_failure(release: Release) -> None:
    leader = release.api.get(Ref("Lease", NAMESPACE, "ballast"))["spec"]["holderIdentity"]
    name = next(pod["spec"]["nodeName"] for pod in release.pods(CONTROLLERS) if pod["metadata"]["name"] in leader)
    if release.owner().name != name:
        release.ctl("ha", "failover", "kubernetes", f"--to={name}")
    release.wait(lambda: expect_equal("the addresses are with the leading controller on", name, release.owner().name))
    release.owner().power_off()
    # Spares the wait for Kubernetes to notice.
    release.kubectl("cordon", name)
    release.replace_application()
