//! The table of all settings of a session.

use self::SettingKind::{Choice, Fixed, Flag, Milliseconds, Only, SearchPath, Text, TimeZone};

/// A setting that `SET`, `SHOW` and `current_setting()` know.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Setting {
    /// As PostgreSQL spells it. Capitals make no difference.
    pub name: &'static str,
    pub default: &'static str,
    pub description: &'static str,
    pub(super) kind: SettingKind,
}

/// The values that a setting takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SettingKind {
    Text,
    Flag,
    Milliseconds,
    Choice(&'static [&'static str]),
    /// Only its default is true. These are other spellings of it, in lowercase letters and digits.
    Only(&'static [&'static str]),
    /// It cannot be set.
    Fixed,
    SearchPath,
    TimeZone,
}

pub(super) const DEFAULT_ISOLATION: &str = "default_transaction_isolation";
pub(super) const EXACT_QUOTIENTS: &str = "exact_quotients";
pub(super) const DEFAULT_READ_ONLY: &str = "default_transaction_read_only";
pub(super) const ISOLATION: &str = "transaction_isolation";
pub(super) const READ_ONLY: &str = "transaction_read_only";

pub(super) const ON: &[&str] = &["on", "true", "yes", "t", "1"];
pub(super) const OFF: &[&str] = &["off", "false", "no", "f", "0"];
const LEVELS: SettingKind = Choice(&["repeatable read", "read committed", "read uncommitted"]);
const NO_EFFECT: &str = "Has no effect. Accepted for clients of PostgreSQL.";

const SETTINGS: &[Setting] = &[
    setting("application_name", "", Text, "The name that the client gives itself."),
    setting("array_nulls", "on", Only(ON), "NULL in the text of an array is no value."),
    setting("bytea_output", "hex", Only(&[]), "How bytes are written as text."),
    setting("check_function_bodies", "on", Flag, NO_EFFECT),
    setting("client_encoding", "UTF8", Only(&["unicode", "sqlascii"]), "The encoding of the client's texts."),
    setting("client_min_messages", "notice", Text, NO_EFFECT),
    setting("DateStyle", "ISO, MDY", Only(&["iso", "isoymd", "isous"]), "How dates are written as text."),
    setting("default_table_access_method", "heap", Text, NO_EFFECT),
    setting("default_tablespace", "", Text, NO_EFFECT),
    setting("default_transaction_deferrable", "off", Flag, NO_EFFECT),
    setting(DEFAULT_ISOLATION, "repeatable read", LEVELS, "The isolation level of each new transaction."),
    setting(DEFAULT_READ_ONLY, "off", Flag, "Whether new transactions and single statements only read."),
    setting("enable_progress_bar", "off", Flag, "Has no effect. Accepted for scripts of DuckDB."),
    setting("escape_string_warning", "on", Flag, NO_EFFECT),
    setting(EXACT_QUOTIENTS, "off", Flag, "Always on for a Postgres connection: its quotients are numeric."),
    setting("extra_float_digits", "1", Text, "Has no effect: floats are written exactly."),
    setting("idle_in_transaction_session_timeout", "0", Milliseconds, "Has no effect: transactions hold no locks."),
    setting("in_hot_standby", "off", Fixed, "Every peer takes writes."),
    setting("integer_datetimes", "on", Fixed, "Times are kept as integers."),
    setting("IntervalStyle", "postgres", Only(&[]), "How intervals are written for clients of PostgreSQL."),
    setting("is_superuser", "off", Fixed, "The rights are those of the key."),
    setting("jit", "off", Flag, NO_EFFECT),
    setting("lc_collate", "C", Fixed, "Texts are sorted by their bytes."),
    setting("lc_ctype", "C.UTF-8", Fixed, "Capitals follow Unicode."),
    setting("lc_messages", "C", Only(&["cutf8", "enusutf8"]), "Messages are in English."),
    setting("lock_timeout", "0", Milliseconds, "Has no effect: no statement waits for a lock."),
    setting("maintenance_work_mem", "64MB", Text, NO_EFFECT),
    setting("max_identifier_length", "63", Fixed, "The length to which clients of PostgreSQL shorten names."),
    setting("max_index_keys", "32", Fixed, NO_EFFECT),
    setting("role", "none", Only(&[]), "The rights are those of the key."),
    setting("row_security", "on", Flag, NO_EFFECT),
    setting("search_path", "", SearchPath, "The schemas of bare names. New tables go to the first."),
    setting("server_encoding", "UTF8", Fixed, "The encoding of stored texts."),
    setting("server_version", "15.0", Fixed, "The release of PostgreSQL that clients may expect."),
    setting("server_version_num", "150000", Fixed, "The same release as a number."),
    setting("standard_conforming_strings", "on", Only(ON), "A backslash in '…' is an ordinary character."),
    setting("statement_timeout", "0", Milliseconds, "Cancels longer statements of a Postgres connection; 0 is never."),
    setting("synchronize_seqscans", "off", Flag, NO_EFFECT),
    setting("synchronous_commit", "on", Text, "Has no effect: every commit is durable."),
    setting("TimeZone", "UTC", TimeZone, "The zone in which a TIMESTAMPTZ is read and shown."),
    setting(ISOLATION, "repeatable read", LEVELS, "The isolation level of the open transaction."),
    setting(READ_ONLY, "off", Flag, "Whether the open transaction only reads."),
    setting("transaction_timeout", "0", Only(&[]), "A transaction is not cancelled for its length."),
    setting("work_mem", "4MB", Text, NO_EFFECT),
    setting("xmloption", "content", Text, NO_EFFECT),
];

impl Setting {
    /// All settings, in the order of their names.
    pub fn all() -> &'static [Self] {
        SETTINGS
    }

    pub fn find(name: &str) -> Option<&'static Self> {
        let name = if name.eq_ignore_ascii_case("schema") { "search_path" } else { name };
        SETTINGS.iter().find(|setting| setting.name.eq_ignore_ascii_case(name))
    }
}

const fn setting(name: &'static str, default: &'static str, kind: SettingKind, description: &'static str) -> Setting {
    Setting { name, default, description, kind }
}
