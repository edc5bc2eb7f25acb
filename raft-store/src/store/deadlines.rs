//! Ends incident actions at their deadlines.
//!
//! Invariant: each node ends an action by its own clock, with or without a quorum. The leader then records the end.

use std::time::Duration;

use ballast_clock::now_ms;
use ballast_model::incident::ActionChange;
use ballast_model::{Command, CommandBody, Edit, Origin, Outcome, Precondition};

use super::Store;

/// Longest sleep while an action has a deadline, so that a step of the clock or a new leader is noticed.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl Store {
    /// Runs until the store stops.
    pub(super) async fn keep_ending_actions(self) {
        let both = async { tokio::join!(self.end_on_time(), self.record_ends()) };
        self.0.stop.run_until_cancelled(both).await;
    }

    async fn end_on_time(&self) {
        let mut published = self.watch();
        loop {
            let actions = published.borrow_and_update().state.config.actions.clone();
            let next_ms = actions.timed().filter_map(|it| it.until_ms).min();
            let left = next_ms.map(|at_ms| Duration::from_millis(at_ms.saturating_sub(now_ms())));
            if left.is_some_and(|left| left.is_zero()) {
                self.0.published.overlay.refresh();
            }
            let sleep = tokio::time::sleep(left.unwrap_or_default().min(CHECK_INTERVAL));
            tokio::select! {
                changed = published.changed() => if changed.is_err() { return },
                () = sleep, if left.is_some() => {}
            }
        }
    }

    async fn record_ends(&self) {
        let mut published = self.watch();
        loop {
            let committed = self.0.published.overlay.committed();
            let config = &committed.state.config;
            if config.actions.timed().next().is_none() {
                drop(committed);
                if published.changed().await.is_err() {
                    return;
                }
                continue;
            }
            let status = self.status();
            let is_leader = status.has_quorum && status.leader_id == Some(self.node_id());
            for action in config.actions.timed().filter(|it| is_leader && it.is_over(now_ms())) {
                let resource = config.resource(action.resource.kind, &action.resource.name);
                let unchanged = Precondition::Revision(resource.map_or(0, |it| it.revision()));
                let end = ActionChange::End { network: None };
                self.record_end(Edit::set_action(action.resource.clone(), end).only_if(unchanged))
                    .await;
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    async fn record_end(&self, edit: Edit) {
        let origin = Origin { actor: format!("node/{}", self.node_name()), ..Origin::default() };
        let mut command = Command::new(origin, now_ms(), CommandBody::Edit { edits: vec![edit] });
        command.note = Some("the deadline has passed".to_owned());
        match self.propose(command).await {
            Ok(Outcome::Applied { .. } | Outcome::Replayed { .. }) => {}
            outcome => tracing::debug!(?outcome, "cannot record the end of an incident action yet"),
        }
    }
}
