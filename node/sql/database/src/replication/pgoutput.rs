//! Decodes a replication stream with version 1 of `pgoutput`, which sends whole transactions in the order of commits.

#[derive(Debug, PartialEq, Eq)]
pub enum Message<'a> {
    /// All that was committed before `lsn` has been sent.
    Keepalive {
        lsn: u64,
        wants_reply: bool,
    },
    Begin {
        commit_lsn: u64,
        xid: u32,
    },
    Commit {
        end_lsn: u64,
    },
    /// The columns of the changes that follow, and whether each is in the replica identity.
    Relation {
        oid: u64,
        columns: Vec<(&'a str, bool)>,
    },
    Row(RowChange<'a>),
    Truncate {
        oids: Vec<u64>,
    },
    /// A type's name, or a transaction's origin.
    Other,
}

#[derive(Debug, PartialEq, Eq)]
pub struct RowChange<'a> {
    pub oid: u64,
    pub is_insert: bool,
    /// The replica identity before. An update that keeps it may leave it out.
    pub old: Option<Vec<Value<'a>>>,
    pub new: Option<Vec<Value<'a>>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Value<'a> {
    Null,
    /// A TOAST value that an update has kept, and that the log therefore lacks.
    Unchanged,
    Text(&'a str),
}

/// Decodes the body of a `CopyData`; `None` if it is malformed.
pub fn decode(body: &[u8]) -> Option<Message<'_>> {
    let mut it = Cursor(body);
    match it.byte()? {
        b'k' => return Some(Message::Keepalive { lsn: it.number(8)?, wants_reply: it.skip(8)?.byte()? == 1 }),
        b'w' => it.skip(24)?,
        _ => return None,
    };
    Some(match it.byte()? {
        b'B' => Message::Begin { commit_lsn: it.number(8)?, xid: it.skip(8)?.number(4)? as u32 },
        b'C' => Message::Commit { end_lsn: it.skip(9)?.number(8)? },
        b'R' => {
            let (oid, _schema, _table, count) = (it.number(4)?, it.name()?, it.name()?, it.skip(1)?.number(2)?);
            let column = |_| {
                let (flags, name, _type) = (it.byte()?, it.name()?, it.take(8)?);
                Some((name, flags & 1 == 1))
            };
            Message::Relation { oid, columns: (0..count).map(column).collect::<Option<_>>()? }
        }
        kind @ (b'I' | b'U' | b'D') => {
            let oid = it.number(4)?;
            let has_old = kind == b'D' || kind == b'U' && it.0.first() != Some(&b'N');
            let old = if has_old { Some(it.tuple(b"KO")?) } else { None };
            let new = if kind == b'D' { None } else { Some(it.tuple(b"N")?) };
            Message::Row(RowChange { oid, is_insert: kind == b'I', old, new })
        }
        b'T' => {
            let (count, _options) = (it.number(4)?, it.byte()?);
            Message::Truncate { oids: (0..count).map(|_| it.number(4)).collect::<Option<_>>()? }
        }
        b'Y' | b'O' => Message::Other,
        _ => return None,
    })
}

/// The oid of the table, if this is the change of a row.
pub(super) fn changed_table(body: &[u8]) -> Option<u64> {
    Cursor(body).skip_to_table()?.number(4)
}

/// Searches the beginning of a changed row for a value of at least `least` bytes. Returns the place of its tag, and its
/// length.
pub(super) fn find_long_value(body: &[u8], least: usize) -> Option<(usize, usize)> {
    let mut it = Cursor(body);
    it.skip_to_table()?.skip(4)?;
    loop {
        for _ in 0..it.skip(1)?.number(2)? {
            let at = body.len() - it.0.len();
            let length = if it.byte()? == b't' { it.number(4)? as usize } else { 0 };
            if length >= least {
                return Some((at, length));
            }
            it.skip(length)?;
        }
    }
}

/// Decodes the body of a `DataRow`.
pub fn decode_row(body: &[u8]) -> Option<Vec<Option<&str>>> {
    let mut it = Cursor(body);
    let columns = 0..it.number(2)?;
    columns.map(|_| if it.0.starts_with(&[0xff; 4]) { it.take(4).map(|_| None) } else { it.text().map(Some) }).collect()
}

struct Cursor<'a>(&'a [u8]);

impl<'a> Cursor<'a> {
    fn skip_to_table(&mut self) -> Option<&mut Self> {
        self.byte().filter(|kind| *kind == b'w')?;
        self.skip(24)?.byte().filter(|kind| b"IUD".contains(kind)).map(|_| self)
    }

    fn tuple(&mut self, tags: &[u8]) -> Option<Vec<Value<'a>>> {
        self.byte().filter(|tag| tags.contains(tag))?;
        let count = self.number(2)?;
        let value = |_| match self.byte()? {
            b'n' => Some(Value::Null),
            b'u' => Some(Value::Unchanged),
            b't' => self.text().map(Value::Text),
            _ => None,
        };
        (0..count).map(value).collect()
    }

    fn text(&mut self) -> Option<&'a str> {
        let length = self.number(4)?;
        str::from_utf8(self.take(length as usize)?).ok()
    }

    fn name(&mut self) -> Option<&'a str> {
        let length = self.0.iter().position(|byte| *byte == 0)?;
        str::from_utf8(&self.take(length + 1)?[..length]).ok()
    }

    fn number(&mut self, bytes: usize) -> Option<u64> {
        Some(self.take(bytes)?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    fn byte(&mut self) -> Option<u8> {
        self.0.split_off_first().copied()
    }

    fn skip(&mut self, bytes: usize) -> Option<&mut Self> {
        self.take(bytes).map(|_| self)
    }

    fn take(&mut self, bytes: usize) -> Option<&'a [u8]> {
        self.0.split_off(..bytes)
    }
}
