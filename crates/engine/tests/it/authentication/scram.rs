//! The SCRAM-SHA-256 exchange.

use alluvium_engine::Scram;
use alluvium_engine::internals::{Salt, begin_with_nonce, new_scram};
use alluvium_types::Secret;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

const FIRST: &[u8] = b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO";
const OWN_NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
const LAST: &[u8] = b"c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                      p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";

fn bytes(hex: &str) -> [u8; 32] {
    let byte = |at: usize| u8::from_str_radix(&hex[2 * at..2 * at + 2], 16).expect("hex");
    std::array::from_fn(byte)
}

/// The exchange of RFC 7677 section 3, whose secret is "pencil".
fn exchange() -> Scram {
    let salt = BASE64.decode("W22ZaJ0SNY7soEsUEjb6gQ==").expect("base 64");
    let of = |name: &str, stored: &str, server: &str| Secret {
        name: name.parse().expect("legal"),
        stored_key: bytes(stored),
        server_key: bytes(server),
    };
    let pencil = of(
        "pencil",
        "586e5df283e6dceb5c3e791d8b8528ec191e664045ce971792e2e6b5bb13e2a6",
        "c1f3cbc1c13a9d35a14c0990eed97629ea225863e566a4314ab99f3f00e5d9d5",
    );
    let other = of("other", &"17".repeat(32), &"18".repeat(32));
    let (user, salt) = ("user".parse().expect("legal"), salt.try_into().expect("16 bytes"));
    new_scram(user, Salt::new(salt, 4_096), vec![other, pencil])
}

#[test]
fn the_exchange_of_the_standard_ends_as_it_does_there() {
    let mut scram = exchange();
    let answer = begin_with_nonce(&mut scram, FIRST, OWN_NONCE).expect("a first message");
    let expect = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                  s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
    assert_eq!(answer, expect);
    let (answer, proved) = scram.end(LAST).expect("it is right");
    assert_eq!(answer, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
    assert_eq!(format!("{proved:?}"), "Proved(user)");
}

#[test]
fn a_proof_that_is_changed_cut_or_of_another_exchange_proves_nothing() {
    for at in 0..LAST.len() {
        let mut scram = exchange();
        begin_with_nonce(&mut scram, FIRST, OWN_NONCE).expect("a first message");
        let mut bad = LAST.to_vec();
        bad[at] ^= 1;
        assert_eq!(scram.end(&bad), None, "byte {at}");
    }
    for length in 0..LAST.len() {
        let mut scram = exchange();
        begin_with_nonce(&mut scram, FIRST, OWN_NONCE).expect("a first message");
        assert_eq!(scram.end(&LAST[..length]), None, "cut to {length}");
    }
    let mut later = exchange();
    later.begin(FIRST).expect("a first message");
    assert_eq!(later.end(LAST), None, "it was seen before");
    assert_eq!(exchange().end(LAST), None, "it was not begun");
}

#[test]
fn what_is_no_first_message_begins_nothing() {
    let bad: [&[u8]; 8] = [
        b"",
        b"n",
        b"n,",
        b"n,,n=user",
        b"n,,n=user,r=",
        b"p=tls-unique,,n=user,r=abc",
        b"n,,m=must-know,n=user,r=abc",
        b"\xff,,n=user,r=abc",
    ];
    for bad in bad {
        assert_eq!(exchange().begin(bad), None, "{bad:?}");
    }
}
