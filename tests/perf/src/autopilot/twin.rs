//! Record, predict, make the change, measure. The measurement is the load generator's, not the node's.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use ballast_model::simulation::{SimulationReport, SimulationRequest, Verdict};
use ballast_model::{AdminState, PoolSpec};
use ballast_test_support::queueing::{Behavior, Generator};
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::{Bed, Server, members, pause};
use crate::report::{Bar, Report};
use crate::statistics::median;

const SETTLE: Duration = Duration::from_secs(3);
const PAIR_MIN_COUNT: usize = 20;
const RECORDING_MIN_COUNT: f64 = 3_000.0;

/// A pool, its traffic, and what is asked about it.
struct Case {
    name: &'static str,
    algorithm: &'static str,
    /// The last two are only used by questions that add members.
    servers: Vec<Server>,
    rate_per_s: f64,
    questions: Vec<Value>,
}

/// The errors of one prediction in percent. None if the twin gave no figures.
type Pair = Option<(f64, f64, bool)>;

/// Members that match the twin's model: a fixed number of workers each.
pub(super) async fn of_workers(bed: &Bed) -> Result<Report> {
    let regular = Behavior { variation: 0.3, ..Behavior::new(2, 30.0) };
    let unequal = [vec![Behavior::new(4, 30.0); 3], vec![Behavior::new(4, 60.0); 3]].concat();
    let pools = [
        (
            "equal",
            "least_connections",
            vec![Behavior::new(4, 40.0); 6],
            0.7,
            ["round_robin", "p2c"],
        ),
        ("unequal", "p2c", unequal, 0.65, ["adaptive", "least_connections"]),
        ("regular", "random", vec![regular; 6], 0.65, ["round_robin", "least_connections"]),
    ];
    let mut cases = Vec::new();
    for (name, algorithm, behaviors, utilization, others) in pools {
        let rate_per_s = utilization
            * behaviors.iter().map(|it| it.workers as f64 * 1e3 / it.service_ms).sum::<f64>();
        let mut servers = Vec::new();
        for behavior in behaviors.iter().chain(&behaviors[..2]) {
            servers.push(bed.origin(behavior).await?);
        }
        let questions = vec![
            json!({ "drain": ["m6"] }),
            json!({ "traffic_factor": 1.2 }),
            json!({ "traffic_factor": 0.6, "drain": ["m5", "m6"] }),
            json!({ "traffic_factor": 1.5, "add_count": 2, "add_like": "m1" }),
            json!({ "settings": { "algorithm": others[0] } }),
            json!({ "settings": { "algorithm": others[1] } }),
            json!({ "settings": { "connection_limit": behaviors[0].workers } }),
            json!({ "lose": ["m6"] }),
        ];
        cases.push(Case { name, algorithm, servers, rate_per_s, questions });
    }
    let ([first, second, third], turn) = (&mut cases[..], Mutex::new(())) else {
        unreachable!("there are three pools")
    };
    // Their members only sleep, so they can share the machine.
    let pairs = tokio::try_join!(
        pairs(bed, first, &turn),
        pairs(bed, second, &turn),
        pairs(bed, third, &turn)
    )?;
    let pairs = [pairs.0, pairs.1, pairs.2].concat();
    ensure!(
        pairs.iter().flatten().count() >= PAIR_MIN_COUNT,
        "the twin answered fewer than {PAIR_MIN_COUNT} questions"
    );
    let mut report = report("twin", &pairs);
    for (figure, limit) in [("median_p50_error_percent", 10.0), ("median_p99_error_percent", 15.0)]
    {
        report.bars.push(Bar::at_most(figure, report.subjects["twin"][figure], limit));
    }
    Ok(report)
}

/// Members that were not built to match the model. Their errors are reported, and held against no bar.
pub(super) async fn of_application(
    bed: &Bed,
    name: &'static str,
    (servers, rate_per_s): (Vec<Server>, f64),
) -> Result<Report> {
    let questions = vec![
        json!({ "drain": ["m3"] }),
        json!({ "traffic_factor": 1.25 }),
        json!({ "traffic_factor": 0.6 }),
        json!({ "add_count": 1 }),
        json!({ "settings": { "algorithm": "least_connections" } }),
        json!({ "settings": { "algorithm": "random" } }),
    ];
    let mut case = Case { name, algorithm: "round_robin", servers, rate_per_s, questions };
    Ok(report(name, &pairs(bed, &mut case, &Mutex::new(())).await?))
}

async fn pairs(bed: &Bed, case: &mut Case, turn: &Mutex<()>) -> Result<Vec<Pair>> {
    let (all, count) = (members(&case.servers), case.servers.len() - 2);
    let spec =
        json!({ "algorithm": case.algorithm, "record_timings": true, "members": all[..count] });
    let load = Generator::start(
        bed.serve(case.name, &spec).await?,
        case.rate_per_s,
        true,
        case.rate_per_s as u64,
    );
    eprintln!("{}: recording", case.name);
    pause((2 * bed.period).max(Duration::from_secs_f64(RECORDING_MIN_COUNT / case.rate_per_s)))
        .await;
    let mut answers = Vec::new();
    let asking = turn.lock().await;
    for question in &case.questions {
        let request: SimulationRequest = serde_json::from_value(question.clone())?;
        answers.push((
            question,
            bed.cluster.client().simulate(case.name, &request).await?,
            request,
        ));
    }
    drop(asking);
    let capacities = answers[0]
        .1
        .members
        .iter()
        .map(|it| format!("{:.0}{}", it.capacity_per_s, if it.is_known { "" } else { "+" }));
    eprintln!(
        "{}: {:.0} requests/s; calibrated capacities {}",
        case.name,
        case.rate_per_s,
        capacities.collect::<Vec<_>>().join(", ")
    );
    // Other pools may still be asking, which takes CPU time.
    drop(turn.lock().await);
    let mut pairs = Vec::new();
    for (question, answer, request) in answers {
        let mut next: PoolSpec = serde_json::from_value(
            json!({ "members": all[..count + request.add_count as usize], "algorithm": case.algorithm }),
        )?;
        request.settings.apply_to(&mut next);
        for member in &mut next.members {
            member.admin_state = if request.drain.iter().any(|it| *it == member.name()) {
                AdminState::Draining
            } else {
                AdminState::Enabled
            };
        }
        // The pool must never have more traffic than either side of the change.
        load.set_rate(case.rate_per_s * 0.5);
        bed.cluster.apply(&json!({ "pools": [{ "name": case.name, "spec": next }] })).await?;
        load.set_rate(case.rate_per_s * request.traffic_factor);
        if !request.lose.is_empty() {
            case.servers[count - 1].process.kill()?;
        }
        let real = bed.measure(&load, SETTLE).await;
        let (p50_ms, p99_ms) = (real.percentile_ms(50.0), real.percentile_ms(99.0));
        eprintln!(
            "{} {question}: measured p50 {p50_ms:.1}, p99 {p99_ms:.1} ms; {}",
            case.name,
            predicted(&answer)
        );
        pairs.push(answer.after.filter(|_| answer.verdict == Verdict::Predicted).map(|it| {
            let error = |value: f64, real: f64| 100.0 * (value / real - 1.0).abs();
            (
                error(it.p50_ms.value, p50_ms),
                error(it.p99_ms.value, p99_ms),
                it.p50_ms.contains(p50_ms) && it.p99_ms.contains(p99_ms),
            )
        }));
    }
    Ok(pairs)
}

fn predicted(answer: &SimulationReport) -> String {
    let Some(after) = answer.after.as_ref().filter(|it| !it.overloaded) else {
        return answer.summary.text.clone();
    };
    let [p50, p99] = [after.p50_ms, after.p99_ms]
        .map(|it| format!("{:.1} ({:.1} to {:.1})", it.value, it.low, it.high));
    format!("predicted p50 {p50}, p99 {p99}")
}

fn report(name: &str, pairs: &[Pair]) -> Report {
    let answered: Vec<_> = pairs.iter().flatten().collect();
    let mut figures = BTreeMap::from([
        ("questions".to_owned(), pairs.len() as f64),
        ("answered".to_owned(), answered.len() as f64),
        ("within_range".to_owned(), answered.iter().filter(|it| it.2).count() as f64),
    ]);
    for (figure, errors) in [
        ("p50", answered.iter().map(|it| it.0).collect::<Vec<_>>()),
        ("p99", answered.iter().map(|it| it.1).collect()),
    ] {
        if let Some(worst) = errors.iter().copied().reduce(f64::max) {
            figures.extend([
                (format!("median_{figure}_error_percent"), median(&errors)),
                (format!("worst_{figure}_error_percent"), worst),
            ]);
        }
    }
    let mut report = Report::new(name, 1);
    report.subjects.insert("twin".to_owned(), figures);
    report
}
