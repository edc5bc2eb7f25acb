//! The endpoints for signing in, SSO, and users' own accounts.

pub(crate) mod account;
pub(crate) mod identity;
pub(crate) mod recovery;
pub(crate) mod sessions;
pub(crate) mod sign_in;
