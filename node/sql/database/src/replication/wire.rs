//! A connection in replication mode, which the client library does not offer.

use std::fmt::Display;
use std::io;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::frontend;
use shoal_arrow::batches::RECORD_BYTES_MAX;
use shoal_types::{Error, Result};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_postgres::Config;

use super::pgoutput::{decode_row, find_long_value};
use crate::DatabaseRoute;
use crate::connection::{LOGIN_TIMEOUT, Socket, login_config, open_socket, printable};
use crate::database_url::Server;

const READ_BYTES: usize = 64 << 10;

/// Without values of this length, a row of the most columns fits into a record, and so do two.
const LONG_VALUE_BYTES: usize = 8 << 10;

/// 2000-01-01, from which the server counts.
const EPOCH_US: u64 = 946_684_800_000_000;

pub(super) struct Wire {
    socket: Box<dyn Socket>,
    received: BytesMut,
    /// The bytes of a long value that are yet to come, and to be dropped.
    skipped_bytes: usize,
    cannot_decode: bool,
    url: String,
}

impl Wire {
    pub(super) async fn open(server: &Server, route: &DatabaseRoute, application: &str) -> Result<Self> {
        let opened = tokio::time::timeout(LOGIN_TIMEOUT, async {
            let socket = open_socket(server, route).await?;
            let (received, url) = (BytesMut::new(), server.url.clone());
            let mut wire = Self { socket, received, skipped_bytes: 0, cannot_decode: false, url };
            wire.log_in(&login_config(server, route)?, application).await.map(|()| wire)
        });
        opened.await.map_err(|_| Error::invalid(format!("'{}' does not answer", server.url), ""))?
    }

    /// Runs a command, and returns its last row.
    pub(super) async fn run(&mut self, command: &str) -> Result<Vec<String>> {
        self.start(command).await?;
        let mut last = Vec::new();
        while let Some(body) = self.next().await? {
            let row = decode_row(&body).ok_or_else(|| self.malformed())?;
            last = row.into_iter().map(|text| text.unwrap_or_default().to_owned()).collect();
        }
        Ok(last)
    }

    pub(super) async fn start(&mut self, command: &str) -> Result<()> {
        self.send(|out| frontend::query(command, out)).await
    }

    /// The next row of a query or message of a stream; `None` at the end. Dropping the future loses nothing.
    pub(super) async fn next(&mut self) -> Result<Option<Bytes>> {
        loop {
            match self.receive().await? {
                (b'D' | b'd', body) => return Ok(Some(body)),
                (b'Z' | b'c', _) => return Ok(None),
                _ => {}
            }
        }
    }

    /// Lets the server forget its log before `stored`, unless that is 0.
    pub(super) async fn report(&mut self, received: u64, stored: u64, wants_reply: bool) -> Result<()> {
        let now_us = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as u64;
        let mut body = vec![b'r'];
        [received, stored, stored, now_us.saturating_sub(EPOCH_US)].into_iter().for_each(|it| body.put_u64(it));
        body.push(wants_reply.into());
        self.send(|out| frontend::CopyData::new(body.as_slice()).map(|data| data.write(out))).await
    }

    /// Whether it has failed at what the log holds, so that another connection would fail there too.
    pub(super) fn cannot_decode(&self) -> bool {
        self.cannot_decode
    }

    pub(super) fn malformed(&self) -> Error {
        self.error("it does not answer as PostgreSQL does", "")
    }

    async fn log_in(&mut self, login: &Config, application: &str) -> Result<()> {
        let (user, password) = (login.get_user().unwrap_or_default(), login.get_password().unwrap_or_default());
        let parameters = [
            ("user", user),
            ("database", login.get_dbname().unwrap_or_default()),
            ("replication", "database"),
            ("client_encoding", "UTF8"),
            ("application_name", application),
        ];
        self.send(|out| frontend::startup_message(parameters, out)).await?;
        match self.challenge().await? {
            (0, _) => {}
            (3, _) => self.send(|out| frontend::password_message(password, out)).await?,
            (5, salt) => {
                let hash = md5_hash(user.as_bytes(), password, *salt.first_chunk().ok_or_else(|| self.malformed())?);
                self.send(|out| frontend::password_message(hash.as_bytes(), out)).await?;
            }
            (10, _) => {
                let mut scram = ScramSha256::new(password, ChannelBinding::unsupported());
                self.send(|out| frontend::sasl_initial_response(SCRAM_SHA_256, scram.message(), out)).await?;
                scram.update(&self.challenge().await?.1).map_err(|error| self.error(error, ""))?;
                self.send(|out| frontend::sasl_response(scram.message(), out)).await?;
                scram.finish(&self.challenge().await?.1).map_err(|error| self.error(error, ""))?;
            }
            _ => return Err(self.error("it takes no password", "choose scram-sha-256 in pg_hba.conf")),
        }
        self.next().await.map(drop)
    }

    async fn challenge(&mut self) -> Result<(u32, Bytes)> {
        match self.receive().await? {
            (b'R', mut body) if body.len() >= 4 => Ok((body.get_u32(), body)),
            _ => Err(self.malformed()),
        }
    }

    async fn send(&mut self, write: impl FnOnce(&mut BytesMut) -> io::Result<()>) -> Result<()> {
        let mut out = BytesMut::new();
        let sent = async {
            write(&mut out)?;
            self.socket.write_all(&out).await?;
            self.socket.flush().await
        };
        sent.await.map_err(|error| self.error(error, ""))
    }

    async fn receive(&mut self) -> Result<(u8, Bytes)> {
        loop {
            if let Some(&[kind, a, b, c, d]) = self.received.first_chunk() {
                let length = u32::from_be_bytes([a, b, c, d]).max(4) as usize;
                if length > RECORD_BYTES_MAX && kind == b'd' && self.drop_long_value(length) {
                    continue;
                }
                if length > RECORD_BYTES_MAX && (kind != b'd' || self.received.len() > RECORD_BYTES_MAX) {
                    let what = format!("a row has more than {} MiB", RECORD_BYTES_MAX >> 20);
                    self.cannot_decode = true;
                    return Err(self.error(what, "shorten it, or drop its long column from the source"));
                }
                if self.received.len() > length && self.skipped_bytes == 0 {
                    let body = self.received.split_to(length + 1).freeze().slice(5..);
                    return if kind == b'E' { Err(self.refusal(&body)) } else { Ok((kind, body)) };
                }
            }
            self.received.reserve(READ_BYTES);
            let before = self.received.len();
            if self.socket.read_buf(&mut self.received).await.map_err(|error| self.error(error, ""))? == 0 {
                return Err(self.error("it has closed the connection", ""));
            }
            self.drop_skipped(before);
        }
    }

    /// Shortens a change that is too long by one value, if that has begun. It then counts as unchanged, and is read from
    /// the table if the source has its column.
    fn drop_long_value(&mut self, length: usize) -> bool {
        let Some((at, bytes)) = find_long_value(&self.received[5..], LONG_VALUE_BYTES) else { return false };
        let Some(shorter) = length.checked_sub(4 + bytes) else { return false };
        self.received[1..5].copy_from_slice(&(shorter as u32).to_be_bytes());
        (self.received[5 + at], self.skipped_bytes) = (b'u', 4 + bytes);
        self.drop_skipped(5 + at + 1);
        true
    }

    fn drop_skipped(&mut self, from: usize) {
        let dropped = self.skipped_bytes.min(self.received.len() - from);
        if dropped > 0 {
            self.received.copy_within(from + dropped.., from);
            self.received.truncate(self.received.len() - dropped);
            self.skipped_bytes -= dropped;
        }
    }

    fn refusal(&mut self, body: &[u8]) -> Error {
        let fields = String::from_utf8_lossy(body);
        let field = |tag: char| fields.split('\0').find_map(|field| field.strip_prefix(tag)).unwrap_or_default();
        // Bad data, a limit of the program, a publication that did not exist yet, a damaged file, or a bug.
        self.cannot_decode = ["22", "54", "42704", "58", "XX"].iter().any(|class| field('C').starts_with(class));
        let hint = match field('C') {
            "42501" => "the credential's user needs: ALTER ROLE … REPLICATION, or on RDS: GRANT rds_replication TO …",
            "53300" => {
                "raise max_wal_senders; the sources of a database take one, and up to three more while they start"
            }
            "55P03" => "another session holds a lock there: see pg_stat_activity",
            _ => field('H'),
        };
        self.error(printable(field('M')), &printable(hint))
    }

    fn error(&self, what: impl Display, hint: &str) -> Error {
        Error::invalid(format!("the database '{}': {what}", self.url), hint)
    }
}

pub(super) fn parse_lsn(text: &str) -> Option<u64> {
    let (high, low) = text.split_once('/')?;
    Some(u64::from_str_radix(high, 16).ok()? << 32 | u64::from_str_radix(low, 16).ok()?)
}

pub(super) fn print_lsn(lsn: u64) -> String {
    format!("{:X}/{:X}", lsn >> 32, lsn as u32)
}
