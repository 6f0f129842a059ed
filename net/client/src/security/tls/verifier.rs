//! Verifies the other side's certificate against a [`Trust`], its signature of the handshake, and a
//! server's host name by the rules of Kafka's client.

use std::sync::Arc;

use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor, verify_server_name,
    },
    crypto::{self, CryptoProvider, WebPkiSupportedAlgorithms},
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::{
        ParsedCertificate, WebPkiClientVerifier,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
};

use super::trust::Trust;
use crate::security::certificate::{Certificate, Usage};

#[derive(Debug)]
pub(super) struct ServerVerifier {
    trust: Arc<Trust>,
    algorithms: WebPkiSupportedAlgorithms,
    checks_host: bool,
}

#[derive(Debug)]
pub(super) struct ClientVerifier {
    trust: Arc<Trust>,
    algorithms: WebPkiSupportedAlgorithms,
    /// `None` if the trust store has no authority.
    chains: Option<Arc<dyn ClientCertVerifier>>,
    issuers: Vec<DistinguishedName>,
    is_required: bool,
}

impl ServerVerifier {
    pub(super) fn new(trust: Arc<Trust>, provider: &CryptoProvider, checks_host: bool) -> Self {
        Self { trust, algorithms: provider.signature_verification_algorithms, checks_host }
    }

    fn verify_chain(
        &self,
        certificate: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        self.trust.verify((certificate, issuers), Usage::Server, now, |issuers| {
            let (parsed, roots) = (ParsedCertificate::try_from(certificate)?, self.trust.roots());
            let algorithms = self.algorithms.all;
            verify_server_cert_signed_by_trust_anchor(&parsed, roots, issuers, now, algorithms)
        })
    }
}

impl ClientVerifier {
    pub(super) fn new(
        trust: Arc<Trust>,
        provider: &Arc<CryptoProvider>,
        is_required: bool,
    ) -> Result<Self, String> {
        let roots = trust.roots().clone();
        let chains = (!roots.is_empty())
            .then(|| WebPkiClientVerifier::builder_with_provider(roots, provider.clone()).build());
        Ok(Self {
            chains: chains.transpose().map_err(|error| error.to_string())?,
            algorithms: provider.signature_verification_algorithms,
            issuers: trust.issuers(),
            trust,
            is_required,
        })
    }
}

/// The methods that both of rustls's verifier traits have.
macro_rules! verify_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls12(message, certificate, signature, &self.algorithms)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls13(message, certificate, signature, &self.algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.algorithms.supported_schemes()
        }
    };
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify_chain(certificate, issuers, now)?;
        // Name constraints do not cover a common name, so no intermediate authority may be needed.
        let has_common_name = || {
            matches!(host, ServerName::DnsName(_))
                && Certificate::parse(certificate)
                    .is_ok_and(|it| it.has_only_common_name(&host.to_str()))
                && self.verify_chain(certificate, &[], now).is_ok()
        };
        let has_name = match version_1(certificate) {
            Some(_) => Err(CertificateError::NotValidForName.into()),
            None => ParsedCertificate::try_from(certificate)
                .and_then(|parsed| verify_server_name(&parsed, host)),
        };
        match has_name {
            Err(error) if self.checks_host && !has_common_name() => Err(error),
            _ => Ok(ServerCertVerified::assertion()),
        }
    }

    verify_signatures!();
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.issuers
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.trust.verify((certificate, issuers), Usage::Client, now, |issuers| {
            let chains = self.chains.as_ref().ok_or(CertificateError::UnknownIssuer)?;
            chains.verify_client_cert(certificate, issuers, now).map(drop)
        })?;
        Ok(ClientCertVerified::assertion())
    }

    verify_signatures!();
}

/// The certificate if it has version 1, from which rustls cannot read the key.
fn version_1(der: &[u8]) -> Option<Certificate> {
    Certificate::parse(der).ok().filter(Certificate::is_version_1)
}

fn verify_tls12(
    message: &[u8],
    der: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    let Some(certificate) = version_1(der) else {
        return crypto::verify_tls12_signature(message, der, signed, algorithms);
    };
    let of_scheme = algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
    let mut candidates = of_scheme.flat_map(|(_, candidates)| *candidates);
    match candidates.any(|it| certificate.has_signed(*it, message, signed.signature())) {
        true => Ok(HandshakeSignatureValid::assertion()),
        false => Err(CertificateError::BadSignature.into()),
    }
}

fn verify_tls13(
    message: &[u8],
    der: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    let Some(certificate) = version_1(der) else {
        return crypto::verify_tls13_signature(message, der, signed, algorithms);
    };
    let key = certificate.public_key_der().into();
    crypto::verify_tls13_signature_with_raw_key(message, &key, signed, algorithms)
}
