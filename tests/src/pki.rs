//! Certificate authorities and token issuers for tests. Their files go when they are dropped.

use std::{
    fs::Permissions,
    io::Write,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    time::Duration,
};

use jsonwebtoken::{Algorithm, EncodingKey, Header, jwk::Jwk};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, IsCa, KeyPair,
    KeyUsagePurpose,
};
use serde_json::{Value, json};
use tempfile::{NamedTempFile, TempDir};

/// A certificate authority.
pub struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
    folder: TempDir,
}

impl Authority {
    /// A new authority with this common name.
    #[must_use]
    pub fn new(name: &str) -> Self {
        let mut parameters = parameters(name, &[], 2100);
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let issuer = CertifiedIssuer::self_signed(parameters, new_key()).expect("it is signed");
        let folder = tempfile::tempdir().expect("a directory");
        replace(&folder.path().join("ca.pem"), &issuer.pem());
        Self { issuer, folder }
    }

    /// The path of its certificate in PEM.
    #[must_use]
    pub fn truststore(&self) -> String {
        self.folder.path().join("ca.pem").display().to_string()
    }

    /// The path of a PEM file with a key and a certificate for `CN=name` on the loopback address.
    #[must_use]
    pub fn keystore(&self, name: &str) -> String {
        self.issue(name, &["localhost", "127.0.0.1"], 2090)
    }

    /// As [`Authority::keystore`], for these hosts and until the start of `expiry_year`.
    #[must_use]
    pub fn issue(&self, name: &str, hosts: &[&str], expiry_year: i32) -> String {
        self.sign(&parameters(name, hosts, expiry_year))
    }

    /// As [`Authority::keystore`], with a certificate that becomes valid in `delay_s` seconds.
    #[must_use]
    pub fn keystore_valid_in(&self, name: &str, delay_s: u64) -> String {
        let mut parameters = parameters(name, &["localhost", "127.0.0.1"], 2090);
        let start = Duration::from_secs(jsonwebtoken::get_current_timestamp() + delay_s);
        parameters.not_before = rcgen::date_time_ymd(1970, 1, 1) + start;
        self.sign(&parameters)
    }

    fn sign(&self, parameters: &CertificateParams) -> String {
        let key = new_key();
        let certificate = parameters.signed_by(&key, &self.issuer);
        let file = NamedTempFile::with_suffix_in(".pem", self.folder.path()).expect("a file");
        let path = file.into_temp_path().keep().expect("it is kept");
        replace(&path, &(key.serialize_pem() + &certificate.expect("it is signed").pem()));
        path.display().to_string()
    }
}

fn parameters(name: &str, hosts: &[&str], expiry_year: i32) -> CertificateParams {
    let hosts: Vec<_> = hosts.iter().map(ToString::to_string).collect();
    let mut parameters = CertificateParams::new(hosts).expect("valid hosts");
    parameters.distinguished_name = DistinguishedName::new();
    parameters.distinguished_name.push(DnType::CommonName, name);
    parameters.not_after = rcgen::date_time_ymd(expiry_year, 1, 1);
    parameters.use_authority_key_identifier_extension = true;
    parameters
}

fn new_key() -> KeyPair {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key")
}

/// Writes a private file in one step, so that a broker never reads half of it.
pub fn replace(path: &Path, text: &str) {
    let mut file = NamedTempFile::new_in(path.parent().expect("a directory")).expect("a file");
    file.write_all(text.as_bytes()).expect("it is written");
    file.as_file().set_permissions(Permissions::from_mode(0o600)).expect("it is private");
    file.persist(path).expect("it is renamed");
}

/// An OAuth provider that signs with ES256.
pub struct TokenIssuer {
    key: EncodingKey,
    folder: TempDir,
}

impl Default for TokenIssuer {
    fn default() -> Self {
        let key = EncodingKey::from_ec_der(&new_key().serialize_der());
        let this = Self { key, folder: tempfile::tempdir().expect("a directory") };
        replace(&this.key_set_path(), &this.key_set());
        this
    }
}

impl TokenIssuer {
    /// The `iss` of its tokens.
    pub const ISSUER: &str = "test-issuer";
    /// The `aud` of its tokens.
    pub const AUDIENCE: &str = "kafka";

    /// Its public key as a JWKS.
    #[must_use]
    pub fn key_set(&self) -> String {
        let mut key = Jwk::from_encoding_key(&self.key, Algorithm::ES256).expect("a public key");
        key.common.key_id = Some("1".into());
        json!({ "keys": [key] }).to_string()
    }

    /// A file with [`TokenIssuer::key_set`].
    #[must_use]
    pub fn key_set_path(&self) -> PathBuf {
        self.folder.path().join("jwks.json")
    }

    /// The `name=value` settings of a broker that accepts its tokens.
    #[must_use]
    pub fn broker_settings(&self) -> [String; 3] {
        [
            format!("sasl.oauthbearer.jwks.endpoint.url=file:{}", self.key_set_path().display()),
            format!("sasl.oauthbearer.expected.issuer={}", Self::ISSUER),
            format!("sasl.oauthbearer.expected.audience={}", Self::AUDIENCE),
        ]
    }

    /// A token that expires in `lifetime_s`, which may be negative.
    #[must_use]
    pub fn token(&self, user: &str, lifetime_s: i64) -> String {
        self.token_with(user, lifetime_s, "{}")
    }

    /// The same, with the claims of a JSON object on top. `null` removes a claim.
    #[must_use]
    pub fn token_with(&self, user: &str, lifetime_s: i64, changes: &str) -> String {
        let now_s = jsonwebtoken::get_current_timestamp().cast_signed();
        let mut claims = json!({ "sub": user, "iss": Self::ISSUER, "aud": Self::AUDIENCE });
        claims["iat"] = (now_s + lifetime_s.min(0) - 1).into();
        claims["exp"] = (now_s + lifetime_s).into();
        let claims = claims.as_object_mut().expect("an object");
        claims.extend(serde_json::from_str::<serde_json::Map<_, Value>>(changes).expect("JSON"));
        claims.retain(|_, value| !value.is_null());
        let mut header = Header::new(Algorithm::ES256);
        header.kid = Some("1".into());
        jsonwebtoken::encode(&header, claims, &self.key).expect("it is signed")
    }
}
