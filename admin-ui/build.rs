//! Lists the console's languages: English, and one for each catalog in `locales`.

use std::error::Error;
use std::path::Path;
use std::{env, fs};

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=locales");
    let mut languages = Vec::new();
    for file in fs::read_dir("locales")? {
        let file = file?;
        let file_name = file.file_name();
        let Some(tag) = file_name.to_str().and_then(|it| it.strip_suffix(".txt")) else { continue };
        let text = fs::read_to_string(file.path())?;
        let mut section = text.lines().skip_while(|line| *line != "[language]");
        let name = section.find_map(|line| line.strip_prefix("name | "));
        let name = name.ok_or_else(|| format!("locales/{tag}.txt does not name its language"))?;
        languages.push((tag.to_owned(), name.to_owned()));
    }
    languages.sort();
    languages.insert(0, ("en".to_owned(), "English".to_owned()));
    let list = Path::new(&env::var("OUT_DIR")?).join("languages.rs");
    Ok(fs::write(list, format!("&{languages:?}"))?)
}
