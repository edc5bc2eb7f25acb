//! A frame in the kernel's memory.
//!
//! Invariant: `data` and `end` are the kernel's, read again after each change of the frame's size; what lies between them, and
//! nothing else, is lent.

use core::ptr;

use aya_ebpf::bindings::xdp_md;
use aya_ebpf::helpers::{bpf_csum_diff, bpf_xdp_adjust_head, bpf_xdp_adjust_tail};
use ballast_l4_packet::checksum::Sum;
use ballast_l4_packet::frame::Frame;

/// Blocks of 128 bytes that are added up at most: more than frames of 9,000 bytes have.
const BLOCK_MAX_COUNT: usize = 72;

/// Adds what is left, where it has that much.
macro_rules! for_each_size {
    ($rest:ident: $($size:literal)*) => {
        $(if $rest.left & $size != 0 {
            $rest.add::<$size>()?;
        })*
    };
}

/// A frame in the kernel's memory. `SUMS` says whether there is time to add up its bytes.
pub struct KernelFrame<const SUMS: bool> {
    context: *mut xdp_md,
    data: usize,
    end: usize,
    /// A number that the verifier does not know: of the queue that the frame came by.
    unknown: u32,
}

impl<const SUMS: bool> KernelFrame<SUMS> {
    /// The frame that the program was called for.
    #[inline(always)]
    pub fn new(context: *mut xdp_md) -> Self {
        // SAFETY: the kernel gave this pointer to the program, for as long as it runs.
        let unknown = unsafe { (*context).rx_queue_index };
        let mut frame = Self { context, data: 0, end: 0, unknown };
        frame.locate();
        frame
    }

    #[inline(always)]
    fn locate(&mut self) {
        // SAFETY: the kernel gave this pointer to the program, for as long as it runs.
        let (data, end) = unsafe { ((*self.context).data, (*self.context).data_end) };
        (self.data, self.end) = (data as usize, end as usize);
    }

    /// Where `length` bytes from `at` on lie, if the frame has them.
    #[inline(always)]
    fn place(&self, at: usize, length: usize) -> Option<usize> {
        let start = same(self.data + at);
        if start + length > self.end {
            return None;
        }
        // SAFETY: no frame lies at the very start of memory.
        unsafe { core::hint::assert_unchecked(start != 0) };
        Some(start)
    }
}

/// The number as it is, which the compiler does not know: the verifier wants the very pointer used that was compared with the
/// frame's end.
#[inline(always)]
pub fn same(mut number: usize) -> usize {
    // SAFETY: no instruction stands there.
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
        // SAFETY: `place` has found as many bytes inside of the frame, and bytes need no alignment.
        self.place(at, N).map(|start| unsafe { &*(start as *const [u8; N]) })
    }

    #[inline(always)]
    fn bytes_mut<const N: usize>(&mut self, at: usize) -> Option<&mut [u8; N]> {
        // SAFETY: as in `bytes`; `self` is borrowed for as long as they are lent.
        self.place(at, N).map(|start| unsafe { &mut *(start as *mut [u8; N]) })
    }

    #[inline(always)]
    fn forget_checks(&mut self) {
        self.locate();
    }

    #[inline(always)]
    fn veiled(&self, number: u32) -> u32 {
        let mut number = u64::from(number);
        // SAFETY: it changes a number, and back.
        unsafe {
            core::arch::asm!("{number} ^= {unknown}", "{number} ^= {unknown}",
                number = inout(reg) number, unknown = in(reg) u64::from(self.unknown),
                options(pure, nomem, nostack));
        }
        number as u32
    }

    #[inline(always)]
    fn grow_head(&mut self, by: i32) -> bool {
        // SAFETY: the pointer is the kernel's; nothing of the frame is lent while `self` is borrowed.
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

/// What is still to be added up.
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
        // Places look alike to the verifier, or it would follow each way through the sizes by itself.
        let at = self.frame.veiled(self.at as u32) as usize & 0x3fff;
        let bytes = self.frame.bytes::<N>(at)?;
        // SAFETY: it reads the `N` bytes that are lent.
        let sum = unsafe {
            bpf_csum_diff(ptr::null_mut(), 0, bytes.as_ptr().cast_mut().cast(), N as u32, self.sum)
        };
        self.sum = u32::try_from(sum).ok()?;
        self.at = at + N;
        self.left -= N;
        Some(())
    }
}
