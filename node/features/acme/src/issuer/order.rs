//! Runs the ACME order for one certificate, from its configuration to a chain and private key (RFC 8555 §7.4).
//!
//! ```text
//! order ─► store challenges ─► all nodes serve them ─► CA validates ─► store key ─► finalize ─► chain
//! ```
//!
//! Invariant: everything that another node needs to resume the order is in the Raft log before the CA acts on it.

use std::time::Duration;

use ballast_clock::now_ms;
use ballast_model::issuance::{Challenge, IssuanceStep, IssuanceTask, NewCertificate, Order};
use ballast_model::spec::certificate::acme::renew_at_ms;
use ballast_model::{ChallengeType, Message, Sealed, Snapshot, message};
use ballast_tls::pem;
use instant_acme::{
    Account, AuthorizationStatus, CertificateIdentifier, ChallengeStatus, Error, Identifier,
    NewOrder, OrderStatus, RetryPolicy,
};

use super::authority::CaClient;
use super::dns::Records;
use super::fault::{Fault, about, is_transient_problem, is_unknown_order, kind, problem_message};
use super::{
    COOLDOWN_AFTER_CHANGE, COOLDOWN_AFTER_UNRECORDED_FAILURE, Context, account, locations, note,
    preflight, request, secrets,
};

/// How long to wait for all nodes to apply the challenges. Validation then starts without the nodes that are late.
const APPLY_TIMEOUT: Duration = Duration::from_secs(30);
/// How the CA is polled for the validation result and for the certificate.
const POLL_POLICY: RetryPolicy = RetryPolicy::new()
    .initial_delay(Duration::from_millis(250))
    .backoff(1.5)
    .timeout(Duration::from_secs(120));

/// Obtains one certificate.
pub(super) struct Job {
    context: Context,
    /// The certificate's name.
    certificate: String,
    /// The order URL that the next step expects to find in the replicated state.
    known_order_url: Option<String>,
    /// The log index that nodes must apply before the CA may validate.
    index: u64,
    /// The order's dns-01 records, until they are deleted.
    records: Option<Records>,
}

impl Job {
    /// A job for the certificate of `task`, which comes from `snapshot`.
    pub(super) fn new(context: Context, snapshot: &Snapshot, task: &IssuanceTask<'_>) -> Self {
        Self {
            context,
            certificate: task.certificate.name.clone(),
            known_order_url: task.known_order_url.map(str::to_owned),
            index: snapshot.index,
            records: task.order.and_then(|order| Records::of(&snapshot.state.config, task, order)),
        }
    }

    /// Obtains the certificate and stores it in the cluster.
    ///
    /// # Errors
    /// Why no certificate was obtained.
    pub(super) async fn obtain(
        &mut self,
        authority: &CaClient,
        snapshot: &Snapshot,
        task: &IssuanceTask<'_>,
    ) -> Result<(), Fault> {
        let keys = self.context.store.keys().clone();
        let secrets = secrets(&self.context.store, &task.account.spec)?;
        let account = account::open(authority, &task.account.spec, &secrets).await?;
        let (mut order, mut known) = self.order(&account, snapshot, task).await?;
        if order.state().status == OrderStatus::Pending {
            // After a transient error the CA may still be validating, so the records stay (RFC 8555 §8.4).
            self.prove(&mut order, &known, task).await?;
        }
        self.clean_up().await;
        let opened = known.private_key_sealed.as_ref().map(|sealed| keys.open(sealed));
        let key_pem = opened.transpose().map_err(|error| {
            Fault::Refused(message!(
                "acme.certificate_key_unusable",
                "cannot use the certificate's private key: {why}",
                why = error.to_message()
            ))
        })?;
        let key_pem = key_pem.map(|pem| String::from_utf8_lossy(&pem).into_owned());
        let (key_pem, csr) = request::make(&task.wanted, key_pem).await?;
        if known.private_key_sealed.is_none() {
            known.private_key_sealed = Some(keys.seal(key_pem.as_bytes()));
            known.challenges.clear();
            self.note(IssuanceStep::Order(Box::new(known))).await?;
        }
        if order.state().status == OrderStatus::Ready {
            order.finalize_csr(&csr).await?;
        }
        let chain_pem = order.poll_certificate(&POLL_POLICY).await?;
        let private_key_sealed = keys.seal(key_pem.as_bytes());
        let node = self.context.store.node_name();
        let certificate = checked(chain_pem, &key_pem, private_key_sealed, node)?;
        self.note(IssuanceStep::Obtain(Box::new(certificate))).await
    }

    /// Records the failure and the next retry time in the cluster. Returns the local cooldown.
    pub(super) async fn fail(
        &mut self,
        message: Message,
        keeps_order: bool,
        next_try_at_ms: u64,
    ) -> Duration {
        let certificate = self.certificate.clone();
        tracing::warn!(certificate, why = message.text, "certificate order failed");
        if !keeps_order {
            self.clean_up().await;
        }
        let step =
            self.context.store.snapshot().state.failure_step(message, next_try_at_ms, keeps_order);
        match self.note(step).await {
            Ok(()) => Duration::ZERO,
            Err(Fault::Superseded) => COOLDOWN_AFTER_CHANGE,
            Err(Fault::Interrupted(why) | Fault::Refused(why)) => {
                tracing::warn!(
                    certificate,
                    why = why.text,
                    "cannot record the failed certificate order in the status"
                );
                COOLDOWN_AFTER_UNRECORDED_FAILURE
            }
        }
    }

    /// The dns-01 records that are still in DNS.
    pub(super) fn into_records(self) -> Option<Records> {
        self.records
    }

    /// Resumes the open order, or creates a new one. Returns the CA's order and the cluster's record of it.
    async fn order(
        &mut self,
        account: &Account,
        snapshot: &Snapshot,
        task: &IssuanceTask<'_>,
    ) -> Result<(instant_acme::Order, Order), Fault> {
        if let Some(known) = task.order {
            match account.order(known.url.clone()).await {
                Ok(mut order) => {
                    let is_of_use = match order.state().status {
                        OrderStatus::Pending | OrderStatus::Ready => true,
                        // The certificate is useless without its private key.
                        OrderStatus::Processing | OrderStatus::Valid => {
                            known.private_key_sealed.is_some()
                        }
                        OrderStatus::Invalid => false,
                    };
                    if is_of_use {
                        return Ok((order, known.clone()));
                    }
                }
                Err(error) if is_unknown_order(&error) => {}
                Err(error) => return Err(error.into()),
            }
            self.clean_up().await;
        }
        let mut order = ordered(account, snapshot, task).await?;
        let challenge = task.account.spec.challenge;
        let challenges = open_challenges(&mut order, challenge).await?;
        let known = Order {
            url: order.url().to_owned(),
            ordered: task.wanted.clone(),
            begun_at_ms: now_ms(),
            challenge,
            challenges,
            private_key_sealed: None,
        };
        tracing::info!(certificate = self.certificate, url = known.url, "ordered a certificate");
        self.note(IssuanceStep::Order(Box::new(known.clone()))).await?;
        self.records = Records::of(&snapshot.state.config, task, &known);
        Ok((order, known))
    }

    /// Completes the ACME challenges to prove control of the names.
    async fn prove(
        &self,
        order: &mut instant_acme::Order,
        known: &Order,
        task: &IssuanceTask<'_>,
    ) -> Result<(), Fault> {
        self.present(task).await.map_err(Fault::Interrupted)?;
        let undelivered = locations::until_delivered(&self.context, known).await;
        let looked = validate_challenges(order, known.challenge).await;
        looked.map_err(|fault| {
            let snapshot = self.context.store.snapshot();
            match (fault, preflight::hint(&snapshot.state.config, known).or(undelivered)) {
                (Fault::Refused(why), Some(hint)) => {
                    Fault::Refused(message!("acme.with_hint", "{why}. {hint}", why, hint))
                }
                (fault, _) => fault,
            }
        })
    }

    /// Deletes the dns-01 records, once the CA has decided or the order is given up.
    async fn clean_up(&mut self) {
        if let Some(records) = self.records.take() {
            records.delete(&self.context).await;
        }
    }

    /// Publishes the challenge responses, and waits until DNS or all nodes serve them.
    async fn present(&self, task: &IssuanceTask<'_>) -> Result<(), Message> {
        if let Some(records) = &self.records {
            records.create(&self.context).await?;
            let propagation_s = task.account.spec.dns.as_ref().map_or(0, |dns| dns.propagation_s);
            tokio::time::sleep(Duration::from_secs(propagation_s.into())).await;
            return Ok(());
        }
        let Context { store, view, .. } = &self.context;
        let late = ballast_api::until_carried_out(store, &**view, self.index, APPLY_TIMEOUT).await;
        if !late.is_empty() {
            let late = late.join(", ");
            tracing::warn!(
                late,
                "starting ACME validation although some nodes have not applied the challenge yet"
            );
        }
        Ok(())
    }

    /// Records an issuance step in the Raft log.
    async fn note(&mut self, step: IssuanceStep) -> Result<(), Fault> {
        let url = match &step {
            IssuanceStep::Order(order) => Some(order.url.clone()),
            _ => self.known_order_url.clone(),
        };
        let known = self.known_order_url.clone();
        self.index = note(&self.context.store, &self.certificate, known, step).await?;
        self.known_order_url = url;
        Ok(())
    }
}

/// Validates the issued chain, and converts it for storage. `node` names this node in errors about its clock.
fn checked(
    chain_pem: String,
    key_pem: &str,
    private_key_sealed: Sealed,
    node: &str,
) -> Result<NewCertificate, Fault> {
    let chain =
        pem::certificates(&chain_pem).map_err(|fault| unusable(&Message::verbatim(fault)))?;
    let facts =
        ballast_tls::leaf::facts(&chain).map_err(|error| unusable(&Message::verbatim(error)))?;
    let fingerprint_sha256 = request::fingerprint(&chain);
    request::check_key(chain, key_pem).map_err(|error| unusable(&Message::verbatim(error)))?;
    let to_ms = |at_s: i64| u64::try_from(at_s).unwrap_or(0).saturating_mul(1_000);
    let (not_before_ms, not_after_ms) = (to_ms(facts.not_before_s), to_ms(facts.not_after_s));
    // Otherwise a renewal would be ordered immediately, in an endless loop.
    if renew_at_ms(not_before_ms, not_after_ms) <= now_ms() {
        let why = message!(
            "acme.already_due",
            "it is already due for renewal according to the clock of {node}; correct the clock",
            node
        );
        return Err(unusable(&why));
    }
    Ok(NewCertificate {
        chain_pem,
        private_key_sealed,
        fingerprint_sha256,
        not_before_ms,
        not_after_ms,
    })
}

fn unusable(why: &Message) -> Fault {
    Fault::Refused(message!(
        "acme.chain_unusable",
        "cannot use the certificate chain from the CA: {why}",
        why
    ))
}

/// Places a new order.
async fn ordered(
    account: &Account,
    snapshot: &Snapshot,
    task: &IssuanceTask<'_>,
) -> Result<instant_acme::Order, Error> {
    let identifier = |name: &String| match name.parse() {
        Ok(address) => Identifier::Ip(address),
        Err(_) => Identifier::Dns(name.clone()),
    };
    let identifiers: Vec<_> = task.wanted.names.iter().map(identifier).collect();
    let wanted = || {
        let wanted = NewOrder::new(&identifiers);
        match &task.wanted.profile {
            Some(profile) => wanted.profile(profile),
            None => wanted,
        }
    };
    if let Some(replaced) = replaced(snapshot, task) {
        match account.new_order(&wanted().replaces(replaced)).await {
            Ok(order) => return Ok(order),
            Err(Error::Api(problem)) if kind(&problem) == Some("rateLimited") => {
                return Err(Error::Api(problem));
            }
            // RFC 9773 §5: another order may already have replaced it, or the CA may not know it.
            Err(error) => {
                tracing::debug!(
                    %error,
                    "cannot order the certificate as a replacement; placing a regular order"
                );
            }
        }
    }
    account.new_order(&wanted()).await
}

/// The certificate that the new one replaces, if the CA supports ARI (RFC 9773 §5).
fn replaced(
    snapshot: &Snapshot,
    task: &IssuanceTask<'_>,
) -> Option<CertificateIdentifier<'static>> {
    let spec = &task.certificate.spec;
    let issuance = snapshot.state.issuances.get(&task.certificate.name)?;
    let obtained = spec.obtained.as_ref()?;
    let is_renewed =
        issuance.renewal.is_some() && obtained.ordered.directory_url == task.wanted.directory_url;
    let chain = pem::certificates(&spec.chain_pem).ok().filter(|_| is_renewed)?;
    CertificateIdentifier::try_from(chain.first()?).ok()
}

/// The pending challenges that must be completed before the CA issues the certificate.
async fn open_challenges(
    order: &mut instant_acme::Order,
    wanted: ChallengeType,
) -> Result<Vec<Challenge>, Fault> {
    let mut challenges = Vec::new();
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        let mut authorization = authorization?;
        if authorization.status != AuthorizationStatus::Pending {
            continue;
        }
        let name = match authorization.identifier().identifier {
            Identifier::Dns(name) => name.clone(),
            other => other.authorized(false).to_string(),
        };
        let Some(challenge) = authorization.challenge(to_library_type(wanted)) else {
            let wanted = wanted.as_str();
            return Err(Fault::Refused(message!(
                "acme.challenge_not_offered",
                "the CA does not offer the {wanted} challenge for {name}",
                wanted,
                name
            )));
        };
        let key_authorization = challenge.key_authorization().as_str().to_owned();
        challenges.push(Challenge { name, key_authorization });
    }
    Ok(challenges)
}

/// Asks the CA to validate the challenges, and waits for the result.
async fn validate_challenges(
    order: &mut instant_acme::Order,
    challenge: ChallengeType,
) -> Result<(), Fault> {
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        let mut authorization = authorization?;
        if authorization.status == AuthorizationStatus::Pending
            && let Some(mut challenge) = authorization.challenge(to_library_type(challenge))
            && challenge.status == ChallengeStatus::Pending
        {
            challenge.set_ready().await?;
        }
    }
    let error = match order.poll_ready(&POLL_POLICY).await {
        Ok(OrderStatus::Ready) => return Ok(()),
        Ok(_) => None,
        Err(Error::Api(problem)) if !is_transient_problem(&problem) => {
            Some(problem_message(&problem))
        }
        Err(error) => return Err(error.into()),
    };
    let why = refusal(order).await.or(error);
    Err(Fault::Refused(
        why.unwrap_or_else(|| message!("acme.order_rejected", "the CA rejected the order")),
    ))
}

/// The CA's validation errors for each name.
async fn refusal(order: &mut instant_acme::Order) -> Option<Message> {
    let mut refusals = Vec::new();
    let mut authorizations = order.authorizations();
    while let Some(Ok(authorization)) = authorizations.next().await {
        let error = authorization.challenges.iter().find_map(|challenge| challenge.error.as_ref());
        refusals
            .extend(error.map(|error| about(authorization.identifier(), &problem_message(error))));
    }
    (!refusals.is_empty()).then(|| Message::clauses(refusals))
}

fn to_library_type(challenge: ChallengeType) -> instant_acme::ChallengeType {
    match challenge {
        ChallengeType::Http01 => instant_acme::ChallengeType::Http01,
        ChallengeType::TlsAlpn01 => instant_acme::ChallengeType::TlsAlpn01,
        ChallengeType::Dns01 => instant_acme::ChallengeType::Dns01,
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::*;

    #[test]
    fn certificate_already_due_for_renewal_is_rejected() {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let check = |params: &CertificateParams| {
            let chain_pem = params.self_signed(&key).unwrap().pem();
            let sealed = Sealed { key_id: 1, nonce: String::new(), ciphertext: String::new() };
            checked(chain_pem, &key.serialize_pem(), sealed, "lb1")
        };
        let mut params = CertificateParams::new(["a.test".to_owned()]).unwrap();
        assert!(check(&params).is_ok());
        params.not_after = date_time_ymd(2020, 1, 1);
        let Err(Fault::Refused(why)) = check(&params) else { panic!("it is taken") };
        assert!(why.text.contains("according to the clock of lb1"), "{why}");
    }
}
