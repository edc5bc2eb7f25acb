//! The automatic certificates of sites.
//!
//! Invariant: a site with `acme` has a certificate that is ordered for exactly its domains.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use crate::base::kind::Kind;
use crate::base::limits::{LABEL_MAX_COUNT, NAME_MAX_CHARS};
use crate::base::message::Message;
use crate::base::resource::{Draft, Labels, ResourceRef, Spec};
use crate::base::validate::FieldErrors;
use crate::config::edits::{Edit, EditAction};
use crate::config::table::Stamp;
use crate::config::{AnyDraft, Config};
use crate::message;
use crate::spec::certificate::CertificateSpec;
use crate::spec::site::{self, CERTIFICATE_LABEL, SiteSpec};

impl Config {
    /// Whether `draft` brings back the issued certificate of a site that is waiting for one, or whose current
    /// certificate covers fewer of the restored domains.
    pub fn is_awaited_by_site(&self, draft: &AnyDraft) -> bool {
        let AnyDraft::Certificate(draft) = draft else { return false };
        let present = self.certificates.get(&draft.name);
        let domains = draft.spec.acme.as_ref().map_or(&[][..], |it| &it.names);
        let covered_count = |spec| rank(spec, domains, 0).1;
        draft.spec.private_key_sealed.is_some()
            && present.is_some_and(|it| {
                is_derived(Kind::Certificate, &it.labels)
                    && (it.spec.is_awaited()
                        || covered_count(&it.spec) < covered_count(&draft.spec))
            })
    }

    /// Creates, updates and deletes the certificates of the sites that `edits` concern. Adds the deleted ones to
    /// `deleted`. `before` is the configuration without the edits.
    pub(in crate::config) fn follow_site_certificates(
        &mut self,
        (before, edits): (&Self, &[Edit]),
        (index, at_ms): (u64, u64),
        deleted: &mut Vec<ResourceRef>,
        errors: &mut FieldErrors,
    ) {
        let concerned = edits.iter().filter_map(|edit| match (edit.kind, &edit.action) {
            (Kind::Site, _) => Some(edit.name.as_str()),
            (Kind::Certificate, EditAction::Put { .. }) => site::of_certificate(&edit.name),
            _ => None,
        });
        let concerned: BTreeSet<_> = concerned.collect();
        let issued =
            concerned.iter().filter_map(|it| before.certificates.get(&site::certificate_name(it)));
        let issued =
            issued.filter(|it| is_derived(Kind::Certificate, &it.labels) && !it.spec.is_awaited());
        let by_domain = issued.flat_map(|it| {
            let domains = it.spec.acme.iter().flat_map(|acme| &acme.names);
            domains.map(move |domain| (domain.clone(), Arc::clone(it)))
        });
        let by_domain: HashMap<_, _> = by_domain.collect();
        for site_name in concerned {
            let name = site::certificate_name(site_name);
            let present = self.certificates.get(&name).cloned();
            let is_ours = present.as_ref().map(|it| it.labels.contains_key(CERTIFICATE_LABEL));
            let site = self.sites.get(site_name).cloned();
            let Some((site, source)) = site.and_then(|it| it.spec.acme_source().map(|s| (it, s)))
            else {
                if is_ours == Some(true) {
                    self.certificates.remove(&name);
                    deleted.push(ResourceRef { kind: Kind::Certificate, name });
                }
                continue;
            };
            let resource = ResourceRef { kind: Kind::Site, name: site.name.clone() };
            if is_ours == Some(false) {
                errors.of(resource, |errors| {
                    errors.at("/spec/acme", "conflict", || {
                        message!(
                            "site.certificate_name_taken",
                            "needs the name of {certificate}; rename or delete that certificate",
                            certificate = Message::resource(Kind::Certificate, &name)
                        )
                    });
                });
                continue;
            }
            let mut draft = Draft::new(name, CertificateSpec::by_acme(source));
            draft.labels.clone_from(&site.labels);
            draft.labels.insert(CERTIFICATE_LABEL.to_owned(), site.name.clone());
            // A site that is renamed, or takes over a domain, serves the former certificate until its own is issued.
            // A rollback can bring back an older one than the cluster has now.
            let former = site.spec.domains.iter().filter_map(|it| by_domain.get(it));
            let issued = former.chain(present.iter().filter(|it| !it.spec.is_awaited()));
            // Among equals, the last one wins, which is the site's own.
            if let Some(best) = issued.max_by_key(|it| rank(&it.spec, &site.spec.domains, at_ms)) {
                draft.spec.inherit(&best.spec);
            }
            let uid = format!("{}-{index}", site.uid);
            self.certificates.put(draft, Stamp { index, at_ms, uid: &uid });
        }
    }

    /// Checks that a site's automatic certificate is a valid resource, and that its account can order it.
    pub(in crate::config) fn check_site_acme(
        &self,
        draft: &Draft<SiteSpec>,
        errors: &mut FieldErrors,
    ) {
        let Some(acme) = &draft.spec.acme else { return };
        let name_max = NAME_MAX_CHARS - site::certificate_name("").len();
        errors.length("name", draft.name.len(), 0, name_max);
        errors.count("labels", draft.labels.len(), 0, LABEL_MAX_COUNT - 1);
        let Some(account) = self.acme_accounts.get(&acme.account) else { return };
        for (i, name) in draft.spec.domains.iter().enumerate().filter(|it| it.1 != site::ANY_DOMAIN)
        {
            if let Some(why) = self.acme_name_error(&account.spec, name) {
                errors.at(&format!("/spec/domains/{i}"), "not_allowed", || {
                    message!(
                        "certificate.name_not_validatable",
                        "cannot be validated by {account}: {cause}",
                        account = Message::resource(Kind::AcmeAccount, &account.name),
                        cause = why
                    )
                });
            }
        }
    }

    /// Refuses direct changes to the certificates that sites manage. `self` is the configuration before `edits`.
    pub(in crate::config) fn check_site_certificates(
        &self,
        edits: &[Edit],
        errors: &mut FieldErrors,
    ) {
        for edit in edits.iter().filter(|edit| edit.kind == Kind::Certificate) {
            let EditAction::Put { draft, .. } = &edit.action else { continue };
            let stored = self.certificates.get(&edit.name).map(|it| &it.labels);
            let owner =
                stored.into_iter().chain([draft.labels()]).find_map(|it| it.get(CERTIFICATE_LABEL));
            let Some(owner) = owner else { continue };
            let message = message!(
                "certificate.of_site",
                "is managed by {site}; change the site's domains or acme instead",
                site = Message::resource(Kind::Site, owner)
            );
            errors.of(edit.resource(), |errors| errors.push("name", "read_only", message));
        }
    }
}

/// How well an issued certificate serves `domains` at `at_ms`. Higher is better.
fn rank(certificate: &CertificateSpec, domains: &[String], at_ms: u64) -> (bool, usize, u64) {
    let Some(obtained) = &certificate.obtained else { return Default::default() };
    let count = domains.iter().filter(|it| obtained.ordered.names.contains(*it)).count();
    // A later expiry is no reason to change which of the domains are covered.
    let until_ms = if count == domains.iter().filter(|it| *it != site::ANY_DOMAIN).count() {
        obtained.not_after_ms
    } else {
        0
    };
    (obtained.not_after_ms > at_ms, count, until_ms)
}

/// Whether a resource follows from another one. It is not exported, and is never pruned.
pub fn is_derived(kind: Kind, labels: &Labels) -> bool {
    kind == Kind::Certificate && labels.contains_key(CERTIFICATE_LABEL)
}

/// The automatic certificates that the sites among `resources` would have.
pub fn derived_from(resources: &BTreeSet<ResourceRef>) -> Vec<ResourceRef> {
    let sites = resources.iter().filter(|it| it.kind == Kind::Site);
    sites
        .map(|it| ResourceRef { kind: Kind::Certificate, name: site::certificate_name(&it.name) })
        .collect()
}
