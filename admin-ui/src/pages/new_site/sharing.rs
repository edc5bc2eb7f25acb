//! A site on a port that is already in use: what the form says about it, and the documents that the change is based on.

use ballast_client::ClientError;
use ballast_model::{Kind, Problem, ResourceRef};
use leptos::prelude::*;
use serde_json::Value;

use super::Checks;
use crate::i18n::{either, say};
use crate::session::{explain, unreachable};
use crate::site::hosts::{self, Hosts};
use crate::site::sharing::{Shared, sites_policy};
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
                "虚拟服务器 {name} 会将该端口的所有请求重定向到 HTTPS。请改选 HTTPS 协议。"
            );
            return Err(Refusal::Conflict(Part::Address, why));
        }
        for domain in &site.domains {
            if let Some(rule) = hosts.routing_rule(&server.spec, domain) {
                let why = say!(
                    "{domain} is already routed by rule {rule}",
                    "{domain} 已由规则 {rule} 路由"
                );
                return Err(Refusal::Conflict(Part::Domains, why));
            }
        }
        Ok(Prepared {
            declaration: site.declaration(&index, Some(&shared)),
            updated: shared.revisions(),
        })
    }

    /// A headline and details about sharing the port; nothing if the port is free.
    fn sharing_texts(self) -> Option<(String, Vec<String>)> {
        let server = self.shared.get()?;
        let (name, domains) = (&server.name, self.site.with(|site| site.domains.clone()));
        if domains.is_empty() {
            let title = say!(
                "Virtual server {name} already uses this port",
                "虚拟服务器 {name} 已在使用该端口"
            );
            let hint = either(
                "Enter the new site's domains to share the port with it.",
                "填写新站点的域名即可共用该端口。",
            );
            return Some((title, vec![hint.to_owned()]));
        }
        if self.conflict.with(|it| matches!(it, Some((Part::Address, _)))) {
            return None;
        }
        let list = domains.join(", ");
        let mut details = vec![say!(
            "A host rule will send requests for {list} to this site. Other requests are handled as before. The site shares the virtual server's TLS settings and limits.",
            "主机规则会将 {list} 的请求转发到此站点，其他请求不受影响。此站点沿用该虚拟服务器的 TLS 设置和限制。"
        )];
        let own = self.live.index.with(|index| sites_policy(index, &server));
        let policies = &server.spec.policies;
        let after = policies.iter().position(|it| Some(it) == own).map_or(0, |at| at + 1);
        if after < policies.len() {
            let skipped = policies[after..].join(", ");
            details.push(say!(
                "These policies will not apply to the new site: {skipped}.",
                "以下策略不会应用于新站点：{skipped}。"
            ));
        }
        let known = self.hosts.with(|hosts| hosts.of_server(&server));
        let moved: Vec<_> = domains.into_iter().filter(|domain| known.contains(domain)).collect();
        if !moved.is_empty() && self.conflict.with(Option::is_none) {
            let moved = moved.join(", ");
            details.push(say!(
                "Warning: {name} is already set up for {moved}. That traffic will move to the new site.",
                "注意：{name} 已配置了 {moved}，这部分流量将转到新站点。"
            ));
        }
        let title = say!(
            "The site will be added to virtual server {name}",
            "此站点将添加到虚拟服务器 {name}"
        );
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
