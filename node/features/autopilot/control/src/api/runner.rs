//! Runs simulations one at a time, on a thread that yields the CPU to everything else.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use ballast_api::base::failure::{Answer, Failure};
use ballast_model::message;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

/// Added to the nice value of the API. Workers run at -10, so a simulation gets 3% of a CPU that traffic saturates.
const NICE_INCREMENT: i32 = 5;
/// Simulations that may wait for their turn. Each holds a copy of a recording.
const WAITING_MAX_COUNT: usize = 8;
/// For the wait and the simulation together. Clients wait for 60 s.
const TIMEOUT: Duration = Duration::from_secs(50);

pub(crate) struct Runner {
    places: Semaphore,
    turn: Arc<Semaphore>,
}

/// Stops the simulation when its caller is gone.
struct StopOnDrop(Arc<AtomicBool>);

impl Default for Runner {
    fn default() -> Self {
        Self { places: Semaphore::new(WAITING_MAX_COUNT), turn: Arc::new(Semaphore::new(1)) }
    }
}

impl Runner {
    /// `work` must end soon after its argument becomes true.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&AtomicBool) -> T + Send + 'static,
    ) -> Answer<T> {
        let busy = || {
            Failure::busy(message!(
                "twin.busy",
                "the simulation did not get enough CPU time, because traffic or other simulations take precedence; try again, or \
                 ask another node"
            ))
        };
        let _place = self.places.try_acquire().map_err(|_| busy())?;
        let stop = StopOnDrop(Arc::default());
        let run = async {
            let turn = Arc::clone(&self.turn).acquire_owned().await.map_err(Failure::internal)?;
            let (stop, (sender, receiver)) = (Arc::clone(&stop.0), oneshot::channel());
            // Not the blocking pool, whose threads could not raise their priority again.
            let thread = std::thread::Builder::new().name("twin".to_owned()).spawn(move || {
                let _turn = turn;
                // On Linux, this applies to the calling thread alone.
                if let Err(error) = rustix::process::nice(NICE_INCREMENT) {
                    tracing::debug!(%error, "cannot lower the priority of a simulation");
                }
                // The caller may be gone.
                let _unwanted = sender.send(work(&stop));
            });
            thread.map_err(Failure::internal)?;
            receiver.await.map_err(|_| Failure::internal("the simulation panicked"))
        };
        timeout(TIMEOUT, run).await.map_err(|_| busy())?
    }
}

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_simulation_has_a_low_priority_and_stops_when_its_caller_is_gone() {
        let (runner, (started, has_started)) = (Runner::default(), oneshot::channel());
        let endless = runner.run(|stop| {
            started.send(()).unwrap();
            while !stop.load(Relaxed) {
                std::thread::yield_now();
            }
        });
        tokio::select! {
            _ = endless => panic!("it ended too early"),
            _ = has_started => {}
        }
        let nice = || rustix::process::getpriority_process(Some(rustix::thread::gettid())).unwrap();
        let own = runner.run(move |_| nice()).await.ok();
        assert_eq!(own, Some((nice() + NICE_INCREMENT).min(19)));
    }
}
