//! PKCS8 keys with the encryption of PKCS12, such as PBE-SHA1-3DES.
//!
//! The `pkcs8` crate lacks these schemes, and `p12-keystore` decrypts only whole archives. So the
//! key goes into an archive of its own (RFC 7292, section 4).

use p12_keystore::Pkcs12Archive;
use pkcs8::{
    AlgorithmIdentifierRef,
    der::{self, Decode, Encode, Tag, TagNumber, asn1::AnyRef, oid::ObjectIdentifier},
};

pub(super) const DATA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.7.1");
const SHROUDED_KEY: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.10.1.2");
const VERSION: u8 = 3;

/// PBE-SHA1-3DES and PBE-SHA1-RC2-40.
const SCHEMES: [ObjectIdentifier; 2] = [
    ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.1.3"),
    ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.1.6"),
];

/// Whether an `EncryptedPrivateKeyInfo` has a scheme that [`decrypt`] knows.
pub(super) fn is_used_by(encrypted: &[u8]) -> bool {
    let fields = Vec::<AnyRef<'_>>::from_der(encrypted).unwrap_or_default();
    let algorithm = fields.first().and_then(|it| it.decode_as::<AlgorithmIdentifierRef<'_>>().ok());
    algorithm.is_some_and(|it| SCHEMES.contains(&it.oid))
}

/// The PKCS8 key in an `EncryptedPrivateKeyInfo`. `None` if the password is wrong.
pub(super) fn decrypt(encrypted: &[u8], password: &str) -> Option<Vec<u8>> {
    let archive = Pkcs12Archive::from_pkcs12(&archive_of(encrypted).ok()?, password).ok()?;
    Some(archive.keys.first()?.key.as_der().to_vec())
}

fn archive_of(encrypted: &[u8]) -> der::Result<Vec<u8>> {
    let tagged = |tag, contents: &[u8]| AnyRef::new(tag, contents)?.to_der();
    let typed = |kind: ObjectIdentifier, value: &[u8]| {
        let explicit = Tag::ContextSpecific { constructed: true, number: TagNumber(0) };
        tagged(Tag::Sequence, &[kind.to_der()?, tagged(explicit, value)?].concat())
    };
    let data = |item: &[u8]| typed(DATA, &tagged(Tag::OctetString, &tagged(Tag::Sequence, item)?)?);
    let contents = data(&data(&typed(SHROUDED_KEY, encrypted)?)?)?;
    tagged(Tag::Sequence, &[VERSION.to_der()?, contents].concat())
}
