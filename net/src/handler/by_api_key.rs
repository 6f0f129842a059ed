//! The table of APIs for callers that name an API by its [`ApiKey`].

use super::{
    row::{Kind, Row},
    table::ROWS,
};
use crate::wire::{API_TABLE, ApiId, ApiKey};

/// The rows of [`ROWS`] that have an [`ApiKey`].
pub const HANDLERS: &[Row] = &{
    let mut rows = [const { with_key(&ROWS[0], ApiKey::Produce) }; API_TABLE.len()];
    let (mut from, mut to) = (0, 0);
    while to < rows.len() {
        if let Some(key) = ROWS[from].api_key.key() {
            rows[to] = with_key(&ROWS[from], key);
            to += 1;
        }
        from += 1;
    }
    rows
};

const fn with_key(row: &Row<ApiId>, api_key: ApiKey) -> Row {
    let Row { kind, permission, effect, memory_factor, decoded_factor, run, .. } = *row;
    Row { api_key, kind, permission, effect, memory_factor, decoded_factor, run }
}

/// The row of an API; `None` for one that is not served.
#[must_use]
pub fn row(key: ApiKey) -> Option<&'static Row> {
    HANDLERS.iter().find(|row| row.api_key == key)
}

/// How requests of an API are run in the order of their connection.
#[must_use]
pub fn kind(key: ApiKey) -> Kind {
    row(key).map_or(Kind::Plain, |row| row.kind)
}
