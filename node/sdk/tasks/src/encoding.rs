//! Values as bytes: postcard, with hash maps and hash sets in a fixed order.

mod canonical;
mod round_trip;

use std::convert::Infallible;

use serde::Serialize;
use serde::de::DeserializeOwned;
use shoal_types::wire::{self, PostcardError};
use shoal_types::{Error, Result};

pub(crate) use self::canonical::Canonical;
pub(crate) use self::round_trip::{CheckedEncoder, compare, read_back};
use crate::task::signature_of;

const FORMAT_HINT: &str = "values travel without the names of their fields, so serde's flatten, untagged, tag and \
                           skip_serializing_if do not work, nor does serde_json::Value: send such a value as a String; \
                           rust_decimal needs its feature serde-str";

/// Appends a value. Equal values give equal bytes.
#[inline]
pub(crate) fn encode<T: Serialize>(value: &T, bytes: &mut Vec<u8>) -> Result<()> {
    postcard::serialize_with_flavor(&Canonical(value), Append(bytes)).map_err(|error| {
        let why = match error {
            postcard::SerializerError::SeqLengthUnknown => "the length of a sequence or a map is not known in advance",
            _ => "its implementation of Serialize failed",
        };
        Error::invalid(format!("a value of the type {} cannot be sent: {why}", signature_of::<T>()), FORMAT_HINT)
    })
}

/// Lets postcard write to the end of a borrowed vector.
struct Append<'a>(&'a mut Vec<u8>);

impl postcard::ser_flavors::Flavor for Append<'_> {
    type Output = ();
    type PushError = Infallible;
    type FinalizeError = Infallible;

    #[inline]
    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        self.0.push(byte);
        Ok(())
    }

    #[inline(always)]
    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        // Most varints are this short, and a copy of a fixed size needs no call.
        match *bytes {
            [a] => self.0.push(a),
            [a, b] => self.0.extend_from_slice(&[a, b]),
            [a, b, c] => self.0.extend_from_slice(&[a, b, c]),
            _ => self.0.extend_from_slice(bytes),
        }
        Ok(())
    }

    fn finalize(self) -> Result<(), Infallible> {
        Ok(())
    }
}

/// Reads the first value of the bytes, such as the key of a pair.
pub(crate) fn decode_prefix<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    // The second attempt fails in the same way, and explains why.
    postcard::from_bytes(bytes).or_else(|_| decode(bytes))
}

/// Reads a value that fills all of the bytes.
#[inline]
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    match postcard::take_from_bytes(bytes) {
        Ok((value, [])) => Ok(value),
        other => Err(unreadable(&signature_of::<T>(), other.map(|(_, rest)| rest))),
    }
}

#[cold]
fn unreadable(signature: &str, left_over: Result<&[u8], PostcardError>) -> Error {
    let (why, hint) = match left_over {
        Ok(rest) => (format!("{} bytes are left over", rest.len()), CHANGED_HINT),
        Err(error) if wire::needs_self_description(&error) => (wire::cause(&error).into(), FORMAT_HINT),
        Err(error) => (wire::cause(&error).into(), CHANGED_HINT),
    };
    Error::invalid(format!("a value of the type {signature} cannot be read: {why}"), hint)
}

const CHANGED_HINT: &str = "if the fields of the type have changed, give its task a new version";

/// Appends a value as JSON. Equal values give equal bytes.
pub(crate) fn encode_json<T: Serialize>(value: &T, bytes: &mut Vec<u8>) -> Result<()> {
    serde_json::to_writer(bytes, &Canonical(value)).map_err(|error| {
        let what = format!("a value of the type {} cannot be stored as JSON: {error}", signature_of::<T>());
        Error::invalid(what, "JSON has no NaN and no infinity, and the keys of its maps are texts or numbers")
    })
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, HashMap, HashSet};

    use serde::Deserialize;

    use super::*;

    fn encoded<T: Serialize>(value: &T) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        encode(value, &mut bytes).map(|()| bytes)
    }

    fn json<T: Serialize>(value: &T) -> Result<String> {
        let mut bytes = Vec::new();
        encode_json(value, &mut bytes).map(|()| String::from_utf8(bytes).unwrap())
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Nested {
        Tuple(u8, Option<HashSet<u32>>),
        Fields { by_name: HashMap<String, Vec<HashMap<u8, Box<Nested>>>> },
        Newtype(BTreeMap<u8, (HashSet<String>, f64)>),
    }

    fn nested() -> Nested {
        let leaf = |n: u8| match n % 2 {
            0 => Nested::Tuple(n, Some((0..20).collect())),
            _ => Nested::Newtype([(n, ((0..20).map(|n| n.to_string()).collect(), 0.5))].into()),
        };
        let inner = || vec![(0..9).map(|n| (n, Box::new(leaf(n)))).collect()];
        Nested::Fields { by_name: (0..9).map(|n| (n.to_string(), inner())).collect() }
    }

    #[test]
    fn equal_values_have_equal_bytes_wherever_their_hash_tables_are() {
        assert_ne!(postcard::to_vec(&nested()), postcard::to_vec(&nested()));
        assert_eq!(encoded(&nested()), encoded(&nested()));
        assert_eq!(json(&nested()), json(&nested()));
        assert_eq!(decode::<Nested>(&encoded(&nested()).unwrap()), Ok(nested()));
    }

    #[test]
    fn other_collections_keep_their_order() {
        let value = (vec![3u32, 1, 2], BTreeMap::from([(-1i32, 'a'), (300, 'b')]), Some(None::<u8>), u128::MAX);
        assert_eq!(encoded(&value).unwrap(), postcard::to_vec(&value).unwrap());
    }

    #[test]
    fn what_would_not_read_back_is_refused() {
        #[derive(Serialize)]
        struct Sparse {
            #[serde(skip_serializing_if = "Option::is_none")]
            first: Option<u8>,
            second: u8,
        }
        let sparse = Sparse { first: None, second: 0 };
        assert!(encoded(&sparse).unwrap_err().hint().contains("skip_serializing_if"));
        assert_eq!(json(&sparse).unwrap(), r#"{"second":0}"#);
        assert!(decode::<serde_json::Value>(&[1]).unwrap_err().hint().contains("as a String"));
        assert!(decode::<u8>(&[1, 2]).unwrap_err().hint().contains("new version"));
        assert!(json(&vec![f64::NAN]).unwrap_err().to_string().contains("NaN"));
        assert!(decode::<f64>(&encoded(&f64::NAN).unwrap()).unwrap().is_nan());
    }
}
