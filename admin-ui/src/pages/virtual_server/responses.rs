//! Recent responses: counts by status class, failures by reason, when the errors began, and possible causes.

use ballast_model::Role;
use ballast_model::measurements::MissingPart;
use leptos::prelude::*;
use leptos_router::components::A;

use super::{Site, errors};
use crate::components::{
    Button, Empty, Failure, Foreign, Icon, Loading, Said, Symbol, Tone, clock_to_s,
};
use crate::format;
use crate::i18n::{say, tr};
use crate::measured::marks::{TimelineEvent, timeline_events};
use crate::virtual_server::answers::{NO_RESPONSE, ResponseStats, percent};
use crate::virtual_server::served::{By, FilterInput};

/// Width of the bar, in SVG user units.
const BAR_WIDTH: u64 = 1_000;

/// Renders the card of recent responses.
pub(super) fn draw(site: Site) -> AnyView {
    let past = site.past;
    let read = Memo::new(move |_| past.with(ResponseStats::new));
    let answers = Memo::new(move |_| read.get().unwrap_or_default());
    let is_read = Memo::new(move |_| read.with(Option::is_some));
    let is_empty = Memo::new(move |_| answers.with(|it| it.requests == 0 && it.failed == 0));
    let content = move || match (is_read.get(), is_empty.get()) {
        (false, _) => match past.problem.get() {
            Some(problem) => {
                view! { <Failure title=tr!("Could not load metrics") problem /> }.into_any()
            }
            None => view! { <Loading /> }.into_any(),
        },
        (true, true) => {
            view! { <Empty symbol=Symbol::Waiting title=tr!("No requests in this time range") /> }
                .into_any()
        }
        (true, false) => view! {
            {since(answers)}
            {site.is_http().then(|| classes(site, answers))}
            {failures(site, answers)}
            {site.is_http().then(|| errors::draw(site, answers))}
        }
        .into_any(),
    };
    let missing = move || {
        let part = |part: MissingPart| {
            let MissingPart { node, why } = part;
            let text = say!("No data from node {node}:", node);
            view! { <p class="reason">{text} " " <Foreign text=why /></p> }
        };
        answers.with(|it| it.missing.iter().cloned().map(part).collect_view())
    };
    view! {
        <section class="card" aria-labelledby="answers-head">
            <div class="card-head">
                <h2 id="answers-head">{tr!("Responses in the last hour")}</h2>
            </div>
            {content}
            {missing}
        </section>
    }
    .into_any()
}

/// When requests began to fail, and the events shortly before that.
fn since(answers: Memo<ResponseStats>) -> AnyView {
    let began = Memo::new(move |_| {
        answers.with(|answers| Some((answers.failing_since_ms?, answers.causes.clone())))
    });
    let notice = move || {
        let (since_ms, causes) = began.get()?;
        let at = clock_to_s(since_ms);
        let title = say!("Requests have been failing since about {at}", at);
        let before = (!causes.is_empty()).then(|| {
            let lines = timeline_events(&causes).into_iter().map(cause).collect_view();
            view! {
                <p>{tr!("Around that time:")}</p>
                <ul>{lines}</ul>
            }
        });
        Some(view! {
            <div class="notice bad" role="status">
                <Icon symbol=Symbol::Warning />
                <div>
                    <strong>{title}</strong>
                    {before}
                </div>
            </div>
        })
    };
    view! { {notice} }.into_any()
}

fn cause(timeline_event: TimelineEvent) -> AnyView {
    let TimelineEvent { at_ms, text, why, cause, path, .. } = timeline_event;
    let at = clock_to_s(at_ms);
    let why = match cause {
        Some(diagnostic) => view! { <Said diagnostic /> }.into_any(),
        None => view! { <span>{why}</span> }.into_any(),
    };
    view! {
        <li>
            {at}
            " "
            <A href=path>{text}</A>
            " "
            {why}
        </li>
    }
    .into_any()
}

/// Responses by status class, as a stacked bar and as numbers.
fn classes(site: Site, answers: Memo<ResponseStats>) -> AnyView {
    let names = Memo::new(move |_| {
        answers.with(|it| it.classes.iter().map(|(name, _)| name.clone()).collect::<Vec<_>>())
    });
    let bar = move || {
        answers.with(|answers| {
            let mut x = 0;
            let part = |(name, count): &(String, u64)| {
                // The minimum width keeps the smallest segment visible.
                let width = (count * BAR_WIDTH / answers.requests.max(1)).max(4);
                let start = x;
                x += width;
                let class = tone(name).class();
                view! {
                    <rect
                        class=class
                        x=start.to_string()
                        y="0"
                        width=width.to_string()
                        height="10"
                    />
                }
            };
            answers.classes.iter().map(part).collect_view()
        })
    };
    let one = move |name: String| {
        let text = match name.as_str() {
            NO_RESPONSE => tr!("no response").to_owned(),
            name => name.to_owned(),
        };
        let number = {
            let name = name.clone();
            move || {
                let (count, all) = answers.with(|it| (it.of_class(&name), it.requests));
                format!("{} ({})", format::count(count), percent(count, all))
            }
        };
        let tone = format!("legend {}", tone(&name).class());
        let wanted = FilterInput::from([(By::Status, name)]);
        let content = view! { <strong>{text}</strong> " " {number} };
        view! { <li class=tone>{watched(site, wanted, content.into_any())}</li> }
    };
    let is_elsewhere = move || answers.with(|it| it.failed == 0 && it.of_class("5xx") > 0);
    view! {
        <div class="health-bar answers-bar">
            <svg viewBox=format!("0 0 {BAR_WIDTH} 10") preserveAspectRatio="none" aria-hidden="true">
                {bar}
            </svg>
        </div>
        <ul class="answer-classes" aria-label=tr!("By status")>
            <For each=move || names.get() key=String::clone children=one />
        </ul>
        <Show when=is_elsewhere>
            <p class="hint">{tr!("These errors came from members or policy rules, not from a load balancer failure.")}</p>
        </Show>
    }
    .into_any()
}

fn tone(class: &str) -> Tone {
    match class {
        "2xx" => Tone::Good,
        "4xx" => Tone::Warning,
        "5xx" => Tone::Bad,
        "3xx" => Tone::Accent,
        _ => Tone::Neutral,
    }
}

/// Wraps `content` in a button that shows matching requests live, if the user may watch requests.
fn watched(site: Site, wanted: FilterInput, content: AnyView) -> AnyView {
    if !untrack(|| site.session.may(Role::Operator)) {
        return content;
    }
    let press = move |_| site.watch.show(wanted.clone());
    let title = tr!("Watch these requests");
    view! {
        <button type="button" class="head" title=title on:click=press>
            {content}
        </button>
    }
    .into_any()
}

/// Failures by reason, the most frequent first, with what to do about each.
fn failures(site: Site, answers: Memo<ResponseStats>) -> AnyView {
    let codes = Memo::new(move |_| {
        answers.with(|it| it.reasons.iter().map(|(code, _)| code.clone()).collect::<Vec<_>>())
    });
    let reason = move |code: String| {
        let number = {
            let code = code.clone();
            move || {
                let (count, all) = answers.with(|answers| {
                    let found = answers.reasons.iter().find(|(known, _)| *known == code);
                    (found.map_or(0, |found| found.1), answers.requests)
                });
                format!("{} ({})", format::count(count), percent(count, all))
            }
        };
        let told = {
            let code = code.clone();
            move || {
                let reason = site.reasons.with(|reasons| reasons.find(&code));
                let (text, advice) = (reason.text.chosen(), reason.advice.chosen());
                view! {
                    <strong>{text.to_owned()}</strong>
                    <p class="quiet small">{advice.to_owned()}</p>
                }
            }
        };
        let label = format!("{} {code}", tr!("Watch"));
        let wanted = FilterInput::from([(By::Reason, code)]);
        let watch = untrack(|| site.session.may(Role::Operator)).then(|| {
            let press = move || site.watch.show(wanted.clone());
            view! { <Button text=tr!("Watch") label press /> }
        });
        view! {
            <li class="failure">
                <div>{told}</div>
                <span class="number">{number}</span>
                {watch}
            </li>
        }
    };
    view! {
        <Show when=move || codes.with(|codes| !codes.is_empty())>
            <h3 class="answers-why">{tr!("Failure reasons")}</h3>
        </Show>
        <ul class="lines" aria-label=tr!("Failures")>
            <For each=move || codes.get() key=String::clone children=reason />
        </ul>
    }
    .into_any()
}
