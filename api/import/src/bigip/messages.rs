//! Header changes and fixed responses.

use serde_json::json;

use super::irule::Flow;
use super::values::unsupported;
use crate::context::Context;
use crate::directive::is_in;
use crate::note::Converted;
use crate::policy::{Edit, Expr, Side, Step, edit_header};

impl Flow<'_, '_> {
    pub(super) fn edit(
        &mut self,
        cx: &mut Context<'_>,
        step: &Step,
        (side, verb): (Side, &str),
        arguments: &[Expr],
    ) -> Converted {
        let edit = match (verb, arguments) {
            ("remove", [name]) => {
                return self.header(cx, step, (side, name.start(), &Edit::Remove));
            }
            ("insert", [_, _, ..]) => Edit::Add,
            ("replace", [_, _, ..]) => Edit::Set,
            _ => return Err(unsupported(&format!("HTTP::header {verb}"))),
        };
        arguments.as_chunks().0.iter().try_for_each(|[name, value]| {
            self.header(cx, step, (side, name.start(), &edit(value.clone())))
        })
    }

    pub(super) fn header(
        &mut self,
        cx: &mut Context<'_>,
        step: &Step,
        (side, name, edit): (Side, &str, &Edit),
    ) -> Converted {
        let value = if let Edit::Set(value) | Edit::Add(value) = edit {
            value.clone()
        } else {
            Expr::default()
        };
        let is_host = side == Side::Request && name.eq_ignore_ascii_case("host");
        if is_host && value.parts().is_empty() {
            return Err(crate::note::no_equivalent("HTTP::header remove Host"));
        } else if is_host {
            value.unknown().or(step.when.unknown()).cloned().map_or(Ok(()), Err)?;
        } else {
            self.rules.header(cx, step, (side, name, edit))?;
        }
        if side == Side::Request {
            self.request.set_header(&step.when, name, value);
        }
        Ok(())
    }

    pub(super) fn respond(
        &mut self,
        cx: &mut Context<'_>,
        step: &Step,
        status: u16,
        arguments: &[Expr],
    ) -> Converted {
        let arguments: Vec<_> =
            arguments.iter().filter(|it| !is_in("noserver -reset", it.start())).collect();
        let (mut body, mut respond, mut location) = (json!({}), json!({ "status": status }), None);
        for [name, value] in arguments.as_chunks().0 {
            match name.start().to_ascii_lowercase().as_str() {
                "content" => {
                    respond["body"] = json!(value.constant().ok_or_else(|| note!(
                        "The body of a fixed response cannot contain variables."
                    ))?);
                }
                "content-type" => respond["content_type"] = json!(value.constant()),
                "location" => location = Some(*value),
                "-version" => {}
                _ => edit_header(
                    cx,
                    &mut self.rules,
                    step,
                    &mut body,
                    (Side::Response, name.start(), &Edit::Add(Expr::clone(value))),
                )?,
            }
        }
        if let Some(target) = location {
            return self.rules.redirect(cx, step, (&self.request, status), target, &body);
        }
        if respond["body"].is_string() && respond["content_type"].is_null() {
            respond["content_type"] = json!("text/html");
        }
        body["action"] = json!({ "respond": respond });
        if (400..500).contains(&status) {
            self.rules.restrict(cx, step, body);
        } else {
            self.rules.push(cx, step, body);
        }
        Ok(())
    }
}
