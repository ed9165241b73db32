//! Connections to the client port that say nothing, little, nonsense, or do not listen.

use std::net::SocketAddr;
use std::time::Duration;

use alluvium_proto::v1;
use alluvium_proto::v1::lake_client::LakeClient;
use alluvium_stdx::{Clock as _, Prng, SystemClock};
use futures::future::join_all;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tonic::Request;
use tonic::transport::Channel;

use crate::museum::data_files;
use crate::readers::{ROWS, two_files, wait_for_files};
use crate::server::{connect, query, with_address, with_channel};
use crate::support::{Lake, batch, caller};

/// What a client of HTTP/2 begins with, up to the head of its first frame.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
/// A generous limit of waiting, so that a busy machine is no failure.
const LONG: Duration = Duration::from_secs(60);

pub(crate) async fn reach(address: SocketAddr) -> TcpStream {
    #[expect(clippy::disallowed_methods, reason = "a stranger that does not keep to the protocol")]
    let connected = TcpStream::connect(address);
    connected.await.expect("connects")
}

/// Waits until the other side hangs up.
async fn until_hung_up_on(stream: &mut TcpStream) {
    let mut rest = Vec::new();
    // An end or a reset: both are an answer.
    let ended = tokio::time::timeout(LONG, stream.read_to_end(&mut rest)).await;
    drop(ended.expect("it is hung up on"));
}

/// Says so many bytes of the preface, one after the other and so slowly that it never gets through.
async fn drip(address: SocketAddr, bytes: usize) {
    let mut stream = reach(address).await;
    for byte in &PREFACE[..bytes] {
        // Refused when it was hung up on.
        drop(stream.write_all(&[*byte]).await);
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    until_hung_up_on(&mut stream).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_that_say_little_are_hung_up_on_and_others_are_served_meanwhile() {
    let lake = Lake::keyed().await;
    with_address(&lake, async |address| {
        let slow = Box::pin(join_all((0..200).map(|number| drip(address, number % 20))));
        let served = Box::pin(async {
            let mut client = LakeClient::new(connect(address).await);
            for value in 0..20 {
                lake.append(&[("a", value)]).await;
                let (_, rows) = query(&mut client, "SELECT 1", None).await;
                assert_eq!(rows.len(), 1);
            }
            // One that has begun and says nothing more is a client: it may take its time.
            let mut idle = reach(address).await;
            idle.write_all(PREFACE).await.expect("writes");
            idle
        });
        let (_slow, mut idle) = tokio::join!(slow, served);
        let mut settings = [0; 9];
        idle.read_exact(&mut settings).await.expect("it was not hung up on");
        assert_eq!(settings[3], 4, "the server's first frame");
    })
    .await;
    lake.node.shutdown().await.expect("stops");
}

/// What nobody who speaks gRPC sends.
fn nonsense() -> Vec<Vec<u8>> {
    let mut prng = Prng::from_seed(7);
    let random = (0..8_192).flat_map(|_| prng.next_u64().to_le_bytes()).collect();
    let begun = |rest: &[u8]| [PREFACE, rest].concat();
    vec![
        random,
        // A client that believes there is TLS.
        b"\x16\x03\x01\x02\0\x01\0\x01\xfc\x03\x03".repeat(40),
        // A frame of 16 MiB, a stream that nobody opened, headers that do not decode.
        begun(b"\xff\xff\xff\0\0\0\0\0\x01"),
        begun(b"\0\0\x04\0\0\0\0\0\x01data"),
        begun(b"\0\0\x04\x01\x04\0\0\0\x01\xff\xff\xff\xff"),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nonsense_is_hung_up_on_and_the_node_serves_on() {
    let lake = Lake::keyed().await;
    with_address(&lake, async |address| {
        for bytes in nonsense() {
            let mut stream = reach(address).await;
            drop(stream.write_all(&bytes).await);
            until_hung_up_on(&mut stream).await;
        }
        let mut client = LakeClient::new(connect(address).await);
        query(&mut client, "SELECT 1", None).await;
    })
    .await;
    lake.node.shutdown().await.expect("stops");
}

/// Kinds of frames of HTTP/2, and the flag that ends a block of headers (RFC 9113, section 6).
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const CONTINUATION: u8 = 9;
const END_HEADERS: u8 = 4;

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let len = u32::try_from(payload.len()).expect("it is short").to_be_bytes();
    [&len[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// Begins the `nth` call of a connection, whose request never comes.
fn call(nth: u32, flags: u8) -> Vec<u8> {
    let headers =
        b"\x83\x86\x04\x17/alluvium.v1.Lake/Query\x01\x09localhost\x0f\x10\x10application/grpc";
    frame(HEADERS, flags, 2 * nth + 1, headers)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_resets_calls_by_the_thousand_or_never_ends_its_headers_is_hung_up_on() {
    let lake = Lake::keyed().await;
    let reset = |nth| [call(nth, END_HEADERS), frame(RST_STREAM, 0, 2 * nth + 1, &[0, 0, 0, 8])];
    let resets = (0..10_000).flat_map(reset).flatten().collect::<Vec<u8>>();
    let more = frame(CONTINUATION, 0, 1, &b"\0\x01a\x01b".repeat(1_000));
    let flood = [call(0, 0), more.repeat(2_000)].concat();
    with_address(&lake, async |address| {
        for frames in [resets, flood] {
            let mut stream = reach(address).await;
            drop(stream.write_all(&[PREFACE, &frames].concat()).await);
            until_hung_up_on(&mut stream).await;
        }
        query(&mut LakeClient::new(connect(address).await), "SELECT 1", None).await;
    })
    .await;
    lake.node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ten_thousand_calls_that_say_nothing_keep_nobody_waiting_and_a_connection_has_no_more_than_its_share()
 {
    const CALLS_MAX: u32 = 256;
    let lake = Lake::keyed().await;
    let calls = (0..=CALLS_MAX).flat_map(|nth| call(nth, END_HEADERS)).collect::<Vec<u8>>();
    with_address(&lake, async |address| {
        let mut idle = Vec::new();
        for _ in 0..40 {
            let mut stream = reach(address).await;
            stream.write_all(&[PREFACE, &calls].concat()).await.expect("writes");
            let mut head = [0; 9];
            while head[3] != RST_STREAM {
                stream.read_exact(&mut head).await.expect("it is not hung up on");
                let mut payload = vec![0; usize::from(u16::from_be_bytes([head[1], head[2]]))];
                stream.read_exact(&mut payload).await.expect("a whole frame");
            }
            assert_eq!(head[5..], (2 * CALLS_MAX + 1).to_be_bytes(), "the last alone is refused");
            idle.push(stream);
        }
        let (_, rows) = query(&mut LakeClient::new(connect(address).await), "SELECT 1", None).await;
        assert_eq!((rows.len(), idle.len()), (1, 40));
    })
    .await;
    lake.node.shutdown().await.expect("stops");
}

/// Asks for an answer, and leaves it where it is while the files that it reads are replaced.
async fn leave_unread(lake: &Lake, mut client: LakeClient<Channel>) {
    let sql = "SELECT key, value FROM t".to_owned();
    let mut request = Request::new(v1::QueryRequest { sql, ..v1::QueryRequest::default() });
    let time = Duration::from_secs(15);
    request.set_timeout(time);
    let clock = SystemClock::new();
    let begun_ns = clock.monotonic_ns();
    let unread = client.query(request).await.expect("runs").into_inner();
    lake.tombstone(&["key-0000000"]).await;
    lake.node.compact(&caller(), "t").await.expect("compacts");
    let floor = lake.node.applied();
    lake.node.expire(&caller(), "t", Some(floor)).await.expect("expires");
    let held = data_files(&lake.dir()).len();
    // On a machine that needs longer for all this its time is up, and nothing is held any more.
    assert!(
        held == 3 || time < Duration::from_nanos(clock.monotonic_ns() - begun_ns),
        "the answer holds what it reads: {held} files"
    );
    wait_for_files(lake, 1).await;
    // It is there all the while, and nobody else waits for it.
    lake.node.append(&caller(), "t", vec![batch(&[("b", 1)])]).await.expect("appends");
    let (_, rows) = query(&mut client, "SELECT count(*) FROM t", None).await;
    assert_eq!(rows.len(), 1);
    drop(unread);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_never_reads_its_answer_holds_no_file_beyond_its_time() {
    let lake = two_files().await;
    with_channel(&lake, async |channel| {
        Box::pin(leave_unread(&lake, LakeClient::new(channel))).await;
    })
    .await;
    assert_eq!(lake.number("SELECT count(*) FROM t").await.expect("counts"), 2 * ROWS);
    lake.node.shutdown().await.expect("stops");
}
