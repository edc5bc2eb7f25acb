use std::collections::HashSet;
use std::vec;

use super::*;

fn key(source: Address, port: u16) -> FlowKey {
    let destination = Address::ipv4(u32::from_ne_bytes([192, 0, 2, 10]));
    FlowKey { source, destination, source_port: port.to_be(), destination_port: 80_u16.to_be() }
}

#[test]
fn each_way_of_each_bucket_has_a_slot_of_its_own() {
    let shape = Shape::new(100, 7);
    let mut slots = HashSet::new();
    for protocol in [protocol::TCP, protocol::UDP] {
        for number in 0..shape.bucket_count() {
            let bucket = shape.bucket(protocol, number);
            assert_ne!(bucket, SHAPE_AT);
            slots.extend(Bucket(u64::MAX).ready().each().map(|way| shape.slot(bucket, way)));
        }
    }
    assert_eq!(slots, (0..2 * 105).collect());
}

#[test]
fn a_tag_is_found_in_its_way_alone_and_only_when_that_is_ready() {
    let marks = Bucket::OVERFLOWS | Bucket::OVERFLOWED_LATELY;
    for tag in 1..=TAG_BITS {
        let place = Place { bucket: 1, tags: tag * EACH_WAY };
        for other in (0..=0xff).filter(|other| other & TAG_BITS != tag) {
            for way in Bucket(u64::MAX).ready().each() {
                let others = Bucket((other * EACH_WAY) | marks).without(way);
                assert!(others.candidate(place).is_empty());
                let taken = Bucket(others.0 | place.tags & way.tag_bits());
                assert!(taken.candidate(place).is_empty());
                assert_eq!(taken.tagged(place.tags), way);
                assert_eq!(Bucket(taken.0 | way.0).candidate(place), way);
            }
        }
    }
}

/// By chance 15 % of them would find their bucket full, and 2 % their tag taken.
#[test]
fn clients_that_are_much_alike_fill_the_table_evenly() {
    let ipv4 = |number: u32| Address::ipv4((0x0a00_0000 + number).to_be());
    let kinds: [&dyn Fn(u32) -> FlowKey; 4] = [
        &|number| key(ipv4(1), number as u16),
        &|number| key(ipv4(number), 53),
        &|number| key(ipv4(number / 256), 1_024 + (number % 256) as u16),
        &|number| key(Address([0xb80d_0120, number.to_be(), 0, 1 << 24]), 443),
    ];
    for (kind, key_of) in kinds.into_iter().enumerate() {
        let (count, shape) = (65_536, Shape::new(65_536, 0x1234_5678));
        let mut buckets = vec![Bucket(0); 1 + shape.bucket_count() as usize];
        let mut overflow_count = 0;
        for number in 0..count {
            let place = shape.place(protocol::TCP, &key_of(number));
            let bucket = &mut buckets[place.bucket as usize];
            let free = bucket.free();
            if free.is_empty() || !bucket.tagged(place.tags).is_empty() {
                overflow_count += 1;
            } else {
                bucket.0 |= place.tags & free.tag_bits();
            }
        }
        assert!(overflow_count < count / 5, "kind {kind}: {overflow_count}");
    }
}
