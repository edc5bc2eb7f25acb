use std::fs;

use ballast_model::measurements::MarkBody;
use proptest::prelude::*;
use tempfile::TempDir;

use super::*;

/// Midnight.
const START_S: u64 = 20_000 * 24 * HOUR_S;
const STEPS_PER_HOUR: u64 = 360;
const SHOP: &str = "shop";

/// A node that serves one virtual server, and its clock.
struct Node {
    place: TempDir,
    timeline: Arc<Timeline>,
    now_s: u64,
    total: u64,
}

impl Node {
    fn new() -> Self {
        let place = TempDir::new().unwrap();
        let timeline = open(&place);
        Self { place, timeline, now_s: START_S, total: 0 }
    }

    /// Serves this many requests in the next step.
    fn serve(&mut self, requests: u64) {
        self.now_s += u64::from(SAMPLE_INTERVAL_S);
        self.total += requests;
        record(&self.timeline, self.now_s, self.total);
    }

    /// Simulates a crash and restart, which loses the unwritten samples.
    fn restart(&mut self) {
        self.timeline = open(&self.place);
        self.total = 0;
    }

    /// Runs all merges that are due. Returns the number of corrupt bytes.
    fn merge_all(&self, compactor: &mut Compactor) -> u64 {
        let mut lost_bytes = 0;
        while let Some(mut merge) = compactor.next_merge(self.now_s).unwrap() {
            while !merge.advance(1).unwrap() {}
            lost_bytes += merge.lost_bytes();
        }
        compactor.trim(self.now_s).unwrap();
        lost_bytes
    }

    fn ask(&self, since_s: u64, step_s: u32) -> Ask {
        let of = Subject::VirtualServer { virtual_server: SHOP.to_owned() };
        let grid = Grid::covering(since_s, self.now_s, step_s);
        Ask { of, health_of: Vec::new(), grid }
    }

    /// The requests and the sampled time in each step.
    fn read(&self, since_s: u64, step_s: u32) -> Vec<(u64, u64)> {
        let measured = self.timeline.read(&self.ask(since_s, step_s)).unwrap();
        assert_eq!(measured.lost_bytes, 0);
        steps(&measured)
    }
}

fn open(place: &TempDir) -> Arc<Timeline> {
    let names = [names::CONNECTIONS, names::REQUESTS].map(str::to_owned);
    let folder = place.path().join("measurements");
    Arc::new(Timeline::open(&folder, 16 * ROOM_MIN_BYTES, &names).unwrap())
}

fn record(timeline: &Timeline, now_s: u64, total: u64) {
    let series = Series::virtual_server(SHOP);
    let (levels, totals) = (&[(0, 2)], &[(1, total)]);
    let reading = Reading { series, part_of: None, levels, totals };
    let recorded = timeline.record(now_s * 1_000, Duration::from_secs(10), |take| take(reading));
    recorded.unwrap();
}

fn steps(measured: &Measured) -> Vec<(u64, u64)> {
    let columns = &measured.columns;
    let value = |name: &str, place: usize| columns.get(name).map_or(0, |values| values[place]);
    let places = 0..columns.grid.count as usize;
    places.map(|place| (value(names::REQUESTS, place), value(names::KNOWN_S, place))).collect()
}

#[test]
fn days_read_the_same_before_and_after_they_are_merged() {
    let mut node = Node::new();
    let served: Vec<u64> = (0..26 * STEPS_PER_HOUR).map(|step| 100 + step % 7).collect();
    served.iter().for_each(|requests| node.serve(*requests));
    let last_hours_s = START_S + 16 * HOUR_S;
    let short: Vec<_> = served.iter().map(|requests| (*requests, 10)).collect();
    let long: Vec<(u64, u64)> =
        served.chunks(30).map(|requests| (requests.iter().sum(), 300)).collect();
    let mut compactor = node.timeline.compactor();
    for _ in 0..2 {
        assert_eq!(node.read(last_hours_s, 10), short[16 * STEPS_PER_HOUR as usize..]);
        assert_eq!(node.read(START_S, 300), long);
        assert_eq!(node.merge_all(&mut compactor), 0);
    }
    assert_eq!(node.timeline.hours.starts().unwrap().len(), HOURS_KEPT_COUNT);
    assert_eq!(node.timeline.days.starts().unwrap().len(), 2);
    assert!(node.timeline.days.is_merged(START_S).unwrap());
}

#[test]
fn interrupted_merge_counts_nothing_twice() {
    let mut node = Node::new();
    (0..STEPS_PER_HOUR + 20).for_each(|requests| node.serve(requests));
    let (short, long) = (node.read(START_S, 10), node.read(START_S, 300));
    // First the merge of the hour itself, then the one that appends it to its day.
    for _ in 0..2 {
        let mut merge = node.timeline.compactor().next_merge(node.now_s).unwrap().unwrap();
        assert!(!merge.advance(1).unwrap());
        drop(merge);
        assert_eq!(
            (node.read(START_S, 10), node.read(START_S, 300)),
            (short.clone(), long.clone())
        );
        let mut merge = node.timeline.compactor().next_merge(node.now_s).unwrap().unwrap();
        assert!(merge.advance(2).unwrap());
    }
    assert!(node.timeline.compactor().next_merge(node.now_s).unwrap().is_none());
    assert_eq!((node.read(START_S, 10), node.read(START_S, 300)), (short, long));
}

#[test]
fn samples_of_two_processes_are_summed() {
    let node = Node::new();
    let old = open(&node.place);
    old.depart();
    for step in 1..=5 {
        record(&old, START_S + step * 10, step);
        record(&node.timeline, START_S + step * 10, step * 100);
    }
    let grid = Grid::covering(START_S, START_S + 50, 10);
    let measured = node.timeline.read(&Ask { grid, ..node.ask(START_S, 10) }).unwrap();
    assert_eq!(steps(&measured), [(101, 10); 5]);
    assert_eq!(measured.columns.get(names::CONNECTIONS), Some(&[40; 5][..]));
}

#[test]
fn corruption_loses_only_the_affected_data_and_is_reported() {
    let mut node = Node::new();
    (0..STEPS_PER_HOUR + 20).for_each(|_| node.serve(1));
    let path = node.timeline.hours.path(START_S);
    let mut bytes = fs::read(&path).unwrap();
    let (from, to) = (bytes.len() / 2, bytes.len() / 2 + 10);
    bytes[from..to].fill(0xff);
    fs::write(&path, bytes).unwrap();
    let measured = node.timeline.read(&node.ask(START_S, 10)).unwrap();
    assert!(measured.lost_bytes > 0);
    let is_gap = |step: &&(u64, u64)| **step == (0, 0);
    let gaps = steps(&measured).iter().filter(is_gap).count();
    assert!((5..=10).contains(&gaps), "{gaps} of the steps are lost");
    assert!(node.merge_all(&mut node.timeline.compactor()) > 0, "the log does not say it");
    assert_eq!(node.read(START_S, 10), steps(&measured));
    // Even a file full of garbage does not stop compaction.
    fs::write(&path, [7_u8; 1_000]).unwrap();
    node.serve(1);
    assert_eq!(node.merge_all(&mut node.timeline.compactor()), 1_000);
    assert_eq!(node.read(START_S, 10)[..STEPS_PER_HOUR as usize], [(0, 0); 360]);
}

#[test]
fn virtual_server_query_includes_pool_health() {
    let place = TempDir::new().unwrap();
    let names = [names::MEMBERS, names::REQUESTS].map(str::to_owned);
    let timeline = Timeline::open(place.path(), ROOM_MIN_BYTES, &names).unwrap();
    let readings = [
        (Series::virtual_server(SHOP), 0, 5),
        (Series::pool("web"), 3, 900),
        (Series::pool("db"), 4, 900),
    ];
    let recorded = timeline.record((START_S + 10) * 1_000, Duration::from_secs(10), |take| {
        for (series, members, requests) in readings {
            let (levels, totals) = (&[(0, members)], &[(1, requests)]);
            take(Reading { series, part_of: None, levels, totals });
        }
    });
    recorded.unwrap();
    let reason = String::new();
    let body = MarkBody::Ha { node: "lb1".to_owned(), group: "blue".to_owned(), reason };
    let mark = |at_s: u64| Mark { at_ms: at_s * 1_000, diagnostic: None, body: body.clone() };
    timeline.mark(mark(START_S + 5));
    timeline.mark(mark(START_S + 10));
    let ask = Ask {
        of: Subject::VirtualServer { virtual_server: SHOP.to_owned() },
        health_of: vec!["web".to_owned()],
        grid: Grid { start_s: START_S, step_s: 10, count: 1 },
    };
    for _ in 0..2 {
        let measured = timeline.read(&ask).unwrap();
        assert_eq!(steps(&measured), [(5, 10)]);
        assert_eq!(measured.columns.get(names::MEMBERS), Some(&[30][..]));
        assert_eq!(measured.marks, [mark(START_S + 5)]);
        timeline.flush().unwrap();
    }
    let endless = Grid { count: STEP_MAX_COUNT + 1, ..ask.grid };
    assert!(timeline.read(&Ask { grid: endless, ..ask }).is_err());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(50))]

    #[test]
    fn a_process_that_is_killed_loses_less_than_a_minute(
        lives in prop::collection::vec(1..20_u64, 1..8),
    ) {
        let mut node = Node::new();
        let mut expected = Vec::new();
        for steps in lives {
            (0..steps).for_each(|_| node.serve(3));
            node.restart();
            let lost_count = steps % SAMPLES_PER_BLOCK as u64;
            expected.extend((0..steps - lost_count).map(|_| (3, 10)));
            expected.extend((0..lost_count).map(|_| (0, 0)));
        }
        prop_assert_eq!(node.read(START_S, 10), expected);
    }
}
