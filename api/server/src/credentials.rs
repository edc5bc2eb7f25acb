//! Passwords, sessions, TOTP and the throttling of sign-ins. Nothing here knows about requests.

pub(crate) mod password;
pub(crate) mod sealed;
pub(crate) mod session;
pub(crate) mod throttle;
pub mod totp;
