use super::*;

#[test]
#[expect(clippy::disallowed_methods, reason = "any thread will do")]
fn a_block_returns_to_its_pool_from_any_thread() {
    let pool = Pool::new(1 << 20);
    let mut buffer = pool.take(100).expect("within budget");
    buffer.append(b"hello");
    let slice = buffer.slice(1..4);
    drop(buffer);
    assert_eq!(pool.in_use_bytes(), 4096);
    std::thread::spawn(move || assert_eq!(&slice[..], b"ell")).join().expect("no panic");
    assert_eq!(pool.in_use_bytes(), 0);
}

#[test]
fn an_unpooled_block_is_aligned_for_direct_io() {
    let sizes = [1, 4096, 4097, 1 << 20];
    for (slice, bytes) in sizes.map(|bytes| (Slice::copy_of(&vec![7; bytes]), bytes)) {
        assert_eq!(slice.as_ptr().addr() % 4096, 0);
        assert_eq!(slice[..], vec![7; bytes]);
    }
}

#[test]
fn the_budget_is_an_answer() {
    let pool = Pool::new(8192);
    let first = pool.take(1).expect("within budget");
    let second = pool.take(4096).expect("within budget");
    assert!(pool.take(1).is_none());
    drop((first, second));
    assert!(pool.take(1).is_some());
}

#[test]
fn a_pool_dropped_before_its_blocks_leaks_nothing_live() {
    let pool = Pool::new(1 << 20);
    let slice = pool.take(10).expect("within budget").freeze();
    drop(pool);
    assert!(slice.is_empty());
}

#[test]
fn appending_leaves_earlier_slices_alone() {
    let mut buffer = TailBuf::unpooled(4096);
    buffer.append(b"abc");
    let early = buffer.slice(0..3);
    assert_eq!(buffer.append(&[b'x'; 5000]), 4093);
    assert_eq!(&early[..], b"abc");
    assert_eq!(buffer.spare(), 0);
}

#[test]
fn chains_cut_and_copy_across_slices() {
    let mut chain = Chain::new();
    for part in [&b"ab"[..], b"", b"cdef", b"g"] {
        chain.push(Slice::copy_of(part));
    }
    assert_eq!(chain.sub(1..6).to_vec(), b"bcdef");
    let mut target = [0; 3];
    chain.copy_to(4, &mut target);
    assert_eq!(&target, b"efg");
}

#[test]
fn a_chain_pins_the_blocks_that_it_lies_in() {
    let pool = Pool::new(1 << 20);
    let block = |class: usize| {
        let mut buffer = pool.take(class).expect("within the budget");
        buffer.append(&[1; 100]);
        buffer.freeze()
    };
    let (small, large) = (block(4096), block(65536));
    let mut chain = Chain::new();
    assert_eq!(chain.pinned_bytes(), 0);
    chain.push(small.sub(0..10));
    chain.push(small.sub(50..51));
    assert_eq!(chain.pinned_bytes(), 4096);
    chain.push(large.sub(0..1));
    assert_eq!(chain.pinned_bytes(), 4096 + 65536);
}

#[test]
fn blocks_of_one_huge_page_outlive_their_neighbours() {
    let pool = Pool::new(2 * HUGE_PAGES_FROM_BYTES);
    let filled = |byte: u8| {
        let mut buffer = pool.take(TAIL_CHUNK_MAX_BYTES)?;
        buffer.append(&vec![byte; TAIL_CHUNK_MAX_BYTES]);
        Some((byte, buffer))
    };
    let mut buffers: Vec<_> = (1..).map_while(filled).collect();
    buffers.retain(|(byte, _)| byte % 3 == 0);
    pool.trim(0);
    assert!(buffers.iter().any(|(_, buffer)| buffer.block().page.is_some()));
    assert!(buffers.iter().all(|(byte, buffer)| buffer.iter().all(|held| held == byte)));
}

#[test]
fn only_sustained_fast_growth_takes_huge_pages() {
    let (growth, mut now_ms) = (Growth::default(), 0);
    let mut map = |count: usize, interval_ms: u64| -> Vec<PageSize> {
        let next = |_| {
            now_ms += interval_ms;
            growth.next_page_size(now_ms * 1_000_000)
        };
        (0..count).map(next).collect()
    };
    assert_eq!(map(50, 100), [PageSize::Small; 50], "20 MiB/s");
    assert_eq!(map(6, 0), [PageSize::Small; 6], "a burst");
    assert_eq!(map(1000, 20)[10..], [PageSize::Huge; 990], "100 MiB/s");
    assert_eq!(map(1, 1000), [PageSize::Small], "after a pause");
}

#[test]
fn the_whole_pages_of_a_block_are_discarded_with_any_page_size() {
    let kib = |address: usize, capacity: usize, page: usize| {
        let pages = memory::whole_pages(address << 10, capacity << 10, page << 10);
        (pages.start >> 10, pages.len() >> 10)
    };
    assert_eq!(kib(68, 256, 4), (0, 256));
    assert_eq!(kib(68, 256, 16), (12, 240));
    assert_eq!(kib(68, 256, 64), (60, 192));
    assert_eq!(kib(64, 256, 64), (0, 256));
    assert_eq!([kib(68, 64, 64).1, kib(64, 16, 64).1, kib(68, 4, 64).1], [0; 3]);
}

#[test]
fn a_growing_pool_prepares_as_much_as_its_last_burst_took_within_its_budget() {
    let pool = Pool::new(8 * HUGE_PAGES_FROM_BYTES);
    let (mut prefault, mut held) = (Prefault::new(pool.clone()), Vec::new());
    let mut ready_mib_after = |taken_mib: usize| {
        held.extend((0..taken_mib * 4).map(|_| pool.take(TAIL_CHUNK_MAX_BYTES).expect("free")));
        while prefault.is_due() {
            prefault.step();
        }
        pool.home.free[3].len() / 4
    };
    assert_eq!(ready_mib_after(16), 0, "a small pool prepares nothing");
    assert_eq!(ready_mib_after(6), 6);
    assert_eq!(ready_mib_after(6), 6, "the same burst finds its memory ready");
    assert_eq!(ready_mib_after(60), 16, "an eighth of the budget");
    assert!(ready_mib_after(34) <= 6, "the rest of the budget");
}
