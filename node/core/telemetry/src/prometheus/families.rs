//! Every family of metrics, described once: `/metrics` and the manual say the same of it.
//!
//! The doc comment of a family is its help text. The table in `docs/metrics.md` is made from this list.

use super::MetricKind;

/// What `/metrics` and the manual say of a family.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FamilyDescription {
    /// Its name, which never changes.
    pub name: &'static str,
    /// What it is.
    pub kind: MetricKind,
    /// The labels of its samples, in their order; `le` of histograms is not among them.
    pub labels: &'static [&'static str],
    /// What it tells.
    pub help: &'static str,
}

/// Families that tell of one thing.
#[derive(Clone, Copy, Debug)]
pub struct FamilyGroup {
    /// What they tell of.
    pub title: &'static str,
    /// The families.
    pub families: &'static [&'static FamilyDescription],
}

macro_rules! families {
    ($GROUPS:ident: $( $title:literal { $(
        $(#[doc = $help:literal])+
        $NAME:ident = $kind:ident $name:literal [$($label:literal),*];
    )* } )*) => {
        $( $(
            $(#[doc = $help])+
            pub const $NAME: &FamilyDescription = &FamilyDescription {
                name: $name,
                kind: MetricKind::$kind,
                labels: &[$($label),*],
                help: concat!($($help),+).trim_ascii_start(),
            };
        )* )*

        pub(super) const $GROUPS: &[FamilyGroup] = &[
            $( FamilyGroup { title: $title, families: &[$($NAME),*] } ),*
        ];
    };
}

mod control;
mod traffic;

pub use control::*;
pub use traffic::*;

/// All families by topic, in the order of the manual.
pub const GROUPS: &[FamilyGroup] = &{
    let mut all = [TRAFFIC[0]; TRAFFIC.len() + CONTROL.len()];
    let (first, second) = all.split_at_mut(TRAFFIC.len());
    first.copy_from_slice(TRAFFIC);
    second.copy_from_slice(CONTROL);
    all
};
