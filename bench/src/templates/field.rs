//! The key or the value of templated records: a template, a schema, or both.

use super::{
    Encoder,
    placeholder::{Draw, Placeholder},
    template::{Template, check_json},
};
use crate::{quantity::Parsed, scenario::Path};

#[derive(Debug)]
pub(crate) enum Field {
    Text(Template),
    Json(Template),
    /// A big-endian number of so many bytes, as Kafka's serializers for long and int write it.
    Integer(Template, usize),
    Encoded(Template, Box<dyn Encoder>),
    /// Generated from the schema, with the unique value in one field if replies are matched by it.
    Invented(Box<dyn Encoder>, Option<(Path, Placeholder)>),
}

impl Field {
    /// Records of a schema, whose field `unique` gets a UUID, or an ID if it is a number.
    pub(crate) fn invented(
        encoder: Box<dyn Encoder>,
        unique: Option<&Path>,
        draw: &mut Draw,
    ) -> Self {
        let with = |path: &Path| {
            let as_uuid = (path.clone(), Placeholder::Uuid { kind: 0 });
            let as_id = (path.clone(), Placeholder::Id);
            let mut fits =
                |it| invent(&*encoder, Some(it), draw).and_then(|it| encoder.encode(&it, true));
            if fits(&as_uuid).is_err() && fits(&as_id).is_ok() { as_id } else { as_uuid }
        };
        let unique = unique.map(with);
        Self::Invented(encoder, unique)
    }

    fn template(&self) -> Option<&Template> {
        match self {
            Self::Text(it) | Self::Json(it) | Self::Integer(it, _) | Self::Encoded(it, _) => {
                Some(it)
            }
            Self::Invented(..) => None,
        }
    }

    pub(crate) fn has_id(&self) -> bool {
        matches!(self, Self::Invented(_, Some((_, Placeholder::Id))))
            || self.template().is_some_and(Template::has_id)
    }

    /// How many records a check needs. Any text is valid.
    pub(crate) fn cases(&self) -> usize {
        self.template().filter(|_| !matches!(self, Self::Text(_))).map_or(1, Template::cases)
    }

    pub(crate) fn make(&self, draw: &mut Draw, out: &mut Made) -> Parsed<()> {
        out.text.clear();
        if let Some(template) = self.template() {
            template.push(draw, &mut out.text);
        }
        out.encoded = match self {
            Self::Json(_) if draw.is_validated => check_json(&out.text).map(|()| None)?,
            Self::Text(_) | Self::Json(_) => None,
            Self::Integer(_, size) => Some(integer(&out.text, *size)?),
            Self::Encoded(_, encoder) => Some(encoder.encode(&out.text, draw.is_validated)?),
            Self::Invented(encoder, unique) => {
                out.text = invent(&**encoder, unique.as_ref(), draw)?;
                let advice = "; the field to match by must take a UUID or a 64-bit number";
                let advice = if unique.is_some() { advice } else { "" };
                Some(encoder.encode(&out.text, draw.is_validated).map_err(|why| why + advice)?)
            }
        };
        Ok(())
    }
}

fn integer(text: &str, size: usize) -> Parsed<Vec<u8>> {
    let bytes = match size {
        4 => text.parse().map(|it| i32::to_be_bytes(it).to_vec()),
        _ => text.parse().map(|it| i64::to_be_bytes(it).to_vec()),
    };
    bytes.map_err(|_| format!("\"{text:.40}\" is no whole number of {} bits", 8 * size))
}

fn invent(
    encoder: &dyn Encoder,
    unique: Option<&(Path, Placeholder)>,
    draw: &mut Draw,
) -> Parsed<String> {
    let json = encoder.invent(&mut || draw.random.bits())?;
    let Some((path, placeholder)) = unique else { return Ok(json) };
    let mut document = serde_json::from_str(&json).map_err(|error| error.to_string())?;
    let field =
        path.field(&mut document).ok_or("the schema has no field with the path of --match")?;
    let mut text = String::new();
    placeholder.push(draw, &mut text);
    *field = text.parse::<u64>().map_or_else(|_| text.into(), Into::into);
    Ok(document.to_string())
}

/// A key, a value or a header of one record.
#[derive(Clone, Debug, Default)]
pub(crate) struct Made {
    text: String,
    encoded: Option<Vec<u8>>,
}

impl Made {
    /// Before it was encoded.
    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        self.encoded.as_deref().unwrap_or(self.text.as_bytes())
    }
}
