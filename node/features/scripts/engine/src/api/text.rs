//! The `base64` and `url` modules.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use mlua::{BorrowedBytes, LuaString, Result};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode, percent_encode};

use super::{Module, TEXT_MAX_BYTES, require_size};

/// Everything but the unreserved characters of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

pub(super) fn fill_base64(module: &Module<'_>) -> Result<()> {
    module.add_anywhere("encode", |_, _, data: LuaString| Ok(STANDARD.encode(&*input(&data)?)))?;
    module.add_anywhere("encode_url", |_, _, data: LuaString| {
        Ok(URL_SAFE_NO_PAD.encode(&*input(&data)?))
    })?;
    module.add_anywhere("decode", |lua, _, text: LuaString| {
        let text = input(&text)?;
        let text = text.strip_suffix(b"==").or_else(|| text.strip_suffix(b"=")).unwrap_or(&text);
        let data = STANDARD_NO_PAD.decode(text).or_else(|_| URL_SAFE_NO_PAD.decode(text));
        data.ok().map(|data| lua.create_string(data)).transpose()
    })
}

pub(super) fn fill_url(module: &Module<'_>) -> Result<()> {
    module.add_anywhere("encode", |_, _, text: LuaString| Ok(encode_url(&input(&text)?)))?;
    module.add_anywhere("decode", |lua, _, text: LuaString| {
        lua.create_string(percent_decode(&input(&text)?).collect::<Vec<_>>())
    })
}

/// The bytes of an argument that is processed without interruption.
pub(super) fn input(text: &LuaString) -> Result<BorrowedBytes> {
    let bytes = text.as_bytes();
    require_size("the input", bytes.len(), TEXT_MAX_BYTES)?;
    Ok(bytes)
}

pub(super) fn encode_url(text: &[u8]) -> String {
    percent_encode(text, RESERVED).to_string()
}

/// Decodes a name or value of a query string, in which `+` is a space.
pub(super) fn decode_form(text: &[u8]) -> Vec<u8> {
    let spaced: Vec<u8> = text.iter().map(|it| if *it == b'+' { b' ' } else { *it }).collect();
    percent_decode(&spaced).collect()
}
