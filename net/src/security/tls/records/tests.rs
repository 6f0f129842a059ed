//! Records that rustls never sends. The tests of `session` compare the usual ones with rustls.

use millrace_engine::io::buf::Pool;

use super::{super::output::ChainBuilder, *};

const UPDATE: [u8; 5] = [KEY_UPDATE, 0, 0, 1, 0];

fn records(side: Side) -> Records {
    Records::new(side, TrafficKey::lasting(100), TrafficKey::lasting(100))
}

/// One record for each content type and content. The type 0 adds a byte of padding.
fn sealed(sender: &mut Records, contents: &[(u8, &[u8])]) -> Vec<u8> {
    let mut wire = Vec::new();
    for (content_type, content) in contents {
        let out = &mut |bytes: &[u8]| wire.extend(bytes);
        sender.send_record(*content_type, content, out).expect("encrypts");
    }
    wire
}

fn opened(side: Side, wire: &[u8]) -> Result<Vec<u8>, Error> {
    let mut plain = Vec::new();
    records(side).receive(wire, &mut |bytes: &[u8]| plain.extend(bytes)).map(|()| plain)
}

#[test]
fn a_changed_or_repeated_record_yields_nothing() {
    let wire = sealed(&mut records(Side::Client), &[(APPLICATION_DATA, b"abc")]);
    assert_eq!(opened(Side::Server, &wire), Ok(b"abc".to_vec()));
    assert_eq!(opened(Side::Server, &wire.repeat(2)), Err(Error::DecryptError));
    let pool = Pool::new(1 << 20);
    for bit in 0..wire.len() * 8 {
        // The zeros complete a record whose length has grown.
        let mut changed = [&wire[..], &vec![0; CONTENT_BYTES_MAX]].concat();
        changed[bit / 8] ^= 1 << (bit % 8);
        let mut out = ChainBuilder::new(&pool, 64 << 10);
        assert!(records(Side::Server).receive(&changed, &mut out).is_err(), "bit {bit}");
        assert!(out.finish().is_empty(), "bit {bit}");
    }
}

#[test]
fn records_that_break_the_protocol_are_refused() {
    let invalid: [&[(u8, &[u8])]; 11] = [
        &[(0, &[0, 0])],
        &[(20, &[1])],
        &[(ALERT, &[1])],
        &[(ALERT, &[1, 40])],
        &[(HANDSHAKE, &[])],
        &[(HANDSHAKE, &[KEY_UPDATE, 0, 0, 1, 2])],
        &[(HANDSHAKE, &UPDATE.repeat(2))],
        &[(HANDSHAKE, &UPDATE[..2]), (APPLICATION_DATA, b"a")],
        &[(HANDSHAKE, &[NEW_SESSION_TICKET, 0, 0, 0])],
        &[(APPLICATION_DATA, &vec![1; CONTENT_BYTES_MAX + 1])],
        &[(APPLICATION_DATA, &[][..]); EMPTY_RECORDS_MAX as usize + 1],
    ];
    for (case, contents) in invalid.into_iter().enumerate() {
        let wire = sealed(&mut records(Side::Client), contents);
        assert!(opened(Side::Server, &wire).is_err(), "case {case}");
    }
}

#[test]
fn messages_may_span_records_and_nothing_counts_after_the_close() {
    let messages = [&[NEW_SESSION_TICKET, 0, 0, 2, 9, 9][..], &UPDATE].concat();
    for size in 1..=messages.len() {
        let mut sender = records(Side::Server);
        let parts: Vec<_> = messages.chunks(size).map(|part| (HANDSHAKE, part)).collect();
        let mut wire = sealed(&mut sender, &parts);
        sender.sending.update().expect("a key");
        let data = (APPLICATION_DATA, &b"a\0"[..]);
        wire.extend(sealed(&mut sender, &[data, (ALERT, &[1, 90]), (ALERT, &[1, 0]), data]));
        assert_eq!(opened(Side::Client, &wire), Ok(b"a\0".to_vec()), "parts of {size}");
    }
}

#[test]
fn padding_is_removed_and_holds_no_memory() {
    let padded = [&[b'a', APPLICATION_DATA][..], &[0; 16_000]].concat();
    let wire = sealed(&mut records(Side::Client), &[(0, &padded), (0, &padded)]);
    let pool = Pool::new(1 << 20);
    let mut out = ChainBuilder::new(&pool, 64 << 10);
    records(Side::Server).receive(&wire, &mut out).expect("valid");
    let plain = out.finish();
    assert_eq!((plain.to_vec(), plain.pinned_bytes()), (b"aa".to_vec(), 4 << 10));
}

#[test]
fn a_key_is_replaced_before_its_limit() {
    let (mut sender, mut wire) = (records(Side::Client), Vec::new());
    for _ in 0..150 {
        sender.send(&[IoSlice::new(b"a")], &mut |it: &[u8]| wire.extend(it)).expect("encrypts");
    }
    assert_eq!(wire.len(), 150 * encrypted_bytes(1) + encrypted_bytes(UPDATE.len()));
    assert_eq!(opened(Side::Server, &wire), Ok(vec![b'a'; 150]));
}
