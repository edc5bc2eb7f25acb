//! The console's pages, grouped by job. The sidebar, the search and the link to the manual all use this list.

use ballast_model::{Kind, Role};

use crate::i18n::tr;
use crate::index::Index;
use crate::kind;
use crate::symbol::Symbol;

/// A page that the sidebar links to.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Destination {
    pub(crate) path: String,
    pub(crate) title: &'static str,
    pub(crate) symbol: Symbol,
    /// The part of the manual that explains it.
    pub(crate) manual: &'static str,
    role: Role,
    /// The kinds of resources that it shows. Their own pages belong to it.
    kinds: Vec<Kind>,
    /// Whether it is folded away while there is no resource of those kinds.
    is_optional: bool,
}

impl Destination {
    fn new(path: &str, title: &'static str, symbol: Symbol, manual: &'static str) -> Self {
        let (path, role) = (path.to_owned(), Role::Viewer);
        Self { path, title, symbol, manual, role, kinds: Vec::new(), is_optional: false }
    }

    fn of(kind: Kind, manual: &'static str) -> Self {
        Self::new(&kind::list_path(kind), kind::many(kind), kind::symbol_of(kind), manual)
            .with(&[kind])
    }

    fn with(self, kinds: &[Kind]) -> Self {
        Self { kinds: kinds.to_vec(), ..self }
    }

    fn optional(self) -> Self {
        Self { is_optional: true, ..self }
    }

    fn needs(self, role: Role) -> Self {
        Self { role, ..self }
    }

    /// Whether the page at `path` is this one, or is reached from it.
    pub(crate) fn contains(&self, path: &str) -> bool {
        let first = path.split('/').nth(1).unwrap_or_default();
        let first = if first == "new-site" { Kind::Site.plural() } else { first };
        self.path[1..] == *first || self.kinds.iter().any(|kind| kind.plural() == first)
    }

    /// Whether it belongs to a feature that is not in use.
    pub(crate) fn is_unused(&self, index: &Index) -> bool {
        self.is_optional && !self.kinds.iter().any(|kind| index.has_any(*kind))
    }
}

/// The sections of the sidebar, with the pages that `may` allows. The first page of each is its top-level entry.
pub(crate) fn sections(may: impl Fn(Role) -> bool) -> Vec<Vec<Destination>> {
    use Destination as D;
    let mut sections = vec![
        vec![D::new("/", tr!("Overview"), Symbol::Overview, "console")],
        vec![
            D::of(Kind::Site, "sites"),
            D::of(Kind::VirtualServer, "http"),
            D::of(Kind::Policy, "policies").optional(),
            D::of(Kind::Script, "scripts").optional(),
        ],
        vec![
            D::of(Kind::Pool, "members"),
            D::of(Kind::Monitor, "monitors"),
            D { title: tr!("Discovery"), ..D::of(Kind::DiscoverySource, "discovery") },
        ],
        vec![D::new("/servers", tr!("Servers"), Symbol::Nodes, "recipes/patch-a-server")],
        vec![D::of(Kind::Certificate, "tls"), D::of(Kind::AcmeAccount, "certificates").optional()],
        vec![
            D::new("/security", tr!("Security"), Symbol::Security, "security")
                .needs(Role::Operator),
            D::of(Kind::WafRuleSet, "waf").optional(),
            D::of(Kind::CredentialSet, "authentication").optional(),
            D::of(Kind::JwtProvider, "authentication").optional(),
            D { title: tr!("IP lists (regions)"), ..D::of(Kind::Region, "policies").optional() },
        ],
        vec![
            D::new("/measurements", tr!("Metrics"), Symbol::Measurements, "measurements"),
            D::new("/requests", tr!("Find a request"), Symbol::Search, "recipes/find-a-request")
                .needs(Role::Operator),
            D::new("/map", tr!("Map"), Symbol::Map, "console"),
            D::of(Kind::Notifier, "notifications"),
        ],
        vec![
            D::new("/ha", tr!("High availability"), Symbol::HighAvailability, "high-availability")
                .with(&[Kind::TrafficGroup, Kind::BgpPeer]),
            D::of(Kind::Node, "cluster"),
            D::new("/global-dns", tr!("Global DNS"), Symbol::Regions, "global-dns")
                .with(&[Kind::DnsZone, Kind::GlobalName, Kind::GlobalSite])
                .optional(),
            D::new("/mesh", tr!("Service mesh"), Symbol::Mesh, "mesh")
                .with(&[Kind::Mesh, Kind::MeshService])
                .optional(),
        ],
        vec![
            D::new("/changes", tr!("Changes"), Symbol::Waiting, "history"),
            D::new("/audit", tr!("Audit trail"), Symbol::Audit, "history"),
        ],
        vec![
            D::new("/settings", tr!("Settings"), Symbol::Settings, "backup").needs(Role::Admin),
            D { title: tr!("Backups"), ..D::of(Kind::BackupSchedule, "backup#scheduled-backups") }
                .needs(Role::Admin)
                .optional(),
            D::of(Kind::User, "users").needs(Role::Admin),
            D::of(Kind::Token, "users").needs(Role::Admin),
            D::of(Kind::Team, "sites#teams").needs(Role::Admin).optional(),
            D::of(Kind::IdentityProvider, "sign-in").needs(Role::Admin).optional(),
        ],
    ];
    sections.iter_mut().for_each(|pages| pages.retain(|page| may(page.role)));
    sections.retain(|pages| !pages.is_empty());
    sections
}

/// The part of the manual that explains the page at `path`.
pub(crate) fn manual_for(path: &str) -> &'static str {
    let mut pages = sections(|_| true).into_iter().flatten();
    match path {
        "/account" => "users",
        "/import" => "migration",
        "/ha/pair" => "high-availability#set-up-a-pair",
        "/new-site" => "tutorial",
        _ => pages.find(|page| page.contains(path)).map_or("console", |page| page.manual),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_is_in_exactly_one_of_at_most_ten_sections() {
        let sections = sections(|_| true);
        assert!(sections.len() <= 10);
        for kind in Kind::ALL {
            let path = kind::path(*kind, "example");
            let pages = sections.iter().flatten().filter(|page| page.contains(&path));
            assert_eq!(pages.count(), 1, "{path}");
        }
    }
}
