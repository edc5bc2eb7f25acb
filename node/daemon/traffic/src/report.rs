//! What this node reports of its traffic where more than one part has to be asked.

use std::sync::Arc;

use ballast_balance::NoMember;
use ballast_clock::{now_ms, now_s};
use ballast_model::explain::{ExplainReport, ExplainRequest};
use ballast_model::status::{
    CertificateStatus, JwtProviderStatus, OutageCause, PlaneStatus, PoolOutage, PoolStatus,
};
use ballast_telemetry::recent::SAMPLE_INTERVAL;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::Traffic;

impl Traffic {
    /// What each plane carries out.
    pub fn planes(&self) -> Vec<PlaneStatus> {
        let proxy = self.plane.applied();
        let proxy = proxy.borrow();
        let error = (!proxy.errors.is_empty()).then(|| proxy.errors.join("; "));
        let mut planes = vec![
            PlaneStatus { plane: "proxy".to_owned(), applied_index: proxy.index, error },
            self.prober.plane_status(),
        ];
        if self.flows.is_used() {
            // What it can't do stands in its own part of the status.
            let applied_index = *self.kernel.applied().borrow();
            planes.push(PlaneStatus { plane: "kernel".to_owned(), applied_index, error: None });
        }
        planes
    }

    /// Samples the response counters until `stop`, so that the status has recent error rates.
    pub async fn sample_responses(self: Arc<Self>, stop: CancellationToken) {
        while stop.run_until_cancelled(sleep(SAMPLE_INTERVAL)).await.is_some() {
            for server in self.records.counters.all() {
                server.sample();
            }
            self.records.counters.used_sites().iter().for_each(|site| site.sample());
            self.records.counters.pools().values().for_each(|pool| pool.sample());
        }
    }

    /// Pools that have had traffic recently.
    pub fn pool_statuses(&self) -> Vec<PoolStatus> {
        self.records.counters.pool_statuses()
    }

    /// Pools that have no member for new clients.
    pub fn pool_outages(&self) -> Vec<PoolOutage> {
        let pools = Arc::clone(&self.plane.pools().borrow());
        let now_ms = now_ms();
        let outages = pools.values().filter_map(|pool| {
            let cause = match pool.why_unserved(now_ms)? {
                NoMember::NoMembers => OutageCause::NoMembers,
                NoMember::AllDisabled => OutageCause::AllDisabled,
                _ => OutageCause::AllDown,
            };
            Some(PoolOutage { pool: pool.name().to_owned(), cause })
        });
        outages.collect()
    }

    /// The keys of JWT providers as they are had here.
    pub fn jwt_providers(&self) -> Vec<JwtProviderStatus> {
        let providers = self.plane.providers();
        let providers = providers.borrow();
        let told = providers.values().map(|provider| {
            let facts = provider.facts();
            JwtProviderStatus {
                name: provider.name.clone(),
                key_count: facts.key_count,
                skipped_count: facts.skipped_count,
                fetched_at_ms: facts.fetched_at_ms,
                error: facts.error,
                error_key: facts.error_key,
                unknown_key_count: facts.unknown_key_count,
            }
        });
        told.collect()
    }

    /// The certificates in use, by name.
    pub fn certificate_statuses(&self) -> Vec<CertificateStatus> {
        let certificates = self.plane.certificates();
        let (certificates, now_s) = (Arc::clone(&certificates.borrow()), now_s());
        let statuses = certificates.values().map(|certificate| certificate.status(now_s));
        let mut statuses: Vec<_> = statuses.collect();
        statuses.sort_by(|one, other| one.name.cmp(&other.name));
        statuses
    }

    /// Tells what would become of a described request.
    pub fn explain(
        &self,
        request: ExplainRequest,
    ) -> impl Future<Output = Option<ExplainReport>> + Send + use<> {
        self.plane.explain(request)
    }
}
