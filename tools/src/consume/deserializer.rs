//! Kafka's standard deserializers, printed as its console consumer prints their results.

use std::fmt::{Display, LowerExp};

/// How the bytes of a key, value or header are shown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Deserializer {
    /// Unchanged.
    #[default]
    Raw,
    /// Printable ASCII unchanged, and all other bytes as `\xNN`.
    Bytes,
    /// One byte, 0 or 1.
    Boolean,
    /// A big-endian integer of 2 bytes.
    Short,
    /// A big-endian integer of 4 bytes.
    Integer,
    /// A big-endian integer of 8 bytes.
    Long,
    /// An IEEE 754 number of 4 bytes.
    Float,
    /// An IEEE 754 number of 8 bytes.
    Double,
}

const PACKAGE: &str = "org.apache.kafka.common.serialization.";

/// Class names without `Deserializer`. A UUID is serialized as text. For an array or a buffer,
/// Kafka prints Java's description of the object, which tells nothing about the bytes.
const CLASSES: [(&str, Deserializer); 11] = [
    ("String", Deserializer::Raw),
    ("Short", Deserializer::Short),
    ("Integer", Deserializer::Integer),
    ("Long", Deserializer::Long),
    ("Float", Deserializer::Float),
    ("Double", Deserializer::Double),
    ("Boolean", Deserializer::Boolean),
    ("UUID", Deserializer::Raw),
    ("Bytes", Deserializer::Bytes),
    ("ByteArray", Deserializer::Raw),
    ("ByteBuffer", Deserializer::Raw),
];

impl Deserializer {
    /// The one for a Java class, whose package may be omitted. The error lists the known classes.
    pub(crate) fn of_class(class: &str) -> Result<Self, String> {
        let class = class.trim();
        // Shaded copies of Kafka's classes have other packages.
        let name = class.rsplit('.').next().and_then(|name| name.strip_suffix("Deserializer"));
        let known = CLASSES.iter().find(|(known, _)| Some(*known) == name);
        known.map(|(_, deserializer)| *deserializer).ok_or_else(|| {
            let names = CLASSES.map(|(name, _)| name).join(", ");
            format!("use {PACKAGE}TYPEDeserializer, with one of these types: {names}")
        })
    }

    /// Adds the text for `bytes` to `out`. The error says why they are not of this type.
    pub(crate) fn print(self, bytes: &[u8], out: &mut Vec<u8>) -> Result<(), String> {
        let text = match self {
            Self::Raw => {
                out.extend_from_slice(bytes);
                return Ok(());
            }
            Self::Bytes => bytes.iter().map(|byte| escaped(*byte)).collect(),
            Self::Boolean => match self.sized(bytes)? {
                [byte @ (0 | 1)] => (byte == 1).to_string(),
                [byte] => return Err(format!("BooleanDeserializer needs 0 or 1, not {byte}")),
            },
            Self::Short => i16::from_be_bytes(self.sized(bytes)?).to_string(),
            Self::Integer => i32::from_be_bytes(self.sized(bytes)?).to_string(),
            Self::Long => i64::from_be_bytes(self.sized(bytes)?).to_string(),
            Self::Float => java_decimal(f32::from_be_bytes(self.sized(bytes)?)),
            Self::Double => java_decimal(f64::from_be_bytes(self.sized(bytes)?)),
        };
        out.extend_from_slice(text.as_bytes());
        Ok(())
    }

    fn sized<const N: usize>(self, bytes: &[u8]) -> Result<[u8; N], String> {
        let length = bytes.len();
        bytes
            .try_into()
            .map_err(|_| format!("{self:?}Deserializer needs a size of {N}, not {length}"))
    }
}

fn escaped(byte: u8) -> String {
    match byte {
        b' '..=b'~' if byte != b'\\' => char::from(byte).to_string(),
        _ => format!("\\x{byte:02X}"),
    }
}

/// As Java's `Double.toString`: always with a fraction, and with an exponent outside 0.001 to 10^7.
fn java_decimal(number: impl Display + LowerExp) -> String {
    let with_fraction =
        |digits: &str| if digits.contains('.') { digits.to_owned() } else { format!("{digits}.0") };
    let scientific = format!("{number:e}");
    match scientific.split_once('e') {
        None => scientific.replace("inf", "Infinity"),
        Some((_, exponent)) if matches!(exponent.parse(), Ok(-3..=6)) => {
            with_fraction(&number.to_string())
        }
        Some((digits, exponent)) => format!("{}E{exponent}", with_fraction(digits)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn printed(name: &str, bytes: &[u8]) -> Result<String, String> {
        let mut out = Vec::new();
        Deserializer::of_class(&format!("{PACKAGE}{name}Deserializer"))?.print(bytes, &mut out)?;
        Ok(String::from_utf8(out).expect("text"))
    }

    #[test]
    fn values_are_printed_as_java_prints_them() {
        let cases: [(&str, &[u8], &str); 14] = [
            ("Short", &[0xff, 0xfe], "-2"),
            ("Integer", b"ABCD", "1094861636"),
            ("Long", &i64::MIN.to_be_bytes(), "-9223372036854775808"),
            ("Float", &0.1_f32.to_be_bytes(), "0.1"),
            ("Double", &(-0.0_f64).to_be_bytes(), "-0.0"),
            ("Double", &9_999_999_f64.to_be_bytes(), "9999999.0"),
            ("Double", &1e7_f64.to_be_bytes(), "1.0E7"),
            ("Double", &0.001_f64.to_be_bytes(), "0.001"),
            ("Double", &0.000_25_f64.to_be_bytes(), "2.5E-4"),
            ("Double", &f64::NEG_INFINITY.to_be_bytes(), "-Infinity"),
            ("Float", &f32::NAN.to_be_bytes(), "NaN"),
            ("Boolean", &[1], "true"),
            ("Bytes", b"a \\\n\xff", r"a \x5C\x0A\xFF"),
            ("String", "gr\u{f6}\u{df}e".as_bytes(), "gr\u{f6}\u{df}e"),
        ];
        for (name, bytes, expected) in cases {
            assert_eq!(printed(name, bytes).as_deref(), Ok(expected), "{name}");
        }
    }

    #[test]
    fn bytes_of_another_type_and_unknown_classes_are_errors() {
        let error = |name, bytes: &[u8]| printed(name, bytes).expect_err("refused");
        assert_eq!(error("Long", b"ABCD"), "LongDeserializer needs a size of 8, not 4");
        assert_eq!(error("Boolean", b"\x02"), "BooleanDeserializer needs 0 or 1, not 2");
        assert!(error("KafkaAvro", b"").contains("String, Short, Integer"));
    }
}
