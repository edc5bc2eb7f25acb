//! The routes that list, create and download the backups of a schedule.

use axum::http::{Method, StatusCode, header};
use axum::response::IntoResponse;
use ballast_api::base::constants::NOTE;
use ballast_api::base::failure::{self, Answer, Failure};
use ballast_api::base::schema::schema;
use ballast_api::context::accesses;
use ballast_api::context::call::Call;
use ballast_api::context::route::{Access, Route};
use ballast_model::backup_schedule::{ScheduledBackup, ScheduledBackups};
use ballast_model::{Kind, Message, Role, message};
use serde_json::json;

use crate::destination::Destination;
use crate::task::Trigger;
use crate::{Backups, Schedule};

pub(crate) fn routes() -> Vec<Route> {
    let (path, admin) = ("/api/v1/backup-schedules/{name}/backups", Access::AtLeast(Role::Admin));
    let routes = [
        Route::new(Method::GET, path, admin, async |call| list(&call).await)
            .described(
                "list_scheduled_backups",
                "Lists the backups in a schedule's bucket, or in this node's directory",
            )
            .answers("200", "The backups", schema("ScheduledBackups")),
        Route::new(Method::POST, path, admin, async |call| create(&call).await)
            .described(
                "run_backup_schedule",
                "Creates a backup on this node now, even if the schedule is disabled",
            )
            .with_parameters(NOTE)
            .answers("200", "The backups, starting with the new one", schema("ScheduledBackups")),
        Route::new(Method::GET, &format!("{path}/{{file}}"), admin, async |call| {
            download(&call).await
        })
        .described("download_scheduled_backup", "Downloads one backup of a schedule")
        .answers_with(
            "200",
            "The encrypted backup file",
            Some(("application/octet-stream", json!({ "type": "string" }))),
        ),
    ];
    routes.map(|it| it.tagged(Kind::BackupSchedule.plural())).into()
}

async fn list(call: &Call) -> Answer {
    let destination =
        Destination::of(&call.app, &schedule(call).await?).map_err(|it| failed(call, &it))?;
    respond(call, destination.list().await)
}

async fn create(call: &Call) -> Answer {
    let scheduler = &call.app.features.get::<Backups>().scheduler;
    respond(call, scheduler.check(&call.app, &schedule(call).await?, Trigger::Manual).await)
}

async fn download(call: &Call) -> Answer {
    let destination =
        Destination::of(&call.app, &schedule(call).await?).map_err(|it| failed(call, &it))?;
    let (backups, file) =
        (destination.list().await.map_err(|it| failed(call, &it))?, call.path_part("file"));
    let backup = backups.iter().find(|it| it.file == file).ok_or_else(|| {
        let node = call.app.store.node_name();
        Failure::not_found(message!(
            "backup_schedule.missing_file",
            "node {node} finds no backup named {file}",
            node,
            file
        ))
    })?;
    let bytes = destination.read(backup).await.map_err(|it| failed(call, &it))?;
    accesses::downloaded(call, accesses::BACKUP).await;
    Ok(([(header::CONTENT_TYPE, "application/octet-stream")], bytes).into_response())
}

/// Backups are needed most when the quorum is lost, so this node's copy is used then.
async fn schedule(call: &Call) -> Answer<Schedule> {
    let snapshot = call.app.fresh_snapshot().await.unwrap_or_else(|_| call.app.snapshot());
    match snapshot.state.config.backup_schedules.get(call.name()) {
        Some(schedule) => Ok(Schedule::clone(schedule)),
        None => Err(Failure::missing(Kind::BackupSchedule, call.name())),
    }
}

fn respond(call: &Call, backups: Result<Vec<ScheduledBackup>, Message>) -> Answer {
    let node = call.app.store.node_name().to_owned();
    failure::json(
        StatusCode::OK,
        &ScheduledBackups { node, items: backups.map_err(|it| failed(call, &it))? },
    )
}

fn failed(call: &Call, error: &Message) -> Failure {
    let node = call.app.store.node_name();
    let cause = message!("backup_schedule.failed_on_node", "node {node}: {error}", node, error);
    Failure::new(409, "backup_destination_failed", "The backup destination cannot be used", cause)
}
