//! The XDP programs, which run the logic of `ballast_l4_packet` on the kernel's maps and BPF helpers.
//!
//! Invariant: this crate makes no forwarding decisions.

#![no_std]
#![no_main]
#![feature(asm_experimental_arch)]

mod flows;
mod frame;
mod frames;
mod gate;
mod maps;
mod memo;
mod world;

use aya_ebpf::bindings::xdp_action::{XDP_DROP, XDP_PASS, XDP_TX};
use aya_ebpf::bindings::xdp_md;
use aya_ebpf::helpers::bpf_redirect;
use aya_ebpf::programs::XdpContext;
use ballast_l4_packet::frame::Frame;
use ballast_l4_packet::gate::{Next, gate, scan};
use ballast_l4_packet::layout::{Drop, program::tail, verdict};
use ballast_l4_packet::shortcut::shortcut;
use ballast_l4_packet::verdict::{Fate, Verdict};
use ballast_l4_packet::world::World;

use crate::frame::KernelFrame;
use crate::maps::{EXPLAINED, NOTE, TAILS, TailCallArgs};
use crate::world::Kernel;

/// Defines one XDP program for each entry: its name, whether it has side effects, whether it sums bytes, and its
/// handler.
macro_rules! programs {
    ($($name:ident($live:literal, $sums:literal) = $decide:expr;)*) => {
        $(
            #[unsafe(no_mangle)]
            #[unsafe(link_section = "xdp")]
            extern "C" fn $name(context: *mut xdp_md) -> u32 {
                let mut frame = KernelFrame::<$sums>::new(context);
                let world = Kernel::<$live, $sums>::new(context);
                act::<$live>(context, $decide(&mut frame, &world))
            }
        )*
    };
}

/// The entry program. While the gate is off, the kernel patches its tail call out.
#[unsafe(no_mangle)]
#[unsafe(link_section = "xdp")]
extern "C" fn ballast(context: *mut xdp_md) -> u32 {
    tail_call::<{ tail::GATE }>(context);
    forward(context)
}

#[unsafe(no_mangle)]
#[unsafe(link_section = "xdp")]
extern "C" fn ballast_forward(context: *mut xdp_md) -> u32 {
    forward(context)
}

#[unsafe(no_mangle)]
#[unsafe(link_section = "xdp")]
extern "C" fn ballast_gate(context: *mut xdp_md) -> u32 {
    leave_gate(context, gate(&mut KernelFrame::new(context), &Kernel::<true, false>::new(context)))
}

#[unsafe(no_mangle)]
#[unsafe(link_section = "xdp")]
extern "C" fn ballast_scan(context: *mut xdp_md) -> u32 {
    leave_gate(context, scan(&mut KernelFrame::new(context), &Kernel::<true, false>::new(context)))
}

#[inline(always)]
fn leave_gate(context: *mut xdp_md, next: Next) -> u32 {
    match next {
        Next::Forward => tail_call::<{ tail::FORWARD }>(context),
        Next::Scan => tail_call::<{ tail::SCAN }>(context),
        Next::Drop => XDP_DROP,
    }
}

/// The fast path. Packets that it does not handle take the slow path.
#[inline(always)]
fn forward(context: *mut xdp_md) -> u32 {
    let world = Kernel::<true, false>::new(context);
    let verdict = shortcut(&mut KernelFrame::new(context), &world);
    // SAFETY: this reads a local variable. Otherwise the compiler would reload it from the stack after each lookup.
    let context = unsafe { (&raw const context).read_volatile() };
    match verdict {
        Some(verdict) => act::<true>(context, verdict),
        None => tail_call::<{ tail::RECEIVE }>(context),
    }
}

programs! {
    ballast_receive(true, false) = ballast_l4_packet::receive;
    ballast_fragment(true, true) = ballast_l4_packet::fragment;
    ballast_error(true, true) = ballast_l4_packet::error;
    ballast_relay(true, true) = ballast_l4_packet::relay;
    ballast_too_big(true, true) = too_big;
    ballast_question(true, false) = ballast_l4_packet::syn_challenge;
    ballast_answer(true, false) = ballast_l4_packet::challenge_response;
    ballast_spliced(true, false) = ballast_l4_packet::spliced;
    ballast_select(true, false) = ballast_l4_packet::select;
    ballast_reject(true, true) = reject;
    ballast_oversized(true, false) = oversized;
    ballast_virtual_mac(true, false) = ballast_l4_packet::virtual_mac;
    ballast_explain(false, false) = explain;
}

/// Sends the sender an ICMP error with the MTU that the previous program stored.
#[inline(always)]
fn too_big<W: World>(frame: &mut W::Frame, world: &W) -> Verdict {
    let Some(note) = note() else { return Verdict::PASS };
    ballast_l4_packet::too_big(frame, world, note.detail, note.service)
}

#[inline(always)]
fn reject<W: World>(frame: &mut W::Frame, world: &W) -> Verdict {
    let Some(note) = note() else { return Verdict::PASS };
    ballast_l4_packet::reject(frame, world, note.detail)
}

#[inline(always)]
fn oversized<W: World>(frame: &mut W::Frame, world: &W) -> Verdict {
    let Some(note) = note() else { return Drop::TooBig.into() };
    ballast_l4_packet::oversized(frame, world, note.detail, note.service)
}

/// A dry run makes no tail calls, so it selects a member before the slow path can ask for one.
#[inline(always)]
fn explain<W: World>(frame: &mut W::Frame, world: &W) -> Verdict {
    ballast_l4_packet::select(frame, world);
    frame.forget_bounds_checks();
    match ballast_l4_packet::receive(frame, world) {
        Verdict { fate: Fate::Select, .. } => Drop::NoMember.into(),
        verdict => verdict,
    }
}

/// The arguments that the previous program stored before its tail call.
#[inline(always)]
fn note() -> Option<TailCallArgs> {
    // SAFETY: only this CPU writes its element.
    NOTE.get_ptr(0).map(|note| unsafe { *note })
}

/// Executes a verdict, and returns the XDP action.
#[inline(always)]
fn act<const LIVE: bool>(context: *mut xdp_md, verdict: Verdict) -> u32 {
    let (told, action) = match verdict.fate {
        Fate::Pass => (verdict::PASSED, XDP_PASS),
        Fate::Drop => (verdict::DROPPED, XDP_DROP),
        Fate::Take => (verdict::SENT, XDP_DROP),
        Fate::Send => {
            // SAFETY: the pointer is the kernel's.
            let is_back = unsafe { (*context).ingress_ifindex } == verdict.detail;
            // SAFETY: the helper takes only integers.
            let redirect = || unsafe { bpf_redirect(verdict.detail, 0) as u32 };
            (verdict::SENT, if is_back || !LIVE { XDP_TX } else { redirect() })
        }
        next if LIVE => {
            if matches!(next, Fate::TooBig | Fate::Reject | Fate::Oversized)
                && let Some(note) = NOTE.get_ptr_mut(0)
            {
                // SAFETY: only this CPU writes its element.
                unsafe {
                    *note = TailCallArgs { detail: verdict.detail, service: verdict.service }
                };
            }
            return tail_call_for(context, next);
        }
        // A dry run makes no tail calls. It has already found the packet's virtual server, which is what the caller
        // needs.
        Fate::TooBig | Fate::Reject => (verdict::DROPPED, XDP_DROP),
        Fate::Error | Fate::Relay => (verdict::PASSED, XDP_PASS),
        _ => (verdict::SENT, XDP_TX),
    };
    if !LIVE && let Some(explained) = EXPLAINED.get_ptr_mut(0) {
        // SAFETY: only this CPU writes its element.
        unsafe { (*explained).verdict = told };
        if verdict.fate == Fate::TooBig {
            // SAFETY: only this CPU writes its element.
            unsafe { (*explained).reason = Drop::TooBig as u32 };
        }
    }
    action
}

/// Tail-calls the program that handles `next`.
#[inline(always)]
fn tail_call_for(context: *mut xdp_md, next: Fate) -> u32 {
    match next {
        Fate::Fragment => tail_call::<{ tail::FRAGMENT }>(context),
        Fate::Error => tail_call::<{ tail::ERROR }>(context),
        Fate::TooBig => tail_call::<{ tail::TOO_BIG }>(context),
        Fate::Relay => tail_call::<{ tail::RELAY }>(context),
        Fate::SynChallenge => tail_call::<{ tail::SYN_CHALLENGE }>(context),
        Fate::ChallengeResponse => tail_call::<{ tail::CHALLENGE_RESPONSE }>(context),
        Fate::Select => tail_call::<{ tail::SELECT }>(context),
        Fate::Reject => tail_call::<{ tail::REJECT }>(context),
        Fate::Oversized => tail_call::<{ tail::OVERSIZED }>(context),
        Fate::VirtualMac => tail_call::<{ tail::VIRTUAL_MAC }>(context),
        _ => tail_call::<{ tail::SPLICED }>(context),
    }
}

/// Tail-calls the program at an index of `TAILS`. It returns only if the node has not installed that program.
#[inline(always)]
fn tail_call<const PLACE: u32>(context: *mut xdp_md) -> u32 {
    // SAFETY: no live value needs to be dropped, and the assembly contains no instruction. It stops the compiler from
    // merging the calls: the kernel turns a tail call into a direct jump only if its index is constant.
    unsafe {
        TAILS.tail_call(&XdpContext::new(context), PLACE);
        core::arch::asm!("/* {0} */", const PLACE, options(nostack));
    }
    XDP_PASS
}

/// The kernel offers the helpers for routes and sockets only to programs with a GPL-compatible license.
#[unsafe(link_section = "license")]
#[unsafe(no_mangle)]
static LICENSE: [u8; 4] = *b"GPL\0";

#[panic_handler]
fn panic(_info: &core::panic::PanicInfo<'_>) -> ! {
    loop {}
}
