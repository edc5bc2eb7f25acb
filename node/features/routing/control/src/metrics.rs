//! The metrics of BGP and global load balancing.

use ballast_model::bgp::{BfdState, BgpState, BgpStatus, RouteState};
use ballast_model::gslb::{GslbStatus, SiteLink};
use ballast_model::status::NodeStatus;
use ballast_telemetry::Metrics;
use ballast_telemetry::prometheus::families;

pub(crate) fn write(metrics: &mut Metrics, status: &NodeStatus) {
    write_bgp(metrics, status.bgp.as_ref().unwrap_or(&BgpStatus::default()));
    write_gslb(metrics, status.gslb.as_ref().unwrap_or(&GslbStatus::default()));
    let mut family = metrics.family(families::GEOIP_BUILD_TIME);
    for (position, database) in status.geoip_databases.iter().enumerate() {
        let labels = [("position", &*position.to_string()), ("type", &database.database_type)];
        family.sample(&labels, database.built_at_ms / 1_000);
    }
}

/// Writes a family with one label.
macro_rules! by_label {
    ($metrics:ident, $FAMILY:ident, $label:literal, $samples:expr) => {{
        let mut family = $metrics.family(families::$FAMILY);
        for (name, value) in $samples {
            family.sample(&[($label, name.as_str())], u64::from(value));
        }
    }};
}

fn write_bgp(metrics: &mut Metrics, bgp: &BgpStatus) {
    let sessions = || bgp.sessions.iter();
    by_label!(
        metrics,
        BGP_SESSION_UP,
        "peer",
        sessions().map(|it| (&it.peer, it.state == BgpState::Established))
    );
    by_label!(
        metrics,
        BGP_ESTABLISHED_TOTAL,
        "peer",
        sessions().map(|it| (&it.peer, it.established_total))
    );
    by_label!(
        metrics,
        BFD_SESSION_UP,
        "peer",
        sessions().filter_map(|it| Some((&it.peer, it.bfd? == BfdState::Up)))
    );
    let mut family = metrics.family(families::BGP_ROUTE_PEERS);
    for route in
        bgp.routes.iter().filter(|it| it.reason != Some(ballast_model::bgp::RouteReason::Unused))
    {
        let count = sessions().filter(|it| it.announced.contains(&route.address)).count();
        family.sample(&[("group", &route.group), ("address", &route.address.to_string())], count);
    }
    let mut family = metrics.family(families::BGP_ROUTE_DRAINING);
    for route in &bgp.routes {
        let is_draining = route.state == RouteState::Draining;
        family.sample(
            &[("group", &route.group), ("address", &route.address.to_string())],
            u64::from(is_draining),
        );
    }
    let mut family = metrics.family(families::BGP_WITHDRAWALS_TOTAL);
    for route in &bgp.routes {
        family.sample(
            &[("group", &route.group), ("address", &route.address.to_string())],
            route.withdrawals_total,
        );
    }
}

fn write_gslb(metrics: &mut Metrics, gslb: &GslbStatus) {
    by_label!(
        metrics,
        GSLB_ZONE_UP,
        "zone",
        gslb.zones.iter().map(|it| (&it.zone, it.error.is_none()))
    );
    let mut family = metrics.family(families::GSLB_RESPONSES_TOTAL);
    for zone in &gslb.zones {
        for (result, count) in &zone.responses_total {
            family.sample(&[("zone", &zone.zone), ("result", result)], *count);
        }
    }
    by_label!(
        metrics,
        GSLB_REJECTED_TOTAL,
        "reason",
        gslb.rejected_total.iter().map(|(reason, count)| (reason, *count))
    );
    let clusters = || gslb.sites.iter().filter(|it| it.link != SiteLink::ThirdParty);
    by_label!(
        metrics,
        GSLB_SITE_REPORTING_NODES,
        "site",
        clusters().map(|it| (&it.site, it.reporting_count))
    );
    by_label!(
        metrics,
        GSLB_SITE_CONNECTIONS,
        "site",
        clusters().map(|it| (&it.site, it.connections))
    );
    by_label!(
        metrics,
        GSLB_SITE_DRAINED,
        "site",
        gslb.sites.iter().map(|it| (&it.site, it.drained))
    );
    by_label!(
        metrics,
        GSLB_FALLBACKS_TOTAL,
        "name",
        gslb.names.iter().map(|it| (&it.name, it.fallback_total))
    );
    let compared = gslb.sites.iter().filter(|it| it.compared);
    by_label!(
        metrics,
        GSLB_SITE_DIFFERENCES,
        "site",
        compared.map(|it| (&it.site, it.differences.iter().filter(|it| it.overdue).count() as u64))
    );
    let targets =
        || gslb.names.iter().flat_map(|name| name.targets.iter().map(move |target| (name, target)));
    let mut family = metrics.family(families::GSLB_TARGET_UP);
    for (name, target) in targets() {
        family.sample(
            &[("name", &name.name), ("site", &target.site)],
            u64::from(target.state.is_healthy()),
        );
    }
    let mut family = metrics.family(families::GSLB_SELECTIONS_TOTAL);
    for (name, target) in targets() {
        family.sample(&[("name", &name.name), ("site", &target.site)], target.responses_total);
    }
}
