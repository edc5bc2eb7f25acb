//! A site on a port that is already in use: what the form says about it, and the documents that the change is based on.

use ballast_client::ClientError;
use ballast_model::{Kind, Problem, ResourceRef};
use leptos::prelude::*;
use serde_json::Value;

use super::Checks;
use crate::components::{Fault, Icon, Symbol, fresh_id};
use crate::i18n::{say, tr};
use crate::session::{explain, unreachable};
use crate::site::hosts::{self, Hosts, shown_all};
use crate::site::sharing::{Shared, sites_policy, split_filters};
use crate::site::{Part, Site};

/// A change that is ready to be planned or applied.
pub(super) struct Prepared {
    pub(super) declaration: Value,
    /// The existing resources that it changes, with their revisions.
    pub(super) updated: Vec<(ResourceRef, Option<u64>)>,
}

/// Why a site was not created.
pub(super) enum Refusal {
    /// It conflicts with what the virtual server already does.
    Conflict(Part, String),
    Failed(Box<Problem>),
}

impl From<Problem> for Refusal {
    fn from(problem: Problem) -> Self {
        Self::Failed(Box::new(problem))
    }
}

impl From<ClientError> for Refusal {
    fn from(error: ClientError) -> Self {
        explain(&error).into()
    }
}

impl Checks {
    /// Builds the change from the newest documents. Without `cached` host names, it loads those too.
    pub(super) async fn prepare(
        self,
        site: &Site,
        cached: Option<Hosts>,
    ) -> Result<Prepared, Refusal> {
        let index = self.live.index.try_get_untracked().ok_or_else(unreachable)?;
        let server = self.shared.try_get_untracked().flatten();
        let Some(server) = server.filter(|_| !site.domains.is_empty()) else {
            return Ok(Prepared {
                declaration: site.declaration(&index, None),
                updated: Vec::new(),
            });
        };
        let (client, name) = (self.session.client(), &server.name);
        let document = client.get_value(Kind::VirtualServer, name).await?;
        let policy = match sites_policy(&index, &server) {
            Some(policy) => Some(client.get_value(Kind::Policy, policy).await?),
            None => None,
        };
        let hosts = match cached {
            Some(hosts) => hosts,
            None => hosts::load(&client).await?,
        };
        let shared = Shared { server: document, policy, hosts: hosts.of_server(&server) };
        if shared.only_redirects() {
            let why = say!(
                "Virtual server {name} redirects all requests on this port to HTTPS. Select the HTTPS protocol instead.",
                name
            );
            return Err(Refusal::Conflict(Part::Address, why));
        }
        for domain in &site.domains {
            if let Some(rule) = hosts.routing_rule(&server.spec, domain) {
                let why = say!("{domain} is already routed by rule {rule}", domain, rule);
                return Err(Refusal::Conflict(Part::Domains, why));
            }
        }
        Ok(Prepared {
            declaration: site.declaration(&index, Some(&shared)),
            updated: shared.revisions(),
        })
    }

    /// The default site of the shared virtual server, and those of its domains that the new site would take.
    fn takeover(self) -> Option<(String, Vec<String>)> {
        let (server, sites) = (self.shared.get()?.name, self.sites.read());
        let default = sites.iter().find(|it| it.policy.is_none() && it.name == server)?;
        let mut moved = self.site.with(|site| site.domains.clone());
        moved.retain(|domain| default.domains.contains(domain));
        (!moved.is_empty()).then_some((server, moved))
    }

    pub(super) fn is_takeover_confirmed(self) -> bool {
        self.takeover().is_none_or(|(_, moved)| moved == self.taken_over.get())
    }

    /// A headline and details about sharing the port; nothing if the port is free.
    fn sharing_texts(self) -> Option<(String, Vec<String>)> {
        let server = self.shared.get()?;
        let (name, domains) = (&server.name, self.site.with(|site| site.domains.clone()));
        if domains.is_empty() {
            let title = say!("Virtual server {name} already uses this port", name);
            let hint = tr!("Enter the new site's domains to share the port with it.");
            return Some((title, vec![hint.to_owned()]));
        }
        if self.conflict.with(|it| matches!(it, Some((Part::Address, _)))) {
            return None;
        }
        let list = shown_all(&domains);
        let mut details = vec![say!(
            "A host rule will send requests for {list} to this site. Other requests are handled as before. The site shares the virtual server's TLS settings and limits.",
            list
        )];
        let (disabled, inherited) = split_filters(&server.spec.http.filters);
        if !inherited.is_empty() {
            let names = inherited.join(", ");
            details.push(say!(
                "These filters of the virtual server will also apply to the new site: {names}.",
                names
            ));
        }
        if !disabled.is_empty() {
            let names = disabled.join(", ");
            details.push(say!("These filters will be disabled for the new site: {names}.", names));
        }
        let own = self.live.index.with(|index| sites_policy(index, &server));
        let policies = &server.spec.policies;
        let after = policies.iter().position(|it| Some(it) == own).map_or(0, |at| at + 1);
        if after < policies.len() {
            let skipped = policies[after..].join(", ");
            details
                .push(say!("These policies will not apply to the new site: {skipped}.", skipped));
        }
        let title = say!("The site will be added to virtual server {name}", name);
        Some((title, details))
    }
}

/// Says which virtual server the site will share, and what that means.
#[component]
pub(super) fn SharingNotice(checks: Checks) -> impl IntoView {
    let texts = Memo::new(move |_| checks.sharing_texts());
    move || {
        let (title, details) = texts.get()?;
        let details = details.into_iter().map(|text| view! { <p>{text}</p> }).collect_view();
        Some(view! {
            <div class="site-sharing">
                <p role="status"><strong>{title}</strong></p>
                {details}
            </div>
        })
    }
}

/// Asks for confirmation before the site takes domains from an existing one.
#[component]
pub(super) fn TakeoverWarning(checks: Checks) -> impl IntoView {
    let takeover = Memo::new(move |_| checks.takeover());
    move || {
        let (site, moved) = takeover.get()?;
        let domains = shown_all(&moved);
        let text = say!(
            "Site {site} already serves {domains}. That traffic will move to the new site.",
            site,
            domains
        );
        let confirm = move |event| {
            checks.taken_over.set(if event_target_checked(&event) {
                moved.clone()
            } else {
                Vec::new()
            });
            checks
                .conflict
                .update(|it| *it = it.take().filter(|(part, _)| *part != Part::Takeover));
        };
        Some(view! {
            <div class="notice warning">
                <Icon symbol=Symbol::Warning />
                <div class="stack">
                    <p role="alert">{text}</p>
                    <label class="check">
                        <input
                            type="checkbox"
                            prop:checked=move || checks.is_takeover_confirmed()
                            on:change=confirm
                        />
                        <span>{tr!("Move it anyway")}</span>
                    </label>
                    <Fault id=fresh_id() error=checks.error(Part::Takeover) takes_focus=true />
                </div>
            </div>
        })
    }
}
