use ballast_balance::{HealthReport, PersistenceKey, PoolRegistry};
use ballast_l4_packet::layout::{LISTENER_DRAINING, Member, POOL_IS_DOWN, member_flags};
use ballast_model::config::AnyDraft;
use ballast_model::status::Health;
use ballast_model::{Draft, Edit, MemberSpec, Mode, PoolSpec, Protocol};

use super::*;
use crate::routes::RouteCache;

/// A configuration and its pools, as a node has them.
struct Site {
    config: Config,
    registry: PoolRegistry,
    routes: RouteCache,
    full: HashSet<u32>,
    ejected: HashSet<u32>,
    round: u64,
    now_ms: u64,
    index: u64,
}

impl Site {
    fn new() -> Self {
        Self {
            config: Config::default(),
            registry: PoolRegistry::new(1, PersistenceKey::new(&[1; 32]), || 0),
            routes: RouteCache::default(),
            full: HashSet::new(),
            ejected: HashSet::new(),
            round: 1,
            now_ms: 1_000,
            index: 0,
        }
    }

    fn edit(&mut self, edits: &[Edit]) {
        self.index += 1;
        self.config = self.config.edited(edits, self.index, self.now_ms).unwrap();
        self.registry.reconcile(&self.config, self.now_ms);
    }

    fn pool(&mut self, name: &str, hosts: std::ops::RangeInclusive<u8>) {
        let members = hosts.map(|last| MemberSpec::new(([10, 0, 0, last], 8_080).into()));
        let spec = PoolSpec { members: members.collect(), ..PoolSpec::default() };
        self.edit(&[Edit::put(AnyDraft::Pool(Draft::new(name, spec)), format!("uid of {name}"))]);
    }

    fn server(&mut self, name: &str, change: impl FnOnce(&mut VirtualServerSpec)) {
        let listen = "192.0.2.10:443".parse().unwrap();
        let mut spec = VirtualServerSpec {
            mode: Mode::Nat,
            ..VirtualServerSpec::new(Protocol::Tcp, listen, "pool")
        };
        change(&mut spec);
        let draft = AnyDraft::VirtualServer(Draft::new(name, spec));
        self.edit(&[Edit::put(draft, format!("uid of {name}"))]);
    }

    fn follow(&self, image: &mut Image) -> Changes {
        let pools = self.registry.pools();
        let (changes, problems) = image.follow(&self.inputs(&pools));
        assert_eq!(problems, Vec::<String>::new());
        changes
    }

    fn refresh(&self, image: &mut Image) -> Changes {
        let pools = self.registry.pools();
        image.refresh(&self.inputs(&pools), |_| false)
    }

    fn inputs<'a>(&'a self, pools: &'a PoolMap) -> ImageInputs<'a> {
        let conditions = Conditions {
            routes: &self.routes,
            full: &self.full,
            ejected: &self.ejected,
            now_ms: self.now_ms,
            round: self.round,
        };
        ImageInputs { config: &self.config, pools, conditions, node_id: 1 }
    }

    fn set_health(&self, pool: &str, index: usize, health: Health) {
        let pool = self.registry.pool(pool).unwrap();
        let report = HealthReport { health, ..HealthReport::default() };
        pool.members()[index].state.set_health(report);
    }
}

fn site() -> (Site, Image, Changes) {
    let mut site = Site::new();
    site.pool("pool", 1..=3);
    site.server("shop", |_| {});
    let mut image = Image::new(PreviousState::default());
    let changes = site.follow(&mut image);
    (site, image, changes)
}

#[test]
fn changes_include_every_referenced_entry() {
    let (site, mut image, changes) = site();
    let indexes: HashSet<u32> = changes.members.iter().map(|(index, _)| *index).collect();
    let (_, pool) = changes.pools[0];
    assert_eq!((indexes.len(), pool.slot_count), (3, 1_021));
    let slots = changes.chunks.iter().flat_map(|(_, chunk)| chunk.0).take(1_021);
    assert!(slots.into_iter().all(|slot| indexes.contains(&(pool.member_at + u32::from(slot)))));
    let (service_at, service) = changes.services[0];
    assert_eq!(service.pool, changes.pools[0].0);
    assert!(service.epoch != 0 && service_at != 0);
    assert_eq!(changes.listeners.iter().map(|(_, at)| *at).collect::<Vec<_>>(), [service_at]);
    let again = site.follow(&mut image);
    assert!(again.members.is_empty() && again.chunks.is_empty() && again.pools.is_empty());
    assert!(again.services.is_empty() && !again.has_listener_changes());
}

#[test]
fn a_member_that_fails_gives_up_its_slots_and_nothing_else_is_written() {
    let (site, mut image, before) = site();
    site.set_health("pool", 1, Health::Down);
    let changes = site.refresh(&mut image);
    let down = changes.members.iter().find(|(_, member)| member.flags & member_flags::IS_UP == 0);
    let (index, member) = down.unwrap();
    assert!(member.flags & member_flags::SERVES != 0, "its connections go on");
    let (_, pool) = changes.pools[0];
    assert_ne!(pool.chunk_at, before.pools[0].1.chunk_at, "the old slots may be read still");
    let slots: Vec<u16> =
        changes.chunks.iter().flat_map(|(_, chunk)| chunk.0).take(1_021).collect();
    assert!(slots.iter().all(|slot| pool.member_at + u32::from(*slot) != *index));
    let old = before.chunks.iter().flat_map(|(_, chunk)| chunk.0);
    let moved = old.zip(&slots).filter(|(old, new)| old != *new);
    assert!(moved.into_iter().all(|(old, _)| pool.member_at + u32::from(old) == *index));
    assert_eq!(changes.services.len(), 1);
    assert!(changes.services[0].1.epoch > before.services[0].1.epoch);
    assert!(changes.listeners.is_empty() && site.refresh(&mut image).members.is_empty());
}

#[test]
fn a_member_that_fails_loses_its_flows_if_the_pool_resets() {
    let (mut site, mut image, _) = site();
    let mut draft = site.config.pools.get("pool").unwrap().to_draft();
    draft.spec.on_member_down = ballast_model::OnMemberDown::Reset;
    site.edit(&[Edit::put(AnyDraft::Pool(draft), "uid of pool")]);
    site.follow(&mut image);
    for (health, serves) in [(Health::Down, false), (Health::Up, true)] {
        site.set_health("pool", 1, health);
        let changes = site.refresh(&mut image);
        let [(_, member)] = changes.members[..] else { panic!("{:?}", changes.members) };
        assert_eq!(member.flags & member_flags::SERVES != 0, serves);
    }
}

#[test]
fn removed_member_keeps_its_index_until_it_has_no_flows() {
    let (mut site, mut image, before) = site();
    let index_of = |changes: &Changes, last: u8| {
        let address = Address::from(IpAddr::from([10, 0, 0, last]));
        changes.members.iter().find(|(_, member)| member.address == address).copied()
    };
    let (left, _) = index_of(&before, 1).unwrap();
    site.pool("pool", 2..=4);
    let changes = site.follow(&mut image);
    assert_eq!(index_of(&changes, 2), None, "nothing of it has changed");
    let (index, member) = index_of(&changes, 1).unwrap();
    assert_eq!((index, member.flags), (left, member_flags::SERVES), "its connections go on");
    assert_ne!(index_of(&changes, 4).unwrap().0, left);
    let seen = Seen { members: [left].into_iter().collect(), ..Seen::default() };
    assert!(image.end_round(2, &seen).names.members.is_empty());
    assert_eq!(image.pools().leaving().collect::<Vec<_>>(), [(left, &member)]);
    let just_now = Seen { grace_round: Some(0), ..Seen::default() };
    assert!(image.end_round(3, &just_now).names.members.is_empty(), "flows may be on their way");
    assert_eq!(image.end_round(3, &Seen::default()).names.members, [(left, 0)]);
}

#[test]
fn a_drain_covers_the_flows_of_a_former_pool_also_after_a_reload() {
    let (mut site, mut image, before) = site();
    site.pool("next", 4..=5);
    site.server("shop", |spec| spec.pool = "next".to_owned());
    site.follow(&mut image);
    let in_flight =
        |site: &Site| site.registry.pool("pool").unwrap().members()[0].status("pool", 0).in_flight;
    assert!(image.refresh_leaving(|_| 7, site.now_ms).members.is_empty());
    assert_eq!(in_flight(&site), 7);
    drop(image);
    assert_eq!(in_flight(&site), 0);

    let mut previous = PreviousState::default();
    let count = before.members.iter().map(|it| it.0 as usize + 1).max().unwrap();
    previous.pools.member_names = vec![0; count];
    previous.pools.members = vec![Member::default(); count];
    before.names.members.iter().for_each(|it| previous.pools.member_names[it.0 as usize] = it.1);
    before.members.iter().for_each(|it| previous.pools.members[it.0 as usize] = it.1);
    let mut image = Image::new(previous);
    site.follow(&mut image);
    image.refresh_leaving(|_| 7, site.now_ms);
    assert_eq!(in_flight(&site), 7);

    let mut spec = site.config.pools.get("pool").unwrap().spec.clone();
    spec.members[0].admin_state = ballast_model::AdminState::ForcedOffline;
    site.edit(&[Edit::put(AnyDraft::Pool(Draft::new("pool", spec)), "uid of pool")]);
    let cut = image.refresh_leaving(|_| 7, site.now_ms).members;
    assert!(matches!(cut[..], [(_, Member { flags: 0, .. })]), "{cut:?}");
    assert_eq!(in_flight(&site), 0);
}

#[test]
fn an_orphan_drains_unless_the_configuration_catches_up_with_it() {
    let (mut site, mut image, _) = site();
    let [removed, added] = [9, 4].map(|last| SocketAddr::from(([10, 0, 0, last], 8_080)));
    let orphans = [removed, added].map(|address| (address, Arc::from("uid of pool")));
    let pools = site.registry.pools();
    let changes = image.add_orphans(&orphans.into(), site.inputs(&pools).conditions);
    let find = |changes: &Changes, address: SocketAddr| {
        *changes.members.iter().find(|(_, it)| members::address_of(it) == address).unwrap()
    };
    let (index, orphan) = find(&changes, added);
    assert_eq!(orphan.flags, member_flags::SERVES, "it takes no new clients");
    site.pool("pool", 1..=4);
    let caught_up = site.follow(&mut image);
    let member = Member { flags: member_flags::SERVES | member_flags::IS_UP, ..orphan };
    assert_eq!(find(&caught_up, added), (index, member), "its flows stay valid");
    assert!(caught_up.names.members.iter().any(|(at, _)| *at == index), "for the next process");
    let released = image.end_round(2, &Seen::default()).names.members;
    assert_eq!(released, [(find(&changes, removed).0, 0)]);
}

#[test]
fn slots_follow_a_member_whose_address_changes() {
    let mut site = Site::new();
    let put = |site: &mut Site, last: u8| {
        let names = [("a", 1), ("b", last)];
        let members = names.map(|(name, last)| MemberSpec {
            name: Some(name.to_owned()),
            ..MemberSpec::new(([10, 0, 0, last], 80).into())
        });
        let spec = PoolSpec { members: members.into(), ..PoolSpec::default() };
        site.edit(&[Edit::put(AnyDraft::Pool(Draft::new("pool", spec)), "uid of pool")]);
    };
    put(&mut site, 2);
    site.server("shop", |_| {});
    let mut image = Image::new(PreviousState::default());
    site.follow(&mut image);
    put(&mut site, 3);
    let changes = site.follow(&mut image);
    let address = Address::from(IpAddr::from([10, 0, 0, 3]));
    let moved = changes.members.iter().find(|(_, member)| member.address == address).unwrap();
    let first = changes.pools[0].1.member_at;
    let mut slots = changes.chunks.iter().flat_map(|(_, chunk)| chunk.0).take(1_021);
    assert!(slots.any(|slot| first + u32::from(slot) == moved.0));
}

#[test]
fn virtual_server_switched_to_proxy_mode_keeps_only_existing_flows() {
    let (mut site, mut image, before) = site();
    let (index, _) = before.services[0];
    site.server("shop", |spec| spec.mode = Mode::Proxy);
    let changes = site.follow(&mut image);
    assert_eq!(
        changes.listeners.iter().map(|(_, at)| *at).collect::<Vec<_>>(),
        [index | LISTENER_DRAINING]
    );
    assert!(changes.services[0].1.flags & service_flags::DRAINING != 0);
    assert!(!image.is_deleted(index) && !image.is_empty());
    let changes = image.end_round(2, &Seen::default());
    assert_eq!(changes.gone_listeners.len(), 1);
    assert!(image.is_empty());
}

#[test]
fn a_virtual_server_that_is_deleted_ends_its_flows() {
    let (mut site, mut image, before) = site();
    let (index, _) = before.services[0];
    site.edit(&[Edit::delete(ballast_model::Kind::VirtualServer, "shop")]);
    let changes = site.follow(&mut image);
    assert_eq!(changes.gone_listeners.len(), 1);
    assert!(image.is_deleted(index));
    image.end_round(2, &Seen::default());
    assert!(!image.is_deleted(index) && image.is_empty());
}

#[test]
fn each_address_family_has_its_own_service_and_table() {
    let (mut site, mut image, _) = site();
    let hosts = ["10.0.0.1", "2001:db8::1"].map(|host| (host.parse::<IpAddr>().unwrap(), 80));
    let members = hosts.map(|host| MemberSpec::new(host.into()));
    let spec = PoolSpec { members: members.into(), ..PoolSpec::default() };
    site.edit(&[Edit::put(AnyDraft::Pool(Draft::new("pool", spec)), "uid of pool")]);
    site.server("shop", |spec| spec.addresses.push("2001:db8::10".parse().unwrap()));
    let changes = site.follow(&mut image);
    assert_eq!(changes.listeners.len(), 1, "that of the other family has not changed");
    let (listener, owner) = changes.listeners[0];
    assert!(!listener.address.is_ipv4());
    let service = changes.services.iter().find(|(at, _)| *at == owner).unwrap().1;
    let pool = changes.pools.iter().find(|(at, _)| *at == service.pool).unwrap().1;
    let chunk = changes.chunks.iter().find(|(at, _)| *at == pool.chunk_at).unwrap().1;
    let members: HashMap<u32, Member> = changes.members.iter().copied().collect();
    let only = chunk.0.map(|slot| members[&(pool.member_at + u32::from(slot))].address.is_ipv4());
    assert_eq!(only, [false; 256]);
}

#[test]
fn next_process_keeps_the_same_indexes() {
    let (site, _, before) = site();
    let mut found = PreviousState::default();
    let put = |list: &mut Vec<u64>, names: &[(u32, u64)]| {
        for (index, name) in names {
            list.resize(list.len().max(*index as usize + 1), 0);
            list[*index as usize] = *name;
        }
    };
    put(&mut found.service_names, &before.names.services);
    put(&mut found.pools.pool_names, &before.names.pools);
    put(&mut found.pools.member_names, &before.names.members);
    found.pools.members =
        vec![Member { generation: 7, ..Member::default() }; found.pools.member_names.len()];
    found.services = vec![Service { epoch: 9, ..Service::default() }; found.service_names.len()];
    found.listeners = before.listeners.iter().map(|(key, at)| (Entry::Port(*key), *at)).collect();
    let mut image = Image::new(found);
    let changes = site.follow(&mut image);
    let indexes =
        |changes: &Changes| changes.members.iter().map(|(at, _)| *at).collect::<HashSet<_>>();
    assert_eq!(indexes(&changes), indexes(&before));
    assert!(changes.members.iter().all(|(_, member)| member.generation == 7));
    assert_eq!(changes.services[0].0, before.services[0].0);
    assert_eq!(changes.services[0].1.epoch, 11, "after the one that flows were compared with");
    assert!(!changes.has_listener_changes());
}

#[test]
fn ten_thousand_virtual_servers_fit() {
    let mut site = Site::new();
    let mut edits = Vec::new();
    for number in 0..10_000_u32 {
        let [_, a, b, c] = number.to_be_bytes();
        let members = (0..10).map(|last| MemberSpec::new(([10 + a, b, c, last], 80).into()));
        let pool = PoolSpec { members: members.collect(), ..PoolSpec::default() };
        let name = format!("p{number}");
        edits.push(Edit::put(AnyDraft::Pool(Draft::new(&name, pool)), &name));
        let listen = SocketAddr::from(([172, 16 + a, b, c], 443));
        let server = VirtualServerSpec {
            mode: Mode::Nat,
            ..VirtualServerSpec::new(Protocol::Tcp, listen, &name)
        };
        edits.push(Edit::put(
            AnyDraft::VirtualServer(Draft::new(format!("v{number}"), server)),
            format!("v{number}"),
        ));
    }
    site.edit(&edits);
    let mut image = Image::new(PreviousState::default());
    let changes = site.follow(&mut image);
    assert_eq!((changes.members.len(), changes.services.len()), (100_000, 10_000));
    let indexes: HashSet<u32> = changes.members.iter().map(|(index, _)| *index).collect();
    assert_eq!((indexes.len(), changes.listeners.len()), (100_000, 10_000));
}

#[test]
fn an_ejected_member_loses_its_persistent_clients_and_a_full_one_does_not() {
    let (mut site, mut image, before) = site();
    let (ejected, full) = (before.members[0].0, before.members[1].0);
    (site.full, site.ejected) = ([ejected, full].into(), [ejected].into());
    let changes = image.refresh(&site.inputs(&site.registry.pools()), |_| true);
    let flags: Vec<_> = changes.members.iter().map(|(index, it)| (*index, it.flags)).collect();
    assert_eq!(flags, [(ejected, member_flags::SERVES)]);
}

#[test]
fn a_pool_rejects_clients_when_it_is_down_but_not_at_its_limit() {
    let (mut site, mut image, before) = site();
    site.full = before.members.iter().map(|(index, _)| *index).collect();
    let (_, pool) = image.refresh(&site.inputs(&site.registry.pools()), |_| true).pools[0];
    assert_eq!((pool.slot_count, pool.chunk_at), (0, 0));
    (0..3).for_each(|index| site.set_health("pool", index, Health::Down));
    let (_, pool) = site.refresh(&mut image).pools[0];
    assert_eq!((pool.slot_count, pool.chunk_at), (0, POOL_IS_DOWN));
}
