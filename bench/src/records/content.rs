//! Generated values: random bytes, random letters and JSON.

use crate::{random::Random, scenario::Content};

const STATES: [&str; 4] = ["created", "paid", "shipped", "delivered"];
const COUNTRIES: [&str; 8] = ["US", "DE", "IN", "BR", "JP", "GB", "FR", "NG"];
const WORDS: [&str; 16] = [
    "blue", "small", "large", "cotton", "steel", "gift", "lamp", "chair", "cable", "shirt",
    "kettle", "book", "bottle", "spare", "wireless", "set",
];

/// Appends a value of exactly `length` bytes.
pub(crate) fn append(
    content: Content,
    random_ratio: f64,
    length: usize,
    random: &mut Random,
    out: &mut Vec<u8>,
) {
    let (start, end) = (out.len(), out.len() + length);
    match content {
        Content::Random => {
            while ((out.len() - start) as f64) < length as f64 * random_ratio {
                out.extend_from_slice(&random.bits().to_le_bytes());
            }
        }
        Content::Letters => {
            while out.len() < end {
                // Eight letters use 38 of the 64 bits, so all letters are equally likely.
                let mut drawn = random.bits();
                for _ in 0..8 {
                    out.push(b'A' + (drawn % 26).to_le_bytes()[0]);
                    drawn /= 26;
                }
            }
        }
        Content::Json => out.extend_from_slice(order(length, random).as_bytes()),
    }
    out.resize(end, 0);
}

fn pick(words: &[&'static str], random: &mut Random) -> &'static str {
    words[random.below(words.len())]
}

/// An order with as many fields and items as fit, and a note that fills the rest.
fn order(length: usize, random: &mut Random) -> String {
    const NOTE: &str = ",\"note\":\"";
    let room = length.saturating_sub(NOTE.len() + 2);
    let mut text = format!("{{\"id\":{}", random.bits() % 1_000_000_000);
    let fields = [
        format!(",\"time\":{}", 1_800_000_000_000 + random.bits() % 86_400_000),
        format!(",\"customer\":\"{:016x}\"", random.bits()),
        format!(",\"status\":\"{}\"", pick(&STATES, random)),
        format!(",\"country\":\"{}\"", pick(&COUNTRIES, random)),
    ];
    for field in fields {
        if text.len() + field.len() <= room {
            text += &field;
        }
    }
    let mut before = ",\"items\":[";
    loop {
        let (sku, quantity, cents) =
            (random.below(100_000), 1 + random.below(5), random.below(20_000));
        let name = [pick(&WORDS, random), pick(&WORDS, random)].join(" ");
        let item = format!(
            "{before}{{\"sku\":\"P-{sku}\",\"name\":\"{name}\",\
             \"count\":{quantity},\"cents\":{cents}}}"
        );
        if text.len() + item.len() >= room {
            break;
        }
        text += &item;
        before = ",";
    }
    text += if before == "," { "]" } else { "" };
    text += NOTE;
    while text.len() + 2 < length {
        text += pick(&WORDS, random);
        text.push(' ');
    }
    text.truncate(length.saturating_sub(2));
    text + "\"}"
}
