//! Discovery sources, and what each node sees in them.

use ballast_client::tolerant;
use ballast_model::DiscoverySourceSpec;
use ballast_model::discovery::DiscoveryStatus;
use serde_json::Value;

use crate::output::{Field, Table, Tone};

pub(super) const HEADINGS: &[&str] = &["TYPE", "URL", "SITES FROM LABELS"];

pub(super) fn row(spec: &DiscoverySourceSpec) -> Vec<Field> {
    let domains = spec.sites.as_ref().map(|it| it.domains.join(",")).unwrap_or_default();
    vec![spec.kind.as_str().into(), spec.url.as_str().into(), domains.into()]
}

pub(super) fn render(status: &Value, colours: bool) -> String {
    let mut nodes = Table::new(&["NODE", "STATE", "SERVICES", "ERROR"]);
    let mut used = Table::new(&["POOL", "SERVICE", "NODE", "MEMBERS", "NOTE"]);
    for node in status["nodes"].as_array().into_iter().flatten() {
        let Ok(seen) = tolerant::from_value::<DiscoveryStatus>(&node["discovery"]) else {
            continue;
        };
        let name = node["node"].as_str().unwrap_or_default();
        let state = match (&seen.error, seen.is_connected) {
            (Some(_), _) => match &seen.relayed_by {
                Some(other) => Field::toned(format!("failing, relayed by {other}"), Tone::Between),
                None => Field::toned("failing", Tone::Bad),
            },
            (None, true) => Field::toned("connected", Tone::Good),
            (None, false) => "connecting".into(),
        };
        let (available, error) = (seen.available.join(","), seen.error.unwrap_or_default());
        nodes.row(vec![name.into(), state, available.into(), error.into()]);
        for it in seen.services {
            let cause = it.error.or_else(|| it.is_empty.then(|| "no healthy instance".to_owned()));
            let not_ready = (!it.not_ready.is_empty())
                .then(|| format!("not ready: {}", it.not_ready.join(", ")));
            let note = cause.into_iter().chain(not_ready).collect::<Vec<_>>().join("; ");
            let count = it.member_count.to_string();
            used.row(vec![
                it.pool.into(),
                it.service.into(),
                name.into(),
                count.into(),
                note.into(),
            ]);
        }
    }
    let tables = [nodes, used].into_iter().filter(|it| it.len() > 0);
    tables.flat_map(|it| ["\n\n".to_owned(), it.render(colours)]).collect()
}
