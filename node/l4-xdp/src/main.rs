//! The program that the kernel runs for each frame: what `ballast_l4_packet` decides, with the kernel's maps and helpers.
//!
//! Invariant: no decision is made here.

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
use crate::maps::{EXPLAINED, NOTE, Note, TAILS};
use crate::world::Kernel;

/// Each of these is a program of its own: by name, whether it leaves traces, whether it adds up bytes, and who decides.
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

/// The entry. While the gate is off, the kernel patches its tail call out.
#[unsafe(no_mangle)]
#[unsafe(link_section = "xdp")]
extern "C" fn ballast(context: *mut xdp_md) -> u32 {
    go_on::<{ tail::GATE }>(context);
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
        Next::Forward => go_on::<{ tail::FORWARD }>(context),
        Next::Scan => go_on::<{ tail::SCAN }>(context),
        Next::Drop => XDP_DROP,
    }
}

/// The fast path. What that leaves takes the slow path.
#[inline(always)]
fn forward(context: *mut xdp_md) -> u32 {
    let world = Kernel::<true, false>::new(context);
    let verdict = shortcut(&mut KernelFrame::new(context), &world);
    // SAFETY: it is a variable of this function. The compiler would fetch it from the stack after each look-up.
    let context = unsafe { (&raw const context).read_volatile() };
    match verdict {
        Some(verdict) => act::<true>(context, verdict),
        None => go_on::<{ tail::RECEIVE }>(context),
    }
}

programs! {
    ballast_receive(true, false) = ballast_l4_packet::receive;
    ballast_fragment(true, true) = ballast_l4_packet::part;
    ballast_error(true, true) = ballast_l4_packet::error;
    ballast_relay(true, true) = ballast_l4_packet::relay;
    ballast_too_big(true, true) = too_big;
    ballast_question(true, false) = ballast_l4_packet::question;
    ballast_answer(true, false) = ballast_l4_packet::answer;
    ballast_spliced(true, false) = ballast_l4_packet::spliced;
    ballast_select(true, false) = ballast_l4_packet::select;
    ballast_reject(true, true) = reject;
    ballast_oversized(true, false) = oversized;
    ballast_virtual_mac(true, false) = ballast_l4_packet::virtual_mac;
    ballast_explain(false, false) = explain;
}

/// Tells the sender of a packet what would fit, as the part of the program before this one has noted.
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

/// Explaining has no tail calls, so it selects a member before the slow path can ask for one.
#[inline(always)]
fn explain<W: World>(frame: &mut W::Frame, world: &W) -> Verdict {
    ballast_l4_packet::select(frame, world);
    frame.forget_checks();
    match ballast_l4_packet::receive(frame, world) {
        Verdict { fate: Fate::Select, .. } => Drop::NoMember.into(),
        verdict => verdict,
    }
}

/// What the previous part of the XDP program noted.
#[inline(always)]
fn note() -> Option<Note> {
    // SAFETY: only this CPU writes its element.
    NOTE.get_ptr(0).map(|note| unsafe { *note })
}

/// Carries a verdict out.
#[inline(always)]
fn act<const LIVE: bool>(context: *mut xdp_md, verdict: Verdict) -> u32 {
    let (told, action) = match verdict.fate {
        Fate::Pass => (verdict::PASSED, XDP_PASS),
        Fate::Drop => (verdict::DROPPED, XDP_DROP),
        Fate::Take => (verdict::SENT, XDP_DROP),
        Fate::Send => {
            // SAFETY: the pointer is the kernel's.
            let is_back = unsafe { (*context).ingress_ifindex } == verdict.detail;
            // SAFETY: it takes two numbers.
            let redirect = || unsafe { bpf_redirect(verdict.detail, 0) as u32 };
            (verdict::SENT, if is_back || !LIVE { XDP_TX } else { redirect() })
        }
        next if LIVE => {
            if matches!(next, Fate::TooBig | Fate::Reject | Fate::Oversized)
                && let Some(note) = NOTE.get_ptr_mut(0)
            {
                // SAFETY: only this CPU writes its element.
                unsafe { *note = Note { detail: verdict.detail, service: verdict.service } };
            }
            return go_on_by(context, next);
        }
        // Who asks wants to know whose packet it is, which the entry has found out.
        Fate::TooBig | Fate::Reject => (verdict::DROPPED, XDP_DROP),
        Fate::Error | Fate::Relay => (verdict::PASSED, XDP_PASS),
        _ => (verdict::SENT, XDP_TX),
    };
    if !LIVE && let Some(explained) = EXPLAINED.get_ptr_mut(0) {
        // SAFETY: only this CPU writes its element.
        unsafe { (*explained).verdict = told };
        if verdict.fate == Fate::TooBig {
            // SAFETY: the same.
            unsafe { (*explained).reason = Drop::TooBig as u32 };
        }
    }
    action
}

/// Goes on in the part of the program that decides.
#[inline(always)]
fn go_on_by(context: *mut xdp_md, next: Fate) -> u32 {
    match next {
        Fate::Part => go_on::<{ tail::FRAGMENT }>(context),
        Fate::Error => go_on::<{ tail::ERROR }>(context),
        Fate::TooBig => go_on::<{ tail::TOO_BIG }>(context),
        Fate::Relay => go_on::<{ tail::RELAY }>(context),
        Fate::Question => go_on::<{ tail::QUESTION }>(context),
        Fate::Answer => go_on::<{ tail::ANSWER }>(context),
        Fate::Select => go_on::<{ tail::SELECT }>(context),
        Fate::Reject => go_on::<{ tail::REJECT }>(context),
        Fate::Oversized => go_on::<{ tail::OVERSIZED }>(context),
        Fate::VirtualMac => go_on::<{ tail::VIRTUAL_MAC }>(context),
        _ => go_on::<{ tail::SPLICED }>(context),
    }
}

/// Goes on in a part of the program. It comes back where the node has not entered that part.
#[inline(always)]
fn go_on<const PLACE: u32>(context: *mut xdp_md) -> u32 {
    // SAFETY: nothing is left behind that would have to be dropped, and no instruction stands in the second line. It keeps
    // the compiler from joining the calls: the kernel makes a direct jump only of a call that has one place.
    unsafe {
        TAILS.tail_call(&XdpContext::new(context), PLACE);
        core::arch::asm!("/* {0} */", const PLACE, options(nostack));
    }
    XDP_PASS
}

/// The kernel lends routes and sockets to programs under this licence alone.
#[unsafe(link_section = "license")]
#[unsafe(no_mangle)]
static LICENSE: [u8; 4] = *b"GPL\0";

#[panic_handler]
fn panic(_info: &core::panic::PanicInfo<'_>) -> ! {
    loop {}
}
