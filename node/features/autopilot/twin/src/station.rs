//! The queueing model of a member.
//!
//! ```text
//! request ─► FIFO queue ─► `slots` in service, sharing `cores` equally ─► fixed delay ─► response
//! ```
//!
//! A worker pool is slots alone, a threaded CPU-bound server is cores alone, and many servers are both.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

/// The parameters of the model.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Shape {
    /// Requests in service at once.
    pub(crate) slots: u32,
    /// Requests that are served at full speed at once. More slow each other down.
    pub(crate) cores: f64,
    /// The part of every response time that occupies nothing, such as the network, in µs.
    pub(crate) delay_us: u32,
}

impl Shape {
    /// A member on which requests never affect each other.
    pub(crate) const UNLIMITED: Self = Self { slots: u32::MAX, cores: f64::INFINITY, delay_us: 0 };

    pub(crate) fn concurrency(self) -> f64 {
        self.cores.min(self.slots.into())
    }

    /// The speed of each of `active_count` requests in service.
    pub(crate) fn rate(self, active_count: usize) -> f64 {
        (self.cores / active_count.max(1) as f64).min(1.0)
    }
}

/// What a request costs its member, in µs at full speed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Work {
    pub(crate) total_us: u32,
    /// The part of it that comes after the first byte of the response.
    pub(crate) body_us: u32,
}

/// How far a response has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    FirstByte,
    LastByte,
}

/// A member during a simulation. Jobs are identified by the caller's numbers.
#[derive(Debug)]
pub(crate) struct Station {
    pub(crate) shape: Shape,
    /// A factor for all of its work. Call [`Self::advance`] before changing it.
    pub(crate) speed: f64,
    /// The work that a job would have received by `updated_us` if it had always been in service, in µs.
    progress_us: f64,
    updated_us: u64,
    /// The remaining stages of the jobs in service, by the progress at which they are reached.
    stages: BinaryHeap<Reverse<(u64, Stage, usize)>>,
    active_count: usize,
    waiting: VecDeque<(usize, Work)>,
}

impl Station {
    pub(crate) fn new(shape: Shape, speed: f64) -> Self {
        Self {
            shape,
            speed,
            progress_us: 0.0,
            updated_us: 0,
            stages: BinaryHeap::new(),
            active_count: 0,
            waiting: VecDeque::new(),
        }
    }

    pub(crate) fn advance(&mut self, now_us: u64) {
        self.progress_us +=
            (now_us - self.updated_us) as f64 * self.speed * self.shape.rate(self.active_count);
        self.updated_us = now_us;
    }

    pub(crate) fn admit(&mut self, job: usize, work: Work, now_us: u64) {
        self.advance(now_us);
        self.waiting.push_back((job, work));
        self.fill();
    }

    /// When the next job reaches a stage, unless another is admitted before.
    pub(crate) fn next_completion_us(&self) -> Option<u64> {
        let Reverse((done_us, ..)) = self.stages.peek()?;
        let left_us = (*done_us as f64 - self.progress_us).max(0.0)
            / (self.speed * self.shape.rate(self.active_count));
        Some(self.updated_us.saturating_add(left_us.ceil() as u64))
    }

    /// Returns the job that reaches a stage at [`Self::next_completion_us`]. A job without a body has only the last.
    pub(crate) fn complete(&mut self, now_us: u64) -> Option<(usize, Stage)> {
        self.advance(now_us);
        let Reverse((_, stage, job)) = self.stages.pop()?;
        self.active_count -= usize::from(stage == Stage::LastByte);
        self.fill();
        Some((job, stage))
    }

    /// Removes and returns all jobs.
    pub(crate) fn clear(&mut self) -> Vec<usize> {
        self.active_count = 0;
        let active = self.stages.drain().filter(|it| it.0.1 == Stage::LastByte).map(|it| it.0.2);
        active.chain(self.waiting.drain(..).map(|(job, _)| job)).collect()
    }

    fn fill(&mut self) {
        while self.active_count < self.shape.slots as usize
            && let Some((job, work)) = self.waiting.pop_front()
        {
            let done_us = self.progress_us as u64 + u64::from(work.total_us);
            if work.body_us > 0 {
                self.stages.push(Reverse((
                    done_us - u64::from(work.body_us),
                    Stage::FirstByte,
                    job,
                )));
            }
            self.stages.push(Reverse((done_us, Stage::LastByte, job)));
            self.active_count += 1;
        }
    }
}
