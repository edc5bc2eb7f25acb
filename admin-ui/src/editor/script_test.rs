//! The test panel of the script editor: runs the unsaved script against a sample request.

use ballast_client::{Client, ClientError, Method, Request};
use ballast_model::script::{HandlerRun, ScriptError, ScriptTestReport};
use ballast_model::{FieldError, Kind, Problem};
use leptos::ev::KeyboardEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde_json::{Map, Value, json};
use web_sys::Element;

use super::state::FormState;
use crate::components::{
    Button, Failure, Icon, Labelled, Symbol, Table, TextField, fresh_id, highlighted,
};
use crate::i18n::{self, say, tr};
use crate::script::{message_text, parse_headers};
use crate::session::explain;
use crate::{document, format};

/// The name that a script runs under until it has one.
const UNNAMED: &str = "draft";
const DEFINITIONS: &str = include_str!("../../../node/features/scripts/engine/ballast.d.luau");

/// The inputs of the panel.
#[derive(Clone, Copy)]
struct Sample {
    method: RwSignal<String>,
    host: RwSignal<String>,
    path: RwSignal<String>,
    address: RwSignal<String>,
    headers: RwSignal<String>,
    body: RwSignal<String>,
    member_status: RwSignal<String>,
    member_body: RwSignal<String>,
    shared: RwSignal<String>,
    member_headers: RwSignal<String>,
    claims: RwSignal<String>,
    subrequests: RwSignal<String>,
    is_over_limit: RwSignal<bool>,
}

impl Sample {
    fn new() -> Self {
        let text = |text: &str| RwSignal::new(text.to_owned());
        Self {
            method: text("GET"),
            host: text("example.com"),
            path: text("/"),
            address: text("192.0.2.1"),
            headers: text(""),
            body: text(""),
            member_status: text("200"),
            member_body: text(""),
            shared: text(""),
            member_headers: text(""),
            claims: text(""),
            subrequests: text(""),
            is_over_limit: RwSignal::new(false),
        }
    }

    /// A `ScriptTest` as JSON, so that the server reports invalid settings of the draft with their pointers.
    fn test(self, spec: &Value) -> Result<Value, &'static str> {
        let trimmed = |text: RwSignal<String>| text.get_untracked().trim().to_owned();
        let headers = parse_headers(&self.headers.get_untracked())
            .ok_or(tr!("Enter one header per line, as Name: value."))?;
        let status: u16 = trimmed(self.member_status)
            .parse()
            .map_err(|_| tr!("The member's status code must be a number."))?;
        let member_headers = parse_headers(&self.member_headers.get_untracked())
            .ok_or(tr!("Enter one header per line, as Name: value."))?;
        let object = |text, fault| match trimmed(text).as_str() {
            "" => Ok(Map::new()),
            text => serde_json::from_str::<Map<String, Value>>(text).map_err(|_| fault),
        };
        let claims = Some(object(self.claims, tr!("The claims must be a JSON object."))?)
            .filter(|it| !it.is_empty());
        Ok(json!({
            "spec": spec,
            "client": { "address": trimmed(self.address), "claims": claims },
            "request": {
                "method": trimmed(self.method),
                "host": trimmed(self.host),
                "path": trimmed(self.path),
                "headers": headers,
                "body": self.body.get_untracked(),
            },
            "response": {
                "status": status,
                "headers": member_headers,
                "body": self.member_body.get_untracked(),
            },
            "shared": object(self.shared, tr!("The shared values must be a JSON object."))?,
            "subrequests": object(self.subrequests, tr!("The subrequest responses must be a JSON object."))?,
            "is_over_limit": self.is_over_limit.get_untracked(),
        }))
    }
}

/// The script's `fields` and the API reference, with the panel beside them.
pub(super) fn beside(state: FormState, fields: AnyView) -> AnyView {
    let (title, is_opened) = (tr!("API reference"), RwSignal::new(false));
    let reference = move || is_opened.get().then(|| highlighted(DEFINITIONS, None));
    view! {
        <div class="script-workbench">
            <div class="editor">
                {fields}
                <details class="fold" on:toggle=move |_| is_opened.set(true)>
                    <summary>{title}</summary>
                    <div class="lua-frame" tabindex="0" role="group" aria-label=title>
                        <pre class="lua" lang="en">{reference}</pre>
                    </div>
                </details>
            </div>
            {panel(state)}
        </div>
    }
    .into_any()
}

fn panel(state: FormState) -> AnyView {
    let (sample, session) = (Sample::new(), state.editor.session);
    let (busy, tested) = (RwSignal::new(false), RwSignal::new(Value::Null));
    let outcome = RwSignal::new(None::<Result<ScriptTestReport, Problem>>);
    let run = move || {
        if busy.get_untracked() {
            return;
        }
        let draft = state.document.get_untracked();
        outcome.set(None);
        tested.set(draft["spec"].clone());
        let test = match sample.test(&document::outgoing(state.forms, state.kind, &draft)["spec"]) {
            Ok(test) => test,
            Err(why) => return outcome.set(Some(Err(Problem::new(0, "invalid", "", why)))),
        };
        busy.set(true);
        spawn_local(async move {
            let name = draft["name"].as_str().filter(|name| !name.is_empty()).unwrap_or(UNNAMED);
            match send(&session.client(), name, &test).await {
                Err(error) if error.status() == Some(401) => session.expired(),
                report => {
                    outcome.try_set(Some(report.map_err(|error| explain(&error))));
                }
            }
            busy.try_set(false);
        });
    };
    // Enter in an input would otherwise submit the surrounding form and save the script.
    let on_key = move |event: KeyboardEvent| {
        let is_input = event_target::<Element>(&event).tag_name() == "INPUT";
        if is_input && event.key() == "Enter" && !event.is_composing() {
            event.prevent_default();
            event.stop_propagation();
            run();
        }
    };
    let outdated = move || {
        let is_changed = tested.with(|spec| state.document.with(|it| it["spec"] != *spec));
        (is_changed && outcome.with(Option::is_some))
            .then_some(tr!("The script has changed since this test."))
    };
    let result = move || {
        outcome.get().map(|outcome| match outcome {
            Ok(it) => report(it, tested.read_untracked()["source"].as_str().unwrap_or_default()),
            Err(problem) => failure(problem),
        })
    };
    view! {
        <section class="stack script-test" aria-label=tr!("Test") on:keydown=on_key>
            <h2>{tr!("Test")}</h2>
            <p class="hint">{tr!("Runs the script in the editor, without saving it or sending any traffic. The run uses the word test in place of a stored signing key, which is not changed.")}</p>
            {inputs(sample)}
            <div class="button-row start">
                <Button text=tr!("Run test") busy press=run />
                <span class="quiet small">{outdated}</span>
            </div>
            <div class="stack" aria-live="polite">{result}</div>
        </section>
    }
    .into_any()
}

async fn send(client: &Client, name: &str, test: &Value) -> Result<ScriptTestReport, ClientError> {
    let path = [Kind::Script.plural(), name, "test"];
    client.send(&Request::api(Method::POST, path).json(test)?).await?.json()
}

fn inputs(sample: Sample) -> AnyView {
    let request = vec![
        line(tr!("Method"), sample.method),
        line(tr!("Host"), sample.host),
        line(tr!("Path"), sample.path),
        line(tr!("Client address"), sample.address),
    ];
    let more = vec![
        area(tr!("Request body"), sample.body, ""),
        area(tr!("Shared values (JSON)"), sample.shared, r#"{"stock": 5}"#),
        area(tr!("JWT claims (JSON)"), sample.claims, r#"{"sub": "ann"}"#),
        area(
            tr!("Subrequest responses by pool (JSON)"),
            sample.subrequests,
            r#"{"auth": {"status": 200, "body": "ok"}}"#,
        ),
        line(tr!("Member's status code"), sample.member_status),
        area(
            tr!("Member's response headers"),
            sample.member_headers,
            "Content-Type: application/json",
        ),
        area(tr!("Member's response body"), sample.member_body, ""),
    ];
    view! {
        <div class="script-sample">{request}</div>
        {area(tr!("Request headers"), sample.headers, "X-Canary: 1")}
        <details class="fold">
            <summary>{tr!("More inputs")}</summary>
            <div class="script-sample wide">{more}</div>
            <label class="check">
                <input type="checkbox" bind:checked=sample.is_over_limit />
                <span>{tr!("Every call to limit() is over the limit")}</span>
            </label>
        </details>
    }
    .into_any()
}

fn line(label: &'static str, value: RwSignal<String>) -> AnyView {
    view! { <TextField label value /> }.into_any()
}

fn area(label: &'static str, value: RwSignal<String>, placeholder: &'static str) -> AnyView {
    let (id, error) = (fresh_id(), Signal::stored(None::<String>));
    view! {
        <Labelled label id=id.clone() hint=None error>
            <textarea
                id=id
                rows="2"
                spellcheck="false"
                autocapitalize="off"
                placeholder=placeholder
                on:input=move |event| value.set(event_target_value(&event))
            ></textarea>
        </Labelled>
    }
    .into_any()
}

fn failure(problem: Problem) -> AnyView {
    let title = tr!("Could not run the test" @ "script");
    if problem.errors.is_empty() {
        return view! { <Failure title problem /> }.into_any();
    }
    let item = |error: &FieldError| {
        let pointer = Some(error.pointer.clone()).filter(|it| it != "/spec/source");
        let pointer = pointer.map(|pointer| view! { <code>{pointer}</code> " " });
        view! { <li>{pointer}{i18n::fault(error)}</li> }
    };
    let items: Vec<_> = problem.errors.iter().map(item).collect();
    notice(title.to_owned(), view! { <ul>{items}</ul> }.into_any())
}

fn report(report: ScriptTestReport, source: &str) -> AnyView {
    let error = report.error.map(|error| script_error(error, source));
    let request = report.request.map(|it| {
        let start = format!("{} {}\nhost: {}", it.method, it.path, it.host);
        let mut headers = it.headers;
        headers.remove("host");
        message_text(&start, &headers, &it.body)
    });
    let response =
        report.response.map(|it| message_text(&it.status.to_string(), &it.headers, &it.body));
    view! {
        {error}
        {handlers(report.handlers)}
        <div class="script-sample wide">
            {message(tr!("Forwarded request"), request, tr!("The request is not forwarded."))}
            {message(tr!("Response to the client"), response, tr!("The connection is closed without a response."))}
        </div>
    }
    .into_any()
}

fn script_error(error: ScriptError, source: &str) -> AnyView {
    let title = match error.line {
        Some(line) => say!("The script failed on line {line}", line),
        None => say!("The script failed"),
    };
    let code = error.line.and_then(|line| source.lines().nth(line.checked_sub(1)? as usize));
    let code = code.map(|code| code.trim().to_owned());
    let text = view! {
        <p lang="en">{error.message}</p>
        <code>{code}</code>
    };
    notice(title, text.into_any())
}

fn notice(title: String, text: AnyView) -> AnyView {
    view! {
        <div class="notice bad">
            <Icon symbol=Symbol::Warning />
            <div><strong>{title}</strong> {text}</div>
        </div>
    }
    .into_any()
}

fn handlers(runs: Vec<HandlerRun>) -> AnyView {
    if runs.is_empty() {
        return view! { <p class="quiet">{tr!("No handler ran.")}</p> }.into_any();
    }
    let heads =
        vec![(tr!("Handler"), ""), (tr!("Time" @ "duration"), "number"), (tr!("Actions"), "")];
    let row = |run: HandlerRun| {
        let time = format!("{} µs", format::count(run.time_us));
        let actions =
            if run.actions.is_empty() { "–".to_owned() } else { run.actions.join("\n") };
        view! {
            <tr>
                <th scope="row"><code>{run.handler}</code></th>
                <td class="number">{time}</td>
                <td class="script-text" lang="en">{actions}</td>
            </tr>
        }
    };
    let rows = runs.into_iter().map(row).collect_view();
    view! { <Table caption=tr!("Handlers") heads>{rows}</Table> }.into_any()
}

fn message(title: &'static str, text: Option<String>, absent: &'static str) -> AnyView {
    let content = match text {
        Some(text) => view! { <pre class="script-text">{text}</pre> }.into_any(),
        None => view! { <p class="quiet">{absent}</p> }.into_any(),
    };
    view! { <div class="script-message" role="group" aria-label=title><strong>{title}</strong> {content}</div> }
        .into_any()
}
