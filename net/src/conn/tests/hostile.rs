//! Any bytes in any pieces: the same frames come out, and memory follows the bytes that came.

use millrace_engine::{
    fuzz::{Random, damage, runs},
    io::buf::Slice,
    limits::FRAME_CAP_BYTES,
};

use crate::{
    conn::frames::{BadLength, Frames},
    counting::counted,
    wire::SERVED_APIS,
};

/// Memory that some hundreds of bytes may take, each piece of them a page, in bytes: a frame may
/// claim 100 MiB.
const MEMORY_BYTES: i64 = 4 << 20;

/// Requests as far as their frames go, one behind the other, mostly damaged.
fn requests(random: &mut Random) -> Vec<u8> {
    let mut bytes = Vec::new();
    for _ in 0..1 + random.below(4) {
        let (key, behind) = (random.pick(SERVED_APIS).key, random.bytes(100));
        let length = u32::try_from(8 + behind.len()).expect("short");
        bytes.extend(length.to_be_bytes());
        bytes.extend(key.code().to_be_bytes());
        bytes.extend([0; 6]);
        bytes.extend(behind);
    }
    if random.chance(80) {
        let other = bytes.clone();
        damage(random, &mut bytes, &other);
    }
    bytes
}

/// The frames in bytes that come in these pieces, and what is held at the end.
fn frames_in(
    pieces: &[&[u8]],
    mut settles: impl FnMut() -> bool,
) -> (Vec<Vec<u8>>, Result<usize, BadLength>) {
    let (mut frames, mut found) = (Frames::new(FRAME_CAP_BYTES), Vec::new());
    for piece in pieces {
        frames.push(Slice::copy_of(piece));
        if settles() {
            frames.settle();
        }
        loop {
            match frames.next() {
                Ok(Some(frame)) => found.push(frame.to_vec()),
                Ok(None) => break,
                Err(error) => return (found, Err(error)),
            }
        }
    }
    (found, Ok(frames.held_bytes()))
}

#[test]
fn hostile_bytes_make_the_same_frames_in_any_pieces() {
    runs(|random| {
        let bytes = requests(random);
        let (whole, held) = frames_in(&[&bytes], || false);
        let framed = whole.iter().flat_map(|frame| {
            let length = u32::try_from(frame.len()).expect("short").to_be_bytes();
            length.into_iter().chain(frame.iter().copied())
        });
        let framed: Vec<u8> = framed.collect();
        assert!(bytes.starts_with(&framed), "a frame is what was sent");
        assert!(held.is_err() || held == Ok(bytes.len() - framed.len()), "{held:?}");
        let (mut pieces, mut rest) = (Vec::new(), &bytes[..]);
        let most = random.pick(&[3, 50, 1_000]);
        while !rest.is_empty() {
            let (piece, behind) = rest.split_at(1 + random.below(rest.len().min(most)));
            pieces.push(piece);
            rest = behind;
        }
        let (cut, counts) = counted(|| frames_in(&pieces, || random.chance(30)));
        assert_eq!(cut, (whole, held));
        assert!(counts.peak <= MEMORY_BYTES, "{counts:?}");
    });
}
