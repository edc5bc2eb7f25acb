//! What the form says about a site on a port that is already in use.

use ballast_model::spec::site::covers;
use leptos::prelude::*;

use super::Checks;
use crate::components::{Fault, Icon, Symbol, fresh_id};
use crate::i18n::{say, tr};
use crate::site::Part;
use crate::site::hosts::shown_all;

impl Checks {
    /// Why the site cannot be on the virtual server that has its port.
    pub(super) fn conflict(self) -> Option<String> {
        let server = self.shared.with(|it| it.server.clone())?;
        let name = server.name;
        (server.spec.http.force_https.is_some() && self.site.read().has_domains()).then(|| {
            say!(
                "Virtual server {name} redirects all requests on this port to HTTPS. Select the HTTPS protocol instead.",
                name
            )
        })
    }

    /// The host rules and default sites that the new site would take domains from, and those domains. Between site
    /// resources, the more specific domain wins.
    fn takeover(self) -> Option<(String, Vec<String>)> {
        let (site, shared, sites) = (self.site.read(), self.shared.read(), self.sites.read());
        let (servers, mut names, mut moved) = (shared.used_by(&site), Vec::new(), Vec::new());
        for other in sites.iter().filter(|it| !it.is_resource) {
            let is_neighbor = other.servers.iter().any(|it| servers.contains(&it.as_str()));
            let is_taken = |domain: &&String| site.domains.iter().any(|it| covers(it, domain));
            let taken: Vec<_> = other.domains.iter().filter(is_taken).cloned().collect();
            if is_neighbor && !taken.is_empty() {
                names.push(other.name.as_str());
                moved.extend(taken);
            }
        }
        (!moved.is_empty()).then(|| (names.join(", "), moved))
    }

    pub(super) fn is_takeover_confirmed(self) -> bool {
        self.takeover().is_none_or(|(_, moved)| moved == self.taken_over.get())
    }

    /// A headline and details about sharing the port; nothing if the port is free.
    fn sharing_texts(self) -> Option<(String, &'static str)> {
        let server =
            self.shared.with(|it| it.server.clone()).filter(|_| self.conflict().is_none())?;
        let name = &server.name;
        if !self.site.read().has_domains() {
            let title = say!("Virtual server {name} already uses this port", name);
            return Some((title, tr!("Enter the new site's domains to share the port with it.")));
        }
        let details = match server.spec.sites_only {
            true => tr!("Other sites on this port are not affected."),
            false => tr!(
                "Requests for other domains are handled as before. The virtual server's own policies and filters do not apply to the site."
            ),
        };
        Some((say!("The site will be added to virtual server {name}", name), details))
    }
}

/// Says which virtual server the site will share, and what that means.
#[component]
pub(super) fn SharingNotice(checks: Checks) -> impl IntoView {
    let texts = Memo::new(move |_| checks.sharing_texts());
    move || {
        let (title, details) = texts.get()?;
        Some(view! {
            <div class="site-sharing">
                <p role="status"><strong>{title}</strong></p>
                <p>{details}</p>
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
