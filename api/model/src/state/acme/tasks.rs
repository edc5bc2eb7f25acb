//! Which ACME certificates are due to be ordered.

use crate::log::acme::{Issuance, IssuanceTask, Order};
use crate::spec::virtual_server::VirtualServerSpec;
use crate::state::State;

impl State {
    /// The orders in progress, with their certificate names. Nodes use them to respond to challenges.
    pub fn orders(&self) -> impl Iterator<Item = (&str, &Order)> {
        let orders = self.issuances.iter();
        orders.filter_map(|(name, issuance)| Some((name.as_str(), issuance.order.as_ref()?)))
    }

    /// The certificates to order now and the orders to resume. Orders in progress come first.
    pub fn issuance_tasks(&self, now_ms: u64) -> Vec<IssuanceTask<'_>> {
        let tasks = self.config.certificates.iter().filter_map(|it| self.issuance_task(&it.name));
        let mut due: Vec<_> =
            tasks.filter(|task| self.issuance_due_at_ms(task, now_ms) <= now_ms).collect();
        due.sort_by_key(|task| task.order.is_none());
        due
    }

    /// Whether a new certificate is needed at `now_ms`, and the last attempt to get it failed. A failure for names that
    /// are no longer declared does not count.
    pub fn is_order_failing(&self, certificate: &str, now_ms: u64) -> bool {
        let failed = self.issuances.get(certificate).filter(|issuance| issuance.failure.is_some());
        failed.is_some_and(|issuance| {
            let task = self.issuance_task(certificate);
            task.is_some_and(|task| issuance.needed_at_ms(&task) <= now_ms)
        })
    }

    /// Whether an enabled virtual server terminates TLS, and none of its certificates has been issued yet.
    pub fn lacks_certificate(&self, server: &VirtualServerSpec) -> bool {
        let mut certificates =
            server.certificates.iter().filter_map(|name| self.config.certificates.get(name));
        server.enabled
            && !server.sites_only
            && server.protocol.ends_tls()
            && certificates.all(|it| it.spec.is_awaited())
    }

    /// When a task is due, in ms since the Unix epoch. 0 means immediately.
    pub fn issuance_due_at_ms(&self, task: &IssuanceTask<'_>, now_ms: u64) -> u64 {
        let nothing = Issuance::default();
        let issuance = self.issuances.get(&task.certificate.name).unwrap_or(&nothing);
        issuance.due_at_ms(task, now_ms)
    }

    /// The task for one certificate, whether or not it is due. Returns `None` if the certificate does not use ACME.
    pub fn issuance_task(&self, certificate: &str) -> Option<IssuanceTask<'_>> {
        let certificate = self.config.certificates.get(certificate)?;
        let source = certificate.spec.acme.as_ref()?;
        let account = self.config.acme_accounts.get(&source.account)?;
        let wanted = source.ordered_at(&account.spec.directory_url);
        let issuance = self.issuances.get(&certificate.name);
        let known = issuance.and_then(|issuance| issuance.order.as_ref());
        Some(IssuanceTask {
            certificate,
            account,
            order: known.filter(|order| {
                order.ordered == wanted && order.challenge == account.spec.challenge
            }),
            wanted,
            known_order_url: known.map(|order| order.url.as_str()),
            failure_count: issuance
                .and_then(|issuance| issuance.failure.as_ref())
                .map_or(0, |failure| failure.count),
        })
    }
}
