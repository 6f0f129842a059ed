//! The names, key and expiry of an X.509 certificate. This module verifies nothing.

use x509_cert::{
    attr::AttributeTypeAndValue,
    certificate::{CertificateInner, Rfc5280},
    der::{Decode, Encode, Tag, Tagged},
    ext::pkix::SubjectAltName,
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

pub(super) struct Certificate(CertificateInner<Rfc5280>);

impl Certificate {
    pub(super) fn parse(der: &[u8]) -> Result<Self> {
        Decode::from_der(der).map(Self).map_err(|why| format!("a certificate is invalid: {why}"))
    }

    /// The end of its validity in Unix time.
    pub(super) fn expiry_s(&self) -> u64 {
        self.0.tbs_certificate().validity().not_after.to_unix_duration().as_secs()
    }

    pub(super) fn has_public_key(&self, der: &[u8]) -> bool {
        self.0.tbs_certificate().subject_public_key_info().to_der().is_ok_and(|own| own == der)
    }

    /// Compares names only.
    pub(super) fn is_issued_by(&self, other: &Self) -> bool {
        self.0.tbs_certificate().issuer() == other.0.tbs_certificate().subject()
    }

    /// Whether it has no alternative names and its common name is `host`, which Java accepts.
    pub(super) fn has_only_common_name(&self, host: &str) -> bool {
        let fields = self.0.tbs_certificate();
        let last = fields.subject().iter().map(attribute).filter(|it| it.starts_with("CN=")).last();
        matches!(fields.get_extension::<SubjectAltName>(), Ok(None))
            && last.is_some_and(|name| name.eq_ignore_ascii_case(&format!("CN={host}")))
    }

    /// The subject as Java's `X500Principal` writes it, so that the ACLs of a Kafka cluster match.
    pub(super) fn subject(&self) -> String {
        let names = self.0.tbs_certificate().subject().iter_rdn();
        let mut parts: Vec<_> =
            names.map(|name| name.iter().map(attribute).collect::<Vec<_>>().join("+")).collect();
        parts.reverse();
        parts.join(",")
    }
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
