//! Loads the XDP program and reuses it across test sites, and gives tests access to its maps.

use std::io::ErrorKind;
use std::sync::{Arc, Mutex};

use aya::maps::lpm_trie::Key;
use aya::maps::{Array, HashMap, LpmTrie, MapData, PerCpuArray, PerCpuValues, ProgramArray};
use aya::programs::{ProgramError, Xdp};
use aya::{Ebpf, EbpfLoader, Pod};
use ballast_l4_kernel::Flows;
use ballast_l4_packet::layout::{
    Address, CachedHop, Client, ClientKey, Counts, DROP_COUNT, Flow, FlowKey, FragmentKey,
    FragmentPorts, Link, ListenerKey, MemberCounts, NetworkData, Proof, RangeData, Rate, RateKey,
    Selection, program,
};

static OBJECT: &[u8] =
    aya::include_bytes_aligned!(concat!(env!("CARGO_MANIFEST_DIR"), "/program/ballast.bpf.o"));

/// Small enough that tests with many clients also use the overflow map.
const SLOT_COUNT: u32 = 14;

/// The index and name of the slow path, which every site has in addition to the entry program.
pub(crate) const SLOW_PATH: (u32, &str) = (program::tail::RECEIVE, program::RECEIVE);

/// The tail call programs that any packet may need.
const COMMON_TAILS: [u32; 4] =
    [SLOW_PATH.0, program::tail::REJECT, program::tail::OVERSIZED, program::tail::VIRTUAL_MAC];

/// A pseudo program name that makes a site load the XDP program as for CPUs that may reorder stores.
pub(crate) const FOR_ANY_CPU: &str = "for any CPU";

/// The names of the extra tail call programs, the loaded object and its flow table.
type Loaded = (Vec<String>, Ebpf, Arc<Flows>);

/// The programs of dropped sites, cached because the verifier takes a second or two to check them.
static LOADED: Mutex<Vec<Loaded>> = Mutex::new(Vec::new());

/// Caches the program of a dropped site for the next one.
pub(crate) fn keep(loaded: Loaded) {
    LOADED.lock().expect("nobody panics here").push(loaded);
}

/// Returns an object with these tail call programs and empty maps, either from the cache or newly loaded.
pub(crate) fn loaded(parts: &[String]) -> (Ebpf, Arc<Flows>) {
    let mut found = LOADED.lock().expect("nobody panics here");
    if let Some(at) = found.iter().position(|(known, ..)| known == parts) {
        let (_, mut ebpf, table) = found.swap_remove(at);
        drop(found);
        empty(&mut ebpf);
        for protocol in [6, 17] {
            for (key, _) in flows(&table, protocol) {
                table.take(protocol, &key).expect("it was there");
            }
        }
        return (ebpf, table);
    }
    drop(found);
    let mut loader = EbpfLoader::new();
    Flows::prepare(&mut loader, SLOT_COUNT);
    if parts.iter().any(|part| part == FOR_ANY_CPU) {
        loader.override_global(program::WRITES_IN_ORDER, &0_u8, true);
    }
    let mut ebpf = loader
        .load(OBJECT)
        .expect("the object of `cargo xtask fix`; loading it takes root and BPF");
    load(&mut ebpf, program::ENTRY);
    for (place, name) in
        program::TAIL_PROGRAMS.iter().chain([&SLOW_PATH]).chain(&program::GATE_PROGRAMS)
    {
        if COMMON_TAILS.contains(place) || parts.iter().any(|part| part == name) {
            load(&mut ebpf, name);
            enter(&mut ebpf, (*place, name));
        }
    }
    let table = Flows::of(&mut ebpf).expect("a flow table");
    (ebpf, Arc::new(table))
}

pub(crate) fn tails(ebpf: &mut Ebpf) -> ProgramArray<&mut MapData> {
    ProgramArray::try_from(ebpf.map_mut(program::TAILS).expect("TAILS")).expect("an array")
}

/// Installs a loaded program in the tail call array.
pub(crate) fn enter(ebpf: &mut Ebpf, (place, name): (u32, &str)) {
    let part: &Xdp = ebpf.program(name).expect("a part").try_into().expect("XDP");
    let part = part.fd().expect("it was loaded").try_clone().expect("a file descriptor");
    tails(ebpf).set(place, &part, 0).expect("a place");
}

pub(crate) fn flows(table: &Flows, protocol: u8) -> Vec<(FlowKey, Flow)> {
    let mut flows = Vec::new();
    table.for_each(protocol, |key, flow| flows.push((key, flow))).expect("flows");
    flows
}

/// Clears everything that a previous site left in the maps.
fn empty(ebpf: &mut Ebpf) {
    remove_all::<ListenerKey, u32>(ebpf, program::LISTENERS);
    remove_all::<u32, Link>(ebpf, program::LINKS);
    remove_all::<FragmentKey, FragmentPorts>(ebpf, program::FRAGMENTS);
    remove_all::<RateKey, Rate>(ebpf, program::RATES);
    remove_all::<Address, Proof>(ebpf, program::PROVEN);
    remove_all::<ClientKey, Client>(ebpf, program::CLIENTS);
    remove_all::<u32, Selection>(ebpf, program::SELECTIONS);
    set(ebpf, program::LOADS, &[0_u64; 8]);
    for key in keys::<RangeData, u32>(ebpf, program::RANGES) {
        let map = ebpf.map_mut(program::RANGES).expect("RANGES");
        let mut map: LpmTrie<_, RangeData, u32> = LpmTrie::try_from(map).expect("a trie");
        map.remove(&key).expect("it was there");
    }
    for key in keys::<NetworkData, u32>(ebpf, program::NETWORKS) {
        let map = ebpf.map_mut(program::NETWORKS).expect("NETWORKS");
        let mut map: LpmTrie<_, NetworkData, u32> = LpmTrie::try_from(map).expect("a trie");
        map.remove(&key).expect("it was there");
    }
    for at in 0..8 {
        clear::<CachedHop>(ebpf, program::HOPS, at);
        clear::<Counts>(ebpf, program::COUNTS, at);
        clear::<MemberCounts>(ebpf, program::MEMBER_COUNTS, at);
        clear::<[u64; DROP_COUNT]>(ebpf, program::DROPS, at);
    }
    clear::<[u64; 2]>(ebpf, "BUDGET", 0);
    clear::<[u64; 2]>(ebpf, "REJECT_BUDGET", 0);
}

fn keys<D: Pod, V: Pod>(ebpf: &Ebpf, name: &str) -> Vec<Key<D>> {
    let map: LpmTrie<_, D, V> = LpmTrie::try_from(ebpf.map(name).expect(name)).expect("a trie");
    map.keys().map(|key| key.expect("a key")).collect()
}

fn remove_all<K: Pod, V: Pod>(ebpf: &mut Ebpf, name: &str) {
    let map = ebpf.map_mut(name).expect(name);
    let mut map: HashMap<_, K, V> = HashMap::try_from(map).expect("a map");
    let keys: Vec<K> = map.keys().map(|key| key.expect("a key")).collect();
    keys.iter().for_each(|key| map.remove(key).expect("it was there"));
}

/// Zeroes an element on all CPUs.
fn clear<T: Pod>(ebpf: &mut Ebpf, name: &str, at: u32) {
    // SAFETY: all zeros is a valid value of every map type.
    set_by_cpu(ebpf, name, at, unsafe { std::mem::zeroed::<T>() });
}

pub(crate) fn set_by_cpu<T: Pod>(ebpf: &mut Ebpf, name: &str, at: u32, element: T) {
    let map = ebpf.map_mut(name).expect(name);
    let mut map: PerCpuArray<_, T> = PerCpuArray::try_from(map).expect("an array");
    let count = aya::util::nr_cpus().expect("a number of CPUs").get() as usize;
    let all = PerCpuValues::try_from(vec![element; count]).expect("one for each CPU");
    map.set(at, all, 0).expect("a place");
}

fn load(ebpf: &mut Ebpf, name: &str) {
    let part: &mut Xdp = ebpf.program_mut(name).expect("a part").try_into().expect("XDP");
    // A signal interrupts the verifier, so retry.
    let result = (0..5).map(|_| part.load()).find(|result| match result {
        Err(ProgramError::LoadError { io_error, .. }) => io_error.kind() != ErrorKind::WouldBlock,
        _ => true,
    });
    result.expect("no signals all the time").expect("a program that the kernel takes");
}

pub(crate) fn set<T: Pod>(ebpf: &mut Ebpf, name: &str, elements: &[T]) {
    let map = ebpf.map_mut(name).unwrap_or_else(|| panic!("the program has no {name}"));
    let mut map: Array<_, T> = Array::try_from(map).expect("an array");
    for (at, element) in elements.iter().enumerate() {
        map.set(at as u32, element, 0).expect("a place");
    }
}
