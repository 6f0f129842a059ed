//! Messages written as what matters of them.

/// A message with these fields; all others keep the defaults of Kafka's schema.
macro_rules! filled {
    ($kind:ident { $($field:ident: $value:expr),+ $(,)? }) => {{
        let mut message = $kind::default();
        $(message.$field = $value;)+
        message
    }};
}
pub(crate) use filled;
