//! Creates a traffic group for each node of a pair, in one change.

use std::net::IpAddr;

use ballast_model::{Diagnostic, PlanOptions, Problem};
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;

use crate::components::{Button, Failure, Look, TextField, focus_first_fault};
use crate::i18n::{self, say, tr};
use crate::pair::{GROUPS, declaration};
use crate::session::Session;
use crate::writing::Writer;

pub(super) fn form(nodes: [String; 2]) -> AnyView {
    let (writer, texts) = (Writer::here(), [(); 2].map(|()| RwSignal::new(String::new())));
    let (is_tried, busy, problem) =
        (RwSignal::new(false), RwSignal::new(false), RwSignal::new(None::<Problem>));
    let (session, warnings) = (Session::here(), RwSignal::new(Vec::<Diagnostic>::new()));
    let warning = move |at: usize| {
        let is_own =
            |it: &&Diagnostic| it.resource.as_ref().is_some_and(|it| it.name == GROUPS[at]);
        warnings.with(|all| all.iter().find(is_own).map(i18n::sentence))
    };
    let address = move |at: usize| texts[at].with(|it| it.trim().parse::<IpAddr>().ok());
    let fault = move |at: usize| match address(at) {
        None => Some(tr!("must be an IP address, without a prefix length")),
        same if at == 1 && same == address(0) => Some(tr!("must differ from the first address")),
        Some(_) => None,
    };
    let rejection = move |at: usize| {
        let mut errors = problem.get()?.errors.into_iter();
        errors
            .find(|it| {
                it.pointer.contains("/addresses/")
                    && it.resource.as_ref().is_some_and(|it| it.name == GROUPS[at])
            })
            .map(|it| i18n::fault(&it))
    };
    let fields = [0, 1].map(|at| {
        let error = Signal::derive(move || {
            fault(at)
                .filter(|_| is_tried.get())
                .map(str::to_owned)
                .or_else(|| warning(at))
                .or_else(|| rejection(at))
        });
        let label = say!("Floating address of {node}", node = &nodes[at]);
        let hint = tr!("An unused address in the nodes' subnet, outside its DHCP range.");
        view! { <TextField label value=texts[at] required=true hint error /> }
    });
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        is_tried.set(true);
        warnings.set(Vec::new());
        problem.set(None);
        let (Some(first), Some(second), None) = (address(0), address(1), fault(1)) else {
            return focus_first_fault();
        };
        if busy.get_untracked() {
            return;
        }
        busy.set(true);
        let declaration = declaration(&nodes, [first, second]);
        let client = session.client();
        spawn_local(async move {
            // The API only warns about these addresses. If planning fails, so does the creation, which shows why.
            let plan = client.plan(&declaration, &PlanOptions::default()).await;
            let mut unsuitable = plan.map(|it| it.diagnostics).unwrap_or_default();
            unsuitable.retain(|it| it.code == "floating_address_unsuitable");
            let is_rejected = !unsuitable.is_empty();
            warnings.try_set(unsuitable);
            if is_rejected {
                busy.try_set(false);
                problem.try_set(None);
                return focus_first_fault();
            }
            let created =
                writer.create_all(&declaration, tr!("Floating addresses created").to_owned()).await;
            busy.try_set(false);
            problem.try_set(created.err());
        });
    };
    let failure = move || {
        let (title, problem) = (tr!("Could not create the addresses"), problem.get()?);
        rejection(0).or(rejection(1)).is_none().then(|| view! { <Failure title problem /> })
    };
    view! {
        <form class="stack" novalidate=true on:submit=submit>
            <div class="grid">{fields}</div>
            {failure}
            <div><Button look=Look::Primary submit=true busy text=tr!("Create addresses") /></div>
        </form>
    }
    .into_any()
}
