//! The operations of WebHDFS that a peer has.

use axum::http::Method;

use crate::exception::{Exception, ExceptionClass};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operation {
    Open,
    FileStatus,
    List,
    ListBatch,
    ContentSummary,
    QuotaUsage,
    Checksum,
    BlockLocations,
    /// The block locations of Hadoop before 3.4.
    LocatedBlocks,
    AclStatus,
    CheckAccess,
    HomeDirectory,
    TrashRoot,
    ServerDefaults,
    Capacity,
    Create,
    Append,
    MakeFolders,
    Rename,
    Delete,
    SetPermission,
    SetReplication,
}

const OPERATIONS: &[(&str, &str, Operation)] = &[
    ("GET", "OPEN", Operation::Open),
    ("GET", "GETFILESTATUS", Operation::FileStatus),
    ("GET", "GETFILELINKSTATUS", Operation::FileStatus),
    ("GET", "LISTSTATUS", Operation::List),
    ("GET", "LISTSTATUS_BATCH", Operation::ListBatch),
    ("GET", "GETCONTENTSUMMARY", Operation::ContentSummary),
    ("GET", "GETQUOTAUSAGE", Operation::QuotaUsage),
    ("GET", "GETFILECHECKSUM", Operation::Checksum),
    ("GET", "GETFILEBLOCKLOCATIONS", Operation::BlockLocations),
    ("GET", "GET_BLOCK_LOCATIONS", Operation::LocatedBlocks),
    ("GET", "GETACLSTATUS", Operation::AclStatus),
    ("GET", "CHECKACCESS", Operation::CheckAccess),
    ("GET", "GETHOMEDIRECTORY", Operation::HomeDirectory),
    ("GET", "GETTRASHROOT", Operation::TrashRoot),
    ("GET", "GETSERVERDEFAULTS", Operation::ServerDefaults),
    ("GET", "GETSTATUS", Operation::Capacity),
    ("PUT", "CREATE", Operation::Create),
    ("POST", "APPEND", Operation::Append),
    ("PUT", "MKDIRS", Operation::MakeFolders),
    ("PUT", "RENAME", Operation::Rename),
    ("DELETE", "DELETE", Operation::Delete),
    ("PUT", "SETPERMISSION", Operation::SetPermission),
    ("PUT", "SETREPLICATION", Operation::SetReplication),
];

/// What to do instead of a missing operation whose name has this word.
const REMEDIES: &[(&str, &str)] = &[
    ("TOKEN", "give a key as user.name or as the token; `shoal key new NAME --expires 1d` makes one"),
    ("ACL", "rights belong to keys: see `shoal key new --help`"),
    ("OWNER", "rights belong to keys: see `shoal key new --help`"),
    ("TIMES", "a file's time is that of its last change; copy without -p"),
    ("SNAPSHOT", "a bucket can keep old versions: see `shoal bucket set --help`"),
    ("TRUNCATE", "write the file again"),
    ("CONCAT", "append to the file instead"),
];

impl Operation {
    /// The operation that the parameter `op` names, in any case.
    pub(crate) fn parse(method: &Method, op: &str) -> Result<Self, Exception> {
        let op: String = op.chars().take(40).map(|letter| letter.to_ascii_uppercase()).collect();
        match OPERATIONS.iter().find(|(_, name, _)| *name == op) {
            Some((wanted, _, operation)) if *wanted == method.as_str() => Ok(*operation),
            Some((wanted, ..)) => {
                Err(ExceptionClass::IllegalArgument.saying(format!("{op} needs the HTTP method {wanted}")))
            }
            None => {
                let remedy = REMEDIES.iter().find(|(word, _)| op.contains(word));
                let remedy = remedy.map_or("docs/guides/storage/webhdfs.md lists the operations", |(_, remedy)| remedy);
                Err(ExceptionClass::UnsupportedOperation.saying(format!("Shoal does not support {op}: {remedy}")))
            }
        }
    }

    /// Whether it needs the right to write.
    pub(crate) fn is_change(self) -> bool {
        OPERATIONS.iter().any(|(method, _, operation)| *operation == self && *method != "GET")
    }
}
