//! The state machine of RFC 4180, which splits one record into fields.
//!
//! A record ends with LF, CR LF or CR, and a quote inside an unquoted field is an ordinary character.

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum State {
    #[default]
    RecordStart,
    FieldStart,
    Unquoted,
    Quoted,
    /// After a quote in a quoted field: it closes the field, or another quote follows.
    AfterQuote,
    RecordEnd,
    /// Text follows a closing quote.
    Malformed,
}

/// Where a field is in its record.
#[derive(Debug, Clone, Copy)]
pub(super) struct Span {
    start: usize,
    end: usize,
    pub(super) is_quoted: bool,
}

#[derive(Default)]
pub(super) struct Scanner {
    pub(super) separator: u8,
    has_spaces: bool,
    pub(super) state: State,
    /// The record with its separators and without its quotes. Once it is whole, and if it is valid
    /// UTF-8, it moves to `text`.
    bytes: Vec<u8>,
    text: String,
    pub(super) fields: Vec<Span>,
    pub(super) line: u64,
    pub(super) quote_line: u64,
    /// The previous record ended with CR, so an LF that follows belongs to it.
    pub(super) is_after_cr: bool,
}

impl Scanner {
    pub(super) fn new(separator: u8, has_spaces: bool) -> Self {
        Self { line: 1, separator, has_spaces, ..Self::default() }
    }

    pub(super) fn record(&self) -> &[u8] {
        if self.bytes.is_empty() { self.text.as_bytes() } else { &self.bytes }
    }

    pub(super) fn field(&self, span: Span) -> &[u8] {
        &self.record()[span.start..span.end]
    }

    /// Returns a field, if it is valid UTF-8.
    #[inline]
    pub(super) fn text(&self, column: usize) -> Option<&str> {
        let span = self.fields[column];
        self.text.get(span.start..span.end).or_else(|| str::from_utf8(self.field(span)).ok())
    }

    pub(super) fn begin_record(&mut self) {
        self.state = State::RecordStart;
        if !self.text.is_empty() {
            self.bytes = std::mem::take(&mut self.text).into_bytes();
        }
        self.bytes.clear();
        self.fields.clear();
    }

    /// Ends the last field of the record.
    pub(super) fn end_record(&mut self) {
        self.end_field(self.bytes.len());
        self.state = State::RecordEnd;
        match String::from_utf8(std::mem::take(&mut self.bytes)) {
            Ok(text) => self.text = text,
            Err(invalid) => self.bytes = invalid.into_bytes(),
        }
    }

    fn end_field(&mut self, end: usize) {
        let start = self.fields.last().map_or(0, |previous| previous.end + 1);
        self.fields.push(Span { start, end, is_quoted: self.state == State::AfterQuote });
    }

    /// Consumes input until the record ends or is malformed. Returns the number of bytes used.
    pub(super) fn scan(&mut self, input: &[u8]) -> usize {
        let mut used = usize::from(std::mem::take(&mut self.is_after_cr) && input[0] == b'\n');
        if self.state == State::RecordStart && !self.has_spaces {
            used += self.scan_unquoted(&input[used..]);
        }
        while used < input.len() {
            let byte = input[used];
            used += 1;
            self.state = match (self.state, byte) {
                (State::Quoted, b'"') => State::AfterQuote,
                (State::Quoted, _) | (State::AfterQuote, b'"') => {
                    self.line += u64::from(byte == b'\n');
                    used += self.copy_until(&input[used - 1..], |it| matches!(it, b'"' | b'\n'));
                    State::Quoted
                }
                _ if byte == self.separator => {
                    self.end_field(self.bytes.len());
                    self.bytes.push(byte);
                    State::FieldStart
                }
                (_, b'\n' | b'\r') => {
                    self.end_record();
                    self.line += 1;
                    self.is_after_cr = byte == b'\r';
                    break;
                }
                (State::FieldStart, b' ') if self.has_spaces => State::FieldStart,
                (State::AfterQuote, _) => {
                    self.state = State::Malformed;
                    break;
                }
                (State::RecordStart | State::FieldStart, b'"') => {
                    self.quote_line = self.line;
                    State::Quoted
                }
                _ => {
                    let separator = self.separator;
                    let is_end = |it| it == separator || matches!(it, b'\n' | b'\r');
                    used += self.copy_until(&input[used - 1..], is_end);
                    State::Unquoted
                }
            };
        }
        used
    }

    /// Copies the first byte and those after it, up to an end. Returns the number of the latter.
    fn copy_until(&mut self, input: &[u8], is_end: impl Fn(u8) -> bool) -> usize {
        let more = input[1..].iter().position(|byte| is_end(*byte)).unwrap_or(input.len() - 1);
        self.bytes.extend_from_slice(&input[..=more]);
        more
    }

    /// Consumes the start of a record up to its first quote or line end, eight bytes at a time.
    /// That is all of most records. Returns the number of bytes used.
    fn scan_unquoted(&mut self, input: &[u8]) -> usize {
        let mut used = 0;
        for word in input.as_chunks::<8>().0.iter().copied().map(u64::from_le_bytes) {
            let stops = marks(word, b'\n') | marks(word, b'\r') | marks(word, b'"');
            let before_stop = stops.wrapping_sub(1) & !stops;
            let mut separators = marks(word, self.separator) & before_stop;
            while separators != 0 {
                self.end_field(used + separators.trailing_zeros() as usize / 8);
                separators &= separators - 1;
            }
            used += stops.trailing_zeros() as usize / 8;
            if stops != 0 {
                break;
            }
        }
        self.bytes.extend_from_slice(&input[..used]);
        self.state = match self.bytes.last() {
            None => State::RecordStart,
            Some(last) if *last == self.separator => State::FieldStart,
            Some(_) => State::Unquoted,
        };
        used
    }
}

/// Returns a word with the high bit set in each byte where `word` has `byte`.
fn marks(word: u64, byte: u8) -> u64 {
    const LOW_BITS: u64 = u64::from_ne_bytes([0x7f; 8]);
    let difference = word ^ u64::from_ne_bytes([byte; 8]);
    !((difference & LOW_BITS).wrapping_add(LOW_BITS) | difference | LOW_BITS)
}
