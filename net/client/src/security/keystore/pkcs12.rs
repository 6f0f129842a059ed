//! Opens PKCS12 stores (RFC 7292). Bouncy Castle and NSS write them in BER, which Java reads.
//! `p12-keystore` takes only DER, so such a store is converted first.

use p12_keystore::{Pkcs12Archive, error::Error};
use pkcs8::{
    der::{Decode, oid::ObjectIdentifier},
    pkcs5::EncryptionScheme,
};

use super::{
    ber::{Element, OCTET_STRING},
    pbes1::DATA,
};

const SIGNED_DATA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.7.2");

pub(super) fn open(bytes: &[u8], password: &str) -> Result<Pkcs12Archive, Error> {
    Pkcs12Archive::from_pkcs12(bytes, password)
        .or_else(|error| open_ber(bytes, password).unwrap_or(Err(error)))
}

/// `None` if the store is not BER either.
fn open_ber(bytes: &[u8], password: &str) -> Option<Result<Pkcs12Archive, Error>> {
    let mut store = Element::parse(bytes)?;
    // The MAC covers the contents as they were written. The library checks it and then stops, if
    // the contents have a type that it does not support.
    let mut for_mac = store.clone();
    for_mac.at(&[1, 0])?.bytes = SIGNED_DATA.as_bytes().to_vec();
    match Pkcs12Archive::from_pkcs12(&for_mac.to_der()?, password).err()? {
        Error::UnsupportedContentType => store.children.truncate(2),
        error => return Some(Err(error)),
    }
    let contents = store.at(&[1, 1, 0])?;
    let mut safes = Element::parse(&contents.bytes)?;
    safes.children.iter_mut().try_for_each(|safe| convert_safe(safe, password))?;
    contents.bytes = safes.to_der()?;
    Some(Pkcs12Archive::from_pkcs12(&store.to_der()?, password))
}

/// Converts the bags in a `ContentInfo`. Those with an older encryption than PBES2 are kept.
fn convert_safe(safe: &mut Element, password: &str) -> Option<()> {
    let content = safe.at(&[1, 0])?;
    let bags = if content.tag == OCTET_STRING {
        Element::parse(&content.bytes)?
    } else {
        let scheme = EncryptionScheme::from_der(&content.at(&[1, 1])?.to_der()?).ok();
        let encrypted = content.at(&[1, 2])?;
        encrypted.join();
        // scrypt would allocate as much memory as the file declares.
        match scheme.filter(|it| it.pbes2().is_some_and(|it| it.kdf.is_pbkdf2())) {
            Some(scheme) => Element::parse(&scheme.decrypt(password, &encrypted.bytes).ok()?)?,
            None => return Some(()),
        }
    };
    *content = Element { tag: OCTET_STRING, bytes: bags.to_der()?, children: Vec::new() };
    safe.at(&[0])?.bytes = DATA.as_bytes().to_vec();
    Some(())
}
