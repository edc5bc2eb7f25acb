//! Scheduled backups to a directory or an S3-compatible bucket (ADR 42).
//!
//! The destination is the only record of what has been backed up. Every node lists it, and creates a backup if one is due.
//! Nodes that share a bucket take turns, so normally only the leader writes.

#![forbid(unsafe_code)]

mod api;
mod destination;
mod problems;
mod secrets;
mod series;
mod task;
mod turns;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ballast_api::base::failure::Answer;
use ballast_api::context::app::App;
use ballast_api::context::feature::{ObservedField, Problems, Selector};
use ballast_api::context::route::Route;
use ballast_api::{Feature, TaskGroup};
use ballast_clock::now_ms;
use ballast_model::backup_schedule::{BackupScheduleStatus, ScheduledBackups};
use ballast_model::status::{NodeReport, NodeStatus};
use ballast_model::{AnyDraft, BackupScheduleSpec, Config, FieldErrors, Kind, Resource, State};
use ballast_telemetry::Metrics;
use ballast_telemetry::prometheus::families;
use futures_util::future::BoxFuture;
use serde_json::json;
use utoipa::OpenApi;

pub use crate::destination::directory::write_durably;
use crate::task::Scheduler;

type Schedule = Resource<BackupScheduleSpec>;

/// Scheduled backups.
pub struct Backups {
    default_directory: Option<PathBuf>,
    scheduler: Scheduler,
}

impl Backups {
    /// Schedules that name no destination write to `backups` in `state_dir`.
    pub fn new(state_dir: Option<&Path>) -> Self {
        Self {
            default_directory: state_dir.map(|it| it.join("backups")),
            scheduler: Scheduler::default(),
        }
    }
}

impl Feature for Backups {
    fn routes(&self) -> Vec<Route> {
        api::routes()
    }

    fn schemas(&self) -> utoipa::openapi::OpenApi {
        #[derive(OpenApi)]
        #[openapi(components(schemas(BackupScheduleStatus, ScheduledBackups)))]
        struct Schemas;
        Schemas::openapi()
    }

    fn spawn(&self, app: &Arc<App>, tasks: &mut TaskGroup) {
        let app = Arc::clone(app);
        tasks.spawn("backup schedules", |stop| async move {
            stop.run_until_cancelled(app.features.get::<Self>().scheduler.run(&app)).await;
        });
    }

    fn prepare<'a>(
        &'a self,
        app: &'a App,
        config: &'a Config,
        draft: &'a mut AnyDraft,
        errors: &'a mut FieldErrors,
    ) -> BoxFuture<'a, Answer<()>> {
        Box::pin(async move {
            match draft {
                AnyDraft::BackupSchedule(draft) => {
                    secrets::seal(app.store.keys(), config, draft, errors)
                }
                _ => Ok(()),
            }
        })
    }

    fn report(&self, status: &mut NodeStatus) {
        status.backup_schedules = self.scheduler.statuses();
    }

    fn limit_status(&self, status: &mut NodeStatus, _sees: Selector<'_>) {
        status.backup_schedules.clear();
    }

    fn observed(&self) -> &'static [ObservedField] {
        &[ObservedField {
            kind: Kind::BackupSchedule,
            name: "backups",
            schema: "BackupScheduleStatus",
            find: |status, name| json!(status.backup_schedules.iter().find(|it| it.name == name)),
        }]
    }

    fn problems<'a>(
        &'a self,
        _app: &'a App,
        state: &'a State,
        nodes: &'a [NodeReport],
    ) -> BoxFuture<'a, Problems> {
        Box::pin(async move {
            Problems {
                faults: problems::all(&state.config, nodes, now_ms()),
                ..Problems::default()
            }
        })
    }

    fn write_metrics(&self, metrics: &mut Metrics, state: &State, _status: &NodeStatus) {
        let statuses = self.scheduler.statuses();
        let mut family = metrics.family(families::BACKUP_NEWEST);
        for it in &statuses {
            family.sample(&[("schedule", &it.name)], it.newest_at_ms.unwrap_or_default() / 1_000);
        }
        let mut family = metrics.family(families::BACKUP_FAILING);
        for it in &statuses {
            let Some(schedule) = state.config.backup_schedules.get(&it.name) else { continue };
            let destination = if schedule.spec.s3.is_some() { "s3" } else { "directory" };
            family.sample(
                &[("schedule", &it.name), ("destination", destination)],
                u64::from(it.error.is_some()),
            );
        }
    }
}
