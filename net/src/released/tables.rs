//! The tables of APIs, reduced to those that have an [`ApiKey`].

use super::api_key::ApiKey;
use crate::{
    handler::{Kind, ROWS, Row},
    wire::{
        Api, ApiId,
        testing::{ALL_ENTRANCES, Entrance},
    },
};

/// The versions of every [`ApiKey`], by ascending key.
pub const API_TABLE: &[Api] = &{
    let mut rows = [ApiKey::Produce.api(); ApiKey::ALL.len()];
    let mut at = 0;
    while at < rows.len() {
        rows[at] = ApiKey::ALL[at].api();
        at += 1;
    }
    rows
};

/// The entrances of the APIs that have an [`ApiKey`].
pub const ENTRANCES: &[Entrance] = &{
    let Entrance { is_request, pass, .. } = ALL_ENTRANCES[0];
    let mut rows = [Entrance { key: ApiKey::Produce, is_request, pass }; 2 * API_TABLE.len()];
    let (mut from, mut to) = (0, 0);
    while to < rows.len() {
        let Entrance { key, is_request, pass } = ALL_ENTRANCES[from];
        if let Some(key) = key.key() {
            rows[to] = Entrance { key, is_request, pass };
            to += 1;
        }
        from += 1;
    }
    rows
};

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
