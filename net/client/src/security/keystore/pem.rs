//! PEM blocks. Strict parsers do not fit, because a properties file joins a block into one line.

use base64::{Engine, prelude::BASE64_STANDARD};
use millrace_base::text::{self, FileKind};
use pkcs8::EncryptedPrivateKeyInfoRef;
use rustls::pki_types::PrivateKeyDer;
use zeroize::Zeroizing;

use super::{Purpose, Result, Store, pbes1};

const UNKNOWN_FORMAT: &str = "this is not PEM, PKCS12 or JKS";
const CONVERT: &str = "`openssl pkcs8 -topk8 -v2 aes256` converts it";

pub(super) fn read_file(bytes: &[u8], purpose: Purpose<'_>) -> Result<Store> {
    let text = text::decode(bytes, FileKind::Properties).map_err(|_| UNKNOWN_FORMAT)?;
    read(&Zeroizing::new(text), purpose)
}

pub(super) fn read(text: &str, purpose: Purpose<'_>) -> Result<Store> {
    let (_, blocks) = text.split_once("-----BEGIN ").ok_or(UNKNOWN_FORMAT)?;
    let mut store = Store::default();
    for block in blocks.split("-----BEGIN ") {
        let parts = block.split_once("-----END ").and_then(|(block, _)| block.split_once("-----"));
        let (label, body) = parts.ok_or("a PEM block has no END line")?;
        let key = match (label, purpose) {
            ("CERTIFICATE", _) => {
                store.certificates.push(decode(body)?.into());
                continue;
            }
            (_, Purpose::Trust) => continue,
            _ if body.contains("Proc-Type:") => {
                return Err(format!("the key has OpenSSL's legacy encryption; {CONVERT}"));
            }
            ("PRIVATE KEY", _) => PrivateKeyDer::Pkcs8(decode(body)?.into()),
            ("RSA PRIVATE KEY", _) => PrivateKeyDer::Pkcs1(decode(body)?.into()),
            ("EC PRIVATE KEY", _) => PrivateKeyDer::Sec1(decode(body)?.into()),
            ("ENCRYPTED PRIVATE KEY", Purpose::Identity(password)) => {
                PrivateKeyDer::Pkcs8(decrypt(&decode(body)?, password)?.into())
            }
            _ => continue,
        };
        store.keys.push(key);
    }
    Ok(store)
}

fn decode(body: &str) -> Result<Vec<u8>> {
    let compact = Zeroizing::new(body.split_whitespace().collect::<String>());
    BASE64_STANDARD.decode(&*compact).map_err(|_| "a PEM block is not valid Base64".into())
}

fn decrypt(der: &[u8], password: &str) -> Result<Vec<u8>> {
    const WRONG_PASSWORD: &str = "ssl.key.password is missing or wrong";
    let unsupported =
        || format!("the key is encrypted with neither PBKDF2 nor PBE-SHA1-3DES; {CONVERT}");
    let key = EncryptedPrivateKeyInfoRef::try_from(der).ok();
    match key.as_ref().and_then(|key| Some((key, key.encryption_algorithm.pbes2()?))) {
        Some((key, scheme)) if scheme.kdf.is_pbkdf2() => {
            Ok(key.decrypt(password).map_err(|_| WRONG_PASSWORD)?.as_bytes().to_vec())
        }
        // scrypt would allocate as much memory as the file declares.
        Some(_) => Err(unsupported()),
        None if pbes1::is_used_by(der) => {
            pbes1::decrypt(der, password).ok_or_else(|| WRONG_PASSWORD.into())
        }
        None => Err(unsupported()),
    }
}

pub(super) fn write(label: &str, der: &[u8]) -> String {
    let lines: Vec<_> = der.chunks(48).map(|line| BASE64_STANDARD.encode(line)).collect();
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}
