//! Detects the character encoding of a text, and converts it to UTF-8.
//!
//! Without a byte order mark, the text from the first non-ASCII byte on decides, wherever that is.

use std::io::{self, BufRead as _, Read};
use std::sync::{Arc, OnceLock};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

use crate::stream::{Stream, buffered, invalid_data, peek};

mod western;

/// The bytes that decide between UTF-8 and Windows-1252.
const LOOK_AHEAD_BYTES: usize = 64 * 1024;

/// The encoding of a stream, once it is known.
pub(crate) type Detected = Arc<OnceLock<&'static Encoding>>;

/// Returns the text as UTF-8, without a byte order mark. Invalid UTF-8 is passed on, so that the
/// parser can name its line.
pub(crate) fn as_utf8(
    mut input: Stream,
    given: Option<&'static Encoding>,
    detected: &Detected,
) -> io::Result<Stream> {
    let start = peek(&mut input, 4)?;
    let marked = Encoding::for_bom(&start);
    input.consume(marked.map_or(0, |(_, length)| length));
    let known = marked.map(|(encoding, _)| encoding).or(given).or(match start[..] {
        [1..=0x7f, 0, 1..=0xff, 0] => Some(UTF_16LE),
        [0, 1..=0x7f, 0, 1..=0xff] => Some(UTF_16BE),
        _ => None,
    });
    let mut text =
        Text { input, state: State::Ascii, recent: *b"   ", detected: Arc::clone(detected) };
    if let Some(encoding) = known {
        text.decide(encoding);
    }
    Ok(buffered(text))
}

struct Text {
    input: Stream,
    state: State,
    /// The last ASCII bytes, which may begin the word that has the first other byte.
    recent: [u8; 3],
    detected: Detected,
}

enum State {
    /// Everything so far was ASCII.
    Ascii,
    Utf8,
    Decoding(Decoder),
    Ended,
}

impl Text {
    fn decide(&mut self, encoding: &'static Encoding) {
        self.detected.get_or_init(|| encoding);
        self.state = match encoding == UTF_8 {
            true => State::Utf8,
            false => State::Decoding(encoding.new_decoder_without_bom_handling()),
        };
    }
}

impl Read for Text {
    /// `output` is the buffer of a `BufReader` or larger, so any character fits.
    fn read(&mut self, output: &mut [u8]) -> io::Result<usize> {
        loop {
            match &mut self.state {
                State::Utf8 => return self.input.read(output),
                State::Ended => return Ok(0),
                State::Ascii => {
                    let available = self.input.fill_buf()?;
                    let available = &available[..available.len().min(output.len())];
                    let ascii = Encoding::ascii_valid_up_to(available);
                    if 0 < ascii || available.is_empty() {
                        for &byte in &available[ascii.saturating_sub(3)..ascii] {
                            self.recent = [self.recent[1], self.recent[2], byte];
                        }
                        return self.input.read(&mut output[..ascii]);
                    }
                    let ahead = peek(&mut self.input, LOOK_AHEAD_BYTES)?;
                    self.decide(guess(&[&self.recent[..], &ahead].concat()));
                }
                State::Decoding(decoder) => {
                    let available = self.input.fill_buf()?;
                    let is_last = available.is_empty();
                    let (result, read, written) =
                        decoder.decode_to_utf8_without_replacement(available, output, is_last);
                    self.input.consume(read);
                    if let DecoderResult::Malformed(..) = result {
                        let name = decoder.encoding().name();
                        return Err(invalid_data(format!("the text is not valid {name}")));
                    }
                    if is_last {
                        self.state = State::Ended;
                    }
                    if 0 < written {
                        return Ok(written);
                    }
                }
            }
        }
    }
}

/// Every byte string is Windows-1252, so it is chosen only for what looks like a Western language.
/// Other text is then refused as UTF-8.
fn guess(text: &[u8]) -> &'static Encoding {
    let (mut valid, mut invalid) = (0, 0);
    for chunk in text.utf8_chunks() {
        valid += chunk.valid().chars().filter(|it| !it.is_ascii()).count();
        invalid += usize::from(!chunk.invalid().is_empty());
    }
    if valid < invalid && western::is_western(text) { WINDOWS_1252 } else { UTF_8 }
}
