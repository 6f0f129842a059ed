//! DescribeTransactions (key 65) and ListTransactions (key 66), from KIP-664. Transactions are not
//! supported, so there are never any to report.

use std::collections::BTreeSet;

use crate::{
    handler::shared::{Broker, Peer, filled},
    wire::{
        ErrorCode,
        typed::{
            StrBytes,
            describe_transactions::{
                DescribeTransactionsRequest, DescribeTransactionsResponse, TransactionState,
            },
            list_transactions::{ListTransactionsRequest, ListTransactionsResponse},
        },
    },
};

/// The states of a transaction, as requests name them.
const STATES: [&str; 8] = [
    "Empty",
    "Ongoing",
    "PrepareCommit",
    "PrepareAbort",
    "CompleteCommit",
    "CompleteAbort",
    "Dead",
    "PrepareEpochFence",
];

pub(in crate::handler) async fn describe_transactions(
    _broker: &Broker,
    _peer: &Peer,
    _version: i16,
    request: DescribeTransactionsRequest,
) -> DescribeTransactionsResponse {
    let states = request.transactional_ids.into_iter().map(|id| {
        let error = if id.is_empty() {
            ErrorCode::InvalidRequest
        } else {
            ErrorCode::TransactionalIdNotFound
        };
        filled!(TransactionState { error_code: error.code(), transactional_id: id })
    });
    filled!(DescribeTransactionsResponse { transaction_states: states.collect() })
}

pub(in crate::handler) async fn list_transactions(
    _broker: &Broker,
    _peer: &Peer,
    _version: i16,
    request: ListTransactionsRequest,
) -> ListTransactionsResponse {
    let is_unknown = |state: &StrBytes| !STATES.contains(&state.as_str());
    let unknown: BTreeSet<StrBytes> =
        request.state_filters.into_iter().filter(is_unknown).collect();
    filled!(ListTransactionsResponse { unknown_state_filters: unknown.into_iter().collect() })
}
