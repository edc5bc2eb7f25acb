//! The rows of traffic groups, BGP peers, DNS zones, global sites and global names.

use ballast_model::{
    BgpPeerSpec, DnsZoneSpec, Failback, GlobalNameSpec, GlobalSiteSpec, TrafficGroupSpec,
};

use crate::output::Field;

pub(super) fn traffic_group(spec: &TrafficGroupSpec) -> Vec<Field> {
    let failback = match spec.failback {
        Failback { enabled: true, delay_s } => format!("after {delay_s} s"),
        Failback { enabled: false, .. } => "off".to_owned(),
    };
    let [vrid, interval, failback] = match spec.bgp {
        Some(_) => ["BGP".into(), "-".into(), "-".into()],
        None => [
            u64::from(spec.virtual_router_id).into(),
            format!("{} ms", spec.advert_interval_ms).into(),
            failback.into(),
        ],
    };
    vec![
        vrid,
        list(spec.addresses.iter().map(|it| it.address)),
        nodes(&spec.nodes),
        interval,
        failback,
        state(spec.enabled),
    ]
}

pub(super) fn bgp_peer(spec: &BgpPeerSpec) -> Vec<Field> {
    vec![
        spec.address.to_string().into(),
        u64::from(spec.asn).into(),
        u64::from(spec.local_asn).into(),
        nodes(&spec.nodes),
        spec.bfd
            .map_or("off".into(), |it| format!("{} × {} ms", it.multiplier, it.interval_ms).into()),
        state(spec.enabled),
    ]
}

pub(super) fn dns_zone(spec: &DnsZoneSpec) -> Vec<Field> {
    let listeners = spec.addresses.iter().map(|it| std::net::SocketAddr::new(*it, spec.port));
    vec![
        spec.domain.as_str().into(),
        list(listeners),
        list(spec.name_servers.iter().map(|it| &it.host)),
        state(spec.enabled),
    ]
}

pub(super) fn global_site(spec: &GlobalSiteSpec) -> Vec<Field> {
    vec![
        if spec.is_cluster() { list(&spec.hosts) } else { "third party".into() },
        spec.location.map_or("-".into(), |it| format!("{}, {}", it.latitude, it.longitude).into()),
        spec.connection_capacity.map_or("-".into(), |it| u64::from(it).into()),
        if spec.drained { "drained" } else { "enabled" }.into(),
    ]
}

pub(super) fn global_name(spec: &GlobalNameSpec) -> Vec<Field> {
    let sites = list(spec.targets.iter().map(|it| &it.site));
    vec![
        spec.domain.as_str().into(),
        spec.method.as_str().into(),
        sites,
        format!("{} s", spec.ttl_s).into(),
    ]
}

fn nodes(names: &[String]) -> Field {
    if names.is_empty() { "all traffic nodes".into() } else { list(names) }
}

fn state(is_enabled: bool) -> Field {
    if is_enabled { "enabled" } else { "disabled" }.into()
}

fn list(items: impl IntoIterator<Item = impl ToString>) -> Field {
    items.into_iter().map(|it| it.to_string()).collect::<Vec<_>>().join(" ").into()
}
