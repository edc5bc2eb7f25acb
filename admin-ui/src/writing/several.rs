//! Making several new resources at once: all of them or none, and one way back.

use ballast_client::{ApplyOptions, Client, WriteOptions, Written};
use ballast_model::api::ApplyReport;
use ballast_model::plan::PlanAction;
use ballast_model::{PlanOptions, Problem};
use serde_json::Value;

use super::Writer;
use super::whole::changed;
use crate::i18n::say;
use crate::kind;
use crate::outlook::Outlook;
use crate::session::{explain, explain_write};

/// How often it is tried where others change the configuration at the same time.
const TRY_MAX_COUNT: usize = 5;

impl Writer {
    /// What making all of `declaration` would lead to, and every fault of it. Nothing is written.
    pub(crate) async fn plan_all(self, declaration: &Value) -> Result<Outlook, Problem> {
        let plan = self.session.client().plan(declaration, &PlanOptions::default()).await;
        plan.map(|plan| Outlook::new(&plan)).map_err(|error| explain(&error))
    }

    /// Makes all of `declaration`, unless any of it is there already. `title` says so.
    pub(crate) async fn create_all(
        self,
        declaration: &Value,
        title: String,
    ) -> Result<(), Problem> {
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
        let undo = self.way_back(made.value.index, changed(&made.value.plan));
        self.toasts.undoable(title, &made.not_applied, undo);
        Ok(())
    }
}

async fn try_create(client: &Client, declaration: &Value) -> Result<Written<ApplyReport>, Problem> {
    let plan = client.plan(declaration, &PlanOptions::default()).await;
    let plan = plan.map_err(|error| explain(&error))?;
    if let Some(there) = plan.items.iter().find(|item| item.action != PlanAction::Create) {
        let name = kind::title(there.resource.kind, &there.resource.name);
        let title = say!("{name} already exists", "{name} 已存在");
        return Err(Problem::new(409, "already_exists", &title, title.as_str()));
    }
    let mut options = ApplyOptions::default();
    options.if_index = Some(plan.index);
    options.write = WriteOptions::new().wait_applied();
    let made = client.apply_with(declaration, &options).await;
    made.map_err(|error| explain_write(&error))
}
