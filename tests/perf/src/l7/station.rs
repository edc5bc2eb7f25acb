//! A proxy with its own members and load generator, so that several can be measured at the same time.
//!
//! A virtual machine's speed changes from one second to the next. Proxies that share a CPU see the same changes.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use ballast_test_support::{Lab, process};

use super::certificate::Certificate;
use super::load::Load;
use super::origin::Origin;
use super::scenario::{Generator, Listener, Scenario};
use super::subject::{self, Subject};
use super::{Metrics, TURN_S, metrics};
use crate::procfs::{ThreadTimes, Usage};

/// The length of a turn that begins with many TLS handshakes.
const TLS_TURN_S: u32 = 3;

pub(super) struct Station {
    pub(super) subject: Subject,
    pub(super) load: Load,
    pub(super) origin: Origin,
}

impl Station {
    /// Starts a proxy that shares its CPU with others.
    pub(super) async fn start(
        start: impl AsyncFnOnce(&Lab, &Origin, &Certificate) -> Result<Subject>,
    ) -> Result<Self> {
        let station = Self::start_alone(start).await?;
        share_cpu(station.subject.pid).await?;
        Ok(station)
    }

    /// Starts a proxy that keeps its own scheduling settings.
    pub(super) async fn start_alone(
        start: impl AsyncFnOnce(&Lab, &Origin, &Certificate) -> Result<Subject>,
    ) -> Result<Self> {
        let lab = Lab::loopback()?;
        let (origin, certificate) = (Origin::start(&lab).await?, Certificate::issue(&lab)?);
        let subject = Box::pin(start(&lab, &origin, &certificate)).await?;
        Ok(Self { subject, load: Load { lab, certificate, members: origin.load.clone() }, origin })
    }

    /// Starts `program`, or this build of Ballast if it is `None`.
    pub(super) async fn of_build(program: Option<&Path>, wanted: &[Listener]) -> Result<Self> {
        Self::start(async |lab, origin, certificate| {
            subject::build(lab, origin, certificate, program, wanted).await
        })
        .await
    }

    /// Measures one turn.
    pub(super) async fn measure(&self, row: &Scenario) -> Result<Metrics> {
        let begins_slowly = row.listener.is_tls()
            && matches!(row.generator, Generator::Wrk { .. } | Generator::Browser(_));
        let (pid, seconds) = (self.subject.pid, if begins_slowly { TLS_TURN_S } else { TURN_S });
        let (usage, times) = (Usage::of(pid)?, ThreadTimes::of(pid)?);
        let outcome =
            self.load.send(&self.subject, row, seconds).await.context(self.subject.name)?;
        // `Usage` counts in ticks of 10 ms, which is too coarse for a share of one second.
        let cpu_us = ThreadTimes::of(pid)?.us_since(&times);
        metrics(row, &outcome, &Usage { cpu_us, ..Usage::of(pid)?.since(usage) })
            .context(self.subject.name)
    }

    /// Measures one turn of keep-alive requests at a fixed rate, per second.
    pub(super) async fn measure_at(&self, rate: f64) -> Result<Metrics> {
        let before = Usage::of(self.subject.pid)?;
        let outcome = self.load.send_at(&self.subject, rate, TURN_S).await?;
        metrics(&super::BARE, &outcome, &Usage::of(self.subject.pid)?.since(before))
    }
}

/// Moves a process to CPU 0, with the same priority and time slice as the others there, so that none preempts another.
/// Otherwise they would differ in how often they lose the contents of the CPU's caches.
pub(crate) async fn share_cpu(pid: u32) -> Result<()> {
    let mut shell = Command::new("sh");
    // A thread can end meanwhile.
    let script = "cd /proc/$0/task; for id in *; do \
                  taskset -pc 0 $id && chrt --batch --pid 0 $id && renice --priority 0 $id || [ ! -d $id ] || exit; done";
    shell.args(["-c", script, &pid.to_string()]);
    process::run(shell, super::limit(0)).await.map(drop)
}
