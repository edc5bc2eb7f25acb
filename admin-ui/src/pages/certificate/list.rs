//! The certificate list: domains, issuer, expiry and state, with problems first.

use std::collections::BTreeMap;
use std::sync::Arc;

use ballast_model::{Diagnostic, Kind};
use leptos::prelude::*;
use serde_json::Value;

use super::day;
use crate::certificate::domains;
use crate::certificate::state::{DAY_MS, Validity};
use crate::components::{Column, List};
use crate::facts::listed;
use crate::format::f64_of;
use crate::i18n::{say, tr};
use crate::index::Index;
use crate::kind;
use crate::list::{Cell, Row};
use crate::live::Live;
use crate::pages::deletions;
use crate::site::hosts::shown;

/// A certificate resource, parsed once rather than on every status update.
#[derive(PartialEq)]
struct Listed {
    name: String,
    description: String,
    labels: String,
    domains: Vec<String>,
    validity: Validity,
}

/// The table of the certificate `documents`.
#[component]
pub(crate) fn CertificateTable(documents: Signal<Arc<Vec<Value>>>) -> impl IntoView {
    let live = Live::here();
    let columns = vec![
        Column { title: tr!("State"), class: "state" },
        Column { title: tr!("Domains"), class: "" },
        Column { title: tr!("Expires"), class: "expiry" },
        Column { title: tr!("Issuer"), class: "spare" },
        Column { title: tr!("Renewal"), class: "spare" },
        Column { title: tr!("Used by"), class: "spare" },
    ];
    let all = Memo::new(move |_| documents.get().iter().map(Listed::new).collect::<Vec<_>>());
    let rows = Memo::new(move |_| {
        let (status, index, now_ms) = (live.status.read(), live.index.read(), live.now_ms.get());
        let mut problems = BTreeMap::<&str, Vec<&Diagnostic>>::new();
        for diagnostic in status.iter().flat_map(|status| &status.diagnostics) {
            let subject = diagnostic.resource.as_ref();
            if let Some(it) =
                subject.filter(|it| Kind::from_noun(&it.kind) == Some(Kind::Certificate))
            {
                problems.entry(&it.name).or_default().push(diagnostic);
            }
        }
        let row = |it: &Listed| {
            it.row(&index, problems.get(&*it.name).map(Vec::as_slice).unwrap_or_default(), now_ms)
        };
        Arc::new(all.with(|all| all.iter().map(row).collect::<Vec<_>>()))
    });
    let kind = Kind::Certificate;
    view! { <List caption=kind::many(kind) columns rows actions=deletions(kind) first=0 /> }
}

impl Listed {
    fn new(document: &Value) -> Self {
        let text = |name: &str| document[name].as_str().unwrap_or_default().to_owned();
        Self {
            name: text("name"),
            description: text("description"),
            labels: document.get("labels").map(Value::to_string).unwrap_or_default(),
            domains: domains(document).iter().map(|it| shown(it)).collect(),
            validity: Validity::of(document),
        }
    }

    fn row(&self, index: &Index, problems: &[&Diagnostic], now_ms: u64) -> Row {
        let facts = self.validity.facts.as_ref();
        let users = index.used_by(Kind::Certificate, &self.name);
        let users: Vec<_> = users.into_iter().map(|user| user.name).collect();
        let renewal = match self.validity.is_acme {
            true => tr!("Automatic"),
            false => tr!("Manual"),
        };
        let cells = vec![
            self.validity.state(problems, now_ms),
            Cell::Text(listed(self.domains.iter().cloned())),
            facts.map_or_else(
                || Cell::Number(0.0, "–".to_owned()),
                |it| expiry(it.not_after_ms, now_ms),
            ),
            Cell::Text(facts.map_or("–", |it| &it.issuer).to_owned()),
            Cell::Text(renewal.to_owned()),
            Cell::Text(listed(users.iter().cloned())),
        ];
        Row::new(&self.name, kind::path(Kind::Certificate, &self.name), &self.description, cells)
            .also_found_by(&self.labels)
            .also_found_by(&self.domains.join("\n"))
            .also_found_by(&users.join("\n"))
    }
}

/// The expiry date and the days that are left.
pub(crate) fn expiry(at_ms: u64, now_ms: u64) -> Cell {
    let date = day(at_ms);
    let text = match at_ms.checked_sub(now_ms).map(|left_ms| left_ms / DAY_MS) {
        None => date,
        Some(0) => say!("{date} (less than a day left)", date),
        Some(1) => say!("{date} (1 day left)", date),
        Some(days) => say!("{date} ({days} days left)", date, days),
    };
    Cell::Number(f64_of(at_ms), text)
}
