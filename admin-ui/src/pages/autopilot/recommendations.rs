//! Settings that the twin recommends, and applying them as a verified change.

use ballast_model::Role;
use ballast_model::simulation::{
    PoolTuning, Recommendation, Recommendations, TuneRequest, Verdict,
};
use leptos::prelude::*;

use super::{Asked, Page, charts, said, verdict};
use crate::components::{Button, Look};
use crate::i18n::{say, tr};

/// Requests that a verification should see, so that it lasts longer on a quiet pool.
const VERIFY_COUNT: f64 = 1_000.0;

pub(super) fn card(page: Page) -> AnyView {
    let (title, asked) = (tr!("Recommendations"), Asked::new());
    let search = move || {
        let (client, name) = (page.session.client(), page.name.get_value());
        asked.start(page, async move { client.recommend(&name).await });
    };
    view! {
        <section class="card stack" aria-label=title>
            <div class="twin-head">
                <h2>{title}</h2>
                <Button busy=asked.is_busy text=tr!("Search for better settings") press=search />
            </div>
            {asked.view(tr!("The search failed"), move |found| results(page, found))}
        </section>
    }
    .into_any()
}

fn results(page: Page, found: &Recommendations) -> AnyView {
    let Some(before) = found.before.as_ref().filter(|_| !found.items.is_empty()) else {
        let kind =
            if found.uncertainty.is_some() { Verdict::CannotTell } else { Verdict::Predicted };
        return view! { <div role="status">{verdict(kind, &found.summary)}</div> }.into_any();
    };
    let item = |(index, it): (usize, &Recommendation)| {
        view! {
            <article class="stack twin-item">
                <h3>{said(&it.change)}</h3>
                <p>{said(&it.effect)}</p>
                {(index == 0).then(|| charts::figures(before, Some(&it.after)))}
                {apply_button(page, it.settings.clone(), it.after.rate_per_s)}
            </article>
        }
    };
    found.items.iter().enumerate().map(item).collect_view().into_any()
}

/// Applies `settings` as a confirmed commit. Nothing for accounts that may not change the pool.
pub(super) fn apply_button(page: Page, settings: PoolTuning, rate_per_s: f64) -> Option<AnyView> {
    let (asked, verify_s) = (Asked::new(), (VERIFY_COUNT / rate_per_s).clamp(60.0, 3_600.0) as u32);
    let apply = move || {
        let (client, name, request) = (
            page.session.client(),
            page.name.get_value(),
            TuneRequest { settings: settings.clone(), verify_s },
        );
        asked.start(page, async move {
            client.tune(&name, &request).await?;
            page.prediction_count.try_update(|count| *count += 1);
            page.live.refresh();
            Ok(())
        });
    };
    let is_applied = Signal::derive(move || asked.result.with(|it| matches!(it, Some(Ok(())))));
    let hint = say!(
        "Ballast measures the result for {verify_s} s. It then confirms the change by itself, or rolls it back if it is worse than predicted.",
        verify_s
    );
    let applied = |(): &()| {
        view! { <p role="status">{tr!("Applied. You do not need to confirm it; the outcome appears under Track record.")}</p> }.into_any()
    };
    page.may(Role::Editor).then(|| {
        view! {
            <div class="twin-apply">
                <Button look=Look::Primary busy=asked.is_busy disabled=is_applied text=tr!("Apply and verify") press=apply />
                <span class="quiet small">{hint}</span>
            </div>
            {asked.view(tr!("The change was not applied"), applied)}
        }
        .into_any()
    })
}
