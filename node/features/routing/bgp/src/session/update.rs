//! Builds the UPDATE message for one host route.

use std::net::IpAddr;

use rustbgpd_wire::{
    Afi, AsPath, AsPathSegment, EncodeError, Ipv4NlriEntry, Ipv4Prefix, Ipv4UnicastMode,
    Ipv6Prefix, LargeCommunity, MpReachNlri, MpUnreachNlri, NlriEntry, Origin, PathAttribute,
    Prefix, Safi, UpdateMessage,
};

use super::Parameters;
use crate::route::Attributes;

/// Announces `address` with `attributes`, or withdraws it without.
pub(super) fn build(
    parameters: &Parameters,
    has_four_byte_asns: bool,
    address: IpAddr,
    attributes: Option<&Attributes>,
) -> Result<UpdateMessage, EncodeError> {
    let mut path = attributes.map(|it| path_attributes(parameters, it)).unwrap_or_default();
    let (mut announced, mut withdrawn) = (Vec::new(), Vec::new());
    match address {
        IpAddr::V4(address) => {
            let list = if attributes.is_some() { &mut announced } else { &mut withdrawn };
            list.push(Ipv4NlriEntry { path_id: 0, prefix: Ipv4Prefix::new(address, 32) });
        }
        IpAddr::V6(address) => {
            let entries =
                vec![NlriEntry { path_id: 0, prefix: Prefix::V6(Ipv6Prefix::new(address, 128)) }];
            // RFC 7606 §5.1: these attributes come first.
            path.insert(
                0,
                if attributes.is_some() {
                    reach(parameters.local_address, entries)
                } else {
                    unreach(entries)
                },
            );
        }
    }
    UpdateMessage::try_build(
        &announced,
        &withdrawn,
        &path,
        has_four_byte_asns,
        false,
        Ipv4UnicastMode::Body,
    )
}

fn path_attributes(parameters: &Parameters, attributes: &Attributes) -> Vec<PathAttribute> {
    let own = AsPathSegment::AsSequence(vec![
        parameters.local_asn;
        1 + usize::from(attributes.prepend_count)
    ]);
    // RFC 4271 §5.1.2: an originated route has an empty path toward internal peers.
    let segments = if parameters.is_internal() { Vec::new() } else { vec![own] };
    let mut path =
        vec![PathAttribute::Origin(Origin::Igp), PathAttribute::AsPath(AsPath { segments })];
    if let IpAddr::V4(next_hop) = parameters.local_address {
        path.push(PathAttribute::NextHop(next_hop));
    }
    path.extend(attributes.med.map(PathAttribute::Med));
    if parameters.is_internal() {
        path.push(PathAttribute::LocalPref(attributes.local_preference));
    }
    if !attributes.communities.is_empty() {
        path.push(PathAttribute::Communities(attributes.communities.clone()));
    }
    if !attributes.large_communities.is_empty() {
        let large =
            attributes.large_communities.iter().map(|it| LargeCommunity::new(it[0], it[1], it[2]));
        path.push(PathAttribute::LargeCommunities(large.collect()));
    }
    path
}

fn reach(next_hop: IpAddr, announced: Vec<NlriEntry>) -> PathAttribute {
    PathAttribute::MpReachNlri(Box::new(MpReachNlri {
        afi: Afi::Ipv6,
        safi: Safi::Unicast,
        next_hop,
        link_local_next_hop: None,
        announced,
        flowspec_announced: Vec::new(),
        evpn_announced: Vec::new(),
        bgpls_announced: Vec::new(),
        vpn_announced: Vec::new(),
        labeled_announced: Vec::new(),
        rtc_announced: Vec::new(),
    }))
}

fn unreach(withdrawn: Vec<NlriEntry>) -> PathAttribute {
    PathAttribute::MpUnreachNlri(Box::new(MpUnreachNlri {
        afi: Afi::Ipv6,
        safi: Safi::Unicast,
        withdrawn,
        flowspec_withdrawn: Vec::new(),
        evpn_withdrawn: Vec::new(),
        bgpls_withdrawn: Vec::new(),
        vpn_withdrawn: Vec::new(),
        labeled_withdrawn: Vec::new(),
        rtc_withdrawn: Vec::new(),
    }))
}
