//! What requests and answers of the API hold beyond the resources themselves.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::config::Kind;
use crate::plan::Plan;
use crate::resource::{Labels, Resource, ResourceRef};
use crate::spec::node::NodeRole;
use crate::spec::token::TokenSpec;
use crate::spec::user::Role;

pub use self::alone::{ContinueAloneReport, ContinueAloneRequest};
pub use self::steps::ClusterStep;

mod alone;
mod steps;

/// One page of a list.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Page<T> {
    /// The resources, in the order asked for.
    pub items: Vec<T>,
    /// How many match on all pages together.
    pub total: usize,
    /// What to send as `cursor` for the next page; absent on the last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
}

/// Every resource with what it names: `GET /resources`. Enough to search, and to see who uses what.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ResourceIndex {
    /// The index of the configuration.
    pub index: u64,
    /// The resources, by kind and name.
    pub items: Vec<IndexedResource>,
}

/// A resource without what it declares.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct IndexedResource {
    /// Its kind.
    pub kind: Kind,
    /// Its name.
    pub name: String,
    /// Free text.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub description: String,
    /// Free key/value pairs that select resources.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// The Raft index that last changed it.
    pub revision: u64,
    /// When it last changed, in milliseconds since the Unix epoch.
    pub updated_at_ms: u64,
    /// The resources that it names, each once.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub uses: Vec<ResourceRef>,
}

/// The revision that an `ETag` of a resource stands for, as it was given out or as a proxy made it when it
/// compressed the answer: nginx writes `W/"69"`, Apache `"69-gzip"`. The resource is the same in any encoding.
pub fn revision_of_etag(tag: &str) -> Option<u64> {
    let tag = tag.trim();
    let tag = tag.strip_prefix("W/").unwrap_or(tag).strip_prefix('"')?.strip_suffix('"')?;
    tag.split_once('-').map_or(tag, |(revision, _encoding)| revision).parse().ok()
}

/// Whom to sign in: `POST /sessions`.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Credentials {
    /// The user.
    pub username: String,
    /// The password.
    pub password: String,
    /// A code of the second factor, or a recovery code, where the user has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
}

/// The caller's own account: `GET /account`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AccountInfo {
    /// The user, or `token/<name>`.
    pub user: String,
    /// What the caller may do.
    pub role: Role,
    /// Labels such as `team=web`: the caller has only resources with one of them. Empty: all.
    #[serde(default)]
    pub scope: Vec<String>,
    /// Whether the password and the second factor are kept here; those of other people are their identity provider's.
    pub is_local: bool,
    /// Since when there is a second factor, in ms since the Unix epoch. Absent: there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub second_factor_since_ms: Option<u64>,
    /// How many recovery codes are left.
    #[serde(default)]
    pub recovery_code_count: usize,
    /// Whether the caller has to have a second factor.
    #[serde(default)]
    pub second_factor_required: bool,
}

/// Gives the caller another password: `PUT /account/password`.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct PasswordChange {
    /// The present password.
    pub old_password: String,
    /// The one from now on.
    pub new_password: String,
}

/// Begins or ends a second factor: `POST /account/totp`, `POST /account/totp/disable`.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SecondFactorRequest {
    /// The caller's password.
    pub password: String,
    /// A code of the second factor that is there, or a recovery code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
}

/// A second factor that waits for its first code. Shown once; nothing is stored yet.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SecondFactorOffer {
    /// What apps read from a QR code.
    pub otpauth_uri: String,
    /// The same secret for typing.
    pub secret: String,
    /// What to send back with the first code.
    pub enrolment: String,
}

/// The first code of a new second factor: `POST /account/totp/confirm`.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SecondFactorConfirmation {
    /// What came with the secret.
    pub enrolment: String,
    /// The code that the app shows.
    pub code: String,
}

/// What accounts have to keep to: `GET /account-rules`, `PUT /account-rules`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct AccountRules {
    /// Users with this role or a greater one need a second factor. Absent: only those whose `second_factor_required`
    /// says so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub second_factor_role: Option<Role>,
}

/// Codes for the day on which the second factor is lost; each works once. Shown once.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RecoveryCodes {
    /// The codes.
    pub recovery_codes: Vec<String>,
}

/// Makes the first administrator: `POST /setup`.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SetupRequest {
    /// The one-time code that the first start printed.
    pub code: String,
    /// The user to make.
    pub username: String,
    /// The user's password.
    pub password: String,
}

/// Whether the cluster waits for its first administrator: `GET /setup`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SetupState {
    /// True until the setup code is used.
    pub required: bool,
}

/// Who is signed in.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SessionInfo {
    /// The user, or `token/<name>`.
    pub user: String,
    /// What the user may do.
    pub role: Role,
    /// When it ends, in ms since the Unix epoch. Absent: never by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at_ms: Option<u64>,
    /// What to send as `X-CSRF-Token` with every change, where the session's cookie is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub csrf_token: Option<String>,
}

/// How a member is to be drained.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct DrainRequest {
    /// When the last sessions are cut, in seconds from now. Absent: never.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_s: Option<u64>,
}

/// Asks for leave to join: `POST /cluster/join-tokens`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct JoinTokenRequest {
    /// What the node will do.
    pub role: NodeRole,
}

/// Leave to join, for `ballastd join --token`. Shown once.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct JoinTokenInfo {
    /// The token: it names the ticket, its secret and the fingerprint of the cluster's authority.
    pub token: String,
    /// What the node will do.
    pub role: NodeRole,
    /// When it expires, in ms since the Unix epoch.
    pub expires_at_ms: u64,
    /// Where the present nodes can be reached, for `--peer`.
    pub peers: Vec<String>,
}

/// What the cluster knows of itself: `GET /cluster`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClusterInfo {
    /// Its name.
    pub name: String,
    /// A random identifier.
    pub uid: String,
    /// Its certificate authority, in PEM.
    pub ca_certificate_pem: String,
    /// SHA-256 of that, in hexadecimal.
    pub ca_fingerprint_sha256: String,
    /// The node that answers.
    pub answered_by: String,
    /// The leader's name, as the answering node knows it.
    pub leader: Option<String>,
    /// Whether the configuration can be changed now.
    pub writable: bool,
    /// The nodes, as declared.
    pub nodes: Vec<ClusterNode>,
    /// Nodes that were dropped when the cluster continued alone, and have not rejoined.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dropped_nodes: Vec<ClusterNode>,
    /// How many join tokens wait to be used.
    pub join_tokens: usize,
    /// What is under way with its nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<ClusterStep>,
}

/// A node as the cluster knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClusterNode {
    /// Its name.
    pub name: String,
    /// Its number.
    pub node_id: u64,
    /// What it does.
    pub role: NodeRole,
    /// Whether it votes; a node that has just joined does not yet.
    pub voter: bool,
    /// `host:port` where the other nodes reach it.
    pub cluster_address: String,
    /// `host:port` of its API.
    pub api_addresses: Vec<String>,
}

/// What `POST /apply` did.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ApplyReport {
    /// Whether anything was written: false for a dry run, and where nothing was to change.
    pub applied: bool,
    /// The index of the change, or of the configuration that was left as it is.
    pub index: u64,
    /// What changed, or would.
    pub plan: Plan,
}

/// A change that waits to be confirmed: `GET /unconfirmed`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct UnconfirmedChange {
    /// Its index.
    pub change: u64,
    /// Who made it.
    pub actor: String,
    /// When, in ms since the Unix epoch.
    pub at_ms: u64,
    /// How long it still waits, as the answering node counts, in ms.
    pub left_ms: u64,
    /// How many resources it touched.
    pub resource_count: usize,
    /// The first 100 of them.
    pub resources: Vec<ResourceRef>,
    /// The first 100 that others have changed since: undoing it undoes that, too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changed_since: Vec<ResourceRef>,
}

/// A token that was just made, with the secret that is never shown again.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NewToken {
    /// The token.
    #[serde(flatten)]
    pub token: Resource<TokenSpec>,
    /// What to send as `Authorization: Bearer`.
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
