//! The reference pages of the manual: every configuration field, and every command.

pub(super) mod commands;
pub(super) mod fields;
