//! Digests and checksums of binary values: `md5`, `sha1`, `sha2` and `crc32`.

use arrow::datatypes::{Int32Type, Int64Type};
use data_encoding::HEXLOWER;
use datafusion::functions::crypto;
use sha1::Sha1;
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};
use shoal_spark_plan::SparkType::{Binary, Integer, Long};

use super::calls::{TEXT, apply};
use crate::function::FunctionFamily;
use crate::{Kernel, SparkFunction};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["md5"], |call| Ok(crypto::md5().call(call.arguments_as([Binary])?.into()))),
        SparkFunction::scalar(&["sha1", "sha"], |call| apply(call, &SHA1, [Binary], TEXT)),
        SparkFunction::scalar(&["sha2"], |call| Ok(SHA2.call(call.arguments_as([Binary, Integer])?.into(), &TEXT))),
        SparkFunction::scalar(&["crc32"], |call| apply(call, &CRC32, [Binary], Long)),
    ],
    kernels: &[SHA1, SHA2, CRC32],
};

const SHA1: Kernel = Kernel {
    name: "spark_sha1",
    run: |arguments| {
        let values = arguments.byte_views(0)?;
        arguments.text_by_row(|row, out| {
            write_digest::<Sha1>(values.value(row), out);
            Ok(true)
        })
    },
};

/// Takes the digest's length in bits last. 0 stands for 256, and a length that SHA-2 lacks gives NULL.
const SHA2: Kernel = Kernel {
    name: "spark_sha2",
    run: |arguments| {
        let (values, bits) = (arguments.byte_views(0)?, arguments.primitive::<Int32Type>(1)?);
        arguments.text_by_row(|row, out| {
            let write = match bits.value(row) {
                224 => write_digest::<Sha224>,
                0 | 256 => write_digest::<Sha256>,
                384 => write_digest::<Sha384>,
                512 => write_digest::<Sha512>,
                _ => return Ok(false),
            };
            write(values.value(row), out);
            Ok(true)
        })
    },
};

const CRC32: Kernel = Kernel {
    name: "spark_crc32",
    run: |arguments| {
        let values = arguments.byte_views(0)?;
        arguments.number_by_row::<Int64Type>(|row| Ok(Some(crc32fast::hash(values.value(row)).into())))
    },
};

fn write_digest<D: Digest>(value: &[u8], out: &mut String) {
    HEXLOWER.encode_append(&D::digest(value), out);
}
