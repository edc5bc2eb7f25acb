//! Maps a JSON pointer to a field of a form.

use std::iter::{Peekable, Skip};
use std::slice::from_ref;
use std::str::Split;

use ballast_model::Kind;

use super::{ENVELOPE, Field, Form, Forms, Shape};
use crate::document::escaped;

type Path<'a> = Peekable<Skip<Split<'a, char>>>;

impl Forms {
    /// The display name of the field at `pointer`, such as "Members 2, Port". `None` if the form has no such field.
    pub(crate) fn name_of(&self, kind: Kind, pointer: &str) -> Option<String> {
        let mut path = pointer.split('/').skip(1).peekable();
        let fields = match path.next_if_eq(&"spec") {
            Some(_) => self.spec(kind),
            None => self.fields(ENVELOPE),
        };
        let mut names = Vec::new();
        self.follow(fields, &mut path, &mut names)?;
        Some(names.join(", "))
    }

    fn follow(&self, fields: &[Field], path: &mut Path<'_>, names: &mut Vec<String>) -> Option<()> {
        let name = path.next()?;
        let field = fields.iter().find(|field| escaped(&field.name) == name)?;
        names.push(field.label.chosen().to_owned());
        self.follow_into(&field.shape, path, names)
    }

    fn follow_into(
        &self,
        shape: &Shape,
        path: &mut Path<'_>,
        names: &mut Vec<String>,
    ) -> Option<()> {
        if path.peek().is_none() {
            return Some(());
        }
        match self.resolve(shape) {
            Shape::List(entry) => {
                let position = path.next()?.parse::<usize>().ok()?;
                if let Some(list) = names.last_mut() {
                    list.push_str(&format!(" {}", position + 1));
                }
                self.follow_into(entry, path, names)
            }
            Shape::Object(fields) => self.follow(fields, path, names),
            Shape::Variants(variants) => {
                let found = variants.iter().find_map(|variant| {
                    let fields = match &variant.form {
                        Form::Tagged(fields) => fields.as_slice(),
                        Form::Word => return None,
                        Form::Wrapped(field) => from_ref(&**field),
                    };
                    let mut names = names.clone();
                    self.follow(fields, &mut path.clone(), &mut names).map(|()| names)
                });
                *names = found?;
                Some(())
            }
            _ => Some(()),
        }
    }
}
