//! Members that listen on a Unix socket of the node.
//!
//! Invariant: such a member has `path` in place of `address` and `port`. Code that identifies members by socket address
//! gets a placeholder derived from the path, to which nothing can connect.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use serde::{Deserialize, Serialize};

use super::opt_out::PoolSetting;
use super::{AdminState, MemberSpec, PoolSpec, member_address};
use crate::base::settings::is_default;
use crate::base::validate::FieldErrors;
use crate::message;

/// Longest socket path, in bytes: `sun_path` without its terminator.
const PATH_MAX_BYTES: usize = 107;
/// `100::/64`, the discard-only prefix (RFC 6666).
const DISCARD_PREFIX: u128 = 0x100 << 112;

impl MemberSpec {
    /// An enabled member of weight 1 that listens on the Unix socket at `path`.
    pub fn unix(path: &str) -> Self {
        Self { path: Some(path.to_owned()), ..Self::new(placeholder_address(path)) }
    }

    /// Where the member listens, for display: `address:port` or `unix:PATH`.
    pub fn endpoint(&self) -> String {
        match &self.path {
            Some(path) => format!("unix:{path}"),
            None => self.socket_address().to_string(),
        }
    }

    pub(super) fn validate_path(&self, path: &str, errors: &mut FieldErrors) {
        let is_valid = path.len() <= PATH_MAX_BYTES && is_normalized(path) && !path.ends_with('/');
        errors.require(is_valid, "path", "invalid_path", || {
            message!(
                "pool.invalid_socket_path",
                "must be an absolute path of up to {max} bytes without . or .. segments, such as \
                 /run/php/php-fpm.sock",
                max = PATH_MAX_BYTES
            )
        });
        if is_valid && self.name.is_none() {
            crate::base::validate::name(errors, "name", file_name(path));
        }
    }
}

impl PoolSpec {
    /// Whether any member listens on a Unix socket.
    pub fn has_unix_members(&self) -> bool {
        self.members.iter().any(|member| member.path.is_some())
    }

    pub(super) fn validate_unix_members(&self, errors: &mut FieldErrors) {
        errors.require(self.tls.is_none() || !self.has_unix_members(), "tls", "not_allowed", || {
            message!(
                "pool.tls_with_unix_socket",
                "cannot be used with members on Unix sockets, whose traffic never leaves the node"
            )
        });
    }
}

/// The default name of the member at `path`.
pub(super) fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// Whether `path` is absolute and has no control characters and no empty, `.` or `..` segments. It may end in a slash.
pub(super) fn is_normalized(path: &str) -> bool {
    path.starts_with('/')
        && !path.contains("//")
        && !path.chars().any(char::is_control)
        && !path.split('/').any(|segment| matches!(segment, "." | ".."))
}

/// The FNV-1a hash of the path in the discard-only prefix, with port 0. Persistence cookies depend on it, so it must
/// never change.
fn placeholder_address(path: &str) -> SocketAddr {
    let hash = path.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)
    });
    SocketAddr::new(Ipv6Addr::from(DISCARD_PREFIX | u128::from(hash)).into(), 0)
}

/// The serialized form of [`MemberSpec`], which has either `address` and `port`, or `path`.
#[derive(Serialize, Deserialize)]
#[serde(rename = "MemberSpec", expecting = "struct MemberSpec", deny_unknown_fields)]
pub(super) struct MemberDocument {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    #[serde(default, deserialize_with = "some_address", skip_serializing_if = "Option::is_none")]
    address: Option<IpAddr>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    port: Option<u16>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    path: Option<String>,
    #[serde(default = "MemberSpec::default_weight")]
    weight: u16,
    #[serde(default, skip_serializing_if = "is_default")]
    priority: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    connection_limit: Option<u32>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    monitors: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    opt_out: Vec<PoolSetting>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    quic_server_id: Option<u16>,
    #[serde(default)]
    admin_state: AdminState,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    drain_until_ms: Option<u64>,
}

fn some_address<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<IpAddr>, D::Error> {
    member_address(from).map(Some)
}

impl TryFrom<MemberDocument> for MemberSpec {
    type Error = serde::de::value::Error;

    fn try_from(document: MemberDocument) -> Result<Self, Self::Error> {
        use serde::de::Error;
        let address = match (&document.path, document.address, document.port) {
            (None, Some(address), Some(port)) => SocketAddr::new(address, port),
            (None, None, _) => return Err(Error::missing_field("address")),
            (None, _, None) => return Err(Error::missing_field("port")),
            (Some(path), None, None) => placeholder_address(path),
            (Some(_), ..) => {
                return Err(crate::encoding::json::invalid(message!(
                    "pool.path_with_address",
                    "must have either path, or address and port, but not both"
                )));
            }
        };
        Ok(Self {
            name: document.name,
            address: address.ip(),
            port: address.port(),
            path: document.path,
            weight: document.weight,
            priority: document.priority,
            connection_limit: document.connection_limit,
            monitors: document.monitors,
            opt_out: document.opt_out,
            quic_server_id: document.quic_server_id,
            admin_state: document.admin_state,
            drain_until_ms: document.drain_until_ms,
        })
    }
}

impl From<MemberSpec> for MemberDocument {
    fn from(member: MemberSpec) -> Self {
        let has_address = member.path.is_none();
        Self {
            name: member.name,
            address: has_address.then_some(member.address),
            port: has_address.then_some(member.port),
            path: member.path,
            weight: member.weight,
            priority: member.priority,
            connection_limit: member.connection_limit,
            monitors: member.monitors,
            opt_out: member.opt_out,
            quic_server_id: member.quic_server_id,
            admin_state: member.admin_state,
            drain_until_ms: member.drain_until_ms,
        }
    }
}

#[cfg(test)]
mod tests;
