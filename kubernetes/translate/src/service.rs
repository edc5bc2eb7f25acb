//! Services of type LoadBalancer: a layer 4 virtual server for each port.

use std::net::IpAddr;

use serde_json::{Value, json};

use crate::addresses::{self, Claim};
use crate::cluster::{Object, items, oldest_first};
use crate::objects::{Port, Service};
use crate::{Context, Fault, List};

const MODE: &str = "ballast.lb/mode";
const PROXY_PROTOCOL: &str = "ballast.lb/proxy-protocol";
const SOURCE_RANGES: &str = "service.beta.kubernetes.io/load-balancer-source-ranges";

pub(crate) fn select<'a>(cx: &Context<'a>) -> Vec<&'a Object<Service>> {
    let mut all = oldest_first(&cx.cluster.services);
    all.retain(|it| {
        let class = it.spec.load_balancer_class.as_ref();
        it.spec.r#type == "LoadBalancer"
            && class.map_or(cx.settings.is_default_load_balancer, |it| *it == cx.settings.class)
    });
    all
}

fn request(service: &Object<Service>) -> Option<&String> {
    let names = [
        addresses::ANNOTATION,
        "metallb.io/loadBalancerIPs",
        "metallb.universe.tf/loadBalancerIPs",
        "kube-vip.io/loadbalancerIPs",
    ];
    names
        .iter()
        .find_map(|it| service.metadata.annotations.get(*it))
        .or(service.spec.load_balancer_ip.as_ref())
}

pub(crate) fn claim(service: &Object<Service>) -> Option<Claim<'_>> {
    let held = addresses::in_status(&service.status["loadBalancer"]["ingress"], "ip");
    Some(Claim {
        id: &service.id,
        requested: addresses::requested(request(service)).or((!held.is_empty()).then(Vec::new))?,
        held,
        families: &service.spec.ip_families,
        sharing: addresses::sharing_key(&service.metadata.annotations).map(|key| {
            (key, service.spec.ports.iter().map(|it| (it.port, &it.protocol[..])).collect())
        }),
    })
}

pub(crate) fn translate(cx: &mut Context<'_>, service: &Object<Service>) {
    let addresses = cx.out.addresses.get(&service.id).cloned().unwrap_or_default();
    let is_granted = addresses::requested(request(service))
        .is_some_and(|all| all.iter().all(|it| addresses.contains(it)));
    if addresses.is_empty() || !is_granted {
        cx.warn(
            &service.id,
            addresses::unassigned(
                cx,
                &service.id,
                addresses::requested(request(service)).as_deref(),
            ),
        );
    }
    warn_of_surprises(cx, service);
    let mut ports = Vec::new();
    for port in service.spec.ports.iter().filter(|_| !addresses.is_empty()) {
        let fault = serve(cx, service, port, &addresses).err();
        ports.push(json!({"port": port.port, "protocol": port.protocol, "error": fault.as_ref().map(|it| format!("ballast.lb/{}", it.0))}));
        fault.into_iter().for_each(|fault| cx.warn(&service.id, fault));
    }
    // With `Proxy`, kube-proxy does not claim the address.
    let ingress: Value =
        addresses.iter().map(|ip| json!({"ip": ip, "ipMode": "Proxy", "ports": ports})).collect();
    cx.set_status(service, json!({"loadBalancer": {"ingress": ingress}}));
}

fn warn_of_surprises(cx: &mut Context<'_>, service: &Object<Service>) {
    let (id, held) =
        (&service.id, addresses::in_status(&service.status["loadBalancer"]["ingress"], "ip"));
    for address in held.iter().filter(|it| !cx.settings.addresses.contains(it)) {
        cx.warn(
            id,
            Fault(
                "AddressChanged",
                format!("it loses {address}, which is not in the controller's --addresses"),
            ),
        );
    }
    for key in service
        .metadata
        .annotations
        .keys()
        .filter(|it| it.starts_with("metallb.") && it.ends_with("/address-pool"))
        .filter(|_| cx.settings.address_pools.is_empty())
    {
        cx.warn(
            id,
            Fault(
                "UnsupportedAnnotation",
                format!("{key} is ignored, because the chart has no addressPools"),
            ),
        );
    }
    let has_no_way =
        [MODE, PROXY_PROTOCOL].iter().all(|it| !service.metadata.annotations.contains_key(*it));
    if service.spec.external_traffic_policy == "Local" && has_no_way {
        let why = format!(
            "pods see Ballast's address instead of the client's, even with externalTrafficPolicy Local; set {PROXY_PROTOCOL}, or set {MODE} to proxy to accept this"
        );
        cx.warn(id, Fault("ClientAddressHidden", why));
    }
    if cx.settings.uses_node_ports && service.spec.session_affinity == "ClientIP" {
        let why = "with node ports, kube-proxy applies sessionAffinity to Ballast's address, so clients share few pods and can move at a failover";
        cx.warn(id, Fault("Degraded", why.into()));
    }
}

/// Whether the virtual server `name` uses mode `nat`. A mistake in the annotations leaves it serving.
fn is_nat(cx: &mut Context<'_>, service: &Object<Service>, name: &str) -> bool {
    let annotations = &service.metadata.annotations;
    let is_wanted = match annotations.get(MODE).map(|it| it.to_ascii_lowercase()).as_deref() {
        None | Some("proxy") => false,
        Some("nat") => true,
        Some(_) => {
            cx.warn(
                &service.id,
                Fault(
                    "UnsupportedValue",
                    format!("{MODE} must be proxy or nat; the mode is unchanged"),
                ),
            );
            cx.memory.servers.get(name).is_some_and(|it| it["mode"] == "nat")
        }
    };
    let conflicts = is_wanted && annotations.contains_key(PROXY_PROTOCOL);
    if conflicts {
        cx.warn(
            &service.id,
            Fault(
                "UnsupportedValue",
                format!("{PROXY_PROTOCOL} needs mode proxy, so {MODE} is ignored"),
            ),
        );
    }
    is_wanted && !conflicts
}

/// The PROXY protocol version for the virtual server `name`. A mistake in the annotation leaves it as it is.
fn proxy_protocol(cx: &mut Context<'_>, service: &Object<Service>, name: &str) -> Option<String> {
    let version = service.metadata.annotations.get(PROXY_PROTOCOL)?.to_ascii_lowercase();
    if matches!(version.as_str(), "v1" | "v2") {
        return Some(version);
    }
    cx.warn(
        &service.id,
        Fault(
            "UnsupportedValue",
            format!("{PROXY_PROTOCOL} must be v1 or v2; the setting is unchanged"),
        ),
    );
    cx.memory.proxy_protocols.get(cx.memory.servers.get(name)?["pool"].as_str()?).cloned()
}

/// Whether another object on a shared address has had this port first.
fn is_taken(cx: &Context<'_>, name: &str, server: &Value) -> bool {
    let current =
        cx.out.resources.range((List::VirtualServers, String::new())..).map(|it| &it.1.spec);
    let is_new = !cx.memory.servers.contains_key(name);
    current.chain(cx.memory.servers.values().filter(|_| is_new)).any(|other| {
        other["ports"] == server["ports"]
            && (other["protocol"] == "udp") == (server["protocol"] == "udp")
            && items(&other["addresses"])
                .any(|address| items(&server["addresses"]).any(|it| it == address))
    })
}

fn serve(
    cx: &mut Context<'_>,
    service: &Object<Service>,
    port: &Port,
    addresses: &[IpAddr],
) -> Result<(), Fault> {
    let (Object { id, spec, .. }, annotations) = (service, &service.metadata.annotations);
    let (invalid, protocol) =
        (|why: String| Fault("UnsupportedValue", why), port.protocol.to_ascii_lowercase());
    if protocol == "sctp" {
        return Err(invalid(format!("port {} uses SCTP, which is not supported", port.port)));
    }
    let ranges = Some(spec.load_balancer_source_ranges.join(","))
        .filter(|it| !it.is_empty())
        .or(annotations.get(SOURCE_RANGES).cloned());
    let sources = ranges
        .map(|it| {
            addresses::networks(&it).ok_or_else(|| invalid("the source ranges are invalid".into()))
        })
        .transpose()?;
    let backend = cx.backend(id, |it| std::ptr::eq(it, port))?;
    let part = format!("{}-{protocol}", port.port);
    let name = cx.name(id, &part);
    let (is_nat, mut pool) = (
        is_nat(cx, service, &name),
        json!({"send_proxy_protocol": proxy_protocol(cx, service, &name)}),
    );
    backend.check_stream(!is_nat)?;
    if is_nat {
        // The kernel does not see failures.
        pool["outlier_ejection"] = Value::Null;
    }
    let pool = cx.pool(backend, &protocol, pool)?;
    let mut server =
        json!({"protocol": protocol, "addresses": addresses, "ports": [port.port], "pool": pool});
    if spec.session_affinity == "ClientIP" {
        server["persistence"] = json!({"type": "source", "idle_timeout_s": spec.session_affinity_config["clientIP"]["timeoutSeconds"]});
    }
    if addresses::sharing_key(annotations).is_some() && is_taken(cx, &name, &server) {
        return Err(Fault(
            "PortUnavailable",
            format!("port {} is in use on the shared address", port.port),
        ));
    }
    if is_nat {
        let region = sources
            .map(|it| cx.put(List::Regions, id, "", json!({ "cidrs": it })))
            .transpose()
            .map_err(invalid)?;
        let snat = (spec.external_traffic_policy != "Local").then_some(addresses);
        server["mode"] = "nat".into();
        server["packets"] = json!({"allow_regions": region.as_slice(), "source_addresses": snat});
    } else {
        server["connection_rules"] = sources
            .map(|it| json!([{"action": "allow", "sources": it}, {"action": "drop"}]))
            .into();
    }
    cx.put_server(id, &part, server, "PortUnavailable")
}
