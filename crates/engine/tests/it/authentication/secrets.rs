//! Secrets, tokens, salts and the sign-in cache.

use alluvium_engine::internals::{
    REMEMBERED_MAX, Salt, SignInCache, WAITING_MAX, check, hex, keys_of, salt_of,
};
use alluvium_engine::{Error, draw_secret, token_of, token_parts};
use alluvium_types::{Secret, UserName};

#[tokio::test]
async fn a_flood_of_guesses_keeps_nobody_out_who_was_let_in_before() {
    let (sign_ins, salt) = (SignInCache::default(), Salt::new([1; 16], 1));
    let (stored_key, server_key) = keys_of("the-right-secret", salt);
    let kept = [Secret { name: "a".parse().expect("legal"), stored_key, server_key }];
    let proved = async |secret: &str| sign_ins.proved(secret, salt, &kept).await;
    assert_eq!(proved("the-right-secret").await.expect("there is room"), Some(stored_key));
    for guess in 0..2 * REMEMBERED_MAX {
        assert_eq!(proved(&format!("guess-{guess}")).await.expect("there is room"), None);
    }
    let _all = sign_ins.waiting.try_acquire_many(u32::try_from(WAITING_MAX).expect("few"));
    assert!(matches!(proved("another-guess").await, Err(Error::SignInsFull)));
    assert_eq!(proved("the-right-secret").await.expect("known"), Some(stored_key));
    let ended = sign_ins.proved("the-right-secret", salt, &[]).await;
    assert_eq!(ended.expect("known"), None, "what is remembered lets nobody in by itself");
}

#[test]
fn a_secret_has_the_keys_that_postgres_has_for_it() {
    // The salt of RFC 7677 section 3, whose exchange these keys end as it does there: see `scram`.
    let salt: [u8; 16] = [
        0x5b, 0x6d, 0x99, 0x68, 0x9d, 0x12, 0x35, 0x8e, 0xec, 0xa0, 0x4b, 0x14, 0x12, 0x36, 0xfa,
        0x81,
    ];
    let (stored_key, server_key) = keys_of("pencil", Salt::new(salt, 4_096));
    assert_eq!(
        hex(&stored_key),
        "586e5df283e6dceb5c3e791d8b8528ec191e664045ce971792e2e6b5bb13e2a6",
    );
    assert_eq!(
        hex(&server_key),
        "c1f3cbc1c13a9d35a14c0990eed97629ea225863e566a4314ab99f3f00e5d9d5",
    );
}

#[test]
fn secrets_are_drawn_apart_and_tokens_come_apart_again() {
    let (one, other) = (draw_secret(), draw_secret());
    assert_ne!(one, other);
    check(&one).expect("what is drawn is good");
    let token = token_of("ada", &one);
    assert_eq!(token_parts(&token), Some(("ada", one.as_str())));
    assert_eq!(token_parts("ada.a.b"), Some(("ada", "a.b")));
    assert_eq!(token_parts("ada"), None);
    for bad in ["", "short", "with a space in it", "größer als zwölf", &"x".repeat(129)] {
        assert!(matches!(check(bad), Err(Error::BadSecret)), "{bad}");
    }
}

#[test]
fn the_salt_is_that_of_one_user_in_one_cluster() {
    let ada: UserName = "ada".parse().expect("legal");
    let bob: UserName = "bob".parse().expect("legal");
    assert_eq!(salt_of(1, &ada), salt_of(1, &ada));
    assert_ne!(salt_of(1, &ada), salt_of(1, &bob));
    assert_ne!(salt_of(1, &ada), salt_of(2, &ada));
}
