//! "Who would take what, and carry what": asked of the cluster, and drawn.

use ballast_model::ha::{GroupMove, NodeLoad, Preview};
use ballast_model::{Message, Problem};
use leptos::prelude::*;
use leptos::task::spawn_local;

use crate::components::{Badge, Failure, Foreign, Icon, Loading, Symbol, Table, Tone};
use crate::format;
use crate::i18n::{say, tr};
use crate::session::{Session, explain};

/// What the cluster answers to "what if these nodes died".
#[derive(Clone, Copy)]
pub(crate) struct Answer {
    session: Session,
    pub(crate) preview: RwSignal<Option<Preview>>,
    pub(crate) problem: RwSignal<Option<Problem>>,
    /// The last question: answers to earlier ones come too late.
    asked: StoredValue<usize>,
}

impl Answer {
    pub(crate) fn new(session: Session) -> Self {
        Self {
            session,
            preview: RwSignal::new(None),
            problem: RwSignal::new(None),
            asked: StoredValue::new(0),
        }
    }

    /// Asks; what was answered before is shown until the new answer comes.
    pub(crate) fn ask(self, down: Vec<String>) {
        let question = self.asked.get_value() + 1;
        self.asked.set_value(question);
        let client = self.session.client();
        spawn_local(async move {
            let answer = client.ha_preview(&down).await;
            if self.asked.try_get_value() != Some(question) {
                return;
            }
            match answer {
                Ok(preview) => {
                    self.problem.try_set(None);
                    self.preview.try_set(Some(preview));
                }
                Err(error) => {
                    self.problem.try_set(Some(explain(&error)));
                }
            }
        });
    }
}

/// An answer, or why there is none; `adapt` makes of it what is shown.
#[component]
pub(crate) fn PreviewPane(
    answer: Answer,
    #[prop(into)] adapt: Callback<Preview, Preview>,
) -> impl IntoView {
    move || {
        if let Some(problem) = answer.problem.get() {
            return view! { <Failure title=tr!("Could not load the preview") problem /> }
                .into_any();
        }
        match answer.preview.get() {
            None => view! { <Loading /> }.into_any(),
            Some(preview) => draw(&adapt.run(preview)),
        }
    }
}

/// Moves, then loads.
fn draw(preview: &Preview) -> AnyView {
    let warnings = preview.warning_messages().into_iter().map(|mut text| {
        text.text = format::sentence(&text.text);
        warning(view! { <Foreign text /> }.into_any())
    });
    // The cluster's own warnings say it already.
    let said = !preview.warnings.is_empty();
    let over = preview.nodes.iter().filter(|node| !said && node.load_then > node.capacity);
    let over = over.map(|node| {
        let text = say!(
            "{node} would carry a load of {load}, over its capacity of {capacity}",
            node = node.node,
            load = node.load_then,
            capacity = node.capacity
        );
        warning(view! { <span>{text}</span> }.into_any())
    });
    let heads = vec![
        (tr!("Node"), ""),
        (tr!("Owns now"), ""),
        (tr!("Would own"), ""),
        (tr!("Load"), "number"),
        (tr!("Connections"), "number"),
    ];
    let loads = preview.nodes.iter().map(load).collect_view();
    view! {
        <div class="stack preview">
            <ul class="moves">{preview.moves.iter().map(group_move).collect_view()}</ul>
            {warnings.collect_view()}
            {over.collect_view()}
            <Table caption=tr!("Preview") heads>
                {loads}
            </Table>
        </div>
    }
    .into_any()
}

fn warning(text: AnyView) -> AnyView {
    view! {
        <div class="notice warning">
            <Icon symbol=Symbol::Warning />
            <p>{text}</p>
        </div>
    }
    .into_any()
}

fn group_move(moved: &GroupMove) -> AnyView {
    let from = moved.from.clone().unwrap_or_else(|| tr!("no owner").to_owned());
    let why = Message::from_parts(&moved.why, moved.why_key.clone());
    let (tone, symbol, to) = match &moved.to {
        Some(to) if moved.from.as_ref() == Some(to) => {
            (Tone::Warning, Symbol::Partial, say!("stays on {node}", node = to))
        }
        Some(to) => (Tone::Good, Symbol::Move, say!("{from} → {to}", from, to)),
        None => (Tone::Bad, Symbol::Down, say!("{from} → {to}", from, to = tr!("no owner"))),
    };
    view! {
        <li>
            <strong>{moved.group.clone()}</strong>
            <Badge tone symbol text=to />
            <span class="quiet small">
                <Foreign text=why />
            </span>
        </li>
    }
    .into_any()
}

fn load(node: &NodeLoad) -> AnyView {
    let list = |groups: &[String]| {
        if groups.is_empty() { "–".to_owned() } else { groups.join(", ") }
    };
    let change = |now: String, then: String| {
        if now == then { now } else { format!("{now} → {then}") }
    };
    let load = change(node.load.to_string(), node.load_then.to_string());
    let load = say!("{load} of {capacity}", load, capacity = node.capacity);
    let connections = [node.connections, node.connections_then].map(format::count);
    let [now, then] = connections;
    view! {
        <tr>
            <th scope="row">{node.node.clone()}</th>
            <td>{list(&node.groups)}</td>
            <td class:changed=node.groups != node.groups_then>{list(&node.groups_then)}</td>
            <td class="number nowrap" class:bad=node.load_then.gt(&node.capacity)>
                {load}
            </td>
            <td class="number nowrap">{change(now, then)}</td>
        </tr>
    }
    .into_any()
}
