//! Reads the numbers and words of dates, times and intervals from the front of a text.

pub(super) struct Scanner<'a> {
    pub rest: &'a str,
}

impl<'a> Scanner<'a> {
    /// Drops spaces and control characters at both ends, as Spark's casts do.
    pub(super) fn trimmed(text: &'a str) -> Self {
        Self { rest: text.trim_matches(|letter| letter <= ' ' || letter == '\x7f') }
    }

    pub(super) fn is_done(&self) -> bool {
        self.rest.is_empty()
    }

    pub(super) fn take(&mut self, wanted: char) -> bool {
        self.rest.strip_prefix(wanted).map(|rest| self.rest = rest).is_some()
    }

    pub(super) fn expect(&mut self, wanted: char) -> Option<()> {
        self.take(wanted).then_some(())
    }

    /// Takes a word in any case.
    pub(super) fn take_word(&mut self, word: &str) -> bool {
        let found = self.rest.split_at_checked(word.len()).filter(|(front, _)| front.eq_ignore_ascii_case(word));
        found.map(|(_, rest)| self.rest = rest).is_some()
    }

    pub(super) fn take_while(&mut self, is_wanted: impl Fn(char) -> bool) -> &'a str {
        let (taken, rest) = self.rest.split_at(self.rest.find(|letter| !is_wanted(letter)).unwrap_or(self.rest.len()));
        self.rest = rest;
        taken
    }

    /// Returns whether there were any.
    pub(super) fn take_spaces(&mut self) -> bool {
        !self.take_while(|letter| letter <= ' ').is_empty()
    }

    /// Takes an optional sign, and returns 1 or -1.
    pub(super) fn sign(&mut self) -> i64 {
        if !self.take('+') && self.take('-') { -1 } else { 1 }
    }

    /// Returns how many digits come next.
    pub(super) fn digits_ahead(&self) -> usize {
        self.rest.bytes().take_while(u8::is_ascii_digit).count()
    }

    /// Takes `least` digits, and more up to `most`.
    pub(super) fn number(&mut self, least: usize, most: usize) -> Option<i64> {
        let (digits, rest) = self.rest.split_at(self.digits_ahead().min(most));
        let number = digits.parse().ok().filter(|_| digits.len() >= least)?;
        self.rest = rest;
        Some(number)
    }

    /// Takes up to `most` digits after a decimal point, and returns whole microseconds.
    pub(super) fn fraction(&mut self, most: usize) -> i64 {
        let (digits, rest) = self.rest.split_at(self.digits_ahead().min(most));
        self.rest = rest;
        let padded = digits.bytes().chain(std::iter::repeat(b'0')).take(6);
        padded.fold(0, |micros, digit| micros * 10 + i64::from(digit - b'0'))
    }
}
