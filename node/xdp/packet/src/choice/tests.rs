use super::*;

const CLIENT_COUNT: u32 = 60_000;
const POOL: Pool = Pool { chunk_at: 0, slot_count: 13, member_at: 0 };

/// The address and port of a client, by its number.
type Client<'a> = &'a dyn Fn(u32) -> (Address, u16);

fn slots(key: u64, flags: u32, client: Client<'_>) -> impl Iterator<Item = u32> {
    let (ipv4_sticky_bits, ipv6_sticky_bits) = (32, 128);
    let service = Service { flags, ipv4_sticky_bits, ipv6_sticky_bits, ..Service::default() };
    (0..CLIENT_COUNT).map(client).map(move |(source, port)| {
        let flow = FlowKey { source, source_port: port.to_be(), ..FlowKey::default() };
        slot(&POOL, hash(key, &service, &flow))
    })
}

/// By chance a slot's share is off by 1.4 %.
#[test]
fn clients_that_are_much_alike_spread_evenly_and_differently_for_each_key() {
    let ipv4 = |number: u32| Address::ipv4((0x0a00_0000 + number).to_be());
    let ipv6 = |word: usize, number: u32| {
        let mut words = [0xb80d_0120, 0, 0, 1 << 24];
        words[word] ^= number.to_be();
        Address(words)
    };
    let kinds: [(u32, Client<'_>); 8] = [
        (0, &|number| (ipv4(1), number as u16)),
        (0, &|number| (ipv4(number), 123)),
        (0, &|number| (ipv4(number / 64), 2 * (number % 64) as u16)),
        (0, &|number| (ipv6(0, 0), number as u16)),
        (0, &|number| (ipv6(1, number), 443)),
        (0, &|number| (ipv6(2, number), 443)),
        (service_flags::BY_SOURCE, &|number| (ipv4(number << 8), 0)),
        (service_flags::BY_SOURCE, &|number| (ipv6(3, number), 0)),
    ];
    let share = CLIENT_COUNT / POOL.slot_count;
    let is_even = |count: u32| count.abs_diff(share) < share / 16;
    for (kind, (flags, client)) in kinds.into_iter().enumerate() {
        let (mut counts, mut same_count) = ([0; POOL.slot_count as usize], 0);
        let keys = [0x0123_4567_89ab_cdef, 0xfedc_ba98_7654_3210];
        for (one, other) in slots(keys[0], flags, client).zip(slots(keys[1], flags, client)) {
            counts[one as usize] += 1;
            same_count += u32::from(one == other);
        }
        assert!(counts.into_iter().all(is_even), "kind {kind}: {counts:?}");
        assert!(is_even(same_count), "kind {kind}: {same_count}");
    }
}
