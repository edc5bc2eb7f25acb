//! Finds what a change has taken away from a site or virtual server. The clients that used it are counted nowhere.

use ballast_api::base::controlled::LABEL;
use ballast_model::spec::discovery_source::CONTROLLER;
use ballast_model::{AnyDraft, Config, Edit, EditAction, Kind, ResourceRef};

/// Whether the rollback `edit` would give `user` a domain, a virtual server or a socket that it now lacks.
pub(crate) fn is_narrowed(config: &Config, user: &ResourceRef, edit: &Edit) -> bool {
    let EditAction::Put { draft, .. } = &edit.action else { return false };
    let lacks = |old: &[String], new: &[String]| old.iter().any(|it| !new.contains(it));
    match &**draft {
        AnyDraft::DiscoverySource(old) if user.kind == Kind::Site => {
            let site = config.sites.get(&user.name);
            let site = site.filter(|it| it.labels.get(LABEL).is_some_and(|it| it == CONTROLLER));
            let mut services =
                config.pools.get(&user.name).into_iter().flat_map(|it| &it.spec.services);
            old.spec.sites.as_ref().zip(site).is_some_and(|(settings, site)| {
                services.any(|it| it.source == old.name)
                    && lacks(&settings.virtual_servers, &site.spec.virtual_servers)
            })
        }
        _ if edit.resource() != *user => false,
        AnyDraft::Site(old) => match config.sites.get(&old.name) {
            Some(new) => {
                lacks(&old.spec.domains, &new.spec.domains)
                    || lacks(&old.spec.virtual_servers, &new.spec.virtual_servers)
            }
            // If another site has its domains, it was only renamed.
            None => old.spec.virtual_servers.iter().any(|server| {
                old.spec.domains.iter().any(|domain| config.site_for(server, domain).is_none())
            }),
        },
        AnyDraft::VirtualServer(old) => config.virtual_servers.get(&old.name).is_some_and(|new| {
            old.spec.socket_spans().any(|span| new.spec.socket_spans().all(|it| it != span))
        }),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use ballast_model::spec::discovery_source::DiscoverySourceSpec;
    use ballast_model::{Draft, PoolService, PoolSpec, Protocol, SiteSpec, VirtualServerSpec};

    use super::*;

    fn put(draft: AnyDraft) -> Edit {
        Edit::put(draft, "uid")
    }

    fn site(name: &str, domain: &str) -> Draft<SiteSpec> {
        let mut spec = SiteSpec::new(vec![domain.to_owned()], vec!["web".to_owned()]);
        spec.pool = "shop".to_owned();
        Draft::new(name, spec)
    }

    fn source(server: &str) -> Edit {
        let sites = serde_json::json!({ "domains": ["*.test"], "virtual_servers": [server] });
        let spec =
            serde_json::json!({ "type": "docker", "url": "unix:///run/d.sock", "sites": sites });
        put(AnyDraft::DiscoverySource(Draft::new(
            "docker",
            serde_json::from_value::<DiscoverySourceSpec>(spec).unwrap(),
        )))
    }

    #[test]
    fn a_deleted_site_and_a_site_that_its_source_has_moved_are_narrowed() {
        let mut shop = site("shop", "shop.test");
        shop.labels.insert(LABEL.to_owned(), CONTROLLER.to_owned());
        let pool =
            PoolSpec { services: vec![PoolService::new("docker", "shop")], ..PoolSpec::default() };
        let server = VirtualServerSpec::new(Protocol::Http, ([0, 0, 0, 0], 80).into(), "shop");
        let edits = [
            source("web"),
            put(AnyDraft::Pool(Draft::new("shop", pool))),
            put(AnyDraft::VirtualServer(Draft::new("web", server))),
            put(AnyDraft::Site(shop)),
            put(AnyDraft::Site(site("own", "own.test"))),
        ];
        let config = Config::default().edited(&edits, 1, 1).unwrap();
        for (name, rollback, expected) in [
            ("old", put(AnyDraft::Site(site("old", "old.test"))), true),
            ("old", put(AnyDraft::Site(site("old", "shop.test"))), false),
            ("shop", source("earlier"), true),
            ("shop", source("web"), false),
            ("own", source("earlier"), false),
        ] {
            let user = ResourceRef { kind: Kind::Site, name: name.to_owned() };
            assert_eq!(is_narrowed(&config, &user, &rollback), expected, "{name}: {rollback:?}");
        }
    }
}
