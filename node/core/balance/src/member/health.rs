//! What the monitors found of a member.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU8, AtomicU32, AtomicU64};
use std::sync::{Mutex, MutexGuard, PoisonError};

use ballast_model::Diagnostic;
use ballast_model::status::Health;

/// What the monitors found of a member, and why.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HealthReport {
    /// What they found.
    pub health: Health,
    /// Why, in a sentence with the last probe's facts.
    pub reason: String,
    /// What has failed, for programs; none where nothing has.
    pub failure: Option<Box<Diagnostic>>,
    /// Since when, in ms since the Unix epoch.
    pub since_ms: u64,
    /// How long the last probe took, in µs.
    pub last_probe_us: Option<u64>,
}

/// The health of a member. Workers read it at each choice.
#[derive(Debug)]
pub struct MemberHealth {
    /// How often monitors found it to be up after it was down, and down after it was not.
    went_up: AtomicU64,
    went_down: AtomicU64,
    /// Locked by the prober and by status reports only. Boxed, so that what workers read lies together.
    report: Box<Mutex<HealthReport>>,
    /// See [`Self::epoch`]. Written under the lock of `report`.
    epoch: AtomicU32,
    code: AtomicU8,
}

impl MemberHealth {
    pub(super) fn new(report: HealthReport) -> Self {
        Self {
            went_up: AtomicU64::new(0),
            went_down: AtomicU64::new(0),
            epoch: AtomicU32::new(0),
            code: AtomicU8::new(code(report.health)),
            report: Box::new(Mutex::new(report)),
        }
    }

    /// What the monitors found.
    pub fn current(&self) -> Health {
        match self.code.load(Relaxed) {
            DOWN => Health::Down,
            UNMONITORED => Health::Unmonitored,
            UP => Health::Up,
            _ => Health::Checking,
        }
    }

    /// Whether the monitors found that it can take requests, or it has none.
    pub fn is_up(&self) -> bool {
        self.code.load(Relaxed) >= UNMONITORED
    }

    /// Whether it is up, or taken to be up because nothing was found yet.
    pub(crate) fn is_presumed_up(&self) -> bool {
        self.code.load(Relaxed) >= PRESUMED_UP
    }

    /// Takes it to be up until something was found of it, where nothing was yet.
    pub(crate) fn presume_up(&self) {
        let _known = self.code.compare_exchange(CHECKING, PRESUMED_UP, Relaxed, Relaxed);
    }

    /// What the monitors found, and why.
    pub fn report(&self) -> HealthReport {
        self.lock().clone()
    }

    /// Rises each time the member is re-enabled. Results of checks that started in an earlier epoch do not count.
    pub fn epoch(&self) -> u32 {
        self.epoch.load(Relaxed)
    }

    /// Discards what the monitors found and starts the next epoch with `report`. `hold` runs first, under the lock.
    pub(super) fn restart(&self, report: HealthReport, is_presumed_up: bool, hold: impl FnOnce()) {
        let mut held = self.lock();
        hold();
        self.epoch.fetch_add(1, Relaxed);
        self.code.store(if is_presumed_up { PRESUMED_UP } else { CHECKING }, Relaxed);
        *held = report;
    }

    /// Sets what the monitors found, unless `epoch` is given and outdated. If the member was down and is up now,
    /// `comes_up` runs before any worker sees that. `then` runs last, under the lock. Returns whether the report was set.
    pub(super) fn set(
        &self,
        report: HealthReport,
        epoch: Option<u32>,
        comes_up: impl FnOnce(),
        then: impl FnOnce(),
    ) -> bool {
        let mut held = self.lock();
        if epoch.is_some_and(|epoch| epoch != self.epoch()) {
            return false;
        }
        if report.health == Health::Up && held.health == Health::Down {
            comes_up();
            self.went_up.fetch_add(1, Relaxed);
        }
        if report.health == Health::Down && held.health != Health::Down {
            self.went_down.fetch_add(1, Relaxed);
        }
        // One that is taken to be up stays so until something was found of it.
        if report.health != held.health {
            self.code.store(code(report.health), Relaxed);
        }
        *held = report;
        then();
        true
    }

    /// How often monitors found it to be up after it was down, and down after it was not.
    pub fn changes(&self) -> (u64, u64) {
        (self.went_up.load(Relaxed), self.went_down.load(Relaxed))
    }

    fn lock(&self) -> MutexGuard<'_, HealthReport> {
        self.report.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

const CHECKING: u8 = 0;
const DOWN: u8 = 1;
// From here on a member takes requests. This one is still being checked.
const PRESUMED_UP: u8 = 2;
// From here on that is known.
const UNMONITORED: u8 = 3;
const UP: u8 = 4;

fn code(health: Health) -> u8 {
    match health {
        Health::Checking => CHECKING,
        Health::Down => DOWN,
        Health::Unmonitored => UNMONITORED,
        Health::Up => UP,
    }
}
