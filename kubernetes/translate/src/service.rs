//! Services of type LoadBalancer: a layer 4 virtual server for each port.

use std::net::IpAddr;

use serde_json::{Value, json};

use crate::addresses::{self, Claim};
use crate::cluster::{Object, oldest_first};
use crate::objects::{Port, Service};
use crate::{Context, Fault, List};

const MODE: &str = "ballast.lb/mode";
const PROXY_PROTOCOL: &str = "ballast.lb/proxy-protocol";
const SHARING_KEYS: [&str; 3] = [
    "ballast.lb/allow-shared-ip",
    "metallb.io/allow-shared-ip",
    "metallb.universe.tf/allow-shared-ip",
];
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
        sharing: SHARING_KEYS
            .iter()
            .find_map(|it| service.metadata.annotations.get(*it))
            .map(|key| (key, &service.spec.ports[..])),
    })
}

pub(crate) fn translate(cx: &mut Context<'_>, service: &Object<Service>) {
    let addresses = cx.out.addresses.get(&service.id).cloned().unwrap_or_default();
    let is_granted = addresses::requested(request(service))
        .is_some_and(|all| all.iter().all(|it| addresses.contains(it)));
    if addresses.is_empty() || !is_granted {
        cx.warn(&service.id, addresses::unassigned(request(service).is_some()));
    }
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
    let pool = cx.pool(
        backend,
        &protocol,
        json!({"send_proxy_protocol": annotations.get(PROXY_PROTOCOL)}),
    )?;
    let mut server =
        json!({"protocol": protocol, "addresses": addresses, "ports": [port.port], "pool": pool});
    if spec.session_affinity == "ClientIP" {
        server["persistence"] = json!({"type": "source", "idle_timeout_s": spec.session_affinity_config["clientIP"]["timeoutSeconds"]});
    }
    match annotations.get(MODE).map_or("proxy", String::as_str).to_ascii_lowercase().as_str() {
        "proxy" => {
            server["connection_rules"] = sources
                .map(|it| json!([{"action": "allow", "sources": it}, {"action": "drop"}]))
                .into();
        }
        "nat" => {
            let region = sources
                .map(|it| cx.put(List::Regions, id, "", json!({ "cidrs": it })))
                .transpose()
                .map_err(invalid)?;
            let snat = (spec.external_traffic_policy != "Local").then_some(addresses);
            server["mode"] = "nat".into();
            server["packets"] =
                json!({"allow_regions": region.as_slice(), "source_addresses": snat});
        }
        _ => return Err(invalid(format!("{MODE} must be proxy or nat"))),
    }
    cx.put_server(id, &format!("{}-{protocol}", port.port), server, "PortUnavailable")
}
