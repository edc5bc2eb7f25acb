//! Why a health check failed, and what else keeps a member from getting requests.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::Diagnosis;
use crate::words::counted;

diagnoses! {
    /// Why a health check failed.
    CheckFailure {
        /// The health check did not complete within the monitor's `timeout_ms`.
        TimedOut(Warning, "check_timed_out") { address: String, awaited: Awaited, timeout_ms: u64 }
        /// The pool's TLS settings are unusable.
        TlsUnusable(Warning, "check_tls_unusable") { error: String }
        /// Nothing is listening on the member's port.
        ConnectionRefused(Warning, "connection_refused") { address: String }
        /// The member reset the connection.
        ConnectionReset(Warning, "connection_reset") { address: String, after_ms: Option<u64> }
        /// The connection could not be established.
        ConnectionFailed(Warning, "connection_failed") { address: String, error: String }
        /// There is no route to the member.
        Unreachable(Warning, "address_unreachable") { address: String, error: String }
        /// The member closed the connection before its response was complete.
        ConnectionClosed(Warning, "connection_closed") { address: String, received: Received }
        /// The connection failed before a response arrived.
        NoResponse(Warning, "no_response") { address: String, error: String }
        /// The TLS handshake failed.
        TlsFailed(Warning, "tls_failed") { address: String, error: String }
        /// The member's certificate has expired.
        CertificateExpired(Warning, "member_certificate_expired") {
            tls_version: String,
            took_ms: u64,
            date: String,
        }
        /// The member's certificate expires in fewer days than the monitor's `fail_days`.
        CertificateExpiring(Warning, "member_certificate_expiring") {
            tls_version: String,
            took_ms: u64,
            date: String,
            left_days: i64,
            wanted_days: u32,
        }
        /// The status code is not one that the monitor expects.
        HttpStatus(Warning, "http_status_unexpected") {
            status: u16,
            took_ms: u64,
            expected: Vec<String>,
        }
        /// The response body does not contain the text that the monitor expects.
        HttpBody(Warning, "http_body_unexpected") {
            status: u16,
            took_ms: u64,
            text: String,
            read_bytes: usize,
        }
        /// The member responded, but not with the expected protocol.
        OtherProtocol(Warning, "protocol_not_spoken") {
            address: String,
            protocol: String,
            error: String,
        }
        /// Ballast would not forward this response to clients.
        NotPassedOn(Warning, "response_not_passed_on") { address: String, error: String }
        /// The gRPC health service reports that the service is not serving.
        GrpcNotServing(Warning, "grpc_not_serving") {
            service: String,
            serving_status: String,
            took_ms: u64,
        }
        /// The gRPC health service does not know the service.
        GrpcServiceUnknown(Warning, "grpc_service_unknown") { service: String, took_ms: u64 }
        /// The member has no gRPC health service.
        GrpcHealthMissing(Warning, "grpc_health_missing") { took_ms: u64 }
        /// The gRPC health service returned an error.
        GrpcFailed(Warning, "grpc_failed") {
            grpc_status: u32,
            name: String,
            took_ms: u64,
            text: String,
        }
        /// No UDP response was received.
        UdpUnanswered(Warning, "udp_unanswered") { address: String, after_ms: u64 }
        /// Nothing is listening on the member's UDP port.
        UdpPortClosed(Warning, "udp_port_closed") { address: String, after_ms: u64 }
        /// The UDP response does not match what the monitor expects.
        UdpAnswer(Warning, "udp_answer_unexpected") {
            answer_bytes: usize,
            took_ms: u64,
            pattern: String,
            answer: String,
        }
        /// The member's agent reports that the member is down or in maintenance.
        AgentSaysDown(Warning, "agent_says_down") { answer: String }
        /// The response is unexpected for a reason that no other code covers.
        UnexpectedAnswer(Warning, "answer_unexpected") { error: String }
        /// The monitor's settings cannot be used with this member.
        MonitorUnusable(Warning, "monitor_unusable") { error: String }
    }
}

diagnoses! {
    /// What keeps a member from getting requests besides its checks.
    MemberProblem {
        /// The member is temporarily ejected by passive health checks.
        Ejected(Warning, "member_ejected") { error: String, until_ms: u64 }
        /// The member was down and has not yet passed enough health checks.
        Recovering(Warning, "member_recovering") { passed_count: u32, needed_count: u32 }
        /// The member was re-enabled and gets no new clients until it passes new health checks.
        Rechecking(Info, "member_rechecking") {}
        /// The member is not checked because the node has reached its limit of health check targets.
        NotProbed(Warning, "member_not_probed") { target_max_count: usize }
    }
}

/// What a check waited for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Awaited {
    /// The line of an agent.
    AgentLine,
    /// A datagram.
    Answer,
    /// The TCP connection.
    Connection,
    /// The whole response.
    Response,
    /// The end of the TLS handshake.
    TlsHandshake,
}

/// What of a response had come when the connection was closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Received {
    /// Nothing.
    Nothing,
    /// Part of its header.
    PartOfHeader,
    /// Its header, and perhaps part of its body.
    PartOfResponse,
}

impl Diagnosis for CheckFailure {}

impl fmt::Display for CheckFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TimedOut { address, awaited, timeout_ms } => {
                write!(f, "no {awaited} {address} within {timeout_ms} ms")
            }
            Self::TlsUnusable { error } => {
                write!(f, "the pool's TLS settings are unusable: {error}")
            }
            Self::ConnectionRefused { address } => write!(f, "connection refused by {address}"),
            Self::ConnectionReset { address, after_ms: None } => {
                write!(f, "connection reset by {address}")
            }
            Self::ConnectionReset { address, after_ms: Some(after_ms) } => {
                write!(f, "connection reset by {address} after {after_ms} ms")
            }
            Self::ConnectionFailed { address, error } => {
                write!(f, "cannot connect to {address}: {error}")
            }
            Self::Unreachable { address, error } => write!(f, "{address} is unreachable: {error}"),
            Self::ConnectionClosed { address, received } => {
                write!(f, "{address} closed the connection {received}")
            }
            Self::NoResponse { address, error } => write!(f, "no response from {address}: {error}"),
            Self::TlsFailed { address, error } => {
                write!(f, "TLS handshake with {address} failed: {error}")
            }
            Self::CertificateExpired { tls_version, took_ms, date } => {
                write!(
                    f,
                    "the certificate expired on {date} ({tls_version} handshake took {took_ms} ms)"
                )
            }
            Self::CertificateExpiring { tls_version, took_ms, date, left_days, wanted_days } => {
                write!(
                    f,
                    "the certificate expires in {}, on {date}, but fail_days is {wanted_days} ({tls_version} \
                     handshake took {took_ms} ms)",
                    counted(*left_days, "day", "days")
                )
            }
            Self::HttpStatus { status, took_ms, expected } => {
                write!(f, "HTTP {status} after {took_ms} ms; expected {}", expected.join(", "))
            }
            Self::HttpBody { status, took_ms, text, read_bytes } => write!(
                f,
                "HTTP {status} after {took_ms} ms, but the body does not contain {text:?} (read {})",
                counted(*read_bytes, "byte", "bytes")
            ),
            Self::OtherProtocol { address, protocol, error } => {
                write!(f, "invalid {protocol} response from {address}: {error}")
            }
            Self::NotPassedOn { address, error } => {
                write!(f, "the response from {address} would not be forwarded to clients: {error}")
            }
            Self::GrpcNotServing { service, serving_status, took_ms } => {
                let of =
                    if service.is_empty() { String::new() } else { format!(" of {service:?}") };
                write!(
                    f,
                    "gRPC health status{of} is {serving_status} after {took_ms} ms; expected SERVING"
                )
            }
            Self::GrpcServiceUnknown { service, took_ms } => {
                write!(
                    f,
                    "the gRPC health service does not know service {service:?} (NOT_FOUND after {took_ms} ms)"
                )
            }
            Self::GrpcHealthMissing { took_ms } => write!(
                f,
                "the member has no gRPC health service (UNIMPLEMENTED after {took_ms} ms)"
            ),
            Self::GrpcFailed { grpc_status, name, took_ms, text } => {
                write!(f, "gRPC status {grpc_status} ({name}) after {took_ms} ms: {text:?}")
            }
            Self::UdpUnanswered { address, after_ms } => {
                write!(f, "no UDP response from {address} after {after_ms} ms")
            }
            Self::UdpPortClosed { address, after_ms } => {
                write!(f, "UDP port closed at {address}: ICMP port unreachable after {after_ms} ms")
            }
            Self::UdpAnswer { answer_bytes, took_ms, pattern, answer } => write!(
                f,
                "UDP response of {} after {took_ms} ms does not match {pattern:?}: \"{answer}\"",
                counted(*answer_bytes, "byte", "bytes")
            ),
            Self::AgentSaysDown { answer } => write!(f, "agent reports {answer}"),
            Self::UnexpectedAnswer { error } | Self::MonitorUnusable { error } => {
                f.write_str(error)
            }
        }
    }
}

impl Diagnosis for MemberProblem {}

impl fmt::Display for MemberProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ejected { error, until_ms } => {
                let second = until_ms / 1_000 % 86_400;
                let (hour, minute, second) = (second / 3_600, second / 60 % 60, second % 60);
                write!(f, "ejected until {hour:02}:{minute:02}:{second:02} UTC: {error}")
            }
            Self::Recovering { passed_count, needed_count } => {
                write!(f, "{passed_count} of {needed_count} checks passed")
            }
            Self::Rechecking {} => {
                f.write_str("re-enabled: no new clients until health checks pass")
            }
            Self::NotProbed { target_max_count } => {
                write!(
                    f,
                    "not checked: the node has reached its limit of {target_max_count} health check targets"
                )
            }
        }
    }
}

impl fmt::Display for Awaited {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::AgentLine => "response from the agent at",
            Self::Answer => "response from",
            Self::Connection => "connection to",
            Self::Response => "complete response from",
            Self::TlsHandshake => "TLS handshake with",
        })
    }
}

impl fmt::Display for Received {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Nothing => "without a response",
            Self::PartOfHeader => "before the response header was complete",
            Self::PartOfResponse => "before the response was complete",
        })
    }
}
