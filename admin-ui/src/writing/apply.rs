//! Creates several resources atomically, with a single undo action.

use ballast_client::{ApplyOptions, Client, WriteOptions, Written};
use ballast_model::api::ApplyReport;
use ballast_model::plan::PlanAction;
use ballast_model::{PlanOptions, Problem, ResourceRef};
use serde_json::Value;

use super::Writer;
use super::bulk::changed;
use crate::document::remove_member_states;
use crate::format::sentence;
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

    /// Edits a resource and, in the same change, creates the resources in `created`, which the edit refers to. Fails if
    /// any of those already exists.
    pub(crate) async fn edit_with_new(
        self,
        resource: ResourceRef,
        edit: impl Fn(&mut Value),
        created: &Value,
    ) -> Result<(), Problem> {
        let client = self.session.client();
        let attempt = async || {
            let index = plan_creation(&client, created).await?;
            let read = client.get_value(resource.kind, &resource.name).await;
            let mut document = read.map_err(|error| explain(&error))?;
            remove_member_states(&mut document);
            edit(&mut document);
            let unchanged = self.plan_unchanged(resource.kind, &document).await.unwrap_or_default();
            let mut declaration = created.clone();
            declaration[resource.kind.field()] = Value::Array(vec![document]);
            self.plan_all(&declaration).await?.beyond(&unchanged).refusal().map_or(Ok(()), Err)?;
            apply_at(&client, &declaration, index).await
        };
        let mut tried = attempt().await;
        for _ in 1..TRY_MAX_COUNT {
            if !matches!(&tried, Err(problem) if problem.code == "configuration_changed") {
                break;
            }
            tried = attempt().await;
        }
        self.live.refresh();
        let made = tried?;
        let title = sentence(&kind::title(resource.kind, &resource.name));
        let undo = self.undo_change(made.value.index, changed(&made.value.plan));
        self.toasts.undoable(say!("{title} saved", title), &made.not_applied, undo);
        Ok(())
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
    apply_at(client, declaration, plan_creation(client, declaration).await?).await
}

/// The index of a configuration in which no resource of `declaration` exists.
async fn plan_creation(client: &Client, declaration: &Value) -> Result<u64, Problem> {
    let plan = client.plan(declaration, &PlanOptions::default()).await;
    let plan = plan.map_err(|error| explain(&error))?;
    if let Some(there) = plan.items.iter().find(|item| item.action != PlanAction::Create) {
        let name = kind::title(there.resource.kind, &there.resource.name);
        let title = say!("{name} already exists", name);
        return Err(Problem::new(409, "already_exists", &title, title.as_str()));
    }
    Ok(plan.index)
}

async fn apply_at(
    client: &Client,
    declaration: &Value,
    index: u64,
) -> Result<Written<ApplyReport>, Problem> {
    let mut options = ApplyOptions::default();
    options.if_index = Some(index);
    options.write = WriteOptions::new().wait_applied();
    let made = client.apply_with(declaration, &options).await;
    made.map_err(|error| explain_write(&error))
}
