//! The search behind the command palette (Ctrl-K): pages, resources, and commands that create resources.
//!
//! Invariant: every result contains each search word, or a wildcard domain that matches it.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ballast_model::diagnostic::Severity;
use ballast_model::status::ClusterStatus;
use ballast_model::{Kind, MemberSpec, ResourceRef};

use crate::declared::Declared;
use crate::i18n::{say, sentence, tr};
use crate::index::{Index, reference};
use crate::site::hosts::{is_subdomain, searched, shown};
use crate::site::listing::Listed;
use crate::summary::unserved;
use crate::{forms, kind, manual, request_search};

/// Maximum number of results. The user can narrow the search to find the others.
pub(crate) const SHOWN_MAX_COUNT: usize = 50;
/// Maximum number of resources that are suggested because they have a problem.
const PROBLEM_MAX_COUNT: usize = 8;

/// The destination of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PaletteTarget {
    /// A part of the manual.
    Manual(&'static str),
    /// The form for a new resource.
    New(Kind),
    /// The page at this URL path.
    Page(String),
    Resource(ResourceRef),
    /// The sites with this domain.
    Site(String),
}

/// A searchable entry.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Entry {
    goal: PaletteTarget,
    title: String,
    /// The title in lowercase.
    name: String,
    /// Its kind, both in the selected language and as the API names it, in lowercase.
    what: String,
    /// Other searchable text, one item per line: description, labels, addresses and members.
    others: String,
    /// `others` in lowercase.
    others_lower: String,
}

/// A search result.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct SearchResult {
    pub(crate) goal: PaletteTarget,
    pub(crate) title: String,
    /// The text that matched, or else the description.
    pub(crate) note: String,
    pub(crate) is_wrong: bool,
}

impl PaletteTarget {
    /// A short label for the kind of destination.
    pub(crate) fn what(&self) -> &'static str {
        match self {
            Self::Manual(_) => tr!("manual"),
            Self::New(_) => tr!("new"),
            Self::Page(_) => tr!("page"),
            Self::Resource(resource) => kind::one(resource.kind),
            Self::Site(_) => tr!("site"),
        }
    }

    /// The URL path of its page. `None` for a resource that does not exist yet.
    pub(crate) fn path(&self) -> Option<String> {
        match self {
            Self::Manual(part) => Some(manual::url(part)),
            Self::New(_) => None,
            Self::Page(path) => Some(path.clone()),
            // A traffic group's owner and its failover action are on the list page.
            Self::Resource(resource) if resource.kind == Kind::TrafficGroup => {
                Some(kind::list_path(resource.kind))
            }
            Self::Resource(resource) => Some(kind::path(resource.kind, &resource.name)),
            Self::Site(domain) => Some(format!("/sites?q={domain}")),
        }
    }
}

impl Entry {
    fn new(goal: PaletteTarget, title: String, what: &str, others: String) -> Self {
        let (name, others_lower) = (title.to_lowercase(), others.to_lowercase());
        Self { goal, title, name, what: what.to_lowercase(), others, others_lower }
    }

    /// The entry for a page, given its URL path and title.
    pub(crate) fn page(path: &str, title: &str) -> Self {
        Self::new(
            PaletteTarget::Page(path.to_owned()),
            title.to_owned(),
            "",
            format!("\n{}", tasks(path)),
        )
    }

    /// How well the entry matches a word (lower is better), and the matching line of `others` if the match is there.
    fn fit(&self, word: &str) -> Option<(usize, Option<usize>)> {
        let name = self.name.as_str();
        if name.contains(word) {
            let begins_part = |(at, _): (usize, &str)| !name[..at].ends_with(char::is_alphanumeric);
            let rank = if name == word {
                0
            } else if name.starts_with(word) {
                1
            } else if name.match_indices(word).any(begins_part) {
                2
            } else {
                3
            };
            return Some((rank, None));
        }
        if self.what.contains(word) {
            return Some((4, None));
        }
        // An internationalized domain has both of its forms on one line.
        let names =
            |line: &'_ str, test: &dyn Fn(&str) -> bool| line.split([' ', '(', ')']).any(test);
        let tests: [&dyn Fn(&str) -> bool; 3] = [
            &|line| word.contains('.') && names(line, &|name| name == word),
            &|line| line.contains(word),
            &|line| names(line, &|name| is_subdomain(name, word)),
        ];
        let line = |test: &dyn Fn(&str) -> bool| self.others_lower.lines().position(test);
        (5..).zip(tests).find_map(|(rank, test)| Some((rank, Some(line(test)?))))
    }

    fn shown(&self, line: Option<usize>) -> SearchResult {
        let note = self.others.lines().nth(line.unwrap_or(0)).unwrap_or_default().to_owned();
        let (goal, title) = (self.goal.clone(), self.title.clone());
        SearchResult { goal, title, note, is_wrong: false }
    }
}

/// The tasks that a page is for, one per line.
fn tasks(path: &str) -> &'static str {
    match path {
        "/account" => tr!("Change password\nSet up two-factor authentication (2FA, MFA)"),
        "/certificates" => {
            tr!("Renew or replace a TLS (SSL) certificate")
        }
        "/changes" => tr!("History\nRoll back a change (rollback, undo)\nApply drafts"),
        "/ha" => tr!(
            "Failover and switchover\nVirtual IP addresses (VIP, VRRP)\nBGP, BFD, ECMP and anycast"
        ),
        "/global-dns" => tr!("Global server load balancing (GSLB)\nDrain a data center"),
        "/import" => tr!("Migrate from HAProxy, nginx, keepalived or F5 BIG-IP"),
        "/mesh" => tr!(
            "Sidecars, workloads and mutual TLS (mTLS)\nAllow a denied call\nCreate an enrollment token"
        ),
        "/new-site" => tr!("Add a domain\nSet up HTTPS with Let's Encrypt (ACME)"),
        "/security" => tr!(
            "Look up a WAF block ID\nBan or unban a client\nWAF exclusions and browser challenge"
        ),
        "/requests" => tr!("Look up a request ID\nRecent failed, denied and slow requests"),
        "/monitors" => tr!("Health checks"),
        "/scripts" => tr!("Lua scripts, in place of iRules"),
        "/servers" => tr!("Drain a machine in all its pools, for patching"),
        "/sites" => tr!("List domains\nDelete a site"),
        "/nodes" => tr!("Join, replace or remove a node\nRestore quorum"),
        "/policies" => {
            tr!(
                "Redirects, rewrites and rate limits\nBlock clients (blocklist, allowlist, whitelist, ACL)"
            )
        }
        "/pools" => {
            tr!(
                "Backends (upstreams, origins, real servers)\nSession persistence (sticky sessions)"
            )
        }
        "/regions" => {
            tr!("IP lists (blocklist, allowlist, CIDR)")
        }
        "/virtual-servers" => tr!("Frontends and listeners"),
        "/settings" => tr!(
            "Back up the cluster (backup)\nRestore a backup\nImport or export the configuration\nDownload a support bundle"
        ),
        _ => "",
    }
}

/// All searchable entries: `pages`, every resource, and a command to create each kind in `can_make`.
pub(crate) fn entries(
    index: &Index,
    declared: Option<&Declared>,
    pages: Vec<Entry>,
    can_make: &[Kind],
) -> Vec<Entry> {
    let addresses = declared.map(addresses).unwrap_or_default();
    let mut entries = pages;
    for kind in Kind::ALL.iter().copied() {
        let what = format!("{} {}", kind::one(kind), kind.plural());
        for name in index.names(kind) {
            let item = index.find(kind, &name);
            // The first line is displayed unless the search matches another one.
            let mut others =
                item.map(|item| item.description.replace('\n', " ")).unwrap_or_default();
            for (key, value) in item.into_iter().flat_map(|item| &item.labels) {
                others.push_str(&format!("\n{key}={value}"));
            }
            let resource = reference(kind, &name);
            let hosts: Vec<_> = index.host_names(kind, &name).iter().map(|it| shown(it)).collect();
            for line in addresses.get(&resource).into_iter().flatten().chain(&hosts) {
                others.push('\n');
                others.push_str(line);
            }
            entries.push(Entry::new(PaletteTarget::Resource(resource), name, &what, others));
        }
        if can_make.contains(&kind) {
            let title = kind::new_text(kind);
            entries.push(Entry::new(PaletteTarget::New(kind), title, &what, String::new()));
        }
    }
    entries
}

/// The features and groups of settings, each of which leads to its part of the manual.
pub(crate) fn features() -> Vec<Entry> {
    let entry = |part, title: &str, others: &str| {
        Entry::new(PaletteTarget::Manual(part), title.to_owned(), "", others.to_owned())
    };
    let topics = manual::topics().into_iter().map(|(part, text)| {
        let (title, others) = text.split_once('\n').unwrap_or((text, ""));
        entry(part, title, others)
    });
    let settings = Kind::ALL.iter().flat_map(|&kind| {
        forms::sections::of(kind).into_iter().map(move |section| {
            let title = say!(
                "{section} ({kind} settings)",
                section = section.title,
                kind = kind::one(kind)
            );
            let fields = section.fields.replace(' ', "\n").replace('_', " ").replace("http/", "");
            entry(section.manual, &title, &format!("{}\n{fields}", section.hint))
        })
    });
    topics.chain(settings).collect()
}

/// The result that searches the recent requests for what was typed, if it is an IP address or looks like a request ID.
pub(crate) fn request_lookup(typed: &str) -> Option<SearchResult> {
    let client = Some(typed.trim()).filter(|it| it.parse::<IpAddr>().is_ok());
    Some(lookup("/requests", tr!("Find a request"), client.or(request_search::pasted_id(typed))?))
}

/// The result that leads to the Servers page, if the address of a member was typed.
pub(crate) fn server_lookup(typed: &str, declared: &Declared) -> Option<SearchResult> {
    let address = typed.trim().parse::<IpAddr>().ok()?;
    let mut members = declared.pools.iter().flat_map(|pool| &pool.spec.members);
    let is_server = members.any(|member| member.socket_address().ip() == address);
    is_server.then(|| lookup("/servers", tr!("Servers"), &address.to_string()))
}

fn lookup(path: &str, title: &str, word: &str) -> SearchResult {
    let goal = PaletteTarget::Page(format!("{path}?q={word}"));
    SearchResult { goal, title: title.to_owned(), note: word.to_owned(), is_wrong: false }
}

/// Adds an entry for each domain of the sites, and makes their pools searchable by domain.
pub(crate) fn add_sites(entries: &mut Vec<Entry>, sites: &[Listed]) {
    let mut by_pool = BTreeMap::<&str, String>::new();
    for site in sites {
        for domain in &site.domains {
            let (title, others) = (shown(domain), format!("{}\n{}", site.name, shown(domain)));
            for pool in &site.pools {
                by_pool.entry(pool).or_default().push_str(&format!("\n{title}"));
            }
            entries.push(Entry::new(PaletteTarget::Site(domain.clone()), title, "", others));
        }
    }
    for entry in entries {
        if let PaletteTarget::Resource(ResourceRef { kind: Kind::Pool, name }) = &entry.goal
            && let Some(domains) = by_pool.get(name.as_str())
        {
            entry.others.push_str(domains);
            entry.others_lower = entry.others.to_lowercase();
        }
    }
}

/// The searchable addresses of each resource: its own, or those of its members.
fn addresses(declared: &Declared) -> BTreeMap<ResourceRef, Vec<String>> {
    let mut found = BTreeMap::new();
    for pool in &declared.pools {
        let member = |member: &MemberSpec| match &member.name {
            Some(name) => format!("{name} {}", member.endpoint()),
            None => member.endpoint(),
        };
        let members = pool.spec.members.iter().map(member);
        let names = pool.spec.dns_members.iter().map(|member| member.host.clone());
        found.insert(reference(Kind::Pool, &pool.name), members.chain(names).collect());
    }
    for server in &declared.virtual_servers {
        let spans = server.spec.listener_spans().into_iter().map(|span| span.to_string());
        found.insert(reference(Kind::VirtualServer, &server.name), spans.collect());
    }
    for group in &declared.traffic_groups {
        let addresses = group.spec.addresses.iter().map(|it| it.address.to_string()).collect();
        found.insert(reference(Kind::TrafficGroup, &group.name), addresses);
    }
    for node in &declared.nodes {
        let of_cluster = std::iter::once(&node.spec.cluster_address);
        let all = of_cluster.chain(&node.spec.api_addresses).cloned().collect::<Vec<_>>();
        found.insert(reference(Kind::Node, &node.name), all);
    }
    found
}

/// The entries that match every word of `typed`, best first, and the total number of matches.
pub(crate) fn find(entries: &[Entry], typed: &str) -> (Vec<SearchResult>, usize) {
    let typed = crate::pasted::half_width(typed).to_lowercase();
    let words: Vec<&str> = typed.split_whitespace().map(searched).collect();
    let fit = |(place, entry): (usize, &Entry)| {
        let (mut rank, mut line) = (0, None);
        for word in &words {
            let (of_word, found_in) = entry.fit(word)?;
            rank += of_word;
            line = line.or(found_in);
        }
        // Rank pages above existing resources, and those above commands that create one.
        let order = match entry.goal {
            PaletteTarget::Page(_) => 0,
            // A site's pool, monitor and certificate often have its name.
            PaletteTarget::Resource(ResourceRef { kind: Kind::Site, .. }) => 1,
            PaletteTarget::Resource(_) | PaletteTarget::Site(_) => 2,
            PaletteTarget::New(_) => 3,
            PaletteTarget::Manual(_) => 4,
        };
        Some(((rank, order, entry.title.len(), place), line))
    };
    let mut found: Vec<_> = entries.iter().enumerate().filter_map(fit).collect();
    found.sort_unstable();
    let shown = found.iter().take(SHOWN_MAX_COUNT);
    let shown = shown.map(|((.., place), line)| entries[*place].shown(*line)).collect();
    (shown, found.len())
}

/// The suggestions for an empty search: resources with problems, then recent destinations, then pages.
pub(crate) fn offered(
    entries: &[Entry],
    status: Option<&ClusterStatus>,
    recent: &[PaletteTarget],
) -> Vec<SearchResult> {
    let mut offered = status.map(wrong).unwrap_or_default();
    let seen = recent.iter().filter_map(|goal| entries.iter().find(|entry| entry.goal == *goal));
    let pages = entries.iter().filter(|entry| matches!(entry.goal, PaletteTarget::Page(_)));
    for entry in seen.chain(pages) {
        if offered.iter().all(|known| known.goal != entry.goal) {
            offered.push(entry.shown(None));
        }
    }
    offered
}

/// Resources with problems, starting with the virtual servers that cannot serve clients.
fn wrong(status: &ClusterStatus) -> Vec<SearchResult> {
    let refusing = unserved(status).into_iter().map(|(name, diagnostic)| {
        let resource = reference(Kind::VirtualServer, &name);
        (resource, diagnostic)
    });
    let named = status.diagnostics.iter().filter(|it| it.severity != Severity::Info);
    let named = named.filter_map(|diagnostic| {
        let subject = diagnostic.resource.as_ref()?;
        let resource = reference(Kind::from_noun(&subject.kind)?, &subject.name);
        Some((resource, diagnostic.clone()))
    });
    let mut found = Vec::<SearchResult>::new();
    for (resource, diagnostic) in refusing.chain(named) {
        let (title, goal) = (resource.name.clone(), PaletteTarget::Resource(resource));
        if found.len() < PROBLEM_MAX_COUNT && found.iter().all(|known| known.goal != goal) {
            found.push(SearchResult { goal, title, note: sentence(&diagnostic), is_wrong: true });
        }
    }
    found
}

#[cfg(test)]
mod tests;
