//! Reads Java's JKS format, version 2. The `jks` crate allocates by the sizes that a file declares.
//!
//! A file has a count of entries, the entries, and a SHA-1 digest that includes the password. Keys
//! are masked with a chain of SHA-1 digests. Millrace never writes this weak format.

use aws_lc_rs::digest::{Context, SHA1_FOR_LEGACY_USE_ONLY, SHA1_OUTPUT_LEN};
use millrace_base::fields::Fields;
use pkcs8::der::{Decode, asn1::AnyRef};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::{Purpose, Result, Store};

const CORRUPT: &str = "the JKS file is corrupt";
const PRIVATE_KEY: u32 = 1;
const TRUSTED_CERTIFICATE: u32 = 2;

enum Entry<'a> {
    Trusted(CertificateDer<'static>),
    /// A masked private key and its certificate chain.
    Key(&'a [u8], Vec<CertificateDer<'static>>),
}

/// As in Java, the digest is not checked without a password.
pub(super) fn read(bytes: &[u8], password: Option<&str>, purpose: Purpose<'_>) -> Result<Store> {
    let (body, stored) = bytes.split_last_chunk::<SHA1_OUTPUT_LEN>().ok_or(CORRUPT)?;
    if password.is_some_and(|it| digest(it, &[b"Mighty Aphrodite", body]) != stored) {
        return Err(format!("the password is wrong, or {CORRUPT}"));
    }
    let mut fields = Fields::new(body);
    let (Some(_magic), Some(2), Some(count)) = (fields.u32(), fields.u32(), fields.u32()) else {
        return Err(CORRUPT.into());
    };
    let (mut store, mut trusted) = (Store::default(), Vec::new());
    for _ in 0..count {
        match entry(&mut fields).ok_or(CORRUPT)? {
            Entry::Trusted(certificate) => trusted.push(certificate),
            Entry::Key(key, mut chain) => {
                match purpose {
                    Purpose::Identity(password) => store.keys.push(unmask(key, password)?),
                    Purpose::Trust => chain.truncate(1),
                }
                store.certificates.append(&mut chain);
            }
        }
    }
    // The chains of keys go before trusted entries.
    store.certificates.append(&mut trusted);
    Ok(store)
}

fn entry<'a>(fields: &mut Fields<'a>) -> Option<Entry<'a>> {
    let (kind, _alias, _time) = (fields.u32()?, name(fields)?, fields.bytes(8)?);
    match kind {
        TRUSTED_CERTIFICATE => certificate(fields).map(Entry::Trusted),
        PRIVATE_KEY => {
            let key = data(fields)?;
            let chain = (0..fields.u32()?).map(|_| certificate(fields));
            Some(Entry::Key(key, chain.collect::<Option<_>>()?))
        }
        _ => None,
    }
}

fn certificate(fields: &mut Fields<'_>) -> Option<CertificateDer<'static>> {
    let _type_name = name(fields)?;
    Some(data(fields)?.to_vec().into())
}

/// Reads the bytes after a length of two bytes.
fn name<'a>(fields: &mut Fields<'a>) -> Option<&'a [u8]> {
    let length = fields.u16()?;
    fields.bytes(length.into())
}

/// Reads the bytes after a length of four bytes.
fn data<'a>(fields: &mut Fields<'a>) -> Option<&'a [u8]> {
    let length = fields.u32()?;
    fields.bytes(length.try_into().ok()?)
}

fn unmask(der: &[u8], password: &str) -> Result<PrivateKeyDer<'static>> {
    let fields = Vec::<AnyRef<'_>>::from_der(der).map_err(|_| CORRUPT)?;
    let [_algorithm, data] = fields[..] else { return Err(CORRUPT.into()) };
    let (salt, rest) = data.value().split_at_checked(SHA1_OUTPUT_LEN).ok_or(CORRUPT)?;
    let (masked, stored) = rest.split_last_chunk::<SHA1_OUTPUT_LEN>().ok_or(CORRUPT)?;
    let masks = std::iter::successors(Some(salt.to_vec()), |last| Some(digest(password, &[last])));
    let key: Vec<u8> = masked.iter().zip(masks.skip(1).flatten()).map(|(a, b)| a ^ b).collect();
    match digest(password, &[&key]) == stored {
        true => Ok(PrivateKeyDer::Pkcs8(key.into())),
        false => Err("ssl.key.password is missing or wrong".into()),
    }
}

fn digest(password: &str, parts: &[&[u8]]) -> Vec<u8> {
    let mut context = Context::new(&SHA1_FOR_LEGACY_USE_ONLY);
    password.encode_utf16().for_each(|unit| context.update(&unit.to_be_bytes()));
    parts.iter().for_each(|part| context.update(part));
    context.finish().as_ref().to_vec()
}
