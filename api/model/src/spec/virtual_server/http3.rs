//! HTTP/3 (RFC 9114) with clients.

use super::{Protocol, VirtualServerSpec};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::tls::TlsVersion;

/// 30 days.
const ALT_SVC_MAX_AGE_MAX_S: u32 = 30 * 86_400;

/// QUIC settings for HTTP/3 clients. Changes apply to new connections.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuicSettings {
    /// Whether returning clients can send requests before the handshake is complete (0-RTT), at the risk that an attacker
    /// makes a `GET` run twice. `GET`, `HEAD` and `OPTIONS` requests without a body are forwarded at once with
    /// `Early-Data: 1` (RFC 8470). All others wait for the handshake. Has no effect for server names that request client
    /// certificates.
    pub early_data: bool,
    /// When clients must prove their address with a Retry packet before the handshake, which costs one round trip.
    #[field(default = QuicRetry::Auto)]
    pub retry: QuicRetry,
    /// How long clients remember that HTTP/3 is available, in seconds. Set to 0 to send no `Alt-Svc` header.
    #[field(default = 86_400, range = 0..=ALT_SVC_MAX_AGE_MAX_S)]
    pub alt_svc_max_age_s: u32,
    /// UDP port to advertise in `Alt-Svc`, if a device in front of Ballast translates ports. If omitted, it is the port
    /// that the client connected to.
    #[field(range = 1..=u16::MAX)]
    #[schema(value_type = Option<crate::base::schema::Port>)]
    pub alt_svc_port: Option<u16>,
}

/// When QUIC clients must prove their address with a Retry packet (RFC 9000 §8.1.2).
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum QuicRetry {
    /// While many handshakes are incomplete, or if the virtual server has `source_limits`, `connection_rules` or
    /// `connection_scripts`.
    #[default]
    Auto,
    /// For every connection.
    Always,
}

impl VirtualServerSpec {
    /// Whether it serves HTTP/3.
    pub fn has_http3(&self) -> bool {
        self.protocol == Protocol::Https && self.http.http3
    }

    pub(super) fn validate_http3(&self, errors: &mut FieldErrors) {
        if !self.http.http3 {
            return;
        }
        errors.within("http", |errors| {
            errors.require(self.protocol == Protocol::Https, "http3", "not_allowed", || {
                message!(
                    "field.requires_value",
                    "is only allowed when {field} is {value}",
                    field = "protocol",
                    value = "https"
                )
            });
            let has_tls13 = self.tls.as_ref().is_none_or(|it| it.max_version == TlsVersion::Tls13);
            errors.require(has_tls13, "http3", "not_allowed", || {
                message!(
                    "virtual_server.http3_needs_tls13",
                    "requires TLS 1.3; set tls.max_version to 1.3"
                )
            });
            errors.require(self.accept_proxy_protocol.is_none(), "http3", "not_allowed", || {
                message!(
                    "virtual_server.http3_with_proxy_protocol",
                    "cannot be used with accept_proxy_protocol, because QUIC has no PROXY header; \
                     use a separate virtual server for clients that connect directly"
                )
            });
        });
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::base::resource::Spec;
    use crate::spec::virtual_server::Transport;

    fn spec(more: &Value) -> VirtualServerSpec {
        let mut spec = json!({
            "protocol": "https", "addresses": ["192.0.2.1"], "ports": [443], "pool": "web",
            "certificates": ["site"], "http": { "http3": true },
        });
        spec.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        serde_json::from_value(spec).unwrap()
    }

    fn invalid_fields(spec: &VirtualServerSpec) -> Vec<String> {
        let mut errors = FieldErrors::default();
        spec.validate(&mut errors);
        errors.into_vec().into_iter().map(|error| error.pointer).collect()
    }

    #[test]
    fn http3_adds_the_udp_port() {
        let spec = spec(&json!({}));
        assert_eq!(invalid_fields(&spec), [""; 0]);
        let address = "192.0.2.1:443".parse().unwrap();
        let sockets: Vec<_> = spec.sockets().collect();
        assert_eq!(sockets, [(Transport::Tcp, address), (Transport::Udp, address)]);
        assert_eq!((spec.socket_spans().count(), spec.listener_cost()), (2, 2));
    }

    #[test]
    fn settings_that_quic_cannot_honor_are_rejected() {
        for more in [
            json!({ "protocol": "http", "certificates": [] }),
            json!({ "tls": { "max_version": "1.2" } }),
            json!({ "accept_proxy_protocol": { "trusted_sources": ["10.0.0.0/8"] } }),
        ] {
            let fields = invalid_fields(&spec(&more));
            assert!(matches!(&fields[..], [one] if one.ends_with("/http/http3")), "{fields:?}");
        }
    }
}
