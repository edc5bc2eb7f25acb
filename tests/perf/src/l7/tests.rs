//! The bench measures its peers without failures; what it says of ballast is for the bench itself.

use super::*;

#[tokio::test]
async fn peers_answer_every_kind_of_request_and_their_costs_are_seen() -> Result<()> {
    let lab = Lab::loopback()?;
    let origin = Origin::start(&lab).await?;
    let certificate = Certificate::issue(&lab)?;
    let peers = [
        peers::haproxy(&lab, &origin, &certificate, "").await?,
        references::floor(&lab, &origin).await?,
        peers::nginx(&lab, &origin, &certificate).await?,
    ];
    let load = Load { lab, certificate, members: origin.load.clone() };
    for subject in &peers {
        for scenario in &SCENARIOS {
            if !subject.listeners.contains_key(&scenario.listener) {
                continue;
            }
            let before = Usage::of(subject.pid)?;
            let what = format!("{} {}", subject.name, scenario.name);
            let mut outcome = Outcome::default();
            // Handshakes take their time where others use the CPUs, too.
            for seconds in [1, 4, 16] {
                outcome = load.send(subject, scenario, seconds).await?;
                assert_eq!(outcome.failures, 0, "{what}");
                if is_enough(&outcome) {
                    break;
                }
            }
            assert!(is_enough(&outcome), "{what}: {outcome:?}");
            assert!(Usage::of(subject.pid)?.since(before).cpu_us > 0.0, "{what}");
        }
        let outcome = load.send_at(subject, 500.0, 1).await?;
        assert_eq!((outcome.requests, outcome.failures), (500, 0), "{}", subject.name);
        let syscalls = strace::count(&load.lab, subject).await?;
        assert!((1.0..100.0).contains(&syscalls), "{}: {syscalls}", subject.name);
    }
    Ok(())
}

#[tokio::test]
async fn a_response_that_is_not_a_hit_or_not_compressed_counts_as_failed() -> Result<()> {
    let lab = Lab::loopback()?;
    let origin = Origin::start(&lab).await?;
    let page = content::LARGE_PAGE;
    let url = format!("http://{}/{}", origin.address, page.name);
    for listener in [Listener::Cache, Listener::Gzip] {
        let outcome = wrk::checked(&lab, &url, None, &page.check(listener), 2).await?;
        assert!(outcome.requests > 0 && outcome.failures >= outcome.requests, "{outcome:?}");
    }
    Ok(())
}

/// More than one answer for each connection.
fn is_enough(outcome: &Outcome) -> bool {
    outcome.requests > 64 || outcome.bytes > 1 << 20
}
