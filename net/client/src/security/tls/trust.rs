//! What each certificate of a trust store may vouch for.
//!
//! Every certificate stands for itself. Only an authority also vouches for those that it has
//! signed. A version 1 certificate cannot say that it is one, so it counts only if it has signed
//! this side's own certificate. rustls lets every root sign, so it gets the authorities only.

use std::{collections::BTreeSet, fmt, sync::Arc};

use rustls::{
    CertificateError, DistinguishedName, Error, OtherError, RootCertStore,
    pki_types::{CertificateDer, UnixTime},
};

use crate::security::certificate::{Certificate, Usage};

#[derive(Debug)]
pub(super) struct Trust {
    certificates: Vec<(CertificateDer<'static>, Certificate)>,
    roots: Arc<RootCertStore>,
    /// This side's own certificate.
    own: Option<Certificate>,
}

/// Why a certificate is refused, and how to replace it.
#[derive(Debug)]
pub(super) struct Refusal(String);

impl fmt::Display for Refusal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0)
    }
}

impl std::error::Error for Refusal {}

/// The command that issues a certificate which rustls can verify.
pub(super) const REISSUE: &str = "`openssl req -x509 -key KEY -subj /CN=NAME -CA ca.pem -CAkey \
    ca.key -days 365 -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:HOST`";

fn refusal(text: String) -> Error {
    CertificateError::Other(OtherError(Arc::new(Refusal(text)))).into()
}

impl Trust {
    pub(super) fn new(
        certificates: &[CertificateDer<'static>],
        own: Option<&CertificateDer<'_>>,
    ) -> Result<Self, String> {
        let own = own.map(|der| Certificate::parse(der)).transpose()?;
        let mut trust = Self { own, ..Self::empty() };
        for der in certificates {
            let added = trust.add(der.clone());
            added.map_err(|why| format!("the trust store has an unusable certificate: {why}"))?;
        }
        Ok(trust)
    }

    /// The usable certificates of the operating system.
    pub(super) fn of_system() -> Self {
        let mut trust = Self::empty();
        for der in rustls_native_certs::load_native_certs().certs {
            let _is_skipped = trust.add(der);
        }
        trust
    }

    fn empty() -> Self {
        Self { certificates: Vec::new(), roots: Arc::new(RootCertStore::empty()), own: None }
    }

    fn add(&mut self, der: CertificateDer<'static>) -> Result<(), String> {
        let certificate = Certificate::parse(&der)?;
        if self.is_authority(&certificate) {
            Arc::make_mut(&mut self.roots).add(der.clone()).map_err(|error| error.to_string())?;
        }
        self.certificates.push((der, certificate));
        Ok(())
    }

    fn is_authority(&self, trusted: &Certificate) -> bool {
        let has_signed = |own: &Certificate| {
            own.is_signed_by(trusted) && !own.has_public_key(&trusted.public_key_der())
        };
        trusted.is_authority()
            || (trusted.is_version_1() && self.own.as_ref().is_some_and(has_signed))
    }

    /// The authorities.
    pub(super) fn roots(&self) -> &Arc<RootCertStore> {
        &self.roots
    }

    /// The issuers that a server names. A Java client sends only a certificate of one of them.
    pub(super) fn issuers(&self) -> Vec<DistinguishedName> {
        let names = self.certificates.iter().map(|(_, it)| match self.is_authority(it) {
            true => it.subject_der(),
            false => it.issuer_der(),
        });
        BTreeSet::from_iter(names).into_iter().map(Into::into).collect()
    }

    /// Verifies the other side's certificate. `verify_chain` is rustls's check against
    /// [`Trust::roots`], and gets those of `issuers` that may sign.
    pub(super) fn verify(
        &self,
        (der, issuers): (&CertificateDer<'_>, &[CertificateDer<'_>]),
        usage: Usage,
        now: UnixTime,
        verify_chain: impl FnOnce(&[CertificateDer<'_>]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let certificate = Certificate::parse(der).map_err(|_| CertificateError::BadEncoding)?;
        if self.contains(der) {
            return certificate.check_use(usage, now);
        }
        let outcome = if certificate.is_version_1() {
            self.verify_version_1(&certificate).and_then(|()| certificate.check_use(usage, now))
        } else {
            let may_sign = |der: &&CertificateDer<'_>| {
                Certificate::parse(der).is_ok_and(|it| it.is_authority())
            };
            verify_chain(&issuers.iter().filter(may_sign).cloned().collect::<Vec<_>>())
        };
        outcome.map_err(|error| self.signed_by_no_authority(&certificate).unwrap_or(error))
    }

    fn contains(&self, der: &CertificateDer<'_>) -> bool {
        self.certificates.iter().any(|(trusted, _)| trusted == der)
    }

    /// Whether an authority of the store has signed it directly. This code does not evaluate name
    /// constraints, so an authority that has some does not count.
    fn verify_version_1(&self, certificate: &Certificate) -> Result<(), Error> {
        let mut signers = self.signers(certificate);
        if signers.any(|it| self.is_authority(it) && !it.has_name_constraints()) {
            return Ok(());
        }
        Err(refusal(format!(
            "X.509 version 1 needs a SHA-2 signature by a trusted authority without name \
             constraints; add the issuer to the trust store, or run {REISSUE}"
        )))
    }

    fn signed_by_no_authority(&self, certificate: &Certificate) -> Option<Error> {
        let signers: Vec<_> = self.signers(certificate).collect();
        let signer = signers.first().filter(|_| !signers.iter().any(|it| self.is_authority(it)))?;
        Some(refusal(format!(
            "the certificate's issuer is no authority (CA:TRUE, keyCertSign); only if it is meant \
             to be one, reissue it with `openssl req -x509 -key ca.key -subj SUBJECT -days 3650 \
             -addext basicConstraints=CA:TRUE`; the issuer is {}",
            signer.subject()
        )))
    }

    fn signers<'a>(&'a self, signed: &'a Certificate) -> impl Iterator<Item = &'a Certificate> {
        self.certificates.iter().map(|(_, it)| it).filter(|it| signed.is_signed_by(it))
    }
}
