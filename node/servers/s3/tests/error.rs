//! Shoal's errors as those of S3.

use shoal_s3::internals::to_s3;
use shoal_types::{Error, ErrorCode};

#[test]
fn what_can_be_tried_again_stays_so() {
    let status = |error| to_s3(error).status_code().unwrap().as_u16();
    assert_eq!(status(Error::NoQuorum { what: "a name".into(), answered: 1, needed: 2 }), 503);
    assert_eq!(status(Error::conflict("b/k", "others").with_code(ErrorCode::UnknownOutcome)), 503);
    assert_eq!(status(Error::invalid("wrong", "")), 400);
    assert_eq!(status(Error::forbidden("no", "")), 403);
}
