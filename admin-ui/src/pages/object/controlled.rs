//! Marks a resource that a controller owns, and links to its source.

use ballast_model::resource::Labels;
use ballast_model::spec::discovery_source::CONTROLLER;
use leptos::prelude::*;

use crate::components::{Badge, Tone};
use crate::i18n::{say, tr};

pub(super) fn mark(labels: &Labels) -> Option<AnyView> {
    let name = labels.get("ballast.lb/controller")?;
    let url = labels
        .get("ballast.lb/source-url")
        .filter(|it| it.starts_with("https://") || it.starts_with("http://"));
    let link = url.cloned().map(|href| view! { <a href=href target="_blank" rel="noreferrer">{tr!("Open the source object")}</a> });
    let text = say!("Managed by {name}", name);
    let hint = match name == CONTROLLER {
        true => tr!("Its domains and members come from container labels."),
        false => tr!("Change it in Kubernetes. The controller overwrites edits made here."),
    };
    Some(view! { <p><Badge tone=Tone::Accent text /> " " {hint} " " {link}</p> }.into_any())
}
