//! What requests and answers of the API hold beyond the resources themselves.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::base::resource::{Resource, ResourceRef};
use crate::plan::Plan;
use crate::spec::node::NodeRole;
use crate::spec::token::TokenSpec;
use crate::spec::user::Role;

pub use self::alone::{ContinueAloneReport, ContinueAloneRequest};
pub use self::steps::ClusterStep;

mod alone;
pub mod backup;
pub mod event;
pub mod history;
#[cfg(feature = "openapi")]
pub(crate) mod kind_schemas;
pub mod member_wait;
pub mod monitor_test;
pub mod problem;
pub mod requests;
pub mod server_test;
pub mod servers;
pub mod sign_in;
mod steps;
pub mod tail;

pub use crate::config::indexed::IndexedResource;

/// One page of a list.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Page<T> {
    /// The resources, in the requested order.
    pub items: Vec<T>,
    /// Total number of matches across all pages.
    pub total: usize,
    /// The `cursor` value for the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
}

/// All resources and their references, for search and dependency lookups: `GET /resources`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ResourceIndex {
    /// The configuration index.
    pub index: u64,
    /// The resources, sorted by kind and name.
    pub items: Vec<IndexedResource>,
}

/// The revision that an `ETag` of a resource stands for, as it was given out or as a proxy made it when it
/// compressed the answer: nginx writes `W/"69"`, Apache `"69-gzip"`. The resource is the same in any encoding.
pub fn revision_of_etag(tag: &str) -> Option<u64> {
    let tag = tag.trim();
    let tag = tag.strip_prefix("W/").unwrap_or(tag).strip_prefix('"')?.strip_suffix('"')?;
    tag.split_once('-').map_or(tag, |(revision, _encoding)| revision).parse().ok()
}

/// Sign-in credentials: `POST /sessions`.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Credentials {
    /// The username.
    pub username: String,
    /// The password.
    pub password: String,
    /// A 2FA code or a recovery code, if the user has 2FA enabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
}

/// The caller's own account: `GET /account`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AccountInfo {
    /// The username, or `token/<name>`.
    pub user: String,
    /// The caller's role.
    pub role: Role,
    /// Labels such as `team=web`. The caller is limited to resources that have one of them. Empty means no limit.
    #[serde(default)]
    pub scope: Vec<String>,
    /// Whether Ballast manages the password and 2FA. For SSO users, the identity provider does.
    pub is_local: bool,
    /// When 2FA was enabled, in ms since the Unix epoch. Absent if it is not enabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub second_factor_since_ms: Option<u64>,
    /// Number of unused recovery codes.
    #[serde(default)]
    pub recovery_code_count: usize,
    /// Whether the caller is required to use 2FA.
    #[serde(default)]
    pub second_factor_required: bool,
}

/// A request to change the caller's password: `PUT /account/password`.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct PasswordChange {
    /// The current password.
    pub old_password: String,
    /// The new password.
    pub new_password: String,
}

/// A request to set up or disable 2FA: `POST /account/totp`, `POST /account/totp/disable`.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SecondFactorRequest {
    /// The caller's password.
    pub password: String,
    /// A current 2FA code or a recovery code, if 2FA is already enabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
}

/// A new TOTP secret, to be confirmed with its first code. It is shown only once, and nothing is stored yet.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SecondFactorOffer {
    /// The URI to encode as a QR code for authenticator apps.
    pub otpauth_uri: String,
    /// The same secret, for manual entry.
    pub secret: String,
    /// The value to send back with the first code.
    pub enrolment: String,
}

/// A request to complete 2FA setup: `POST /account/totp/confirm`.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SecondFactorConfirmation {
    /// The `enrolment` value that was returned with the secret.
    pub enrolment: String,
    /// The code shown by the authenticator app.
    pub code: String,
}

/// Requirements for all accounts: `GET /account-rules`, `PUT /account-rules`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct AccountRules {
    /// Users with this role or higher must use 2FA. If absent, only users with `second_factor_required` must.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub second_factor_role: Option<Role>,
}

/// Single-use codes for signing in after the 2FA device is lost. They are shown only once.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RecoveryCodes {
    /// The recovery codes.
    pub recovery_codes: Vec<String>,
}

/// A request to create the first administrator: `POST /setup`.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SetupRequest {
    /// The one-time setup code printed at first start.
    pub code: String,
    /// The administrator's username.
    pub username: String,
    /// The administrator's password.
    pub password: String,
}

/// Whether the first administrator has yet to be created: `GET /setup`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SetupState {
    /// True until the setup code is used.
    pub required: bool,
}

/// The current session.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SessionInfo {
    /// The username, or `token/<name>`.
    pub user: String,
    /// The user's role.
    pub role: Role,
    /// When the session expires, in ms since the Unix epoch. Absent if it does not expire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at_ms: Option<u64>,
    /// The value to send in `X-CSRF-Token` with every change when authenticating with the session cookie.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub csrf_token: Option<String>,
}

/// What a Kubernetes controller says about itself: `POST /controllers/{name}/report`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ControllerReport {
    /// Why it cannot update its resources. Absent if it works.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// Options for draining a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct DrainRequest {
    /// Seconds until the remaining sessions are closed. If absent, there is no deadline.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_s: Option<u64>,
}

/// A request for a join token: `POST /cluster/join-tokens`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct JoinTokenRequest {
    /// The role of the new node.
    pub role: NodeRole,
}

/// A join token for `ballastd join --token`. It is shown only once.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct JoinTokenInfo {
    /// The token. It contains the ticket ID, the secret and the fingerprint of the cluster CA.
    pub token: String,
    /// The role of the new node.
    pub role: NodeRole,
    /// When the token expires, in ms since the Unix epoch.
    pub expires_at_ms: u64,
    /// Cluster addresses of the existing nodes, for `--peer`.
    pub peers: Vec<String>,
}

/// Information about the cluster: `GET /cluster`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClusterInfo {
    /// The cluster name.
    pub name: String,
    /// A random identifier.
    pub uid: String,
    /// The certificate of the cluster's certificate authority (CA), in PEM format.
    pub ca_certificate_pem: String,
    /// The SHA-256 fingerprint of the CA certificate, in hexadecimal.
    pub ca_fingerprint_sha256: String,
    /// The node that served this request.
    pub answered_by: String,
    /// The name of the leader, as known to the responding node.
    pub leader: Option<String>,
    /// Whether the configuration can currently be changed.
    pub writable: bool,
    /// The configured nodes.
    pub nodes: Vec<ClusterNode>,
    /// Nodes that were dropped when the cluster continued alone, and have not rejoined.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dropped_nodes: Vec<ClusterNode>,
    /// Number of unused join tokens.
    pub join_tokens: usize,
    /// Membership changes and key rotations in progress.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<ClusterStep>,
}

/// A node in the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClusterNode {
    /// The node's name.
    pub name: String,
    /// The node ID.
    pub node_id: u64,
    /// The node's role.
    pub role: NodeRole,
    /// Whether the node votes. A node that has just joined does not vote yet.
    pub voter: bool,
    /// The `host:port` at which other nodes reach this node.
    pub cluster_address: String,
    /// The `host:port` addresses of the node's API.
    pub api_addresses: Vec<String>,
}

/// The result of `POST /apply`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ApplyReport {
    /// Whether anything was written. False for a dry run, or if there were no changes.
    pub applied: bool,
    /// The index of the change, or of the current configuration if nothing was written.
    pub index: u64,
    /// The changes that were made, or that a dry run would make.
    pub plan: Plan,
}

/// A change awaiting confirmation (confirmed commit): `GET /unconfirmed`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct UnconfirmedChange {
    /// The index of the change.
    pub change: u64,
    /// Who made the change.
    pub actor: String,
    /// When the change was made, in ms since the Unix epoch.
    pub at_ms: u64,
    /// Time left until automatic rollback, in ms, as measured by the responding node.
    pub left_ms: u64,
    /// Number of affected resources.
    pub resource_count: usize,
    /// The first 100 affected resources.
    pub resources: Vec<ResourceRef>,
    /// Whether the cluster checks the traffic, and confirms or rolls back the change accordingly.
    #[serde(default)]
    pub auto_confirm: bool,
    /// The first 100 affected resources with later changes that a rollback also reverts, such as the author's own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changed_since: Vec<ResourceRef>,
}

/// A newly created API token and its secret, which is shown only once.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NewToken {
    /// The token.
    #[serde(flatten)]
    pub token: Resource<TokenSpec>,
    /// The value to send in `Authorization: Bearer`.
    pub secret: String,
}

/// Shows no secret when printed for debugging.
macro_rules! debug_without_secrets {
    ($( $type:ident: $($shown:ident),* ; )*) => { $(
        impl fmt::Debug for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(stringify!($type))
                    $( .field(stringify!($shown), &self.$shown) )*
                    .finish_non_exhaustive()
            }
        }
    )* };
}

debug_without_secrets! {
    Credentials: username;
    JoinTokenInfo: role, expires_at_ms, peers;
    NewToken: token;
    PasswordChange: ;
    RecoveryCodes: ;
    SecondFactorConfirmation: ;
    SecondFactorOffer: ;
    SecondFactorRequest: ;
    SessionInfo: user, role, expires_at_ms;
    SetupRequest: username;
}
