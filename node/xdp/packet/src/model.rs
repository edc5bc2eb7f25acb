//! A user-space model of the XDP program. Maps are ordinary collections, and the caller supplies the time and routes.
//!
//! Invariant: borrowing a map element twice at once panics, because in the kernel the two references would alias.

mod elements;

use std::cell::{Cell, RefCell, RefMut};
use std::collections::{HashMap, HashSet};
use std::vec::Vec;

pub use self::elements::recycle;
pub use crate::wire::Wire;

use self::elements::{Element, element};
use crate::flow::Draft;
use crate::frame::Frame as _;
use crate::layout::{
    Address, Block, CachedHop, Client, ClientKey, Counts, DROP_COUNT, Drops, Flow, FlowKey,
    FragmentKey, FragmentPorts, FrameEvent, Link, ListenerKey, Mac, Member, MemberCounts,
    NetworkData, Pool, Proof, RangeData, Rate, RateKey, SLOTS_PER_CHUNK, Selection, Service,
    Settings, SlotChunk, SourceAddress, block,
};
use crate::rate::Budget;
use crate::verdict::{Fate, Verdict};
use crate::world::{Route, Time, World};

/// An IP protocol number and a flow key.
type FlowPlace = (u8, FlowKey);

/// The maps, the time and the routes. The maps that the node writes are public fields.
#[derive(Default)]
pub struct Model {
    /// The node-wide settings.
    pub settings: Settings,
    /// Listeners with a single port.
    pub listeners: HashMap<ListenerKey, u32>,
    /// Port ranges, as prefix length, key data and value.
    pub ranges: Vec<(u32, RangeData, u32)>,
    /// Virtual servers. Index 0 means none.
    pub services: Vec<Service>,
    /// Pools.
    pub pools: Vec<Pool>,
    /// The slots of the pools' lookup tables.
    pub slots: Vec<SlotChunk>,
    /// Members. Index 0 means none.
    pub members: Vec<Member>,
    /// SNAT addresses. Index 0 means none.
    pub sources: Vec<SourceAddress>,
    /// The networks of all lists, as prefix length, key data and value.
    pub networks: Vec<(u32, NetworkData, u32)>,
    /// The list that contains each IPv4 /24, keyed by /16.
    pub blocks: HashMap<u32, Block>,
    /// The lower device, VLAN tags and MTU of each interface.
    pub links: HashMap<u32, Link>,
    /// The node's MAC addresses.
    pub own_macs: HashSet<Mac>,
    /// What pools need for source persistence and least connections.
    pub selections: HashMap<u32, Selection>,
    /// The persistence table.
    pub clients: RefCell<HashMap<ClientKey, Client>>,
    /// Active connections, by member.
    pub loads: RefCell<HashMap<u32, i64>>,
    /// The kernel's routes.
    pub routes: HashMap<Address, Route>,
    /// TCP connections that belong to local sockets.
    pub connections: Vec<FlowKey>,
    /// The time since boot, in nanoseconds.
    pub now_ns: Cell<u64>,
    /// The state of the pseudorandom number generator.
    pub chance: Cell<u32>,
    flows: RefCell<HashMap<FlowPlace, Element<Flow>>>,
    fragments: RefCell<HashMap<FragmentKey, FragmentPorts>>,
    rates: RefCell<HashMap<RateKey, Element<Rate>>>,
    proofs: RefCell<HashMap<Address, Proof>>,
    hops: RefCell<HashMap<u32, Element<CachedHop>>>,
    counts: RefCell<HashMap<u32, Element<Counts>>>,
    member_counts: RefCell<HashMap<u32, Element<MemberCounts>>>,
    drops: RefCell<HashMap<u32, Drops>>,
    reported: RefCell<Vec<(u8, FlowKey, Flow)>>,
    samples: RefCell<Vec<(u32, Vec<u8>)>>,
    draft: RefCell<Draft>,
    budget: RefCell<Budget>,
    rejection_budget: RefCell<Budget>,
    selected: Cell<u32>,
    handed_over: RefCell<Vec<(FrameEvent, Vec<u8>)>>,
}

impl Model {
    /// Processes a frame, following tail calls until there is a final verdict.
    pub fn run(&self, frame: &mut Wire) -> Verdict {
        frame.has_sums = false;
        let mut verdict = crate::receive(frame, self);
        loop {
            frame.has_sums = matches!(
                verdict.fate,
                Fate::Fragment | Fate::Error | Fate::Relay | Fate::TooBig | Fate::Reject
            );
            verdict = match verdict.fate {
                Fate::Fragment => crate::fragment(frame, self),
                Fate::Error => crate::error(frame, self),
                Fate::Relay => crate::relay(frame, self),
                Fate::TooBig => crate::too_big(frame, self, verdict.detail, verdict.service),
                Fate::SynChallenge => crate::syn_challenge(frame, self),
                Fate::ChallengeResponse => crate::challenge_response(frame, self),
                Fate::Spliced => crate::spliced(frame, self),
                Fate::Select => crate::select(frame, self),
                Fate::Reject => crate::reject(frame, self, verdict.detail),
                Fate::Oversized => crate::oversized(frame, self, verdict.detail, verdict.service),
                Fate::VirtualMac => crate::virtual_mac(frame, self),
                Fate::Pass | Fate::Drop | Fate::Take | Fate::Send => return verdict,
            };
        }
    }

    /// Looks up a flow.
    pub fn known_flow(&self, protocol: u8, key: &FlowKey) -> Option<Flow> {
        self.flows.borrow().get(&(protocol, *key)).map(|flow| *flow.borrow())
    }

    /// Returns all flows.
    pub fn known_flows(&self) -> Vec<(u8, FlowKey, Flow)> {
        let flows = self.flows.borrow();
        flows.iter().map(|((protocol, key), flow)| (*protocol, *key, *flow.borrow())).collect()
    }

    /// Inserts a flow, as if a peer had synced it.
    pub fn enter(&self, protocol: u8, key: FlowKey, flow: Flow) {
        self.flows.borrow_mut().insert((protocol, key), element(flow));
    }

    /// Removes a flow, as if a full table had evicted it.
    pub fn forget(&self, protocol: u8, key: &FlowKey) {
        self.flows.borrow_mut().remove(&(protocol, *key));
    }

    /// The counters of a virtual server.
    pub fn counts_of(&self, service: u32) -> Counts {
        self.counts.borrow().get(&service).map(|counts| *counts.borrow()).unwrap_or_default()
    }

    /// The counters of a member.
    pub fn member_counts_of(&self, member: u32) -> MemberCounts {
        self.member_counts.borrow().get(&member).map(|it| *it.borrow()).unwrap_or_default()
    }

    /// The drop counters of a virtual server, by reason.
    pub fn drops_of(&self, service: u32) -> Drops {
        self.drops.borrow().get(&service).copied().unwrap_or(Drops([0; DROP_COUNT]))
    }

    /// The flows that were reported to the node since the last call.
    pub fn take_reported(&self) -> Vec<(u8, FlowKey, Flow)> {
        self.reported.take()
    }

    /// The frames that were handed to the node since the last call.
    pub fn take_handed_over(&self) -> Vec<(FrameEvent, Vec<u8>)> {
        self.handed_over.take()
    }

    /// The packets that were captured since the last call, each with its virtual server.
    pub fn take_samples(&self) -> Vec<(u32, Vec<u8>)> {
        self.samples.take()
    }
}

/// Borrows a map element, and creates it first if it is missing.
fn lend<K: Copy + Eq + std::hash::Hash, T: Default>(
    map: &RefCell<HashMap<K, Element<T>>>,
    key: K,
) -> RefMut<'_, T> {
    let found = *map.borrow_mut().entry(key).or_insert_with(|| element(T::default()));
    found.borrow_mut()
}

/// Longest prefix match: the value of the longest entry for which `fits` is true.
fn longest<D>(entries: &[(u32, D, u32)], fits: impl Fn(u32, &D) -> bool) -> Option<u32> {
    let found = entries.iter().filter(|(bits, data, _)| fits(*bits, data));
    found.max_by_key(|(bits, ..)| *bits).map(|(.., value)| *value)
}

/// Whether the first `bits` bits of both slices are equal.
fn is_same(bits: u32, one: &[u8], other: &[u8]) -> bool {
    let bit = |bytes: &[u8], at: u32| bytes[at as usize / 8] >> (7 - at % 8) & 1;
    (0..bits).all(|at| bit(one, at) == bit(other, at))
}

fn network_bytes(network: &NetworkData) -> Vec<u8> {
    [&network.list.to_ne_bytes()[..], &network.address.octets()].concat()
}

fn range_bytes(range: &RangeData) -> Vec<u8> {
    [&range.address.octets()[..], &[range.protocol], &range.port].concat()
}

impl World for Model {
    type Frame = Wire;
    type MutRef<'a, T: 'a> = RefMut<'a, T>;

    fn settings(&self) -> Option<&Settings> {
        Some(&self.settings)
    }

    fn now(&self) -> Time {
        Time::from_ns(self.now_ns.get())
    }

    fn random(&self) -> u32 {
        let next = self.chance.get().wrapping_mul(0x915f_77f5).wrapping_add(0x1234_5677);
        self.chance.replace(next)
    }

    fn listener(&self, key: &ListenerKey, _: u32) -> u32 {
        let asked = RangeData {
            address: key.address,
            protocol: key.protocol,
            port: key.port.to_ne_bytes(),
            zero: 0,
        };
        let range = || {
            longest(&self.ranges, |bits, range| {
                is_same(bits, &range_bytes(range), &range_bytes(&asked))
            })
        };
        self.listeners.get(key).copied().or_else(range).unwrap_or(0)
    }

    fn network(&self, network: &NetworkData) -> Option<u32> {
        longest(&self.networks, |bits, known| {
            is_same(bits, &network_bytes(known), &network_bytes(network))
        })
    }

    fn block(&self, address: u32) -> u8 {
        let number = u32::from_be(address);
        let block = self.blocks.get(&(number >> 16));
        block.map_or(block::NOWHERE, |block| block.0[(number >> 8 & 255) as usize])
    }

    fn service(&self, at: u32) -> Option<&Service> {
        self.services.get(at as usize)
    }

    fn pool(&self, at: u32) -> Option<&Pool> {
        self.pools.get(at as usize)
    }

    fn slot(&self, pool: &Pool, slot: u32) -> Option<u16> {
        let chunk = self.slots.get((pool.chunk_at + slot / SLOTS_PER_CHUNK) as usize)?;
        Some(chunk.0[(slot % SLOTS_PER_CHUNK) as usize])
    }

    fn member(&self, at: u32) -> Option<&Member> {
        self.members.get(at as usize)
    }

    fn source(&self, at: u32) -> Option<&SourceAddress> {
        self.sources.get(at as usize)
    }

    fn is_own_mac(&self, mac: Mac) -> bool {
        self.own_macs.contains(&mac)
    }

    fn selection(&self, key: u32) -> Option<&Selection> {
        self.selections.get(&key)
    }

    fn load(&self, member: u32) -> u32 {
        self.loads.borrow().get(&member).map_or(0, |load| (*load).max(0) as u32)
    }

    fn add_load(&self, member: u32, by: i64) {
        *self.loads.borrow_mut().entry(member).or_default() += by;
    }

    fn client(&self, key: &ClientKey) -> Option<Client> {
        self.clients.borrow().get(key).copied()
    }

    fn store_client(&self, key: &ClientKey, client: &Client, is_new: bool) -> bool {
        let is_free = !is_new || self.client(key).is_none();
        if is_free {
            self.renew_client(key, client);
        }
        is_free
    }

    fn renew_client(&self, key: &ClientKey, client: &Client) {
        self.clients.borrow_mut().insert(*key, *client);
    }

    fn selected(&self) -> u32 {
        self.selected.get()
    }

    fn set_selected(&self, member: u32) {
        self.selected.set(member);
    }

    fn clear_selected(&self) {
        self.selected.set(0);
    }

    fn flow(&self, protocol: u8, key: &FlowKey) -> Option<RefMut<'_, Flow>> {
        let found = self.flows.borrow().get(&(protocol, *key)).copied()?;
        Some(found.borrow_mut())
    }

    fn draft(&self) -> Option<RefMut<'_, Draft>> {
        Some(self.draft.borrow_mut())
    }

    fn insert_flow(&self, protocol: u8, key: &FlowKey, flow: &Flow, is_new: bool) -> bool {
        let mut flows = self.flows.borrow_mut();
        if is_new && flows.contains_key(&(protocol, *key)) {
            return false;
        }
        flows.insert((protocol, *key), element(*flow));
        true
    }

    /// The model has no gate.
    fn start_scan(&self, _: &FlowKey, _: u32) -> bool {
        false
    }

    fn report_flow(&self, protocol: u8, key: &FlowKey, flow: &Flow) {
        self.reported.borrow_mut().push((protocol, *key, *flow));
    }

    fn fragment(&self, key: &FragmentKey) -> Option<FragmentPorts> {
        self.fragments.borrow().get(key).copied()
    }

    fn store_fragment(&self, key: &FragmentKey, ports: &FragmentPorts) {
        self.fragments.borrow_mut().insert(*key, *ports);
    }

    fn rate(&self, key: &RateKey, fresh: &Rate) -> Option<RefMut<'_, Rate>> {
        let found = *self.rates.borrow_mut().entry(*key).or_insert_with(|| element(*fresh));
        Some(found.borrow_mut())
    }

    fn proof(&self, client: &Address) -> Option<Proof> {
        self.proofs.borrow().get(client).copied()
    }

    fn store_proof(&self, client: &Address, proof: &Proof) {
        self.proofs.borrow_mut().insert(*client, *proof);
    }

    fn spend(&self, budget_per_s: u32) -> bool {
        self.budget.borrow_mut().spend(self.now_ns.get(), budget_per_s)
    }

    fn spend_on_rejection(&self, budget_per_s: u32) -> bool {
        self.rejection_budget.borrow_mut().spend(self.now_ns.get(), budget_per_s)
    }

    fn hand_over(&self, frame: &Wire, event: FrameEvent) -> bool {
        let event = FrameEvent { length: frame.length() as u32, ..event };
        self.handed_over.borrow_mut().push((event, frame.content().to_vec()));
        true
    }

    fn cached_hop(&self, member: u32) -> Option<RefMut<'_, CachedHop>> {
        Some(lend(&self.hops, member))
    }

    fn link(&self, interface: u32) -> Option<&Link> {
        self.links.get(&interface)
    }

    fn route(&self, _: &Address, to: &Address) -> Route {
        self.routes.get(to).copied().unwrap_or(Route::None)
    }

    fn resolve_neighbour(&self, _: bool) {}

    fn sends_challenges(&self) -> bool {
        true
    }

    fn has_connection(&self, key: &FlowKey) -> bool {
        self.connections.contains(key)
    }

    fn counts(&self, service: u32) -> Option<RefMut<'_, Counts>> {
        Some(lend(&self.counts, service))
    }

    fn member_counts(&self, member: u32) -> Option<RefMut<'_, MemberCounts>> {
        Some(lend(&self.member_counts, member))
    }

    fn count_drop(&self, service: u32, reason: u32) {
        let mut drops = self.drops.borrow_mut();
        drops.entry(service).or_insert(Drops([0; DROP_COUNT])).0[reason as usize] += 1;
    }

    fn sample(&self, frame: &Wire, service: u32, settings: &Settings) {
        let length = frame.length().min(settings.sampled_bytes as usize);
        self.samples.borrow_mut().push((service, frame.content()[..length].to_vec()));
    }
}
