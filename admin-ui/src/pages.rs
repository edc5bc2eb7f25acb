//! The pages, one module each.

mod account;
mod accounts;
mod audit;
mod autopilot;
mod certificate;
mod change;
mod changes;
mod global;
mod ha;
mod import;
mod incident;
mod map;
mod member;
mod mesh;
mod metrics;
mod new_site;
mod nodes;
mod object;
mod objects;
mod overview;
mod palette;
mod pasted_servers;
mod pool;
mod pools;
mod request_row;
mod requests;
mod security;
mod servers;
mod settings;
mod sign_in;
mod site;
mod sites;
mod test_request;
mod virtual_server;
mod virtual_servers;

use ballast_model::Kind;
use leptos::prelude::*;
use leptos_router::components::A;

use crate::components::{BulkAction, Button, Look, Symbol};
use crate::editor::Editor;
use crate::i18n::tr;
use crate::kind;

pub(crate) use account::{Account, Enrol, MustEnrol};
pub(crate) use accounts::{Tokens, User, Users};
pub(crate) use audit::Audit;
pub(crate) use changes::{Change, Changes, PendingNotices};
pub(crate) use global::GlobalDns;
pub(crate) use ha::{GroupLines, HighAvailability, Pair, grave_concern, pair_invitation};
pub(crate) use import::{Import, ImportLink};
pub(crate) use map::Map;
pub(crate) use mesh::Mesh;
pub(crate) use metrics::{Metrics, last_hour};
pub(crate) use new_site::{NewSite, NewSiteLink, SiteForm};
pub(crate) use nodes::Nodes;
pub(crate) use object::Object;
use object::problems_where;
pub(crate) use objects::Objects;
pub(crate) use overview::Overview;
pub(crate) use palette::{Palette, PaletteSearch, PaletteState};
pub(crate) use pool::Pool;
pub(crate) use pools::Pools;
pub(crate) use requests::Requests;
pub(crate) use security::Security;
pub(crate) use servers::Servers;
pub(crate) use settings::Settings;
pub(crate) use sign_in::{SetUp, SignIn, SignInAgain};
pub(crate) use sites::{OfflineDomains, Sites};
pub(crate) use virtual_server::VirtualServer;
pub(crate) use virtual_servers::VirtualServers;

/// Names the page in the browser's tab.
fn name_page(name: &str) {
    document().set_title(&format!("{name} · Ballast"));
}

/// What stands where an address leads to nothing.
#[component]
pub(crate) fn NotFound() -> impl IntoView {
    view! {
        <h1>{tr!("Page not found")}</h1>
        <p>
            <A href="/">{tr!("Overview")}</A>
        </p>
    }
}

/// Makes a new resource; only for users who may.
#[component]
fn NewButton(
    kind: Kind,
    /// Stands beside one that is pressed more often.
    #[prop(optional)]
    is_second: bool,
) -> impl IntoView {
    let editor = Editor::here();
    let look = if is_second { Look::Plain } else { Look::Primary };
    view! {
        <Show when=move || kind::can_be_created(kind) && editor.may_write(kind)>
            <Button
                look
                symbol=Symbol::Add
                text=kind::new_text(kind)
                press=move || editor.create(kind)
            />
        </Show>
    }
}

/// What can be done to resources that are selected in a list.
fn deletions(kind: Kind) -> Vec<BulkAction> {
    let editor = Editor::here();
    let run = Callback::new(move |names| editor.delete(kind, names));
    let allows = Some(Callback::new(move |name: String| editor.may_change(kind, &name)));
    let (text, symbol) = (tr!("Delete"), Symbol::Remove);
    let delete = BulkAction { text, symbol, look: Look::Danger, run, allows };
    if kind::can_be_created(kind) && editor.may_write(kind) { vec![delete] } else { Vec::new() }
}

/// The words for an algorithm.
fn algorithm_text(algorithm: ballast_model::Algorithm) -> &'static str {
    use ballast_model::Algorithm;
    match algorithm {
        Algorithm::Adaptive => tr!("Adaptive"),
        Algorithm::ConsistentHash => tr!("Consistent hash"),
        Algorithm::First => tr!("First available"),
        Algorithm::LeastConnections => tr!("Least connections"),
        Algorithm::LeastTime => tr!("Least time"),
        Algorithm::P2c => tr!("Power of two choices"),
        Algorithm::PeakEwma => tr!("Peak EWMA"),
        Algorithm::Random => tr!("Random"),
        Algorithm::RoundRobin => tr!("Round robin"),
        Algorithm::SourceHash => tr!("Source hash"),
    }
}

/// The words for a node's role.
fn role_text(role: ballast_model::NodeRole) -> &'static str {
    use ballast_model::NodeRole;
    match role {
        NodeRole::Traffic => tr!("traffic"),
        NodeRole::Witness => tr!("witness"),
    }
}
