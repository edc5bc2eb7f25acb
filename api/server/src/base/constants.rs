//! Limits and names that several endpoints share.

use ballast_model::Role;

/// Largest declaration, in bytes.
pub const DECLARATION_MAX_BYTES: usize = 32 * 1024 * 1024;

/// Largest body from somebody who has not signed in yet, in bytes.
pub(crate) const PUBLIC_BODY_MAX_BYTES: usize = 8 * 1024;

/// The query parameter of what changes something and has no preview.
pub const NOTE: &[&str] = &["note"];

/// Who may see requests of clients.
pub(crate) const TAIL_ROLE: Role = Role::Operator;

/// How new what is answered is: the index that the answer holds at least.
pub(crate) const INDEX_HEADER: &str = "x-ballast-index";

/// What API tokens start with.
pub(crate) const TOKEN_PREFIX: &str = "blst_";

/// How much of a token is stored to tell it from others, in characters.
pub(crate) const TOKEN_SHOWN_CHARS: usize = 12;
