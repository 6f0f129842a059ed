//! The fields of an X.509 certificate, and the checks that concern one certificate alone.

use rustls::{
    CertificateError,
    crypto::aws_lc_rs::default_provider,
    pki_types::{SignatureVerificationAlgorithm, UnixTime},
};
use x509_cert::{
    attr::AttributeTypeAndValue,
    certificate::{CertificateInner, Rfc5280, Version},
    der::{
        Decode, Encode, Tag, Tagged,
        asn1::AnyRef,
        oid::db::rfc5280::{ID_KP_CLIENT_AUTH, ID_KP_SERVER_AUTH},
    },
    ext::pkix::{
        AuthorityKeyIdentifier, BasicConstraints, ExtendedKeyUsage, KeyUsage, NameConstraints,
        SubjectAltName, SubjectKeyIdentifier,
    },
    spki::AlgorithmIdentifierOwned,
};

use super::Result;

/// The attributes that RFC 2253 writes by name.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// The side of a connection that shows a certificate.
#[derive(Clone, Copy)]
pub(super) enum Usage {
    Client,
    Server,
}

#[derive(Debug)]
pub(super) struct Certificate {
    inner: CertificateInner<Rfc5280>,
    /// The bytes that the issuer has signed. Encoding `inner` again could change them.
    signed: Vec<u8>,
}

impl Certificate {
    pub(super) fn parse(der: &[u8]) -> Result<Self> {
        let parse = || -> x509_cert::der::Result<Self> {
            let inner = CertificateInner::from_der(der)?;
            let signed = Vec::<AnyRef<'_>>::from_der(der)?.first().map(Encode::to_der);
            Ok(Self { inner, signed: signed.transpose()?.unwrap_or_default() })
        };
        parse().map_err(|why| format!("a certificate is invalid: {why}"))
    }

    /// The start of its validity in Unix time.
    pub(super) fn start_s(&self) -> u64 {
        self.inner.tbs_certificate().validity().not_before.to_unix_duration().as_secs()
    }

    /// The end of its validity in Unix time.
    pub(super) fn expiry_s(&self) -> u64 {
        self.inner.tbs_certificate().validity().not_after.to_unix_duration().as_secs()
    }

    /// Checks its validity period and its extended key usage.
    pub(super) fn check_use(&self, usage: Usage, now: UnixTime) -> Result<(), rustls::Error> {
        let at = |seconds| UnixTime::since_unix_epoch(std::time::Duration::from_secs(seconds));
        let (time, not_before, not_after) = (now, at(self.start_s()), at(self.expiry_s()));
        let wanted = match usage {
            Usage::Client => ID_KP_CLIENT_AUTH,
            Usage::Server => ID_KP_SERVER_AUTH,
        };
        let usages = self.inner.tbs_certificate().get_extension::<ExtendedKeyUsage>();
        if time < not_before {
            Err(CertificateError::NotValidYetContext { time, not_before }.into())
        } else if time > not_after {
            Err(CertificateError::ExpiredContext { time, not_after }.into())
        } else if usages.is_ok_and(|it| it.is_none_or(|(_, usages)| usages.0.contains(&wanted))) {
            Ok(())
        } else {
            Err(CertificateError::InvalidPurpose.into())
        }
    }

    /// Whether it may sign certificates. Version 1 cannot say so, and never may.
    pub(super) fn is_authority(&self) -> bool {
        let fields = self.inner.tbs_certificate();
        let usage = fields.get_extension::<KeyUsage>();
        matches!(fields.get_extension::<BasicConstraints>(), Ok(Some((_, it))) if it.ca)
            && usage.is_ok_and(|it| it.is_none_or(|(_, usage)| usage.key_cert_sign()))
    }

    pub(super) fn has_name_constraints(&self) -> bool {
        !matches!(self.inner.tbs_certificate().get_extension::<NameConstraints>(), Ok(None))
    }

    /// Whether it has version 1, and therefore no extension.
    pub(super) fn is_version_1(&self) -> bool {
        let fields = self.inner.tbs_certificate();
        fields.version() == Version::V1 && fields.extensions().is_none()
    }

    pub(super) fn public_key_der(&self) -> Vec<u8> {
        self.inner.tbs_certificate().subject_public_key_info().to_der().unwrap_or_default()
    }

    pub(super) fn has_public_key(&self, der: &[u8]) -> bool {
        self.public_key_der() == der
    }

    /// Whether its key has made this signature.
    pub(super) fn has_signed(
        &self,
        algorithm: &dyn SignatureVerificationAlgorithm,
        message: &[u8],
        signature: &[u8],
    ) -> bool {
        let key = self.inner.tbs_certificate().subject_public_key_info();
        let verifies = |key| algorithm.verify_signature(key, message, signature).is_ok();
        is_algorithm(&key.algorithm, &algorithm.public_key_alg_id())
            && key.subject_public_key.as_bytes().is_some_and(verifies)
    }

    /// Whether it names `issuer` and has its signature, with an algorithm that rustls accepts.
    pub(super) fn is_signed_by(&self, issuer: &Self) -> bool {
        let Some(signature) = self.inner.signature().as_bytes() else { return false };
        let named = self.inner.tbs_certificate().signature();
        self.inner.tbs_certificate().issuer() == issuer.inner.tbs_certificate().subject()
            && named == self.inner.signature_algorithm()
            && default_provider().signature_verification_algorithms.all.iter().any(|it| {
                is_algorithm(named, &it.signature_alg_id())
                    && issuer.has_signed(*it, &self.signed, signature)
            })
    }

    pub(super) fn subject_der(&self) -> Vec<u8> {
        self.inner.tbs_certificate().subject().to_der().unwrap_or_default()
    }

    pub(super) fn issuer_der(&self) -> Vec<u8> {
        self.inner.tbs_certificate().issuer().to_der().unwrap_or_default()
    }

    /// Compares names, and key identifiers if both have one. It verifies no signature.
    pub(super) fn may_be_issued_by(&self, other: &Self) -> bool {
        let (own, other) = (self.inner.tbs_certificate(), other.inner.tbs_certificate());
        let wanted = own.get_extension::<AuthorityKeyIdentifier>().ok().flatten();
        let found = other.get_extension::<SubjectKeyIdentifier>().ok().flatten();
        let ids = wanted.and_then(|(_, it)| it.key_identifier).zip(found);
        own.issuer() == other.subject() && ids.is_none_or(|(wanted, (_, found))| wanted == found.0)
    }

    /// Whether it has no alternative names and its common name is `host`, which Java accepts.
    pub(super) fn has_only_common_name(&self, host: &str) -> bool {
        let fields = self.inner.tbs_certificate();
        let last = fields.subject().iter().map(attribute).filter(|it| it.starts_with("CN=")).last();
        matches!(fields.get_extension::<SubjectAltName>(), Ok(None))
            && last.is_some_and(|name| name.eq_ignore_ascii_case(&format!("CN={host}")))
    }

    /// The subject as Java's `X500Principal` writes it, so that the ACLs of a Kafka cluster match.
    pub(super) fn subject(&self) -> String {
        let names = self.inner.tbs_certificate().subject().iter_rdn();
        let mut parts: Vec<_> =
            names.map(|name| name.iter().map(attribute).collect::<Vec<_>>().join("+")).collect();
        parts.reverse();
        parts.join(",")
    }
}

/// `contents` is an algorithm's identifier without its tag and length, as rustls has it.
fn is_algorithm(algorithm: &AlgorithmIdentifierOwned, contents: &[u8]) -> bool {
    let der = algorithm.to_der().unwrap_or_default();
    AnyRef::from_der(&der).is_ok_and(|it| it.value() == contents)
}

fn attribute(attribute: &AttributeTypeAndValue) -> String {
    let (oid, bytes) = (attribute.oid.to_string(), attribute.value.value());
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == oid).map(|(_, keyword)| *keyword);
    let text = match attribute.value.tag() {
        Tag::PrintableString | Tag::Utf8String | Tag::Ia5String | Tag::TeletexString => {
            str::from_utf8(bytes).ok()
        }
        _ => None,
    };
    if let (Some(keyword), Some(text)) = (keyword, text) {
        return format!("{keyword}={}", escape(text));
    }
    let der = attribute.value.to_der().unwrap_or_default();
    let digits: String = der.iter().map(|byte| format!("{byte:02x}")).collect();
    format!("{}=#{digits}", keyword.unwrap_or(&oid))
}

fn escape(text: &str) -> String {
    let blanks = [' ', '\r'];
    let start = text.len() - text.trim_start_matches(blanks).len();
    let inner = start..text.trim_end_matches(blanks).len();
    let escaped = text.char_indices().map(|(at, letter)| match letter {
        '\0' => "\\00".to_owned(),
        _ if ",=+<>#;\"\\".contains(letter) || !inner.contains(&at) => format!("\\{letter}"),
        _ => letter.to_string(),
    });
    escaped.collect()
}
