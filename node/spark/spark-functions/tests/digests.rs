//! Digests of bytes.

use datafusion::common::{DFSchema, ScalarValue};
use shoal_spark_functions::{ExprContext, literal};
use shoal_spark_plan::{Literal, Settings};

/// Returns the digest of `abc` as text, and whether its column may be NULL.
fn digest(function: &str, bits: Option<i32>) -> (String, bool) {
    let context = ExprContext { schema: &DFSchema::empty(), settings: &Settings::default() };
    let arguments = [Literal::String("abc".into())].into_iter().chain(bits.map(Literal::Integer));
    let value = context.call(function, arguments.map(|given| literal(&given, context).unwrap()).collect()).unwrap();
    (value.evaluate().as_ref().map(ScalarValue::to_string).unwrap(), value.is_nullable)
}

#[test]
fn digests_are_those_of_the_standards() {
    assert_eq!(digest("sha1", None), ("a9993e364706816aba3e25717850c26c9cd0d89d".into(), false));
    assert_eq!(digest("crc32", None), ("891568578".into(), false));
    for (bits, start, length) in [
        (224, "23097d223405d822", 56),
        (0, "ba7816bf8f01cfea", 64),
        (256, "ba7816bf8f01cfea", 64),
        (384, "cb00753f45a35e8b", 96),
        (512, "ddaf35a193617aba", 128),
    ] {
        let (text, is_nullable) = digest("sha2", Some(bits));
        assert_eq!((&text[..16], text.len(), is_nullable), (start, length, true));
    }
    assert_eq!(digest("sha2", Some(100)), ("NULL".into(), true));
}
