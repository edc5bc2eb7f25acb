//! Why a health check failed, and what else keeps a member from getting requests.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::Diagnosis;
use crate::base::words::counted;

diagnoses! {
    /// Why a health check failed.
    CheckFailure {
        /// The health check did not complete within the monitor's `timeout_ms`.
        TimedOut(Warning, "check_timed_out") { address: String, awaited: Awaited, timeout_ms: u64 }
        /// The pool's TLS settings are unusable.
        TlsUnusable(Warning, "check_tls_unusable") { error: String }
        /// Nothing is listening on the member's port.
        ConnectionRefused(Warning, "connection_refused") { address: String }
        /// The member's Unix socket is outside the directories that `node.toml` allows.
        SocketNotAllowed(Warning, "socket_not_allowed") { path: String }
        /// The member's Unix socket does not exist on the node.
        SocketMissing(Warning, "socket_missing") { path: String }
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
        /// The server responded to a MySQL, PostgreSQL, Redis, SMTP or LDAP check with an error.
        ServerError(Warning, "check_server_error") { protocol: String, operation: String, response: String }
        /// The database server does not have the replication role that the monitor requires.
        WrongRole(Warning, "check_wrong_role") { role: String, expected: String, response: String }
        /// The result of the monitor's query does not match `expect_regex`.
        QueryResult(Warning, "check_query_unexpected") { pattern: String, row: Option<String> }
        /// A step of a TCP script did not receive what it expects.
        ScriptStep(Warning, "check_step_failed") { step: usize, expected: String, received: String }
        /// The external program exited with a status other than 0, or was killed by a signal.
        ProgramFailed(Warning, "check_program_failed") { program: String, status: String, output: String }
        /// The external program did not exit within the monitor's `timeout_ms`, and was killed.
        ProgramTimedOut(Warning, "check_program_timed_out") { program: String, timeout_ms: u64, output: String }
        /// This node cannot run the check, for example because `node.toml` does not allow the program. The check counts
        /// as failed.
        CannotRun(Warning, "check_cannot_run") { error: String }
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
        /// The member is available, but a lower priority group stays active because the pool's `failback` is false.
        AwaitingFailback(Info, "member_awaiting_failback") { active: String }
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
            Self::SocketNotAllowed { path } => write!(
                f,
                "the socket {path} is not allowed on this node; add its directory to \
                 data_plane.unix_socket_directories in node.toml"
            ),
            Self::SocketMissing { path } => {
                write!(f, "the socket {path} does not exist on this node")
            }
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
            Self::ServerError { protocol, operation, response } => {
                write!(f, "{protocol} {operation} failed: {response}")
            }
            Self::WrongRole { role, expected, response } => {
                write!(f, "the server is a {role} ({response}); expected a {expected}")
            }
            Self::QueryResult { pattern, row: Some(row) } => {
                write!(f, "the query returned \"{row}\", which does not match {pattern:?}")
            }
            Self::QueryResult { pattern, row: None } => {
                write!(f, "the query returned no rows; expected a match for {pattern:?}")
            }
            Self::ScriptStep { step, expected, received } if received.is_empty() => {
                write!(f, "step {step} expected \"{expected}\", but received nothing")
            }
            Self::ScriptStep { step, expected, received } => {
                write!(f, "step {step} expected \"{expected}\", but received \"{received}\"")
            }
            Self::ProgramFailed { program, status, output } => {
                write!(f, "program {program} failed ({status}){}", after_colon(output))
            }
            Self::ProgramTimedOut { program, timeout_ms, output } => {
                write!(
                    f,
                    "program {program} was killed after {timeout_ms} ms{}",
                    after_colon(output)
                )
            }
            Self::CannotRun { error } => write!(f, "this node cannot run the check: {error}"),
            Self::AgentSaysDown { answer } => write!(f, "agent reports {answer}"),
            Self::UnexpectedAnswer { error } | Self::MonitorUnusable { error } => {
                f.write_str(error)
            }
        }
    }
}

fn after_colon(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!(": {text}") }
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
            Self::AwaitingFailback { active } => {
                write!(f, "waiting for failback: traffic stays with {active}")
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
