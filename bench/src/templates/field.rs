//! The key or the value of templated records: a template, a schema, or both.

use super::{
    Encoder,
    placeholder::{Draw, Placeholder},
    template::Template,
};
use crate::{quantity::Parsed, scenario::Path};

#[derive(Debug)]
pub(crate) enum Field {
    Text(Template),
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
                |it| invent(&*encoder, Some(it), draw).and_then(|it| encoder.encode(&it));
            if fits(&as_uuid).is_err() && fits(&as_id).is_ok() { as_id } else { as_uuid }
        };
        let unique = unique.map(with);
        Self::Invented(encoder, unique)
    }

    pub(crate) fn has_id(&self) -> bool {
        match self {
            Self::Text(template) | Self::Encoded(template, _) => template.has_id(),
            Self::Invented(_, unique) => matches!(unique, Some((_, Placeholder::Id))),
        }
    }

    pub(crate) fn cases(&self) -> usize {
        match self {
            Self::Encoded(template, _) => template.cases(),
            Self::Text(_) | Self::Invented(..) => 1,
        }
    }

    pub(crate) fn make(&self, draw: &mut Draw, out: &mut Made) -> Parsed<()> {
        out.text.clear();
        out.encoded = match self {
            Self::Text(template) => {
                template.push(draw, &mut out.text);
                None
            }
            Self::Encoded(template, encoder) => {
                template.push(draw, &mut out.text);
                Some(encoder.encode(&out.text)?)
            }
            Self::Invented(encoder, unique) => {
                out.text = invent(&**encoder, unique.as_ref(), draw)?;
                let advice = "; the field to match by must take a UUID or a 64-bit number";
                let advice = if unique.is_some() { advice } else { "" };
                Some(encoder.encode(&out.text).map_err(|why| why + advice)?)
            }
        };
        Ok(())
    }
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
