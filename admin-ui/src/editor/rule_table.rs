//! The rules of a policy as a numbered table, in which one rule at a time opens for editing.
//!
//! Rows stand for positions, not for rules: after a move, the focus is sent to the rule's new row.

mod usage;

use std::collections::{BTreeMap, BTreeSet};

use ballast_model::{Kind, Scope};
use leptos::ev::{DragEvent, KeyboardEvent};
use leptos::prelude::*;
use serde_json::Value;
use web_sys::Element;

use super::dialog::is_shortcut;
use super::rule_form::rule_form;
use super::state::FormState;
use crate::components::{Badge, Button, Fault, Look, Symbol, Tone, focus_first, fresh_id};
use crate::forms::rules::changes::{Change, Changes};
use crate::forms::rules::hits::Hits;
use crate::forms::rules::shadows::Shadows;
use crate::forms::rules::{self, Preset, RULES, Span};
use crate::i18n::{say, tr};

/// Rules per page of the table. A policy can have 20,000.
const PAGE_RULE_COUNT: usize = 200;
/// Unlike the key's name, its code is not reported while an input method is composing.
const ESCAPE_KEY_CODE: u32 = 27;

#[derive(Clone, Copy)]
struct Table {
    state: FormState,
    id: StoredValue<String>,
    at: Signal<String>,
    may_write: bool,
    count: Memo<usize>,
    page: RwSignal<usize>,
    unreachable: Memo<BTreeMap<usize, usize>>,
    /// Only on the policy's page, as is `hits`.
    shadowed: Option<Memo<BTreeMap<usize, Shadows>>>,
    hits: Option<Memo<Option<Hits>>>,
    faulty: Memo<BTreeSet<usize>>,
    bypassed: Memo<BTreeMap<String, String>>,
    /// The unsaved changes to a stored policy.
    changes: Memo<Changes>,
    /// The last change, for screen readers.
    announced: RwSignal<String>,
}

pub(super) fn rule_table(state: FormState) -> AnyView {
    let name = state.document.with_untracked(|it| rules::name(it).to_owned());
    let is_new = state.revision.get_untracked().is_none();
    let (editor, policy) = (state.editor, name.clone());
    let may_write = Memo::new(move |_| match is_new {
        true => editor.may_write(Kind::Policy),
        false => editor.may_change(Kind::Policy, &policy),
    });
    let table = move || {
        let may_write = may_write.get();
        untrack(|| draw(state, &name, may_write))
    };
    table.into_any()
}

fn draw(state: FormState, name: &str, may_write: bool) -> AnyView {
    let document = state.document;
    let is_page = state.editor.is_inline;
    let table = Table {
        state,
        id: StoredValue::new(fresh_id()),
        at: Signal::stored(RULES.to_owned()),
        may_write,
        count: Memo::new(move |_| document.with(|it| rules::of(it).len())),
        page: RwSignal::new(0),
        unreachable: Memo::new(move |_| document.with(|it| rules::unreachable(rules::of(it)))),
        shadowed: is_page.then(|| usage::shadowed(state, name.to_owned())),
        hits: is_page.then(|| usage::hits(state.editor, name.to_owned())),
        faulty: Memo::new(move |_| state.faulty_rules()),
        bypassed: Memo::new(move |_| document.with(|it| rules::bypassed(rules::of(it)))),
        changes: Memo::new(move |_| match state.revision.get() {
            Some(_) => Changes::new(rules::of(&state.base.read()), rules::of(&document.read())),
            None => Changes::default(),
        }),
        announced: RwSignal::new(String::new()),
    };
    Effect::new(move |_| {
        if let Some(open) = state.open_rule.get() {
            table.page.set(open / PAGE_RULE_COUNT);
        }
    });
    let is_empty = move || table.count.get() == 0;
    let is_paged = move || table.count.get() > PAGE_RULE_COUNT;
    let controls = table.may_write.then(|| {
        view! { <th scope="col" class="rule-controls"><span class="visually-hidden">{tr!("Controls")}</span></th> }
    });
    let hits = is_page.then(|| {
        view! { <th scope="col" class="rule-hits" title=tr!("Requests that matched the rule since the nodes started")>{tr!("Hits")}</th> }
    });
    view! {
        <div class="rule-list" class:editable=table.may_write id=table.id.get_value() on:keydown=move |event| table.on_key(&event)>
            <p class="hint">{move || if is_empty() { tr!("No rules. All requests go to the virtual server's pool.") } else { tr!("Rules are evaluated from top to bottom. Evaluation stops at the first matching rule that forwards, redirects or responds.") }}</p>
            <Fault id=fresh_id() error=state.error(table.at, false) takes_focus=true />
            <Show when=is_paged>{table.pager()}</Show>
            <table class="rule-table" aria-label=tr!("Rules") hidden=is_empty>
                <thead>
                    <tr>
                        <th scope="col" class="rule-number">"#"</th>
                        <th scope="col" class="rule-name">{tr!("Name")}</th>
                        <th scope="col" class="rule-when">{tr!("Match")}</th>
                        <th scope="col">{tr!("Action" @ "rule")}</th>
                        {hits}
                        {controls}
                    </tr>
                </thead>
                <tbody>
                    <For each=move || table.shown() key=|index| *index children=move |index| table.row(index) />
                </tbody>
            </table>
            {table.may_write.then(|| table.presets())}
            {move || table.hit_notes()}
            <p class="visually-hidden" aria-live="polite">{table.announced}</p>
        </div>
    }
    .into_any()
}

impl Table {
    /// The positions on the current page.
    fn shown(self) -> std::ops::Range<usize> {
        let count = self.count.get();
        let page = self.page.get().min(count.saturating_sub(1) / PAGE_RULE_COUNT);
        page * PAGE_RULE_COUNT..count.min((page + 1) * PAGE_RULE_COUNT)
    }

    fn pager(self) -> AnyView {
        let range = move || {
            let (shown, count) = (self.shown(), self.count.get());
            let (first, last) = (shown.start + 1, shown.end);
            say!("Rules {first}–{last} of {count}", first, last, count)
        };
        let page = move || untrack(|| self.shown()).start / PAGE_RULE_COUNT;
        let is_first = Signal::derive(move || self.shown().start == 0);
        let is_last = Signal::derive(move || self.shown().end == self.count.get());
        view! {
            <div class="rule-adders">
                <Button text=tr!("Previous") disabled=is_first press=move || self.page.set(page().saturating_sub(1)) />
                <Button text=tr!("Next") disabled=is_last press=move || self.page.set(page() + 1) />
                <span class="quiet small">{range}</span>
            </div>
        }
        .into_any()
    }

    fn presets(self) -> AnyView {
        let add = tr!("Add rule");
        let button = move |preset: Preset| {
            let press = move || self.insert(self.count.get_untracked(), preset);
            view! { <Button symbol=Symbol::Add text=preset.label() press /> }
        };
        view! {
            <div class="rule-adders rule-presets" role="group" aria-label=add>
                <span class="quiet small">{add}</span>
                {Preset::ALL.map(button).collect_view()}
            </div>
        }
        .into_any()
    }

    /// Says which hits the counts leave out.
    fn hit_notes(self) -> Option<AnyView> {
        let mut notes = self.hits?.with(|hits| hits.as_ref().map(Hits::notes))?;
        notes.push(tr!("A node's hit counts return to zero when it restarts, so 0 does not prove that a rule is unused.").to_owned());
        if !self.state.editor.live.scope.with(Scope::is_unlimited) {
            notes.push(
                tr!("Hit counts include only the virtual servers that you can see.").to_owned(),
            );
        }
        let note = |text: String| view! { <p class="hint">{text}</p> };
        (self.count.get() > 0).then(|| notes.into_iter().map(note).collect_view().into_any())
    }

    fn row(self, index: usize) -> AnyView {
        let (state, number) = (self.state, index + 1);
        let rule = Memo::new(move |_| {
            state.document.with(|it| rules::of(it).get(index).cloned().unwrap_or_default())
        });
        let name = Memo::new(move |_| rule.with(|rule| rules::name(rule).to_owned()));
        let is_open = Memo::new(move |_| state.open_rule.get() == Some(index));
        let shadowed_by = Memo::new(move |_| self.unreachable.with(|it| it.get(&index).copied()));
        let toggle = move || self.toggle(index);
        let title = if self.may_write {
            let label = move || {
                let name = name.get();
                say!("Edit rule {number}: {name}", number, name)
            };
            let expanded = move || is_open.get().to_string();
            view! { <button type="button" aria-label=label aria-expanded=expanded>{name}</button> }
                .into_any()
        } else {
            view! { <span>{name}</span> }.into_any()
        };
        let is_target = move |is_above: bool| {
            let drag = self.state.drag.get();
            drag.is_some_and(|(from, to)| to == index && from != to && (to < from) == is_above)
        };
        let form = move |_: usize| {
            let apply = Callback::new(move |()| {
                if let Some((from, to)) = untrack(|| state.typed_move()) {
                    self.reorder(from, to);
                }
            });
            rule_form(state, index, apply, Callback::new(move |()| toggle()))
        };
        let hits = self.hits.map(|hits| {
            let text = move || hits.with(|hits| hits.as_ref().map(|it| it.text(&name.read())));
            view! { <td class="rule-hits" data-label=tr!("Hits")>{text}</td> }
        });
        let column_count = 5 + usize::from(hits.is_some());
        view! {
            <tr
                class="rule"
                class:open=is_open
                class:unreachable=move || shadowed_by.get().is_some()
                class:drop-above=move || is_target(true)
                class:drop-below=move || is_target(false)
                data-rule=index.to_string()
                draggable=self.may_write.then_some("true")
                on:dragstart=move |event| self.start_drag(index, &event)
                on:dragenter=move |event| self.drag_over(index, &event)
                on:dragover=move |event| self.drag_over(index, &event)
                on:drop=move |event| self.drop_on(index, &event)
                on:dragend=move |_| self.state.drag.set(None)
            >
                <td class="rule-number">{self.handle(index)}</td>
                <th scope="row" class="rule-name" on:click=move |_| toggle()>{title}</th>
                <td class="rule-when" on:click=move |_| toggle()>
                    {move || spans(rule.with(rules::condition))}
                </td>
                <td class="rule-action" on:click=move |_| toggle()>
                    {move || spans(rule.with(rules::action))}
                    {self.badges(index, name, is_open, shadowed_by)}
                </td>
                {hits}
                {self.may_write.then(|| self.controls(index))}
            </tr>
            <For
                each=move || is_open.get().then(|| state.arrangement.get())
                key=|arrangement| *arrangement
                children=move |arrangement| view! {
                    <tr class="rule-editor">
                        <td colspan=column_count.to_string()>{form(arrangement)}</td>
                    </tr>
                }
            />
        }
        .into_any()
    }

    fn badges(
        self,
        index: usize,
        name: Memo<String>,
        is_open: Memo<bool>,
        shadowed_by: Memo<Option<usize>>,
    ) -> AnyView {
        let unreachable = move || {
            let by = shadowed_by.get()? + 1;
            let text = say!("Unreachable: shadowed by rule {by}", by);
            Some(view! { " " <Badge tone=Tone::Warning symbol=Symbol::Warning text /> })
        };
        let shadowed = move || {
            let shadowed = self.shadowed.filter(|_| shadowed_by.get().is_none())?;
            let labels = shadowed.with(|it| it.get(&index).map(Shadows::labels))?;
            let badge = |text: String| {
                view! { " " <Badge tone=Tone::Warning symbol=Symbol::Warning text /> }
            };
            Some(labels.into_iter().map(badge).collect_view())
        };
        let invalid = move || {
            (!is_open.get() && self.faulty.with(|it| it.contains(&index))).then(|| {
                view! { " " <Badge tone=Tone::Bad symbol=Symbol::Warning text=tr!("Invalid") /> }
            })
        };
        let bypassed = move || {
            let by = self.bypassed.with(|it| it.get(&name.get()).cloned())?;
            let text = say!("Bypassed by rule {by}", by);
            Some(view! { " " <Badge tone=Tone::Warning symbol=Symbol::Warning text /> })
        };
        let marks = Memo::new(move |_| self.changes.with(|it| it.marks.get(&index).cloned()));
        let changes = move || {
            let badge =
                |change: Change| view! { " " <Badge tone=Tone::Accent text=change.label() /> };
            marks.get().unwrap_or_default().into_iter().map(badge).collect_view()
        };
        view! { {unreachable} {shadowed} {bypassed} {invalid} {changes} }.into_any()
    }

    /// Opens or closes a rule. An invalid position keeps the open rule open.
    fn toggle(self, index: usize) {
        if !self.may_write {
            return;
        }
        let (state, open) = (self.state, self.state.open_rule.get_untracked());
        if untrack(|| state.has_typed_position() && state.typed_move().is_none()) {
            return focus_first(&format!("#{} .rule-position input", self.id.get_value()));
        }
        let [moved] = self.settle([index]);
        state.open_rule.set((open != Some(index)).then_some(moved));
        // Closing a form further up shifts this row, possibly out of view.
        self.focus(moved, ".rule-name button");
    }

    /// Applies the typed position, and returns where the rules at `positions` are afterwards.
    fn settle<const N: usize>(self, positions: [usize; N]) -> [usize; N] {
        let Some((from, to)) = untrack(|| self.state.typed_move()) else { return positions };
        self.state.apply_position();
        positions.map(|at| rules::after_move(at, from, to))
    }

    /// Escape closes the open rule, and Ctrl-Z undoes an edit, except in text inputs, which have their own undo.
    fn on_key(self, event: &KeyboardEvent) {
        let is_in_text = || {
            event_target::<Element>(event).matches("input[type=text], textarea").unwrap_or(false)
        };
        if event.key_code() == ESCAPE_KEY_CODE
            && let Some(open) = self.state.open_rule.get_untracked()
        {
            // It would also close the dialog around the table.
            event.prevent_default();
            self.toggle(open);
        } else if is_shortcut(event, "z") && !is_in_text() {
            event.prevent_default();
            if let Some(at) = self.state.undo() {
                self.announced.set(tr!("Last edit undone").to_owned());
                self.focus_near(at);
            }
        }
    }

    /// The rule's number, which is also the handle that moves it.
    fn handle(self, index: usize) -> AnyView {
        let number = index + 1;
        if !self.may_write {
            return number.to_string().into_any();
        }
        let on_key = move |event: KeyboardEvent| {
            let target: fn(usize) -> usize = match event.key().as_str() {
                "ArrowUp" => |at| at.saturating_sub(1),
                "ArrowDown" => |at| at + 1,
                "Home" => |_| 0,
                "End" => |_| usize::MAX,
                _ => return,
            };
            event.prevent_default();
            let [from] = self.settle([index]);
            self.reorder(from, target(from));
        };
        view! {
            <button
                type="button"
                class="rule-handle"
                aria-label=say!("Move rule {number}", number)
                title=tr!("Drag to reorder, or press the up and down arrow keys, Home or End.")
                on:keydown=on_key
            >
                <svg class="icon" viewBox="0 0 16 16" aria-hidden="true">
                    <path d="M6 3.5h.01M10 3.5h.01M6 8h.01M10 8h.01M6 12.5h.01M10 12.5h.01" />
                </svg>
                {number.to_string()}
            </button>
        }
        .into_any()
    }

    fn controls(self, index: usize) -> AnyView {
        let number = index + 1;
        let button = move |symbol: Symbol, text: &'static str, press: Callback<()>| {
            let label = say!("{text}: rule {number}", text, number);
            view! { <Button look=Look::Quiet symbol icon_only=true text label press /> }
        };
        view! {
            <td class="rule-controls">
                {button(Symbol::Add, tr!("Insert above"), Callback::new(move |()| self.insert(index, Preset::Forward)))}
                {button(Symbol::Copy, tr!("Duplicate"), Callback::new(move |()| self.duplicate(index)))}
                {button(Symbol::Remove, tr!("Delete"), Callback::new(move |()| self.delete(index)))}
            </td>
        }
        .into_any()
    }

    fn start_drag(self, index: usize, event: &DragEvent) {
        // Selected text can be dragged even if the row can't.
        if !self.may_write {
            return;
        }
        if let Some(transfer) = event.data_transfer() {
            transfer.set_effect_allowed("move");
            // Some browsers start no drag without data. This only fails outside `dragstart`.
            let _ = transfer.set_data("application/x-ballast-rule", &index.to_string());
        }
        self.state.drag.set(Some((index, index)));
    }

    fn drag_over(self, index: usize, event: &DragEvent) {
        let Some((from, to)) = self.state.drag.get_untracked() else { return };
        event.prevent_default();
        if to != index {
            self.state.drag.set(Some((from, index)));
        }
    }

    fn drop_on(self, index: usize, event: &DragEvent) {
        let Some((from, _)) = self.state.drag.get_untracked() else { return };
        event.prevent_default();
        self.state.drag.set(None);
        let [from, to] = self.settle([from, index]);
        self.reorder(from, to);
    }

    fn reorder(self, from: usize, to: usize) {
        let count = self.count.get_untracked();
        let to = to.min(count.saturating_sub(1));
        if from == to {
            return;
        }
        self.edit(None, |list| rules::reorder(list, from, to));
        let number = to + 1;
        let text = say!("Moved to position {number} of {count}", number, count);
        self.announced.set(text);
        self.focus(to, ".rule-handle");
    }

    fn insert(self, index: usize, preset: Preset) {
        let [index] = self.settle([index]);
        self.edit(Some(index), |list| {
            let rule = preset.rule(list);
            list.insert(index, rule);
        });
        self.focus(index, "+ tr .rule-match input");
    }

    fn duplicate(self, index: usize) {
        let [index] = self.settle([index]);
        self.edit(Some(index + 1), |list| rules::duplicate(list, index));
        self.focus(index + 1, ".rule-name button");
    }

    fn delete(self, index: usize) {
        let [index] = self.settle([index]);
        self.edit(None, |list| drop(list.remove(index)));
        let number = index + 1;
        self.announced.set(say!("Rule {number} deleted", number));
        self.focus_near(index);
    }

    /// Focuses the rule at `index`, or what is closest to it.
    fn focus_near(self, index: usize) {
        match self.count.get_untracked().checked_sub(1) {
            Some(last) => self.focus(index.min(last), ".rule-name button"),
            None => focus_first(&format!("#{} .rule-presets button", self.id.get_value())),
        }
    }

    /// Changes the list, and then opens the rule at `open`.
    fn edit(self, open: Option<usize>, edit: impl FnOnce(&mut Vec<Value>)) {
        self.state.arrange_rules(edit);
        self.state.open_rule.set(open);
    }

    /// Focuses an element of a row: at once if it exists, so that repeated keys follow the rule, and again after rendering.
    fn focus(self, index: usize, selector: &str) {
        self.page.set(index / PAGE_RULE_COUNT);
        let selector = format!("#{} [data-rule='{index}'] {selector}", self.id.get_value());
        focus_first(&selector);
        request_animation_frame(move || focus_first(&selector));
    }
}

pub(crate) fn spans(spans: Vec<Span>) -> AnyView {
    let span = |span: Span| match span {
        Span::Text(text) => (!text.is_empty()).then_some(text).into_any(),
        Span::Value(value) => view! { <code>{value}</code> }.into_any(),
    };
    spans.into_iter().map(span).collect_view().into_any()
}
