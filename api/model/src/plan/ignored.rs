//! Warns of settings for a protocol that the virtual server does not use. They are valid, but have no effect.

use super::Warning;
use crate::base::kind::Kind;
use crate::config::AnyDraft;
use crate::message;
use crate::spec::virtual_server::{HttpSettings, Protocol, QuicSettings, TcpSettings, UdpSettings};

pub(super) fn warnings(draft: &AnyDraft) -> Vec<Warning> {
    let AnyDraft::VirtualServer(draft) = draft else { return Vec::new() };
    let spec = &draft.spec;
    let used = match spec.protocol {
        Protocol::Http | Protocol::Https => "http",
        Protocol::Tcp | Protocol::Tls | Protocol::TlsPassthrough => "tcp",
        Protocol::Udp => "udp",
    };
    let sections = [
        ("http", spec.http != HttpSettings::default()),
        ("tcp", spec.tcp != TcpSettings::default() && spec.tls_passthrough.is_none()),
        ("udp", spec.udp != UdpSettings::default()),
    ];
    let ignored = sections.into_iter().filter(|(section, is_set)| *is_set && *section != used);
    let warn = |(section, _): (&str, bool)| {
        let message = message!(
            "plan.settings_ignored",
            "the {section} settings have no effect with protocol {protocol}; use the {used} settings",
            section,
            protocol = spec.protocol.as_str(),
            used
        );
        Warning::about("settings_ignored", Kind::VirtualServer, &draft.name, message)
    };
    let is_quic_unused =
        used == "http" && !spec.http.http3 && spec.http.quic != QuicSettings::default();
    let quic = is_quic_unused.then(|| {
        let message = message!(
            "plan.quic_ignored",
            "the http.quic settings have no effect unless http.http3 is set"
        );
        Warning::about("settings_ignored", Kind::VirtualServer, &draft.name, message)
    });
    ignored.map(warn).chain(quic).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn settings_of_another_protocol_get_a_warning() {
        for (protocol, section, settings, count) in [
            ("http", "tcp", json!({ "keep_alive_s": 60 }), 1),
            ("tcp", "tcp", json!({ "keep_alive_s": 60 }), 0),
            ("tcp", "http", json!({ "via": false }), 1),
            ("tcp", "http", json!(HttpSettings::default()), 0),
            ("tcp", "udp", json!({ "responses": 0 }), 1),
            ("https", "http", json!({ "quic": { "early_data": true } }), 1),
            ("https", "http", json!({ "quic": { "early_data": true }, "http3": true }), 0),
        ] {
            let spec = json!({ "protocol": protocol, "addresses": [], section: settings });
            let draft =
                AnyDraft::from_value(Kind::VirtualServer, json!({ "name": "a", "spec": spec }));
            assert_eq!(warnings(&draft.unwrap()).len(), count, "{protocol} {section}");
        }
    }
}
