//! The console's own set of components.
//!
//! A state is never told by colour alone: each has a shape and a word too.

mod badge;
mod button;
mod chart;
mod code;
mod dialog;
mod field;
mod files;
mod finder;
mod help;
mod icon;
mod list;
mod object;
mod recall;
mod state;
mod switch;
mod toast;

pub(crate) use badge::{Badge, ConditionBadge, HealthBadge, Tone};
pub(crate) use button::{Button, Look};
pub(crate) use chart::{Chart, EventList, Frame, HealthBar, MetricsHistory, Sparkline, clock_to_s};
pub(crate) use code::highlighted;
pub(crate) use dialog::{Dialog, show_while};
pub(crate) use field::{
    Fault, Labelled, SelectField, TextField, focus_first, focus_first_fault, fresh_id,
    is_focus_lost,
};
pub(crate) use files::{FileButton, TextOrFiles};
pub(crate) use finder::Finder;
pub(crate) use help::Help;
pub(crate) use icon::Icon;
pub(crate) use list::{BulkAction, Column, List, RowActions, state_badge};
pub(crate) use object::{Copyable, ObjectLink, Snippets, UsedBy, Uses};
pub(crate) use recall::recalled;
pub(crate) use state::{
    Concerns, Empty, EnglishDetail, Failure, Foreign, Loading, PageFailure, Said, Table, Why,
};
pub(crate) use switch::Switch;
pub(crate) use toast::{Toaster, Toasts, Undo};

pub(crate) use crate::kind::symbol_of;
pub(crate) use crate::symbol::Symbol;
