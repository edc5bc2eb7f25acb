//! Automatic certificates (ACME, RFC 8555). The leader orders them from certificate authorities (CAs).
//!
//! ```text
//!  due certificates ──► one job for each ──► CA ──► chain and key, in one log entry
//!     ▲                    │ each step is recorded in the Raft log
//!     └────────────────────┘ a new leader resumes the same order
//! ```
//!
//! Invariant: a CA is contacted again only when the replicated state allows it, whichever node leads. Failures and
//! retry times are stored in the Raft log.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use ballast_api::NodeView;
use ballast_clock::now_ms;
use ballast_model::issuance::{IssuanceStep, IssuanceTask};
use ballast_model::limits::ACME_ORDER_MAX_COUNT;
use ballast_model::spec::acme_account::AccountSecrets;
use ballast_model::spec::certificate::acme::Ordered;
use ballast_model::{
    AcmeAccountSpec, ChallengeType, Command, CommandBody, Message, Origin, Outcome, Rejection,
    Snapshot, State, message,
};
use ballast_raft_store::Store;
use futures_util::FutureExt;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use crate::settings::AcmeConfig;

mod abandoned;
mod account;
mod authority;
mod dns;
mod fault;
pub(crate) mod locations;
mod order;
mod preflight;
pub(crate) mod renewal;
mod request;
mod share;

use abandoned::OpenOrders;
use authority::CaClient;
use dns::Records;
use fault::Fault;
use locations::Deliveries;
use order::Job;
use share::has_room;

/// Interval between checks for certificates that are due.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of certificates that are processed concurrently.
const JOB_MAX_COUNT: usize = 8;
/// Cooldown for a certificate whose configuration changed, or whose order another node advanced, during its job.
const COOLDOWN_AFTER_CHANGE: Duration = Duration::from_secs(5);
/// Cooldown after a failure that could not be recorded in the cluster, so that the CA is not retried constantly.
const COOLDOWN_AFTER_UNRECORDED_FAILURE: Duration = Duration::from_secs(60);
const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// The state that all jobs share.
#[derive(Clone)]
struct Context {
    store: Store,
    view: Arc<dyn NodeView>,
    config: Arc<AcmeConfig>,
    deliveries: Option<Deliveries>,
}

/// Orders certificates that are due while this node leads, until `stop`.
pub(crate) async fn follow(
    store: Store,
    view: Arc<dyn NodeView>,
    config: AcmeConfig,
    deliveries: Option<Deliveries>,
    stop: CancellationToken,
) {
    let context = Context { store, view, config: Arc::new(config), deliveries };
    let mut jobs = Jobs::default();
    let mut open_orders = OpenOrders::default();
    let mut polls = interval(POLL_INTERVAL);
    polls.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while stop.run_until_cancelled(polls.tick()).await.is_some() {
        jobs.forget_ended(&mut open_orders);
        let snapshot = context.store.snapshot();
        let abandoned = open_orders.update(&snapshot.state, |name| jobs.running.contains_key(name));
        if !leads(&context.store) {
            // The next leader resumes the orders.
            jobs.end().await;
            continue;
        }
        for (certificate, records) in abandoned {
            jobs.delete_records(&context, certificate, records);
        }
        if snapshot.state.config.acme_accounts.is_empty() {
            continue;
        }
        for task in snapshot.state.issuance_tasks(now_ms()) {
            if jobs.may_begin(&snapshot.state, &task) && !context.is_known_to_fail(&snapshot, &task)
            {
                jobs.begin(&context, &snapshot, &task);
            }
        }
    }
    // Release the store, so that another process can open it.
    jobs.end().await;
}

/// The running jobs.
#[derive(Default)]
struct Jobs {
    tasks: JoinSet<Ended>,
    /// The claim of each certificate's job, or `None` if the job only deletes records.
    running: BTreeMap<String, Option<Claim>>,
    /// The certificates that are cooling down, and until when.
    cooldowns: BTreeMap<String, Instant>,
}

/// The result of a job.
struct Ended {
    certificate: String,
    /// The certificate's cooldown, which applies regardless of the replicated state.
    rest: Duration,
    /// The dns-01 records that stay in DNS, and what they were created for.
    records: Option<(Ordered, Records)>,
}

impl Jobs {
    /// Aborts all jobs, and waits until none holds the store.
    async fn end(&mut self) {
        self.tasks.shutdown().await;
        *self = Self::default();
    }

    fn forget_ended(&mut self, open_orders: &mut OpenOrders) {
        while let Some(ended) = self.tasks.try_join_next() {
            // The jobs catch their own panics.
            let Ok(Ended { certificate, rest, records }) = ended else { continue };
            if let Some(records) = records {
                open_orders.insert(certificate.clone(), records);
            }
            self.running.remove(&certificate);
            self.cooldowns.insert(certificate, Instant::now() + rest);
        }
        self.cooldowns.retain(|_, until| Instant::now() < *until);
    }

    /// Whether a job for this certificate may start now.
    fn may_begin(&self, state: &State, task: &IssuanceTask<'_>) -> bool {
        let name = &task.certificate.name;
        if self.running.contains_key(name)
            || self.cooldowns.contains_key(name)
            || !has_room(
                &state.config,
                task.certificate,
                self.running.keys().map(String::as_str),
                JOB_MAX_COUNT,
            )
        {
            return false;
        }
        // This applies even if both have an open order, because the CA may have returned the same one twice.
        let claim = Claim::of(task);
        if self.running.values().flatten().any(|other| other.conflicts_with(&claim)) {
            return false;
        }
        // Running jobs are counted too, because some have no order yet.
        let open =
            state.orders().map(|(name, _)| name).chain(self.running.keys().map(String::as_str));
        task.order.is_some()
            || (has_room(&state.config, task.certificate, open, ACME_ORDER_MAX_COUNT)
                && !clashes(state, task))
    }

    /// Runs as the certificate's job, so that a new order can't create the same records meanwhile.
    fn delete_records(&mut self, context: &Context, certificate: String, records: Records) {
        self.running.insert(certificate.clone(), None);
        let context = context.clone();
        self.tasks.spawn(async move {
            let _panic = AssertUnwindSafe(records.delete(&context)).catch_unwind().await;
            Ended { certificate, rest: Duration::ZERO, records: None }
        });
    }

    fn begin(&mut self, context: &Context, snapshot: &Arc<Snapshot>, task: &IssuanceTask<'_>) {
        let certificate = task.certificate.name.clone();
        self.running.insert(certificate.clone(), Some(Claim::of(task)));
        let (context, snapshot) = (context.clone(), Arc::clone(snapshot));
        self.tasks.spawn(async move {
            let Some(task) = snapshot.state.issuance_task(&certificate) else {
                return Ended { certificate, rest: COOLDOWN_AFTER_CHANGE, records: None };
            };
            let mut job = Job::new(context.clone(), &snapshot, &task);
            let rest = context.work(&mut job, &snapshot, &task).await;
            let records = job.into_records().map(|records| (task.wanted, records));
            Ended { certificate, rest, records }
        });
    }
}

/// What an order needs exclusively while it is open.
struct Claim {
    account: String,
    names: BTreeSet<String>,
    challenge: ChallengeType,
}

impl Claim {
    fn of(task: &IssuanceTask<'_>) -> Self {
        let (account, names) = (task.account.name.clone(), task.wanted.names.clone());
        Self { account, names, challenge: task.account.spec.challenge }
    }

    fn conflicts_with(&self, other: &Self) -> bool {
        // Let's Encrypt returns the open order again for the same account and names.
        let is_same_order = self.account == other.account && self.names == other.names;
        // With tls-alpn-01, a name can present the proof of only one order.
        let are_by_tls = [self.challenge, other.challenge] == [ChallengeType::TlsAlpn01; 2];
        is_same_order || (are_by_tls && !self.names.is_disjoint(&other.names))
    }
}

/// Whether `task` has to wait for the open order of another certificate.
fn clashes(state: &State, task: &IssuanceTask<'_>) -> bool {
    let wanted = Claim::of(task);
    let others = state.orders().filter(|(name, _)| *name != task.certificate.name);
    // An order for an outdated configuration is never resumed. Waiting for it could deadlock two certificates.
    let mut others = others.filter_map(|(name, _)| state.issuance_task(name));
    others.any(|other| other.order.is_some() && Claim::of(&other).conflicts_with(&wanted))
}

impl Context {
    /// Why the challenge cannot be completed. In that case, the CA is not contacted.
    fn preflight_error(&self, snapshot: &Snapshot, task: &IssuanceTask<'_>) -> Option<Message> {
        let (config, node) = (&snapshot.state.config, self.store.node_name());
        let (account, mut names) = (&task.account.spec, task.wanted.names.iter());
        preflight::reason(config, account, &self.config, node)
            .or_else(|| names.find_map(|name| config.acme_name_error(account, name)))
    }

    /// Whether the challenge cannot be completed, and the cluster has already recorded that.
    fn is_known_to_fail(&self, snapshot: &Snapshot, task: &IssuanceTask<'_>) -> bool {
        let Some(issuance) = snapshot.state.issuances.get(&task.certificate.name) else {
            return false;
        };
        // If a renewal was requested after the failure, report the failure again.
        let asked_at_ms = issuance.asked_at_ms.unwrap_or(0);
        let failure = issuance.failure.as_ref().filter(|it| it.last_at_ms >= asked_at_ms);
        let why = failure.and_then(|_| self.preflight_error(snapshot, task));
        why.zip(failure).is_some_and(|(why, failure)| why.text == failure.message)
    }

    /// Obtains a certificate. Returns the cooldown, which applies regardless of the replicated state.
    async fn work(&self, job: &mut Job, snapshot: &Snapshot, task: &IssuanceTask<'_>) -> Duration {
        let certificate = task.certificate.name.as_str();
        if let Some(why) = self.preflight_error(snapshot, task) {
            // No backoff is needed, because repeating this local check is free.
            return job.fail(why, false, now_ms()).await;
        }
        let authority = match CaClient::new(task.account.spec.ca_pem.clone()).await {
            Ok(authority) => authority,
            Err(error) => return job.fail(error.to_message(), true, next_try_ms(task, 0)).await,
        };
        let obtaining = AssertUnwindSafe(job.obtain(&authority, snapshot, task));
        let obtained = obtaining.catch_unwind().await;
        let (why, keeps_order) = match obtained {
            Ok(Ok(())) => {
                tracing::info!(certificate, "certificate issued by the CA");
                return Duration::ZERO;
            }
            Ok(Err(Fault::Superseded)) => return COOLDOWN_AFTER_CHANGE,
            Ok(Err(Fault::Interrupted(why))) => (why, true),
            Ok(Err(Fault::Refused(why))) => (why, false),
            Err(_) => (
                message!(
                    "acme.internal_error",
                    "internal error in ballastd; see its log for details"
                ),
                false,
            ),
        };
        job.fail(why, keeps_order, next_try_ms(task, authority.busy_until_ms())).await
    }
}

/// The time of the next retry, in ms since the Unix epoch. It is never before the CA's `busy_until_ms`.
fn next_try_ms(task: &IssuanceTask<'_>, busy_until_ms: u64) -> u64 {
    let now_ms = now_ms();
    let obtained = task.certificate.spec.obtained.as_ref();
    let left = obtained.map(|it| Duration::from_millis(it.not_after_ms.saturating_sub(now_ms)));
    // Add jitter, so that certificates that failed together are not retried together.
    let pause = pause(task.failure_count, left).mul_f64(0.9 + 0.2 * rand::random::<f64>());
    let pause_ms = u64::try_from(pause.as_millis()).unwrap_or(u64::MAX);
    now_ms.saturating_add(pause_ms).max(busy_until_ms)
}

/// The backoff after `failure_count` earlier failures: 1, 10 and 100 minutes, then a day, as Let's Encrypt recommends.
/// A certificate with little time `left` before it expires is retried more often than daily.
fn pause(failure_count: u32, left: Option<Duration>) -> Duration {
    let usual = match failure_count {
        0 => MINUTE,
        1 => 10 * MINUTE,
        2 => 100 * MINUTE,
        _ => DAY,
    };
    left.map_or(usual, |left| usual.min((left / 4).max(100 * MINUTE)))
}

/// Whether this node is the leader and has a quorum.
fn leads(store: &Store) -> bool {
    let status = store.status();
    status.leader_id == Some(store.node_id()) && status.has_quorum
}

/// Decrypts the keys of an account.
fn secrets(store: &Store, account: &AcmeAccountSpec) -> Result<AccountSecrets, Fault> {
    let unusable = |why: Message| {
        Fault::Refused(message!(
            "acme.account_key_unusable",
            "cannot use the ACME account key: {why}",
            why
        ))
    };
    let sealed = account.secrets_sealed.as_ref();
    let sealed =
        sealed.ok_or_else(|| unusable(message!("acme.account_key_missing", "no key is stored")))?;
    let opened = store.keys().open(sealed).map_err(|error| unusable(error.to_message()))?;
    serde_json::from_slice(&opened).map_err(|error| unusable(Message::verbatim(error)))
}

/// Records an issuance step in the Raft log. Returns the index of the entry.
async fn note(
    store: &Store,
    certificate: &str,
    known_order_url: Option<String>,
    step: IssuanceStep,
) -> Result<u64, Fault> {
    let certificate = certificate.to_owned();
    let body = CommandBody::NoteIssuance { certificate, known_order_url, step };
    let origin = Origin { actor: format!("node/{}", store.node_name()), ..Origin::default() };
    match store.propose(Command::new(origin, now_ms(), body)).await {
        Ok(Outcome::Applied { index, .. } | Outcome::Replayed { index }) => Ok(index),
        Ok(Outcome::Rejected { rejection }) => Err(match rejection {
            Rejection::OrderChanged { .. } | Rejection::NotFound { .. } => Fault::Superseded,
            other => Fault::Refused(other.full_message()),
        }),
        Err(error) => Err(Fault::Interrupted(error.to_message())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn orders_of_one_account_for_the_same_names_conflict_whatever_the_challenge() {
        use ChallengeType::{Dns01, Http01, TlsAlpn01};
        for challenge in [Http01, Dns01, TlsAlpn01] {
            let claim = |account: &str, names: &[&str]| {
                let names = names.iter().map(|name| (*name).to_owned()).collect();
                Claim { account: account.to_owned(), names, challenge }
            };
            let first = claim("one", &["a", "b"]);
            assert!(first.conflicts_with(&claim("one", &["b", "a"])));
            assert!(!first.conflicts_with(&claim("one", &["c"])));
            for overlapping in [claim("one", &["a"]), claim("two", &["a", "b"])] {
                assert_eq!(first.conflicts_with(&overlapping), challenge == TlsAlpn01);
            }
        }
    }

    #[test]
    fn retry_backoff_grows_with_each_failure() {
        let minutes = |count, left| pause(count, left).as_secs() / 60;
        assert_eq!([0, 1, 2, 3, 9].map(|count| minutes(count, None)), [1, 10, 100, 1_440, 1_440]);
        assert_eq!(minutes(9, Some(30 * DAY)), 1_440);
        assert_eq!(minutes(9, Some(2 * DAY)), 720);
        assert_eq!(minutes(9, Some(Duration::ZERO)), 100);
        assert_eq!(minutes(0, Some(Duration::ZERO)), 1);
    }
}
