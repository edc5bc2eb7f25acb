//! Unaligned loads and stores of header fields, without byte swapping.
//!
//! Invariant: offsets are compile-time constants and within bounds.
#![allow(
    unsafe_code,
    reason = "eBPF reads any number at once, which Rust can't say of numbers that are not aligned"
)]

/// Loads 16 bits from offset `AT`.
#[inline(always)]
pub fn half<const AT: usize, const N: usize>(bytes: &[u8; N]) -> u16 {
    const { assert!(AT + 2 <= N) };
    #[cfg(target_arch = "bpf")]
    {
        let number: u64;
        // SAFETY: the assertion above proves that both bytes are within `bytes`.
        unsafe {
            core::arch::asm!("{number} = *(u16 *)({bytes} + {at})", number = out(reg) number,
                bytes = in(reg) bytes, at = const AT, options(pure, readonly, nostack));
        }
        number as u16
    }
    #[cfg(not(target_arch = "bpf"))]
    u16::from_ne_bytes([bytes[AT], bytes[AT + 1]])
}

/// Loads 32 bits from offset `AT`.
#[inline(always)]
pub fn word<const AT: usize, const N: usize>(bytes: &[u8; N]) -> u32 {
    const { assert!(AT + 4 <= N) };
    #[cfg(target_arch = "bpf")]
    {
        let number: u64;
        // SAFETY: the assertion above proves that all four bytes are within `bytes`.
        unsafe {
            core::arch::asm!("{number} = *(u32 *)({bytes} + {at})", number = out(reg) number,
                bytes = in(reg) bytes, at = const AT, options(pure, readonly, nostack));
        }
        number as u32
    }
    #[cfg(not(target_arch = "bpf"))]
    u32::from_ne_bytes([bytes[AT], bytes[AT + 1], bytes[AT + 2], bytes[AT + 3]])
}

/// Stores 16 bits at offset `AT`.
#[inline(always)]
pub fn set_half<const AT: usize, const N: usize>(bytes: &mut [u8; N], number: u16) {
    const { assert!(AT + 2 <= N) };
    #[cfg(target_arch = "bpf")]
    // SAFETY: the assertion above proves that both bytes are within `bytes`.
    unsafe {
        core::arch::asm!("*(u16 *)({bytes} + {at}) = {number}", number = in(reg) u64::from(number),
            bytes = in(reg) bytes, at = const AT, options(nostack));
    }
    #[cfg(not(target_arch = "bpf"))]
    {
        [bytes[AT], bytes[AT + 1]] = number.to_ne_bytes();
    }
}

/// Stores 32 bits at offset `AT`.
#[inline(always)]
pub fn set_word<const AT: usize, const N: usize>(bytes: &mut [u8; N], number: u32) {
    const { assert!(AT + 4 <= N) };
    #[cfg(target_arch = "bpf")]
    // SAFETY: the assertion above proves that all four bytes are within `bytes`.
    unsafe {
        core::arch::asm!("*(u32 *)({bytes} + {at}) = {number}", number = in(reg) u64::from(number),
            bytes = in(reg) bytes, at = const AT, options(nostack));
    }
    #[cfg(not(target_arch = "bpf"))]
    {
        [bytes[AT], bytes[AT + 1], bytes[AT + 2], bytes[AT + 3]] = number.to_ne_bytes();
    }
}
