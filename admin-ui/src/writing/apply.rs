//! Creates several resources atomically, with a single undo action.

use ballast_client::{ApplyOptions, Client, WriteOptions, Written};
use ballast_model::api::ApplyReport;
use ballast_model::plan::PlanAction;
use ballast_model::{PlanOptions, Problem, ResourceRef};
use serde_json::Value;

use super::Writer;
use super::bulk::changed;
use crate::i18n::say;
use crate::impact::Impact;
use crate::kind;
use crate::session::{explain, explain_write};

/// Maximum number of attempts if the configuration is changed concurrently.
const TRY_MAX_COUNT: usize = 5;

impl Writer {
    /// Does a dry run of applying `declaration`. Returns the impact, or all errors.
    pub(crate) async fn plan_all(self, declaration: &Value) -> Result<Impact, Problem> {
        let plan = self.session.client().plan(declaration, &PlanOptions::default()).await;
        plan.map(|plan| Impact::new(&plan)).map_err(|error| explain(&error))
    }

    /// Creates all resources in `declaration`, or fails if any already exists. `title` is the success message.
    /// Returns the index of the change.
    pub(crate) async fn create_all(
        self,
        declaration: &Value,
        title: String,
    ) -> Result<u64, Problem> {
        let client = self.session.client();
        let mut tried = try_create(&client, declaration).await;
        for _ in 1..TRY_MAX_COUNT {
            if !matches!(&tried, Err(problem) if problem.code == "configuration_changed") {
                break;
            }
            tried = try_create(&client, declaration).await;
        }
        self.live.refresh();
        let made = tried?;
        let undo = self.undo_change(made.value.index, changed(&made.value.plan));
        self.toasts.undoable(title, &made.not_applied, undo);
        Ok(made.value.index)
    }

    /// The impact of applying `declaration` with pruning. Fails unless it changes only `intended` resources.
    pub(crate) async fn plan_pruning(
        self,
        declaration: &Value,
        intended: &[ResourceRef],
    ) -> Result<Impact, Problem> {
        let mut options = pruning(None);
        options.write = WriteOptions::new().dry_run();
        let tried = self.session.client().apply_with(declaration, &options).await;
        let plan = tried.map_err(|error| explain(&error))?.value.plan;
        if let Some(other) = changed(&plan).iter().find(|it| !intended.contains(it)) {
            let name = kind::title(other.kind, &other.name);
            let title = say!(
                "This would also change {name}, perhaps because someone just edited it. Try again.",
                name
            );
            return Err(Problem::new(0, "changed_since", &title, title.as_str()));
        }
        let mut impact = Impact::new(&plan);
        // These two are about configuration files.
        impact
            .concerns
            .retain(|it| !matches!(&*it.code, "kind_not_pruned" | "private_keys_deleted"));
        Ok(impact)
    }

    /// Applies `declaration` with pruning, unless the configuration has changed since `index`. This is the only way to
    /// update some resources and delete others in one change.
    pub(crate) async fn prune(
        self,
        declaration: &Value,
        index: u64,
        title: String,
    ) -> Result<(), Problem> {
        let made = self.session.client().apply_with(declaration, &pruning(Some(index))).await;
        self.live.refresh();
        let made = made.map_err(|error| explain_write(&error))?;
        let undo = self.undo_change(made.value.index, changed(&made.value.plan));
        self.toasts.undoable(title, &made.not_applied, undo);
        Ok(())
    }
}

fn pruning(if_index: Option<u64>) -> ApplyOptions {
    let mut options = ApplyOptions::default();
    options.plan.prune = true;
    options.allow_empty = true;
    options.if_index = if_index;
    options.write = WriteOptions::new().wait_applied();
    options
}

async fn try_create(client: &Client, declaration: &Value) -> Result<Written<ApplyReport>, Problem> {
    let plan = client.plan(declaration, &PlanOptions::default()).await;
    let plan = plan.map_err(|error| explain(&error))?;
    if let Some(there) = plan.items.iter().find(|item| item.action != PlanAction::Create) {
        let name = kind::title(there.resource.kind, &there.resource.name);
        let title = say!("{name} already exists", name);
        return Err(Problem::new(409, "already_exists", &title, title.as_str()));
    }
    let mut options = ApplyOptions::default();
    options.if_index = Some(plan.index);
    options.write = WriteOptions::new().wait_applied();
    let made = client.apply_with(declaration, &options).await;
    made.map_err(|error| explain_write(&error))
}
