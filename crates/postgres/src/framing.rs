//! Validation of the counts and lengths inside a frontend message.
//!
//! The `pgwire` parser trusts them, and would panic on one that points past the end of the message.

/// The length that stands for NULL.
const NULL: i32 = -1;

/// Returns whether the fields of a message of type `kind` fill its body exactly.
pub(crate) fn is_whole(kind: u8, mut body: &[u8]) -> bool {
    let rest = &mut body;
    let has_parts = match kind {
        // Parse: statement name, query string, parameter type OIDs.
        b'P' => text(rest) && text(rest) && counted(rest, size_of::<u32>()),
        // Bind: portal and statement names, parameter formats, parameter values, result formats.
        b'B' => {
            let is_named = text(rest) && text(rest);
            let format = size_of::<u16>();
            is_named && counted(rest, format) && values(rest) && counted(rest, format)
        }
        // Close, Describe: a byte for statement or portal, and its name.
        b'C' | b'D' => skip(rest, 1) && text(rest),
        // Execute: portal name, maximum number of rows.
        b'E' => text(rest) && skip(rest, size_of::<u32>()),
        // Query, CopyFail.
        b'Q' | b'f' => text(rest),
        // Flush, Sync.
        b'H' | b'S' => true,
        // CopyData and SASL messages are opaque, and the body of CopyDone or Terminate is not read.
        _ => return true,
    };
    has_parts && rest.is_empty()
}

fn skip(rest: &mut &[u8], bytes: usize) -> bool {
    let Some((_, behind)) = rest.split_at_checked(bytes) else { return false };
    *rest = behind;
    true
}

fn text(rest: &mut &[u8]) -> bool {
    let end = rest.iter().position(|byte| *byte == 0);
    end.is_some_and(|end| skip(rest, end + 1))
}

fn count(rest: &mut &[u8]) -> Option<usize> {
    let (count, behind) = rest.split_first_chunk()?;
    *rest = behind;
    Some(u16::from_be_bytes(*count).into())
}

fn counted(rest: &mut &[u8], bytes: usize) -> bool {
    count(rest).is_some_and(|count| skip(rest, count * bytes))
}

fn values(rest: &mut &[u8]) -> bool {
    count(rest).is_some_and(|count| (0..count).all(|_| value(rest)))
}

fn value(rest: &mut &[u8]) -> bool {
    let Some((length, behind)) = rest.split_first_chunk() else { return false };
    *rest = behind;
    match i32::from_be_bytes(*length) {
        NULL => true,
        length => usize::try_from(length).is_ok_and(|length| skip(rest, length)),
    }
}

#[cfg(test)]
mod tests {
    use super::is_whole;

    /// A valid body for each message type that is checked, as drivers send it.
    const WHOLE: [(u8, &[u8]); 9] = [
        (b'P', b"s\0SELECT $1\0\0\x01\0\0\0\x17"),
        (b'B', b"\0s\0\0\x01\0\x01\0\x02\0\0\0\x02ab\xff\xff\xff\xff\0\x01\0\x01"),
        (b'C', b"Ss\0"),
        (b'D', b"P\0"),
        (b'E', b"\0\0\0\0\0"),
        (b'Q', b"SELECT 1\0"),
        (b'f', b"given up\0"),
        (b'H', b""),
        (b'S', b""),
    ];

    #[test]
    fn a_message_that_is_cut_or_prolonged_is_not_whole() {
        for (kind, body) in WHOLE {
            let name = char::from(kind);
            assert!(is_whole(kind, body), "{name}");
            for length in 0..body.len() {
                assert!(!is_whole(kind, &body[..length]), "{name} cut to {length} bytes");
            }
            assert!(!is_whole(kind, &[body, b"\0"].concat()), "{name} and a byte");
        }
    }

    #[test]
    fn a_count_or_length_that_reaches_beyond_the_end_is_not_whole() {
        assert!(!is_whole(b'P', b"\0\0\xff\xff\0\0\0\x17"));
        assert!(!is_whole(b'B', b"\0\0\0\0\0\x01\x7f\xff\xff\xffab\0\0"));
        assert!(
            !is_whole(b'B', b"\0\0\0\0\0\x01\xff\xff\xff\xfe\0\0"),
            "no length is below NULL's"
        );
    }

    #[test]
    fn rows_and_proofs_are_any_bytes() {
        assert!(is_whole(b'd', b"1\t2") && is_whole(b'p', b"") && is_whole(b'c', b""));
    }
}
