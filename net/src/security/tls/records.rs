//! The records of TLS 1.3 after the handshake (RFC 8446, section 5).
//!
//! The cipher reads from the caller's memory and writes into the output's, whereas rustls copies
//! on both sides. No byte reaches the output before its record is authenticated.

use std::io::IoSlice;

use aws_lc_rs::aead::Aad;
use rustls::{AlertDescription, Error, InvalidMessage, Side};

use super::{keys::TrafficKey, output::Output};

pub(super) const HEADER_BYTES: usize = 5;
const TAG_BYTES: usize = 16;

/// The header, the content type and the tag.
const OVERHEAD_BYTES: usize = HEADER_BYTES + 1 + TAG_BYTES;

/// The most content and padding that a record may have.
const CONTENT_BYTES_MAX: usize = 1 << 14;

/// The content of a full record that is sent. Such records fill a buffer exactly.
const SENT_CONTENT_BYTES: usize = CONTENT_BYTES_MAX - OVERHEAD_BYTES;

/// The most records in a row that may carry no data. Each can cost a key derivation.
const EMPTY_RECORDS_MAX: u32 = 32;

const ALERT: u8 = 21;
const HANDSHAKE: u8 = 22;
const APPLICATION_DATA: u8 = 23;

const NEW_SESSION_TICKET: u8 = 4;
const KEY_UPDATE: u8 = 24;

const UNEXPECTED: Error =
    Error::InvalidMessage(InvalidMessage::UnexpectedMessage("after the handshake"));

/// The size of the records for `plain_bytes`.
pub(super) fn encrypted_bytes(plain_bytes: usize) -> usize {
    plain_bytes + plain_bytes.div_ceil(SENT_CONTENT_BYTES) * OVERHEAD_BYTES
}

/// Both directions of a connection. After an error, only [`Records::send_alert`] may be called.
pub(super) struct Records {
    side: Side,
    sending: TrafficKey,
    receiving: TrafficKey,
    /// The start of a record whose rest has not arrived.
    partial_record: Vec<u8>,
    /// The start of a handshake message that continues in the next record.
    partial_message: Vec<u8>,
    empty_records: u32,
    is_update_requested: bool,
    /// The other side has sent `close_notify`.
    is_closed: bool,
}

impl Records {
    pub(super) fn new(side: Side, sending: TrafficKey, receiving: TrafficKey) -> Self {
        Self {
            side,
            sending,
            receiving,
            partial_record: Vec::new(),
            partial_message: Vec::new(),
            empty_records: 0,
            is_update_requested: false,
            is_closed: false,
        }
    }

    /// The received bytes that wait for the rest of their record.
    pub(super) fn held_bytes(&self) -> usize {
        self.partial_record.len()
    }

    /// Gives the contents of the records that `bytes` completes to `out`.
    pub(super) fn receive(&mut self, mut bytes: &[u8], out: &mut dyn Output) -> Result<(), Error> {
        if self.is_closed {
            return Err(Error::General("bytes follow the end of the session".into()));
        }
        while !bytes.is_empty() && !self.is_closed {
            if self.partial_record.is_empty()
                && let Some(record) = bytes.split_off(..record_bytes(bytes)?)
            {
                self.open(record, out)?;
                continue;
            }
            let missing = record_bytes(&self.partial_record)? - self.partial_record.len();
            let (part, rest) = bytes.split_at(missing.min(bytes.len()));
            self.partial_record.reserve_exact(missing);
            self.partial_record.extend_from_slice(part);
            bytes = rest;
            if self.partial_record.len() == record_bytes(&self.partial_record)? {
                let record = std::mem::take(&mut self.partial_record);
                self.open(&record, out)?;
            }
        }
        Ok(())
    }

    /// Decrypts one record whose size [`record_bytes`] has checked.
    fn open(&mut self, record: &[u8], out: &mut dyn Output) -> Result<(), Error> {
        let (header, body) = record.split_at(HEADER_BYTES);
        let (ciphertext, tag) = body.split_at(body.len() - TAG_BYTES);
        out.append_with(ciphertext.len(), &mut |plain| {
            let (key, nonce) = self.receiving.next_record()?;
            key.open_separate_gather(nonce, Aad::from(header), ciphertext, tag, plain)
                .or(Err(Error::DecryptError))?;
            // The content is followed by its type, and then by any number of zeros.
            let end = plain.iter().rposition(|byte| *byte != 0).ok_or(UNEXPECTED)?;
            self.accept(plain[end], &plain[..end])
        })
    }

    /// Acts on the content of a record, and returns how much of it is for the application.
    fn accept(&mut self, content_type: u8, content: &[u8]) -> Result<usize, Error> {
        match (content_type, content) {
            (HANDSHAKE, [_, ..]) => self.accept_messages(content)?,
            _ if !self.partial_message.is_empty() => return Err(UNEXPECTED),
            (APPLICATION_DATA, []) => {}
            (APPLICATION_DATA, _) => {
                self.empty_records = 0;
                return Ok(content.len());
            }
            (ALERT, [_level, description]) => match AlertDescription::from(*description) {
                AlertDescription::CloseNotify => self.is_closed = true,
                // Java sends this before it closes a connection.
                AlertDescription::UserCanceled => {}
                alert => return Err(Error::AlertReceived(alert)),
            },
            _ => return Err(UNEXPECTED),
        }
        self.empty_records += 1;
        if self.empty_records > EMPTY_RECORDS_MAX { Err(UNEXPECTED) } else { Ok(0) }
    }

    fn accept_messages(&mut self, content: &[u8]) -> Result<(), Error> {
        let messages = [&self.partial_message, content].concat();
        let mut rest = messages.as_slice();
        loop {
            match *rest {
                // Nothing may follow it in its record, because the key changes.
                [KEY_UPDATE, 0, 0, 1, is_requested @ (0 | 1)] => {
                    self.receiving.update()?;
                    self.is_update_requested |= is_requested == 1;
                    rest = &[];
                }
                // Sessions are never resumed, so tickets of up to 64 KiB are skipped.
                [NEW_SESSION_TICKET, 0, high, low, ref body @ ..] if self.side == Side::Client => {
                    let length = usize::from(u16::from_be_bytes([high, low]));
                    let Some(after) = body.get(length..) else { break };
                    rest = after;
                }
                [] | [_] | [_, _] | [_, _, _] | [KEY_UPDATE, 0, 0, 1] => break,
                _ => return Err(UNEXPECTED),
            }
        }
        self.partial_message = rest.to_vec();
        Ok(())
    }

    /// Gives the records for all of `plain` to `out`.
    pub(super) fn send(
        &mut self,
        plain: &[IoSlice<'_>],
        out: &mut dyn Output,
    ) -> Result<(), Error> {
        let mut left: usize = plain.iter().map(|part| part.len()).sum();
        let mut source = Source { current: &[], later: plain };
        while left > 0 {
            if std::mem::take(&mut self.is_update_requested) || self.sending.needs_update() {
                self.send_record(HANDSHAKE, &[KEY_UPDATE, 0, 0, 1, 0], out)?;
                self.sending.update()?;
            }
            let length = left.min(SENT_CONTENT_BYTES);
            self.seal(APPLICATION_DATA, &mut source, length, out)?;
            left -= length;
        }
        Ok(())
    }

    /// Tells the other side about an error of [`Records::receive`].
    pub(super) fn send_alert(&mut self, error: &Error, out: &mut dyn Output) {
        const FATAL: u8 = 2;
        let description = match error {
            Error::DecryptError => AlertDescription::BadRecordMac,
            Error::PeerSentOversizedRecord => AlertDescription::RecordOverflow,
            Error::InvalidMessage(_) => AlertDescription::UnexpectedMessage,
            _ => return,
        };
        let _ends_anyway = self.send_record(ALERT, &[FATAL, description.into()], out);
    }

    fn send_record(
        &mut self,
        content_type: u8,
        content: &[u8],
        out: &mut dyn Output,
    ) -> Result<(), Error> {
        self.seal(content_type, &mut Source { current: content, later: &[] }, content.len(), out)
    }

    /// Encrypts the next `length` bytes of `source` as one record.
    fn seal(
        &mut self,
        content_type: u8,
        source: &mut Source<'_>,
        length: usize,
        out: &mut dyn Output,
    ) -> Result<(), Error> {
        let body_bytes = u16::try_from(length + 1 + TAG_BYTES).expect("a record is short");
        let [high, low] = body_bytes.to_be_bytes();
        let header = [APPLICATION_DATA, 3, 3, high, low];
        out.append_with(length + OVERHEAD_BYTES, &mut |record| {
            record[..HEADER_BYTES].copy_from_slice(&header);
            let (content, trailer) = record[HEADER_BYTES..].split_at_mut(length);
            let (key, nonce) = self.sending.next_record()?;
            let (aad, suffix) = (Aad::from(header), &[content_type]);
            let sealed = match source.borrow_or_copy(content) {
                Some(plain) => {
                    key.seal_out_of_place_scatter(nonce, aad, plain, content, suffix, trailer)
                }
                None => key.seal_in_place_scatter(nonce, aad, content, suffix, trailer),
            };
            sealed.map(|()| record.len()).or(Err(Error::EncryptError))
        })
    }
}

/// The size of the record that starts with `start`, or of a header if that is incomplete.
fn record_bytes(start: &[u8]) -> Result<usize, Error> {
    let [content_type, _, _, high, low, ..] = *start else { return Ok(HEADER_BYTES) };
    match usize::from(u16::from_be_bytes([high, low])) {
        _ if content_type != APPLICATION_DATA => Err(UNEXPECTED),
        ..=TAG_BYTES => Err(Error::DecryptError),
        body if body > CONTENT_BYTES_MAX + 1 + TAG_BYTES => Err(Error::PeerSentOversizedRecord),
        body => Ok(HEADER_BYTES + body),
    }
}

/// The plaintext that is still to be encrypted.
struct Source<'a> {
    current: &'a [u8],
    later: &'a [IoSlice<'a>],
}

impl<'a> Source<'a> {
    /// Takes as many bytes as `target` has. Returns them if they lie in one piece, and otherwise
    /// copies them there. That costs less than a short record for each piece.
    fn borrow_or_copy(&mut self, target: &mut [u8]) -> Option<&'a [u8]> {
        let mut filled = 0;
        while filled < target.len() {
            if self.current.is_empty() {
                self.current = self.later.split_off_first().expect("the bytes were counted");
            }
            let (part, rest) = self.current.split_at(self.current.len().min(target.len() - filled));
            self.current = rest;
            if part.len() == target.len() {
                return Some(part);
            }
            target[filled..][..part.len()].copy_from_slice(part);
            filled += part.len();
        }
        None
    }
}

#[cfg(test)]
mod tests;
