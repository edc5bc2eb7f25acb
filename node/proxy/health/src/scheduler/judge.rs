//! Combining the results of a member's monitors, and reporting changes.

use ballast_balance::HealthReport;
use ballast_balance::health::combine;
use ballast_model::event::EventBody;
use ballast_model::status::Health;

use super::standby::{self, Verdict};
use super::{Scheduler, WatchedMember, WatchedPool};

impl Scheduler {
    /// Sets a member's health to what its monitors say together, and reports it if it has changed.
    pub(super) fn judge(&self, watched: &WatchedPool, member: &WatchedMember, now_ms: u64) {
        let targets = member.targets.iter().filter_map(|id| self.targets.get(id));
        let Some(first) = targets.clone().next() else { return };
        // Until the first result, the member keeps its initial health.
        if targets.clone().all(|target| target.machine.report().last_probe_us.is_none()) {
            return;
        }
        let mut judged: Vec<_> = targets.map(|target| (target, target.verdict())).collect();
        // The first monitor that is down gives the reason, and a role must not hide a failure.
        judged.sort_by_key(|(_, verdict)| *verdict != Verdict::Failed);
        let (monitors, verdicts): (Vec<_>, Vec<_>) = judged
            .into_iter()
            .map(|(target, verdict)| ((target.key.monitor.as_str(), &target.machine), verdict))
            .unzip();
        let previous = member.state.health.report();
        let mut report = combine(&previous, &monitors, now_ms);
        // An adopted failure stands until every monitor has a result: the slowest may be the one that fails.
        let is_adopted = previous.last_probe_us.is_none();
        if is_adopted && previous.health == Health::Down && report.health == Health::Checking {
            return;
        }
        // So does an adopted role, unless a check fails: the slowest may be the one that shows that the standby works.
        let is_incomplete = monitors.iter().any(|(_, it)| it.health() == Health::Checking);
        if is_adopted
            && is_incomplete
            && standby::is_marked(&previous)
            && !verdicts.contains(&Verdict::Failed)
        {
            return;
        }
        standby::mark(&mut report, &verdicts);
        // A standby that fails stays down. One that was promoted is reported once it is up.
        let has_changed = report.health != previous.health
            || (standby::is_marked(&report) != standby::is_marked(&previous)
                && monitors.iter().any(|(_, machine)| machine.last_failed()));
        let news = has_changed.then(|| report.clone());
        let fails_open = watched.pool.spec().fail_open;
        let is_set = member.state.set_checked_health(report, first.epoch, fails_open);
        if let Some(report) = news.filter(|_| is_set) {
            self.tell(watched.pool.name(), &first.key.member, &report);
        }
    }

    /// Logs and publishes a change of a member's health.
    pub(super) fn tell(&self, pool: &str, member: &str, report: &HealthReport) {
        let diagnostic = report.diagnostic(pool, member);
        let HealthReport { health, reason, .. } = report.clone();
        let code = diagnostic.as_ref().map(|diagnostic| diagnostic.code.as_str());
        match health {
            Health::Down if standby::is_marked(report) => {
                tracing::info!(pool, member, code, reason, "member is a standby");
            }
            Health::Down => tracing::warn!(pool, member, code, reason, "member is down"),
            _ => tracing::info!(pool, member, ?health, code, reason, "member health changed"),
        }
        let (pool, member) = (pool.to_owned(), member.to_owned());
        let event = EventBody::Health { pool, member, health, reason, diagnostic };
        let _no_subscribers = self.events.send(event);
    }
}
