//! Reads Java's JKS format, version 2. The `jks` crate allocates by the sizes that a file declares.
//!
//! A file has a count of entries, the entries, and a SHA-1 digest that includes the password. Keys
//! are masked with a chain of SHA-1 digests. Millrace never writes this weak format.

use aws_lc_rs::digest::{Context, SHA1_FOR_LEGACY_USE_ONLY, SHA1_OUTPUT_LEN};
use pkcs8::der::{Decode, asn1::AnyRef};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::{Purpose, Result, Store};

const CORRUPT: &str = "the JKS file is corrupt";
const PRIVATE_KEY: usize = 1;
const TRUSTED_CERTIFICATE: usize = 2;

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> Result<&'a [u8]> {
        Ok(self.0.split_off(..count).ok_or(CORRUPT)?)
    }

    fn number(&mut self, width: usize) -> Result<usize> {
        Ok(self.take(width)?.iter().fold(0, |sum, byte| sum << 8 | usize::from(*byte)))
    }

    /// The bytes after a length of `width` bytes.
    fn field(&mut self, width: usize) -> Result<&'a [u8]> {
        self.number(width).and_then(|length| self.take(length))
    }

    fn certificate(&mut self) -> Result<CertificateDer<'static>> {
        let _type_name = self.field(2)?;
        Ok(self.field(4)?.to_vec().into())
    }
}

/// As in Java, the digest is not checked without a password.
pub(super) fn read(bytes: &[u8], password: Option<&str>, purpose: Purpose<'_>) -> Result<Store> {
    let (body, stored) = bytes.split_last_chunk::<SHA1_OUTPUT_LEN>().ok_or(CORRUPT)?;
    if password.is_some_and(|it| digest(it, &[b"Mighty Aphrodite", body]) != stored) {
        return Err(format!("the password is wrong, or {CORRUPT}"));
    }
    let (mut reader, mut store) = (Reader(body), Store::default());
    let (_magic, 2) = (reader.take(4)?, reader.number(4)?) else { return Err(CORRUPT.into()) };
    let mut trusted = Vec::new();
    for _ in 0..reader.number(4)? {
        let (kind, _alias, _time) = (reader.number(4)?, reader.field(2)?, reader.take(8)?);
        match kind {
            TRUSTED_CERTIFICATE => trusted.push(reader.certificate()?),
            PRIVATE_KEY => {
                let (key, first) = (reader.field(4)?, store.certificates.len());
                for _ in 0..reader.number(4)? {
                    store.certificates.push(reader.certificate()?);
                }
                match purpose {
                    Purpose::Identity(password) => store.keys.push(unmask(key, password)?),
                    Purpose::Trust => store.certificates.truncate(first + 1),
                }
            }
            _ => return Err(CORRUPT.into()),
        }
    }
    // The chains of keys go before trusted entries.
    store.certificates.append(&mut trusted);
    Ok(store)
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
