//! The `crypto` module.

use aws_lc_rs::{digest, hmac, rand};
use md5::{Digest as _, Md5};
use mlua::{Error, Lua, LuaString, Result};
use subtle::ConstantTimeEq as _;

use super::text::input;
use super::{ALL, Module, require};

pub(super) fn fill(module: &Module<'_>) -> Result<()> {
    module.add_anywhere("hash", |lua, _, (algorithm, data): (String, LuaString)| {
        let data = input(&data)?;
        if algorithm == "md5" {
            return lua.create_string(Md5::digest(&*data));
        }
        lua.create_string(digest::digest(named(&algorithm)?.digest_algorithm(), &data))
    })?;
    module.add_anywhere(
        "hmac",
        |lua, _, (algorithm, key, data): (String, LuaString, LuaString)| {
            sign(lua, &algorithm, &input(&key)?, &data)
        },
    )?;
    // Not at the top level, which is checked without the secret.
    module.add("sign", ALL, |lua, scope, (algorithm, data): (String, LuaString)| {
        let secret = scope.program.bindings.secret.as_ref();
        let secret = secret.ok_or_else(|| Error::runtime("the script has no secret; set one"))?;
        sign(lua, &algorithm, secret, &data)
    })?;
    module.add_anywhere("equal", |_, _, (one, other): (LuaString, LuaString)| {
        Ok(bool::from(input(&one)?.ct_eq(&input(&other)?)))
    })?;
    module.add_anywhere("hex", |_, _, data: LuaString| {
        Ok(ballast_model::hex::encode(&*input(&data)?))
    })?;
    module.add_anywhere("random", |lua, _, count: usize| {
        require(count <= 1_024, || "the count exceeds 1,024 bytes".to_owned())?;
        let mut bytes = vec![0; count];
        rand::fill(&mut bytes).map_err(Error::runtime)?;
        lua.create_string(bytes)
    })
}

fn sign(lua: &Lua, algorithm: &str, key: &[u8], data: &LuaString) -> Result<LuaString> {
    lua.create_string(hmac::sign(&hmac::Key::new(named(algorithm)?, key), &input(data)?))
}

fn named(algorithm: &str) -> Result<hmac::Algorithm> {
    match algorithm {
        "sha1" => Ok(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY),
        "sha256" => Ok(hmac::HMAC_SHA256),
        "sha384" => Ok(hmac::HMAC_SHA384),
        "sha512" => Ok(hmac::HMAC_SHA512),
        _ => Err(Error::runtime("the algorithm must be sha1, sha256, sha384 or sha512")),
    }
}
