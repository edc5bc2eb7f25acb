//! The tables and texts of `ballastctl mesh`.

use ballast_model::mesh::{
    DeniedCall, MeshEdge, MeshExplanation, MeshStatus, MeshToken, WorkloadState, WorkloadStatus,
};
use ballast_model::spec::mesh_service::is_ingress;
use ballast_model::words::counted;
use ballast_model::{MeshAllowRule, MeshServiceSpec, MeshSpec};

use crate::output::{Field, Table, Tone};
use crate::text::{safe, utc};

pub(crate) fn mesh_row(spec: &MeshSpec) -> Vec<Field> {
    vec![
        spec.trust_domain.as_str().into(),
        spec.port.to_string().into(),
        format!("{} s", spec.certificate_lifetime_s).into(),
    ]
}

pub(crate) fn service_row(spec: &MeshServiceSpec) -> Vec<Field> {
    let callers: std::collections::BTreeSet<_> =
        spec.allow.iter().flat_map(|rule| rule.from.clone()).collect();
    vec![
        spec.protocol.as_str().into(),
        list(spec.pools.clone()).into(),
        list(callers).into(),
        list(spec.calls.iter().map(|call| format!("{}:{}", call.service, call.port))).into(),
        spec.authorization.as_str().into(),
    ]
}

pub(super) fn status(status: &MeshStatus, colours: bool) -> String {
    let Some(trust_domain) = &status.trust_domain else {
        return "The cluster has no mesh. Create one under `meshes` in a configuration file.\n"
            .to_owned();
    };
    let mut services = Table::new(&["SERVICE", "PROTOCOL", "HEALTHY", "AUTHORIZATION"]);
    for service in &status.services {
        let tone = match service.healthy_count {
            0 => Tone::Bad,
            count if count < service.running_count => Tone::Between,
            _ => Tone::Good,
        };
        services.row(vec![
            match &service.port_of {
                Some(parent) => format!("{} (port of {parent})", service.name).into(),
                None => service.name.as_str().into(),
            },
            service.protocol.as_str().into(),
            Field::toned(format!("{}/{}", service.healthy_count, service.running_count), tone),
            service.authorization.as_str().into(),
        ]);
    }
    let mut text = format!(
        "Trust domain:   {}\nServers:        {}\nCA fingerprint: {}\n\n{}\n\n{}",
        safe(trust_domain),
        safe(&status.servers.join(",")),
        safe(&status.ca_fingerprint),
        services.render(colours),
        edges(&status.edges).render(colours)
    );
    if !status.unreachable_nodes.is_empty() {
        text += &format!(
            "\nThe traffic reported to {} is missing.\n",
            safe(&status.unreachable_nodes.join(", "))
        );
    }
    text
}

fn edges(edges: &[MeshEdge]) -> Table {
    let mut table = Table::new(&["FROM", "TO", "CALLS/S", "ERRORS", "NOT ALLOWED", "P50", "P99"]);
    for edge in edges {
        let share = |rate: f64| match rate > 0.0 {
            true => Field::toned(
                format!("{:.1}%", 100.0 * rate / edge.calls_per_s.max(rate)),
                Tone::Bad,
            ),
            false => "-".into(),
        };
        let time = |ms: Option<f64>| ms.map_or("-".into(), |ms| format!("{ms:.1} ms").into());
        table.row(vec![
            edge.from.as_str().into(),
            edge.to.as_str().into(),
            format!("{:.*}", if edge.calls_per_s < 1.0 { 2 } else { 1 }, edge.calls_per_s).into(),
            share(edge.errors_per_s),
            share(edge.denied_per_s),
            time(edge.p50_ms),
            time(edge.p99_ms),
        ]);
    }
    table
}

pub(super) fn workloads(workloads: &[WorkloadStatus]) -> Table {
    let mut table = Table::new(&[
        "SERVICE",
        "WORKLOAD",
        "POOL",
        "ADDRESS",
        "STATE",
        "NODE",
        "VERSION",
        "CERTIFICATE EXPIRES",
        "DETAIL",
    ]);
    for workload in workloads {
        let or_dash = |text: Option<String>| Field::from(text.unwrap_or("-".to_owned()));
        let ports = workload.ports.iter().map(|it| format!("port {it}"));
        let pools: Vec<_> = workload.pool.iter().cloned().chain(ports).collect();
        let is_replica = workload.has_other_role && workload.state == WorkloadState::Unhealthy;
        let state = &format!(
            "{}{}",
            if is_replica { "other role" } else { workload.state.as_str() },
            if workload.standby { ", standby" } else { "" }
        )[..];
        table.row(vec![
            workload.service.as_str().into(),
            workload.name.as_str().into(),
            or_dash(Some(pools.join(", ")).filter(|it| !it.is_empty())),
            or_dash(workload.address.map(|it| it.to_string())),
            match workload.state {
                _ if workload.drained => Field::toned(format!("{state}, drained"), Tone::Between),
                _ if is_replica => state.into(),
                WorkloadState::Healthy => Field::toned(state, Tone::Good),
                WorkloadState::Offline => state.into(),
                WorkloadState::Unhealthy | WorkloadState::Revoked => Field::toned(state, Tone::Bad),
            },
            match &workload.node {
                None if workload.state.is_running() => Field::toned("disconnected", Tone::Between),
                node => or_dash(node.clone()),
            },
            or_dash(workload.version.as_ref().map(|version| match workload.old_process_count {
                0 => version.clone(),
                count => format!("{version} + {}", counted(count, "old process", "old processes")),
            })),
            or_dash(workload.certificate_expires_at_ms.map(utc)),
            or_dash(
                (workload.error.clone().or_else(|| workload.health_reason.clone())).or_else(|| {
                    Some(format!("upgrade failed: {}", workload.upgrade_error.as_ref()?))
                }),
            ),
        ]);
    }
    table
}

pub(super) fn denied(calls: &[DeniedCall]) -> Table {
    let mut table = Table::new(&["FROM", "TO", "CALL", "COUNT", "LAST", "RESULT"]);
    for call in calls {
        let request = call.method.as_ref().zip(call.path.as_ref());
        table.row(vec![
            call.from.as_str().into(),
            call.to.as_str().into(),
            request
                .map_or("TCP connection".to_owned(), |(method, path)| format!("{method} {path}"))
                .into(),
            call.count.into(),
            utc(call.last_at_ms).into(),
            if call.enforced {
                Field::toned("denied", Tone::Bad)
            } else {
                Field::toned("only logged", Tone::Between)
            },
        ]);
    }
    table
}

pub(super) fn tokens(tokens: &[MeshToken]) -> Table {
    let mut table = Table::new(&["ID", "EXPIRES", "USES"]);
    for token in tokens {
        table.row(vec![
            token.id.as_str().into(),
            utc(token.expires_at_ms).into(),
            if token.single_use { "one" } else { "any" }.into(),
        ]);
    }
    table
}

pub(super) fn explanation(from: &str, explanation: &MeshExplanation) -> String {
    let mut lines = vec![match (explanation.rule_index, explanation.allowed) {
        (Some(index), _) => format!("Result:    allowed by allow[{index}]"),
        (None, true) => {
            "Result:    no rule allows it, but authorization is log_only, so it is only reported"
                .to_owned()
        }
        (None, false) if explanation.caller_rules.is_empty() => {
            format!("Result:    denied, because no rule applies to {from}")
        }
        (None, false) if explanation.ambiguous_path => {
            "Result:    denied, because an ambiguous path matches no path prefix".to_owned()
        }
        (None, false) => {
            format!("Result:    denied, because the method or path matches no rule for {from}")
        }
    }];
    lines.extend(
        explanation.caller_rules.iter().map(|rule| format!("Rule:      {}", describe(rule))),
    );
    lines.push(format!("Identity:  {}", explanation.spiffe_id));
    match explanation.local_port {
        Some(port) => lines.push(format!("Port:      {port}, on the caller's loopback address")),
        None if is_ingress(from) => {}
        None => lines.push(format!("Port:      none; add this service to the calls of {from}")),
    }
    lines.push(format!(
        "Workloads: {}",
        if explanation.workloads.is_empty() {
            "none is healthy".to_owned()
        } else {
            explanation.workloads.join(", ")
        }
    ));
    lines.iter().map(|line| format!("{}\n", safe(line))).collect()
}

fn describe(rule: &MeshAllowRule) -> String {
    let or =
        |list: &[String], any: &str| if list.is_empty() { any.to_owned() } else { list.join(", ") };
    format!(
        "from {}: {}, {}",
        rule.from.join(", "),
        or(&rule.methods, "any method"),
        or(&rule.path_prefixes, "any path")
    )
}

fn list(items: impl IntoIterator<Item = String>) -> String {
    let text = items.into_iter().collect::<Vec<_>>().join(",");
    if text.is_empty() { "-".to_owned() } else { text }
}
