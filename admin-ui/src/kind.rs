//! Resource kinds in the console: their names, the URLs of their pages, and the roles that may change them.

use ballast_model::{Kind, Role};

use crate::i18n::{self, say, tr};

/// The singular name for use in a sentence, the plural name for headings, and a description of the kind's purpose.
fn texts(kind: Kind) -> (&'static str, &'static str, &'static str) {
    match kind {
        Kind::AcmeAccount => (
            "ACME account",
            tr!("ACME accounts"),
            tr!("An ACME account lets the cluster obtain and renew certificates automatically."),
        ),
        Kind::Certificate => (
            "certificate",
            tr!("Certificates"),
            tr!("A certificate and its private key let a virtual server terminate TLS."),
        ),
        Kind::CredentialSet => (
            "credential set",
            tr!("Credential sets"),
            tr!(
                "A credential set holds the users and API keys for basic authentication and API key authentication."
            ),
        ),
        Kind::IdentityProvider => (
            "identity provider",
            tr!("Identity providers"),
            tr!("An identity provider enables single sign-on (SSO) with LDAP or OpenID Connect."),
        ),
        Kind::JwtProvider => (
            "JWT provider",
            tr!("JWT providers"),
            tr!("A JWT provider issues the tokens that policies validate."),
        ),
        Kind::Monitor => (
            "monitor",
            tr!("Monitors"),
            tr!("A monitor runs health checks against the members of a pool."),
        ),
        Kind::Node => {
            ("node", tr!("Nodes"), tr!("Nodes are the machines that make up the cluster."))
        }
        Kind::Policy => (
            "policy",
            tr!("Policies"),
            tr!("A policy is a list of rules that route, redirect, rate-limit or modify requests."),
        ),
        Kind::Pool => (
            "pool",
            tr!("Pools"),
            tr!(
                "A pool is a group of backend servers and the algorithm that balances load across them."
            ),
        ),
        Kind::Region => {
            ("region", tr!("Regions"), tr!("A region is a named IP list that policies can match."))
        }
        Kind::WafRuleSet => (
            "WAF rule set",
            tr!("WAF rule sets"),
            tr!(
                "A WAF rule set holds ModSecurity rules, such as the OWASP Core Rule Set. Virtual servers use it in their WAF filter."
            ),
        ),
        Kind::BgpPeer => (
            "BGP peer",
            tr!("BGP peers"),
            tr!(
                "A BGP peer is a router that the nodes announce addresses to. To use it, turn on BGP in a traffic group."
            ),
        ),
        Kind::DnsZone => (
            "DNS zone",
            tr!("DNS zones"),
            tr!("A DNS zone is a domain that you delegate to the nodes. It contains global names."),
        ),
        Kind::GlobalName => (
            "global name",
            tr!("Global names"),
            tr!("A global name is a DNS name that resolves to the best healthy site."),
        ),
        Kind::GlobalSite => (
            "global site",
            tr!("Global sites"),
            tr!("A global site is a data center that global names can send clients to."),
        ),
        Kind::Mesh => (
            "mesh",
            tr!("Mesh settings"),
            tr!("A mesh has the certificate authority (CA) that gives workloads their identities."),
        ),
        Kind::MeshService => (
            "mesh service",
            tr!("Mesh services"),
            tr!(
                "A mesh service is an identity for workloads, with the rules for who may call them."
            ),
        ),
        Kind::Script => (
            "script",
            tr!("Scripts"),
            tr!(
                "A script is Lua code that inspects, modifies or responds to connections and HTTP requests."
            ),
        ),
        Kind::Token => {
            ("token", tr!("Tokens"), tr!("A token gives scripts and tools access to the API."))
        }
        Kind::TrafficGroup => (
            "traffic group",
            tr!("Traffic groups"),
            tr!(
                "A traffic group is a set of floating IP addresses (VIPs) that fail over together."
            ),
        ),
        Kind::User => ("user", tr!("Users"), tr!("Users sign in with a username and a password.")),
        Kind::VirtualServer => (
            "virtual server",
            tr!("Virtual servers"),
            tr!("A virtual server is the address and port that clients connect to."),
        ),
    }
}

/// The singular name of a kind, for use in a sentence. The API's messages use the same translation.
pub(crate) fn one(kind: Kind) -> &'static str {
    i18n::lookup("kinds", kind.singular()).unwrap_or(texts(kind).0)
}

/// The plural name of a kind, for headings.
pub(crate) fn many(kind: Kind) -> &'static str {
    texts(kind).1
}

/// A short description of a kind's purpose.
pub(crate) fn purpose(kind: Kind) -> &'static str {
    texts(kind).2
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
