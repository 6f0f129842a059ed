//! One public key of a key set (RFC 7517), and the verification of a token with it.

use aws_lc_rs::signature::{ECDSA_P521_SHA512_FIXED, UnparsedPublicKey};
use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};
use jsonwebtoken::{
    Algorithm, DecodingKey, EncodingKey, Header, Validation,
    errors::{ErrorKind, Result},
};
use serde_json::Value;

const ES512: &str = "ES512";

#[derive(Clone)]
pub(super) enum TokenKey {
    /// A key of an algorithm that `jsonwebtoken` has.
    Common(DecodingKey),
    /// An uncompressed point on the curve P-521.
    P521(Vec<u8>),
}

impl TokenKey {
    /// `None` for an unknown kind of key, and for a symmetric key, which anyone who can read the
    /// set could sign with.
    pub(super) fn parse(json: &Value) -> Option<Self> {
        let point = |width| Some([vec![4], fixed(&json["x"], width)?, fixed(&json["y"], width)?]);
        let key = match (json["kty"].as_str()?, json["crv"].as_str()) {
            ("RSA", _) => {
                DecodingKey::from_rsa_raw_components(&number(&json["n"])?, &number(&json["e"])?)
            }
            ("EC", Some("P-256")) => DecodingKey::from_ec_der(&point(32)?.concat()),
            ("EC", Some("P-384")) => DecodingKey::from_ec_der(&point(48)?.concat()),
            ("EC", Some("P-521")) => return Some(Self::P521(point(66)?.concat())),
            ("OKP", Some("Ed25519")) => DecodingKey::from_ed_der(&bytes(&json["x"])?),
            _ => return None,
        };
        Some(Self::Common(key))
    }

    /// Whether the key can verify a token whose header has this `alg`.
    pub(super) fn is_for(&self, algorithm: &str) -> bool {
        match self {
            Self::Common(key) => {
                algorithm.parse().is_ok_and(|it| key.family().algorithms().contains(&it))
            }
            Self::P521(_) => algorithm == ES512,
        }
    }

    /// The claims of a token that has this key's signature and passes `validation`.
    pub(super) fn verify(&self, token: &str, validation: &Validation) -> Result<Value> {
        let point = match self {
            Self::Common(key) => {
                return decode(token, key, jsonwebtoken::decode_header(token)?.alg, validation);
            }
            Self::P521(point) => UnparsedPublicKey::new(&ECDSA_P521_SHA512_FIXED, point),
        };
        let (signed, signature) = token.rsplit_once('.').ok_or(ErrorKind::InvalidToken)?;
        let signature = BASE64_URL_SAFE_NO_PAD.decode(signature).unwrap_or_default();
        point.verify(signed.as_bytes(), &signature).map_err(|_| ErrorKind::InvalidSignature)?;
        // No extension is supported, so none may be critical (RFC 7515, section 4.1.11).
        header(token).filter(|it| it["crit"].is_null()).ok_or(ErrorKind::InvalidToken)?;
        // The library validates claims only together with a signature that it knows. The verified
        // claims get such a signature here, so that one piece of code validates all tokens.
        let claims: Value = jsonwebtoken::dangerous::insecure_decode_claims(token)?;
        let (secret, algorithm) = ([0; 32], Algorithm::HS256);
        let key = EncodingKey::from_secret(&secret)?;
        let copy = jsonwebtoken::encode(&Header::new(algorithm), &claims, &key)?;
        decode(&copy, &DecodingKey::from_secret(&secret)?, algorithm, validation)
    }
}

/// The unverified header of a token. The library's own type cannot hold the algorithm ES512.
pub(super) fn header(token: &str) -> Option<Value> {
    serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(token.split_once('.')?.0).ok()?).ok()
}

fn decode(token: &str, key: &DecodingKey, with: Algorithm, rules: &Validation) -> Result<Value> {
    let mut rules = rules.clone();
    rules.algorithms = vec![with];
    Ok(jsonwebtoken::decode(token, key, &rules)?.claims)
}

/// Providers also write Base64 with padding or with the standard alphabet, and Kafka reads both.
fn bytes(json: &Value) -> Option<Vec<u8>> {
    let text = json.as_str()?.trim_end_matches('=').replace('+', "-").replace('/', "_");
    BASE64_URL_SAFE_NO_PAD.decode(text).ok()
}

/// A big-endian number without leading zeros. Java's `BigInteger` writes one for the sign.
fn number(json: &Value) -> Option<Vec<u8>> {
    Some(bytes(json)?.into_iter().skip_while(|byte| *byte == 0).collect())
}

/// A big-endian number in exactly `width` bytes.
fn fixed(json: &Value, width: usize) -> Option<Vec<u8>> {
    let digits = number(json)?;
    Some([vec![0; width.checked_sub(digits.len())?], digits].concat())
}
