//! Key stores and trust stores in PEM, PKCS12 and JKS.
//!
//! The contents decide the format, whatever `ssl.keystore.type` says: `keytool` writes PKCS12 into
//! files that are called `.jks`, and Java reads them under either type.

mod ber;
mod jks;
mod pbes1;
mod pem;
mod pkcs12;

use millrace_base::types::lean::LeanSort;
use rustls::{
    crypto::aws_lc_rs::sign::any_supported_type,
    pki_types::{CertificateDer, PrivateKeyDer, UnixTime},
    sign::CertifiedKey,
};

use super::{Result, Settings, certificate::Certificate, settings::read_file};

/// The settings that name files with private keys.
pub(super) const KEY_FILES: [&str; 2] = ["ssl.keystore.location", "ssl.key.location"];
/// The settings that name files with trusted certificates.
pub const TRUST_FILES: [&str; 2] = ["ssl.truststore.location", "ssl.ca.location"];

/// The keys and certificates of a store.
#[derive(Default)]
pub(crate) struct Store {
    keys: Vec<PrivateKeyDer<'static>>,
    certificates: Vec<CertificateDer<'static>>,
}

/// What to read of a store.
#[derive(Clone, Copy)]
enum Purpose<'a> {
    /// Keys and their chains, with the password of the keys.
    Identity(&'a str),
    /// Trusted certificates. As in Java, the issuers in the chain of a key are not among them.
    Trust,
}

impl Store {
    /// The first private key with its certificate chain. `None` if no setting names a key store.
    pub(crate) fn identity(settings: &Settings) -> Result<Option<Self>> {
        let password = settings.get("ssl.keystore.password");
        let purpose =
            Purpose::Identity(settings.get("ssl.key.password").or(password).unwrap_or(""));
        let texts = ["ssl.keystore.key", "ssl.keystore.certificate.chain"];
        let files = [KEY_FILES[0], KEY_FILES[1], "ssl.certificate.location"];
        Self::collect(settings, &texts, &files, password, purpose)?.map(Self::chain).transpose()
    }

    /// The trusted certificates. `None` if no setting names a trust store.
    pub(crate) fn trusted(settings: &Settings) -> Result<Option<Self>> {
        let (texts, password) = (["ssl.truststore.certificates"], "ssl.truststore.password");
        match Self::collect(settings, &texts, &TRUST_FILES, settings.get(password), Purpose::Trust)?
        {
            Some(store) if store.certificates.is_empty() => {
                Err("the trust store has no certificate".into())
            }
            store => Ok(store),
        }
    }

    fn collect(
        settings: &Settings,
        texts: &[&str],
        files: &[&str],
        password: Option<&str>,
        purpose: Purpose<'_>,
    ) -> Result<Option<Self>> {
        let is_set = |name: &&&str| settings.get(name).is_some();
        if let (Some(text), Some(file)) = (texts.iter().find(is_set), files.iter().find(is_set)) {
            return Err(format!("both {text} and {file} are set; remove one"));
        }
        let mut all: Option<Self> = None;
        for name in texts.iter().chain(files) {
            let Some(value) = settings.get(name) else { continue };
            let part = match texts.contains(name) {
                true => pem::read(value, purpose).map_err(|why| format!("{name}: {why}")),
                false if value.contains("-----") => Err(format!("{name} needs a path, not PEM")),
                false => read_file(value)
                    .and_then(|bytes| Self::decode(&bytes, password, purpose))
                    .map_err(|why| format!("{name}={value}: {why}")),
            }?;
            let all = all.get_or_insert_default();
            all.keys.extend(part.keys);
            all.certificates.extend(part.certificates);
        }
        Ok(all)
    }

    fn decode(bytes: &[u8], password: Option<&str>, purpose: Purpose<'_>) -> Result<Self> {
        match bytes {
            [0xfe, 0xed, 0xfe, 0xed, ..] => jks::read(bytes, password, purpose),
            [0x30, 0x80..=0x84, ..] if Certificate::parse(bytes).is_ok() => {
                Ok(Self { keys: Vec::new(), certificates: vec![bytes.to_vec().into()] })
            }
            [0x30, 0x80..=0x84, ..] => Self::pkcs12(bytes, password.unwrap_or(""), purpose),
            _ => pem::read_file(bytes, purpose),
        }
    }

    fn pkcs12(bytes: &[u8], password: &str, purpose: Purpose<'_>) -> Result<Self> {
        let mut archive = pkcs12::open(bytes, password).map_err(|error| {
            format!("the password is wrong, or this is not a valid PKCS12 file ({error})")
        })?;
        if matches!(purpose, Purpose::Trust) && !archive.keys.is_empty() {
            archive.keys.clear();
            archive.certs.retain(|bag| bag.trusted || bag.local_key_id.is_some());
        }
        // The chains of keys go before trusted entries.
        archive.certs.lean_sort_by_key(|bag| bag.trusted && bag.local_key_id.is_none());
        let keys = archive.keys.iter().map(|bag| bag.key.as_der().to_vec().into());
        let certificates = archive.certs.iter().map(|bag| bag.cert.as_der().to_vec().into());
        Ok(Self {
            keys: keys.map(PrivateKeyDer::Pkcs8).collect(),
            certificates: certificates.collect(),
        })
    }

    /// Keeps the first key, its certificate and that certificate's issuers, in this order.
    ///
    /// A store may also hold older certificates with the same name or key. The signature decides
    /// between them, then the expiry, and then the order of the store.
    fn chain(mut self) -> Result<Self> {
        self.keys.truncate(1);
        let key = self.certified_key()?.key;
        let parse = |der: CertificateDer<'static>| Ok((Certificate::parse(&der)?, der));
        let mut rest: Vec<_> = self.certificates.drain(..).map(parse).collect::<Result<_>>()?;
        let public = key.public_key().ok_or("the private key has no public key")?;
        let now_s = UnixTime::now().as_secs();
        let own = rest.iter().enumerate().filter(|(_, (it, _))| it.has_public_key(&public));
        let mut next = own.min_by_key(|(_, (it, _))| it.expiry_s() < now_s).map(|(at, _)| at);
        next.ok_or("no certificate in the key store belongs to its private key")?;
        while let Some((last, der)) = next.map(|at| rest.remove(at)) {
            rest.retain(|(_, other)| *other != der);
            self.certificates.push(der);
            let issuers = rest.iter().enumerate().filter(|(_, (it, _))| last.may_be_issued_by(it));
            let best =
                issuers.min_by_key(|(_, (it, _))| (!last.is_signed_by(it), it.expiry_s() < now_s));
            next = best.map(|(at, _)| at).filter(|_| !last.is_signed_by(&last));
        }
        Ok(self)
    }

    pub(super) fn certified_key(&self) -> Result<CertifiedKey> {
        let key = self.keys.first().ok_or("the key store has no private key")?;
        let key = any_supported_type(key).map_err(|_| {
            "the private key is not RSA with 2048 to 8192 bits, ECDSA on a NIST curve, or Ed25519"
        })?;
        Ok(CertifiedKey::new(self.certificates.clone(), key))
    }

    pub(super) fn certificates(&self) -> &[CertificateDer<'static>] {
        &self.certificates
    }

    /// The certificates as PEM text.
    pub(crate) fn certificates_pem(&self) -> String {
        self.certificates.iter().map(|der| pem::write("CERTIFICATE", der)).collect()
    }

    /// The private key as PEM text without encryption.
    pub(crate) fn key_pem(&self) -> String {
        let label = |key: &PrivateKeyDer<'_>| match key {
            PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
            PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
            _ => "PRIVATE KEY",
        };
        self.keys.iter().map(|key| pem::write(label(key), key.secret_der())).collect()
    }
}

#[cfg(test)]
mod tests;
