//! Sends spans to an OTLP collector, and the audit trail to syslog.

#![forbid(unsafe_code)]

pub mod audit_syslog;
pub mod otlp;
