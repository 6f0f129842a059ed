//! A `mirror run` that is suspended between its last check and a commit changes nothing after a
//! cut-over. A proxy holds the request back, because a signal cannot be timed that exactly.

use std::{
    io::{self, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    sync::{Arc, Mutex, mpsc},
    thread,
};

use millrace_net::{
    client::{admin::GroupKind, group::Committed},
    wire::ApiKey,
};
use millrace_tests::{
    broker::{Broker, Options},
    speed::TIMEOUT,
};

use super::{
    sides::{Side, Sides, TOPIC, options},
    vendor::{framed, read_frame},
};

const GROUP: &str = "latecomers";

/// The API whose next request about the group is taken, and where to put that request.
type Trap = Mutex<Option<(ApiKey, mpsc::SyncSender<Vec<u8>>)>>;

fn relay(mut client: TcpStream, upstream: SocketAddr, trap: &Trap) -> io::Result<()> {
    let mut broker = TcpStream::connect(upstream)?;
    client.set_nodelay(true)?;
    loop {
        let request = read_frame(&mut client)?;
        let names_group = request.windows(GROUP.len()).any(|it| it == GROUP.as_bytes());
        let is_wanted = |api: ApiKey| names_group && request[..2] == api.code().to_be_bytes();
        if let Some((_, taken)) = trap.lock().expect("no panic").take_if(|it| is_wanted(it.0)) {
            return taken.send(request).map_err(io::Error::other);
        }
        broker.write_all(&framed(&request))?;
        client.write_all(&framed(&read_frame(&mut broker)?))?;
    }
}

fn set(side: &Side, kind: GroupKind, offset: i64) {
    let offsets = [((TOPIC.into(), 0), Committed::at(offset))].into();
    let failed = match kind {
        GroupKind::Share => side.admin().alter_share_offsets(GROUP, &offsets),
        _ => side.admin().alter_group_offsets(GROUP, &offsets),
    };
    assert_eq!(failed, Ok([].into()));
}

fn assert_refused_after_the_cut_over(api: ApiKey, kind: GroupKind, is_deletion: bool) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let proxy = listener.local_addr().expect("bound");
    let target = Broker::start(Options { advertised_port: Some(proxy.port()), ..options() });
    let (source, trap) = (Broker::start(options()), Arc::<Trap>::default());
    let (upstream, shared) = (target.address(), trap.clone());
    thread::spawn(move || {
        for client in listener.incoming().map_while(Result::ok) {
            let trap = shared.clone();
            thread::spawn(move || relay(client, upstream, &trap));
        }
    });
    let sides = Sides::between(source.bootstrap(), proxy.to_string());
    set(&sides.old, kind, 1);
    sides.done("run --exit-at-end");
    match is_deletion {
        true => sides.old.admin().delete_group(GROUP).expect("an empty group"),
        false => set(&sides.old, kind, 2),
    }
    let (sender, taken) = mpsc::sync_channel(1);
    trap.lock().expect("no panic").replace((api, sender));
    let mut run = sides.spawn("run");
    let request = taken.recv_timeout(TIMEOUT).expect("the mirror follows the source");
    run.kill();
    sides.done("cut-over --yes");
    set(&sides.new, kind, 3);

    let mut late = TcpStream::connect(upstream).expect("it listens");
    late.write_all(&framed(&request)).and_then(|()| read_frame(&mut late)).expect("a response");
    let progress = sides.new.admin().group_progress(GROUP, kind).expect("a coordinator");
    assert_eq!(Vec::from_iter(progress.offsets().values().map(|it| it.offset)), [3], "{api:?}");
}

#[test]
fn a_change_of_offsets_that_arrives_after_the_cut_over_is_refused() {
    assert_refused_after_the_cut_over(ApiKey::OffsetCommit, GroupKind::Consumer, false);
}

#[test]
fn a_deletion_of_offsets_that_arrives_after_the_cut_over_is_refused() {
    assert_refused_after_the_cut_over(ApiKey::OffsetDelete, GroupKind::Consumer, true);
}

#[test]
fn a_change_of_share_offsets_that_arrives_after_the_cut_over_is_refused() {
    assert_refused_after_the_cut_over(ApiKey::AlterShareGroupOffsets, GroupKind::Share, false);
}

#[test]
fn a_deletion_of_share_offsets_that_arrives_after_the_cut_over_is_refused() {
    assert_refused_after_the_cut_over(ApiKey::DeleteShareGroupOffsets, GroupKind::Share, true);
}
