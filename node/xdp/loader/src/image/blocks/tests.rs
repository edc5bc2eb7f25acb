use super::*;

fn networks(texts: &[&str]) -> Vec<Cidr> {
    texts.iter().map(|text| text.parse().unwrap()).collect()
}

fn cell(cells: &[u8], address: [u8; 4]) -> u8 {
    cells[(u32::from_be_bytes(address) >> 8) as usize]
}

#[test]
fn block_holds_the_id_of_the_only_list_that_covers_it() {
    let lists = [
        (1, networks(&["10.0.0.0/8", "192.0.2.0/24", "198.51.100.7", "10.1.2.0/25"])),
        (2, networks(&["10.9.0.0/16", "2001:db8::/32"])),
        (300, networks(&["203.0.113.0/24"])),
    ];
    let cells = build_cells(&lists);
    let of = |address| cell(&cells, address);
    assert_eq!((of([10, 1, 2, 0]), of([192, 0, 2, 0]), of([10, 255, 255, 0])), (1, 1, 1));
    assert_eq!(of([10, 9, 7, 0]), block::MIXED, "two lists have it");
    assert_eq!(of([198, 51, 100, 0]), block::MIXED, "one has a part of it");
    assert_eq!(of([203, 0, 113, 0]), block::MIXED, "its number is too large");
    assert_eq!((of([192, 0, 3, 0]), of([11, 0, 0, 0])), (block::NOWHERE, block::NOWHERE));
}

#[test]
fn changing_networks_are_mixed_until_blocks_are_rebuilt() {
    let mut blocks = Blocks::new(false);
    let mut changes = Vec::new();
    let listed = networks(&["192.0.2.0/24"]);
    blocks.mix(&listed, &mut changes);
    assert_eq!(changes.len(), 1);
    assert_eq!((changes[0].0, changes[0].1.0[2]), (0xc000, block::MIXED));
    assert!(blocks.is_stale());
    let changes = blocks.rebuild(&[(5, listed)]);
    assert!(!blocks.is_stale());
    assert_eq!((changes.len(), changes[0].1.0[2], changes[0].1.0[3]), (1, 5, 0));
    let changes = blocks.rebuild(&[]);
    assert_eq!((changes.len(), changes[0].1.0[2]), (1, 0));
}

#[test]
fn blocks_left_by_another_process_are_all_rewritten() {
    let (mut blocks, mut changes) = (Blocks::new(true), Vec::new());
    blocks.mix(&networks(&["192.0.2.0/24"]), &mut changes);
    assert_eq!(changes.len(), BLOCK_MAX_COUNT as usize);
}
