use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::*;

use HookEvent::{Gained, Lost};

type Run = (HookCall, oneshot::Sender<Result<(), String>>);

/// Hands each run to the test, which decides how it ends.
struct Scripted(mpsc::Sender<Run>);

impl Hook for Scripted {
    fn name(&self) -> &'static str {
        "program"
    }

    fn call<'a>(&'a self, call: &'a HookCall) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move {
            let (result, ended) = oneshot::channel();
            self.0.send((call.clone(), result)).await.unwrap();
            ended.await.unwrap()
        })
    }
}

fn call(event: HookEvent, last: u8) -> HookCall {
    HookCall::new(event, "blue", &[[192, 0, 2, last].into()], "silence")
}

fn start(repeat_s: Option<u64>) -> (Hooks, watch::Sender<HookCall>, mpsc::Receiver<Run>) {
    let (hooks, (runs, received)) = (Hooks::default(), mpsc::channel(8));
    let (state, calls) = watch::channel(call(Gained, 1));
    let repeat_interval = repeat_s.map(Duration::from_secs);
    let timing = HookTiming { timeout: Duration::from_secs(60), repeat_interval };
    let (hook, outcomes) = (Arc::new(Scripted(runs)), Arc::clone(&hooks.outcomes));
    tokio::spawn(Worker { hook, timing, outcomes }.run(calls));
    (hooks, state, received)
}

#[tokio::test(start_paused = true)]
async fn failures_and_timeouts_are_reported_and_retried_with_backoff() {
    let (hooks, _state, mut runs) = start(Some(300));
    let mut run = runs.recv().await.unwrap();
    for delay_s in [1, 2, 4, 8, 16, 30, 30] {
        let failed_at = Instant::now();
        run.1.send(Err("denied".to_owned())).unwrap();
        run = runs.recv().await.unwrap();
        assert_eq!(failed_at.elapsed().as_secs(), delay_s);
    }
    assert!(hooks.problems("lb1")[0].message.ends_with("(attempt 7): denied"));
    let next = runs.recv().await.unwrap();
    assert!(run.1.is_closed(), "the run that hangs is ended");
    assert!(hooks.problems("lb1")[0].message.ends_with("timed out after 60 s"));
    let succeeded_at = Instant::now();
    next.1.send(Ok(())).unwrap();
    let _repeated = runs.recv().await.unwrap();
    assert_eq!((succeeded_at.elapsed().as_secs(), hooks.problems("lb1")), (300, Vec::new()));
}

#[tokio::test(start_paused = true)]
async fn runs_are_ordered_and_the_latest_state_wins() {
    let (_hooks, state, mut runs) = start(None);
    let first = runs.recv().await.unwrap();
    state.send_replace(call(Gained, 2));
    state.send_replace(call(Gained, 3));
    assert!(timeout(Duration::from_secs(10), runs.recv()).await.is_err(), "one run at a time");
    first.1.send(Ok(())).unwrap();
    let second = runs.recv().await.unwrap();
    assert_eq!(second.0, call(Gained, 3));
    // As when the node stops.
    set_lost(&state, "silence");
    drop(state);
    let last = runs.recv().await.unwrap();
    assert!(second.1.is_closed(), "the outdated run is ended");
    assert_eq!(last.0, call(Lost, 3));
    last.1.send(Err("denied".to_owned())).unwrap();
    assert!(runs.recv().await.is_none(), "a node that stops does not retry");
}
