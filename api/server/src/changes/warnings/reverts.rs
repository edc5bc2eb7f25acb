//! Warnings for a file that brings back an earlier state, as after a `git revert`.

use ballast_clock::now_ms;
use ballast_model::plan::{Plan, PlanAction, PlanItem, Warning};
use ballast_model::spec::site::certificate_name;
use ballast_model::{AnyDraft, CertificateSpec, Config, Kind, Message, ResourceRef, message};
use ballast_raft_store::History;
use serde_json::json;

use super::changed;
use crate::context::app::App;
use crate::status::unconfirmed::should_report;

/// How many sites are examined, and how many earlier versions of each resource.
const EXAMINED_MAX_COUNT: usize = 10;

/// The history is read only after a rollback, or if `plan` changes a location's CAs or leaves a site without a certificate.
pub(crate) fn warnings(app: &App, [before, after]: [&Config; 2], plan: &Plan) -> Vec<Warning> {
    let mut warnings = Vec::new();
    let is_trusted =
        |ca: &String| before.global_sites.iter().any(|it| it.spec.ca_fingerprints.contains(ca));
    for site in
        changed(plan, Kind::GlobalSite).into_iter().filter_map(|it| after.global_sites.get(it))
    {
        for ca in site.spec.ca_fingerprints.iter().filter(|it| !is_trusted(it)) {
            let had_it = |draft| matches!(draft, AnyDraft::GlobalSite(it) if it.spec.ca_fingerprints.contains(ca));
            if versions(&app.store.read_history(), Kind::GlobalSite, &site.name)
                .any(|it| had_it(it.1))
            {
                warnings.push(Warning::about(
                    "credential_restored",
                    Kind::GlobalSite,
                    &site.name,
                    trusted_again(ca),
                ));
            }
        }
    }
    let uncovered = changed(plan, Kind::Site).into_iter().filter_map(|site| {
        let certificate = after.certificates.get(&certificate_name(site))?;
        let domains = &certificate.spec.acme.as_ref()?.names;
        (!covers(&certificate.spec, domains)).then_some((site, &certificate.name, domains))
    });
    warnings.extend(uncovered.take(EXAMINED_MAX_COUNT).filter_map(|(site, certificate, domains)| {
        let fits = |it: &CertificateSpec| covers(it, domains) && it.acme.as_ref().is_some_and(|it| it.names == *domains);
        let (index, _) = versions(&app.store.read_history(), Kind::Certificate, certificate)
            .find(|it| matches!(&it.1, AnyDraft::Certificate(it) if fits(&it.spec)))?;
        let message = message!(
            "plan.certificate_in_history",
            "clients can get a certificate error until the CA has issued a new certificate; to restore the earlier one at \
             once, roll the site back to index {index} instead",
            index
        );
        Some(Warning::about("certificate_in_history", Kind::Site, site, message))
    }));
    warnings.extend(rolled_back(app, after, plan));
    warnings
}

/// A resource that gets the version that was recently rolled back, as when a scheduled job applies the same file again.
fn rolled_back(app: &App, after: &Config, plan: &Plan) -> Option<Warning> {
    let snapshot = app.snapshot();
    let undone = snapshot.state.cluster.undone.iter();
    undone.filter(|it| should_report(it, now_ms())).find_map(|undone| {
        let history = app.store.read_history();
        let reverted = &history.record(undone.undone_index)?.changed;
        let is_repeated = |item: &&PlanItem| {
            let ResourceRef { kind, name } = &item.resource;
            item.action != PlanAction::Unchanged
                && reverted.iter().any(|it| it.resource == item.resource)
                && versions(&history, *kind, name).any(|(index, old)| {
                    index + 1 == undone.undone_index
                        && after
                            .resource(*kind, name)
                            .is_some_and(|new| json!(new.to_draft()) == json!(old))
                })
        };
        let ResourceRef { kind, name } = &plan.items.iter().find(is_repeated)?.resource;
        let message = message!(
            "plan.change_repeated",
            "this repeats change {change}, which was rolled back",
            change = undone.index
        );
        Some(Warning::about("change_repeated", *kind, name, message))
    })
}

/// The effect of bringing back a location's CA.
pub(crate) fn trusted_again(fingerprint: &str) -> Message {
    message!(
        "restore.location_ca_trusted",
        "the CA {fingerprint} becomes trusted; if a key rotation has retired it, replace it again",
        fingerprint
    )
}

fn versions(history: &History, kind: Kind, name: &str) -> impl Iterator<Item = (u64, AnyDraft)> {
    history.versions_of(ResourceRef { kind, name: name.to_owned() }).take(EXAMINED_MAX_COUNT)
}

/// Whether `certificate` has been issued for all `domains`, and is still valid.
fn covers(certificate: &CertificateSpec, domains: &[String]) -> bool {
    let valid = certificate.obtained.as_ref().filter(|it| it.not_after_ms > now_ms());
    valid.is_some_and(|it| domains.iter().all(|domain| it.ordered.names.contains(domain)))
}
