//! Finds the shapes that explain a member's requests.

use super::inversion::Trace;
use crate::station::Shape;

/// Shapes within this much log-likelihood of the best are plausible. The part per request allows for real members
/// never matching the model exactly.
const PLAUSIBLE_MIN: f64 = 6.0;
const PLAUSIBLE_PER_REQUEST: f64 = 0.002;
/// A limit only counts as seen if it delayed this many requests.
const DELAYED_MIN_COUNT: usize = 15;

/// What a trace says about a member's shape.
#[derive(Debug)]
pub(super) struct Found {
    /// The best shape. If the limit was not seen, the smallest that is plausible.
    pub(super) best: Shape,
    /// All plausible shapes, including the best.
    pub(super) plausible: Vec<Shape>,
    pub(super) is_known: bool,
}

struct Search<'a> {
    trace: &'a Trace,
    /// Shapes and their log-likelihoods.
    tried: Vec<(Shape, f64)>,
}

pub(super) fn find(trace: &Trace) -> Found {
    let (mut search, peak) = (Search { trace, tried: Vec::new() }, trace.peak_count());
    let unlimited = search.rate(Shape::UNLIMITED);
    let counts = || {
        std::iter::successors(Some(1_u32), |count| Some(count + (count / 6).max(1)))
            .take_while(|it| *it <= peak)
    };
    let queued = search.best(counts().map(|slots| Shape { slots, ..Shape::UNLIMITED }));
    let shared =
        search.best(counts().map(|cores| Shape { cores: cores.into(), ..Shape::UNLIMITED }));
    let refined = [queued, shared].map(|start| search.refine(start, peak));
    let best = search.best(refined);
    let margin = PLAUSIBLE_MIN.max(PLAUSIBLE_PER_REQUEST * trace.len() as f64);
    let top = search.rate(best);
    let is_known =
        top - unlimited > 2.0 * margin && trace.invert(best).delayed_count >= DELAYED_MIN_COUNT;
    let floor = if is_known { top } else { unlimited } - margin;
    let plausible: Vec<_> = search
        .tried
        .iter()
        .filter(|(_, rating)| *rating >= floor)
        .map(|(shape, _)| *shape)
        .collect();
    if is_known {
        return Found { best, plausible, is_known };
    }
    // The peak always qualifies, because it delays nothing.
    let bound = plausible.iter().map(|it| it.concurrency()).fold(f64::from(peak), f64::min);
    let best = Shape { cores: bound, ..Shape::UNLIMITED };
    let best = search.best([best, Shape { slots: bound.ceil() as u32, ..best }]);
    Found { best, plausible: vec![best, Shape::UNLIMITED], is_known }
}

impl Search<'_> {
    fn rate(&mut self, shape: Shape) -> f64 {
        if let Some((_, rating)) = self.tried.iter().find(|(tried, _)| *tried == shape) {
            return *rating;
        }
        let rating = self.trace.invert(shape).log_likelihood;
        self.tried.push((shape, rating));
        rating
    }

    /// The first of the best.
    fn best(&mut self, shapes: impl IntoIterator<Item = Shape>) -> Shape {
        let rated = shapes.into_iter().map(|shape| (shape, self.rate(shape)));
        rated
            .reduce(|best, next| if next.1 > best.1 { next } else { best })
            .map_or(Shape::UNLIMITED, |it| it.0)
    }

    /// Improves one parameter at a time.
    fn refine(&mut self, mut shape: Shape, peak: u32) -> Shape {
        let shortest_us = f64::from(self.trace.shortest_us());
        for step in [0.16, 0.05] {
            let delays =
                [0.0, 0.05, 0.12, 0.25, 0.45, 0.7, 0.9].map(|part| (part * shortest_us) as u32);
            shape = self.best(delays.map(|delay_us| Shape { delay_us, ..shape }));
            let (center, from) = (shape.concurrency(), shape);
            let cores = (-3..=2).map(|steps| center * (step * f64::from(steps)).exp());
            shape = self.best([from].into_iter().chain(cores.map(|cores| Shape { cores, ..from })));
            let (center, from) =
                (if shape.slots == u32::MAX { center.ceil() as u32 } else { shape.slots }, shape);
            let near = center.saturating_sub(center / 10 + 1).max(1)..=center + center / 10 + 1;
            let slots = near.step_by(center as usize / 50 + 1).chain([
                2 * center,
                3 * center,
                4 * center,
                8 * center,
            ]);
            shape = self.best(
                [from]
                    .into_iter()
                    .chain(slots.filter(|it| *it < peak).map(|slots| Shape { slots, ..from })),
            );
        }
        shape
    }
}
