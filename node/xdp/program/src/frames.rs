//! Copies frames into `FRAMES`, for the node to send what XDP can't.
//!
//! Invariant: a record has a whole frame, or is discarded.

use aya_ebpf::bindings::xdp_md;
use aya_ebpf::helpers::bpf_xdp_load_bytes;
use ballast_l4_packet::layout::{FrameEvent, frame_event};

use crate::frame::barrier;
use crate::maps::FRAMES;

/// The verifier needs the size of a record to be constant. `N` is a power of two.
#[repr(C)]
struct Record<const N: usize> {
    event: FrameEvent,
    bytes: [u8; N],
}

/// Copies the frame, whose length `event` has; false where there is no room.
#[inline(always)]
pub fn copy(context: *mut xdp_md, event: FrameEvent) -> bool {
    if event.kind == frame_event::SYN_ACK {
        copy_into::<256>(context, event)
    } else if event.length <= 2_048 {
        copy_into::<2_048>(context, event)
    } else {
        copy_into::<16_384>(context, event)
    }
}

#[inline(always)]
fn copy_into<const N: usize>(context: *mut xdp_md, event: FrameEvent) -> bool {
    if event.length as usize > N {
        return false;
    }
    let Some(mut record) = FRAMES.reserve_untyped::<Record<N>>(0) else { return false };
    let start = record.as_mut_ptr();
    // SAFETY: the record was reserved for this type, and has room for `length` bytes.
    let is_copied = unsafe {
        (*start).event = event;
        // Linux 6.1 forgets the bounds of a number that was on the stack meanwhile.
        let length = (barrier((event.length as usize).wrapping_sub(1)) % N + 1) as u32;
        bpf_xdp_load_bytes(context, 0, (&raw mut (*start).bytes).cast(), length) == 0
    };
    if is_copied {
        record.submit(0);
    } else {
        record.discard(0);
    }
    is_copied
}
