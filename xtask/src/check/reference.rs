//! The reference pages of the manual: every configuration field, command and error code.

pub(super) mod commands;
pub(super) mod error_codes;
pub(super) mod fields;
