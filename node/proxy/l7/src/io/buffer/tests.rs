use super::*;

#[test]
fn what_is_pushed_comes_out_in_order() {
    let mut buffer = Buffer::default();
    buffer.push(b"one");
    buffer.push_decimal(234);
    buffer.consume(2);
    assert_eq!(buffer.data(), b"e234");
    assert_eq!(buffer.len(), 4);
}

#[test]
fn consumed_bytes_can_be_had_back_until_something_is_put_in() {
    let mut buffer = Buffer::default();
    buffer.push(b"abc");
    buffer.consume(3);
    assert!(buffer.is_empty());
    assert_eq!(buffer.consumed(), 3);
    buffer.rewind();
    assert_eq!(buffer.data(), b"abc");
    buffer.consume(3);
    buffer.push(b"d");
    buffer.rewind();
    assert_eq!(buffer.data(), b"d");
}

#[test]
fn what_is_kept_can_be_had_back_until_the_buffer_is_cleared() {
    let pool = BufferPool::default();
    let mut buffer = Buffer::default();
    buffer.acquire(&pool);
    buffer.push(b"head ");
    buffer.keep();
    buffer.consume(5);
    assert_eq!(buffer.free(), BUFFER_BYTES - 5);
    buffer.push(b"body");
    assert_eq!(buffer.data(), b"body");
    buffer.consume(4);
    buffer.rewind();
    assert_eq!(buffer.data(), b"head body");
    buffer.clear();
    assert_eq!((buffer.free(), buffer.is_kept), (BUFFER_BYTES, false));
}

#[test]
fn storage_goes_back_to_the_pool_and_comes_again() {
    let pool = BufferPool::default();
    let mut buffer = Buffer::default();
    buffer.acquire(&pool);
    assert_eq!(buffer.free(), BUFFER_BYTES);
    buffer.push(b"x");
    buffer.release(&pool);
    assert_eq!(pool.usual.idle.borrow().len(), 0, "it holds something");
    buffer.consume(1);
    buffer.release(&pool);
    assert_eq!(pool.usual.idle.borrow().len(), 1);
    buffer.acquire(&pool);
    assert_eq!(pool.usual.idle.borrow().len(), 0);
}

#[test]
fn grown_storage_is_not_kept() {
    let pool = BufferPool::default();
    let mut buffer = Buffer::default();
    buffer.push(&vec![0; BUFFER_BYTES + 1]);
    buffer.consume(BUFFER_BYTES + 1);
    buffer.release(&pool);
    assert_eq!(pool.usual.idle.borrow().len(), 0);
}

#[test]
fn room_is_made_by_moving_before_growing_and_up_to_the_limit() {
    let mut buffer = Buffer::default();
    buffer.push(&vec![1; BUFFER_BYTES]);
    assert_eq!(buffer.free(), 0);
    buffer.consume(10);
    assert!(buffer.make_room(2 * BUFFER_BYTES));
    assert_eq!((buffer.free(), buffer.len()), (10, BUFFER_BYTES - 10));
    buffer.push(&[2; 10]);
    assert!(buffer.make_room(BUFFER_BYTES + 5));
    assert_eq!(buffer.free(), 5);
    buffer.push(&[3; 5]);
    assert!(!buffer.make_room(BUFFER_BYTES + 5));
    assert_eq!(buffer.len(), BUFFER_BYTES + 5);
}

#[test]
fn storage_is_kept_for_as_long_as_it_is_needed() {
    let pool = BufferPool::default();
    let count = IDLE_MIN_COUNT + 10;
    let use_all = || {
        let all: Vec<_> = (0..count).map(|_| pool.take()).collect();
        all.into_iter().for_each(|storage| pool.give(storage));
    };
    for _ in 0..3 {
        use_all();
        assert!(pool.trim());
        assert_eq!(pool.usual.idle.borrow().len(), count, "all were needed");
    }
    assert!(!pool.trim());
    assert_eq!(pool.usual.idle.borrow().len(), IDLE_MIN_COUNT);
}
