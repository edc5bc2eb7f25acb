"""The upstream manifests, and the certificates that they expect to exist."""

from pathlib import Path

from lab.api import Api, Json, Ref, parse_manifests
from lab.certificates import Identity, issue
from lab.cluster import CLASS_NAME, CONTROLLER_NAME, locate
from lab.network import FLOATING_ADDRESSES

INFRA = "gateway-conformance-infra"
APP = "gateway-conformance-app-backend"
WEB = "gateway-conformance-web-backend"
UNUSABLE_ADDRESS = "198.51.100.1"
USABLE_PLACEHOLDER = "PLACEHOLDER_USABLE_ADDRS"


def read_manifest(path: Path, usable_address: str = "") -> list[Json]:
    """Read an upstream manifest and fill in its placeholders."""
    text = path.read_text()
    for placeholder, value in (
        ("{GATEWAY_CLASS_NAME}", CLASS_NAME),
        ("{GATEWAY_CONTROLLER_NAME}", CONTROLLER_NAME),
        ("PLACEHOLDER_UNUSABLE_ADDRS", UNUSABLE_ADDRESS),
        (USABLE_PLACEHOLDER, usable_address),
    ):
        text = text.replace(placeholder, value)
    documents = parse_manifests(text)
    for document in documents:
        if document["kind"] == "Gateway":
            document["spec"]["gatewayClassName"] = CLASS_NAME
    return documents


def free_address(api: Api) -> str:
    """Return the highest floating address that no Gateway has."""
    used = {entry["value"] for gateway in api.items("Gateway") for entry in gateway["status"].get("addresses", [])}
    return next(address for address in reversed(FLOATING_ADDRESSES) if address not in used)


def install_base(api: Api, gateway_api: Path) -> None:
    """Create the namespaces, Gateways, backends and certificates that all cases share."""
    for document in read_manifest(locate(gateway_api, "conformance/manifests.yaml", "conformance/base/manifests.yaml")):
        api.apply(document)

    def authority(namespace: str, name: str) -> Identity:
        identity = issue(name, ca=True)
        api.put(Ref("ConfigMap", namespace, name), data={"ca.crt": identity.certificate_pem()})
        return identity

    def secret(namespace: str, name: str, issuer: Identity | None, *hosts: str) -> None:
        identity = issue("default", *hosts, issuer=issuer)
        data = {"tls.crt": identity.certificate_pem(), "tls.key": identity.key_pem()}
        api.put(Ref("Secret", namespace, name), type="kubernetes.io/tls", stringData=data)

    secret(WEB, "certificate", None, "*")
    secret(INFRA, "tls-validity-checks-certificate", None, "*", "*.org", "*.wildcard.org")
    authority(WEB, "web-backend-cm")
    authority(INFRA, "mismatch-ca-certificate")
    for prefix in ("tls-validity-checks", "tls-validity-checks-per-port"):
        secret(INFRA, f"{prefix}-client-certificate", authority(INFRA, f"{prefix}-ca-certificate"))
    ca = authority(INFRA, "tls-checks-ca-certificate")
    names = ("abc.example.com", "spiffe://abc.example.com/test-identity", "other.example.com")
    secret(INFRA, "tls-checks-certificate", ca, *names)
    secret(INFRA, "tls-checks-client-certificate", ca)
    secret(INFRA, "tls-terminate-checks-certificate", ca, "tls.example.com")
    for namespace in (INFRA, APP):
        secret(namespace, "tls-passthrough-checks-certificate", ca, "abc.example.com")
