use ballast_model::config::AnyDraft;
use ballast_model::{Config, Draft, Edit, TemporaryNetwork};

use super::*;

fn cidr(text: &str) -> Cidr {
    text.parse().unwrap()
}

fn with(config: &Config, name: &str, cidrs: &[&str], temporary: &[(&str, u64)]) -> Config {
    let temporary = temporary
        .iter()
        .map(|(text, until_ms)| TemporaryNetwork { cidr: cidr(text), until_ms: *until_ms });
    let spec = RegionSpec {
        temporary: temporary.collect(),
        ..RegionSpec::new(cidrs.iter().map(|text| cidr(text)).collect())
    };
    let edit = Edit::put(AnyDraft::Region(Draft::new(name, spec)), "uid");
    config.edited(&[edit], 1, 1).unwrap()
}

fn plain(names: &[&str]) -> Content {
    Content::Plain(names.iter().map(|name| (*name).to_owned()).collect())
}

fn follow(
    lists: &mut Lists,
    content: &Content,
    config: &Config,
    now_ms: u64,
) -> (u32, Changes, usize) {
    let (mut changes, mut touched) = (Changes::default(), Vec::new());
    let number = lists.follow(content, &config.regions, now_ms, &mut changes, &mut touched);
    (number, changes, touched.len())
}

#[test]
fn only_changed_networks_are_written() {
    let mut lists = Lists::default();
    let config = with(&Config::default(), "a", &["10.0.0.0/8", "192.0.2.0/24"], &[]);
    let (number, changes, _) = follow(&mut lists, &plain(&["a"]), &config, 5);
    assert_eq!((number, changes.networks.len()), (1, 2));
    let bits: HashSet<u32> = changes.networks.iter().map(|(prefix, _)| prefix.bits).collect();
    assert_eq!(bits, HashSet::from([32 + 96 + 8, 32 + 96 + 24]));
    let config = with(&config, "a", &["10.0.0.0/8", "2001:db8::/32"], &[]);
    let (again, changes, touched) = follow(&mut lists, &plain(&["a"]), &config, 5);
    assert_eq!((again, changes.networks.len(), changes.gone_networks.len(), touched), (1, 1, 1, 2));
    assert_eq!(changes.networks[0].0.bits, 64);
}

#[test]
fn shared_network_stays_while_any_region_contains_it() {
    let mut lists = Lists::default();
    let config = with(&Config::default(), "a", &["10.0.0.0/8"], &[]);
    let config = with(&config, "b", &["10.0.0.0/8", "192.0.2.0/24"], &[]);
    let both = plain(&["a", "b"]);
    assert_eq!(follow(&mut lists, &both, &config, 5).1.networks.len(), 2);
    let config = with(&config, "a", &[], &[]);
    let changes = follow(&mut lists, &both, &config, 5).1;
    assert_eq!((changes.networks.len(), changes.gone_networks.len()), (1, 0));
    let config = with(&config, "b", &["192.0.2.0/24"], &[]);
    assert_eq!(follow(&mut lists, &both, &config, 5).1.gone_networks.len(), 1);
}

#[test]
fn temporary_networks_expire_on_time() {
    let mut lists = Lists::default();
    let config = with(&Config::default(), "a", &[], &[("192.0.2.1", 1_000), ("192.0.2.2", 2_000)]);
    let content = plain(&["a"]);
    assert_eq!(follow(&mut lists, &content, &config, 5).1.networks.len(), 2);
    assert_eq!(lists.next_change_ms(), Some(1_000));
    let changes = follow(&mut lists, &content, &config, 1_000).1;
    assert_eq!((changes.networks.len(), changes.gone_networks.len()), (0, 1));
    assert_eq!(lists.next_change_ms(), Some(2_000));
}

#[test]
fn unused_lists_are_removed_with_all_their_networks() {
    let mut lists = Lists::new(HashSet::from([1]));
    let config = with(&Config::default(), "a", &["10.0.0.0/8", "192.0.2.0/24"], &[]);
    let (number, ..) = follow(&mut lists, &plain(&["a"]), &config, 5);
    assert_eq!(number, 2, "1 belongs to the process before");
    let pools = Content::Pools(vec![("a".to_owned(), 7)]);
    let (other, changes, touched) = follow(&mut lists, &pools, &config, 5);
    assert_eq!((other, touched), (256, 0));
    assert!(changes.networks.iter().all(|(_, value)| *value == 7));
    let (mut changes, mut touched) = (Changes::default(), Vec::new());
    lists.keep(|used| used == other, &mut changes, &mut touched);
    assert_eq!((changes.gone_networks.len(), touched.len(), lists.plain().len()), (2, 2, 0));
}
