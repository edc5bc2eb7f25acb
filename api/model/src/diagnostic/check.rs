//! Why a health check failed, and what else keeps a member from getting requests.

use serde::{Deserialize, Serialize};

use super::phrase::{Phrase, term};
use crate::base::words::counted;

diagnoses! {
    /// Why a health check failed.
    CheckFailure {
        /// The health check did not complete within the monitor's `timeout_ms`.
        TimedOut(Warning, "check_timed_out") { address: String, awaited: Awaited, timeout_ms: u64 }
        says "no {awaited} {address} within {timeout_ms} ms", awaited = awaited.phrase();
        /// The pool's TLS settings are unusable.
        TlsUnusable(Warning, "check_tls_unusable") { error: String }
        says "the pool's TLS settings are unusable: {error}";
        /// Nothing is listening on the member's port.
        ConnectionRefused(Warning, "connection_refused") { address: String }
        says "connection refused by {address}";
        /// The member's Unix socket is outside the directories that `node.toml` allows.
        SocketNotAllowed(Warning, "socket_not_allowed") { path: String }
        says "the socket {path} is not allowed on this node; add its directory to \
            data_plane.unix_socket_directories in node.toml";
        /// The member's Unix socket does not exist on the node.
        SocketMissing(Warning, "socket_missing") { path: String }
        says "the socket {path} does not exist on this node";
        /// The member reset the connection.
        ConnectionReset(Warning, "connection_reset") { address: String, after_ms: Option<u64> }
        says "connection reset by {address}{after}",
            after = after_ms.map(|ms| phrase!(" after {ms} ms", ms)).unwrap_or_default();
        /// The connection could not be established.
        ConnectionFailed(Warning, "connection_failed") { address: String, error: String }
        says "cannot connect to {address}: {error}";
        /// There is no route to the member.
        Unreachable(Warning, "address_unreachable") { address: String, error: String }
        says "{address} is unreachable: {error}";
        /// The member closed the connection before its response was complete.
        ConnectionClosed(Warning, "connection_closed") { address: String, received: Received }
        says "{address} closed the connection {received}", received = received.phrase();
        /// The connection failed before a response arrived.
        NoResponse(Warning, "no_response") { address: String, error: String }
        says "no response from {address}: {error}";
        /// The TLS handshake failed.
        TlsFailed(Warning, "tls_failed") { address: String, error: String }
        says "TLS handshake with {address} failed: {error}";
        /// The member's certificate has expired.
        CertificateExpired(Warning, "member_certificate_expired") {
            tls_version: String,
            took_ms: u64,
            date: String,
        }
        says "the certificate expired on {date} ({tls_version} handshake took {took_ms} ms)";
        /// The member's certificate expires in fewer days than the monitor's `fail_days`.
        CertificateExpiring(Warning, "member_certificate_expiring") {
            tls_version: String,
            took_ms: u64,
            date: String,
            left_days: i64,
            wanted_days: u32,
        }
        says "the certificate expires in {days}, on {date}, but fail_days is {wanted_days} ({tls_version} \
            handshake took {took_ms} ms)",
            days = counted(*left_days, "day", "days");
        /// The status code is not one that the monitor expects.
        HttpStatus(Warning, "http_status_unexpected") {
            status: u16,
            took_ms: u64,
            expected: Vec<String>,
        }
        says "HTTP {status} after {took_ms} ms; expected {expected}";
        /// The response body does not contain the text that the monitor expects.
        HttpBody(Warning, "http_body_unexpected") {
            status: u16,
            took_ms: u64,
            text: String,
            read_bytes: usize,
        }
        says "HTTP {status} after {took_ms} ms, but the body does not contain {text} (read {bytes})",
            bytes = counted(*read_bytes, "byte", "bytes"),
            text = quoted(text);
        /// The member responded, but not with the expected protocol.
        OtherProtocol(Warning, "protocol_not_spoken") {
            address: String,
            protocol: String,
            error: String,
        }
        says "invalid {protocol} response from {address}: {error}";
        /// Ballast would not forward this response to clients.
        NotPassedOn(Warning, "response_not_passed_on") { address: String, error: String }
        says "the response from {address} would not be forwarded to clients: {error}";
        /// The gRPC health service reports that the service is not serving.
        GrpcNotServing(Warning, "grpc_not_serving") {
            service: String,
            serving_status: String,
            took_ms: u64,
        }
        says "gRPC health status{service} is {serving_status} after {took_ms} ms; expected SERVING",
            service = match service.is_empty() {
                true => Phrase::default(),
                false => phrase!(" of {service}", service = quoted(service)),
            };
        /// The gRPC health service does not know the service.
        GrpcServiceUnknown(Warning, "grpc_service_unknown") { service: String, took_ms: u64 }
        says "the gRPC health service does not know service {service} (NOT_FOUND after {took_ms} ms)",
            service = quoted(service);
        /// The member has no gRPC health service.
        GrpcHealthMissing(Warning, "grpc_health_missing") { took_ms: u64 }
        says "the member has no gRPC health service (UNIMPLEMENTED after {took_ms} ms)";
        /// The gRPC health service returned an error.
        GrpcFailed(Warning, "grpc_failed") {
            grpc_status: u32,
            name: String,
            took_ms: u64,
            text: String,
        }
        says "gRPC status {grpc_status} ({name}) after {took_ms} ms: {text}", text = quoted(text);
        /// No UDP response was received.
        UdpUnanswered(Warning, "udp_unanswered") { address: String, after_ms: u64 }
        says "no UDP response from {address} after {after_ms} ms";
        /// Nothing is listening on the member's UDP port.
        UdpPortClosed(Warning, "udp_port_closed") { address: String, after_ms: u64 }
        says "UDP port closed at {address}: ICMP port unreachable after {after_ms} ms";
        /// The UDP response does not match what the monitor expects.
        UdpAnswer(Warning, "udp_answer_unexpected") {
            answer_bytes: usize,
            took_ms: u64,
            pattern: String,
            answer: String,
        }
        says "UDP response of {bytes} after {took_ms} ms does not match {pattern}: \"{answer}\"",
            bytes = counted(*answer_bytes, "byte", "bytes"),
            pattern = quoted(pattern);
        /// The member's agent reports that the member is down or in maintenance.
        AgentSaysDown(Warning, "agent_says_down") { answer: String }
        says "agent reports {answer}";
        /// The server responded to a MySQL, PostgreSQL, Redis, SMTP or LDAP check with an error.
        ServerError(Warning, "check_server_error") { protocol: String, operation: String, response: String }
        says "{protocol} {operation} failed: {response}", operation = term("operation", operation);
        /// The database server does not have the replication role that the monitor requires.
        WrongRole(Warning, "check_wrong_role") { role: String, expected: String, response: String }
        says "the server is a {role} ({response}); expected a {expected}",
            role = term("role", role),
            expected = term("role", expected);
        /// The result of the monitor's query does not match `expect_regex`.
        QueryResult(Warning, "check_query_unexpected") { pattern: String, row: Option<String> }
        says "the query {result}",
            result = match (row, quoted(pattern)) {
                (Some(row), pattern) => phrase!("returned \"{row}\", which does not match {pattern}", row, pattern),
                (None, pattern) => phrase!("returned no rows; expected a match for {pattern}", pattern),
            };
        /// A step of a TCP script did not receive what it expects.
        ScriptStep(Warning, "check_step_failed") { step: usize, expected: String, received: String }
        says "step {step} expected \"{expected}\", {received}",
            received = match received.is_empty() {
                true => phrase!("but received nothing"),
                false => phrase!("but received \"{received}\"", received),
            };
        /// The external program exited with a status other than 0, or was killed by a signal.
        ProgramFailed(Warning, "check_program_failed") { program: String, status: String, output: String }
        says "program {program} failed ({status}){colon_output}", colon_output = after_colon(output);
        /// The external program did not exit within the monitor's `timeout_ms`, and was killed.
        ProgramTimedOut(Warning, "check_program_timed_out") { program: String, timeout_ms: u64, output: String }
        says "program {program} was killed after {timeout_ms} ms{colon_output}", colon_output = after_colon(output);
        /// This node cannot run the check, for example because `node.toml` does not allow the program. The check counts
        /// as failed.
        CannotRun(Warning, "check_cannot_run") { error: String }
        says "this node cannot run the check: {error}";
        /// The response is unexpected for a reason that no other code covers.
        UnexpectedAnswer(Warning, "answer_unexpected") { error: String }
        says "{error}";
        /// The monitor's settings cannot be used with this member.
        MonitorUnusable(Warning, "monitor_unusable") { error: String }
        says "{error}";
    }
}

diagnoses! {
    /// What keeps a member from getting requests besides its checks.
    MemberProblem {
        /// The member is temporarily ejected by passive health checks.
        Ejected(Warning, "member_ejected") { error: String, until_ms: u64 }
        says "ejected until {until} UTC: {error}", until = time_of_day(*until_ms);
        /// The member was down and has not yet passed enough health checks.
        Recovering(Warning, "member_recovering") { passed_count: u32, needed_count: u32 }
        says "{passed_count} of {needed_count} checks passed";
        /// The member was re-enabled and gets no new clients until it passes new health checks.
        Rechecking(Info, "member_rechecking") {}
        says "re-enabled: no new clients until health checks pass";
        /// The member is available, but a lower priority group stays active because the pool's `failback` is false.
        AwaitingFailback(Info, "member_awaiting_failback") { active: String }
        says "waiting for failback: traffic stays with {active}";
        /// The member is not checked because the node has reached its limit of health check targets.
        NotProbed(Warning, "member_not_probed") { target_max_count: usize }
        says "not checked: the node has reached its limit of {target_max_count} health check targets";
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

impl Awaited {
    pub(super) fn phrase(self) -> Phrase {
        match self {
            Self::AgentLine => phrase!("response from the agent at"),
            Self::Answer => phrase!("response from"),
            Self::Connection => phrase!("connection to"),
            Self::Response => phrase!("complete response from"),
            Self::TlsHandshake => phrase!("TLS handshake with"),
        }
    }
}

impl Received {
    pub(super) fn phrase(self) -> Phrase {
        match self {
            Self::Nothing => phrase!("without a response"),
            Self::PartOfHeader => phrase!("before the response header was complete"),
            Self::PartOfResponse => phrase!("before the response was complete"),
        }
    }
}

display_phrase!(Awaited, Received);

fn quoted(text: &str) -> String {
    format!("{text:?}")
}

fn after_colon(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!(": {text}") }
}

fn time_of_day(at_ms: u64) -> String {
    let second = at_ms / 1_000 % 86_400;
    format!("{:02}:{:02}:{:02}", second / 3_600, second / 60 % 60, second % 60)
}
