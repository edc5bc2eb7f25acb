//! "Test a request": shows which rules would match a request, which member would serve it, and why.

use ballast_model::explain::{ExplainReport, ExplainRequest, ExplainStep};
use ballast_model::server_test::{ServerTestReport, ServerTestRequest};
use ballast_model::spec::site;
use ballast_model::status::MemberStatus;
use ballast_model::{Kind, Problem, Protocol, Role};
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;
use leptos_router::components::A;

use super::{Site, focus_section};
use crate::components::{
    Button, EnglishDetail, Failure, Foreign, HealthBadge, Icon, Labelled, Look, Symbol, TextField,
    focus_first_fault, fresh_id,
};
use crate::forms::rules::{self, Span};
use crate::i18n::{self, say, tr, translated};
use crate::kind;
use crate::live::Live;
use crate::pages::test_request::{Answer, filter_steps, http3_note};
use crate::session::{Session, explain};
use crate::virtual_server::asked::{Asked, RequestFormErrors, outcome};
use crate::virtual_server::served::Served;

/// The form's input and the test results. Cheap to copy.
#[derive(Clone, Copy)]
pub(super) struct Tester {
    session: Session,
    live: Live,
    virtual_server: StoredValue<String>,
    method: RwSignal<String>,
    address: RwSignal<String>,
    headers: RwSignal<String>,
    source: RwSignal<String>,
    port: RwSignal<String>,
    sni: RwSignal<String>,
    certificate: RwSignal<String>,
    faults: RwSignal<RequestFormErrors>,
    busy: RwSignal<bool>,
    report: RwSignal<Option<ExplainReport>>,
    problem: RwSignal<Option<Problem>>,
    /// The response, if the request was actually sent.
    answer: RwSignal<Option<Result<ServerTestReport, Problem>>>,
}

impl Tester {
    pub(super) fn new(virtual_server: &str) -> Self {
        let text = || RwSignal::new(String::new());
        Self {
            session: Session::here(),
            live: Live::here(),
            virtual_server: StoredValue::new(virtual_server.to_owned()),
            method: RwSignal::new("GET".to_owned()),
            address: text(),
            headers: text(),
            source: text(),
            port: text(),
            sni: text(),
            certificate: text(),
            faults: RwSignal::new(RequestFormErrors::default()),
            busy: RwSignal::new(false),
            report: RwSignal::new(None),
            problem: RwSignal::new(None),
            answer: RwSignal::new(None),
        }
    }

    /// Fills in the form from a served request, and runs the test.
    pub(super) fn explain(self, served: &Served) {
        self.method.set(served.text("method").to_owned());
        self.address.set(format!("{}{}", served.text("host"), served.text("uri")));
        for field in [self.headers, self.port, self.sni, self.certificate] {
            field.set(String::new());
        }
        self.source.set(served.client());
        self.run();
        focus_section("trial-head");
    }

    /// Builds the request from the form. If the input is invalid, shows the errors and returns `None`.
    fn request(self) -> Option<ExplainRequest> {
        let asked = Asked {
            method: self.method.get_untracked(),
            address: self.address.get_untracked(),
            headers: self.headers.get_untracked(),
            source: self.source.get_untracked(),
            port: self.port.get_untracked(),
            sni: self.sni.get_untracked(),
            certificate: self.certificate.get_untracked(),
        };
        let request = self.virtual_server.with_value(|name| asked.request(name));
        self.faults.set(request.as_ref().err().cloned().unwrap_or_default());
        if request.is_err() {
            focus_first_fault();
        }
        let mut request = request.ok()?;
        if let Err(text) = self.follow_scheme(&mut request) {
            self.report.set(None);
            self.problem.set(Some(Problem::new(0, "not_served", "", text)));
            return None;
        }
        Some(request)
    }

    /// For a site, selects the virtual server that has the scheme of the typed URL, if it has a scheme.
    fn follow_scheme(self, request: &mut ExplainRequest) -> Result<(), &'static str> {
        let address = self.address.get_untracked().trim().to_lowercase();
        let (protocol, missing) = match address.split_once("://").map(|it| it.0) {
            Some("http") => (
                Protocol::Http,
                tr!(
                    "The site is not served over plain HTTP. Enter a URL with https://, or only a path."
                ),
            ),
            Some("https") => (
                Protocol::Https,
                tr!("The site is not served over HTTPS. Enter a URL with http://, or only a path."),
            ),
            _ => return Ok(()),
        };
        let Some(site) = site::of_key(&request.virtual_server).map(str::to_owned) else {
            return Ok(());
        };
        let (index, declared) =
            (self.live.index.read_untracked(), self.live.declared.read_untracked());
        let used = index.find(Kind::Site, &site).into_iter().flat_map(|it| &it.uses);
        let names: Vec<_> =
            used.filter(|it| it.kind == Kind::VirtualServer).map(|it| &it.name).collect();
        let servers = declared.iter().flat_map(|it| &it.virtual_servers);
        let own = servers.filter(|it| names.contains(&&it.name) && it.spec.protocol == protocol);
        let best = own.min_by_key(|it| {
            (request.port.is_some_and(|port| !it.spec.ports.contains(&port)), !it.spec.enabled)
        });
        (request.virtual_server, request.site) = (best.ok_or(missing)?.name.clone(), Some(site));
        Ok(())
    }

    /// Asks the API how the request would be handled, without sending it.
    fn run(self) {
        let Some(request) = self.request() else { return };
        self.busy.set(true);
        self.answer.set(None);
        let client = self.session.client();
        spawn_local(async move {
            let told = client.explain(&request).await;
            // The page may have been closed.
            self.busy.try_set(false);
            match told {
                Ok(report) => {
                    self.problem.try_set(None);
                    self.report.try_set(Some(report));
                }
                Err(error) if error.status() == Some(401) => self.session.expired(),
                Err(error) => {
                    self.report.try_set(None);
                    self.problem.try_set(Some(explain(&error)));
                }
            }
        });
    }

    /// Runs the test, and also has the node send the request as a client would.
    fn send(self) {
        let Some(request) = self.request() else { return };
        self.run();
        self.busy.set(true);
        let client = self.session.client();
        spawn_local(async move {
            let ExplainRequest { virtual_server, method, host, path, headers, port, .. } = request;
            let wanted = ServerTestRequest { method, host, path, headers, port };
            let sent = client.test_virtual_server(&virtual_server, &wanted).await;
            self.busy.try_set(false);
            match sent {
                Err(error) if error.status() == Some(401) => self.session.expired(),
                sent => {
                    self.answer.try_set(Some(sent.map_err(|error| explain(&error))));
                }
            }
        });
    }
}

/// Renders the request test card.
pub(super) fn draw(site: Site) -> AnyView {
    let tester = site.tester;
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        tester.run();
    };
    let result = move || {
        match (tester.problem.get(), tester.report.get()) {
        (Some(problem), _) => view! { <Failure title=tr!("Could not run the test") problem /> }.into_any(),
        (None, Some(report)) => told(site, report),
        (None, None) => view! { <p class="hint">{tr!("Shows which rules match a request and where it would be routed. Nothing is sent.")}</p> }.into_any(),
    }
    };
    let answer = move || {
        tester.answer.get().map(|answer| match answer {
            Ok(report) => view! { <Answer report way=None /> }.into_any(),
            Err(problem) => {
                view! { <Failure title=tr!("Could not send the request") problem /> }.into_any()
            }
        })
    };
    let may_send = move || tester.report.with(Option::is_some) && tester.session.may(Role::Editor);
    view! {
        <section class="card stack" aria-labelledby="trial-head">
            <h2 id="trial-head" tabindex="-1">
                {tr!("Test a request")}
            </h2>
            <form class="stack" novalidate=true on:submit=submit>
                <div class="trial-request">
                    <TextField label=tr!("Method") value=tester.method placeholder="GET" />
                    <TextField
                        label=tr!("URL")
                        value=tester.address
                        placeholder="https://shop.example/cart?id=1"
                        hint=tr!("Enter a full URL or just a path.")
                    />
                    <Button look=Look::Primary text=tr!("Test") submit=true busy=tester.busy />
                </div>
                <details>
                    <summary>{tr!("Headers and client address")}</summary>
                    <div class="stack">
                        {headers(tester)}
                        <TextField
                            label=tr!("Client address")
                            value=tester.source
                            placeholder="127.0.0.1"
                            error=Signal::derive(move || tester.faults.get().source)
                        />
                        {connection(tester)}
                    </div>
                </details>
            </form>
            <div role="status">{result}</div>
            <Show when=may_send>
                <div class="button-row start">
                    <Button
                        symbol=Symbol::Move
                        text=tr!("Send request")
                        busy=tester.busy
                        press=move || tester.send()
                    />
                </div>
            </Show>
            <div role="status">{answer}</div>
        </section>
    }
    .into_any()
}

fn headers(tester: Tester) -> AnyView {
    let id = fresh_id();
    let error = Signal::derive(move || tester.faults.get().headers);
    let described = format!("{id}-error");
    let write = move |event: leptos::ev::Event| tester.headers.set(event_target_value(&event));
    view! {
        <Labelled label=tr!("Headers") id=id.clone() hint=None error>
            <textarea
                id=id
                rows="3"
                spellcheck="false"
                autocapitalize="off"
                placeholder="Cookie: session=1"
                aria-invalid=move || error.get().map(|_| "true")
                aria-describedby=move || error.get().map(|_| described.clone())
                prop:value=move || tester.headers.get()
                on:input=write
            ></textarea>
        </Labelled>
    }
    .into_any()
}

/// The properties of the connection that rules can match.
fn connection(tester: Tester) -> AnyView {
    let id = fresh_id();
    let write = move |event: leptos::ev::Event| tester.certificate.set(event_target_value(&event));
    let no_error = Signal::derive(|| None::<String>);
    view! {
        <TextField
            label=tr!("Virtual server port")
            value=tester.port
            numeric=true
            error=Signal::derive(move || tester.faults.get().port)
        />
        <TextField label=tr!("TLS server name (SNI)") value=tester.sni />
        <Labelled label=tr!("Client certificate (PEM)") id=id.clone() hint=None error=no_error>
            <textarea
                id=id
                rows="3"
                spellcheck="false"
                autocapitalize="off"
                placeholder="-----BEGIN CERTIFICATE-----"
                prop:value=move || tester.certificate.get()
                on:input=write
            ></textarea>
        </Labelled>
    }
    .into_any()
}

/// The test result: how the request would be handled.
fn told(site: Site, report: ExplainReport) -> AnyView {
    let is_bad = report.status.is_some_and(|status| status >= 400);
    let (class, symbol) =
        if is_bad { ("notice bad", Symbol::Down) } else { ("notice good", Symbol::Up) };
    let title = outcome(&report);
    let http3 = http3_note(&report);
    let why = match translated(report.why_key.as_deref()) {
        Some(text) => view! { <p class="small">{text}</p> }.into_any(),
        None => view! { <EnglishDetail text=report.why.clone() /> }.into_any(),
    };
    let reason = report.reason.clone().map(|code| {
        let reason = site.reasons.with(|reasons| reasons.find(&code));
        let (text, advice) = (reason.text.chosen().to_owned(), reason.advice.chosen().to_owned());
        view! {
            <p>{text}</p>
            <p class="small">{advice}</p>
        }
    });
    let (met, others): (Vec<_>, Vec<_>) = report.steps.into_iter().partition(|step| step.matched);
    let others_count = others.len() + report.untold_count;
    let is_alone = met.is_empty();
    let members = (report.pool.is_some() && !report.members.is_empty())
        .then(|| members(report.members, report.member.as_deref()));
    view! {
        <div class=class>
            <Icon symbol />
            <div>
                <strong>{title}</strong>
                {reason}
                {why}
            </div>
        </div>
        {is_alone.then(|| view! { <p class="quiet">{tr!("No rule matches")}</p> })}
        <ol class="trial-steps">{met.into_iter().map(|it| step(site, it)).collect_view()}</ol>
        {(others_count > 0)
            .then(|| {
                view! {
                    <details>
                        <summary>{tr!("Rules that don't match")} " (" {others_count} ")"</summary>
                        <ol class="trial-steps">{others.into_iter().map(|it| step(site, it)).collect_view()}</ol>
                    </details>
                }
            })}
        {filter_steps(&report.filters)}
        {http3}
        {members}
    }
    .into_any()
}

/// The node explains steps in English. Other languages get the rule's action, or the condition that did not match.
fn translated_rule(site: Site, policy: &str, rule: &str, matched: bool) -> Option<String> {
    if i18n::is_english() {
        return None;
    }
    // The API's placeholder for the rules of a policy that a scoped account may not see.
    if rule == "(hidden)" {
        return Some(tr!("A policy outside your scope applied").to_owned());
    }
    let spans = site.policies.with_untracked(|policies| {
        let policy = policies.iter().find(|it| it["name"] == policy)?;
        let rule = rules::of(policy).iter().find(|it| rules::name(it) == rule)?;
        Some(if matched { rules::action(rule) } else { rules::condition(rule) })
    })?;
    let text: String =
        spans.into_iter().map(|(Span::Text(text) | Span::Value(text))| text).collect();
    Some(if matched { text } else { say!("Requires: {text}", text) })
}

/// A rule, and what it does or why it does not match.
fn step(site: Site, step: ExplainStep) -> AnyView {
    let ExplainStep { policy, rule, matched, why, does, .. } = step;
    let (class, symbol, word) = match matched {
        true => ("met", Symbol::Up, tr!("matches")),
        false => ("quiet", Symbol::Remove, tr!("does not match")),
    };
    let href = match site::of_key(&policy) {
        Some(name) => kind::path(Kind::Site, name),
        None => kind::path(Kind::Policy, &policy),
    };
    let text = match translated_rule(site, &policy, &rule, matched) {
        Some(text) => text.into_any(),
        None => view! { <Foreign text=why.unwrap_or_else(|| does.join("; ")) /> }.into_any(),
    };
    view! {
        <li class=class>
            <Icon symbol />
            <div>
                <A href>{policy} "/" {rule}</A>
                " "
                {word}
                <p class="small">{text}</p>
            </div>
        </li>
    }
    .into_any()
}

/// The candidate members. The one that would be selected is marked.
fn members(members: Vec<MemberStatus>, chosen: Option<&str>) -> AnyView {
    let one = |member: MemberStatus| {
        let is_chosen = chosen == Some(member.member.as_str());
        let count = member.in_flight;
        let busy = say!("{count} in flight", count);
        view! {
            <li class:met=is_chosen>
                <HealthBadge health=member.health />
                <strong>{member.member}</strong>
                <span class="quiet small">{busy}</span>
                {is_chosen.then(|| tr!("would be selected"))}
            </li>
        }
    };
    let members = members.into_iter().map(one).collect_view();
    view! { <ul class="trial-members" aria-label=tr!("Members")>{members}</ul> }.into_any()
}
