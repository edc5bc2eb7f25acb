//! Who serves, by weight, by load, and by client.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ballast_model::{AdminState, Algorithm, ConsistentHash, HashKey, PoolSpec};
use tokio::sync::Semaphore;

use crate::harness::*;
use crate::queue::{get, held, in_flight};

/// A site with the members `0`, `1` and `2`, which answer with their names: whom hashes go to does not depend
/// on ports.
async fn three(adjust: impl FnOnce(&mut PoolSpec)) -> (Site, Vec<Origin>) {
    let mut origins = Vec::new();
    for number in 0..3 {
        origins.push(Origin::answering(move |_| ok(&number.to_string())).await);
    }
    let members: Vec<_> = origins.iter().map(|origin| origin.address).collect();
    let site = Site::start_with(&members, |_, pool| {
        name(pool);
        adjust(pool);
    });
    (site.await, origins)
}

fn name(pool: &mut PoolSpec) {
    for (member, number) in pool.members.iter_mut().zip(0..) {
        member.name = Some(format!("m{number}"));
    }
}

#[tokio::test]
async fn turns_are_taken_exactly_by_weight() {
    let weights = [5, 1, 2];
    let (site, _origins) = three(|pool| {
        pool.members.iter_mut().zip(weights).for_each(|(member, weight)| member.weight = weight);
    })
    .await;
    // Each worker has turns of its own, and a connection stays with one.
    let mut client = site.connect().await;
    for round in 0..20 {
        let mut counts = [0; 3];
        for _ in 0..weights.iter().sum::<u16>() {
            counts[client.get("/").await.text().parse::<usize>().unwrap()] += 1;
        }
        assert_eq!(counts, weights, "in round {round}");
    }
}

/// Origins that hold what they are asked, with leave to answer and what has arrived.
struct Held {
    origins: Vec<Origin>,
    leave: Vec<Arc<Semaphore>>,
    arrivals: Vec<Arc<Semaphore>>,
}

impl Held {
    async fn start(count: usize) -> Self {
        let mut all = Self { origins: Vec::new(), leave: Vec::new(), arrivals: Vec::new() };
        for _ in 0..count {
            let (origin, leave, arrivals) = held().await;
            all.origins.push(origin);
            all.leave.push(leave);
            all.arrivals.push(arrivals);
        }
        all
    }

    async fn site(&self, adjust: impl FnOnce(&mut PoolSpec)) -> Site {
        let members: Vec<_> = self.origins.iter().map(|origin| origin.address).collect();
        let adjusted = Site::start_with(&members, |_, pool| {
            name(pool);
            adjust(pool);
        });
        adjusted.await
    }

    /// How many requests each has got so far.
    fn arrived(&self) -> Vec<usize> {
        self.arrivals.iter().map(|arrivals| arrivals.available_permits()).collect()
    }

    /// Sends a request that is held; returns once a member has it.
    async fn begin(&self, site: &Site, target: &str) -> Io {
        let before: usize = self.arrived().iter().sum();
        let mut client = site.connect().await;
        client.send(&get(target)).await;
        until(|| self.arrived().iter().sum::<usize>() > before).await;
        client
    }
}

#[tokio::test]
async fn the_member_that_has_nothing_to_do_serves() {
    // Of two, power of two choices draws both.
    for algorithm in [Algorithm::LeastConnections, Algorithm::P2c] {
        let held = Held::start(2).await;
        let site = held.site(|pool| pool.algorithm = algorithm).await;
        let mut first = held.begin(&site, "/first").await;
        let busy = held.arrived().iter().position(|count| *count == 1).unwrap();
        held.leave[1 - busy].add_permits(20);
        let mut client = site.connect().await;
        for count in 1..=20 {
            assert_eq!(client.get("/next").await.text(), "/next");
            assert_eq!(held.arrived()[1 - busy], count, "{algorithm:?}");
            // The worker counts it out a moment after the client has the response.
            until(|| in_flight(&site) == 1).await;
        }
        held.leave[busy].add_permits(1);
        assert_eq!(first.message().await.unwrap().text(), "/first");
    }
}

#[tokio::test]
async fn clients_keep_the_member_of_their_address_while_it_serves() {
    let (mut site, _origins) = three(|pool| pool.algorithm = Algorithm::SourceHash).await;
    let mut homes = BTreeMap::new();
    for source in 2..32 {
        let home = site.connect_as(source).await.get("/").await.text();
        assert_eq!(site.connect_as(source).await.get("/").await.text(), home, "127.0.0.{source}");
        homes.insert(source, home);
    }
    assert_eq!(homes.values().collect::<BTreeSet<_>>().len(), 3, "{homes:?}");
    site.pool.members[1].admin_state = AdminState::Disabled;
    site.apply().await;
    for (source, home) in &homes {
        let now = site.connect_as(*source).await.get("/").await.text();
        assert_eq!(now == *home, home != "1", "127.0.0.{source}: {home} {now}");
    }
}

#[tokio::test]
async fn a_key_that_everybody_asks_for_goes_beyond_its_member_where_load_is_bounded() {
    for (load_excess_percent, expected) in [(None, vec![0, 0, 6]), (Some(25), vec![0, 3, 3])] {
        let held = Held::start(3).await;
        let site = held.site(|pool| {
            pool.algorithm = Algorithm::ConsistentHash;
            let key = HashKey::Path;
            pool.consistent_hash =
                Some(ConsistentHash { key, load_excess_percent, ..ConsistentHash::default() });
        });
        let site = site.await;
        let mut clients = Vec::new();
        for _ in 0..6 {
            clients.push(held.begin(&site, "/hot").await);
        }
        // At most a quarter more than the third of six that is fair: ⌈2.5⌉.
        let mut counts = held.arrived();
        counts.sort_unstable();
        assert_eq!(counts, expected, "{load_excess_percent:?}");
        held.leave.iter().for_each(|leave| leave.add_permits(10));
        for client in &mut clients {
            assert_eq!(client.message().await.unwrap().text(), "/hot");
        }
    }
}
