use std::net::IpAddr;

use ballast_model::ha::GroupState;
use ballast_model::{
    AnyDraft, Draft, Edit, NodeRole, NodeSpec, Snapshot, State, TrafficGroupSpec, testing,
};
use ballast_test_kit::namespace::{Namespace, ip};
use ballast_test_kit::wait::{PATIENCE, until};
use ballast_vrrp::State::{Active, Backup, Initialize};
use futures_util::future::BoxFuture;

use super::*;
use crate::kernel::Netlink;
use crate::{Forwarding, Ha, HaOptions, Quiet, TrafficView};

struct Idle;

impl TrafficView for Idle {
    fn ready(&self) -> Result<(), String> {
        Ok(())
    }

    fn forwarding(&self) -> Forwarding {
        Forwarding::Well
    }

    fn pool_up_percent(&self, _: &str) -> Option<u8> {
        None
    }

    fn quiesce(&self, _: Vec<IpAddr>, _: Duration) -> BoxFuture<'static, Quiet> {
        Box::pin(std::future::ready(Box::new(()) as Quiet))
    }
}

fn start(directory: &tempfile::TempDir) -> Ha {
    let options = HaOptions {
        node_name: "node-1".to_owned(),
        node_id: 1,
        state_dir: directory.path().to_owned(),
        advert_key: (1, [7; 32]),
        other_advert_keys: Vec::new(),
        is_successor: false,
    };
    Ha::start(options, Arc::new(Idle)).unwrap()
}

async fn applied(ha: &Ha, index: u64) {
    let mut applied = ha.applied();
    let reached = applied.wait_for(|it| *it >= index);
    let _index = tokio::time::timeout(PATIENCE, reached).await.expect("in time").unwrap();
}

#[tokio::test]
async fn a_thread_that_panics_is_started_again_and_told_everything() {
    let directory = tempfile::tempdir().unwrap();
    let ha = start(&directory);
    ha.apply(Arc::new(Snapshot { index: 3, ..Snapshot::default() }));
    applied(&ha, 3).await;
    ha.0.command(Command::Panic);
    // Lost with the thread, or taken by the next one: it is carried out.
    ha.apply(Arc::new(Snapshot { index: 4, ..Snapshot::default() }));
    applied(&ha, 4).await;
    let error = ha.plane_status().error.expect("status tells of it");
    assert!(
        error.contains("restarted (total failures: 1)") && error.contains("panic requested"),
        "{error}"
    );
    ha.shutdown().await;
}

const VIRTUAL_IP: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 100));

/// Starts a node that owns an address, in a network namespace of the test's own; needs root.
async fn start_owner(directory: &tempfile::TempDir) -> (Namespace, Ha) {
    let namespace = Namespace::new();
    ip("link add eth0 type veth peer name eth1");
    ip("address add 192.0.2.1/24 dev eth0");
    ip("link set eth1 up");
    ip("link set eth0 up");
    let node = NodeSpec::new(1, NodeRole::Traffic, "192.0.2.1:7400", Vec::new());
    let mut group = TrafficGroupSpec::new(51, [VIRTUAL_IP]);
    group.advert_interval_ms = 100;
    let config = testing::config([
        Edit::put(AnyDraft::Node(Draft::new("node-1", node)), "n"),
        Edit::put(AnyDraft::TrafficGroup(Draft::new("web", group)), "g"),
    ]);
    let state = State { config, ..State::default() };
    let ha = start(directory);
    ha.apply(Arc::new(Snapshot { index: 1, state }));
    until(|| is_active(&ha) && is_held()).await;
    (namespace, ha)
}

fn is_active(ha: &Ha) -> bool {
    ha.status().groups.first().is_some_and(|group| group.state == GroupState::Active)
}

fn is_held() -> bool {
    let devices = Netlink::open().unwrap().devices().unwrap();
    devices.iter().flat_map(|device| &device.addresses).any(|it| it.address == VIRTUAL_IP)
}

#[tokio::test]
async fn the_addresses_of_a_thread_that_hangs_go_by_themselves_and_come_back_with_it() {
    let directory = tempfile::tempdir().unwrap();
    let (_namespace, ha) = start_owner(&directory).await;
    let (release, hung) = std::sync::mpsc::sync_channel(0);
    ha.0.command(Command::Hang(hung));
    until(|| !is_held()).await;
    drop(release);
    until(is_held).await;
    ha.shutdown().await;
    assert!(!is_held());
}

#[tokio::test]
async fn an_owner_whose_thread_panics_owns_again_and_leaves_a_recording() {
    let directory = tempfile::tempdir().unwrap();
    let (_namespace, ha) = start_owner(&directory).await;
    ha.0.command(Command::Panic);
    until(|| !is_active(&ha)).await;
    until(|| is_active(&ha) && is_held()).await;
    ha.shutdown().await;
    let parts = |file: std::path::PathBuf| {
        crate::recordings::replay(&file).expect("the same effects").machine.state()
    };
    let folder = directory.path().join("ha-recordings");
    let mut files: Vec<_> =
        std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    let parts: Vec<_> = files.into_iter().map(parts).collect();
    // Listening, Active, the panic while it was; the same again, and the stop.
    assert_eq!(parts, [Backup, Active, Active, Backup, Active, Initialize]);
}

#[tokio::test]
async fn a_thread_that_waits_for_its_next_start_lets_go_and_stops() {
    let directory = tempfile::tempdir().unwrap();
    let ha = start(&directory);
    for _ in 0..3 {
        ha.0.command(Command::Panic);
    }
    ha.release_all(Duration::ZERO).await;
    let ended = tokio::time::timeout(PATIENCE, ha.shutdown()).await;
    ended.expect("in time");
}

#[tokio::test]
async fn a_thread_that_hangs_is_told_of_and_not_believed() {
    let directory = tempfile::tempdir().unwrap();
    let ha = start(&directory);
    let interval = Duration::from_millis(100);
    until(|| ha.0.pulse.is_alive(interval)).await;
    assert_eq!(ha.plane_status().error, None);
    let (release, hung) = std::sync::mpsc::sync_channel(0);
    ha.0.command(Command::Hang(hung));
    until(|| !ha.0.pulse.is_alive(interval)).await;
    until(|| ha.plane_status().error.is_some_and(|error| error.contains("has not run for"))).await;
    drop(release);
    until(|| ha.0.pulse.is_alive(interval) && ha.plane_status().error.is_none()).await;
    ha.shutdown().await;
}

#[tokio::test]
async fn a_thread_that_hangs_keeps_no_node_from_stopping_and_stops_when_it_goes_on() {
    let directory = tempfile::tempdir().unwrap();
    let ha = start(&directory);
    let (release, hung) = std::sync::mpsc::sync_channel(0);
    ha.0.command(Command::Hang(hung));
    // Neither demand finds room in the channel.
    for _ in 0..=crate::COMMAND_MAX_COUNT {
        ha.0.command(Command::HandOver { group: "nobody".to_owned(), to: 2 });
    }
    ha.release_all(Duration::ZERO).await;
    let ended = tokio::time::timeout(PATIENCE, ha.shutdown()).await;
    ended.expect("in time");
    drop(release);
}

#[tokio::test]
async fn commands_that_a_full_channel_refused_are_made_up_for() {
    let directory = tempfile::tempdir().unwrap();
    let ha = start(&directory);
    let (release, until) = std::sync::mpsc::sync_channel(0);
    ha.0.command(Command::Hang(until));
    // Until the thread has taken that command, it can still make room in the channel.
    release.send(()).unwrap();
    for _ in 0..=crate::COMMAND_MAX_COUNT {
        ha.0.command(Command::HandOver { group: "nobody".to_owned(), to: 2 });
    }
    ha.apply(Arc::new(Snapshot { index: 5, ..Snapshot::default() }));
    assert!(ha.0.refused_count.load(Ordering::Relaxed) >= 1);
    drop(release);
    applied(&ha, 5).await;
    ha.shutdown().await;
}

#[test]
fn failures_are_shown_while_they_last_and_for_some_time_after() {
    let mut scheduling = Scheduling::default();
    assert_eq!(scheduling.problem(), None);
    let failure = |is_over, at| Some(Failure { why: "it broke".to_owned(), at, is_over });
    scheduling.last_failure = failure(false, Instant::now());
    assert!(scheduling.problem().expect("a problem").to_string().contains("is not running"));
    scheduling.last_failure = failure(true, Instant::now());
    assert!(scheduling.problem().expect("a problem").to_string().contains("was restarted"));
    if let Some(long_ago) = Instant::now().checked_sub(SHOWN_FOR) {
        scheduling.last_failure = failure(true, long_ago);
        assert_eq!(scheduling.problem(), None);
    }
}
