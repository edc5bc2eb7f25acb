//! A frame in the kernel's XDP buffer.
//!
//! Invariant: `data` and `end` come from the XDP context, and are reloaded after every resize. Only the bytes between
//! them are ever borrowed.

use core::ptr;

use aya_ebpf::bindings::xdp_md;
use aya_ebpf::helpers::{bpf_csum_diff, bpf_xdp_adjust_head, bpf_xdp_adjust_tail};
use ballast_l4_packet::checksum::Sum;
use ballast_l4_packet::frame::Frame;

/// Maximum number of 128-byte blocks to sum, which is enough for a 9,000-byte jumbo frame.
const BLOCK_MAX_COUNT: usize = 72;

/// Adds a block of each given size whose bit is set in the remaining length.
macro_rules! for_each_size {
    ($rest:ident: $($size:literal)*) => {
        $(if $rest.left & $size != 0 {
            $rest.add::<$size>()?;
        })*
    };
}

/// A frame in the kernel's XDP buffer. `SUMS` is whether this program may compute sums over the frame's bytes.
pub struct KernelFrame<const SUMS: bool> {
    context: *mut xdp_md,
    data: usize,
    end: usize,
    /// The RX queue index, which serves as a value that the verifier cannot know.
    unknown: u32,
}

impl<const SUMS: bool> KernelFrame<SUMS> {
    /// Wraps the frame that the program was invoked for.
    #[inline(always)]
    pub fn new(context: *mut xdp_md) -> Self {
        // SAFETY: the kernel passed this pointer to the program, and it is valid while the program runs.
        let unknown = unsafe { (*context).rx_queue_index };
        let mut frame = Self { context, data: 0, end: 0, unknown };
        frame.locate();
        frame
    }

    #[inline(always)]
    fn locate(&mut self) {
        // SAFETY: the kernel passed this pointer to the program, and it is valid while the program runs.
        let (data, end) = unsafe { ((*self.context).data, (*self.context).data_end) };
        (self.data, self.end) = (data as usize, end as usize);
    }

    /// The address of `length` bytes at offset `at`, if they are within the frame.
    #[inline(always)]
    fn place(&self, at: usize, length: usize) -> Option<usize> {
        let start = barrier(self.data + at);
        if start + length > self.end {
            return None;
        }
        // SAFETY: a frame is never at address 0.
        unsafe { core::hint::assert_unchecked(start != 0) };
        Some(start)
    }
}

/// Returns `number` unchanged, but hides it from the compiler. The verifier requires an access to use the same pointer
/// that was compared with the end of the frame.
#[inline(always)]
pub fn barrier(mut number: usize) -> usize {
    // SAFETY: the assembly contains no instruction.
    unsafe {
        core::arch::asm!("/* {0} */", inout(reg) number, options(pure, nomem, nostack));
    }
    number
}

impl<const SUMS: bool> Frame for KernelFrame<SUMS> {
    #[inline(always)]
    fn interface(&self) -> u32 {
        // SAFETY: as in `locate`.
        unsafe { (*self.context).ingress_ifindex }
    }

    #[inline(always)]
    fn length(&self) -> usize {
        self.end - self.data
    }

    #[inline(always)]
    fn bytes<const N: usize>(&self, at: usize) -> Option<&[u8; N]> {
        // SAFETY: `place` has checked that the `N` bytes are within the frame, and bytes need no alignment.
        self.place(at, N).map(|start| unsafe { &*(start as *const [u8; N]) })
    }

    #[inline(always)]
    fn bytes_mut<const N: usize>(&mut self, at: usize) -> Option<&mut [u8; N]> {
        // SAFETY: as in `bytes`. `self` stays mutably borrowed for the lifetime of the reference.
        self.place(at, N).map(|start| unsafe { &mut *(start as *mut [u8; N]) })
    }

    #[inline(always)]
    fn forget_bounds_checks(&mut self) {
        self.locate();
    }

    #[inline(always)]
    fn barrier_var(&self, number: u32) -> u32 {
        let mut number = u64::from(number);
        // SAFETY: the two XORs cancel out, and affect only a register.
        unsafe {
            core::arch::asm!("{number} ^= {unknown}", "{number} ^= {unknown}",
                number = inout(reg) number, unknown = in(reg) u64::from(self.unknown),
                options(pure, nomem, nostack));
        }
        number as u32
    }

    #[inline(always)]
    fn grow_head(&mut self, by: i32) -> bool {
        // SAFETY: the context is the kernel's. `self` is mutably borrowed, so no reference into the frame exists.
        let is_done = unsafe { bpf_xdp_adjust_head(self.context, -by) } == 0;
        self.locate();
        is_done
    }

    #[inline(always)]
    fn grow_tail(&mut self, by: i32) -> bool {
        // SAFETY: as in `grow_head`.
        let is_done = unsafe { bpf_xdp_adjust_tail(self.context, by) } == 0;
        self.locate();
        is_done
    }

    #[inline(always)]
    fn sum(&self, at: usize, length: usize) -> Option<u16> {
        if !SUMS {
            return None;
        }
        let mut rest = Rest { frame: self, at, left: length, sum: 0 };
        for _ in 0..BLOCK_MAX_COUNT {
            if rest.left < 128 {
                break;
            }
            rest.add::<128>()?;
        }
        if rest.left >= 128 {
            return None;
        }
        for_each_size!(rest: 64 32 16 8 4);
        let mut sum = Sum::default().add_u32(rest.sum);
        if rest.left & 2 != 0 {
            sum = sum.add_bytes(self.bytes::<2>(rest.at)?);
            rest.at += 2;
        }
        if rest.left & 1 != 0 {
            sum = sum.add_bytes(self.bytes::<1>(rest.at)?);
        }
        Some(sum.fold())
    }
}

/// The bytes that remain to be summed, and the sum so far.
struct Rest<'a, const SUMS: bool> {
    frame: &'a KernelFrame<SUMS>,
    at: usize,
    left: usize,
    sum: u32,
}

impl<const SUMS: bool> Rest<'_, SUMS> {
    /// Adds `N` bytes, a multiple of 4.
    #[inline(always)]
    fn add<const N: usize>(&mut self) -> Option<()> {
        // Hide the offset from the verifier, which would otherwise explore each combination of block sizes separately.
        let at = self.frame.barrier_var(self.at as u32) as usize & 0x3fff;
        let bytes = self.frame.bytes::<N>(at)?;
        // SAFETY: the helper reads only the `N` borrowed bytes.
        let sum = unsafe {
            bpf_csum_diff(ptr::null_mut(), 0, bytes.as_ptr().cast_mut().cast(), N as u32, self.sum)
        };
        self.sum = u32::try_from(sum).ok()?;
        self.at = at + N;
        self.left -= N;
        Some(())
    }
}
