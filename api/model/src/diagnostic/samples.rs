//! One problem of each code, and a look at which of its parameters a text leaves out: for the tests of all that
//! put problems into words.

use serde_json::{Value, json};

use super::{
    AuditProblem, Awaited, CertificateFault, CertificateProblem, CheckFailure, Clients,
    ClusterProblem, Diagnosis, Diagnostic, HaFault, HaProblem, Heard, Hindrance, IssuanceProblem,
    Loss, MemberProblem, NodeHindrance, PacketProblem, Received, ServingProblem, Shortage,
    TransitionReason, Withheld,
};
use crate::base::reason::TrackedKind;

mod adaptive;
mod mesh;
mod routing;

/// One problem of each code; none of its parameters is empty where the sentence would leave it out then.
pub fn all() -> Vec<Diagnostic> {
    let mut all = Vec::new();
    all.extend(cluster().map(Diagnostic::from));
    all.extend(serving().map(Diagnostic::from));
    all.extend(shortages().map(Diagnostic::from));
    all.extend(packets().map(Diagnostic::from));
    all.extend(certificates().map(|fault| {
        let (certificate, nodes) = ("site".to_owned(), names(&["lb1"]));
        Diagnostic::from(CertificateProblem { certificate, fault: fault.into(), nodes })
    }));
    all.extend(issuances().map(Diagnostic::from));
    all.extend(identities().map(Diagnostic::from));
    all.extend(audits().map(Diagnostic::from));
    all.extend(adaptive::all().map(Diagnostic::from));
    all.extend(mesh::all().map(Diagnostic::from));
    all.extend(routing::all().map(Diagnostic::from));
    all.extend(checks().map(Diagnostic::from));
    all.extend(members().map(Diagnostic::from));
    all.extend(groups().map(Diagnostic::from));
    all.extend(ha_faults().map(Diagnostic::from));
    all.extend(hindrances().map(Diagnostic::from));
    all.extend(transitions().map(Diagnostic::from));
    all
}

/// The English sentence, made anew from the parameters.
pub fn english(diagnostic: &Diagnostic) -> Option<String> {
    fn of<D: Diagnosis>(diagnostic: &Diagnostic) -> Option<String> {
        diagnostic.read::<D>().map(|diagnosis| diagnosis.to_string())
    }
    let readers: [fn(&Diagnostic) -> Option<String>; _] = [
        of::<ClusterProblem>,
        of::<ServingProblem>,
        of::<Shortage>,
        of::<PacketProblem>,
        of::<IssuanceProblem>,
        of::<super::IdentityProblem>,
        of::<AuditProblem>,
        of::<super::AdaptiveProblem>,
        of::<super::MeshProblem>,
        of::<super::RoutingProblem>,
        of::<CheckFailure>,
        of::<MemberProblem>,
        of::<HaProblem>,
        of::<HaFault>,
        of::<Hindrance>,
        of::<TransitionReason>,
        |diagnostic| CertificateProblem::read(diagnostic).map(|problem| problem.to_string()),
    ];
    readers.iter().find_map(|read| read(diagnostic))
}

/// Parameters, as JSON pointers, that can change without a change of the text.
pub fn left_out(
    diagnostic: &Diagnostic,
    text: impl Fn(&Diagnostic) -> Option<String>,
) -> Vec<String> {
    let parameters = Value::Object(diagnostic.parameters.clone());
    let mut pointers = Vec::new();
    collect(&parameters, "", &mut pointers);
    let said = text(diagnostic);
    pointers.retain(|pointer| {
        let others = parameters.pointer(pointer).map(others).unwrap_or_default();
        let said_then: Vec<_> = others
            .into_iter()
            .filter_map(|other| {
                let mut changed = parameters.clone();
                *changed.pointer_mut(pointer)? = other;
                let Value::Object(parameters) = changed else { return None };
                // Not every text is the name of something else.
                text(&Diagnostic { parameters, ..diagnostic.clone() })
            })
            .collect();
        !said_then.is_empty() && said_then.iter().all(|then| Some(then) == said.as_ref())
    });
    pointers
}

/// The pointers of everything that can change by itself.
fn collect(value: &Value, pointer: &str, pointers: &mut Vec<String>) {
    match value {
        Value::Object(fields) if !fields.contains_key("message") => {
            for (name, field) in fields {
                collect(field, &format!("{pointer}/{name}"), pointers);
            }
        }
        Value::Array(items) if !items.is_empty() => {
            for (index, item) in items.iter().enumerate() {
                collect(item, &format!("{pointer}/{index}"), pointers);
            }
        }
        _ => pointers.push(pointer.to_owned()),
    }
}

/// Other values of the same type.
fn others(value: &Value) -> Vec<Value> {
    match value {
        Value::Null => vec![json!("other")],
        Value::Bool(value) => vec![json!(!value)],
        Value::Number(number) => {
            let number = number.as_i64().unwrap_or_default();
            vec![json!(number + 1), json!(number * 7 + 864_000)]
        }
        Value::String(text) => vec![json!(format!("{text}-other"))],
        Value::Array(_) => vec![json!(["other"])],
        Value::Object(_) => vec![json!(Diagnostic::text_only("something else"))],
    }
}

fn names(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

fn cause() -> Diagnostic {
    CheckFailure::ConnectionRefused { address: "10.0.0.1:80".to_owned() }.into()
}

fn cluster() -> impl Iterator<Item = ClusterProblem> {
    use ClusterProblem::{
        ChangeNotUndone, ChangeUnconfirmed, ChangeUndone, ClocksApart, DirectoryExposed,
        KeyExposed, MoreProblems, NoLeader, NodeBehind, NodeCopied, NodeSilent, PlaneBehind,
        PlaneFailed, QuorumLost, VoterLagging,
    };
    let (node, plane, error) = (|| "lb1".to_owned(), || "proxy".to_owned(), || "broken".to_owned());
    let actor = || "ada".to_owned();
    [
        QuorumLost {
            answering_count: 1,
            voter_count: 3,
            missing: names(&["lb2", "lb3"]),
            disk_full: names(&["lb1"]),
            advertising: names(&["lb2"]),
        },
        NoLeader {},
        NodeCopied { node: None, node_id: 3, address: "10.0.0.9".to_owned(), heard_before_s: 4 },
        ClusterProblem::OutsideMajority { writable_nodes: names(&["lb2"]) },
        ClusterProblem::NodeStale { node: node(), applied_index: 8, missing_index: 10 },
        ClusterProblem::NodeDropped { node: node() },
        ClusterProblem::MemberChangePending {
            node: node(),
            pool: "web".to_owned(),
            member: "w1".to_owned(),
            admin_state: "draining".to_owned(),
            actor: actor(),
        },
        ClusterProblem::DiskFull { node: node() },
        ClusterProblem::DiskNearlyFull { node: node(), free_bytes: 9 << 20 },
        VoterLagging { node: None, node_id: 3 },
        NodeSilent { node: node(), error: error() },
        NodeBehind { node: node(), entry_count: 200 },
        PlaneFailed { node: node(), plane: plane(), error: error() },
        PlaneBehind { node: node(), plane: plane(), applied_index: 8, newest_index: 10 },
        ClocksApart { fast_node: node(), slow_node: "lb2".to_owned(), apart_ms: 600_000 },
        ChangeUnconfirmed { change: 141, actor: actor(), resource_count: 3, left_s: 90 },
        ChangeNotUndone { change: 141, actor: actor(), error: error() },
        ChangeUndone {
            change: 141,
            actor: actor(),
            undone_index: 150,
            undone_by: "node/lb1".to_owned(),
            overwritten: names(&["pools/web"]),
            left: names(&["pools/new"]),
        },
        KeyExposed { certificate: "site".to_owned() },
        DirectoryExposed { provider: "corp".to_owned() },
        MoreProblems { more_count: 7 },
    ]
    .into_iter()
}

fn serving() -> impl Iterator<Item = ServingProblem> {
    use ServingProblem::{
        HealthUnknown, HostAddressesLeftOut, HostNotResolved, JwtKeysNotFetched, MemberDown,
        MemberFailing, NotListening, RevocationListEnded, RevocationListEnding, Unserved,
    };
    let (node, error, date) =
        (|| "lb1".to_owned(), || "broken".to_owned(), || "2030-01-31".to_owned());
    let (server, pool, host) =
        (|| "shop".to_owned(), || "web".to_owned(), || "app.test".to_owned());
    [
        Unserved {
            virtual_servers: names(&["shop"]),
            clients: Clients::Policy("routes".to_owned()),
            hosts: Vec::new(),
            answers_http: true,
            nodes: names(&["lb1"]),
            cause: Shortage::PoolEmpty { pool: pool() }.into(),
        },
        NotListening {
            virtual_server: server(),
            node: node(),
            address: "10.0.0.1:80".to_owned(),
            error: error(),
        },
        ServingProblem::Http3NotListening {
            virtual_server: server(),
            node: node(),
            address: "10.0.0.1:443".to_owned(),
            error: error(),
        },
        ServingProblem::ManyRequestsBlocked { virtual_server: "www".to_owned(), percent: 40 },
        ServingProblem::BufferingMemoryShort { virtual_server: "www".to_owned(), node: node() },
        ServingProblem::BufferingMemoryHeld {
            virtual_server: "www".to_owned(),
            node: node(),
            held_bytes: 1 << 20,
        },
        ServingProblem::ChallengeActive { virtual_server: "www".to_owned(), node: node() },
        ServingProblem::ScriptFailing {
            script: "flash-sale".to_owned(),
            node: node(),
            fails_open: false,
            error: error(),
        },
        ServingProblem::FileRootUnavailable {
            kind: crate::Kind::Policy,
            name: "sites".to_owned(),
            node: node(),
            root: "/var/www/shop".to_owned(),
            cause: crate::status::RootFault::Missing,
        },
        ServingProblem::ServerErrors {
            virtual_server: server(),
            error_count: 95,
            response_count: 100,
            nodes: names(&["lb1"]),
        },
        RevocationListEnded { virtual_server: server(), date: date(), ended_before_s: 200_000 },
        RevocationListEnding { virtual_server: server(), date: date(), ends_in_s: 200_000 },
        MemberDown {
            pool: pool(),
            member: "m1".to_owned(),
            address: "10.0.0.1:80".to_owned(),
            nodes: names(&["lb1"]),
            cause: cause(),
        },
        HealthUnknown { pool: pool(), monitors: names(&["alive"]) },
        MemberFailing {
            pool: pool(),
            member: "m1".to_owned(),
            failure_count: 20,
            is_monitored: true,
            nodes: names(&["lb1"]),
        },
        ServingProblem::StandbyActive {
            pool: pool(),
            member: "db1".to_owned(),
            active: "db2".to_owned(),
        },
        JwtKeysNotFetched {
            provider: "idp".to_owned(),
            node: node(),
            key_count: 0,
            error: error(),
        },
        HostNotResolved {
            pool: pool(),
            node: node(),
            host: host(),
            address_count: 2,
            error: error(),
        },
        HostAddressesLeftOut { pool: pool(), node: node(), host: host(), left_out_count: 3 },
    ]
    .into_iter()
}

fn shortages() -> impl Iterator<Item = Shortage> {
    let pool = || "web".to_owned();
    let (states, agent) =
        (vec![Withheld::Disabled, Withheld::Weightless], Some("drain".to_owned()));
    [
        Shortage::PoolEmpty { pool: pool() },
        Shortage::PoolUnresolved { pool: pool() },
        Shortage::PoolDown { pool: pool() },
        Shortage::PoolWithoutWorkload { pool: pool() },
        Shortage::PoolDisabled { pool: pool(), states, agent },
        Shortage::JwtKeysMissing { provider: "idp".to_owned() },
    ]
    .into_iter()
}

fn packets() -> impl Iterator<Item = PacketProblem> {
    let (server, node, nodes) = (|| "shop".to_owned(), || "lb1".to_owned(), || names(&["lb1"]));
    let (virtual_servers, error) = (|| names(&["shop"]), || "broken".to_owned());
    [
        PacketProblem::NotForwarded {
            virtual_servers: virtual_servers(),
            nodes: nodes(),
            error: error(),
        },
        PacketProblem::AtConnectionLimit { virtual_server: server(), nodes: nodes() },
        PacketProblem::PortsUsedUp { virtual_server: server(), nodes: nodes() },
        PacketProblem::HandshakesFailing {
            virtual_server: server(),
            pool: "web".to_owned(),
            members: names(&["m1"]),
            mode: crate::Mode::Nat,
            uses_snat: false,
            is_whole_pool: false,
            are_ejected: true,
            nodes: nodes(),
        },
        PacketProblem::ForwardingOff {
            node: node(),
            sysctl: "net.ipv4.conf.lo.forwarding".to_owned(),
            error: Some(error()),
        },
        PacketProblem::ForwardingDiffers { node: node(), sysctl: "net.ipv4.ip_forward".to_owned() },
        PacketProblem::DeviceLosesPackets { node: node(), error: error() },
        PacketProblem::ServedByWorkers {
            virtual_servers: virtual_servers(),
            nodes: nodes(),
            error: error(),
        },
        PacketProblem::MemberOffLink {
            pool: "web".to_owned(),
            member: "m1".to_owned(),
            nodes: nodes(),
        },
        PacketProblem::MemberIsNode {
            pool: "web".to_owned(),
            member: "m1".to_owned(),
            node: node(),
        },
        PacketProblem::FlowsNearlyFull {
            node: node(),
            flow_count: 950_000,
            flow_max_count: 1_000_000,
        },
        PacketProblem::FlowsNotReceived { node: node(), from: "lb2".to_owned() },
        PacketProblem::CookiesOn { virtual_server: server(), nodes: nodes() },
    ]
    .into_iter()
}

fn certificates() -> impl Iterator<Item = CertificateFault> {
    let error = || "broken".to_owned();
    [
        CertificateFault::Expired { expired_before_s: 200_000 },
        CertificateFault::NotYetValid { valid_in_s: 200_000 },
        CertificateFault::Expiring { expires_in_s: 200_000 },
        CertificateFault::ChainIncomplete {},
        CertificateFault::ChainUnordered { error: error() },
        CertificateFault::StapleMissing {},
        CertificateFault::OcspFailed { error: error() },
    ]
    .into_iter()
}

fn identities() -> impl Iterator<Item = super::IdentityProblem> {
    use super::IdentityProblem::{
        GroupsUnanchored, IssuerExposed, OpenToAnyAccount, SecondFactorDelegated,
        SecondFactorNotEnforced,
    };
    let provider = || "corp".to_owned();
    [
        GroupsUnanchored { provider: provider(), groups: names(&["lb-admins"]) },
        IssuerExposed { provider: provider() },
        OpenToAnyAccount { provider: provider() },
        SecondFactorNotEnforced { provider: provider() },
        SecondFactorDelegated { provider: provider() },
    ]
    .into_iter()
}

fn issuances() -> impl Iterator<Item = IssuanceProblem> {
    let (certificate, error) = (|| "site".to_owned(), || "broken".to_owned());
    let (ends_in_s, next_try_in_s) = (200_000, 7_200);
    [
        IssuanceProblem::NotObtained { certificate: certificate(), error: error(), next_try_in_s },
        IssuanceProblem::NotRenewed {
            certificate: certificate(),
            ends_in_s,
            error: error(),
            next_try_in_s,
        },
        IssuanceProblem::Awaited { certificate: certificate() },
    ]
    .into_iter()
}

fn audits() -> impl Iterator<Item = AuditProblem> {
    let (node, pending_count) = (|| "lb1".to_owned(), 4);
    let (receiver, error) = ("logs:6514".to_owned(), "broken".to_owned());
    [
        AuditProblem::ExportFailing { node: node(), receiver, pending_count, error },
        AuditProblem::ExportBehind { node: node(), pending_count, lag_s: 600 },
        AuditProblem::EntriesLost { node: node(), first_index: 145, last_index: 201 },
    ]
    .into_iter()
}

fn checks() -> impl Iterator<Item = CheckFailure> {
    use CheckFailure::{
        AgentSaysDown, CertificateExpired, CertificateExpiring, ConnectionClosed, ConnectionFailed,
        ConnectionRefused, ConnectionReset, GrpcFailed, GrpcHealthMissing, GrpcNotServing,
        GrpcServiceUnknown, HttpBody, HttpStatus, MonitorUnusable, NoResponse, NotPassedOn,
        OtherProtocol, TimedOut, TlsFailed, TlsUnusable, UdpAnswer, UdpPortClosed, UdpUnanswered,
        UnexpectedAnswer, Unreachable,
    };
    let (address, error) = (|| "10.0.0.1:80".to_owned(), || "broken".to_owned());
    let (service, text) = (|| "shop.Cart".to_owned(), || "ready".to_owned());
    let (tls_version, date) = (|| "TLS 1.3".to_owned(), || "2030-01-31".to_owned());
    [
        TimedOut { address: address(), awaited: Awaited::Response, timeout_ms: 500 },
        TlsUnusable { error: error() },
        ConnectionRefused { address: address() },
        CheckFailure::SocketNotAllowed { path: "/run/app/app.sock".to_owned() },
        CheckFailure::SocketMissing { path: "/run/app/app.sock".to_owned() },
        ConnectionReset { address: address(), after_ms: Some(3) },
        ConnectionFailed { address: address(), error: error() },
        Unreachable { address: address(), error: error() },
        ConnectionClosed { address: address(), received: Received::PartOfHeader },
        NoResponse { address: address(), error: error() },
        TlsFailed { address: address(), error: error() },
        CertificateExpired { tls_version: tls_version(), took_ms: 3, date: date() },
        CertificateExpiring {
            tls_version: tls_version(),
            took_ms: 3,
            date: date(),
            left_days: 5,
            wanted_days: 14,
        },
        HttpStatus { status: 503, took_ms: 12, expected: names(&["200-399"]) },
        HttpBody { status: 200, took_ms: 12, text: text(), read_bytes: 90 },
        OtherProtocol { address: address(), protocol: "HTTP/1.1".to_owned(), error: error() },
        NotPassedOn { address: address(), error: error() },
        GrpcNotServing { service: service(), serving_status: "UNKNOWN".to_owned(), took_ms: 3 },
        GrpcServiceUnknown { service: service(), took_ms: 3 },
        GrpcHealthMissing { took_ms: 3 },
        GrpcFailed { grpc_status: 14, name: "UNAVAILABLE".to_owned(), took_ms: 3, text: text() },
        UdpUnanswered { address: address(), after_ms: 500 },
        UdpPortClosed { address: address(), after_ms: 3 },
        UdpAnswer { answer_bytes: 7, took_ms: 3, pattern: "^ok".to_owned(), answer: text() },
        AgentSaysDown { answer: "down".to_owned() },
        CheckFailure::ServerError {
            protocol: "Redis".to_owned(),
            operation: "PING".to_owned(),
            response: text(),
        },
        CheckFailure::WrongRole {
            role: "replica".to_owned(),
            expected: "primary".to_owned(),
            response: text(),
        },
        CheckFailure::QueryResult { pattern: "^ok".to_owned(), row: Some(text()) },
        CheckFailure::ScriptStep { step: 2, expected: "+OK".to_owned(), received: text() },
        CheckFailure::ProgramFailed {
            program: "lag".to_owned(),
            status: "exit status: 1".to_owned(),
            output: text(),
        },
        CheckFailure::ProgramTimedOut {
            program: "lag".to_owned(),
            timeout_ms: 500,
            output: text(),
        },
        CheckFailure::CannotRun { error: error() },
        UnexpectedAnswer { error: error() },
        MonitorUnusable { error: error() },
    ]
    .into_iter()
}

fn members() -> impl Iterator<Item = MemberProblem> {
    [
        MemberProblem::Ejected { error: "5 failures in a row".to_owned(), until_ms: 43_200_000 },
        MemberProblem::Recovering { passed_count: 1, needed_count: 2 },
        MemberProblem::Rechecking {},
        MemberProblem::AwaitingFailback { active: "db2".to_owned() },
        MemberProblem::NotProbed { target_max_count: 200_000 },
    ]
    .into_iter()
}

fn groups() -> impl Iterator<Item = HaProblem> {
    use HaProblem::{
        GroupOwnedTwice, GroupUnowned, HeartbeatLost, NoStandby, NodeDegraded, NodeFault,
        NodeHeldDown, OtherOwnerNotHeard, OwnerSilent, StandbyUnable, TakeoverWaits, VridClash,
    };
    let (group, node, other) = (|| "blue".to_owned(), || "lb1".to_owned(), || "lb2".to_owned());
    let cause = || Diagnostic::from(Hindrance::NotAnswering {});
    [
        GroupUnowned {
            group: group(),
            nodes: vec![NodeHindrance { node: node(), cause: cause() }],
        },
        OwnerSilent { group: group(), owner: node() },
        GroupOwnedTwice { group: group(), owners: vec![node(), other()], hear_each_other: false },
        NoStandby { group: group(), owner: node(), excluded_nodes: vec![other()] },
        StandbyUnable { group: group(), node: node(), cause: cause() },
        VridClash { group: group(), node: node(), cause: cause() },
        TakeoverWaits { group: group(), node: node(), cause: cause() },
        OtherOwnerNotHeard { group: group(), node: node(), other: other() },
        NodeDegraded { group: group(), node: node(), causes: vec![cause()] },
        NodeHeldDown { node: node(), awaited: "the first checks".to_owned() },
        HeartbeatLost { node: node(), other: other() },
        NodeFault { node: node(), cause: cause() },
        HaProblem::GainedHookFailed {
            group: group(),
            node: node(),
            hook: "ha.hook_program".to_owned(),
            attempt_count: 2,
            error: "exit status: 1".to_owned(),
        },
        HaProblem::LostHookFailed {
            group: group(),
            node: node(),
            hook: "ha.hook_url".to_owned(),
            attempt_count: 2,
            error: "timed out after 60 s".to_owned(),
        },
        HaProblem::ApiOnFloatingAddresses { node: node() },
    ]
    .into_iter()
}

fn ha_faults() -> impl Iterator<Item = HaFault> {
    let error = || "broken".to_owned();
    [
        HaFault::ThreadDown { error: error() },
        HaFault::ThreadRestarted { failure_count: 2, error: error() },
        HaFault::NotRealtime { error: error() },
        HaFault::GatewayNotWatched { gateway: "10.0.0.254".to_owned(), error: error() },
        HaFault::GatewaysNotWatched { gateway_count: 300, watched_count: 256 },
        HaFault::KernelRefused { error: error() },
    ]
    .into_iter()
}

fn hindrances() -> impl Iterator<Item = Hindrance> {
    use Hindrance::{
        ConfigurationOld, DeclaredOffline, GroupNotKnown, HeldDown, InMaintenance, NoAddress,
        NoLink, NodeOffline, NodeStarting, NodeStopping, NotAnswering, NotForwarding, NotInOrder,
        NotRunnable, OwnerNotHeard, TakeoverPaused, TrackedLost, VridTaken,
    };
    let (error, device) = (|| "broken".to_owned(), || "eth0".to_owned());
    let loss = Loss::NoAnswer { device: device(), is_ipv6: false };
    [
        NodeOffline {},
        NotForwarding { error: error() },
        NodeStarting { awaited: error() },
        NodeStopping {},
        NotRunnable { error: error() },
        Hindrance::NoInterface { address: "10.0.1.1".to_owned(), error: error() },
        NoLink { device: device() },
        NoAddress { device: device() },
        TrackedLost { kind: TrackedKind::Gateway, name: "10.0.0.254".to_owned(), loss },
        ConfigurationOld {},
        InMaintenance {},
        VridTaken { by: "10.0.0.9".to_owned() },
        TakeoverPaused { takeover_count: 3 },
        OwnerNotHeard { owner: "lb2".to_owned() },
        NotInOrder {},
        DeclaredOffline {},
        NotAnswering {},
        GroupNotKnown {},
        HeldDown { awaited: error() },
    ]
    .into_iter()
}

fn transitions() -> impl Iterator<Item = TransitionReason> {
    use TransitionReason::{
        Able, ActiveTwice, Braked, CutOff, DataPlaneDead, Failback, HealthierPeerActive,
        HigherPriority, InterfaceMissing, KernelRefused, LateTick, LinkDown, Maintenance, NoSource,
        NobodyHeard, Offline, PeerDegraded, PeerLeaving, PeerProcessGone, Reconfigured, Released,
        Resumed, Shutdown, Silence, Starting, SteppedDown, TakenOver, TakeoverVetoed, TieLost,
        VridClash, VridInUse,
    };
    let (own_priority, node, by) = (200, || "lb2".to_owned(), || "10.0.0.9".to_owned());
    let heard = || Some(Heard { address: by(), node: Some(node()), priority: 196, before_ms: 643 });
    [
        Able { own_priority },
        NobodyHeard {},
        Silence { heard: heard() },
        Released { heard: heard() },
        PeerProcessGone { heard: heard() },
        PeerDegraded { own_priority, heard: heard() },
        PeerLeaving { heard: heard() },
        Failback { own_priority, heard: heard() },
        TakenOver {},
        Resumed {},
        HigherPriority { own_priority, heard: heard() },
        TieLost { own_priority, heard: heard() },
        CutOff { heard: heard() },
        LateTick { late_ms: 412 },
        HealthierPeerActive { own_priority, node: Some(node()) },
        SteppedDown {},
        Starting {},
        Offline {},
        Maintenance {},
        DataPlaneDead {},
        InterfaceMissing {},
        KernelRefused {},
        LinkDown {},
        NoSource {},
        Reconfigured {},
        Shutdown {},
        TakeoverVetoed { node: node() },
        ActiveTwice { node: node() },
        Braked { reason: "failback".to_owned() },
        VridInUse { by: by() },
        VridClash { by: by() },
    ]
    .into_iter()
}
