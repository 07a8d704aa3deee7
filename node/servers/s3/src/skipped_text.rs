//! Refuses an XML document with text that s3s would skip.
//!
//! Without its text, the key in a deletion names another object, and a rule of expiry holds for the whole bucket.

use s3s::{S3Result, s3_error};

const CDATA: &[u8; 9] = b"<![CDATA[";

/// Watches a document while it streams. It holds the last bytes that are no white space.
#[derive(Default)]
pub struct SkippedText([u8; CDATA.len()]);

impl SkippedText {
    pub fn check(&mut self, piece: &[u8]) -> S3Result<()> {
        for byte in piece.iter().filter(|byte| !byte.is_ascii_whitespace()) {
            self.0.rotate_left(1);
            self.0[CDATA.len() - 1] = *byte;
            if self.0 == *CDATA {
                return Err(s3_error!(
                    MalformedXML,
                    "CDATA is not supported: write the text itself, with &amp; and &lt;"
                ));
            }
            if self.0.starts_with(b"<Filter>") && *byte != b'<' {
                return Err(s3_error!(
                    MalformedXML,
                    "a filter holds no text: write <Filter><Prefix>TEXT</Prefix></Filter>"
                ));
            }
        }
        Ok(())
    }
}
