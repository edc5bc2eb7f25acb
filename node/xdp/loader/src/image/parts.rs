//! Divides a virtual server into the parts that each need their own element in `SERVICES`.
//!
//! NAT and direct routing cannot cross address families, so each family is a part. A SNAT address must fail over together
//! with the address that the client connected to, so each traffic group that has its own SNAT addresses is a part too.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ballast_model::{Mode, VirtualServerSpec};

use super::pools::Reach;

/// The traffic group of each floating address.
pub(crate) type Groups<'a> = BTreeMap<IpAddr, &'a str>;

/// A part of a virtual server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Part {
    /// Its position among the parts. The first part of each address family comes before all others.
    pub(crate) number: usize,
    /// The address family, or `None` for both.
    pub(crate) is_ipv4: Option<bool>,
    /// The addresses that clients connect to.
    pub(crate) addresses: Vec<IpAddr>,
    /// The SNAT addresses of those clients.
    pub(crate) sources: Vec<IpAddr>,
}

impl Part {
    /// The parts of a virtual server.
    pub(crate) fn all(spec: &VirtualServerSpec, groups: &Groups<'_>) -> Vec<Self> {
        let mut parts = Vec::<Self>::new();
        for address in &spec.addresses {
            let is_ipv4 = (spec.mode != Mode::Tunnel).then_some(address.is_ipv4());
            let sources = sources(spec, *address, groups);
            match parts.iter_mut().find(|it| it.is_ipv4 == is_ipv4 && it.sources == sources) {
                Some(part) => part.addresses.push(*address),
                None => parts.push(Self { number: 0, is_ipv4, addresses: vec![*address], sources }),
            }
        }
        let mut families = BTreeSet::new();
        let (mut first, further): (Vec<_>, Vec<_>) =
            parts.into_iter().partition(|it| families.insert(it.is_ipv4));
        first.sort_by_key(|it| it.is_ipv4 != Some(true));
        let all = first.into_iter().chain(further).enumerate();
        all.map(|(number, part)| Self { number, ..part }).collect()
    }

    /// Identifies the part across processes. Released versions have only the first two.
    pub(crate) fn name(&self, uid: &str) -> String {
        match self.number {
            0 | 1 => format!("{uid}\0{}", self.number == 1),
            number => format!("{uid}\0{number}"),
        }
    }

    /// Whether an address belongs to this part's address family.
    pub(crate) fn has(&self, address: IpAddr) -> bool {
        self.is_ipv4.is_none_or(|is_ipv4| is_ipv4 == address.is_ipv4())
    }

    /// Which members this part can reach.
    pub(crate) fn reach(&self, spec: &VirtualServerSpec) -> Reach {
        match (spec.mode, self.is_ipv4) {
            (Mode::Dr, Some(is_ipv4)) => Reach::OnLink { is_ipv4 },
            (_, Some(is_ipv4)) => Reach::Family { is_ipv4 },
            (_, None) => Reach::Anywhere,
        }
    }
}

/// The SNAT addresses for the clients of `address`. Those in other traffic groups are used only if there is no other choice.
fn sources(spec: &VirtualServerSpec, address: IpAddr, groups: &Groups<'_>) -> Vec<IpAddr> {
    let listed = spec.packet_settings().source_addresses.iter().copied();
    let (own, others): (Vec<_>, Vec<_>) =
        listed.filter(|it| it.is_ipv4() == address.is_ipv4()).partition(|source| {
            groups.get(&address).zip(groups.get(source)).is_none_or(|(one, other)| one == other)
        });
    if own.is_empty() { others } else { own }
}

#[cfg(test)]
mod tests {
    use ballast_model::Protocol;

    use super::*;

    fn spec(mode: Mode, addresses: &[IpAddr]) -> VirtualServerSpec {
        let plain = VirtualServerSpec::new(Protocol::Tcp, (addresses[0], 443).into(), "pool");
        VirtualServerSpec { mode, addresses: addresses.to_vec(), ..plain }
    }

    #[test]
    fn only_tunnel_mode_serves_both_address_families_from_one_element() {
        let both = ["2001:db8::1", "192.0.2.10", "192.0.2.11"].map(|it| it.parse().unwrap());
        let reaches = |mode| {
            let spec = spec(mode, &both);
            let parts = Part::all(&spec, &Groups::new()).into_iter();
            parts.map(|part| (part.reach(&spec), part.number)).collect::<Vec<_>>()
        };
        let family = |is_ipv4| Reach::Family { is_ipv4 };
        assert_eq!(reaches(Mode::Nat), [(family(true), 0), (family(false), 1)]);
        assert_eq!(reaches(Mode::Dr)[1], (Reach::OnLink { is_ipv4: false }, 1));
        assert_eq!(reaches(Mode::Tunnel), [(Reach::Anywhere, 0)]);
    }

    #[test]
    fn clients_get_the_snat_addresses_of_their_own_traffic_group() {
        let [a, b, c, of_a, of_b] = [1, 2, 3, 11, 12].map(|last| IpAddr::from([192, 0, 2, last]));
        let groups = [(a, "a"), (of_a, "a"), (b, "b"), (of_b, "b"), (c, "c")].into();
        let mut spec = spec(Mode::Nat, &[a, b, c]);
        spec.packets.get_or_insert_default().source_addresses = vec![of_a, of_b];
        let parts = Part::all(&spec, &groups);
        let names: Vec<_> = parts.iter().map(|it| it.name("uid")).collect();
        assert_eq!(names, ["uid\0false", "uid\0true", "uid\x002"]);
        let found: Vec<_> = parts.into_iter().map(|it| (it.addresses, it.sources)).collect();
        assert_eq!(
            found,
            [(vec![a], vec![of_a]), (vec![b], vec![of_b]), (vec![c], vec![of_a, of_b])]
        );
    }
}
