//! The service mesh as the console shows it: the state of each edge, allow rules, and the command that starts a sidecar.

pub(crate) mod layout;

use std::collections::BTreeSet;

use ballast_model::mesh::{MeshEdge, MeshStatus};
use ballast_model::{MeshAllowRule, MeshAuthorization};
use serde_json::{Value, json};

use crate::format;

/// The share of failed calls from which an edge is marked.
const FAILING_MIN_SHARE: f64 = 0.01;

/// The state of the calls from one service to another, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum EdgeState {
    /// Calls are being denied.
    Denied,
    Failing,
    /// No rule allows the calls, but the service only logs that.
    Logged,
    /// There are no calls, and no rule would allow them.
    NoRule,
    Active,
    Idle,
}

impl EdgeState {
    pub(crate) fn of(edge: &MeshEdge, status: &MeshStatus) -> Self {
        // A scoped account may not see the called service, but it sees its own denied calls.
        let is_logged = || match status.services.iter().find(|it| it.name == edge.to) {
            Some(service) => service.authorization == MeshAuthorization::LogOnly,
            None => status.denied.iter().any(|it| it.to == edge.to && !it.enforced),
        };
        // The rate covers 30 seconds, so it still counts calls that a new rule allows.
        let is_denying = edge.denied_per_s > 0.0
            && (!edge.allowed
                || status.denied.iter().any(|it| it.from == edge.from && it.to == edge.to));
        if is_denying && !is_logged() {
            Self::Denied
        } else if edge.errors_per_s > 0.0
            && edge.errors_per_s >= edge.calls_per_s * FAILING_MIN_SHARE
        {
            Self::Failing
        } else if is_denying {
            Self::Logged
        } else if edge.calls_per_s > 0.0 {
            Self::Active
        } else if edge.allowed {
            Self::Idle
        } else {
            Self::NoRule
        }
    }

    pub(crate) fn needs_attention(self) -> bool {
        self < Self::Active
    }
}

/// The services, and the ends of edges that are not among them: `ingress`, and services outside the account's scope.
pub(crate) fn names(status: &MeshStatus) -> Vec<String> {
    let ends = status.edges.iter().flat_map(|it| [&it.from, &it.to]);
    let names: BTreeSet<_> = status.services.iter().map(|it| &it.name).chain(ends).collect();
    names.into_iter().cloned().collect()
}

/// Calls per second. A single call in the window is not rounded to zero.
pub(crate) fn rate(per_s: f64) -> String {
    if per_s > 0.0 && per_s < 0.05 { "<0.1/s".to_owned() } else { format::rate(per_s) + "/s" }
}

/// `part` as a percentage of `whole`.
pub(crate) fn share(part: f64, whole: f64) -> String {
    if whole <= 0.0 {
        return "–".to_owned();
    }
    match (part / whole * 100.0).min(100.0) {
        it if it <= 0.0 => "0%".to_owned(),
        it if it < 0.1 => "<0.1%".to_owned(),
        it if it < 9.95 => format!("{it:.1}%"),
        it => format!("{it:.0}%"),
    }
}

/// The median and the 99th percentile of the response time.
pub(crate) fn latency(edge: &MeshEdge) -> Option<String> {
    let text = |ms: f64| if ms < 9.95 { format!("{ms:.1}") } else { format!("{ms:.0}") };
    Some(format!("{} / {} ms", text(edge.p50_ms?), text(edge.p99_ms?)))
}

/// The longest run of whole segments at the start of `path` that is a valid path prefix.
pub(crate) fn path_prefix(path: &str) -> String {
    let is_allowed = |byte: u8| byte.is_ascii_graphic() && !b"*?#;\\".contains(&byte);
    let segments = path.strip_prefix('/').unwrap_or_default().split('/');
    let valid: Vec<_> =
        segments.take_while(|it| *it != ".." && it.bytes().all(is_allowed)).collect();
    format!("/{}", valid.join("/"))
}

/// A rule from the inputs of a form. An empty input matches everything.
pub(crate) fn rule(from: &str, methods: &str, prefix: &str) -> MeshAllowRule {
    let methods = methods.split([',', '，', ' ']).filter(|it| !it.is_empty());
    let prefix = Some(prefix.trim().to_owned()).filter(|it| !it.is_empty());
    MeshAllowRule::new(from, methods.map(str::to_uppercase).collect(), Vec::from_iter(prefix))
}

/// Appends `rule` to a mesh service. Returns false if the service already has it.
pub(crate) fn add_rule(service: &mut Value, rule: &MeshAllowRule) -> bool {
    let mut rules = service["spec"]["allow"].as_array().cloned().unwrap_or_default();
    let rule = json!(rule);
    if rules.contains(&rule) {
        return false;
    }
    rules.push(rule);
    crate::document::write(service, "/spec/allow", Some(rules.into()));
    true
}

/// The command that starts a sidecar with the token in `SERVICE.token`.
pub(crate) fn sidecar_command(status: &MeshStatus, service: &str, port: Option<u16>) -> String {
    let servers = match status.servers.join(",") {
        it if it.is_empty() => "NODE:PORT".to_owned(),
        it if it.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".,:-".contains(&byte)) => it,
        // A shell would expand the brackets of an IPv6 address.
        it => format!("'{}'", it.replace('\'', r"'\''")),
    };
    let further = status.services.iter().filter(|it| it.port_of.as_deref() == Some(service));
    let further: String = further.flat_map(|it| [" \\\n  --port ", &it.name, "=PORT"]).collect();
    let app = port.map(|port| format!(" --app {port}{further}")).unwrap_or_default();
    format!(
        "ballastd sidecar --server {servers} \\\n  --token-file {service}.token --state-dir ~/sidecar-{service}{app}"
    )
}

#[cfg(test)]
mod tests;
