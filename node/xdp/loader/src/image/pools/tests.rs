use ballast_netlink::Route;

use super::*;

#[test]
fn direct_routing_reaches_only_on_link_members() {
    let address = std::net::IpAddr::from([192, 0, 2, 1]);
    let mut routes = RouteCache::default();
    let reaches = |routes: &RouteCache| {
        [
            Reach::Anywhere,
            Reach::Family { is_ipv4: true },
            Reach::Family { is_ipv4: false },
            Reach::OnLink { is_ipv4: true },
        ]
        .map(|reach| reach.has(address, routes))
    };
    assert_eq!(reaches(&routes), [true, true, false, true], "what is not known can be reached");
    let gateway = Some(std::net::IpAddr::from([192, 0, 2, 254]));
    routes.note(address, Some(Route { gateway, ..Route::default() }), &[]);
    assert_eq!(reaches(&routes), [true, true, false, false]);
    routes.note(address, None, &[]);
    assert_eq!(reaches(&routes), [false; 4]);
}

#[test]
fn retired_slots_are_freed_after_the_grace_period() {
    let mut pools = Pools::new(&PreviousPools::default());
    let span = pools.chunks.take(CHUNK_MAX_COUNT).unwrap();
    pools.retired.push_back((5_000, span));
    pools.reclaim(5_999);
    assert_eq!(pools.chunks.take(1), None);
    pools.reclaim(6_000);
    assert!(pools.chunks.take(CHUNK_MAX_COUNT).is_some());
}

#[test]
fn table_is_updated_in_place_if_a_second_copy_does_not_fit() {
    let (mut chunks, mut retired) = (Spans::new(0..4), VecDeque::new());
    let mut table = Table::new(Reach::Anywhere, 1);
    let mut write = |slots: &[u16], changes: &mut Changes| {
        table.write(slots, 0, (&mut chunks, &mut retired, 0), changes);
        (table.span, table.has_no_room, retired.len())
    };
    let mut changes = Changes::default();
    let whole = Some(Span { at: 0, count: 4 });
    assert_eq!(write(&[1; 1_000], &mut changes), (whole, false, 0));
    assert_eq!(write(&[2; 1_000], &mut changes), (whole, false, 0));
    assert_eq!(changes.chunks.len(), 8);
    let (span, has_no_room, _) = write(&[1; 2_000], &mut changes);
    assert_eq!((span, has_no_room), (None, true));
    assert_eq!(changes.pools.last().map(|(_, pool)| pool.slot_count), Some(0));
}
