//! `context`: lists and deletes named contexts.

use clap::Subcommand;
use serde_json::json;

use super::Context;
use super::logout::Logout;
use crate::contexts;
use crate::failure::Failure;
use crate::output::{Table, note};
use crate::settings::Settings;

/// Manage named contexts, the saved sign-ins for several clusters; `login URL --context NAME` creates one
#[derive(Debug, Subcommand)]
pub(crate) enum Contexts {
    /// List the contexts, in the order that --all-contexts uses
    List,
    /// Sign out of a context and delete it; the cluster's configuration is not changed
    Delete {
        /// Context name
        #[arg(value_parser = contexts::name)]
        name: String,
    },
}

impl Contexts {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        match self {
            Self::List => list(context),
            Self::Delete { name } => delete(context, &name).await,
        }
    }
}

fn list(Context { environment, output, .. }: &Context) -> Result<(), Failure> {
    let (mut table, mut items) = (Table::new(&["NAME", "URL", "USER", "SELECTED"]), Vec::new());
    for name in contexts::list(environment)? {
        let settings = Settings::load(&contexts::path(environment, &name)?)?;
        let (url, user) = settings.map(|it| (it.url, it.user)).unzip();
        let is_selected = environment.context.as_ref() == Some(&name);
        items.push(json!({"name": name, "url": url, "user": user, "selected": is_selected}));
        table.row(vec![
            name.into(),
            url.unwrap_or_default().into(),
            user.as_deref().unwrap_or("(signed out)").into(),
            if is_selected { "yes" } else { "" }.into(),
        ]);
    }
    match output.is_json() {
        true => output.json(&items),
        false => output.print(&table.render(output.colours())),
    }
}

async fn delete(context: &Context, name: &str) -> Result<(), Failure> {
    let path = contexts::path(&context.environment, name)?;
    if !path.exists() {
        let why =
            format!("context {name} does not exist; run `ballastctl context list` to list them");
        return Err(Failure::Usage(why));
    }
    if matches!(Settings::load(&path), Ok(Some(_))) {
        let environment = contexts::enter(&context.environment, name)?;
        Logout {}
            .run(&Context { environment, output: context.output, note: context.note.clone() })
            .await?;
    }
    Settings::remove(&path)?;
    Settings::remove(&super::locations::rollout::record_path(&path))?;
    note(&format!("deleted context {name}"));
    Ok(())
}
