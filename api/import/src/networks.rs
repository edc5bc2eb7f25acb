//! Sets of IP addresses.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ballast_model::Cidr;

use crate::note::{Converted, bad_value};

/// A set of addresses: sorted, disjoint and inclusive ranges, for IPv4 and for IPv6.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Networks([Vec<(u128, u128)>; 2]);

const BITS: [u32; 2] = [32, 128];

/// Reads `10.0.0.1`, `10.0.0.0/8` or `10.0.0.0/255.0.0.0`. Bits beyond the prefix are ignored.
pub(crate) fn network(text: &str) -> Converted<Cidr> {
    let (address, mask) = text.split_once('/').unwrap_or((text, ""));
    let address: IpAddr = address.parse().map_err(|_| bad_value(text))?;
    let max = if address.is_ipv4() { 32 } else { 128 };
    let length = match mask.parse::<IpAddr>() {
        Ok(IpAddr::V4(mask)) => Some(mask.to_bits().leading_ones() as u8),
        Ok(IpAddr::V6(mask)) => Some(mask.to_bits().leading_ones() as u8),
        Err(_) if mask.is_empty() => Some(max),
        Err(_) => mask.parse().ok(),
    };
    Ok(Cidr::around(address, length.filter(|it| *it <= max).ok_or_else(|| bad_value(text))?))
}

/// The largest number of `bits` bits.
fn ones(bits: u32) -> u128 {
    u128::MAX.checked_shr(128 - bits).unwrap_or(0)
}

/// The index of a network's family, and its first and last address.
fn bounds(cidr: Cidr) -> (usize, u128, u128) {
    let (family, start) = match cidr.address() {
        IpAddr::V4(address) => (0, u128::from(address.to_bits())),
        IpAddr::V6(address) => (1, address.to_bits()),
    };
    (family, start, start | ones(BITS[family].saturating_sub(cidr.prefix_length().into())))
}

impl Networks {
    /// Reads networks, and ranges such as `10.0.0.1-10.0.0.9`.
    pub(crate) fn parse<S: AsRef<str>>(list: impl IntoIterator<Item = S>) -> Converted<Self> {
        let mut set = Self::default();
        for text in list {
            let text = text.as_ref();
            let (first, last) = text.split_once('-').unwrap_or((text, text));
            let bounds = |it| network(it).map(bounds).map_err(|_| bad_value(text));
            let ((family, start, _), (other, _, end)) = (bounds(first)?, bounds(last)?);
            if family != other || end < start {
                return Err(bad_value(text));
            }
            set.0[family].push((start, end));
        }
        Ok(set.normalized())
    }

    pub(crate) fn everything() -> Self {
        Self::default().complement()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.range_count() == 0
    }

    pub(crate) fn range_count(&self) -> usize {
        self.0[0].len() + self.0[1].len()
    }

    pub(crate) fn union<'a>(sets: impl IntoIterator<Item = &'a Self>) -> Self {
        let mut all = Self::default();
        for set in sets {
            all.0[0].extend(&set.0[0]);
            all.0[1].extend(&set.0[1]);
        }
        all.normalized()
    }

    pub(crate) fn without(&self, other: &Self) -> Self {
        Self::union([&self.complement(), other]).complement()
    }

    pub(crate) fn complement(&self) -> Self {
        Self([0, 1].map(|family| {
            let (mut gaps, mut next) = (Vec::new(), Some(0));
            for &(start, end) in &self.0[family] {
                gaps.extend(next.filter(|it| *it < start).map(|it| (it, start - 1)));
                next = end.checked_add(1);
            }
            let last = ones(BITS[family]);
            gaps.extend(next.filter(|it| *it <= last).map(|it| (it, last)));
            gaps
        }))
    }

    /// The shortest list of networks that makes up the set.
    pub(crate) fn cidrs(&self) -> Vec<String> {
        let mut list = Vec::new();
        for (family, ranges) in self.0.iter().enumerate() {
            for &(first, end) in ranges {
                let mut next = Some(first);
                while let Some(start) = next.filter(|it| *it <= end) {
                    let aligned = start.trailing_zeros().min(BITS[family]);
                    let bits = (0..=aligned).rfind(|it| start | ones(*it) <= end).unwrap_or(0);
                    let address = match family {
                        0 => IpAddr::from(Ipv4Addr::from_bits(start as u32)),
                        _ => IpAddr::from(Ipv6Addr::from_bits(start)),
                    };
                    list.push(format!("{address}/{}", BITS[family] - bits));
                    next = (start | ones(bits)).checked_add(1);
                }
            }
        }
        list
    }

    /// Regular expressions for the IPv4 addresses, and whether there are IPv6 addresses too.
    pub(crate) fn ipv4_patterns(&self) -> (Vec<String>, bool) {
        let cidrs = Self([self.0[0].clone(), Vec::new()]).cidrs();
        let pattern = |cidr: Cidr| {
            let IpAddr::V4(address) = cidr.address() else { return None };
            let octets = address.octets().into_iter().zip([8u8, 16, 24, 32]).map(|(first, end)| {
                let free_bits = end.saturating_sub(cidr.prefix_length()).min(8);
                let values = (0..1u16 << free_bits).map(|it| (u16::from(first) + it).to_string());
                match free_bits {
                    0 => first.to_string(),
                    8 => r"\d+".to_owned(),
                    _ => format!("(?:{})", values.collect::<Vec<_>>().join("|")),
                }
            });
            Some(format!("^{}$", octets.collect::<Vec<_>>().join(r"\.")))
        };
        let patterns = cidrs.iter().filter_map(|it| pattern(network(it).ok()?));
        (patterns.collect(), !self.0[1].is_empty())
    }

    fn normalized(mut self) -> Self {
        for ranges in &mut self.0 {
            ranges.sort_unstable();
            ranges.dedup_by(|next, kept| {
                let touches = next.0 <= kept.1.saturating_add(1);
                if touches {
                    kept.1 = kept.1.max(next.1);
                }
                touches
            });
        }
        self
    }
}
