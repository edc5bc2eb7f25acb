//! Injects faults, and heals them.
//!
//! Invariant: healing a fault undoes that fault only, and does not wait for Ballast to recover.

use anyhow::Result;
use ballast_test_support::{Host, Origin, Segment, process};
use rustix::process::Signal;

use crate::layout::ipv4;
use crate::schedule::{Fault, MemberFault, NodeFault, Party};
use crate::world::{NODE_LIMIT, World};

const MTU_BYTES: u16 = 1_500;
/// Small packets, such as handshakes, health checks and advertisements, still pass.
const LOW_MTU_BYTES: u16 = 1_280;

pub(crate) async fn inject(world: &mut World, fault: Fault) -> Result<()> {
    set(world, fault, true).await
}

pub(crate) async fn heal(world: &mut World, fault: Fault) -> Result<()> {
    set(world, fault, false).await
}

async fn set(world: &mut World, fault: Fault, is_on: bool) -> Result<()> {
    match fault {
        Fault::Node(node, fault) => set_on_node(world, node, fault, is_on).await,
        Fault::Member(member, fault) => {
            set_on_member(&mut world.members[member], fault, is_on).await
        }
        Fault::Partition { segment, from, to, is_one_way } => {
            let directions = [(from, to), (to, from)];
            for (from, to) in &directions[..if is_one_way { 1 } else { 2 }] {
                for from in hosts(world, *from) {
                    for to in hosts(world, *to) {
                        if is_on {
                            world.lab.block(segment, from, to)?;
                        } else {
                            world.lab.unblock(segment, from, to)?;
                        }
                    }
                }
            }
            Ok(())
        }
    }
}

fn hosts(world: &World, party: Party) -> Vec<&Host> {
    match party {
        Party::Node(node) => vec![world.host(node)],
        Party::Router => vec![&world.router],
        Party::Members => world.members.iter().map(Origin::host).collect(),
    }
}

async fn set_on_node(world: &mut World, index: usize, fault: NodeFault, is_on: bool) -> Result<()> {
    let host = world.host(index).clone();
    let node = &mut world.cluster.nodes[index];
    if fault.stops_the_process() {
        world.is_down[index] = is_on;
    }
    match (fault, is_on) {
        (NodeFault::Power, true) => node.power_off(),
        (NodeFault::Power, false) => {
            world.clear_kernel(index).await?;
            host.plug_in()?;
            world.cluster.nodes[index].start()
        }
        (NodeFault::Crash, true) => node.sigkill(),
        (NodeFault::Crash, false) => node.start(),
        (NodeFault::Freeze, _) => {
            node.signal_all(if is_on { Signal::STOP } else { Signal::CONT });
            Ok(())
        }
        (NodeFault::Link(segment), true) => host.link_down(segment),
        (NodeFault::Link(segment), false) => host.link_up(segment),
        (NodeFault::DefaultRoute, true) => host.ip_command("route delete default").await.map(drop),
        (NodeFault::DefaultRoute, false) => host.route("default", world.router.ip().into()),
        (NodeFault::MemberRoute, _) => {
            let (verb, network) = (if is_on { "add" } else { "delete" }, ipv4(Segment::Members, 0));
            host.ip_command(&format!("route {verb} blackhole {network}/27")).await.map(drop)
        }
        (NodeFault::Mtu(segment), _) => {
            host.set_switch_mtu(segment, if is_on { LOW_MTU_BYTES } else { MTU_BYTES })
        }
        (NodeFault::FullDisk, true) => world.disks[index].fill(),
        (NodeFault::FullDisk, false) => world.disks[index].empty(),
        (NodeFault::ClockJump { by_s }, _) => world.set_clock(index, if is_on { by_s } else { 0 }),
    }
}

async fn set_on_member(member: &mut Origin, fault: MemberFault, is_on: bool) -> Result<()> {
    match (fault, is_on) {
        (MemberFault::Hang, _) => member.signal(if is_on { Signal::STOP } else { Signal::CONT }),
        (MemberFault::Errors, _) => member.force_status(is_on.then_some(500)).await,
        (MemberFault::Crash, true) => member.kill(),
        (MemberFault::Crash, false) => member.resume().await,
        (MemberFault::Reset, _) => {
            let reject = format!(
                "add table ip fault; add chain ip fault input {{ type filter hook input priority 0; }}; \
                 add rule ip fault input tcp dport {} tcp flags & psh == psh reject with tcp reset",
                member.http().port()
            );
            let mut nft = member.host().command("nft");
            nft.arg(if is_on { &reject } else { "delete table ip fault" });
            process::run(nft, NODE_LIMIT).await.map(drop)
        }
    }
}
