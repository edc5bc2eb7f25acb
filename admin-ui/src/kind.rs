//! Resource kinds in the console: their names and symbols, the URLs of their pages, and the roles that may change them.

use ballast_model::{Kind, Role};

use crate::i18n::{self, say, tr};
use crate::symbol::Symbol;

/// The singular name for use in a sentence, the plural name for headings, a description of the purpose, and the symbol.
#[expect(clippy::too_many_lines, reason = "a table")]
fn describe(kind: Kind) -> (&'static str, &'static str, &'static str, Symbol) {
    match kind {
        Kind::AcmeAccount => (
            "ACME account",
            tr!("ACME accounts"),
            tr!("An ACME account lets the cluster obtain and renew certificates automatically."),
            Symbol::Path(
                "M8 1.75 13.5 4v4c0 3-2.25 5.25-5.5 6.25C4.75 13.25 2.5 11 2.5 8V4ZM5.5 8l2 2 3.25-3.5",
            ),
        ),
        Kind::Certificate => (
            "certificate",
            tr!("Certificates"),
            tr!("A certificate and its private key let a virtual server terminate TLS."),
            Symbol::Path("M8 1.75a4 4 0 1 0 0 8 4 4 0 0 0 0-8M5.5 9.25l-1 5L8 12.5l3.5 1.75-1-5"),
        ),
        Kind::CredentialSet => (
            "credential set",
            tr!("Credential sets"),
            tr!(
                "A credential set holds the users and API keys for basic authentication and API key authentication."
            ),
            Symbol::Path("M3 7h10v7H3ZM5 7V5a3 3 0 0 1 6 0v2M8 9.5v2"),
        ),
        Kind::IdentityProvider => (
            "identity provider",
            tr!("Identity providers"),
            tr!("An identity provider enables single sign-on (SSO) with LDAP or OpenID Connect."),
            Symbol::Path(
                "M1.75 3.5h12.5v9H1.75ZM5.5 6a1.5 1.5 0 1 0 0 3 1.5 1.5 0 0 0 0-3M9.5 6.5h3M9.5 9h3",
            ),
        ),
        Kind::JwtProvider => (
            "JWT provider",
            tr!("JWT providers"),
            tr!("A JWT provider issues the tokens that policies validate."),
            Symbol::Path("M2 6V3.5h12V6a2 2 0 0 0 0 4v2.5H2V10a2 2 0 0 0 0-4M8 6v4"),
        ),
        Kind::Monitor => (
            "monitor",
            tr!("Monitors"),
            tr!("A monitor runs health checks against the members of a pool."),
            Symbol::Path("M1.5 8.5h3l1.75-5 3 9 1.75-4h3.5"),
        ),
        Kind::Node => (
            "node",
            tr!("Nodes"),
            tr!("Nodes are the machines that make up the cluster."),
            Symbol::Nodes,
        ),
        Kind::Policy => (
            "policy",
            tr!("Policies"),
            tr!("A policy is a list of rules that route, redirect, rate-limit or modify requests."),
            Symbol::Policies,
        ),
        Kind::Pool => (
            "pool",
            tr!("Pools"),
            tr!(
                "A pool is a group of backend servers and the algorithm that balances load across them."
            ),
            Symbol::Pools,
        ),
        Kind::Region => (
            "region",
            tr!("Regions"),
            tr!("A region is a named IP list that policies can match."),
            Symbol::Regions,
        ),
        Kind::WafRuleSet => (
            "WAF rule set",
            tr!("WAF rule sets"),
            tr!(
                "A WAF rule set holds ModSecurity rules, such as the OWASP Core Rule Set. Virtual servers use it in their WAF filter."
            ),
            Symbol::Path("M2 3h12v10H2ZM2 6.3h12M2 9.7h12M8 3v3.3M5 6.3v3.4M11 6.3v3.4M8 9.7V13"),
        ),
        Kind::BgpPeer => (
            "BGP peer",
            tr!("BGP peers"),
            tr!(
                "A BGP peer is a router that the nodes announce addresses to. To use it, turn on BGP in a traffic group."
            ),
            Symbol::Map,
        ),
        Kind::DnsZone => (
            "DNS zone",
            tr!("DNS zones"),
            tr!("A DNS zone is a domain that you delegate to the nodes. It contains global names."),
            Symbol::Language,
        ),
        Kind::GlobalName => (
            "global name",
            tr!("Global names"),
            tr!("A global name is a DNS name that resolves to the best healthy location."),
            Symbol::Language,
        ),
        Kind::GlobalSite => (
            "location",
            tr!("Locations"),
            tr!("A location is a data center that global names can send clients to."),
            Symbol::Regions,
        ),
        Kind::Mesh => (
            "mesh",
            tr!("Mesh settings"),
            tr!("A mesh has the certificate authority (CA) that gives workloads their identities."),
            Symbol::Mesh,
        ),
        Kind::MeshService => (
            "mesh service",
            tr!("Mesh services"),
            tr!(
                "A mesh service is an identity for workloads, with the rules for who may call them."
            ),
            Symbol::Mesh,
        ),
        Kind::BackupSchedule => (
            "backup schedule",
            tr!("Backup schedules"),
            tr!("A backup schedule stores encrypted backups in a directory or an S3 bucket."),
            Symbol::Path("M2 3h12v3H2ZM3 6v7h10V6M6.5 9h3"),
        ),
        Kind::DiscoverySource => (
            "discovery source",
            tr!("Discovery sources"),
            tr!(
                "A discovery source is a Consul catalog, or a Docker or Podman engine, that pools take their members from."
            ),
            Symbol::Search,
        ),
        Kind::Notifier => (
            "notifier",
            tr!("Notifiers"),
            tr!("A notifier sends problems, recoveries and failovers by email or webhook."),
            Symbol::Path("M4 11V7a4 4 0 0 1 8 0v4l1.5 1.5h-11ZM6.5 14.5h3"),
        ),
        Kind::Script => (
            "script",
            tr!("Scripts"),
            tr!(
                "A script is Lua code that inspects, modifies or responds to connections and HTTP requests."
            ),
            Symbol::Path("M5 4.5 1.5 8 5 11.5M11 4.5 14.5 8 11 11.5M9 3 7 13"),
        ),
        Kind::Site => (
            "site",
            tr!("Sites"),
            tr!("A site is a set of domains with its own certificate, protection and routes."),
            Symbol::Language,
        ),
        Kind::Team => (
            "team",
            tr!("Teams"),
            tr!("A team is given domains, ports, shared virtual servers and quotas."),
            Symbol::Users,
        ),
        Kind::Token => (
            "token",
            tr!("Tokens"),
            tr!("A token gives scripts and tools access to the API."),
            Symbol::Path("M5.25 7a3 3 0 1 0 0 6 3 3 0 0 0 0-6M7.5 7.9l6-5.9M11 4.5l1.75 1.75"),
        ),
        Kind::TrafficGroup => (
            "traffic group",
            tr!("Traffic groups"),
            tr!(
                "A traffic group is a set of floating IP addresses (VIPs) that fail over together."
            ),
            Symbol::HighAvailability,
        ),
        Kind::User => (
            "user",
            tr!("Users"),
            tr!("Users sign in with a username and a password."),
            Symbol::Users,
        ),
        Kind::VirtualServer => (
            "virtual server",
            tr!("Virtual servers"),
            tr!("A virtual server is the address and port that clients connect to."),
            Symbol::VirtualServers,
        ),
    }
}

/// The singular name of a kind, for use in a sentence. The API's messages use the same translation.
pub(crate) fn one(kind: Kind) -> &'static str {
    i18n::lookup("kinds", kind.singular()).unwrap_or(describe(kind).0)
}

/// The plural name of a kind, for headings.
pub(crate) fn many(kind: Kind) -> &'static str {
    describe(kind).1
}

/// A short description of a kind's purpose.
pub(crate) fn purpose(kind: Kind) -> &'static str {
    describe(kind).2
}

/// The symbol of a kind.
pub(crate) fn symbol_of(kind: Kind) -> Symbol {
    describe(kind).3
}

/// The label of the button that creates a resource of this kind.
pub(crate) fn new_text(kind: Kind) -> String {
    let one = one(kind);
    crate::format::spaced(&say!("New {one}", one))
}

/// The kind and name of a resource, such as "pool web".
pub(crate) fn title(kind: Kind, name: &str) -> String {
    let one = one(kind);
    format!("{one} {name}")
}

/// The URL path of a kind's list page.
pub(crate) fn list_path(kind: Kind) -> String {
    match kind {
        Kind::TrafficGroup => "/ha".to_owned(),
        _ => format!("/{}", kind.plural()),
    }
}

/// The URL path of a resource's page.
pub(crate) fn path(kind: Kind, name: &str) -> String {
    format!("/{}/{name}", kind.plural())
}

/// The role required to create, change and delete resources of this kind.
pub(crate) fn writer(kind: Kind) -> Role {
    if kind.is_declarable() { Role::Editor } else { Role::Admin }
}

/// Whether the console can create resources of this kind. Nodes are created by joining the cluster.
pub(crate) fn can_be_created(kind: Kind) -> bool {
    kind != Kind::Node
}

#[cfg(test)]
mod tests;
