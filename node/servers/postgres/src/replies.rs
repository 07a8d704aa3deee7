//! Writes the messages that a peer sends. Rows are encoded straight into the same buffer.

use bytes::BufMut;

use crate::encode::Formats;
use crate::error::PgError;
use crate::rows::Column;

/// The most characters of a field of an error. libpq takes a long one for garbage while it connects.
const FIELD_CHARS_MAX: usize = 4_000;

/// A message without a body.
#[derive(Clone, Copy)]
#[repr(u8)]
pub(crate) enum Reply {
    ParseComplete = b'1',
    BindComplete = b'2',
    CloseComplete = b'3',
    CopyDone = b'c',
    EmptyQuery = b'I',
    NoData = b'n',
    PortalSuspended = b's',
}

#[derive(Clone, Copy)]
#[repr(u8)]
pub(crate) enum TransactionStatus {
    Idle = b'I',
    Open = b'T',
    Failed = b'E',
}

#[derive(Clone, Copy)]
#[repr(u8)]
pub(crate) enum CopyDirection {
    In = b'G',
    Out = b'H',
}

/// The messages that have not been sent yet.
#[derive(Default)]
pub(crate) struct Replies {
    pub bytes: Vec<u8>,
}

impl Replies {
    pub(crate) fn push(&mut self, reply: Reply) {
        self.message(reply as u8, |_| {});
    }

    pub(crate) fn negotiate_version<'a>(&mut self, unknown_extensions: impl ExactSizeIterator<Item = &'a String>) {
        self.message(b'v', |out| {
            out.put_u32(3 << 16);
            out.put_u32(unknown_extensions.len() as u32);
            unknown_extensions.for_each(|name| put_text(out, name));
        });
    }

    pub(crate) fn ask_for_password(&mut self) {
        self.message(b'R', |out| out.put_u32(3));
    }

    pub(crate) fn authenticated(&mut self) {
        self.message(b'R', |out| out.put_u32(0));
    }

    pub(crate) fn backend_key(&mut self, pid: i32, secret: i32) {
        self.message(b'K', |out| [pid, secret].into_iter().for_each(|number| out.put_i32(number)));
    }

    pub(crate) fn parameter_status(&mut self, name: &str, value: &str) {
        self.message(b'S', |out| [name, value].into_iter().for_each(|text| put_text(out, text)));
    }

    pub(crate) fn ready(&mut self, status: TransactionStatus) {
        self.message(b'Z', |out| out.push(status as u8));
    }

    pub(crate) fn complete(&mut self, tag: &str) {
        self.message(b'C', |out| put_text(out, tag));
    }

    pub(crate) fn parameter_description(&mut self, oids: impl ExactSizeIterator<Item = u32>) {
        self.message(b't', |out| {
            out.put_u16(oids.len() as u16);
            oids.for_each(|oid| out.put_u32(oid));
        });
    }

    pub(crate) fn row_description(&mut self, columns: &[Column], formats: &Formats) {
        self.message(b'T', |out| {
            out.put_u16(columns.len() as u16);
            for (at, Column { name, pg_type }) in columns.iter().enumerate() {
                put_text(out, name);
                // Zeros say that the source table and column are unknown.
                out.put_bytes(0, 6);
                out.put_u32(pg_type.oid());
                out.put_i16(pg_type.length());
                out.put_i32(pg_type.typmod);
                out.put_u16(formats.is_binary(at).into());
            }
        });
    }

    pub(crate) fn data_row(&mut self, body: impl FnOnce(&mut Vec<u8>)) {
        self.message(b'D', body);
    }

    pub(crate) fn begin_copy(&mut self, direction: CopyDirection, columns: usize, is_binary: bool) {
        self.message(direction as u8, |out| {
            out.push(is_binary.into());
            out.put_u16(columns as u16);
            (0..columns).for_each(|_| out.put_u16(is_binary.into()));
        });
    }

    pub(crate) fn copy_data(&mut self, body: impl FnOnce(&mut Vec<u8>)) {
        self.message(b'd', body);
    }

    pub(crate) fn error(&mut self, error: &PgError) {
        self.report(b'E', if error.is_fatal { "FATAL" } else { "ERROR" }, error);
    }

    pub(crate) fn warning(&mut self, state: &'static str, message: &str) {
        self.report(b'N', "WARNING", &PgError::new(state, message));
    }

    fn report(&mut self, kind: u8, severity: &str, error: &PgError) {
        let position = error.position.map(|at| at.to_string()).unwrap_or_default();
        let fields = [severity, severity, error.state, &error.message, &error.hint, &position, error.routine];
        self.message(kind, |out| {
            for (code, text) in b"SVCMHPR".iter().zip(fields).filter(|(_, text)| !text.is_empty()) {
                out.push(*code);
                put_text(out, &text.chars().take(FIELD_CHARS_MAX).collect::<String>());
            }
            out.push(0);
        });
    }

    fn message(&mut self, kind: u8, body: impl FnOnce(&mut Vec<u8>)) {
        let start = self.bytes.len() + 1;
        self.bytes.extend_from_slice(&[kind, 0, 0, 0, 0]);
        body(&mut self.bytes);
        let length = (self.bytes.len() - start) as u32;
        self.bytes[start..start + 4].copy_from_slice(&length.to_be_bytes());
    }
}

/// A zero byte ends a text, so none may stand within it.
fn put_text(out: &mut Vec<u8>, text: &str) {
    out.extend(text.bytes().filter(|byte| *byte != 0).chain([0]));
}
