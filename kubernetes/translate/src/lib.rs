//! Translates Kubernetes objects to a Ballast configuration, status conditions and events.
//!
//! ```text
//! Cluster ─► addresses ─► gateway, ingress, service ─► backends, certificates, sites ─► Output
//!                                   ▲                                                     │ Ballast's API validates it
//!                                   └────────────────────── Rejections ◄──────────────────┘
//! ```
//! Invariant: an invalid object affects only the traffic that it would have received.

#![forbid(unsafe_code)]

mod addresses;
mod backends;
mod certificates;
pub mod check;
mod cluster;
mod gateway;
mod hosts;
mod ingress;
mod mesh;
mod objects;
mod output;
mod problems;
mod rejections;
mod rules;
mod servers;
mod service;
mod shares;
mod sites;
mod status;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use ballast_model::MeshServiceSpec;

pub use addresses::parse_range;
pub use cluster::{Cluster, Id, Kind};
pub use gateway::unconfirmed;
pub use ingress::Conversions;
pub use output::{Event, List, Output, Resource, StatusUpdate};
pub use problems::{Problem, Problems, class_events};
pub use rejections::Rejections;

/// The `controllerName`, the IngressClass controller and the `loadBalancerClass` by default. It is also the key of the
/// label on all resources.
pub const CONTROLLER: &str = "ballast.lb/controller";

/// The controller's options.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The prefix of all resource names, and the value of their label.
    pub name: String,
    /// The controller name that classes refer to.
    pub class: String,
    /// The addresses to assign.
    pub addresses: Vec<IpAddr>,
    /// Those among them that only objects get that ask for the pool, by its name.
    pub address_pools: BTreeMap<String, BTreeSet<IpAddr>>,
    /// Whether Ingresses must not use ExternalName Services.
    pub refuses_external_names: bool,
    /// A self-signed certificate and its key, for the hosts of Ingresses that have none.
    pub fallback_certificate: Option<[String; 2]>,
    /// Whether members are node ports instead of pods.
    pub uses_node_ports: bool,
    /// TCP ports that daemons on the Ballast nodes listen on.
    pub reserved_ports: Vec<u16>,
    /// Whether to serve Services without a `loadBalancerClass`.
    pub is_default_load_balancer: bool,
    /// A link to source objects, with `{plural}`, `{namespace}` and `{name}`.
    pub source_url: Option<String>,
}

/// What earlier translations leave for the next one.
#[derive(Debug, Default)]
pub struct Memory {
    /// The addresses of the last applied output. The objects' statuses can lag behind.
    pub addresses: BTreeMap<Id, Vec<IpAddr>>,
    /// What Ballast has refused.
    pub rejections: Rejections,
    /// The chains that Ballast has, by certificate name. They stay in use if a Secret becomes invalid.
    pub chains: BTreeMap<String, String>,
    /// The virtual servers that Ballast has, by name. Their settings stay in use if an annotation becomes invalid.
    pub servers: BTreeMap<String, serde_json::Value>,
    /// The PROXY protocol versions of the pools that Ballast has, for the same reason.
    pub proxy_protocols: BTreeMap<String, String>,
    /// The mesh services that the controller can see, by name.
    pub mesh_services: BTreeMap<String, MeshServiceSpec>,
    /// The members that Ballast has without a name. Renaming one would end its sessions.
    pub unnamed_members: BTreeSet<SocketAddr>,
    /// The snippets that were converted.
    pub conversions: Conversions,
    /// What the nodes report.
    pub problems: Problems,
}

impl Memory {
    /// Records that Ballast has accepted `output`.
    pub fn commit(&mut self, output: &Output) {
        self.addresses.clone_from(&output.addresses);
        let servers = output.resources.iter().filter(|it| it.0.0 == List::VirtualServers);
        self.servers = servers.map(|((_, name), it)| (name.clone(), it.spec.clone())).collect();
        let pools = output.resources.iter().filter(|it| it.0.0 == List::Pools);
        let members = pools.clone().flat_map(|it| cluster::items(&it.1.spec["members"]));
        let unnamed = members.filter(|it| it["name"].is_null()).filter_map(|it| {
            let port = it["port"].as_u64()?.try_into().ok()?;
            Some(SocketAddr::new(it["address"].as_str()?.parse().ok()?, port))
        });
        self.unnamed_members = unnamed.collect();
        let versions = pools.filter_map(|((_, name), it)| {
            Some((name.clone(), it.spec["send_proxy_protocol"].as_str()?.into()))
        });
        self.proxy_protocols = versions.collect();
        let certificates = output.resources.iter().filter(|it| it.0.0 == List::Certificates);
        self.chains = certificates
            .filter_map(|((_, name), it)| {
                Some((name.clone(), it.spec["chain_pem"].as_str()?.into()))
            })
            .collect();
    }
}

/// Why part of an object has no effect: a condition's reason and message.
#[derive(Clone, Debug)]
struct Fault(&'static str, String);

/// The state of one translation.
struct Context<'a> {
    cluster: &'a Cluster,
    settings: &'a Settings,
    memory: &'a Memory,
    now: &'a str,
    slices: backends::SlicesByService<'a>,
    out: Output,
}

/// Computes everything that follows from `cluster`. `now` is an RFC 3339 time, for conditions that change.
pub fn translate(cluster: &Cluster, settings: &Settings, memory: &Memory, now: &str) -> Output {
    let slices = backends::slices_by_service(cluster);
    let cx = &mut Context { cluster, settings, memory, now, slices, out: Output::default() };
    let (gateways, classes, services) =
        (gateway::select(cx), ingress::select(cx), service::select(cx));
    let claims = gateways.iter().filter_map(|it| gateway::claim(it).ok());
    let claims = claims.chain(classes.iter().filter_map(|it| ingress::claim(cx, it)));
    let claims: Vec<_> =
        claims.chain(services.iter().filter_map(|it| service::claim(it))).collect();
    addresses::assign(cx, &claims);
    gateway::translate(cx, &gateways);
    classes.iter().for_each(|class| ingress::translate(cx, class));
    ingress::release(cx, &classes);
    services.iter().for_each(|service| service::translate(cx, service));
    std::mem::take(&mut cx.out)
}
