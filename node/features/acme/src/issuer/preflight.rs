//! Detects challenges that cannot succeed before the CA is contacted. Failed validations count against its rate limits.

use ballast_model::issuance::Order;
use ballast_model::{
    AcmeAccountSpec, ChallengeType, Config, Message, Protocol, VirtualServerSpec, message,
};

use crate::settings::AcmeConfig;

/// The ports on which CAs validate http-01 (RFC 8555 §8.3) and tls-alpn-01 (RFC 8737 §3).
const HTTP_PORT: u16 = 80;
const TLS_PORT: u16 = 443;

/// Why the account's challenge cannot be completed, if that is known in advance. `node` is the name of this node, which
/// would run the DNS hooks.
pub(super) fn reason(
    config: &Config,
    account: &AcmeAccountSpec,
    programs: &AcmeConfig,
    node: &str,
) -> Option<Message> {
    match account.challenge {
        ChallengeType::Http01 if !serves(config, |spec| spec.protocol.is_http()) => Some(message!(
            "acme.no_http_server",
            "http-01 requires a virtual server with protocol http on port 80; create one, or \
             use tls-alpn-01"
        )),
        ChallengeType::TlsAlpn01 if !serves(config, |spec| spec.protocol.ends_tls()) => {
            Some(message!(
                "acme.no_tls_server",
                "tls-alpn-01 requires a virtual server with protocol https or tls on port 443; \
                 create one, or use http-01"
            ))
        }
        ChallengeType::Dns01 if account.use_dns_zones && account.dns.is_none() => None,
        ChallengeType::Dns01 => {
            let hook = account.dns.as_ref().map_or("", |dns| dns.hook.as_str());
            let is_known =
                programs.dns_hooks.contains_key(hook) || programs.rfc2136.contains_key(hook);
            (!is_known).then(|| no_hook(hook, node))
        }
        ChallengeType::Http01 | ChallengeType::TlsAlpn01 => None,
    }
}

/// The message for a DNS provider that is missing from a node's `node.toml`.
pub(super) fn no_hook(hook: &str, node: &str) -> Message {
    message!(
        "acme.dns_provider_missing",
        "node.toml on {node} has no \"{hook}\" in acme.dns_hooks or acme.rfc2136; add it on \
         every node and restart them",
        node,
        hook
    )
}

/// A likely cause of a failed validation. It is only a hint and does not block the order, because the standard port may
/// be forwarded to another one.
pub(super) fn hint(config: &Config, order: &Order) -> Option<Message> {
    let listens = |port: u16, speaks: fn(Protocol) -> bool| {
        serves(config, |spec| {
            speaks(spec.protocol) && spec.sockets().any(|(_, address)| address.port() == port)
        })
    };
    match order.challenge {
        ChallengeType::Http01 if !listens(HTTP_PORT, |it| it == Protocol::Http) => Some(message!(
            "acme.hint_port_80",
            "No virtual server with protocol http listens on port 80, which the CA connects to"
        )),
        ChallengeType::TlsAlpn01 if !listens(TLS_PORT, Protocol::ends_tls) => Some(message!(
            "acme.hint_port_443",
            "No virtual server with protocol https or tls listens on port 443, which the CA \
             connects to"
        )),
        _ => None,
    }
}

fn serves(config: &Config, is_right: impl Fn(&VirtualServerSpec) -> bool) -> bool {
    config.virtual_servers.iter().any(|server| server.spec.enabled && is_right(&server.spec))
}

#[cfg(test)]
mod tests {
    use ballast_model::{AnyDraft, Draft, Edit, PoolSpec};

    use super::*;

    #[test]
    fn challenges_that_cannot_succeed_are_detected_before_ordering() {
        let mut account = AcmeAccountSpec::at("https://ca.test/dir");
        let programs = AcmeConfig::default();
        let why = |config: &Config, account: &AcmeAccountSpec| {
            reason(config, account, &programs, "node-1").unwrap_or_default().text
        };
        let nothing = Config::default();
        assert!(why(&nothing, &account).contains("port 80"));
        let server = VirtualServerSpec::new(Protocol::Http, ([0, 0, 0, 0], 8080).into(), "p");
        let edits = [
            Edit::put(AnyDraft::Pool(Draft::new("p", PoolSpec::default())), "p-uid"),
            Edit::put(AnyDraft::VirtualServer(Draft::new("s", server)), "s-uid"),
        ];
        let served = nothing.edited(&edits, 1, 0).unwrap();
        assert_eq!(why(&served, &account), "");
        account.challenge = ChallengeType::TlsAlpn01;
        assert!(why(&served, &account).contains("port 443"));
        account.challenge = ChallengeType::Dns01;
        assert!(why(&served, &account).contains("node.toml on node-1 has no"));
    }
}
