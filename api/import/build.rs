//! Embeds the `[import]` section of each catalog in `admin-ui/locales`, by language tag.

use std::error::Error;
use std::path::Path;
use std::{env, fs};

const LOCALES: &str = "../../admin-ui/locales";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={LOCALES}");
    let mut languages = Vec::new();
    for file in fs::read_dir(LOCALES)? {
        let file = file?;
        let file_name = file.file_name();
        let Some(tag) = file_name.to_str().and_then(|it| it.strip_suffix(".txt")) else { continue };
        let text = fs::read_to_string(file.path())?;
        if let Some((_, rest)) = text.split_once("\n[import]\n") {
            let section = rest.split("\n[").next().unwrap_or(rest);
            languages.push((tag.to_owned(), format!("[import]\n{section}")));
        }
    }
    languages.sort();
    languages.insert(0, ("en".to_owned(), String::new()));
    let list = Path::new(&env::var("OUT_DIR")?).join("languages.rs");
    Ok(fs::write(list, format!("{languages:?}"))?)
}
